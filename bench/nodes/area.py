"""Runs 250 real daemons in one cluster, with the default scheduler: bench/run nodes

The next daemon starts whenever the cores have had idle time, so the start keeps them busy. The master is a stub, which reports an agent
and a task for each node. Once all nodes are ready, each round adds a task, and then each round kills a daemon. A sample is the time
until the last node has logged the result. The machine must be otherwise idle. MUSTER_NODES sets another size.
"""
import math
import os
import pathlib
import random
import re
import statistics
import time
from collections.abc import Callable
from typing import Any

from daemon_lan import NODE_NETWORK, Lan, Node, daemon_lan
from testkit import mesos, mesos_stream, wait_until
from testkit.debug_cluster import DEBUG_LINE, KERNEL_UPDATED, parse_timestamp
from testkit.waiting import poll

Row: Any = None  # set by bench/run
ROWS = ["nodes.false-deaths", "nodes.change", "nodes.death"]
NODES = 250
APPS = 10
MAX_SECONDS = 1
START_INTERVAL = 0.1  # /proc/stat counts in steps of 10 ms
MIN_IDLE_SHARE = 0.05  # of the last interval, to start another daemon
MAX_START_PAUSE = 30  # seconds without idle time, after which the machine counts as full
ROUND_SECONDS = 1.5  # the logs are read afterwards, so that reading does not compete with the daemons
SAMPLE_INTERVAL = 0.02  # of the CPU usage during a round
FIRST_ALERT_SECONDS = 0.57  # the failure detector's waiting time, during which a death causes no work
NOT_SEEN = 9.9  # seconds recorded for a node that logged no result
DEATH = re.compile(r"^gossip: node \S+ at ([0-9.]+):\d+ is (?:daemon_down|host_down)$")


class CpuUsage:
    """Samples the idle time of all cores, beginning at construction."""

    def __init__(self) -> None:
        self._samples: list[tuple[float, float]] = []  # the time, and the idle seconds until then
        self.sample()

    def sample(self) -> None:
        idle, waiting_for_io = pathlib.Path("/proc/stat").read_text().split(maxsplit=6)[4:6]
        self._samples.append((time.time(), (int(idle) + int(waiting_for_io)) / os.sysconf("SC_CLK_TCK")))

    def busy_share(self, since: float = 0, until: float = math.inf) -> float:
        """Returns the share of time that the cores were busy, between the samples that enclose this period."""
        self.sample()
        first = max((sample for sample in self._samples if sample[0] <= since), default=self._samples[0])
        last = min((sample for sample in self._samples if sample[0] > until), default=self._samples[-1])
        return 1 - (last[1] - first[1]) / (last[0] - first[0]) / (os.cpu_count() or 1)


def task(number: int, nodes: int) -> mesos.Json:
    new, agent = mesos_stream.task(number, APPS), number % nodes
    ids = {"task_id": new["task_id"], "agent_id": mesos_stream.value(mesos.agent_id(agent))}
    return new | ids | {"statuses": [mesos.status(str(NODE_NETWORK[agent + 1]), **ids, source="SOURCE_EXECUTOR")]}


def has_idle_time() -> bool:
    usage = CpuUsage()
    time.sleep(START_INTERVAL)
    return usage.busy_share() <= 1 - MIN_IDLE_SHARE


def start_daemons(bench: Any, nodes: list[Node]) -> dict[str, float]:
    """Returns the start time of each daemon by its address."""
    started: dict[str, float] = {}
    for node in nodes:
        if not bench.short and not poll(has_idle_time, MAX_START_PAUSE, interval=0):
            raise RuntimeError(f"the cores stay busy with {len(started)} daemons; stop other work, or lower MUSTER_NODES")
        started[node.address] = time.time()
        node.start(bench.build_dir / "muster")
        if len(started) % 50 == 0:
            bench.note(f"{len(started)} daemons started after {time.time() - min(started.values()):.0f} s")
    return started


def debug_log(node: Node) -> list[tuple[float, str]]:
    """Returns the times and texts of the deaths and kernel updates."""
    lines = (line for line in node.log_path.read_text().splitlines() if line.endswith(("_down", KERNEL_UPDATED)))
    return [(parse_timestamp(match[1]), match[2]) for match in map(DEBUG_LINE.match, lines) if match]


