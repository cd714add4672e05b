"""Shapes of cluster and of load that were once slow, each with its own target: bench/run growth --only growth.shape

Unless noted, the cluster has 100,000 tasks in apps of ten, and a cost is the daemon's CPU time. MUSTER_BACKENDS sets another size.
"""
import contextlib
import copy
import dataclasses
import functools
import statistics
import time
from collections.abc import Callable
from typing import Any

import verdict
from growth import clients
from growth.seeds import in_cluster
from growth.shape import Shape
from growth.shaped_node import ShapedNode, cluster_size, running_cluster
from growth.watchers import muster_watchers
from one_daemon import MISSING_RELEASE, RELEASE_BASELINE, released_program

CHEAP_SECONDS, CHEAP_REPEATS = 0.02, 9  # a sample of a cheap operation is the median of several runs
WIDE_APP_SHARE = 0.3  # of the usual cluster's backends
BURST_CLIENTS, BURST_LISTS = 60, 4  # the clients leave after the CPU time of this many lists
LOOPING_CLIENTS, LOOPS = 4, 500
ABANDONED_REQUESTS = 8
TOP_INTERVAL_SECONDS, TOP_REFRESHES = 2, 2  # the default interval
CHANGES_PER_SAMPLE = 8


class OperationFailed(RuntimeError):
    pass


