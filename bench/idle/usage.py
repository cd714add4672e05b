"""Measures the CPU time of idle processes while their metrics are scraped."""
import pathlib
import statistics
import time
from collections.abc import Callable, Sequence
from typing import Any

from one_daemon import process_cpu_seconds
from testkit.api import Api
from testkit.threads import read_thread_files

SCRAPES_PER_WINDOW = 2
WINDOW_SECONDS = 30  # a multiple of the periods of the daemon's jobs
SETTLE_SECONDS = 10  # for the work that follows a start

Meter = Callable[[], float]  # returns CPU seconds


def wakeups(pid: int) -> int:
    return sum(int(status.split("\nvoluntary_ctxt_switches:")[1].split()[0]) for status in read_thread_files(pid, "status"))


def process_meter(pids: Sequence[int]) -> Meter:
    return lambda: statistics.mean(map(process_cpu_seconds, pids))


def control_thread_meter(pids: Sequence[int]) -> Meter:
    """The control thread is the main thread, so its ID is the process ID."""
    return lambda: statistics.mean(int(pathlib.Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9 for pid in pids)


def cpu_percentages(bench: Any, meters: dict[str, Meter], scraped: Sequence[Api]) -> dict[str, list[float]]:
    """Returns each meter's share of a core in each round."""
    def wait(seconds: float) -> None:
        end = time.monotonic() + seconds
        for api in scraped:
            api.text("/metrics")
        time.sleep(max(0, end - time.monotonic()))

    wait(bench.size(SETTLE_SECONDS, 0))
    shares: dict[str, list[float]] = {name: [] for name in meters}
    for _ in range(bench.rounds):
        began, before = time.monotonic(), {name: meter() for name, meter in meters.items()}
        for _ in range(SCRAPES_PER_WINDOW):
            wait(bench.size(WINDOW_SECONDS * bench.seconds, 1) / SCRAPES_PER_WINDOW)
        for name, meter in meters.items():
            shares[name].append(100 * (meter() - before[name]) / (time.monotonic() - began))
    return shares
