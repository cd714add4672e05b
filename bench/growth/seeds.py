"""Runs every route and command in a cluster whose shape is drawn from a seed: bench/run growth --only growth.seed

Each operation runs alone and 32 at a time, while a backend changes continually. If its output does not grow with the cluster, it is
a lookup, and the daemon's CPU time for it is compared with that in a cluster of a tenth of the size. The worst results are printed first.
The clients of a burst leave after the CPU time of about three operations, because a full queue of lists would take half a minute.

MUSTER_SEED=17 repeats a run, and MUSTER_SEED=1,2,3 runs several seeds. MUSTER_BACKENDS sets the size, which is part of the shape.
`--only 'growth.seed:vips|trace'` selects operations with a regular expression.
"""
import dataclasses
import math
import os
import random
import re
import time
import urllib.parse
from typing import Any

from growth import clients, operations
from growth.change_probe import ChangeProbe
from growth.shape import QUERIED_APP, Shape, agent_address
from growth.shaped_node import ShapedNode, cluster_size, running_cluster

CLIENTS = 32
BURST_OPERATIONS, MIN_BURST_SECONDS = 3, 0.5  # of the daemon's CPU time
MAX_WAITING_SECONDS = 1.5  # ends a burst that mostly waits for the daemon's rate limits, or for the commands' own work
MIN_SAMPLES, SAMPLING_SECONDS = 3, 0.4  # a slow lookup gets fewer samples
MAX_SAMPLES, MAX_SAMPLING_SECONDS = 30, 3  # while it misses its target
IDLE_SECONDS = 0.5
MAX_LOOKUP_OUTPUT_GROWTH = 2
FAILED = 1_000  # the result of a lookup that fails
PRINTED_RESULTS = 8  # per target, in addition to all misses


@dataclasses.dataclass
class Target:
    description: str
    limit: float
    unit: str


TARGETS = {"growth.seed.delay": Target("longest delay of a backend change, in the control thread's CPU time", 200, " ms"),
           "growth.seed.memory": Target("highest peak of memory, relative to the memory before", 2, "×"),
           "growth.seed.lookup": Target("highest cost of a lookup, relative to a cluster of a tenth of the size", 2, "×")}
ROWS = DELAY, MEMORY, LOOKUP = list(TARGETS)

# These add to the operations of operations.py: the remaining parameters, unknown names, and the commands that change the daemon's state.
MORE_OPERATIONS = [
    "/v1/status?max_check_age_ms=0", "/v1/vips?vip=VIP_ADDRESS", "/v1/vips?vip=unknown", "/v1/vips?since=0&vip=app7", "/v1/vips?since=0&open=1",
    "/v1/vips?summary=true", "/v1/vips?summary=true&vip=app7",
    "/v1/tasks?vip=VIP_ADDRESS", "/v1/tasks?vip=shared", "/v1/tasks?app=unknown", "/v1/tasks?id=unknown", "/v1/tasks?contains=app7.7",
    "/v1/tasks?limit=10", "/v1/prometheus?port=p0", "/v1/prometheus?app=app7", "/v1/prometheus?vip=app7", "/v1/prometheus?id=app7.7",
    "/v1/prometheus?node=10.77.0.8", "/v1/diagnosis/app?app=app7&probe=true", "/v1/diagnosis/app?app=unknown",
    "/v1/diagnosis/app?host=app7.example.org", "/v1/diagnosis/vips?vip=app7&probe=true", "/v1/diagnosis/vips?vip=VIP_ADDRESS", "/v1/records",
    "/v1/arrived?app=app7&instances=1&framework=marathon&since=1", "/v1/arrived?app=unknown", "/v1/connections?task=unknown",
    "/v1/policy?app=app7", "/v1/policy/verdicts?from=10.77.0.8&to=10.77.0.9:20000&vip=VIP_ADDRESS&protocol=tcp", "/v1/connectivity?unprotected=true",
    "muster vip unknown", "muster vips app7", "muster tasks unknown", "muster tasks --node 10.77.0.8", "muster changes app7", "muster trace /unknown",
    "muster drained --node 10.77.0.8 --timeout 1s", "muster drain app7.7", "muster undrain app7.7", "muster reload"]
