"""The way in from outside: what a change, a deploy and a request cost with 1,000 apps of four instances.

In a network namespace of its own: a Mesos master whose apps have marathon-lb's labels, one daemon, and
Debian's HAProxy. Changes are also made as marathon-lb makes them (edge_rival.py), in turns with muster.
"""
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import tempfile
import time
from typing import Any

import edge_checked
import edge_request
import edge_scale
import edge_ten
from edge_cluster import EdgeCluster
from edge_load import Load, answers, first_answer
from edge_proxy import Proxy, cpu_seconds, memory_megabytes
from edge_rival import Rival, apps_document
from one_daemon import READY, Daemon, Namespace

Row: Any = None  # bench/run puts its own here
HERE = ["edge.change", "edge.first", "edge.deploys", "edge.reloads", "edge.request", "edge.latency", "edge.memory", "edge.muster"]
ROWS = [*HERE, *edge_checked.ROWS, *edge_ten.ROWS, *edge_scale.ROWS]
APPS, LIVE = 1000, 50
HTTP = 8080
SETTLES = 5  # seconds
CHANGES_A_SECOND = 20
DEPLOY_CHANGES = 1000
NEW_VERSIONS = 0.1  # of the deploys, blue and green
RATE = 500
FIRST_ANSWERS = 200


class EdgeDaemon(Daemon):
    """The footprint's, with an [edge] and its HAProxy."""

    def __init__(self, muster: str, folder: pathlib.Path) -> None:
        self.edge = folder / "edge"
        super().__init__(muster, folder, f'''[edge]
groups = ["external"]
http_port = {HTTP}
https_port = 0
health_port = 0
app_id_port = 0
ports = "20000-20010"
directory = "{self.edge}"
sockets = "{folder}"
''')
        self.until(READY)
        while not (self.edge / "haproxy.cfg").exists():
            time.sleep(0.05)
        self.proxy = Proxy(folder, ["-f", str(self.edge / "haproxy.cfg"), "-f", str(self.edge / "backends")])

    def cost(self) -> float:
        return cpu_seconds(self.process.pid) + self.proxy.all_cpu()

    def close(self) -> None:
        self.end()
        self.proxy.close()


def change_some(cluster: EdgeCluster, count: int) -> None:
    """One instance more, one less, in turns; of apps that nobody asks."""
    for turn in range(count):
        app = LIVE + turn // 2 % (APPS - LIVE)
        if turn % 2 == 0:
            cluster.add(app, answers=False)
        else:
            cluster.crash(app)
        time.sleep(1 / CHANGES_A_SECOND)
    time.sleep(1)


def changes(bench: Any, cluster: EdgeCluster, daemon: EdgeDaemon, folder: pathlib.Path) -> tuple[float, float]:
    """CPU seconds of one changed instance, ours and as marathon-lb does it: medians of rounds in turns."""
    ours, theirs = [], []
    rival = Rival(folder, cluster.running)
    try:
        for round_ in range(bench.rounds):
            count = int(200 * bench.seconds)
            begun = daemon.cost()
            time.sleep(count / CHANGES_A_SECOND + 1)
            idle = daemon.cost() - begun
            begun = daemon.cost()
            change_some(cluster, count)
            ours.append((daemon.cost() - begun - idle) / count)
            cluster.crash(APPS - 1)
            cluster.add(APPS - 1, answers=False)
            began, before = time.process_time(), rival.proxy.all_cpu()
            children = sum(os.times()[2:4])
            rival.change(apps_document(cluster.running))
            time.sleep(1)
            theirs.append(time.process_time() - began + rival.proxy.all_cpu() - before + sum(os.times()[2:4]) - children)
            bench.note(f"round {round_ + 1}: CPU per change {ours[-1] * 1e6:.0f} us, with a full reload as in marathon-lb {theirs[-1]:.2f} s")
    finally:
        rival.close()
    return statistics.median(ours), statistics.median(theirs)


def first_answers(cluster: EdgeCluster) -> list[float]:
    """From the event that a new instance is healthy to its first answer. It has run for a moment by then."""
    times = []
    chance = random.Random(17)
    for turn in range(FIRST_ANSWERS):
        app = turn % LIVE
        number = cluster.add(app, checked=True)
        time.sleep(chance.uniform(0.1, 0.3))
        if answers(HTTP, app, number):
            raise RuntimeError("an instance received a request before it was healthy")
        cluster.say_healthy(app, number)
        times.append(first_answer(HTTP, app, number))
        cluster.stop(app)
    time.sleep(2)
    return sorted(times)


