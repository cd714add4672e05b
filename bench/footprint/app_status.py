"""Measures the time that the daemon needs for one app's status in a cluster of 100,000 tasks."""
import json
import pathlib
import statistics
import tempfile
import time
from typing import Any

from footprint.large_cluster import BACKENDS, POLL_ONCE, polled_master, wait_until_idle
from one_daemon import READY, Daemon, Namespace

ROW = "footprint.app-status"
REQUESTS = 21
LIMIT_MS = 50


def request_milliseconds(daemon: Daemon, app: str) -> float:
    started = time.monotonic()
    response = daemon.get(f"/v1/diagnosis/app?app={app}")
    elapsed = time.monotonic() - started
    assert json.loads(response)["total"] == BACKENDS, response
    return elapsed * 1000


def run(bench: Any, row: Any) -> list[Any]:
    if bench.only not in ROW:
        return []
    tasks = bench.size(100_000, 10_000)
    with Namespace(), polled_master(tasks), tempfile.TemporaryDirectory(prefix="muster-app-status.") as directory:
        daemon = Daemon(pathlib.Path(bench.build_dir, "muster"), directory, mesos=POLL_ONCE)
        try:
            daemon.until(READY, 600)
            wait_until_idle(daemon)
            cpu_before = daemon.cpu_seconds()
            samples = [request_milliseconds(daemon, f"app{number}") for number in range(REQUESTS)]
            bench.note(f"CPU for one app's status: {(daemon.cpu_seconds() - cpu_before) / REQUESTS * 1000:.1f} ms")
        finally:
            daemon.end()
    median = statistics.median(samples)
    return [row(ROW, f"one app's status with {tasks:,} tasks", f"{median:.1f} ms", f"{LIMIT_MS} ms", median, LIMIT_MS, samples=samples)]
