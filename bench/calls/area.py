"""Measures the CPU cost of the service map at 1,000 connections per second.

The daemon and the backends run in separate network namespaces. All connections come from host processes, whose owners are the most
expensive to identify. The daemon pauses after each refresh of the map, at this load for over a minute. A median of short periods would
miss the refreshes, so each figure is the mean over one long period: before the first viewer, with a viewer, and after it has left.
"""
import importlib
import json
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from typing import Any

one_daemon: Any = importlib.import_module("one_daemon")
masters: Any = importlib.import_module("testkit.mesos_stream")
page: Any = importlib.import_module("page.area")

Row: Any = None  # set by bench/run
ROWS = ["calls.watched", "calls.unwatched"]
VIPS, TASKS, RATE = 20, 80, 1_000
WARM_UP_SECONDS = 125  # seconds until the conntrack table reaches its steady-state size
IDLE_SECONDS = 60  # two reconciliations
WATCHED_SECONDS = 200  # at least two refreshes
REFRESH_SECONDS = 4  # seconds between refreshes, as in metrics/page/page.js

CLIENT = f"""
import json, socket, time, urllib.request
# Avoid /v1/vips, because requesting it enables connection counting.
with urllib.request.urlopen("{one_daemon.HTTP}/v1/records?contains=l4lb") as reply:
    endpoints = sorted({{(one["data"], 80) for one in json.load(reply)["records"] if one["data"].startswith("11.")}})
due = time.monotonic()
for i in range(1 << 60):
    with socket.socket() as client:
        client.settimeout(1)
        try:
            client.connect(endpoints[i % len(endpoints)])
            client.recv(1)
        except OSError:
            pass
    due = max(due + 1 / {RATE}, time.monotonic() - 1)
    time.sleep(max(0, due - time.monotonic()))
"""


class Viewer(threading.Thread):
    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.ended = threading.Event()
        self.seen: list = []

    def run(self) -> None:
        while not self.ended.wait(REFRESH_SECONDS):
            with urllib.request.urlopen(one_daemon.HTTP + "/v1/calls", timeout=20) as reply:
                self.seen = json.load(reply)["calls"]


def cpu_percent(daemon: Any, seconds: float) -> float:
    """Returns the daemon's CPU usage over the next `seconds`, in percent of a core."""
    before, began = daemon.cpu_seconds(), time.monotonic()
    time.sleep(seconds)
    return (daemon.cpu_seconds() - before) / (time.monotonic() - began) * 100


def run(bench: Any) -> list:
    bench.build("muster")
    idle_seconds, watched_seconds = bench.size((IDLE_SECONDS, WATCHED_SECONDS * bench.seconds), (1, 2 * REFRESH_SECONDS + 1))
    with tempfile.TemporaryDirectory(prefix="muster-calls.") as directory, one_daemon.Namespace():
        backends = page.start_backends()
        master = masters.StreamingMaster(("127.0.0.1", 5050), TASKS, VIPS)
        daemon = one_daemon.Daemon(str(bench.build_dir / "muster"), directory)
        client = None
        try:
            daemon.until(one_daemon.READY)
            client = subprocess.Popen([sys.executable, "-c", CLIENT])
            time.sleep(bench.size(WARM_UP_SECONDS, 0))
            before = cpu_percent(daemon, idle_seconds)
            viewer = Viewer()
            viewer.start()
            watched = cpu_percent(daemon, watched_seconds)
            viewer.ended.set()
            viewer.join()
            after = cpu_percent(daemon, idle_seconds)
            seen = sum(call["per_second"] for call in viewer.seen)
        finally:
            if client is not None:
                client.kill()
                client.wait()
            master.close()
            daemon.end(signal.SIGTERM)
            backends.kill()
            backends.wait()
    if seen == 0:
        raise RuntimeError("the service map shows no connections")
    if seen < 0.8 * RATE and not bench.short:
        bench.skip(ROWS, f"the load reached only {seen:.0f} of {RATE} connections/s")
        return []
    bench.note(f"CPU before the first viewer {before:.2f} %, with a viewer {watched:.2f} %, afterward {after:.2f} %; "
               f"the service map shows {seen:.0f} connections/s")
    cost, residual = watched - before, after - before
    return [Row("calls.watched", "service map CPU at 1,000 connections/s", f"{cost:.2f} %", "-", cost),
            Row("calls.unwatched", "additional CPU after the last viewer leaves", f"{residual:.2f} %", "-", residual)]