def deploy(cluster: EdgeCluster) -> tuple[int, list[str]]:
    """Restarts, scaling, crashes and new versions under load: how many requests, and those that failed."""
    load = Load(HTTP, LIVE, RATE)
    time.sleep(1)
    chance = random.Random(17)
    done = 0
    while done < DEPLOY_CHANGES:
        app = chance.randrange(LIVE)
        if chance.random() < NEW_VERSIONS:
            many = 2 * len(cluster.running[app])
            cluster.replace(app)
        else:
            many = 2
            cluster.add(app)
            chance.choice([cluster.stop, cluster.stop, cluster.crash])(app)
        done += many
        time.sleep(many / CHANGES_A_SECOND)
    time.sleep(2)
    return load.end()


def run(bench: Any) -> list[Any]:
    bench.install_peers()
    if not shutil.which("haproxy"):
        bench.skip(ROWS, "haproxy is not installed")
        return []
    rows = one_edge(bench) if any(bench.only in row for row in HERE) else []
    for more in (edge_checked, edge_ten, edge_scale):
        rows += more.run(bench, Row) if any(bench.only in row for row in more.ROWS) else []
    return rows


def one_edge(bench: Any) -> list[Any]:
    bench.build("muster")
    with tempfile.TemporaryDirectory(prefix="muster-edge.") as name, Namespace():
        subprocess.run(["ip", "route", "add", "local", "10.77.0.0/16", "dev", "lo"], check=True)
        folders = [pathlib.Path(name, part) for part in ("muster", "rival", "plain")]
        for folder in folders:
            folder.mkdir()
        cluster = EdgeCluster(("127.0.0.1", 5050), APPS, LIVE)
        muster = str(bench.build_dir / "muster")
        without = memory_without_edge(muster, folders[2]) if bench.only in "edge.muster" else 0.0
        daemon = EdgeDaemon(muster, folders[0])
        try:
            time.sleep(SETTLES)
            more = daemon.memory_megabytes() - without
            rows = measure(bench, cluster, daemon, folders[1])
            if bench.only in "edge.muster":
                rows.append(Row("edge.muster", f"additional daemon memory for ingress ({without:.0f} MB without)", f"{more:.1f} MB", "10 MB", more, 10))
            return rows
        finally:
            daemon.close()
            cluster.close()


def memory_without_edge(muster: str, folder: pathlib.Path) -> float:
    daemon = Daemon(muster, folder)
    daemon.until(READY)
    time.sleep(SETTLES)
    memory = daemon.memory_megabytes()
    daemon.end()
    return memory


def measure(bench: Any, cluster: EdgeCluster, daemon: EdgeDaemon, folder: pathlib.Path) -> list[Any]:
    """The rows that are asked for, each for itself."""
    rows = []
    worker = daemon.proxy.worker()
    if bench.only in "edge.change":
        change, rival = changes(bench, cluster, daemon, folder)
        rows.append(Row("edge.change", "CPU of muster and HAProxy per instance change, versus a full reload", f"{change * 1e6:.0f} us", f"{rival:.2f} s", change * 1000, 1))
    if bench.only in "edge.first":
        first = first_answers(cluster)
        p99 = first[int(len(first) * 0.99) - 1]
        rows.append(Row("edge.first", "healthy in Mesos to first response, p50 / p99", f"{statistics.median(first) * 1000:.0f} / {p99 * 1000:.0f} ms",
                        "200 ms", p99 * 1000, 200))
    if bench.only in "edge.deploys" or bench.only in "edge.reloads":
        asked, failed = deploy(cluster)
        bench.note(f"failed: {failed[:5]}")
        reloads = int(daemon.proxy.worker() != worker)
        rows += [Row("edge.deploys", f"failed requests during {DEPLOY_CHANGES:,} changes, out of {asked:,}", str(len(failed)), "0", len(failed), 0),
                 Row("edge.reloads", "HAProxy reloads during those changes", str(reloads), "0", reloads, 0)]
    if bench.only in "edge.request":
        app = APPS - 2
        same, plain = edge_request.compare((daemon.proxy, HTTP), folder, app, cluster.running[app])
        ratio, quarter = statistics.median(same), len(same) // 4
        rows.append(Row("edge.request", f"CPU per request, relative to a static HAProxy configuration: median of {len(same)} pairs",
                        f"{ratio:.3f} (interquartile range {same[quarter]:.3f} to {same[-quarter - 1]:.3f}; versus no retries {statistics.median(plain):.2f})",
                        "1", ratio, 1.03))
    if bench.only in "edge.latency":
        app = APPS - 2
        p50, p99 = edge_request.compare_latency((daemon.proxy, HTTP), folder, app, cluster.running[app])
        rows.append(Row("edge.latency", "latency relative to a static HAProxy configuration, p50 / p99: medians of "
                        f"{edge_request.PAIRS} pairs", f"{p50:.3f} / {p99:.3f}", "1", max(p50, p99), 1.05))
    if bench.only in "edge.memory":
        memory = memory_megabytes(daemon.proxy.worker() or 0)
        rows.append(Row("edge.memory", "HAProxy worker memory", f"{memory:.0f} MB", "100 MB", memory, 100))
    return rows