# Any other list is recognized by its output, at the cost of another run.
LISTS = {"/v1/vips", "/v1/vips?since=0", "/v1/tasks", "/v1/prometheus", "/v1/prometheus?port=p0", "/v1/enumerate", "/v1/axfr", "muster vips", "muster tasks",
         "/v1/records", "muster records", "/v1/vips?summary=true"}
# These search or rank the whole cluster, although their output is small. The error for an unknown name suggests the most similar one.
SEARCHES = {*operations.EXEMPT, "/v1/tasks?contains=app7.7", "/v1/connectivity", "/v1/connectivity?unprotected=true", "/v1/vips?since=0&vip=app7",
            "muster vip unknown", "muster trace /unknown", "/v1/diagnosis/app?app=unknown"}
# These may fail: the name is unknown, the route is not implemented, or the shape has no policy, several VIPs or too many backends for the query.
MAY_FAIL = re.compile(r"unknown|/ports$|policy|/v1/connections\?(app|vip)|drained --node|trace app7$")


@dataclasses.dataclass(order=True)
class Result:
    value: float
    operation: str
    details: str
    seed: int = 0


def all_operations(bench: Any) -> list[str]:
    """Fails if a documented query parameter is unused. operations.py does the same for routes and commands."""
    found = [*(url for url, _ in operations.route_urls()), *(f"muster {line}" for line in operations.command_lines(bench.build_dir / "muster")),
             *MORE_OPERATIONS]
    used = {(url.path, name) for url in map(urllib.parse.urlsplit, found) for name in urllib.parse.parse_qs(url.query)}
    for path, route in operations.documented_routes().items():
        for parameter in route.get("parameters", []):
            if parameter.get("in") == "query" and (path, parameter["name"]) not in used:
                raise RuntimeError(f"no operation uses the parameter {parameter['name']} of {path}. Add one to MORE_OPERATIONS.")
    return found


def in_cluster(operation: str, node: ShapedNode) -> str:
    """Replaces the placeholders for the queried app's task and VIP."""
    if "VIP_ADDRESS" in operation:
        with node.namespace.entered():
            operation = operation.replace("VIP_ADDRESS", f"{node.vip_address(f'app{QUERIED_APP}')}:80")
    return operation.replace("app7.7", node.queried_task.id).replace("10.77.0.8", agent_address(node.queried_task.agent))


def compare_lookup(bench: Any, operation: str, small: ShapedNode, large: ShapedNode) -> Result | None:
    """Returns None for a list. Compares the cheapest samples, because the daemon's periodic work only adds to them."""
    lines = [(node, in_cluster(operation, node)) for node in (small, large)]
    lowest, began = [math.inf, math.inf], time.monotonic()
    for taken in range(1, bench.size(MAX_SAMPLES, 1) + 1):
        in_small, in_large = outcomes = [clients.run_once(bench, node, line) for node, line in lines]
        if (error := in_small.error or in_large.error) and not MAY_FAIL.search(operation):
            return Result(FAILED, operation, f"failed with {error}")
        if in_large.output_bytes > MAX_LOOKUP_OUTPUT_GROWTH * in_small.output_bytes:
            return None
        lowest = [min(seconds, outcome.daemon_seconds) for seconds, outcome in zip(lowest, outcomes)]
        elapsed, is_met = time.monotonic() - began, lowest[1] <= TARGETS[LOOKUP].limit * lowest[0]
        if (taken >= MIN_SAMPLES or elapsed > SAMPLING_SECONDS) if is_met else (taken >= MIN_SAMPLES and elapsed > MAX_SAMPLING_SECONDS):
            break
    return Result(lowest[1] / lowest[0], operation,
                  f"{lowest[0] * 1000:.2f} -> {lowest[1] * 1000:.2f} ms, {in_small.output_bytes:,} -> {in_large.output_bytes:,} bytes")


