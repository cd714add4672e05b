"""Measures the time of one app's status, and of `muster apps`, in a cluster of 100,000 tasks."""
import json
import pathlib
import statistics
import subprocess
import tempfile
import time
from typing import Any

from footprint.large_cluster import BACKENDS, POLL_ONCE, polled_master, wait_until_idle
from one_daemon import READY, Daemon, Namespace

ROWS = ["footprint.app-status", "footprint.app-list"]
REQUESTS = 21


def request_milliseconds(daemon: Daemon, app: str) -> float:
    started = time.monotonic()
    response = daemon.get(f"/v1/diagnosis/app?app={app}")
    elapsed = time.monotonic() - started
    assert json.loads(response)["total"] == BACKENDS, response
    return elapsed * 1000


def list_milliseconds(program: pathlib.Path, apps: int) -> float:
    started = time.monotonic()
    output = subprocess.run([program, "apps"], check=True, capture_output=True).stdout
    elapsed = time.monotonic() - started
    assert output.count(b"\n") > apps, output[:1000]
    return elapsed * 1000


def run(bench: Any, row: Any) -> list[Any]:
    if not any(bench.only in name for name in ROWS):
        return []
    program = pathlib.Path(bench.build_dir, "muster")
    tasks = bench.size(100_000, 10_000)
    with Namespace(), polled_master(tasks), tempfile.TemporaryDirectory(prefix="muster-app-status.") as directory:
        daemon = Daemon(program, directory, mesos=POLL_ONCE)
        try:
            daemon.until(READY, 600)
            wait_until_idle(daemon)
            cpu_before = daemon.cpu_seconds()
            samples = [request_milliseconds(daemon, f"app{number}") for number in range(REQUESTS)]
            bench.note(f"CPU for one app's status: {(daemon.cpu_seconds() - cpu_before) / REQUESTS * 1000:.1f} ms")
            lists = [list_milliseconds(program, tasks // BACKENDS) for _ in range(REQUESTS)]
        finally:
            daemon.end()
    median, list_median = statistics.median(samples), statistics.median(lists)
    return [row(ROWS[0], f"one app's status with {tasks:,} tasks", f"{median:.1f} ms", "-", median, samples=samples),
            row(ROWS[1], f"muster apps with {tasks:,} tasks", f"{list_median:.0f} ms", "-", list_median, samples=lists)]
