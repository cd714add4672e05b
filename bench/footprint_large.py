"""Measures the daemon's memory with 100,000 tasks, settled and at the peak of a first start: bench/run footprint --only large

The cluster is that of scale_area.py: 10 backends per VIP and a polled master. A further row, without a threshold, shows the settled
memory with an event stream, for which the daemon also keeps a mirror of the master's tasks.

If MUSTER_RELEASED contains the release RELEASE, the two programs alternate and the rows are ratios. Otherwise the rows are compared
with LIMITS.
"""
import contextlib
import dataclasses
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from one_daemon import READY, Daemon, Namespace
from testkit import wait_until
from testkit.mesos_stream import StreamingMaster

ROWS = ["footprint.large.settled", "footprint.large.peak", "footprint.large.streamed"]
RELEASE = "54002c6"
MAX_RATIO = 0.7
LIMITS = {"settled": 129, "peak": 174}  # megabytes: MAX_RATIO times the 184 MB and 249 MB measured for RELEASE
BACKENDS = 10
PORT = 5050
RELEASE_SECONDS = 3  # the allocator returns freed memory to the kernel within this time


@dataclasses.dataclass
class Memory:
    """In megabytes. `settled` is the proportional set size, and `peak` the highest resident set size."""
    settled: float
    peak: float


@contextlib.contextmanager
def polled_master(tasks: int) -> Iterator[None]:
    script = pathlib.Path(__file__).with_name("polled_master.py")
    with subprocess.Popen([sys.executable, str(script), str(PORT), str(tasks), str(tasks // BACKENDS)], stdout=subprocess.PIPE) as master:
        try:
            assert master.stdout is not None
            master.stdout.readline()
            yield
        finally:
            master.kill()


def peak_megabytes(daemon: Daemon) -> float:
    status = pathlib.Path(f"/proc/{daemon.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1000


def measure_start(program: pathlib.Path, mesos: str) -> Memory:
    """Runs a first start until the state and the zone cache are saved, because saving counts toward the peak."""
    with tempfile.TemporaryDirectory(prefix="muster-footprint.") as directory:
        daemon = Daemon(program, directory, mesos=mesos)
        try:
            daemon.until(READY, 600)
            wait_until(pathlib.Path(directory, "state", "names").exists, "the zone cache is saved", timeout=120)
            time.sleep(RELEASE_SECONDS)
            return Memory(daemon.memory_megabytes(), peak_megabytes(daemon))
        finally:
            daemon.end(signal.SIGKILL)


def measure(program: pathlib.Path, tasks: int, streamed: bool) -> Memory:
    with Namespace():
        if streamed:
            with contextlib.closing(StreamingMaster(("127.0.0.1", PORT), tasks, tasks // BACKENDS)):
                return measure_start(program, "")
        with polled_master(tasks):
            return measure_start(program, 'mode = "poll"\npoll_interval = "1h"')


def released_program() -> pathlib.Path | None:
    directory = os.environ.get("MUSTER_RELEASED")
    program = pathlib.Path(directory, RELEASE, "muster") if directory else None
    return program if program and program.is_file() else None


def measure_rounds(bench: Any, tasks: int, streamed: bool) -> list[Memory]:
    """Returns the medians of this build, followed by those of the release if it is available."""
    programs = [program for program in (bench.build_dir / "muster", released_program()) if program]
    rounds = []
    for number in range(min(bench.rounds, 3)):
        rounds.append([measure(program, tasks, streamed) for program in programs])
        bench.note(f"{tasks:,} tasks, {'streamed' if streamed else 'polled'}, round {number + 1}: {rounds[-1]}")
    return [Memory(statistics.median(one.settled for one in samples), statistics.median(one.peak for one in samples))
            for samples in zip(*rounds)]


def run(bench: Any, row_type: Any) -> list[Any]:
    tasks = bench.size(100_000, 6_000)

    def row(name: str, description: str, values: list[float]) -> Any:
        own, limit = values[0], LIMITS.get(name)
        start = (f"footprint.large.{name}", f"{description}, {tasks:,} tasks", f"{own:.1f} MB")
        if len(values) > 1:
            return row_type(*start, f"{values[1]:.1f} MB", own / values[1], MAX_RATIO if limit else None, baseline=f"release {RELEASE}")
        return row_type(*start, f"{limit} MB" if limit else "-", own, limit)

    settled, peak, streamed = (bench.only in row_id for row_id in ROWS)
    rows = []
    if settled or peak:
        medians = measure_rounds(bench, tasks, streamed=False)
        rows += [row("settled", "settled memory (PSS)", [one.settled for one in medians]),
                 row("peak", "peak memory (RSS) of a first start", [one.peak for one in medians])]
    if streamed:
        medians = measure_rounds(bench, tasks, streamed=True)
        rows.append(row("streamed", "settled memory (PSS) with an event stream", [one.settled for one in medians]))
    return rows
