"""Measures `[[vip]]` entries with SRV backends, and the service discovery for Prometheus.

Three nodes of a muster-dev cluster declare the entries, and a fourth does not. Knot DNS is the source, with a TTL of 5 s. Each node
queries it through its own forwarder.

Delay: a record changes at a random moment. The time runs until a client on each node has reached the new backend. The ratio is the longest
delay divided by the TTL plus one second.

Cost: 200 entries have 50 backends each, and no record changes. The figures are the CPU time, the gossip traffic and the kernel
updates. The baseline is the same cluster with the same backends as literal addresses, in alternating windows.

Prometheus: requests for /v1/prometheus and /v1/tasks alternate. The figure is the daemon's CPU time.
"""
import contextlib
import random
import re
import statistics
import time
from collections.abc import Iterator
from typing import Any

import verdict
from growth.node import NO_LB, running_node
from one_daemon import process_cpu_seconds
from testkit import wait_until
from testkit.cluster import Cluster
from testkit.second_platform import declare, platform, vip_endpoint
from testkit.sources import Backends, Endpoint, ZoneServer, request_once, service_records

Row: Any = None  # set by bench/run
PROMETHEUS_ROWS = {"sources.prometheus-100": 100, "sources.prometheus-100000": 100_000}  # tasks
COST_ROWS = ["sources.declaring-cpu", "sources.other-cpu", "sources.gossip", "sources.updates"]
ROWS = ["sources.delay", *COST_ROWS, *PROMETHEUS_ROWS]
TTL, ENTRIES, BACKENDS = 5, 200, 50
DECLARING, OTHER = (1, 2, 3), 4
MAX_CPU_PERCENT = 5
NOISE = 1.1  # two windows with the same work differ by a few percent
COUNTERS = {"updates": "muster_lb_applied_changes_total", "gossip": 'muster_gossip_sync_bytes_total|muster_gossip_datagram_bytes_total{direction="sent"}'}


def service(number: int) -> str:
    return f"_http._tcp.app{number}.example"


def pods(number: int) -> list[Endpoint]:
    return [(f"10.88.{number + 1}.{host + 1}", 8080) for host in range(BACKENDS)]


def entry(number: int, backends: list[str]) -> str:
    return f'[[vip]]\nname = "app{number}:80"\nframework = "marathon"\nbackends = {backends}\ncanary_percent = 100\n'


class Site:
    def __init__(self, bench: Any, stack: contextlib.ExitStack) -> None:
        self.entries = bench.size(ENTRIES, 5)
        self.cluster = stack.enter_context(Cluster(nodes=OTHER, config='[dns.zones]\n"example" = ["10.88.0.53"]\n', build=bench.build_dir))
        host = stack.enter_context(platform(self.cluster))
        self.dns = stack.enter_context(ZoneServer(self.cluster.directory, "10.88.0.53", "example", TTL, host.entered))
        self.servers = stack.enter_context(Backends(host))
        self.set_first_service(pods(0))

    def set_first_service(self, endpoints: list[Endpoint]) -> None:
        self.dns.set_records(record for number in range(self.entries) for record in service_records(service(number), pods(number) if number else endpoints))

    def declare(self, by_name: bool) -> None:
        backends = [[f"srv:{service(number)}"] if by_name else ["%s:%d" % pod for pod in pods(number)] for number in range(self.entries)]
        declare(self.cluster, "".join(entry(number, one) for number, one in enumerate(backends)), DECLARING)

        def is_applied(node: int) -> bool:
            rows = [row for vip in self.cluster.get(node, "/v1/vips") if vip["vip"].startswith("app") for row in vip["backend"]]
            return len(rows) == self.entries * BACKENDS and all(("source" in row) == by_name and not row["pending"] for row in rows)

        wait_until(lambda: all(map(is_applied, self.cluster.nodes)), "all nodes have the backends", interval=1)

    def counters(self) -> dict[str, float]:
        scrapes = "".join(self.cluster.scrape(node) for node in self.cluster.nodes)
        return {key: sum(map(float, re.findall(rf"^(?:{series}) (\S+)", scrapes, re.M))) for key, series in COUNTERS.items()}

    def measure(self, seconds: float) -> dict[str, float]:
        """Returns the increase of COUNTERS on all nodes, and the CPU percentage of the busiest declaring node and of the other node."""
        pids = {node: self.cluster.daemon_pid(node) for node in self.cluster.nodes}
        counters = self.counters()
        cpu = {node: process_cpu_seconds(pid) for node, pid in pids.items()}
        time.sleep(seconds)
        percent = {node: 100 * (process_cpu_seconds(pid) - cpu[node]) / seconds for node, pid in pids.items()}
        return ({key: value - counters[key] for key, value in self.counters().items()}
                | {"declaring": max(percent[node] for node in DECLARING), "other": percent[OTHER]})

    def delay_of_change(self, backend: Endpoint) -> float:
        vip, waiting = vip_endpoint(self.cluster, "app0.marathon"), set(self.cluster.nodes)
        self.set_first_service([backend])
        began = time.monotonic()

        def all_have_changed() -> bool:
            for node in list(waiting):
                with self.cluster.entered(node):
                    if request_once(vip) == "outside %s %d" % backend:
                        waiting.remove(node)
            return not waiting

        wait_until(all_have_changed, "all nodes reach the new backend", interval=0.02)
        return time.monotonic() - began


