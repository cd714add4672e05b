"""What it costs to see who calls whom, at 1,000 connections a second.

One daemon in a network namespace of its own, the backends in another. All connections come from the node's own network, where it takes
most to find out whose they are. Turns with somebody who looks and without follow each other; the first ones are from before anybody has.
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
masters: Any = importlib.import_module("streaming_master")
page: Any = importlib.import_module("page_area")

Row: Any = None  # bench/run puts its own here
ROWS = ["calls.watched", "calls.unwatched"]
VIPS, TASKS, RATE = 20, 80, 1_000
REMEMBERED = 125  # seconds; conntrack has all that there will be by then
PAUSE = 4  # seconds, as metrics/page/page.js has it
NOTHING = 0.1  # percent of a core; a tick of the clock in a turn is half of that

CLIENT = f"""
import json, socket, time, urllib.request
# Not /v1/vips: whoever asks for that has connections counted.
with urllib.request.urlopen("{one_daemon.HTTP}/v1/records?contains=l4lb") as reply:
    places = sorted({{(one["data"], 80) for one in json.load(reply)["records"] if one["data"].startswith("11.")}})
due = time.monotonic()
for i in range(1 << 60):
    with socket.socket() as client:
        client.settimeout(1)
        try:
            client.connect(places[i % len(places)])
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
        while not self.ended.wait(PAUSE):
            with urllib.request.urlopen(one_daemon.HTTP + "/v1/calls", timeout=20) as reply:
                self.seen = json.load(reply)["calls"]


def cpu(daemon: Any, seconds: float) -> float:
    """Percent of a core."""
    before, began = daemon.cpu_seconds(), time.monotonic()
    time.sleep(seconds)
    return (daemon.cpu_seconds() - before) / (time.monotonic() - began) * 100


def median(figures: list[float]) -> float:
    return sorted(figures)[len(figures) // 2]


def run(bench: Any) -> list:
    bench.build("muster")
    seconds = bench.seconds * 20
    with tempfile.TemporaryDirectory(prefix="muster-calls.") as folder, one_daemon.Namespace():
        backends = page.backends_apart()
        master = masters.StreamingMaster(("127.0.0.1", 5050), TASKS, VIPS)
        daemon = one_daemon.Daemon(str(bench.build_dir / "muster"), folder)
        client = None
        try:
            daemon.until(one_daemon.READY)
            client = subprocess.Popen([sys.executable, "-c", CLIENT])
            time.sleep(REMEMBERED)
            before = [cpu(daemon, seconds) for _ in range(bench.rounds)]
            without, watched = [], []
            for _ in range(bench.rounds):
                viewer = Viewer()
                viewer.start()
                watched.append(cpu(daemon, seconds))
                viewer.ended.set()
                viewer.join()
                without.append(cpu(daemon, seconds))
            seen = sum(call["per_second"] for call in viewer.seen)
        finally:
            if client is not None:
                client.kill()
                client.wait()
            master.close()
            daemon.end(signal.SIGTERM)
            backends.kill()
            backends.wait()
    if seen < 0.8 * RATE:
        bench.skip(ROWS, f"the load reached only {seen:.0f} of {RATE} connections/s")
        return []
    bench.note(f"CPU % before the first viewer {before}, after a viewer left {without}, with a viewer {watched}; the service map shows {seen:.0f} connections/s")
    cost, rest = median(watched) - median(without), median(without) - median(before)
    return [Row("calls.watched", "service map CPU at 1,000 connections/s", f"{cost:.2f} %", "1 %", cost, 1),
            Row("calls.unwatched", "additional CPU after the last viewer leaves", f"{rest:.2f} %", "0", rest, NOTHING)]
