"""Finds costs that grow faster than their output: bench/run growth

Two daemons follow clusters of 1,000 and 10,000 VIPs, with ten tasks per VIP, and perform each operation in turn. An operation's
excess growth is the ratio of their CPU times, divided by the ratio of their output sizes. All results are printed.
"""
import collections
import contextlib
import statistics
from collections.abc import Callable
from typing import Any

from growth import operations, outage, small_operations
from growth.node import CHANGES_PER_SECOND, Node, running_node
from growth.operations import Cost

Row: Any = None  # set by bench/run
MAX_EXCESS = 2  # allows for deeper trees and more cache misses; a pass over the whole cluster approaches 10
REPEATS = 3  # of a request or command in each round
ALL_FEATURES = """[gossip]
insecure = true
[network.dcos]
subnet = "9.0.0.0/8"
[policy]
mode = "enforce"
[edge]
groups = ["external"]
directory = "DIRECTORY/edge"
sockets = "DIRECTORY"
certificates = "DIRECTORY/certificates"
additions = "DIRECTORY/edge.d"
"""


def median_cost(measure: Callable[[], Cost], repeats: int) -> Cost:
    return sorted((measure() for _ in range(repeats)), key=lambda cost: cost.cpu_seconds)[repeats // 2]


def routes(bench: Any, node: Node) -> dict[str, Cost]:
    return {url: median_cost(lambda: operations.route_cost(node, url, status), bench.size(REPEATS, 1)) for url, status in operations.route_urls()}


def commands(bench: Any, node: Node) -> dict[str, Cost]:
    muster = bench.build_dir / "muster"
    return {f"muster {line}": operations.command_cost(node, muster, line) for line in operations.command_lines(muster)}


def changes(bench: Any, node: Node) -> dict[str, Cost]:
    return operations.change_costs(node, bench.size(CHANGES_PER_SECOND, 2))


GROUPS = {"growth.routes": routes, "growth.commands": commands, "growth.changes": changes}
ROWS = [*GROUPS, *small_operations.COMPARISONS, *outage.OUTAGES]


def excess_growth(small: Cost, large: Cost) -> float:
    return large.cpu_seconds / small.cpu_seconds / max(1, large.output_bytes / max(1, small.output_bytes))


def measure_group(bench: Any, name: str, nodes: list[Node]) -> Any:
    pairs: dict[str, list[tuple[Cost, Cost]]] = collections.defaultdict(list)
    for _ in range(bench.rounds):
        costs = []
        for node in nodes:
            with node.namespace.entered():
                costs.append(GROUPS[name](bench, node))
        for operation in costs[0]:
            pairs[operation].append((costs[0][operation], costs[1][operation]))
    excess = {}
    for operation, samples in pairs.items():
        small, large = sorted(samples, key=lambda pair: excess_growth(*pair))[len(samples) // 2]
        excess[operation] = excess_growth(small, large)
        bench.note(f"{excess[operation]:5.1f}  {operation:50} {small.cpu_seconds * 1000:8.2f} -> {large.cpu_seconds * 1000:8.2f} ms  "
                   f"{small.output_bytes:9,} -> {large.output_bytes:11,} bytes")
    flagged = [f"`{operation}` {factor:.1f}×" for operation, factor in excess.items() if factor > MAX_EXCESS]
    summary = f"{len(flagged)} of {len(excess)} flagged" + (f": {', '.join(flagged)}" if flagged else "")
    bench.note(f"{name}: the median excess growth is {statistics.median(excess.values()):.1f}")
    return Row(name, "highest excess growth, for ten times the cluster", summary, f"{MAX_EXCESS}×", max(excess.values()), MAX_EXCESS)


def run(bench: Any) -> list[Any]:
    bench.build("muster")
    rows = []
    if groups := [name for name in GROUPS if bench.only in name]:
        vips = bench.size(1_000, 20)
        with contextlib.ExitStack() as stack:
            nodes = [stack.enter_context(running_node(bench, size, sections=ALL_FEATURES)) for size in (vips, 10 * vips)]
            rows += [measure_group(bench, name, nodes) for name in groups]
    rows += [outage.measure(bench, Row, name) for name in outage.OUTAGES if bench.only in name]
    return rows + [small_operations.compare(bench, Row, name) for name in small_operations.COMPARISONS if bench.only in name]
