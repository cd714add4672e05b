"""Ingress benchmarks: the cost of changes, deployments and requests, with 1,000 apps of four instances each.

A mock Mesos master, one daemon and Debian's HAProxy run in a private network namespace. The baseline for changes is
marathon-lb's method (marathon_lb.py).

The changes in edge.deploys include crashes, and a tenth of its requests are POST. A POST in progress at a crash cannot be repeated, and fails.
"""
import functools
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import tempfile
import time
from typing import Any

import verdict
from edge import cluster_faults, health_check_latency, many_apps, request_cost, traefik_comparison
from edge.clients import TIMEOUT_SECONDS, Load, receives_requests, time_to_first_response
from edge.haproxy import Proxy, cpu_seconds, memory_megabytes
from edge.marathon_lb import MarathonLb, apps_document
from edge.mock_cluster import EdgeCluster
from one_daemon import READY, Daemon, Namespace

Row: Any = None  # set by bench/run
SINGLE_NODE_ROWS = ["edge.change", "edge.first", "edge.deploys", "edge.reloads", "edge.request", "edge.latency", "edge.memory", "edge.muster",
                    *traefik_comparison.ROWS]
ROWS = [*SINGLE_NODE_ROWS, *health_check_latency.ROWS, *cluster_faults.ROWS, *many_apps.ROWS]
APPS, LIVE = 1000, 50
HTTP = 8080
SETTLE_SECONDS = 5
CHANGES_PER_SECOND = 20
DEPLOY_CHANGES = 1000
BLUE_GREEN_SHARE = 0.1  # of all deployments
REQUESTS_PER_SECOND = 500
FIRST_RESPONSE_SAMPLES = 200
MAX_CHANGE_RATIO = 1 / 400  # of a full reload's CPU time


class EdgeDaemon(Daemon):
    """A daemon with an [edge] section, and its HAProxy."""

    def __init__(self, muster: str, directory: pathlib.Path) -> None:
        self.edge = directory / "edge"
        super().__init__(muster, directory, f'''[edge]
groups = ["external"]
http_port = {HTTP}
https_port = 0
health_port = 0
app_id_port = 0
ports = "20000-20010"
directory = "{self.edge}"
sockets = "{directory}"
''')
        self.until(READY)
        while not (self.edge / "haproxy.cfg").exists():
            time.sleep(0.05)
        self.proxy = Proxy(directory, ["-f", str(self.edge / "haproxy.cfg"), "-f", str(self.edge / "backends")])

    def total_cpu_seconds(self) -> float:
        return cpu_seconds(self.process.pid) + self.proxy.total_cpu_seconds()

    def close(self) -> None:
        self.end()
        self.proxy.close()


def change_instances(cluster: EdgeCluster, count: int, settle_seconds: float = 1) -> None:
    """Alternately adds and removes an instance, in apps that receive no requests."""
    for turn in range(count):
        app = LIVE + turn // 2 % (len(cluster.running) - LIVE)
        if turn % 2 == 0:
            cluster.add(app, listens=False)
        else:
            cluster.crash(app)
        time.sleep(1 / CHANGES_PER_SECOND)
    time.sleep(settle_seconds)


def cpu_per_change(bench: Any, cluster: EdgeCluster, daemon: EdgeDaemon, directory: pathlib.Path) -> tuple[list[float], list[float]]:
    """Returns each round's CPU seconds per changed instance, for muster and for marathon-lb's method."""
    ours, theirs = [], []
    baseline = MarathonLb(directory, cluster.running)
    try:
        for round_ in range(bench.rounds):
            count = int(200 * bench.seconds)
            start = daemon.total_cpu_seconds()
            time.sleep(count / CHANGES_PER_SECOND + 1)
            idle = daemon.total_cpu_seconds() - start
            start = daemon.total_cpu_seconds()
            change_instances(cluster, count)
            ours.append((daemon.total_cpu_seconds() - start - idle) / count)
            cluster.crash(len(cluster.running) - 1)
            cluster.add(len(cluster.running) - 1, listens=False)
            own_start, before = time.process_time(), baseline.proxy.total_cpu_seconds()
            children = sum(os.times()[2:4])
            baseline.change(apps_document(cluster.running))
            time.sleep(1)
            theirs.append(time.process_time() - own_start + baseline.proxy.total_cpu_seconds() - before + sum(os.times()[2:4]) - children)
            bench.note(f"round {round_ + 1}: CPU per change {ours[-1] * 1e6:.0f} us, with a full reload as in marathon-lb {theirs[-1]:.2f} s")
    finally:
        baseline.close()
    return ours, theirs


def first_response_times(cluster: EdgeCluster, samples: int) -> list[float]:
    """Returns the delays from the health event of a running instance to its first response."""
    times = []
    generator = random.Random(17)
    for turn in range(samples):
        app = turn % LIVE
        number = cluster.add(app, checked=True)
        time.sleep(generator.uniform(0.1, 0.3))
        if receives_requests(HTTP, app, number):
            raise RuntimeError("an instance received a request before it was healthy")
        cluster.report_healthy(app, number)
        times.append(time_to_first_response(HTTP, app, number))
        cluster.stop(app)
    time.sleep(2)
    return times


def deploy(cluster: EdgeCluster, total_changes: int) -> tuple[int, list[str]]:
    """Restarts, crashes and replaces instances under load. Returns the number of requests, and the failures."""
    load = Load(HTTP, LIVE, REQUESTS_PER_SECOND)
    time.sleep(1)
    generator = random.Random(17)
    done = 0
    while done < total_changes:
        app = generator.randrange(LIVE)
        if generator.random() < BLUE_GREEN_SHARE:
            changes = 2 * len(cluster.running[app])
            cluster.replace(app)
        else:
            changes = 2
            cluster.add(app)
            generator.choice([cluster.stop, cluster.stop, cluster.crash])(app)
        done += changes
        time.sleep(changes / CHANGES_PER_SECOND)
    time.sleep(2)
    return load.stop()