def delay_row(bench: Any, site: Site) -> Any:
    backends = [("10.88.250.1", 8080), ("10.88.250.2", 8080)]
    site.servers.listen([*backends, *pods(0)])
    site.declare(by_name=True)
    delays = []
    for number in range(bench.size(4 * bench.rounds, 1)):
        # The previous change ended just after a lookup, so a short pause is the worst case.
        time.sleep(random.uniform(0, TTL) if number % 2 else 0)
        delays.append(site.delay_of_change(backends[number % 2]))
    site.set_first_service(pods(0))
    return Row("sources.delay", "longest delay of a changed record", f"{max(delays):.2f} s", f"{TTL + 1} s", max(delays) / (TTL + 1), 1,
               details=f"median {statistics.median(delays):.2f} s")


def cost_rows(bench: Any, site: Site) -> list[Any]:
    seconds = bench.size(30, 1)  # includes one reconciliation of the kernel
    windows: dict[bool, list[dict[str, float]]] = {False: [], True: []}  # by whether the backends come from DNS
    for _ in range(bench.rounds):
        for by_name, samples in windows.items():
            site.declare(by_name)
            time.sleep(bench.size(2 * TTL, 0))  # the nodes save their state
            samples.append(site.measure(seconds))

    def series(key: str, by_name: bool = True) -> list[float]:
        return [window[key] for window in windows[by_name]]

    def compared(row_id: str, figure: str, key: str, form: str) -> Any:
        ratios = verdict.ratios(series(key), series(key, False))
        own, peer = (form.format(statistics.median(series(key, by_name))) for by_name in (True, False))
        return Row(row_id, figure, own, peer, statistics.median(ratios), NOISE, baseline="Literal addresses", samples=ratios)

    cpu, updates = statistics.median(series("declaring")), sum(series("updates"))
    return [Row("sources.declaring-cpu", "CPU of a declaring node", f"{cpu:.2f} %", f"{MAX_CPU_PERCENT} %", cpu / MAX_CPU_PERCENT, 1,
                samples=[percent / MAX_CPU_PERCENT for percent in series("declaring")]),
            compared("sources.other-cpu", "CPU of another node", "other", "{:.2f} %"),
            compared("sources.gossip", "gossip traffic in 30 s", "gossip", "{:,.0f} B"),
            Row("sources.updates", "kernel updates", f"{updates:g}", "0", updates, 0)]


def prometheus_row(bench: Any, row_id: str, tasks: int) -> Any:
    repeats = max(1, 10_000 // tasks)
    series: dict[str, list[float]] = {"/v1/prometheus": [], "/v1/tasks": []}
    with running_node(bench, bench.size(tasks, 100) // 10, sections=NO_LB) as node, node.namespace.entered():
        for _ in range(3 * bench.rounds):
            for path, costs in series.items():
                costs.append(node.cpu_seconds(lambda: [node.daemon.get(path, 120) for _ in range(repeats)]) / repeats)
    ratios = verdict.ratios(*series.values())
    own, peer = (f"{1000 * statistics.median(costs):,.2f} ms" for costs in series.values())
    return Row(row_id, f"CPU of /v1/prometheus, {tasks:,} tasks", own, peer, statistics.median(ratios), 1, baseline="/v1/tasks", samples=ratios)


def cluster_rows(bench: Any) -> Iterator[Any]:
    with contextlib.ExitStack() as stack:
        site = Site(bench, stack)
        if bench.only in "sources.delay":
            yield delay_row(bench, site)
        if any(bench.only in row_id for row_id in COST_ROWS):
            yield from cost_rows(bench, site)


def run(bench: Any) -> list[Any]:
    bench.build("muster", "muster-dev")
    rows = [prometheus_row(bench, row_id, tasks) for row_id, tasks in PROMETHEUS_ROWS.items() if bench.only in row_id]
    if any(bench.only in row_id for row_id in ("sources.delay", *COST_ROWS)):
        rows += cluster_rows(bench)
    return rows
