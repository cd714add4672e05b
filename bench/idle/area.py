"""Compares the CPU time of an idle daemon with Serf's, with the last release's, and between cluster sizes: bench/run idle

Eleven nodes are the fewest in which each has ten monitors. Every node runs the whole daemon, with one task behind a VIP, and a Serf agent
with the LAN profile. Both encrypt their gossip. The last release runs in a second such cluster. Two more clusters have 10 and 1,000
members, of which all but three are scripted. Every daemon's metrics are scraped every 15 seconds. All clusters are measured in the same
windows, and the figures are means over their daemons.
"""
import base64
import contextlib
import os
import statistics
import subprocess
from collections.abc import Iterator
from typing import Any

from idle.members import scripted_cluster
from idle.usage import Meter, control_thread_meter, cpu_percentages, process_meter
from one_daemon import MISSING_RELEASE, RELEASE_BASELINE, RELEASE_TOLERANCE, released_program
from testkit import wait_until
from testkit.api import Api
from testkit.cluster import Cluster, app
from testkit.netns import Namespace

Row: Any = None  # set by bench/run
SERF_ROW, RELEASE_ROW, MEMBERS_ROW = ROWS = ["idle.serf", "idle.release", "idle.members"]
MAX_SERF_RATIO = 3
MAX_MEMBERS_RATIO = 1.2


@contextlib.contextmanager
def serf_agents(daemon_pids: list[int]) -> Iterator[list[int]]:
    """Runs Serf in the network namespace of each daemon, and yields the process IDs after all agents have joined."""
    key = base64.b64encode(os.urandom(32)).decode()
    namespaces = [Namespace(f"/proc/{pid}/ns/net") for pid in daemon_pids]
    with contextlib.ExitStack() as stack:
        agents = [stack.enter_context(namespace.background(
            "serf", "agent", f"-node=n{node}", f"-bind=10.66.0.{node}", "-profile=lan", "-log-level=err", f"-encrypt={key}",
            "-retry-join=10.66.0.1", "-retry-interval=1s", stdout=subprocess.DEVNULL)) for node, namespace in enumerate(namespaces, 1)]
        wait_until(lambda: namespaces[0].run("serf", "members").stdout.count("alive") == len(agents), "all Serf agents have joined")
        yield [agent.pid for agent in agents]


def run(bench: Any) -> list[Any]:
    wanted = {name for name in ROWS if bench.only in name}
    release = released_program()
    if RELEASE_ROW in wanted and release is None:
        bench.skip([RELEASE_ROW], MISSING_RELEASE)
        wanted.remove(RELEASE_ROW)
    if not wanted:
        return []
    bench.build("muster", "muster-dev", "scripted_members")
    nodes, few, many = bench.size((11, 10, 1000), (3, 4, 20))
    meters: dict[str, Meter] = {}
    scraped: list[Api] = []
    with contextlib.ExitStack() as stack:
        def start_cluster(name: str, daemon: object = None) -> list[int]:
            cluster = stack.enter_context(Cluster([app("/web", nodes)], nodes=nodes, build=bench.build_dir, daemon=daemon))
            cluster.wait_for_members()
            pids = [node["pid"] for node in cluster.listing()["nodes"]]
            meters[name] = process_meter(pids)
            scraped.extend(map(cluster.api, cluster.nodes))
            return pids

        if MEMBERS_ROW in wanted:
            for name, members in (("few", few), ("many", many)):
                real = stack.enter_context(scripted_cluster(bench, members))
                meters[name] = control_thread_meter([node.pid for node in real])
                scraped.extend(node.api for node in real)
        daemons = start_cluster("muster") if wanted & {SERF_ROW, RELEASE_ROW} else []
        if RELEASE_ROW in wanted:
            start_cluster("release", release)
        if SERF_ROW in wanted:
            bench.install_peers()
            meters["serf"] = process_meter(stack.enter_context(serf_agents(daemons)))
        shares = cpu_percentages(bench, meters, scraped)

    def row(name: str, figure: str, measured: str, compared: str, baseline: str, target: float) -> Any:
        ratios = [ours / theirs for ours, theirs in zip(shares[measured], shares[compared])]
        return Row(name, figure, f"{statistics.median(shares[measured]):.3f} %", f"{statistics.median(shares[compared]):.3f} %",
                   statistics.median(ratios), target, baseline=baseline, samples=ratios)

    per_node = f"idle CPU per node, {nodes} nodes, with scrapes"
    comparisons = {SERF_ROW: (per_node, "muster", "serf", "Serf", MAX_SERF_RATIO),
                   RELEASE_ROW: (per_node, "muster", "release", RELEASE_BASELINE, RELEASE_TOLERANCE),
                   MEMBERS_ROW: (f"idle CPU of the control thread, {many:,} members", "many", "few", f"{few} members", MAX_MEMBERS_RATIO)}
    return [row(name, *comparisons[name]) for name in ROWS if name in wanted]