class Nodes:
    """Starts a node for each shape when it is first needed."""

    def __init__(self, bench: Any, stack: contextlib.ExitStack) -> None:
        self.bench, self.size = bench, cluster_size(bench)
        self._stack = stack
        self._nodes: dict[Shape, ShapedNode] = {}

    def get(self, **differences: Any) -> ShapedNode:
        shape = dataclasses.replace(Shape(self.size), **differences)
        if shape not in self._nodes:
            self._nodes[shape] = self._stack.enter_context(running_cluster(self.bench, shape))
            self.run(self._nodes[shape], "/v1/tasks?app=app7")  # the first lookup builds an index
        return self._nodes[shape]

    @functools.cached_property
    def released(self) -> "Nodes":
        """Runs the daemon and the commands of the last release."""
        program, bench = released_program(), copy.copy(self.bench)
        assert program is not None
        bench.build_dir = program.parent
        return Nodes(bench, self._stack)

    def with_wide_app(self, vips_per_task: int) -> ShapedNode:
        backends = int(self.size * WIDE_APP_SHARE)
        return self.get(backends=backends, queried_tasks=backends // vips_per_task, queried_vips=vips_per_task)

    def run(self, node: ShapedNode, operation: str) -> clients.Outcome:
        outcome = clients.run_once(self.bench, node, in_cluster(operation, node))
        if outcome.error and "unknown" not in operation:
            raise OperationFailed(f"{operation} failed with {outcome.error}")
        return outcome

    def milliseconds(self, node: ShapedNode, operation: str) -> float:
        costs = [self.run(node, operation).daemon_seconds]
        if costs[0] < CHEAP_SECONDS and not clients.RATE_LIMITED.search(operation):
            costs += [self.run(node, operation).daemon_seconds for _ in range(self.bench.size(CHEAP_REPEATS - 1, 0))]
        return statistics.median(costs) * 1000


Sample = tuple[float, float]  # the measured figure, and that of its baseline


@dataclasses.dataclass
class Case:
    description: str
    baseline: str
    target: float
    sample: Callable[[Nodes], Sample]
    unit: str = "ms"


def many_vips(operation: str) -> Case:
    return Case(f"`{operation}`, 300 tasks with 100 VIPs each", "3,000 tasks with 10 VIPs", 2,
                lambda nodes: (nodes.milliseconds(nodes.with_wide_app(100), operation), nodes.milliseconds(nodes.with_wide_app(10), operation)))


def with_marathon(operation: str) -> Case:
    return Case(f"`{operation}` with Marathon's health checks", "Without Marathon", 2,
                lambda nodes: (nodes.milliseconds(nodes.get(marathon=True), operation), nodes.milliseconds(nodes.get(), operation)))


def scan(description: str, operation: str, usual: str, **differences: Any) -> Case:
    """`usual` is a lookup by the name of a Marathon app."""
    return Case(description, "A Marathon app", 3, lambda nodes: (nodes.milliseconds(nodes.get(**differences), operation), nodes.milliseconds(nodes.get(), usual)))


watchers_of = functools.cache(muster_watchers)  # they remember which tasks have changed


def blocking_delay(nodes: Nodes) -> Sample:
    def longest(node: ShapedNode) -> float:
        with watchers_of(node).waiting():
            return max(watchers_of(node).delays(nodes.bench.size(CHANGES_PER_SAMPLE, 2))) * 1000

    return longest(nodes.get(marathon=True)), longest(nodes.get())


def list_burst(nodes: Nodes, path: str) -> tuple[Sample, Sample]:
    """Returns the delay of a backend change and the growth of memory, each with that of one list.

    The baseline of the delay is the control thread's time for one list and the change itself.
    """
    node = nodes.get()
    before = node.control_thread_seconds()
    nodes.run(node, path)
    list_seconds = node.control_thread_seconds() - before
    with clients.change_probe(node) as probe:
        change_seconds = statistics.median(probe.delays(lambda: True)[0] for _ in range(CHEAP_REPEATS))
        alone = clients.run_burst(nodes.bench, node, probe, path, 1)
        burst = clients.run_burst(nodes.bench, node, probe, path, BURST_CLIENTS, BURST_LISTS * alone.daemon_seconds)
    growth, one_list = (max(one.peak_megabytes - one.resting_megabytes, 1) for one in (burst, alone))
    return (burst.delay_seconds * 1000, (list_seconds + change_seconds) * 1000), (growth, one_list)


def behind_lists(path: str) -> Case:
    """The wait is the daemon's CPU time during the request, which includes the lists that precede it."""
    def sample(nodes: Nodes) -> Sample:
        node = nodes.get()
        one_list = nodes.milliseconds(node, "/v1/axfr")
        with contextlib.closing(clients.connect(node)) as connection, clients.parallel_clients(nodes.bench, node, "/v1/axfr", LOOPING_CLIENTS, LOOPS):
            wait_for_cpu(node, one_list / 1000 / 4)
            before = node.daemon.cpu_seconds()
            status, body = clients.get(connection, in_cluster(path, node))
            waited = node.daemon.cpu_seconds() - before
        if status != 200:
            raise OperationFailed(f"{path} returned {status}: {body[:200]!r}")
        return waited * 1000, one_list

    return Case(f"wait for `{path}` while {LOOPING_CLIENTS} clients fetch `/v1/axfr`", "One list", 0.2, sample)


def wait_for_cpu(node: ShapedNode, seconds: float) -> None:
    until = node.daemon.cpu_seconds() + seconds
    while node.daemon.cpu_seconds() < until:
        time.sleep(0.002)


def abandoned_lists(nodes: Nodes) -> Sample:
    """The other clients queue behind one list, and leave while it is built."""
    node = nodes.get()
    one_list = nodes.milliseconds(node, "/v1/tasks")

    def requests() -> None:
        staying, *leaving = connections = [clients.connect(node) for _ in range(1 + ABANDONED_REQUESTS)]
        for connection in connections:
            connection.request("GET", "/v1/tasks")
        wait_for_cpu(node, one_list / 1000 / 4)
        for connection in leaving:
            connection.close()
        with contextlib.closing(staying):
            staying.getresponse().read()

    return node.cpu_seconds(requests) * 1000, one_list


def cost_per_byte(nodes: Nodes) -> Sample:
    zone, tasks = (nodes.run(nodes.get(), path) for path in ("/v1/axfr", "/v1/tasks"))
    return zone.daemon_seconds / zone.output_bytes * 1e9, tasks.daemon_seconds / tasks.output_bytes * 1e9


def total_seconds(nodes: Nodes, command: str) -> float:
    outcome = nodes.run(nodes.get(), command)
    return outcome.daemon_seconds + outcome.command_seconds


def top_share(nodes: Nodes) -> float:
    """Excludes the first refresh, and includes the daemon's idle work."""
    first, longer = (total_seconds(nodes, f"muster top --rows 40 --count {count}") for count in (1, 1 + TOP_REFRESHES))
    return (longer - first) / (TOP_REFRESHES * TOP_INTERVAL_SECONDS) * 100


def against_release(description: str, cost: Callable[[Nodes], float], unit: str = "ms") -> Case:
    return Case(f"{description}, command and daemon", RELEASE_BASELINE, 0.2, lambda nodes: (cost(nodes), cost(nodes.released)), unit)


# The cases that change tasks or leave a queue behind come last.
CASES = {f"growth.shape.{name}": case for name, case in {
    "many-vips.wait": many_vips("muster wait app7 --timeout 60s"),
    "many-vips.tasks": many_vips("muster tasks app7"),
    "many-vips.changes": many_vips("muster changes app7"),
    "many-vips.trace": many_vips("muster trace /app7"),
    "marathon.status": with_marathon("/v1/status"),
    "marathon.app": with_marathon("/v1/tasks?app=app7"),
    "marathon.arrived": with_marathon("/v1/arrived?app=app7"),
    "scan.uuid": scan("the tasks of an app whose task IDs are UUIDs", "/v1/tasks?app=app7", "/v1/tasks?app=app7", id_form="uuid"),
    "scan.uuid-arrived": scan("`/v1/arrived` for that app", "/v1/arrived?app=app7", "/v1/arrived?app=app7", id_form="uuid"),
    "scan.shared-vip": scan("the tasks of a VIP that two apps share", "/v1/tasks?vip=shared", "/v1/tasks?vip=app7"),
    "scan.vip-address": scan("the tasks of a VIP, by its address", "/v1/tasks?vip=VIP_ADDRESS", "/v1/tasks?vip=app7"),
    "unknown.task": Case("`/v1/connections` for an unknown task", "An unknown ID in /v1/tasks", 3,
                         lambda nodes: (nodes.milliseconds(nodes.get(), "/v1/connections?task=unknown"), nodes.milliseconds(nodes.get(), "/v1/tasks?id=unknown"))),
    "unknown.vip": against_release("`muster vip` with an unknown name", lambda nodes: total_seconds(nodes, "muster vip unknown") * 1000),
    "top": against_release("share of a core for `muster top`", top_share, "%"),
    "axfr": Case("`/v1/axfr`, per byte", "/v1/tasks", 1, cost_per_byte, "ns"),
    "abandoned": Case(f"one list, and {ABANDONED_REQUESTS} whose clients leave", "One list", 1.5, abandoned_lists),
    "behind-lists.scrape": behind_lists("/metrics"),
    "behind-lists.host": behind_lists("/v1/hosts/app7.marathon.mesos"),
    "behind-lists.app": behind_lists("/v1/tasks?app=app7"),
    "behind-lists.vip": behind_lists("/v1/vips?vip=app7"),
    "marathon.blocking": Case("longest delay of 200 blocking queries with Marathon's health checks", "Without Marathon", 2, blocking_delay),
}.items()}
BURST_CASES = {"growth.shape.list-burst.delay": ("delay of a backend change", "ms"), "growth.shape.list-burst.memory": ("growth of memory", "MB")}
ROWS = [*CASES, *BURST_CASES]


def make_row(row: Any, name: str, description: str, baseline: str, target: float, unit: str, samples: list[Sample]) -> Any:
    own, other = zip(*samples)
    ratios = verdict.ratios(own, other)
    return row(name, description, f"{statistics.median(own):,.2f} {unit}", f"{statistics.median(other):,.2f} {unit}",
               statistics.median(ratios), target, baseline=baseline, samples=ratios)


def measure_case(nodes: Nodes, row: Any, name: str, case: Case) -> Any:
    began = time.monotonic()
    try:
        result = make_row(row, name, case.description, case.baseline, case.target, case.unit, [case.sample(nodes) for _ in range(nodes.bench.rounds)])
    except OperationFailed as error:  # a command gives up on a daemon that stalls
        result = row(name, case.description, "failed", "-", 0, failure=str(error))
    nodes.bench.note(f"{name}: {result.failure or f'{result.muster}, ratio {result.ratio:.3g}'} (measured in {time.monotonic() - began:.0f} s)")
    return result


def measure(bench: Any, row: Any) -> list[Any]:
    rows = []
    with contextlib.ExitStack() as stack:
        nodes = Nodes(bench, stack)
        if any(bench.only in name for name in BURST_CASES):
            bursts = [list_burst(nodes, "/v1/vips") for _ in range(bench.rounds)]
            rows += [make_row(row, name, f"{what} while {BURST_CLIENTS} clients request `/v1/vips`", "One list", 2, unit, list(samples))
                     for (name, (what, unit)), samples in zip(BURST_CASES.items(), zip(*bursts))]
        for name, case in CASES.items():
            if bench.only in name and case.baseline == RELEASE_BASELINE and not released_program():
                bench.skip([name], MISSING_RELEASE)
            elif bench.only in name:
                rows.append(measure_case(nodes, row, name, case))
    watchers_of.cache_clear()
    return rows