def run(bench: Any) -> list[Any]:
    bench.install_peers()
    if not shutil.which("haproxy"):
        bench.skip(ROWS, "haproxy is not installed")
        return []
    bench.build("muster", "muster-dev")
    rows = single_node_rows(bench) if any(bench.only in row for row in SINGLE_NODE_ROWS) else []
    for group in ((health_check_latency, cluster_faults), (many_apps,)):  # the first two mostly wait, each in its own cluster
        rows += bench.concurrently(*(functools.partial(module.run, row=Row) for module in group if any(bench.only in row for row in module.ROWS)))
    return rows


def single_node_rows(bench: Any) -> list[Any]:
    with tempfile.TemporaryDirectory(prefix="muster-edge.") as name, Namespace():
        subprocess.run(["ip", "route", "add", "local", "10.77.0.0/16", "dev", "lo"], check=True)
        directories = [pathlib.Path(name, part) for part in ("muster", "baseline", "without-edge", "traefik")]
        for directory in directories:
            directory.mkdir()
        cluster = EdgeCluster(("127.0.0.1", 5050), bench.size(APPS, 2 * LIVE), LIVE)
        muster = str(bench.build_dir / "muster")
        without = memory_without_edge(bench, muster, directories[2]) if bench.only in "edge.muster" else 0.0
        daemon = EdgeDaemon(muster, directories[0])
        try:
            time.sleep(bench.size(SETTLE_SECONDS, 2))
            additional = daemon.memory_megabytes() - without
            rows = measure(bench, cluster, daemon, directories[1])
            if bench.only in "edge.muster":
                rows.append(Row("edge.muster", f"additional daemon memory for ingress ({without:.0f} MB without)", f"{additional:.1f} MB", "-", additional))
            return rows + traefik_comparison.run(bench, Row, cluster, daemon, HTTP, directories[3])
        finally:
            daemon.close()
            cluster.close()


def memory_without_edge(bench: Any, muster: str, directory: pathlib.Path) -> float:
    daemon = Daemon(muster, directory)
    daemon.until(READY)
    time.sleep(bench.size(SETTLE_SECONDS, 2))
    memory = daemon.memory_megabytes()
    daemon.end()
    return memory


def measure(bench: Any, cluster: EdgeCluster, daemon: EdgeDaemon, directory: pathlib.Path) -> list[Any]:
    """Measures the selected rows."""
    rows = []
    worker = daemon.proxy.worker()
    if bench.only in "edge.change":
        changes, reloads_cpu = cpu_per_change(bench, cluster, daemon, directory)
        change, baseline, ratios = statistics.median(changes), statistics.median(reloads_cpu), verdict.ratios(changes, reloads_cpu)
        rows.append(Row("edge.change", "CPU of muster and HAProxy per instance change, versus a full reload", f"{change * 1000:.2f} ms",
                        f"{baseline * 1000:.0f} ms", statistics.median(ratios), MAX_CHANGE_RATIO, baseline="Full reload", samples=ratios))
    if bench.only in "edge.first":
        first = first_response_times(cluster, bench.size(FIRST_RESPONSE_SAMPLES, 5))
        p99 = sorted(first)[int(len(first) * 0.99) - 1]
        rows.append(Row("edge.first", "healthy in Mesos to first response, p99", f"{p99 * 1000:.0f} ms", "-", p99 * 1000,
                        samples=[seconds * 1000 for seconds in first], quantile=verdict.P99, details=f"p50 {statistics.median(first) * 1000:.0f} ms",
                        failure="a healthy instance received no request" if TIMEOUT_SECONDS in first else ""))
    if bench.only in "edge.deploys" or bench.only in "edge.reloads":
        sent, failed = deploy(cluster, bench.size(DEPLOY_CHANGES, 20))
        bench.note(f"failed: {failed[:5]}")
        reloads = int(daemon.proxy.worker() != worker)
        rows += [Row("edge.deploys", f"failed requests during {DEPLOY_CHANGES:,} changes", f"{len(failed)} of {sent:,}", "0", len(failed), 0),
                 Row("edge.reloads", "HAProxy reloads during those changes", str(reloads), "0", reloads, 0)]
    if bench.only in "edge.request":
        app = len(cluster.running) - 2
        with_retries, without_retries = request_cost.compare_cpu((daemon.proxy, HTTP), directory, app, cluster.running[app])
        ratio = statistics.median(with_retries)
        rows.append(Row("edge.request", f"CPU per request, relative to a static HAProxy configuration: median of {len(with_retries)} pairs; "
                        f"versus no retries {statistics.median(without_retries):.2f}",
                        f"{ratio:.2f}×", "1×", ratio, baseline="Static HAProxy", samples=with_retries))
    if bench.only in "edge.latency":
        app = len(cluster.running) - 2
        series = request_cost.compare_latency((daemon.proxy, HTTP), directory, app, cluster.running[app])
        p50, p99 = (statistics.median(ratios) for ratios in series)
        rows.append(Row("edge.latency", "latency relative to a static HAProxy configuration, p50: median of "
                        f"{request_cost.PAIRS} pairs", f"{p50:.2f}×", "1×", p50, baseline="Static HAProxy", samples=series[0], details=f"p99 {p99:.2f}×"))
    if bench.only in "edge.memory":
        memory = memory_megabytes(daemon.proxy.worker() or 0)
        rows.append(Row("edge.memory", "HAProxy worker memory", f"{memory:.0f} MB", "-", memory))
    return rows
