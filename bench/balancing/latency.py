"""Failures and latency when one of five backends changes its speed.

least_connections, random and HAProxy run concurrently, each with separate backends, and receive the same seeded requests.
Each scenario starts new daemons. The measurement begins at the moment of the change, after a lead-in that is not counted.
"""
import dataclasses
import itertools
import math
import random
import statistics
import time
from collections.abc import Callable, Sequence
from typing import Any

from balancing import traffic
from balancing.nodes import BACKENDS, FIRST_PORT, LEAST_CONNECTIONS, RANDOM, Testbed, vip_address

HAPROXY = "HAProxy"
PORTS = {variant: port for port, variant in enumerate((LEAST_CONNECTIONS, RANDOM, HAPROXY), FIRST_PORT)}
CAPACITY = BACKENDS * traffic.WORKERS / traffic.MEAN_SERVICE_SECONDS  # requests per second, without a slow backend
MEASURED_SECONDS = 40  # multiplied by --seconds
SLOW = 6
MAX_START_DELAY_MILLISECONDS = 5  # a delay adds to the latency of all variants, which moves their ratios toward 1

Outcomes = dict[str, list[traffic.Request]]  # by variant


@dataclasses.dataclass(frozen=True)
class Phase:
    load: float = 0.45  # of CAPACITY
    slowdown: float = 1


def failed_percent(requests: Sequence[traffic.Request]) -> float:
    return 100 * statistics.fmean(request.failed for request in requests)


def mean_milliseconds(requests: Sequence[traffic.Request]) -> float:
    return 1000 * statistics.fmean(request.latency for request in requests)


def latency_per_second(requests: Sequence[traffic.Request], onset: float) -> list[tuple[float, float]]:
    """Returns the middle of each second, relative to the onset, and the mean latency of the requests that arrived in it."""
    seconds = itertools.groupby(requests, lambda request: math.floor(request.arrival - onset))
    return [(second + 0.5, round(mean_milliseconds(list(arrived)), 1)) for second, arrived in seconds]


def summary(outcomes: Outcomes, figure: Callable[[Sequence[traffic.Request]], float], unit: str) -> str:
    return ", ".join(f"{variant} {figure(requests):.2f} {unit} (second half {figure(requests[len(requests) // 2:]):.2f})"
                     for variant, requests in outcomes.items())


@dataclasses.dataclass(frozen=True)
class FailureTarget:
    name: str
    max_percent: float

    def result(self, row: Any, description: str, outcomes: Outcomes) -> Any:
        percent = failed_percent(outcomes[LEAST_CONNECTIONS])
        return row(self.name, f"failed connections, {description}", f"{percent:.2f} %", f"{self.max_percent:g} %", percent, self.max_percent,
                   details=summary(outcomes, failed_percent, "%"))


@dataclasses.dataclass(frozen=True)
class LatencyTarget:
    name: str
    baseline: str
    max_ratio: float | None

    def result(self, row: Any, description: str, outcomes: Outcomes) -> Any:
        own, peer = (mean_milliseconds(outcomes[variant]) for variant in (LEAST_CONNECTIONS, self.baseline))
        return row(self.name, f"mean latency, {description}", f"{own:.1f} ms", f"{peer:.1f} ms", own / peer, self.max_ratio,
                   baseline=self.baseline, details=summary(outcomes, mean_milliseconds, "ms"))


@dataclasses.dataclass(frozen=True)
class Scenario:
    description: str
    targets: Sequence[FailureTarget | LatencyTarget]
    measured: Phase
    lead_in: Phase = Phase()
    lead_in_seconds: float = 3
    client_nodes: int = 1
    plotted: str = ""  # the benchmark whose result includes the latency over time

    def measure(self, bench: Any, row: Any) -> list[Any]:
        onset = bench.size(self.lead_in_seconds, 0.2)
        end = onset + bench.size(MEASURED_SECONDS * bench.seconds, 1)
        generator = random.Random(1)
        schedule = [*traffic.arrivals(generator, self.lead_in.load * CAPACITY, 0, onset),
                    *traffic.arrivals(generator, self.measured.load * CAPACITY, onset, end)]
        destinations = {variant: ("127.0.0.1" if variant == HAPROXY else vip_address(port), port) for variant, port in PORTS.items()}
        with Testbed(bench.build_dir) as testbed:
            nodes = [testbed.add_node({PORTS[policy]: policy for policy in (LEAST_CONNECTIONS, RANDOM)})
                     for _ in range(bench.size(self.client_nodes, min(self.client_nodes, 2)))]
            for node in nodes:
                testbed.add_haproxy(node, PORTS[HAPROXY])
            requests = [traffic.Request(*times, node.namespace, destination)
                        for times, node in zip(schedule, generator.choices(nodes, k=len(schedule))) for destination in destinations.values()]
            cpu_before = time.thread_time()
            traffic.play(requests, testbed.backends, lambda now: (self.lead_in if now < onset else self.measured).slowdown)
            cores = (time.thread_time() - cpu_before) / end
        delay = 1000 * statistics.fmean(request.start_delay for request in requests)
        bench.note(f"the clients and backends used {cores:.0%} of a core; requests started {delay:.1f} ms late on average")
        if delay > MAX_START_DELAY_MILLISECONDS and not bench.short:
            bench.note("the result is discarded, because the machine is overloaded; repeat it on an idle machine")
            return []
        sent = {variant: [request for request in requests if request.destination == destination] for variant, destination in destinations.items()}
        outcomes = {variant: [request for request in sent[variant] if request.arrival >= onset] for variant in sent}
        for variant, counted in outcomes.items():
            if failed_percent(counted) > 50:
                raise RuntimeError(f"most requests through {variant} failed, which one backend cannot cause. Check the machine's load.")
        rows = {target.name: target.result(row, self.description, outcomes) for target in self.targets}
        if self.plotted:
            rows[self.plotted].series = {variant: latency_per_second(sent[variant], onset) for variant in sent}
        return list(rows.values())


SCENARIOS = [
    Scenario("one slow backend", [FailureTarget("balancing.slow-failed", 1), LatencyTarget("balancing.slow-latency", HAPROXY, 1.25),
                                  LatencyTarget("balancing.slow-random", RANDOM, None)], Phase(slowdown=SLOW), plotted="balancing.slow-latency"),
    Scenario("one slow backend, ten client nodes", [LatencyTarget("balancing.ten-nodes", HAPROXY, 1)], Phase(slowdown=SLOW), client_nodes=10),
    Scenario("one backend hangs", [FailureTarget("balancing.hang", 3)], Phase(slowdown=math.inf)),
    Scenario("equal backends at 80% load", [LatencyTarget("balancing.equal", RANDOM, 1.1)], Phase(load=0.8), lead_in=Phase(load=0.8)),
    Scenario("recovery at 85% load", [FailureTarget("balancing.recovery", 1)], Phase(load=0.85), lead_in=Phase(slowdown=SLOW), lead_in_seconds=15),
]
MEASUREMENTS = {tuple(target.name for target in scenario.targets): scenario.measure for scenario in SCENARIOS}
