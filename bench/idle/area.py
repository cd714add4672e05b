"""Compares the CPU time of an idle daemon with Serf's: bench/run idle

Eleven nodes are the fewest in which each has ten monitors. Every node runs the whole daemon, with one task behind a VIP, and a Serf agent
with the LAN profile. Both encrypt their gossip, and are measured in the same windows. The figures are means over all nodes.
"""
import base64
import contextlib
import os
import pathlib
import statistics
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from fleet.usage import proc_field
from one_daemon import process_cpu_seconds
from testkit import wait_until
from testkit.cluster import Cluster, app
from testkit.netns import Namespace

Row: Any = None  # set by bench/run
ROWS = ["idle.serf"]
MAX_CPU_RATIO = 3
WINDOW_SECONDS = 10  # a multiple of the periods of the daemon's frequent jobs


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


def wakeups(pid: int) -> int:
    return sum(proc_field(int(thread.name), "status", "voluntary_ctxt_switches") for thread in pathlib.Path(f"/proc/{pid}/task").iterdir())


def cpu_percentages(groups: list[list[int]], seconds: float) -> list[float]:
    """Returns the mean share of a core for each group of processes."""
    def cpu_seconds() -> list[float]:
        return [statistics.mean(map(process_cpu_seconds, pids)) for pids in groups]

    before = cpu_seconds()
    time.sleep(seconds)
    return [100 * (end - start) / seconds for start, end in zip(before, cpu_seconds())]


def run(bench: Any) -> list[Any]:
    if bench.only not in ROWS[0]:
        return []
    bench.build("muster", "muster-dev")
    bench.install_peers()
    nodes, seconds = bench.size((11, WINDOW_SECONDS * bench.seconds), (3, 1))
    with Cluster([app("/web", nodes)], nodes=nodes, build=bench.build_dir) as cluster:
        cluster.wait_for_members()
        daemons = [node["pid"] for node in cluster.listing()["nodes"]]
        with serf_agents(daemons) as agents:
            groups = [daemons, agents]
            time.sleep(bench.size(15, 0))  # the work that follows a start ends
            before = [sum(map(wakeups, pids)) for pids in groups]
            windows = [cpu_percentages(groups, seconds) for _ in range(bench.rounds)]
            rates = [(sum(map(wakeups, pids)) - start) / (nodes * seconds * bench.rounds) for pids, start in zip(groups, before)]
    ratios = [muster / serf for muster, serf in windows]
    muster, serf = map(statistics.median, zip(*windows))
    return [Row(ROWS[0], f"idle CPU per node, {nodes} nodes", f"{muster:.2f} %", f"{serf:.2f} %", statistics.median(ratios), MAX_CPU_RATIO,
                baseline="Serf", samples=ratios, details=f"{rates[0]:.0f} wakeups per second, Serf {rates[1]:.0f}")]
