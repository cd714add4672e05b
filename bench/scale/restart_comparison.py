"""Measures a restart over a full kernel versus a first start, and the cost of comparing the kernel with the expected state.

Both starts are timed until a connection to the VIP of a new app succeeds. For the restart, that app appears while the daemon is down.
Like all other apps, it has a named VIP. A first start programs those last, so the time includes filling the kernel.
"""
import dataclasses
import pathlib
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

import polled_master
import verdict
from one_daemon import Daemon, Namespace
from testkit import wait_until
from testkit.namespaces import ip

SIZES = {"10000": 10_000, "100000": 100_000, "million": 1_000_000}
BACKENDS = 10
SHORT_DIVISOR = 100  # --short divides the number of tasks by this
MAX_GROWTH = 11  # the highest cost ratio for ten times the tasks
GROWTH_STEPS = {"growth": ("10000", "100000"), "growth.million": ("100000", "million")}
ROWS = [f"scale.restart.{size}" for size in SIZES] + [f"scale.restart.{kind}{step}" for kind in ("", "comparison.") for step in GROWTH_STEPS]
TIMEOUT = 900  # seconds
IDLE_SECONDS = 1.0
CONFIG = {"sections": '[lb]\ndriver = "nft"\n', "mesos": 'mode = "poll"\npoll_interval = "1h"'}


@dataclasses.dataclass
class Seconds:
    """Wall time for the two starts, and CPU time for the comparison."""
    first_start: float
    restart: float
    comparison: float


def time_to_connect(daemon: Daemon, vip: tuple[str, int]) -> float:
    """Connects every 5 ms, and returns the seconds from the daemon's start to the first success."""
    while time.monotonic() - daemon.begun < TIMEOUT and daemon.process.poll() is None:
        with socket.socket() as client:
            client.settimeout(0.002)
            if client.connect_ex(vip) == 0:
                return time.monotonic() - daemon.begun
        time.sleep(0.003)
    raise RuntimeError(f"{vip} did not become reachable:\n{(daemon.directory / 'log').read_text()[-2000:]}")


def cpu_when_idle(daemon: Daemon) -> float:
    """Waits until the daemon is idle, and returns its CPU time."""
    spent = daemon.cpu_seconds()
    while time.monotonic() - daemon.begun < TIMEOUT:
        time.sleep(IDLE_SECONDS)
        before, spent = spent, daemon.cpu_seconds()
        if spent - before < IDLE_SECONDS * 0.02:
            return spent
    raise RuntimeError("the daemon did not become idle")


def await_save(daemon: Daemon, since: float) -> None:
    """Waits until the daemon has written its state after the Unix time `since`, and is idle."""
    file = daemon.directory / "state" / "state"
    wait_until(lambda: file.exists() and file.stat().st_mtime > since, "the state is saved", timeout=TIMEOUT, interval=0.2)
    cpu_when_idle(daemon)


def comparison_cpu(daemon: Daemon) -> float:
    """Returns the CPU time of one full comparison. A foreign element starts the same comparison as the timer, without the wait."""
    element = ["element", "ip", "muster", "hairpin", "{ 192.0.2.1 . 192.0.2.1 }"]
    before = cpu_when_idle(daemon)
    subprocess.run(["nft", "create", *element], check=True)  # fails if the previous comparison did not remove the element
    return cpu_when_idle(daemon) - before


def measure(program: pathlib.Path, tasks: int, comparisons: int) -> Seconds:
    time.sleep(1)  # let the kernel finish destroying the previous namespace
    new_apps = len(polled_master.NEW_VIPS)  # they count toward the limits of 1,000,000 tasks and 100,000 VIPs
    arguments = [str(number) for number in (5050, tasks - new_apps, tasks // BACKENDS - new_apps)]
    host, port = polled_master.NEW_BACKEND
    with Namespace(), tempfile.TemporaryDirectory(prefix="muster-restart.") as directory, socket.create_server(("", port)):
        ip(f"address add {host}/8 dev v0")
        master = subprocess.Popen([sys.executable, polled_master.__file__, *arguments], stdout=subprocess.PIPE)
        daemon = None
        try:
            assert master.stdout is not None
            master.stdout.readline()
            starts = []
            for vip in polled_master.NEW_VIPS:
                if daemon:
                    daemon.end(signal.SIGKILL)
                master.send_signal(signal.SIGUSR1)
                master.stdout.readline()
                started = time.time()
                daemon = Daemon(program, directory, **CONFIG)
                starts.append(time_to_connect(daemon, vip))
                await_save(daemon, started)
            assert daemon is not None
            return Seconds(starts[0], starts[1], statistics.median(comparison_cpu(daemon) for _ in range(comparisons)))
        finally:
            if daemon:
                daemon.end(signal.SIGKILL)
            master.kill()
            master.wait()


def make_rows(row: Any, rounds: dict[str, list[Seconds]]) -> list[Any]:
    def values(size: str, field: str) -> list[float]:
        return [getattr(one, field) for one in rounds[size]]

    def ratio_row(name: str, text: str, own: list[float], base: list[float], threshold: float | None, baseline: str) -> Any:
        ratios = verdict.ratios(own, base)
        return row(f"scale.restart.{name}", text, f"{statistics.median(own):.3f} s", f"{statistics.median(base):.3f} s",
                   statistics.median(ratios), threshold, baseline=baseline, samples=ratios)

    rows = [ratio_row(size, f"restart until a new VIP is reachable, {SIZES[size]:,} tasks", values(size, "restart"),
                      values(size, "first_start"), None, "first start") for size in rounds]
    for step, (small, large) in GROWTH_STEPS.items():
        if small in rounds and large in rounds:
            for name, text, field in ((step, "restart", "restart"), (f"comparison.{step}", "kernel comparison CPU", "comparison")):
                rows.append(ratio_row(name, f"{text}, ten times the tasks", values(large, field), values(small, field), MAX_GROWTH,
                                      f"{SIZES[small]:,} tasks"))
    return rows


def run(bench: Any, row: Any) -> list[Any]:
    """Measures the sizes that the selected rows need. A million tasks are measured only if `--only` names them."""
    selected = [row_id for row_id in ROWS if bench.only in row_id]
    if not bench.only.endswith("million"):
        bench.skip([row_id for row_id in selected if row_id.endswith("million")], "slow; run with --only million")
        selected = [row_id for row_id in selected if not row_id.endswith("million")]
    sizes = [size for size in SIZES if f"scale.restart.{size}" in selected
             or any(size in pair and row_id.endswith(step) for step, pair in GROWTH_STEPS.items() for row_id in selected)]
    rounds: dict[str, list[Seconds]] = {size: [] for size in sizes}
    for round_ in range(bench.rounds):
        for size in sizes:  # interleaved, because some machines slow down for minutes
            tasks = bench.size(SIZES[size], SIZES[size] // SHORT_DIVISOR)
            rounds[size].append(measure(bench.build_dir / "muster", tasks, comparisons=bench.size(3, 1)))
            bench.note(f"{tasks:,} tasks, round {round_ + 1}: {rounds[size][-1]}")
    return [one for one in make_rows(row, rounds) if one.id in selected]
