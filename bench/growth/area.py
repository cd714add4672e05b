"""Finds costs that grow faster than their output: bench/run growth

Two daemons follow clusters of 1,000 and 10,000 VIPs, with ten tasks per VIP, and perform each operation in turn. An operation's
excess growth is the ratio of their CPU times, divided by the ratio of their output sizes. All results are printed.
No app fails on these nodes. The status assesses each failing app, and outage.py measures that case. bursts.py measures bursts of task events.
seeds.py draws other shapes of cluster from a seed and sends parallel requests, and fixed_shapes.py has the shapes that were once slow.

`--only 'growth:trace|records'` measures the operations that match a regular expression, and `--only growth.routes:records` does so
within one group. Such a run does not replace the group's saved result.
"""
import collections
import contextlib
import json
import re
import statistics
from collections.abc import Callable, Iterator
from typing import Any

from growth import bursts, fixed_shapes, operations, outage, seeds, small_operations
from growth.node import ALL_FEATURES, CHANGES_PER_SECOND, Node, running_haproxy, running_node
from growth.operations import EXEMPT, Cost
from testkit import wait_until

Row: Any = None  # set by bench/run
MAX_EXCESS = 2  # allows for deeper trees and more cache misses; a pass over the whole cluster approaches 10
REPEATS = 3  # of a request in each round
CHEAP_SECONDS, CHEAP_REPEATS_FACTOR = 0.02, 5


@contextlib.contextmanager
def node_with_all_features(bench: Any, vips: int) -> Iterator[Node]:
    """Also runs HAProxy, without which every app with an ingress route would fail."""
    with running_node(bench, vips, sections=ALL_FEATURES) as node, running_haproxy(node):
        yield node


def require_working_apps(node: Node) -> None:
    def failing_apps() -> Any:
        return json.loads(node.daemon.get("/v1/status", 60))["apps"]["failing"]

    wait_until(lambda: not failing_apps(), "no app fails", detail=failing_apps)


def median_cost(measure: Callable[[], Cost], repeats: int) -> Cost:
    """Repeats a cheap request more often, because the daemon's other work can dominate several samples in a row."""
    costs = [measure() for _ in range(repeats)]
    if min(cost.cpu_seconds for cost in costs) < CHEAP_SECONDS:
        costs += [measure() for _ in range(repeats * (CHEAP_REPEATS_FACTOR - 1))]
    return sorted(costs, key=lambda cost: cost.cpu_seconds)[len(costs) // 2]


def is_selected(bench: Any, operation: str) -> bool:
    return re.search(bench.only.partition(":")[2], operation) is not None


def routes(bench: Any, node: Node) -> dict[str, Cost]:
    return {url: median_cost(lambda: operations.route_cost(node, url, status), bench.size(REPEATS, 1))
            for url, status in operations.route_urls() if is_selected(bench, url)}


def commands(bench: Any, node: Node) -> dict[str, Cost]:
    muster = bench.build_dir / "muster"
    return {f"muster {line}": operations.command_cost(node, muster, line) for line in operations.command_lines(muster)
            if is_selected(bench, f"muster {line}")}


def changes(bench: Any, node: Node) -> dict[str, Cost]:
    return operations.change_costs(node, bench.size(CHANGES_PER_SECOND, 2), lambda kind: is_selected(bench, kind))


GROUPS = {"growth.routes": routes, "growth.commands": commands, "growth.changes": changes}
ROWS = [*GROUPS, *(exemption.row for exemption in EXEMPT.values()), *small_operations.COMPARISONS, *outage.OUTAGES, *bursts.ROWS,
        *fixed_shapes.ROWS, *seeds.ROWS]


def excess_growth(small: Cost, large: Cost) -> float:
    return large.cpu_seconds / small.cpu_seconds / max(1, large.output_bytes / max(1, small.output_bytes))


def measure_group(bench: Any, name: str, nodes: list[Node]) -> list[Any]:
    pairs: dict[str, list[tuple[Cost, Cost]]] = collections.defaultdict(list)
    for _ in range(bench.rounds):
        costs = []
        for node in nodes:
            with node.namespace.entered():
                require_working_apps(node)
                costs.append(GROUPS[name](bench, node))
        for operation in costs[0]:
            pairs[operation].append((costs[0][operation], costs[1][operation]))
    rows, targeted = [], []
    for operation, samples in pairs.items():
        small, large = sorted(samples, key=lambda pair: excess_growth(*pair))[len(samples) // 2]
        excess = excess_growth(small, large)
        if exemption := EXEMPT.get(operation):
            remark = f"  exempt: {exemption.reason}"
            rows.append(Row(exemption.row, f"{exemption.label}, CPU with 10,000 VIPs", f"{large.cpu_seconds * 1000:,.1f} ms",
                            f"{small.cpu_seconds * 1000:,.1f} ms", large.cpu_seconds / small.cpu_seconds, baseline="1,000 VIPs"))
        else:
            remark = "  FLAGGED" if excess > MAX_EXCESS else ""
            targeted.append(excess)
        bench.note(f"{excess:5.1f}  {operation:50} {small.cpu_seconds * 1000:8.2f} -> {large.cpu_seconds * 1000:8.2f} ms  "
                   f"{small.output_bytes:9,} -> {large.output_bytes:11,} bytes{remark}")
    if not targeted:
        return rows
    bench.note(f"{name}: the median excess growth is {statistics.median(targeted):.1f}")
    summary = f"{sum(excess > MAX_EXCESS for excess in targeted)} of {len(targeted)}"
    return [Row(f"{name}.selected" if ":" in bench.only else name, f"{name.partition('.')[2]} whose cost outgrows their output",
                summary, "-", max(targeted), MAX_EXCESS), *rows]


def run(bench: Any) -> list[Any]:
    bench.build("muster")
    rows = []
    wanted = [row for row in ROWS if bench.only.partition(":")[0] in row]
    if groups := [name for name in GROUPS if any(row.startswith(name) for row in wanted)]:
        bench.install_peers()
        vips = bench.size(1_000, 20)
        with contextlib.ExitStack() as stack:
            nodes = [stack.enter_context(node_with_all_features(bench, size)) for size in (vips, 10 * vips)]
            rows += [row for name in groups for row in measure_group(bench, name, nodes)]
    rows += [outage.measure(bench, Row, name) for name in outage.OUTAGES if bench.only in name]
    rows += bursts.measure(bench, Row) + fixed_shapes.measure(bench, Row) + seeds.measure(bench, Row)
    return rows + [small_operations.compare(bench, Row, name) for name in small_operations.COMPARISONS if bench.only in name]
