"""Bursts of task events: the CPU time for 1,000 tasks of one app, compared with 1,000 tasks of 100 apps.

The master sends the events of a burst without a pause. A sample ends when the daemon serves the result and is idle again.
DNS and the ingress are measured without the load balancer, whose cost would hide theirs.
"""
import contextlib
import dataclasses
import statistics
import time
from collections.abc import Callable
from typing import Any

import verdict
from growth.node import EDGE, NO_LB, START_SECONDS, Json, Node, routed_task, running_haproxy, running_node, update_event
from testkit import wait_until

TASKS, APPS = 1_000, 100
MAX_RATIO = 3
QUIET_SECONDS, QUIET_CPU_SECONDS = 0.6, 0.005  # longer than the daemon delays a change; more than its periodic work


@dataclasses.dataclass
class Burst:
    description: str
    event: Callable[[Json], Json]
    tasks_serve: bool  # after the burst


BURSTS = {  # in chronological order
    "add": Burst("start", lambda new: {"type": "TASK_ADDED", "task_added": {"task": new}}, True),
    "unhealthy": Burst("become unhealthy", lambda known: update_event(known, "TASK_RUNNING", healthy=False), False),
    "healthy": Burst("become healthy", lambda known: update_event(known, "TASK_RUNNING", healthy=True), True),
    "kill": Burst("are killed", lambda known: update_event(known, "TASK_KILLED"), False),
}


def kernel_backends(node: Node) -> int:
    return int(node.lb_status()["backends"])


def dns_instances(node: Node) -> int:
    """Counts the SRV records of all apps."""
    return sum(node.daemon.get(f"/v1/services/_app{app}._tcp.marathon.mesos", 60).count(b'"service"') for app in range(node.vips))


def haproxy_servers(node: Node) -> int:
    """Counts the servers that are ready. Administrative state 4 only records that the configuration file disabled the server."""
    assert node.haproxy is not None
    rows = []
    with contextlib.suppress(ConnectionError):  # during a reload
        rows = [line.split() for line in node.haproxy.query("@1 show servers state").splitlines()]
    return sum(len(row) > 6 and row[4].startswith("10.77.") and row[6] in ("0", "4") for row in rows)


@dataclasses.dataclass
class Feature:
    description: str
    sections: str
    count_instances: Callable[[Node], int]
    samples_per_round: int = 1


FEATURES = {
    "growth.burst.vip": Feature("VIPs and DNS", "", kernel_backends, samples_per_round=3),  # the number of kernel updates varies
    "growth.burst.dns": Feature("DNS", NO_LB, dns_instances),
    "growth.burst.ingress": Feature("the ingress and DNS", NO_LB + EDGE, haproxy_servers),
}
ROWS = [f"{feature}.{kind}" for feature in FEATURES for kind in BURSTS]


def wait_until_quiet(node: Node) -> float:
    """Returns the daemon's CPU time at the start of the first quiet period."""
    while True:
        before = node.daemon.cpu_seconds()
        time.sleep(QUIET_SECONDS)
        if node.daemon.cpu_seconds() - before < QUIET_CPU_SECONDS and not node.is_running():
            return before


def burst_seconds(node: Node, feature: Feature, events: list[Json], instances: int) -> float:
    """Returns the CPU time of the burst, without that of the check that succeeds."""
    node.wait_until_idle()
    readings = [node.daemon.cpu_seconds()]
    for event in events:
        node.master.publish(event)
    time.sleep(QUIET_SECONDS)  # this period always counts, because a cheap burst would pass for a quiet period

    def is_applied() -> bool:
        readings.append(wait_until_quiet(node))
        return feature.count_instances(node) == instances

    wait_until(is_applied, f"{instances} instances are served", timeout=START_SECONDS)
    return readings[-1] - readings[0]


def start_node(bench: Any, stack: contextlib.ExitStack, feature: Feature, apps: int) -> Node:
    """Each app has one task that stays, so that no burst adds or removes an app."""
    node = stack.enter_context(running_node(bench, apps, backends=1, sections=feature.sections, dns="healthy_only = true", make_task=routed_task))
    if EDGE in feature.sections:
        stack.enter_context(running_haproxy(node))
    with node.namespace.entered():
        burst_seconds(node, feature, [], apps)
    return node


def compare(bench: Any, row: Any, name: str) -> list[Any]:
    feature, count = FEATURES[name], bench.size(TASKS, 50)
    samples: dict[str, tuple[list[float], list[float]]] = {kind: ([], []) for kind in BURSTS}
    with contextlib.ExitStack() as stack:
        nodes = [start_node(bench, stack, feature, apps) for apps in (1, bench.size(APPS, 5))]
        for _ in range(bench.size(bench.rounds * feature.samples_per_round, 1)):
            tasks = [[routed_task(node.next_task + number, node.vips) for number in range(count)] for node in nodes]
            for kind, burst in BURSTS.items():
                for node, own_tasks, taken in zip(nodes, tasks, samples[kind]):
                    with node.namespace.entered():
                        taken.append(burst_seconds(node, feature, [burst.event(one) for one in own_tasks], node.vips + count * burst.tasks_serve))
            for node in nodes:
                node.next_task += count
    rows = []
    for kind, pair in samples.items():
        ratios = verdict.ratios(*pair)
        one_app, many_apps = (f"{statistics.median(taken) * 1000:.0f} ms" for taken in pair)
        rows.append(row(f"{name}.{kind}", f"CPU for {feature.description} when 1,000 tasks of one app {BURSTS[kind].description}", one_app, many_apps,
                        statistics.median(ratios), MAX_RATIO, baseline="100 apps", samples=ratios))
    return rows


def measure(bench: Any, row: Any) -> list[Any]:
    """The bursts of a feature depend on each other, so selecting one runs them all."""
    wanted = [name for name in FEATURES if any(bench.only in f"{name}.{kind}" for kind in BURSTS)]
    return [result for name in wanted for result in compare(bench, row, name)]
