"""Measures the CPU time of the self-test: an idle daemon with it, minus one without it that runs at the same time."""
import contextlib
import pathlib
import statistics
import tempfile
import time
from typing import Any

from one_daemon import READY, Daemon, Namespace
from testkit.mesos_stream import StreamingMaster

ROW = "footprint.self-test"
MEASURED_SECONDS = 15  # three rounds of the self-test
SETTLE_SECONDS = 6  # the state is saved, and the first round has run


def start_daemon(bench: Any, cleanup: contextlib.ExitStack, enabled: bool) -> Daemon:
    """Starts a daemon and its master in a new network namespace."""
    directory = cleanup.enter_context(tempfile.TemporaryDirectory(prefix="muster-self-test."))
    cleanup.enter_context(Namespace())
    cleanup.callback(StreamingMaster(("127.0.0.1", 5050), bench.size(10_000, 1_000), bench.size(1_000, 100)).close)
    daemon = Daemon(pathlib.Path(bench.build_dir, "muster"), directory, f"[self_test]\nenabled = {str(enabled).lower()}\n")
    cleanup.callback(daemon.end)
    daemon.until(READY)
    return daemon


def idle_percentages(bench: Any) -> list[float]:
    """Returns the idle CPU with and without the self-test.

    Each round has new daemons, and ends before their first reconciliation at 30 s, which costs more than the self-test.
    """
    seconds: float = bench.size(MEASURED_SECONDS, 1)
    with contextlib.ExitStack() as cleanup:
        daemons = [start_daemon(bench, cleanup, enabled) for enabled in (True, False)]
        time.sleep(bench.size(SETTLE_SECONDS, 1))
        before = [daemon.cpu_seconds() for daemon in daemons]
        time.sleep(seconds)
        percentages = [(daemon.cpu_seconds() - used) / seconds * 100 for daemon, used in zip(daemons, before)]
    return percentages


def run(bench: Any, row: Any) -> list[Any]:
    if bench.only not in ROW:
        return []
    differences = []
    for _ in range(bench.rounds):
        enabled, disabled = idle_percentages(bench)
        bench.note(f"idle CPU with the self-test {enabled:.3f} %, without {disabled:.3f} %")
        differences.append(enabled - disabled)
    cost = statistics.median(differences)
    return [row(ROW, "CPU of the self-test with 10,000 tasks and 1,000 VIPs", f"{cost:.3f} %", "-", cost, samples=differences)]
