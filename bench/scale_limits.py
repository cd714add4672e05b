"""What more costs than muster takes: above 1,000,000 tasks, and above 1 GiB of a master's state.

One daemon is at the limit. Then its master answers with too much, and another daemon gets too many tasks. Takes some five
minutes and 6 GB of memory, so only `bench/run scale --only scale.limit` does it.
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

LIMIT, MORE_TASKS, MORE_OCTETS = 1_000_000, 1_100_000, 1_600_000
MAX_STATE_BYTES = 1 << 30
BACKENDS = 10
ROWS = ["scale.limit.tasks", "scale.limit.octets"]
BAR = 1.1
PATIENCE = 900  # seconds


@contextlib.contextmanager
def master(tasks: int) -> Iterator[None]:
    process = subprocess.Popen([sys.executable, str(pathlib.Path(__file__).with_name("polled_master.py")), "5050", str(tasks),
                                str(LIMIT // BACKENDS)], stdout=subprocess.PIPE)
    try:
        assert process.stdout is not None
        process.stdout.readline()
        yield
    finally:
        process.kill()
        process.wait()


def peak(daemon: Daemon) -> float:
    """The most memory that it has had since it started, or since forget_peak(): in megabytes."""
    for line in pathlib.Path(f"/proc/{daemon.process.pid}/status").read_text().splitlines():
        if line.startswith("VmHWM:"):
            return int(line.split()[1]) / 1000
    raise RuntimeError("no VmHWM")


def forget_peak(daemon: Daemon) -> None:
    pathlib.Path(f"/proc/{daemon.process.pid}/clear_refs").write_text("5")


def await_log(daemon: Daemon, text: str) -> None:
    begun = time.monotonic()
    while text not in (daemon.folder / "log").read_text():
        if time.monotonic() - begun > PATIENCE:
            raise RuntimeError((daemon.folder / "log").read_text()[-2000:])
        time.sleep(0.5)


def run(bench: Any, row: Any) -> list[Any]:
    rows = []
    with Namespace(), tempfile.TemporaryDirectory(prefix="muster-limits.") as folder:
        program = bench.build_dir / "muster"
        with master(LIMIT):
            daemon = Daemon(program, folder, mesos='mode = "poll"\npoll_interval = "30s"')
            daemon.until(READY, PATIENCE)
            at_limit = peak(daemon)
        bench.note(f"{LIMIT:,} tasks: peak memory {at_limit:.0f} MB, ready after {time.monotonic() - daemon.begun:.0f} s")
        with master(MORE_OCTETS):
            forget_peak(daemon)
            await_log(daemon, str(MAX_STATE_BYTES))  # the error cites the limit
            time.sleep(5)
            octets = peak(daemon)
        bench.note(f"state over 1 GiB: peak memory {octets:.0f} MB")
        daemon.get(READY)  # the last good state is served
        daemon.end(signal.SIGKILL)
        subprocess.run([program, "cleanup"], check=True, stdout=subprocess.DEVNULL)  # the next one starts as the first did
        rows.append(row(ROWS[1], "peak memory while rejecting a state over 1 GiB, versus 1,000,000 tasks", f"{octets:.0f} MB",
                        f"{at_limit:.0f} MB", octets / at_limit, BAR))
        with master(MORE_TASKS), tempfile.TemporaryDirectory(prefix="muster-limits.") as another:
            daemon = Daemon(program, another, mesos='mode = "poll"\npoll_interval = "1h"')
            daemon.until(READY, PATIENCE)
            tasks = peak(daemon)
            daemon.end(signal.SIGKILL)
        rows.append(row(ROWS[0], f"peak startup memory with {MORE_TASKS:,} tasks, versus 1,000,000", f"{tasks:.0f} MB",
                        f"{at_limit:.0f} MB", tasks / at_limit, BAR))
    return rows
