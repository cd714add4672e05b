"""Benchmarks of the overlay network.

Compares the latency of muster-cni with Debian's `bridge` and `host-local` plugins, and the packet cost with flannel's kernel
configuration. Also counts failures while nodes join and while daemons or plugins are killed. The measurements run in separate programs
in this directory, which create their nodes in network namespaces.

network.cpu and network.latency compare the two overlays without a load balancer. In the other paths, muster's nodes have all their tables.
Both endpoints run in one thread, so elapsed time equals CPU time. network.memory and network.idle run without gossip or MTU probes.
"""
import contextlib
import importlib
import json
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any, Callable

import verdict

one_daemon: Any = importlib.import_module("one_daemon")

Row: Any = None  # set by bench/run
HERE = pathlib.Path(__file__).resolve().parent
TURNS = 30  # calls of each plugin per round
CONCURRENT_CONTAINERS = 250
PAIRS_PER_ROUND = 20  # paired measurements for each comparison of two paths
TURN_MS = 5
KILL_TEST_CONTAINERS = 10_000
NODES = 60
NEW_CONTAINERS = 100  # each is contacted from every node
JOINING_NODES = 5
DAEMON_KILLS = 20
MANY_NODES = 1000
DIRECT_NODES = 100
PATH_CHANGES, NODE_PAIRS = 100, 10  # a change takes about ten seconds, so several pairs of nodes share them
OUTSIDE_CONNECTS = 10_000
PYTEST_FAILED = 1  # pytest's exit status if a test ran and failed
PATH_NAMES = {"flannel": "flannel's rules", "kubernetes": "flannel and kube-proxy",
              "muster": "Tunnel", "routed": "Plain routing", "tracked": "Routing with conntrack"}
SETTLE = 5  # seconds after a start
IDLE = 60  # seconds; covers two of the daemon's reconciliations


def call(bench: Any, script: str, *arguments: Any) -> Any:
    done = subprocess.run([sys.executable, "-B", "-m", f"network.{script}", *map(str, arguments)], cwd=HERE.parent, check=True,
                          stdout=subprocess.PIPE, text=True)
    output = json.loads(done.stdout)
    bench.note(f"{script} {' '.join(map(str, arguments[1:]))}: {done.stdout.strip()[:300]}")
    return output


def plugins(bench: Any) -> list[Any]:
    took = call(bench, "cni_latency", bench.build_dir / "muster-cni", TURNS * bench.rounds, bench.size(CONCURRENT_CONTAINERS, 10), bench.rounds)

    def row(name: str, figure: str, command: str, target: float) -> Any:
        own, peer = took[f"muster {command}"], took[f"peer {command}"]
        ratios = verdict.ratios(own, peer)
        return Row(f"network.{name}", figure, f"{statistics.median(own) * 1000:.1f} ms", f"{statistics.median(peer) * 1000:.1f} ms",
                   statistics.median(ratios), target, baseline="CNI plugins", samples=ratios)

    seconds = statistics.median(took["concurrent"])
    return [row("add", "attaching a container, p50", "ADD", 1.0), row("del", "detaching a container, p50", "DEL", 0.45),
            Row("network.at-once", f"attaching {CONCURRENT_CONTAINERS} containers concurrently", f"{seconds:.2f} s", "-", seconds,
                samples=took["concurrent"])]


def kills(bench: Any) -> list[Any]:
    environment = {**os.environ, "MUSTER_CNI_CONTAINERS": str(bench.size(KILL_TEST_CONTAINERS, 160))}
    done = subprocess.run([sys.executable, "-B", "-m", "pytest", "-s", HERE.parents[1] / "tests/e2e/network/cni_stress_test.py", "-k", "killed_plugins"],
                          env=environment, stdout=subprocess.PIPE, text=True, check=False)
    killed = re.search(r"(\d+) plugins killed", done.stdout)
    good = done.returncode == 0 and killed is not None
    if not good and (bench.short or done.returncode != PYTEST_FAILED):
        raise RuntimeError(f"the test with killed plugins produced no result:\n{done.stdout[-2000:]}")
    output = f"0 after {killed[1]} kills" if good and killed else "test failed"
    return [Row("network.kills", f"leaked or duplicate addresses, {KILL_TEST_CONTAINERS} containers", output, "-", 0 if good else 1, 0)]


