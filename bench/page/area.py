"""Measures the status page in a large cluster: load time on a slow link, refresh size, and daemon CPU with five viewers.

Each daemon runs in one network namespace, and the 20,000 backends of its 3,000 VIPs in another. A viewer sends the same requests as
the page. Daemons with and without viewers run at the same time, because a daemon's CPU usage changes with its uptime.

page.first is skipped until `tests/stage page` has installed its browser driver.
"""
import contextlib
import gzip
import http.client
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import Any

from one_daemon import READY, Daemon, Namespace
from testkit.mesos_stream import StreamingMaster

Row: Any = None  # set by bench/run
ROWS = ["page.first", "page.refresh", "page.quiet", "page.busy"]
VIPS, TASKS, VIEWERS = 3_000, 20_000, 5
SAMPLE_SECONDS = 10  # the interval at which viewers make the daemon read the kernel's counters
SAMPLES_PER_ROUND = 3  # so that each round's median omits the reconciliation, which runs every 30 s
WARM_UP_SECONDS = 20
HERE = pathlib.Path(__file__).resolve().parent

# Accepts connections for all backends of the emulated master's tasks.
BACKENDS = """
import selectors, socket, subprocess, sys
sys.stdin.readline()  # wait until v1 has moved into this namespace
for command in ["link set lo up", "link set v1 up", *(f"addr add 10.77.0.{n}/8 dev v1" for n in range(2, 101))]:
    subprocess.run(["ip", *command.split()], check=True)
ready = selectors.DefaultSelector()
for port in range(31000, 31200):
    ready.register(socket.create_server(("", port), backlog=1000), selectors.EVENT_READ)
print("ready", flush=True)
while True:
    for key, _ in ready.select():
        key.fileobj.accept()[0].close()
"""
# Connects to a random two thirds of the VIPs every two seconds.
CLIENTS = """
import json, random, socket, time, urllib.request
with urllib.request.urlopen("http://127.0.0.1:61421/v1/vips") as reply:
    endpoints = [one["address"].rsplit(":", 1) for one in json.load(reply)]
while True:
    began = time.monotonic()
    for host, port in random.sample(endpoints, len(endpoints) * 2 // 3):
        with socket.socket() as client:
            client.setblocking(False)
            client.connect_ex((host, int(port)))
            client.setblocking(True)
            client.settimeout(0.2)
            try:
                client.recv(1)
            except OSError:
                pass
    time.sleep(max(0, began + 2 - time.monotonic()))
"""


class Viewer(threading.Thread):
    """Polls every two seconds over one connection, as metrics/page/page.js does."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.ended = threading.Event()
        self.refresh_sizes: list[int] = []  # excludes the initial load
        self.etags: dict[str, str] = {}
        self.since = 0

    def fetch(self, connection: http.client.HTTPConnection, path: str) -> tuple[bytes, int]:
        headers = {"Accept-Encoding": "gzip"}
        if path in self.etags:
            headers["If-None-Match"] = self.etags[path]
        connection.request("GET", path, headers=headers)
        reply = connection.getresponse()
        body = reply.read()
        if reply.headers.get("ETag"):
            self.etags[path] = reply.headers["ETag"]
        text = gzip.decompress(body) if reply.headers.get("Content-Encoding") == "gzip" else body
        return text, len(body)

    def run(self) -> None:
        connection = http.client.HTTPConnection("127.0.0.1", 61421, timeout=20)
        while not self.ended.is_set():
            text, byte_count = self.fetch(connection, f"/v1/vips?since={self.since}")
            byte_count += sum(self.fetch(connection, path)[1] for path in ("/v1/status", "/v1/nodes", "/v1/changes"))
            if self.since > 0:
                self.refresh_sizes.append(byte_count)
            self.since = json.loads(text)["since"]
            self.ended.wait(2)
        connection.close()


def start_backends() -> Any:
    """Starts the backends in a new network namespace, and moves v0's peer there."""
    process: Any = subprocess.Popen(["unshare", "-n", sys.executable, "-c", BACKENDS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    own = os.readlink("/proc/thread-self/ns/net")
    while os.readlink(f"/proc/{process.pid}/ns/net") == own:
        time.sleep(0.01)
    subprocess.run(["ip", "link", "set", "v1", "netns", str(process.pid)], check=True)
    print(file=process.stdin, flush=True)
    process.stdout.readline()
    return process


@contextlib.contextmanager
def node(bench: Any, busy: bool) -> Iterator[Daemon]:
    """Yields a ready daemon, and stays in its new network namespace. On a busy node, clients connect to the VIPs."""
    with contextlib.ExitStack() as stack:
        def kill_on_exit(process: Any) -> None:
            stack.callback(process.wait)
            stack.callback(process.kill)

        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="muster-page."))
        stack.enter_context(Namespace())
        kill_on_exit(start_backends())
        stack.enter_context(contextlib.closing(StreamingMaster(("127.0.0.1", 5050), *bench.size((TASKS, VIPS), (200, 30)))))
        daemon = Daemon(bench.build_dir / "muster", directory)
        stack.callback(daemon.end)
        daemon.until(READY)
        if busy:
            kill_on_exit(subprocess.Popen([sys.executable, "-c", CLIENTS]))
        yield daemon