def measure_burst(bench: Any, operation: str, node: ShapedNode, probe: ChangeProbe, alone: clients.Burst) -> tuple[Result, Result]:
    """Returns the delay and the memory."""
    cpu_seconds = BURST_OPERATIONS * alone.daemon_seconds
    is_costly_request = operation.startswith("/") and cpu_seconds > MIN_BURST_SECONDS
    burst = clients.run_burst(bench, node, probe, in_cluster(operation, node), CLIENTS, max(MIN_BURST_SECONDS, cpu_seconds),
                              math.inf if is_costly_request else MAX_WAITING_SECONDS)
    both = (alone, burst)
    return (Result(max(one.delay_seconds for one in both) * 1000, operation,
                   f"alone {alone.delay_seconds * 1000:.0f} ms, {CLIENTS} at a time {burst.delay_seconds * 1000:.0f} ms"),
            Result(max(one.peak_megabytes / one.resting_megabytes for one in both), operation,
                   f"alone {alone.resting_megabytes:.0f} -> {alone.peak_megabytes:.0f} MB, "
                   f"{CLIENTS} at a time {burst.resting_megabytes:.0f} -> {burst.peak_megabytes:.0f} MB"))


def measure_seed(bench: Any, seed: int, selected: list[str]) -> dict[str, list[Result]]:
    """The single runs come first, because they may build an index. The bursts come last, because they leave many sockets behind."""
    shape, began = Shape.draw(seed, cluster_size(bench)), time.monotonic()
    bench.note(f"MUSTER_SEED={seed}: {shape}")

    def report(progress: str) -> None:
        bench.note(f"after {time.monotonic() - began:.0f} s: {progress}")

    with running_cluster(bench, shape, all_features=True) as large, clients.change_probe(large) as probe:
        until = time.monotonic() + IDLE_SECONDS
        report(f"without requests, a change takes up to {max(probe.delays(lambda: time.monotonic() > until)) * 1000:.0f} ms")
        alone = {operation: clients.run_burst(bench, large, probe, in_cluster(operation, large), 1) for operation in selected}
        report("each operation has run alone")
        with running_cluster(bench, dataclasses.replace(shape, backends=shape.backends // 10), all_features=True) as small:
            lookups = [compare_lookup(bench, operation, small, large) for operation in selected if operation not in SEARCHES | LISTS]
        report("the lookups are compared")
        delays, memory = zip(*(measure_burst(bench, operation, large, probe, alone[operation]) for operation in selected))
        report("the bursts have ended")
    return {name: [dataclasses.replace(result, seed=seed) for result in results if result] for name, results in zip(ROWS, (delays, memory, lookups))}


def print_worst(bench: Any, name: str, results: list[Result]) -> None:
    target = TARGETS[name]
    misses = sum(result.value > target.limit for result in results)
    bench.note(f"{name}: {misses} of {len(results)} exceed {target.limit}{target.unit}")
    for result in sorted(results, reverse=True)[:misses + PRINTED_RESULTS]:
        bench.note(f"{result.value:8.1f}{target.unit} {'MISSED' if result.value > target.limit else '      '}  seed {result.seed}  "
                   f"{result.operation:50}  {result.details}")


def measure(bench: Any, row: Any) -> list[Any]:
    group, _, pattern = bench.only.partition(":")
    if not any(group in name for name in ROWS) or (pattern and "seed" not in group):
        return []
    selected = [operation for operation in all_operations(bench) if re.search(pattern, operation)]
    if not selected:
        return []
    bench.install_peers()
    seeds = [int(seed) for seed in (os.environ.get("MUSTER_SEED") or str(random.randrange(1_000_000))).split(",")]
    results: dict[str, list[Result]] = {name: [] for name in TARGETS}
    for seed in seeds:
        for name, measured in measure_seed(bench, seed, selected).items():
            print_worst(bench, name, measured)
            results[name] += measured
    rows = []
    for name, target in TARGETS.items():
        if results[name]:
            worst = max(results[name])
            rows.append(row(f"{name}.selected" if pattern else name, target.description, f"{worst.value:.2f}{target.unit}", f"{target.limit}{target.unit}",
                            worst.value / target.limit, 1,
                            details=f"{worst.operation} with seed {worst.seed}; seeds: {', '.join(map(str, seeds))}; {cluster_size(bench):,} backends"))
    return rows
