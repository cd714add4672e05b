"""Compares the cost per node in clusters of 20 and 100 real daemons: bench/run fleet

Each cluster is measured once in each scenario: idle, during a rolling restart of 20 tasks, through a master failover, and with 20 apps
that crash every 15 seconds. Clients on all nodes call a VIP throughout. The busiest node is the one with the highest value of a figure.
No node joins during a measurement. 100 daemons need two whole cores, so the machine must be otherwise idle (see scheduling.py).
MUSTER_REALTIME=0 keeps the default scheduler.
"""
import dataclasses
import statistics
from collections.abc import Callable, Iterable
from typing import Any

from fleet.scenarios import Fleet, running_fleet
from fleet.usage import Usage

Row: Any = None  # set by bench/run
MAX_SENT_GROWTH = 2  # of the busiest node; a node that sends to all others approaches 5
SCENARIOS = {"idle": ("idle", Fleet.idle), "deployment": ("deployment", Fleet.deployment),
             "failover": ("master failover", Fleet.failover), "crashes": ("20 crashing apps", Fleet.crashes)}
FIGURES = {"sent": ("bytes sent", "kB/s"), "cpu": ("CPU", "%"), "memory": ("RSS", "MB")}  # by attribute of Usage
STATISTICS: dict[str, Callable[[Iterable[float]], float]] = {"median": statistics.median, "busiest": max}
USAGE_ROWS = {f"fleet.{scenario}.{figure}.{statistic}": (scenario, figure, statistic)
              for scenario in SCENARIOS for figure in FIGURES for statistic in STATISTICS}
FAILURE_ROWS = ["fleet.false-deaths", "fleet.connections"]
ROWS = [*USAGE_ROWS, *FAILURE_ROWS]


@dataclasses.dataclass
class Outcome:
    nodes: int
    usage: dict[str, dict[int, Usage]]  # by scenario and node
    false_deaths: int  # each node that declares a death counts
    stalls: int  # a gossip thread ran over 250 ms late, which indicates an overloaded machine
    requests: int
    failed_requests: int


def note_traffic(bench: Any, usage: dict[int, Usage], publisher: int | None) -> None:
    ranked = sorted(usage, key=lambda node: usage[node].sent)
    for role, node in (("median", ranked[len(ranked) // 2]), ("busiest", ranked[-1]), ("publisher", publisher)):
        if node is not None:
            classes = ", ".join(f"{name} {rate:.1f}" for name, rate in usage[node].sent_by_class.items() if rate)
            bench.note(f"  {role} (node {node}) sent {usage[node].sent:.1f} kB/s: {classes}")


def measure_cluster(bench: Any, nodes: int, scenarios: list[str]) -> Outcome:
    usage = {}
    with running_fleet(bench, nodes) as fleet:
        initial_events = events = fleet.gossip_events()
        bench.note(f"{nodes} nodes, gossip events during startup: {dict(+events)}")
        for name in scenarios:
            label, measure = SCENARIOS[name]
            seconds, usage[name] = measure(fleet)
            previous_events, events = events, fleet.gossip_events()
            bench.note(f"{nodes} nodes, {label}: {seconds:.0f} s, {sum(one.cpu for one in usage[name].values()) / 100:.2f} cores, "
                       f"{len(fleet.clients.failures)} failed requests so far, gossip events {dict(events - previous_events)}")
            note_traffic(bench, usage[name], fleet.cluster.publisher())
    for failure in fleet.clients.failures[:10]:
        bench.note(f"failed request from {failure}")
    events -= initial_events
    # No daemon stops, so every detected failure is a false positive.
    return Outcome(nodes, usage, events["verdict"], events["late"], fleet.clients.requests, len(fleet.clients.failures))


def usage_row(name: str, small: Outcome, large: Outcome) -> Any:
    scenario, figure, statistic = USAGE_ROWS[name]
    label, unit = FIGURES[figure]
    baseline, value = (STATISTICS[statistic](getattr(one, figure) for one in outcome.usage[scenario].values()) for outcome in (small, large))
    return Row(name, f"{label}, {statistic} of {large.nodes} nodes, {SCENARIOS[scenario][0]}", f"{value:.1f} {unit}", f"{baseline:.1f} {unit}",
               value / baseline, MAX_SENT_GROWTH if (figure, statistic) == ("sent", "busiest") else None, baseline=f"{small.nodes} nodes")


def failure_rows(small: Outcome, large: Outcome) -> list[Any]:
    deaths, failed = small.false_deaths + large.false_deaths, small.failed_requests + large.failed_requests
    sizes = f"{small.nodes} and {large.nodes} nodes"
    return [Row("fleet.false-deaths", f"false failure verdicts, {sizes}", str(deaths), "0", deaths, 0,
                details=f"{small.stalls + large.stalls:,} daemon stalls of over 250 ms"),
            Row("fleet.connections", f"failed VIP connections, {sizes}", f"{failed} of {small.requests + large.requests:,}", "0", failed, 0)]


def run(bench: Any) -> list[Any]:
    counts_failures = any(bench.only in name for name in FAILURE_ROWS)  # these rows cover all scenarios
    names = [name for name in USAGE_ROWS if counts_failures or bench.only in name]
    if not names:
        return []
    bench.build("muster", "muster-dev")
    scenarios = list(dict.fromkeys(USAGE_ROWS[name][0] for name in names))
    small, large = (measure_cluster(bench, nodes, scenarios) for nodes in bench.size((20, 100), (3, 5)))
    return [usage_row(name, small, large) for name in names] + (failure_rows(small, large) if counts_failures else [])