@contextlib.contextmanager
def open_viewers() -> Iterator[list[Viewer]]:
    """Yields running viewers of the daemon in the current namespace."""
    viewers = [Viewer() for _ in range(VIEWERS)]
    for viewer in viewers:
        viewer.start()
        time.sleep(0.3)
    try:
        yield viewers
        if not all(viewer.is_alive() for viewer in viewers):
            raise RuntimeError("a viewer's request failed")
    finally:
        for viewer in viewers:
            viewer.ended.set()
        for viewer in viewers:
            viewer.join()


def viewer_costs(bench: Any) -> tuple[list[float], list[float], float]:
    """Returns samples of the viewers' CPU cost on a quiet node and on a busy node, and the busy node's median refresh size.

    The costs are in percent of a core, and the size is in bytes.
    """
    with contextlib.ExitStack() as stack:
        pairs = []
        for busy in (False, True):
            unviewed, viewed = (stack.enter_context(node(bench, busy)) for _ in range(2))
            viewers = stack.enter_context(open_viewers())
            pairs.append((viewed, unviewed))
        time.sleep(bench.size(WARM_UP_SECONDS, 3))
        seconds = bench.size(SAMPLE_SECONDS, 1)
        costs: tuple[list[float], list[float]] = ([], [])
        for _ in range(bench.size(bench.rounds * SAMPLES_PER_ROUND, 1)):
            before = [viewed.cpu_seconds() - unviewed.cpu_seconds() for viewed, unviewed in pairs]
            time.sleep(seconds)
            for series, (viewed, unviewed), start in zip(costs, pairs, before, strict=True):
                series.append((viewed.cpu_seconds() - unviewed.cpu_seconds() - start) / seconds * 100)
    return *costs, statistics.median(size for viewer in viewers for size in viewer.refresh_sizes)


def time_to_first_vip(bench: Any, vips: int) -> list[float] | None:
    """Returns each round's seconds until the page shows a VIP at 1 Mbit/s, or None if no browser is installed."""
    modules = HERE.parents[1] / "build/page/node_modules"
    if not (modules / "playwright-core").is_dir():
        bench.skip(["page.first"], "playwright-core is not installed; tests/page/run installs it")
        return None
    times = []
    for _ in range(min(bench.rounds, 5)):
        done = subprocess.run(["node", HERE / "load_time.mjs", "http://127.0.0.1:61421/", str(vips)],
                              env={**os.environ, "MUSTER_PAGE_MODULES": str(modules)}, capture_output=True, text=True, check=True)
        times.append(json.loads(done.stdout))
    bench.note(f"first VIP and all VIPs, ms: {times}")
    return [result["first"] / 1000 for result in times]


def run(bench: Any) -> list[Any]:
    bench.build("muster")
    rows = []
    with node(bench, busy=False):
        time.sleep(bench.size(10, 1))
        first = time_to_first_vip(bench, bench.size(VIPS, 30))
    if first is not None:
        median = statistics.median(first)
        rows.append(Row("page.first", "time until the page shows the first VIP at 1 Mbit/s", f"{median:.2f} s", "-", median, samples=first))
    quiet, busy, byte_count = viewer_costs(bench)
    rows.append(Row("page.refresh", "refresh size with 3,000 busy VIPs", f"{byte_count / 1000:.1f} kB", "-", byte_count / 1000))
    for row_id, traffic, costs in (("page.quiet", "no traffic", quiet), ("page.busy", "all VIPs busy", busy)):
        median = statistics.median(costs)
        rows.append(Row(row_id, f"CPU with five viewers and {traffic}", f"{median:.2f} %", "-", median, samples=costs))
    return rows