def paths(bench: Any) -> list[Any]:
    took = call(bench, "path_cost", bench.build_dir, bench.size(bench.rounds * PAIRS_PER_ROUND, 2), TURN_MS)

    def row(name: str, figure: str, key: str, unit: str, kinds: tuple[str, str], target: float | None) -> Any:
        measured, baseline = ([turn[key] for turn in took[kind]] for kind in kinds)
        ratios = verdict.ratios(measured, baseline)
        return Row(f"network.{name}", figure, f"{statistics.median(measured):.2f} {unit}",
                   f"{statistics.median(baseline):.2f} {unit}", statistics.median(ratios), target, baseline=PATH_NAMES[kinds[1]], samples=ratios)

    kilobyte, polling, blocking = "cpu_ns_per_kb", "p50_us", "woken_us"
    return [row("cpu", "CPU per kB between containers of two nodes, versus flannel", kilobyte, "ns", ("overlay", "flannel"), 1.05),
            row("latency", "round trip, p50, versus flannel", polling, "µs", ("overlay", "flannel"), 1.02),
            row("latency-node", "round trip with all tables, p50, versus flannel and kube-proxy", polling, "µs", ("muster", "kubernetes"), 1.02),
            row("cpu-many", "CPU per kB with 1,000 nodes, versus two nodes", kilobyte, "ns", ("many", "muster"), 1.05),
            row("latency-many", "round trip with 1,000 nodes, p50, versus two nodes", polling, "µs", ("many", "muster"), 1.05),
            row("latency-routed", "round trip between blocking processes on direct routes, versus plain routing", blocking, "µs",
                ("direct", "routed"), None),
            row("direct-cpu", "CPU per kB on direct routes, versus the tunnel", kilobyte, "ns", ("direct", "muster"), None),
            row("direct-latency", "round trip on direct routes, p50, versus the tunnel", polling, "µs", ("direct", "muster"), None),
            row("tracked-cpu", "CPU per kB on direct routes, versus plain routing with conntrack", kilobyte, "ns", ("direct", "tracked"), None),
            row("tracked-latency", "round trip on direct routes, p50, versus plain routing with conntrack", polling, "µs", ("direct", "tracked"),
                None)]


def programmed(bench: Any) -> list[Any]:
    rounds = []
    for _ in range(bench.rounds):
        with one_daemon.Namespace():
            done = subprocess.run([bench.build_dir / "tests/tunnel_bench", "program", "1", str(MANY_NODES), "5"], check=True,
                                  stdout=subprocess.PIPE, text=True)
        rounds.append(json.loads(done.stdout))
        bench.note(done.stdout.strip())
    took = {key: statistics.median(result[key] for result in rounds) for key in rounds[0]}
    changes = [result["change_cpu_p99_ms"] for result in rounds]
    return [Row("network.install", f"installing routes for {MANY_NODES} nodes", f"{took['ms']:.1f} ms", "-", took["ms"],
                samples=[result["ms"] for result in rounds], details=f"CPU {took['cpu_ms']:.1f} ms"),
            Row("network.change", f"CPU for updating one node, {took['entries']:.0f} entries, p99", f"{took['change_cpu_p99_ms']:.2f} ms", "-",
                took["change_cpu_p99_ms"], samples=changes, details=f"p50 elapsed {took['change_p50_ms']:.2f} ms")]


def first_connections(bench: Any, what: str, count: int) -> Any:
    return call(bench, "first_connections", bench.build_dir / "muster", bench.build_dir / "muster-cni", what, *bench.size((count, NODES), (2, 3)))


def reach(bench: Any) -> list[Any]:
    seen = first_connections(bench, "reach", NEW_CONTAINERS)
    return [Row("network.reach", "failed or retried first connections from 60 nodes to new containers",
                f"{seen['failed']} of {seen['connects']:,}", "0", seen["failed"], 0)]


def join(bench: Any) -> list[Any]:
    seen = first_connections(bench, "join", JOINING_NODES)
    worst = max(seen["reached"])
    return [Row("network.join", "node start until 60 nodes reach its first container, max", f"{worst:.2f} s", "-", worst,
                details=f"median {statistics.median(seen['reached']):.2f} s")]


def faults(bench: Any, *arguments: Any) -> Any:
    return call(bench, "faults", bench.build_dir / "muster", bench.build_dir / "muster-cni", *arguments)


def daemons(bench: Any) -> list[Any]:
    seen = faults(bench, "daemons", bench.size(DAEMON_KILLS, 2))
    failed = seen["failed_connects"] + seen["failed_launches"]
    return [Row("network.pause", "longest stream stall while daemons are killed and upgraded", f"{seen['pause_ms']:.0f} ms", "-", seen["pause_ms"]),
            Row("network.daemons", f"failures among {seen['connects']} connections and {seen['launches']} launches in that test",
                f"{failed} of {seen['connects'] + seen['launches']:,}", "0", failed, 0)]


