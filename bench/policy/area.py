"""Benchmarks of network policy: correctness under churn, propagation delay, and the cost for connections and launches.

measure.py and large_cluster.py take the measurements, on nodes in network namespaces.
"""
import json
import pathlib
import statistics
import subprocess
import sys
from typing import Any, Callable

import verdict

Row: Any = None  # set by bench/run
CONNECTS, RESTARTS = 100_000, 6  # the churn test runs until it has reached both
NODES, NEW_CALLERS = 60, 30
JOIN_CONTAINERS, CONTAINERS, GROUPS = 20_000, 100_000, 4_000
TARGET_SECONDS = {"start": 4.5, "mode": 2.25}  # or the kernel's time for one listing of the tables, if that is more
TURNS = 15  # paired measurements per round
BASELINES = {"connect off": "Policy off", "cpu off": "Policy off", "add off": "Policy off", "connect on": "Two groups", "add on": "No group"}


def measure(bench: Any, *arguments: object, script: str = "measure.py") -> Any:
    command = [sys.executable, "-B", str(pathlib.Path(__file__).with_name(script)), *map(str, arguments)]
    done = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True)
    return json.loads(done.stdout)


def churn(bench: Any) -> list[Any]:
    seen = measure(bench, "churn", *bench.size((CONNECTS, RESTARTS), (100, 1)))
    during = f"{seen['launches']} launches and {seen['restarts']} daemon restarts"
    return [Row("policy.forbidden", f"forbidden connections that pass during {during}", f"{seen['passed']} of {seen['forbidden']:,}", "0", seen["passed"], 0),
            Row("policy.allowed", "allowed connections that fail in that test", f"{seen['failed']} of {seen['allowed']:,}", "0", seen["failed"], 0)]


def propagation(bench: Any) -> list[Any]:
    seconds = measure(bench, "propagation", *bench.size((NODES, NEW_CALLERS), (3, 2)))
    p99 = statistics.quantiles(seconds, n=100)[98]
    return [Row("policy.new-caller", f"TASK_RUNNING until a new caller is allowed on {NODES} nodes, p99", f"{p99:.3f} s", "-", p99,
                samples=seconds, quantile=verdict.P99, details=f"p50 {statistics.median(seconds):.3f} s")]


def cost(bench: Any) -> list[Any]:
    samples = measure(bench, "cost", bench.size(TURNS * bench.rounds, 3))

    def row(name: str, figure: str, measured: str, baseline: str, unit: str, target: float | None) -> Any:
        ratios = verdict.ratios(samples[measured], samples[baseline])
        return Row(f"policy.{name}", figure, f"{statistics.median(samples[measured]):.2f} {unit}",
                   f"{statistics.median(samples[baseline]):.2f} {unit}", statistics.median(ratios), target, baseline=BASELINES[baseline],
                   samples=ratios)

    return [row("connect", "connect time between containers of two nodes, versus policy off", "connect on", "connect off", "µs", None),
            row("cpu", "CPU per kB, versus policy off", "cpu on", "cpu off", "ns", None),
            row("groups", "connect time with 1,000 groups, versus 2", "connect many", "connect on", "µs", 1.05),
            row("add", "CNI ADD with a group, versus without", "add group", "add on", "ms", None),
            row("add-off", "CNI ADD with a group, versus policy off", "add group", "add off", "ms", None)]


def joins(bench: Any) -> list[Any]:
    seconds = measure(bench, "joins", *bench.size((JOIN_CONTAINERS, bench.rounds), (100, 1)), script="large_cluster.py")
    ratios = verdict.ratios(seconds["enforce"], seconds["off"])
    with_policy, without = (f"{statistics.median(seconds[mode]) * 1000:.0f} ms" for mode in ("enforce", "off"))
    return [Row("policy.join", f"CPU time for a new node, {JOIN_CONTAINERS:,} containers in groups", with_policy, without,
                statistics.median(ratios), 3, baseline="Policy off", samples=ratios)]


def restarts(bench: Any) -> list[Any]:
    seconds = measure(bench, "restarts", *bench.size((CONTAINERS, GROUPS), (100, 10)), script="large_cluster.py")
    kernel = f"the kernel lists the tables in {seconds['kernel']:.1f} s"

    def row(name: str, operation: str, details: str) -> Any:
        target = max(TARGET_SECONDS[name], seconds["kernel"])
        return Row(f"policy.{name}", f"CPU time for {operation}, {CONTAINERS:,} containers in {GROUPS:,} groups", f"{seconds[name]:.1f} s",
                   f"{target:.2f} s", seconds[name] / target, 1, details=details)

    return [row("start", "a start", f"{seconds['off']:.1f} s without policy, and {seconds['first']:.1f} s without the tables; {kernel}"),
            row("mode", "a change of mode", kernel)]


MEASURES: list[tuple[list[str], Callable[[Any], list[Any]]]] = [
    (["forbidden", "allowed"], churn),
    (["new-caller"], propagation),
    (["connect", "cpu", "groups", "add", "add-off"], cost),
    (["join"], joins),
    (["start", "mode"], restarts),
]
ROWS = [f"policy.{name}" for names, _ in MEASURES for name in names]


def run(bench: Any) -> list[Any]:
    bench.build("muster", "muster-cni", "network_load")
    rows = []
    for names, function in MEASURES:
        if any(bench.only in f"policy.{name}" for name in names):
            bench.note(f"policy: measuring {', '.join(names)}")
            rows += function(bench)
    return rows
