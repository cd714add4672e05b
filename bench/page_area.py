"""Measures the status page in a large cluster: load time on a slow link, refresh size, and daemon CPU with five viewers.

The daemon runs in one network namespace, and the 20,000 backends of 3,000 VIPs in another. A viewer sends the same requests as the page.
"""
import gzip
import http.client
import importlib
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

one_daemon: Any = importlib.import_module("one_daemon")
masters: Any = importlib.import_module("testkit.mesos_stream")

Row: Any = None  # set by bench/run
ROWS = ["page.first", "page.refresh", "page.quiet", "page.busy"]
VIPS, TASKS, VIEWERS = 3_000, 20_000, 5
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


def viewer_cost(bench: Any, daemon: Any) -> tuple[float, int]:
    """Returns the additional CPU that viewers cause, in percent of a core, and the median refresh size in bytes."""
    seconds = bench.seconds * 10
    before = daemon.cpu_seconds()
    time.sleep(seconds)
    baseline = daemon.cpu_seconds() - before
    viewers = [Viewer() for _ in range(VIEWERS)]
    for viewer in viewers:
        viewer.start()
        time.sleep(0.3)
    time.sleep(4)  # let the initial loads finish
    before = daemon.cpu_seconds()
    time.sleep(seconds)
    cost = daemon.cpu_seconds() - before - baseline
    for viewer in viewers:
        viewer.ended.set()
        viewer.join()
    sizes = sorted(size for viewer in viewers for size in viewer.refresh_sizes)
    bench.note(f"without viewers {baseline / seconds * 100:.2f} %, with {VIEWERS} viewers {(cost + baseline) / seconds * 100:.2f} %; largest refresh {sizes[-1]} bytes")
    return cost / seconds * 100, sizes[len(sizes) // 2]


def time_to_first_vip(bench: Any, vips: int) -> list[float] | None:
    """Returns each round's seconds until the page shows a VIP at 1 Mbit/s, or None if no browser is installed."""
    modules = HERE.parent / "build/page/node_modules"
    if not (modules / "playwright-core").is_dir():
        bench.skip(["page.first"], "playwright-core is not installed; tests/page/run installs it")
        return None
    times = []
    for _ in range(min(bench.rounds, 5)):
        done = subprocess.run(["node", HERE / "page_first.mjs", "http://127.0.0.1:61421/", str(vips)],
                              env={**os.environ, "MUSTER_PAGE_MODULES": str(modules)}, capture_output=True, text=True, check=True)
        times.append(json.loads(done.stdout))
    bench.note(f"first VIP and all VIPs, ms: {times}")
    return [result["first"] / 1000 for result in times]


def run(bench: Any) -> list:
    bench.build("muster")
    tasks, vips = bench.size((TASKS, VIPS), (200, 30))
    with tempfile.TemporaryDirectory(prefix="muster-page.") as directory, one_daemon.Namespace():
        backends = start_backends()
        master = masters.StreamingMaster(("127.0.0.1", 5050), tasks, vips)
        daemon = one_daemon.Daemon(str(bench.build_dir / "muster"), directory)
        try:
            daemon.until(one_daemon.READY)
            time.sleep(bench.size(10, 1))
            first = time_to_first_vip(bench, vips)
            quiet, _ = viewer_cost(bench, daemon)
            clients = subprocess.Popen([sys.executable, "-c", CLIENTS])
            time.sleep(bench.size(10, 1))
            busy, byte_count = viewer_cost(bench, daemon)
            clients.kill()
            clients.wait()
        finally:
            master.close()
            daemon.end(signal.SIGTERM)
            backends.kill()
            backends.wait()
    rows = [
        Row("page.refresh", "refresh size with 3,000 busy VIPs", f"{byte_count / 1000:.1f} kB", "20 kB", byte_count / 1000, 20),
        Row("page.quiet", "CPU with five viewers and no traffic", f"{quiet:.2f} %", "2 %", quiet, 2),
        Row("page.busy", "CPU with five viewers and all VIPs busy", f"{busy:.2f} %", "2 %", busy, 2),
    ]
    if first is not None:
        median = statistics.median(first)
        rows.insert(0, Row("page.first", "time until the page shows the first VIP at 1 Mbit/s", f"{median:.2f} s", "3 s", median, 3, samples=first))
    return rows