def timed(action: Callable[[], object], usage: CpuUsage) -> float:
    """Performs one round, and returns its start time."""
    began = time.time()
    action()
    while time.time() < began + ROUND_SECONDS:
        time.sleep(SAMPLE_INTERVAL)
        usage.sample()
    return began


def slowest(logs: list[list[tuple[float, str]]], began: float, matches: Callable[[str], bool]) -> float:
    """Returns the seconds until the last of these logs has a matching line. Their timestamps are rounded down to milliseconds."""
    return max(next((when - began for when, text in log if when >= began - 0.001 and matches(text)), NOT_SEEN) for log in logs)


def dead_address(text: str) -> str | None:
    match = DEATH.match(text)
    return match[1] if match else None


def time_row(name: str, figure: str, samples: list[float], remark: str = "") -> Any:
    return Row(name, figure, f"{max(samples):.3f} s", f"{MAX_SECONDS} s", max(samples), MAX_SECONDS,
               details=f"median {statistics.median(samples):.3f} s{remark}")


def measure(bench: Any, lan: Lan) -> list[Any]:
    nodes, count = lan.nodes, len(lan.nodes)
    usage = CpuUsage()
    started = start_daemons(bench, nodes)
    start = f"started in {time.time() - min(started.values()):.0f} s with the cores {usage.busy_share():.0%} busy"
    for node in nodes:
        wait_until(lambda: (status := node.api.get("/v1/status"))["gossip"]["members_alive"] == count and status["lb"]["backends"] == count,
                   f"node {node.number} has all members and backends", interval=0.5)
    time.sleep(bench.size(10, 1))  # the heartbeat subscriptions of a growing cluster expire
    usage = CpuUsage()
    changes = [timed(lambda: lan.master.publish({"type": "TASK_ADDED", "task_added": {"task": task(count + number, count)}}), usage)
               for number in range(bench.rounds)]
    busy = usage.busy_share()
    for node in nodes:  # the log does not say which change a kernel has
        assert node.api.get("/v1/status")["lb"]["backends"] == count + bench.rounds, f"node {node.number} is missing a new backend"
    lateness = max(node.api.metric("muster_gossip_worst_lateness_seconds") or 0 for node in nodes)
    killed = {node.address: timed(node.kill, usage) for node in random.Random(1).sample(nodes, bench.rounds)}

    logs = {node.address: debug_log(node) for node in nodes}
    survivors = [log for address, log in logs.items() if address not in killed]
    false_deaths: dict[str, float] = {}  # the time of the first report, by the address of the live node
    for when, text in sorted(line for log in logs.values() for line in log):
        if (address := dead_address(text)) and when < killed.get(address, float("inf")):
            false_deaths.setdefault(address, when)
    for address, when in false_deaths.items():
        bench.note(f"{address} was declared dead {when - started[address]:.1f} s after its start")
    detection = {began: slowest(survivors, began, lambda text: dead_address(text) == address) for address, began in killed.items()}
    busy_with_alerts = statistics.median(usage.busy_share(began + min(FIRST_ALERT_SECONDS, took), began + took) for began, took in detection.items())
    return [Row(ROWS[0], f"live nodes declared dead, {count} nodes", f"{len(false_deaths)} of {count}", "0", len(false_deaths), 0,
                details=f"{start}, afterwards {busy:.0%}; the latest heartbeat was {lateness:.3f} s late"),
            time_row(ROWS[1], f"new task in all {count} kernels, max", [slowest(list(logs.values()), began, KERNEL_UPDATED.__eq__) for began in changes]),
            time_row(ROWS[2], f"killed daemon detected by all of {count} nodes, max", list(detection.values()),
                     f"; the cores were {busy_with_alerts:.0%} busy while the alerts spread")]


def run(bench: Any) -> list[Any]:
    if not any(bench.only in name for name in ROWS):
        return []
    bench.build("muster")
    count = int(os.environ.get("MUSTER_NODES") or bench.size(NODES, 5))
    agents = [str(NODE_NETWORK[number + 1]) for number in range(count)]
    with daemon_lan(count, [task(number, count) for number in range(count)], agents, '[log]\nlevel = "debug"\n') as lan:
        return measure(bench, lan)