def mtu(bench: Any) -> list[Any]:
    seen = faults(bench, "mtu")
    return [Row("network.mtu", "reduced path MTU detected", f"{seen['found_s']:.1f} s", "-", seen["found_s"],
                details=f"a stalled 1 MB transfer completes in {seen['transferred_s']:.1f} s")]


def routing(bench: Any, *arguments: Any) -> Any:
    return call(bench, "routing", bench.build_dir / "muster", bench.build_dir / "muster-cni", *arguments)


def fallback(bench: Any) -> list[Any]:
    samples = routing(bench, "fallback", bench.size(DIRECT_NODES, 3), bench.rounds)["seconds"]
    seconds = statistics.median(samples)
    return [Row("network.fallback", f"direct packets blocked until {DIRECT_NODES} nodes use the tunnel", f"{seconds:.1f} s", "-", seconds,
                samples=samples)]


def switches(bench: Any) -> list[Any]:
    broken = routing(bench, "changes", *bench.size((PATH_CHANGES, NODE_PAIRS), (2, 1)))["broken"]
    return [Row("network.switches", f"streams broken by {PATH_CHANGES} changes between direct routes and the tunnel", str(broken), "0", broken, 0)]


def outside(bench: Any) -> list[Any]:
    failed = routing(bench, "outside", bench.size(OUTSIDE_CONNECTS, 100))["failed"]
    return [Row("network.outside", f"failures among {OUTSIDE_CONNECTS} connections from outside through three nodes", str(failed), "0", failed, 0)]


def resident_megabytes(daemon: Any) -> float:
    """Returns the RSS. The PSS would vary with the other processes that share the daemon's libraries."""
    output = pathlib.Path(f"/proc/{daemon.process.pid}/smaps_rollup").read_text()
    return int(re.findall(r"^Rss:\s+(\d+)", output, re.M)[0]) / 1000


def memory(bench: Any) -> list[Any]:
    """Compares a daemon without an overlay network to one that knows the subnets of 1,000 nodes."""
    with contextlib.ExitStack() as stack:
        pair = []
        for section in ("", '[network.dcos]\nsubnet = "9.0.0.0/8"\n'):
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="muster-network."))
            stack.enter_context(one_daemon.Namespace())
            (pathlib.Path(folder) / "state").mkdir()
            subprocess.run([bench.build_dir / "tests/tunnel_bench", "save", f"{folder}/state/networks", str(MANY_NODES)], check=True)
            pair.append(one_daemon.Daemon(bench.build_dir / "muster", folder, section))
            stack.callback(pair[-1].end)
            pair[-1].until("/healthz")
        settle, seconds = bench.size((SETTLE, IDLE), (1, 1))
        time.sleep(settle)
        before = [daemon.cpu_seconds() for daemon in pair]
        time.sleep(seconds)
        idle, busy = ((daemon.cpu_seconds() - used) / seconds * 100 for daemon, used in zip(pair, before))
        without, known = map(resident_megabytes, pair)
    bench.note(f"without a network {without:.2f} MB, {idle:.2f} % of a core; with {MANY_NODES} nodes {known:.2f} MB, {busy:.2f} %")
    return [Row("network.memory", f"additional daemon memory for {MANY_NODES} nodes", f"{known - without:.1f} MB", "-", known - without),
            Row("network.idle", "idle CPU with an overlay network", f"{busy:.2f} %", f"{idle:.2f} %", busy / idle, baseline="No network")]


Measure = tuple[list[str], Callable[[Any], list[Any]]]
# The measurements of a group run concurrently, which suits those that wait for the daemon's timers or only count failures.
GROUPS: list[list[Measure]] = [
    [(["add", "del", "at-once"], plugins)],
    [(["cpu", "latency", "latency-node", "cpu-many", "latency-many", "latency-routed", "direct-cpu", "direct-latency", "tracked-cpu",
       "tracked-latency"], paths)],
    [(["install", "change"], programmed)],
    [(["memory", "idle"], memory)],
    [(["switches"], switches), (["outside"], outside), (["mtu"], mtu)],
    [(["fallback"], fallback)],
    [(["reach"], reach)],
    [(["join"], join)],
    [(["pause", "daemons"], daemons)],
    [(["kills"], kills)],
]
ROWS = [f"network.{name}" for group in GROUPS for names, _ in group for name in names]


def run(bench: Any) -> list[Any]:
    bench.install_peers()
    bench.build("muster", "muster-cni", "network_load", "tunnel_bench", "lb_bench")
    rows = []
    for group in GROUPS:
        selected = [(names, measure) for names, measure in group if any(bench.only in f"network.{name}" for name in names)]
        if selected:
            bench.note(f"network: measuring {', '.join(name for names, _ in selected for name in names)}")
            rows += bench.concurrently(*(measure for _, measure in selected))
    return rows
