"""Small operations of the load balancer, each compared between two nodes that differ in one respect."""
import contextlib
import dataclasses
import socket
import statistics
import time
from collections.abc import Callable
from typing import Any

import verdict
from growth.node import CHANGES_PER_SECOND, USED_VIPS, Json, Node, running_node, start_events, update_event
from testkit import run

UNRELATED_FLOWS = 20_000
QUERIES = 20  # per sample
MIN_COUNTER_PAUSE, COUNTER_PAUSE_FACTOR = 0.6, 30  # longer than the daemon's pause between two reads of the counters
POLL_SECONDS, RECONCILIATION_SECONDS = 0.25, 1

Sampler = Callable[[], float]  # returns CPU seconds


def scrape(bench: Any, node: Node) -> Sampler:
    """A sample includes the read of the counters that the scrape starts."""
    addresses = node.used_addresses()

    def sample() -> float:
        for address in addresses:
            socket.create_connection(address, timeout=10).close()
        seconds = node.cpu_seconds(lambda: node.daemon.get("/metrics", 60))
        time.sleep(bench.size(max(MIN_COUNTER_PAUSE, seconds * COUNTER_PAUSE_FACTOR), 0))
        return seconds

    return sample


def vip_query(_: Any, node: Node) -> Sampler:
    return lambda: node.cpu_seconds(lambda: [node.daemon.get("/v1/vips?vip=app7.marathon:80", 60) for _ in range(QUERIES)]) / QUERIES


def reconciliation_seconds(node: Node) -> float:
    """Waits for the next reconciliation, and returns the CPU time of the second in which it ends."""
    intervals, ages = [], [node.lb_status()["last_reconcile_seconds"]]
    while ages[-1] == max(ages):
        intervals.append(node.cpu_seconds(lambda: time.sleep(POLL_SECONDS)))
        ages.append(node.lb_status()["last_reconcile_seconds"])
    return sum(intervals[-int(RECONCILIATION_SECONDS / POLL_SECONDS):])


def foreign_commit(bench: Any, node: Node) -> Sampler:
    """A sample covers the commit and the next reconciliation, which follows within 30 s. A short run omits the latter."""
    def reconcile() -> float:
        return 0 if bench.short else reconciliation_seconds(node)

    reconcile()  # the first one always reads the whole table
    return lambda: node.cpu_seconds(lambda: run("nft", "table ip other { chain other { counter; }; }", check=True)) + reconcile()


def start_and_kill(node: Node, tasks: list[Json]) -> list[float]:
    seconds = node.change_seconds([events for task in tasks for events in (start_events(task), [update_event(task, "TASK_KILLED")])])
    node.wait_for_backends(node.tasks)
    return seconds


def one_change(summarize: Callable[[list[float]], float]) -> Callable[[Any, Node], Sampler]:
    def prepare(bench: Any, node: Node) -> Sampler:
        return lambda: summarize(start_and_kill(node, [node.new_task(app) for app in range(bench.size(CHANGES_PER_SECOND, 2))]))

    return prepare


def task_changes(protocol: str, apps_in_use: bool = False) -> Callable[[Any, Node], Sampler]:
    def prepare(bench: Any, node: Node) -> Sampler:
        node.namespace.sysctl("net.netfilter.nf_conntrack_udp_timeout", 3600)
        destinations = [("10.77.0.1", 40_000 + number) for number in range(bench.size(UNRELATED_FLOWS, 100))]
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            for destination in destinations + (node.used_addresses() if apps_in_use else []):
                client.sendto(b"x", destination)

        def sample() -> float:
            tasks = [node.new_task(app, protocol) for app in range(bench.size(min(CHANGES_PER_SECOND, USED_VIPS), 2))]
            return statistics.mean(start_and_kill(node, tasks))  # UDP flows are flushed only after some changes

        return sample

    return prepare


@dataclasses.dataclass
class Setup:
    prepare: Callable[[Any, Node], Sampler]
    vips: int
    backends: int = 10
    protocol: str = "tcp"


@dataclasses.dataclass
class Comparison:
    description: str
    measured: Setup
    baseline_name: str
    baseline: Setup
    target: float | None
    samples_per_round: int = 3


COMPARISONS = {
    "growth.task.alone": Comparison("a task change with 10,000 VIPs", Setup(one_change(statistics.median), 10_000),
                                    "1,000 VIPs", Setup(one_change(statistics.median), 1_000), 2),
    "growth.task.with-jobs": Comparison("the same with the periodic jobs, at 20 changes per second", Setup(one_change(statistics.mean), 10_000),
                                        "1,000 VIPs", Setup(one_change(statistics.mean), 1_000), None),
    "growth.udp": Comparison("a UDP task change, with 20,000 unrelated flows", Setup(task_changes("udp"), 1_000, protocol="udp"),
                             "TCP", Setup(task_changes("tcp"), 1_000), 2),
    "growth.udp-used": Comparison("the same if the VIPs have flows", Setup(task_changes("udp", True), 1_000, protocol="udp"),
                                  "TCP", Setup(task_changes("tcp"), 1_000), None),
    "growth.scrape": Comparison("a scrape with 10,000 VIPs, 50 of them in use", Setup(scrape, 10_000), "1,000 VIPs", Setup(scrape, 1_000), 2),
    "growth.backends": Comparison("a scrape with 65 backends per VIP", Setup(scrape, 100, 65), "64 backends", Setup(scrape, 100, 64), 1.2),
    "growth.query": Comparison("a query for one VIP among 10,000", Setup(vip_query, 10_000), "1,000 VIPs", Setup(vip_query, 1_000), 1.5),
    "growth.foreign": Comparison("another program's nftables commit, with 10,000 VIPs", Setup(foreign_commit, 10_000),
                                 "1,000 VIPs", Setup(foreign_commit, 1_000), 1.5, samples_per_round=1),
}


def compare(bench: Any, row: Any, name: str) -> Any:
    comparison = COMPARISONS[name]
    with contextlib.ExitStack() as stack:
        samplers = []
        for setup in (comparison.measured, comparison.baseline):
            vips = bench.size(setup.vips, setup.vips // 100 + 10)
            node = stack.enter_context(running_node(bench, vips, setup.backends, setup.protocol))
            with node.namespace.entered():
                samplers.append((node, setup.prepare(bench, node)))
        samples: list[list[float]] = [[], []]
        for _ in range(bench.size(bench.rounds * comparison.samples_per_round, 1)):
            for (node, sample), taken in zip(samplers, samples):
                with node.namespace.entered():
                    taken.append(sample())
    ratios = verdict.ratios(*samples)
    measured, baseline = (f"{statistics.median(taken) * 1000:.2f} ms" for taken in samples)
    return row(name, f"CPU for {comparison.description}", measured, baseline, statistics.median(ratios), comparison.target,
               baseline=comparison.baseline_name, samples=ratios)
