"""What one daemon costs: memory and CPU with a cluster's state, and how soon it serves after a start.

The figures of an idle node among sixty are gossip-real's. Each daemon runs in a network namespace of
its own, with a master that is gone when the restart is measured.
"""
import contextlib
import multiprocessing
import pathlib
import signal
import socket
import statistics
import struct
import tempfile
import time

from footprint import app_status as footprint_app_status
from footprint import disk_writes as footprint_disk_writes
from footprint import large_cluster as footprint_large
from footprint import self_test as footprint_self_test
from one_daemon import READY, Daemon, Namespace
from testkit.mesos_stream import StreamingMaster

OWN_ROWS = ["footprint.memory", "footprint.cpu", "footprint.restart", "footprint.pause"]
ROWS = OWN_ROWS + footprint_large.ROWS + footprint_app_status.ROWS + [footprint_self_test.ROW, footprint_disk_writes.ROW]
HEALTH = "/healthz"


def first_answer(begun, name, limit=10):
    """Seconds from `begun` to the first reply with an address; asked every 2 ms."""
    query = struct.pack(">6H", 7, 0x0100, 1, 0, 0, 0) + b"".join(bytes([len(p)]) + p.encode() for p in name.split(".")) + b"\0\0\1\0\1"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        asker.settimeout(0.002)
        while time.monotonic() - begun < limit:
            with contextlib.suppress(OSError):
                asker.sendto(query, ("127.0.0.1", 53))
                if struct.unpack(">H", asker.recv(512)[6:8])[0] > 0:
                    return time.monotonic() - begun
                time.sleep(0.002)  # not yet: asking without a pause would be what it is busy with
    raise RuntimeError(f"{name} did not resolve within {limit} s")


class Watcher:
    """Asks /healthz over one connection, again and again, and keeps the longest time it took.

    A process of its own: a thread would wait for the one that writes the master's state.
    """

    def __init__(self):
        self.stopped = multiprocessing.Event()
        self.here, there = multiprocessing.Pipe()
        self.process = multiprocessing.Process(target=self.ask, args=(there,), daemon=True)
        self.process.start()

    def ask(self, there):
        longest = asked = 0
        with socket.create_connection(("127.0.0.1", 61421), timeout=30) as asker:
            asker.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while not self.stopped.wait(0.001):
                begun = time.monotonic()
                asker.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
                asker.recv(4096)
                longest = max(longest, time.monotonic() - begun)
                asked += 1
        there.send((longest, asked))

    def end(self):
        """The longest time in seconds, and how often it asked."""
        self.stopped.set()
        if not self.here.poll(30):
            raise RuntimeError("/healthz did not respond")
        found = self.here.recv()
        self.process.join()
        return found


def serving(bench, muster, folder):
    """Memory, CPU and restarts with 10,000 tasks behind 1,000 VIPs."""
    master = StreamingMaster(("127.0.0.1", 5050), bench.size(10_000, 1_000), bench.size(1_000, 100))
    daemon = Daemon(muster, folder)
    daemon.until(READY)
    time.sleep(5)  # the state file is written, freed memory went back
    memory = daemon.memory_megabytes()
    before = daemon.cpu_seconds()
    time.sleep(bench.seconds * 5)
    cpu = (daemon.cpu_seconds() - before) / (bench.seconds * 5) * 100
    master.close()
    daemon.end(signal.SIGKILL)
    starts = []
    for round_ in range(bench.rounds):
        again = Daemon(muster, folder)
        starts.append(first_answer(again.begun, "app7.marathon.mesos"))
        bench.note(f"start {round_ + 1}: {starts[-1] * 1000:.0f} ms")
        again.end(signal.SIGKILL)
    return memory, cpu, [seconds * 1000 for seconds in starts]


def pause(bench, muster, folder):
    """The longest that the control thread let a client wait while 100,000 tasks came in."""
    longest = []
    for round_ in range(bench.rounds):
        own = pathlib.Path(folder, f"large{round_}")
        own.mkdir()
        daemon = Daemon(muster, own)
        daemon.until(HEALTH)  # the second and third have the former's tables to read first
        up = time.monotonic() - daemon.begun
        watcher = Watcher()
        master = StreamingMaster(("127.0.0.1", 5050), bench.size(100_000, 6_000), bench.size(5_000, 300))
        daemon.until(READY, 120)
        time.sleep(bench.size(8, 1))  # the kernel is programmed, the state file written
        wait, asked = watcher.end()
        longest.append(wait)
        bench.note(f"100,000 tasks, {master.state_bytes / 1e6:.0f} MB of JSON: longest wait {wait * 1000:.1f} ms in "
                   f"{asked} requests, {daemon.memory_megabytes():.0f} MB; startup took {up:.2f} s")
        master.close()
        daemon.end()
    return [seconds * 1000 for seconds in longest]


def own_rows(bench):
    muster = str(bench.build_dir / "muster")
    with tempfile.TemporaryDirectory(prefix="muster-footprint.") as folder, Namespace():
        memory, cpu, starts = serving(bench, muster, folder)
        pauses = pause(bench, muster, folder)
    start, worst = statistics.median(starts), statistics.median(pauses)
    return [
        Row("footprint.memory", "memory (PSS) with 10,000 tasks and 1,000 VIPs", f"{memory:.1f} MB", "-", memory),
        Row("footprint.cpu", "idle CPU with 10,000 tasks and 1,000 VIPs", f"{cpu:.2f} %", "-", cpu),
        Row("footprint.restart", "start to first DNS response without a master", f"{start:.0f} ms", "-", start, samples=starts),
        Row("footprint.pause", "longest control thread delay while loading 100,000 tasks",
            f"{worst:.1f} ms", "-", worst, samples=pauses),
    ]


def run(bench):
    bench.build("muster")
    rows = own_rows(bench) if any(bench.only in row_id for row_id in OWN_ROWS) else []
    parts = (footprint_large, footprint_self_test, footprint_app_status, footprint_disk_writes)
    return rows + [row for part in parts for row in part.run(bench, Row)]
