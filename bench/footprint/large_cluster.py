"""Measures the daemon's memory with 100,000 tasks, settled and at the peak of a start: bench/run footprint --only large

The cluster is that of scale/area.py, with 10 backends per VIP. There are three kinds of start: a first start with a polled master,
a restart after a clean stop, and a first start with an event stream, for which the daemon also keeps a mirror of the master's tasks.

A restart has two similar peaks. While the state loads, the daemon also holds the zone cache, the state file and all decoded tasks.
Then the master's response and its parsed tasks arrive on top of the complete state.
"""
import contextlib
import dataclasses
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import verdict
from one_daemon import READY, Daemon, Namespace
from testkit import wait_until
from testkit.mesos_stream import StreamingMaster

BACKENDS = 10
PORT = 5050
RELEASE_SECONDS = 3  # the allocator returns freed memory to the kernel within this time
IDLE_CPU_SECONDS = 0.1  # in RELEASE_SECONDS
POLL_ONCE = 'mode = "poll"\npoll_interval = "1h"'


@dataclasses.dataclass
class Memory:
    """In megabytes. `settled` is the proportional set size, and `peak` the highest resident set size."""
    settled: float
    peak: float


@dataclasses.dataclass
class Figure:
    start: str  # a key of what measure() returns
    field: str  # of Memory
    description: str


FIGURES = {
    "footprint.large.settled": Figure("first", "settled", "settled memory (PSS) after a first start"),
    "footprint.large.peak": Figure("first", "peak", "peak memory (RSS) of a first start"),
    "footprint.large.restart.settled": Figure("restart", "settled", "settled memory (PSS) after a restart"),
    "footprint.large.restart.peak": Figure("restart", "peak", "peak memory (RSS) of a restart"),
    "footprint.large.streamed": Figure("streamed", "settled", "settled memory (PSS) with an event stream"),
}
RESTART_ROW = "footprint.large.restart.ratio"
ROWS = [*FIGURES, RESTART_ROW]


@contextlib.contextmanager
def polled_master(tasks: int) -> Iterator[None]:
    script = pathlib.Path(__file__).parents[1] / "polled_master.py"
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


def wait_until_idle(daemon: Daemon) -> None:
    """Waits until the daemon has been nearly idle for RELEASE_SECONDS."""
    def is_idle() -> bool:
        before = daemon.cpu_seconds()
        time.sleep(RELEASE_SECONDS)
        return daemon.cpu_seconds() - before < IDLE_CPU_SECONDS

    wait_until(is_idle, "the daemon is idle", timeout=120)


def measure_start(program: pathlib.Path, directory: str, mesos: str) -> Memory:
    """Runs the daemon until it has saved the state, because saving counts toward the peak."""
    state = pathlib.Path(directory, "state", "state")
    started = time.time()
    daemon = Daemon(program, directory, mesos=mesos)
    try:
        daemon.until(READY, 600)
        wait_until(lambda: state.exists() and state.stat().st_mtime > started, "the state is saved", timeout=120)
        wait_until_idle(daemon)
        return Memory(daemon.memory_megabytes(), peak_megabytes(daemon))
    finally:
        daemon.end()


def measure(program: pathlib.Path, tasks: int, starts: set[str]) -> dict[str, Memory]:
    """Returns the memory for at least the given kinds of start."""
    memory = {}
    if starts & {"first", "restart"}:
        with Namespace(), polled_master(tasks), tempfile.TemporaryDirectory(prefix="muster-footprint.") as directory:
            memory["first"] = measure_start(program, directory, POLL_ONCE)
            if "restart" in starts:
                memory["restart"] = measure_start(program, directory, POLL_ONCE)
    if "streamed" in starts:
        with Namespace(), tempfile.TemporaryDirectory(prefix="muster-footprint.") as directory:
            with contextlib.closing(StreamingMaster(("127.0.0.1", PORT), tasks, tasks // BACKENDS)):
                memory["streamed"] = measure_start(program, directory, "")
    return memory


def run(bench: Any, row_type: Any) -> list[Any]:
    figures = {name: figure for name, figure in FIGURES.items() if bench.only in name}
    compares_restart = bench.only in RESTART_ROW
    if not figures and not compares_restart:
        return []
    tasks = bench.size(100_000, 6_000)
    starts = {figure.start for figure in figures.values()} | ({"restart"} if compares_restart else set())
    rounds = []
    for number in range(bench.rounds):
        rounds.append(measure(bench.build_dir / "muster", tasks, starts))
        bench.note(f"{tasks:,} tasks, round {number + 1}: {rounds[-1]}")

    def row(name: str, figure: Figure) -> Any:
        median = statistics.median(getattr(one[figure.start], figure.field) for one in rounds)
        return row_type(name, f"{figure.description}, {tasks:,} tasks", f"{median:.1f} MB", "-", median)

    rows = [row(name, figure) for name, figure in figures.items()]
    if compares_restart:
        restart, first = ([one[start].peak for one in rounds] for start in ("restart", "first"))
        ratios = verdict.ratios(restart, first)
        rows.append(row_type(RESTART_ROW, f"peak memory (RSS) of a restart versus a first start, {tasks:,} tasks", f"{statistics.median(restart):.1f} MB",
                             f"{statistics.median(first):.1f} MB", statistics.median(ratios), baseline="first start", samples=ratios))
    return rows
