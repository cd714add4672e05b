"""Compares this build with the last release on the same workloads: bench/run release

`tests/released/build --optimized` builds the release. Both sides of a workload run at the same time, and are measured in turns of
alternating order. The rules of the load balancer are compared in lb/peer_comparison.py.
"""
import collections
import contextlib
import dataclasses
import functools
import pathlib
import statistics
from collections.abc import Callable
from typing import Any

import verdict
from one_daemon import MISSING_RELEASE, RELEASE_BASELINE, RELEASE_TOLERANCE, released_program
from release import lookups, workloads

Row: Any = None  # set by bench/run


@dataclasses.dataclass
class Comparison:
    """`figures` has the description and the unit for each key of the workload's samples."""
    name: str
    workload: Callable[[Any, pathlib.Path], contextlib.AbstractContextManager[workloads.Sampler]]
    turns: int  # per round
    figures: dict[str, tuple[str, str]]
    limits: dict[str, float] = dataclasses.field(default_factory=dict)  # by key, if stricter than RELEASE_TOLERANCE

    def row_id(self, key: str) -> str:
        return f"release.{self.name}.{key}"


def traffic_figures(path: str) -> dict[str, tuple[str, str]]:
    return {"cpu": (f"CPU per kB {path}", "ns"), "connect": (f"connect() {path}", "µs")}


COMPARISONS = [
    Comparison("daemon", workloads.busy_daemon, 15, {"dns": ("CPU per DNS query", "µs"), "update": ("CPU per task update", "µs")}),
    Comparison("getaddrinfo", lookups.getaddrinfo, 20,
               {library: (f"getaddrinfo() with {library} and fallback servers", "µs") for library in lookups.COMPILERS},
               limits=dict.fromkeys(lookups.COMPILERS, 1.05)),
    Comparison("start", workloads.large_start, 1, {"cpu": ("startup CPU, 100,000 tasks", "s"),
                                                  "dns": ("first DNS response from saved state, 100,000 tasks", "ms")}),
    Comparison("ingress", workloads.ingress_changes, 5, {"change": ("CPU per instance change", "µs")}),
    Comparison("ingress", workloads.ingress_requests, 40, {"request": ("CPU per request", "µs")}, {"request": 1.05}),
    Comparison("cni", workloads.plugin, 20, {"add": ("attaching a container", "ms"), "del": ("detaching a container", "ms")}),
    Comparison("cni-flows", functools.partial(workloads.plugin, udp_flows=200_000), 2,
               {"del": ("detaching a container with 200,000 UDP flows", "ms")}),
    Comparison("tunnel", functools.partial(workloads.overlay, path="tunnel"), 20, traffic_figures("through the tunnel"), limits={"connect": 1.03}),
    Comparison("direct", functools.partial(workloads.overlay, path="direct"), 20,
               traffic_figures("on direct routes") | {"latency": ("round trip on direct routes", "µs")}),
    Comparison("policy", functools.partial(workloads.overlay, path="policy"), 20, traffic_figures("with network policy")),
]
ROWS = [comparison.row_id(key) for comparison in COMPARISONS for key in comparison.figures]


def compare(bench: Any, comparison: Comparison, released: pathlib.Path) -> list[Any]:
    own: dict[str, list[float]] = collections.defaultdict(list)
    peer: dict[str, list[float]] = collections.defaultdict(list)
    with comparison.workload(bench, bench.build_dir) as sample_own, comparison.workload(bench, released) as sample_peer:
        sides = [(sample_own, own), (sample_peer, peer)]
        for turn in range(bench.size(bench.rounds * comparison.turns, 1)):
            for sample, series in sides if turn % 2 else reversed(sides):
                for key, value in sample().items():
                    series[key].append(value)
    rows = []
    for key, (description, unit) in comparison.figures.items():
        ratios = verdict.ratios(own[key], peer[key])
        values = (f"{statistics.median(series[key]):,.2f} {unit}" for series in (own, peer))
        rows.append(Row(comparison.row_id(key), description, *values, statistics.median(ratios), comparison.limits.get(key, RELEASE_TOLERANCE),
                        baseline=RELEASE_BASELINE, samples=ratios))
    return rows


def run(bench: Any) -> list[Any]:
    rows = []
    for comparison in COMPARISONS:
        names = [comparison.row_id(key) for key in comparison.figures]
        if not any(bench.only in name for name in names):
            continue
        released = released_program()
        if not released:
            bench.skip(names, MISSING_RELEASE)
            continue
        bench.install_peers()
        bench.build("muster", "muster-cni", "dns_bench_load", "network_load")
        bench.note(f"release: measuring {comparison.name}")
        rows += compare(bench, comparison, released.parent)
    return rows
