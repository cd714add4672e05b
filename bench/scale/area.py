"""Measures how a node's cost grows with the number of tasks: bench/run scale

The cluster has 10 backends per VIP and a polled master. Each cold start gets a new network namespace, because leftover kernel state
would change the work to be done.

By default, the growth from 10,000 to 100,000 tasks is measured. `--only million` measures the growth from 100,000 to 1,000,000, which
takes a minute per round and 6 GB of memory. `--only scale.restart` measures only restarts (restart_comparison.py).

With 1,000,000 tasks, the DNS zone is full and omits some names, and a start from saved state reads about 420 MB.
"""
import contextlib
import dataclasses
import pathlib
import signal
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from typing import Any

from one_daemon import READY, Daemon, Namespace
from scale import memory_limits, restart_comparison
from scale.restart_comparison import SHORT_DIVISOR

Row: Any = None  # set by bench/run
SMALL, LARGE, MILLION = 10_000, 100_000, 1_000_000
BACKENDS = 10
IDLE_SECONDS = 3  # idle seconds after which the kernel is programmed, the state saved and memory released
DESCRIPTIONS = {"cpu": "startup CPU", "time": "time to readiness", "memory": "steady-state memory",
         "disk": "first DNS response from saved state"}
MAX_GROWTH = 11  # the highest cost ratio for ten times the tasks
MILLION_ROWS = [f"scale.{metric}.million" for metric in DESCRIPTIONS]
ROWS = [f"scale.{metric}.growth" for metric in DESCRIPTIONS] + MILLION_ROWS
ROWS += memory_limits.ROWS + restart_comparison.ROWS


@dataclasses.dataclass
class Cost:
    """The cost of one daemon. `memory` is in megabytes and the rest in seconds; `disk` is the restart time from saved state.

    `cpu` ends when the daemon is idle, so it includes saving the state.
    """
    cpu: float
    time: float
    memory: float
    disk: float


def time_to_first_response(begun: float, name: str, limit: float = 120) -> float:
    """Queries every 5 ms, and returns the seconds from `begun` to the first response with an address."""
    query = struct.pack(">6H", 7, 0x0100, 1, 0, 0, 0) + b"".join(bytes([len(p)]) + p.encode() for p in name.split(".")) + b"\0\0\1\0\1"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(0.005)
        while time.monotonic() - begun < limit:
            with contextlib.suppress(OSError):
                client.sendto(query, ("127.0.0.1", 53))
                if struct.unpack(">H", client.recv(512)[6:8])[0] > 0:
                    return time.monotonic() - begun
                time.sleep(0.005)
    raise RuntimeError(f"{name} did not resolve within {limit} s")


def settle(daemon: Daemon) -> None:
    """Waits until the daemon is idle."""
    spent = daemon.cpu_seconds()
    for _ in range(100):
        time.sleep(IDLE_SECONDS)
        now = daemon.cpu_seconds()
        if now - spent < IDLE_SECONDS * 0.05:
            return
        spent = now


def cost(program: str, tasks: int) -> Cost:
    time.sleep(1)  # let the kernel finish destroying the previous namespace
    with Namespace(), tempfile.TemporaryDirectory(prefix="muster-scale.") as directory:
        master = subprocess.Popen([sys.executable, str(pathlib.Path(__file__).parents[1] / "polled_master.py"), "5050", str(tasks),
                                   str(tasks // BACKENDS)], stdout=subprocess.PIPE)
        try:
            assert master.stdout is not None
            master.stdout.readline()
            daemon = Daemon(program, directory, mesos='mode = "poll"\npoll_interval = "1h"')
            daemon.until(READY, 600, every=0.01)
            ready = time.monotonic() - daemon.begun
            settle(daemon)
            cpu, memory = daemon.cpu_seconds(), daemon.memory_megabytes()
        finally:
            master.kill()
            master.wait()
        daemon.end()  # only a clean stop saves the zone cache of a large cluster
        restarted = Daemon(program, directory, mesos='mode = "poll"')
        disk = time_to_first_response(restarted.begun, "app7.marathon.mesos")
        restarted.end(signal.SIGKILL)
    return Cost(cpu, ready, memory, disk)


def median(costs: list[Cost], metric: str) -> float:
    return statistics.median(getattr(cost, metric) for cost in costs)


def format_median(costs: list[Cost], metric: str) -> str:
    return f"{median(costs, metric):.3f} s" if metric != "memory" else f"{median(costs, metric):.1f} MB"


def growth_row(metric: str, name: str, small: list[Cost], large: list[Cost]) -> Any:
    ratios = [getattr(more, metric) / getattr(fewer, metric) for fewer, more in zip(small, large, strict=True)]
    return Row(f"scale.{metric}.{name}", f"{DESCRIPTIONS[metric]}, ten times the tasks", format_median(large, metric), format_median(small, metric),
               statistics.median(ratios), MAX_GROWTH, baseline="a tenth of the tasks", samples=ratios)


def measure_first_starts(bench: Any) -> list[Any]:
    if bench.only.endswith("million"):
        name, sizes = "million", (LARGE, MILLION)
    else:
        bench.skip(MILLION_ROWS, "slow; run with --only million")
        name, sizes = "growth", (SMALL, LARGE)
    costs: dict[int, list[Cost]] = {tasks: [] for tasks in sizes}
    for round_ in range(bench.rounds):
        for tasks in sizes:  # interleaved, because some machines slow down for minutes
            costs[tasks].append(cost(str(bench.build_dir / "muster"), bench.size(tasks, tasks // SHORT_DIVISOR)))
            bench.note(f"{tasks:,} tasks, round {round_ + 1}: {costs[tasks][-1]}")
    rows = [growth_row(metric, name, *costs.values()) for metric in DESCRIPTIONS]
    return [row for row in rows if bench.only in row.id]


def run(bench: Any) -> list[Any]:
    bench.build("muster")
    if bench.only.startswith("scale.limit"):
        return memory_limits.run(bench, Row)
    bench.skip(memory_limits.ROWS, "slow; run with --only scale.limit")
    rows = [] if bench.only.startswith("scale.restart") else measure_first_starts(bench)
    return rows + restart_comparison.run(bench, Row)
