"""What the status page costs in a large cluster: on a slow line, for each refresh, and for a daemon with five viewers.

One daemon in a network namespace of its own, 3,000 VIPs with 20,000 backends in another. A viewer asks what the page asks.
"""
import gzip
import http.client
import importlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import time
from typing import Any

footprint: Any = importlib.import_module("footprint_area")
masters: Any = importlib.import_module("streaming_master")

Row: Any = None  # bench/run puts its own here
ROWS = ["page.first", "page.refresh", "page.quiet", "page.busy"]
VIPS, TASKS, VIEWERS = 3_000, 20_000, 5
HERE = pathlib.Path(__file__).resolve().parent

# Takes connections to every backend of streaming_master's tasks.
BACKENDS = """
import selectors, socket, subprocess, sys
sys.stdin.readline()  # the link is here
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
# Connects to most VIPs, other ones each time, every other second.
CLIENTS = """
import json, random, socket, time, urllib.request
with urllib.request.urlopen("http://127.0.0.1:61421/v1/vips") as reply:
    places = [one["address"].rsplit(":", 1) for one in json.load(reply)]
while True:
    began = time.monotonic()
    for host, port in random.sample(places, len(places) * 2 // 3):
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
    """Asks every two seconds, as metrics/page/page.js does, over one connection."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.ended = threading.Event()
        self.octets: list[int] = []  # of each refresh after the first one
        self.tags: dict[str, str] = {}
        self.since = 0

    def ask(self, line: http.client.HTTPConnection, path: str) -> tuple[bytes, int]:
        headers = {"Accept-Encoding": "gzip"}
        if path in self.tags:
            headers["If-None-Match"] = self.tags[path]
        line.request("GET", path, headers=headers)
        reply = line.getresponse()
        body = reply.read()
        if reply.headers.get("ETag"):
            self.tags[path] = reply.headers["ETag"]
        text = gzip.decompress(body) if reply.headers.get("Content-Encoding") == "gzip" else body
        return text, len(body)

    def run(self) -> None:
        line = http.client.HTTPConnection("127.0.0.1", 61421, timeout=20)
        while not self.ended.is_set():
            text, octets = self.ask(line, f"/v1/vips?since={self.since}")
            octets += sum(self.ask(line, path)[1] for path in ("/v1/status", "/v1/nodes", "/v1/changes"))
            if self.since > 0:
                self.octets.append(octets)
            self.since = json.loads(text)["since"]
            self.ended.wait(2)
        line.close()


def backends_apart() -> Any:
    """The peer of v0, with all backends, in a namespace of a process."""
    process: Any = subprocess.Popen(["unshare", "-n", sys.executable, "-c", BACKENDS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    own = os.readlink("/proc/thread-self/ns/net")
    while os.readlink(f"/proc/{process.pid}/ns/net") == own:
        time.sleep(0.01)
    subprocess.run(["ip", "link", "set", "v1", "netns", str(process.pid)], check=True)
    print(file=process.stdin, flush=True)
    process.stdout.readline()
    return process


def watched(bench: Any, daemon: Any) -> tuple[float, int]:
    """Percent of a core that viewers cost beside what the daemon does anyway, and octets of a refresh."""
    seconds = bench.seconds * 10
    before = daemon.cpu_seconds()
    time.sleep(seconds)
    alone = daemon.cpu_seconds() - before
    viewers = [Viewer() for _ in range(VIEWERS)]
    for viewer in viewers:
        viewer.start()
        time.sleep(0.3)
    time.sleep(4)  # each has everything
    before = daemon.cpu_seconds()
    time.sleep(seconds)
    cost = daemon.cpu_seconds() - before - alone
    for viewer in viewers:
        viewer.ended.set()
        viewer.join()
    octets = sorted(size for viewer in viewers for size in viewer.octets)
    bench.note(f"without viewers {alone / seconds * 100:.2f} %, with {VIEWERS} viewers {(cost + alone) / seconds * 100:.2f} %; largest refresh {octets[-1]} bytes")
    return cost / seconds * 100, octets[len(octets) // 2]


def first_shown(bench: Any) -> float | None:
    """Seconds until the page shows a VIP at 1 Mbit/s; None: there is no browser."""
    modules = HERE.parent / "build/page/node_modules"
    if not (modules / "playwright-core").is_dir():
        bench.note("cannot measure page.first: playwright-core is not installed; tests/page/run installs it")
        return None
    times = []
    for _ in range(min(bench.rounds, 5)):
        done = subprocess.run(["node", HERE / "page_first.mjs", "http://127.0.0.1:61421/", str(VIPS)],
                              env={**os.environ, "MUSTER_PAGE_MODULES": str(modules)}, capture_output=True, text=True, check=True)
        times.append(json.loads(done.stdout))
    bench.note(f"first VIP and all VIPs, ms: {times}")
    return sorted(one["first"] for one in times)[len(times) // 2] / 1000


def run(bench: Any) -> list:
    bench.build("muster")
    with tempfile.TemporaryDirectory(prefix="muster-page.") as folder, footprint.Namespace():
        backends = backends_apart()
        master = masters.StreamingMaster(("127.0.0.1", 5050), TASKS, VIPS)
        daemon = footprint.Daemon(str(bench.build_dir / "muster"), folder)
        try:
            daemon.until(footprint.READY)
            time.sleep(10)
            first = first_shown(bench)
            quiet, _ = watched(bench, daemon)
            clients = subprocess.Popen([sys.executable, "-c", CLIENTS])
            time.sleep(10)
            busy, octets = watched(bench, daemon)
            clients.kill()
            clients.wait()
        finally:
            master.close()
            daemon.end(signal.SIGTERM)
            backends.kill()
            backends.wait()
    rows = [
        Row("page.refresh", "refresh size with 3,000 busy VIPs", f"{octets / 1000:.1f} kB", "20 kB", octets / 1000, 20),
        Row("page.quiet", "CPU with five viewers and no traffic", f"{quiet:.2f} %", "2 %", quiet, 2),
        Row("page.busy", "CPU with five viewers and all VIPs busy", f"{busy:.2f} %", "2 %", busy, 2),
    ]
    if first is not None:
        rows.insert(0, Row("page.first", "time until the page shows the first VIP at 1 Mbit/s", f"{first:.2f} s", "3 s", first, 3))
    return rows
