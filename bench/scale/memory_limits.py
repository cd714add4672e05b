"""Measures peak memory beyond muster's limits: more than 1,000,000 tasks, and a master state over 1 GiB.

A daemon starts at the task limit and then receives an oversized state; a second daemon receives too many tasks. This takes about five
minutes and 6 GB of memory, so it runs only with `bench/run scale --only scale.limit`.
"""
import contextlib
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from one_daemon import READY, Daemon, Namespace
from testkit import wait_until

LIMIT, EXCESS_TASKS, OVERSIZED_STATE_TASKS = 1_000_000, 1_100_000, 1_600_000
MAX_STATE_BYTES = 1 << 30
BACKENDS = 10
ROWS = ["scale.limit.tasks", "scale.limit.octets"]
TARGET = 1.1
TIMEOUT = 900  # seconds


@contextlib.contextmanager
def master(tasks: int) -> Iterator[None]:
    process = subprocess.Popen([sys.executable, str(pathlib.Path(__file__).parents[1] / "polled_master.py"), "5050", str(tasks),
                                str(LIMIT // BACKENDS)], stdout=subprocess.PIPE)
    try:
        assert process.stdout is not None
        process.stdout.readline()
        yield
    finally:
        process.kill()
        process.wait()


def peak(daemon: Daemon) -> float:
    """Returns the peak memory in megabytes since the daemon started, or since reset_peak()."""
    for line in pathlib.Path(f"/proc/{daemon.process.pid}/status").read_text().splitlines():
        if line.startswith("VmHWM:"):
            return int(line.split()[1]) / 1000
    raise RuntimeError("no VmHWM")


def reset_peak(daemon: Daemon) -> None:
    pathlib.Path(f"/proc/{daemon.process.pid}/clear_refs").write_text("5")


def await_log(daemon: Daemon, text: str) -> None:
    log = daemon.directory / "log"
    wait_until(lambda: text in log.read_text(), f"the log has {text!r}", timeout=TIMEOUT, interval=0.5, detail=lambda: log.read_text()[-2000:])


def run(bench: Any, row: Any) -> list[Any]:
    rows = []
    with Namespace(), tempfile.TemporaryDirectory(prefix="muster-limits.") as directory:
        program = bench.build_dir / "muster"
        with master(LIMIT):
            daemon = Daemon(program, directory, mesos='mode = "poll"\npoll_interval = "30s"')
            daemon.until(READY, TIMEOUT)
            at_limit = peak(daemon)
        bench.note(f"{LIMIT:,} tasks: peak memory {at_limit:.0f} MB, ready after {time.monotonic() - daemon.begun:.0f} s")
        with master(OVERSIZED_STATE_TASKS):
            reset_peak(daemon)
            await_log(daemon, str(MAX_STATE_BYTES))  # the error cites the limit
            time.sleep(5)
            oversized_peak = peak(daemon)
        bench.note(f"state over 1 GiB: peak memory {oversized_peak:.0f} MB")
        daemon.get(READY)  # the last good state is served
        daemon.end(signal.SIGKILL)
        subprocess.run([program, "cleanup"], check=True, stdout=subprocess.DEVNULL)  # so that the next daemon also starts with an empty kernel
        rows.append(row(ROWS[1], "peak memory while rejecting a state over 1 GiB, versus 1,000,000 tasks", f"{oversized_peak:.0f} MB",
                        f"{at_limit:.0f} MB", oversized_peak / at_limit, TARGET, baseline="1,000,000 tasks"))
        with master(EXCESS_TASKS), tempfile.TemporaryDirectory(prefix="muster-limits.") as second_directory:
            daemon = Daemon(program, second_directory, mesos='mode = "poll"\npoll_interval = "1h"')
            daemon.until(READY, TIMEOUT)
            tasks = peak(daemon)
            daemon.end(signal.SIGKILL)
        rows.append(row(ROWS[0], f"peak startup memory with {EXCESS_TASKS:,} tasks, versus 1,000,000", f"{tasks:.0f} MB",
                        f"{at_limit:.0f} MB", tasks / at_limit, TARGET, baseline="1,000,000 tasks"))
    return rows
