"""What many tasks cost a node, beside an earlier release: bench/run scale --previous PROGRAM

Both programs take turns, with 10 backends a VIP and a master that is polled. Each first start has a new network namespace:
what another left in the kernel would have to be read and removed, and would spare a large start its writes.
Without --previous only the growth from 10,000 to 100,000 tasks is measured. `--only million` measures that from 100,000 to
1,000,000, which takes a minute a round and 6 GB of memory.
"""
import collections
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

import scale_limits
from one_daemon import READY, Daemon, Namespace

Row: Any = None  # bench/run puts its own here
SMALL, LARGE, MILLION = 10_000, 100_000, 1_000_000
BACKENDS = 10
SETTLED = 3  # seconds without CPU time, after which all is programmed, saved and given back
# Highest ratio to the previous release, for figures at SMALL and at LARGE tasks.
BARS = {"cpu": (None, 0.48), "time": (None, 0.41), "memory": (0.68, 0.5), "disk": (None, 0.18)}
WORDS = {"cpu": "startup CPU", "time": "time to readiness", "memory": "steady-state memory",
         "disk": "first DNS response from saved state"}
GROWTH = 11  # what ten times the tasks may cost at most
MILLION_ROWS = [f"scale.{figure}.million" for figure in BARS]
ROWS = [f"scale.{figure}.{growth}" for figure in BARS for growth in (SMALL, LARGE, "growth")] + MILLION_ROWS + scale_limits.ROWS


@dataclasses.dataclass
class Cost:
    """Of one daemon: seconds, and megabytes."""
    cpu: float
    time: float
    memory: float
    disk: float


def first_answer(begun: float, name: str, limit: float = 120) -> float:
    """Seconds from `begun` to the first reply with an address; asked every 5 ms."""
    query = struct.pack(">6H", 7, 0x0100, 1, 0, 0, 0) + b"".join(bytes([len(p)]) + p.encode() for p in name.split(".")) + b"\0\0\1\0\1"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
        asker.settimeout(0.005)
        while time.monotonic() - begun < limit:
            with contextlib.suppress(OSError):
                asker.sendto(query, ("127.0.0.1", 53))
                if struct.unpack(">H", asker.recv(512)[6:8])[0] > 0:
                    return time.monotonic() - begun
                time.sleep(0.005)
    raise RuntimeError(f"{name} did not resolve within {limit} s")


def settle(daemon: Daemon) -> None:
    """Waits until the daemon does next to nothing."""
    spent = daemon.cpu_seconds()
    for _ in range(100):
        time.sleep(SETTLED)
        now = daemon.cpu_seconds()
        if now - spent < SETTLED * 0.05:
            return
        spent = now


def cost(program: str, tasks: int) -> Cost:
    time.sleep(1)  # the kernel clears the namespace before this one away
    with Namespace(), tempfile.TemporaryDirectory(prefix="muster-scale.") as folder:
        master = subprocess.Popen([sys.executable, str(pathlib.Path(__file__).with_name("polled_master.py")), "5050", str(tasks),
                                   str(tasks // BACKENDS)], stdout=subprocess.PIPE)
        try:
            assert master.stdout is not None
            master.stdout.readline()
            daemon = Daemon(program, folder, mesos='mode = "poll"\npoll_interval = "1h"')
            daemon.until(READY, 600, every=0.01)
            ready, cpu = time.monotonic() - daemon.begun, daemon.cpu_seconds()
            settle(daemon)
            memory = daemon.memory_megabytes()
        finally:
            master.kill()
            master.wait()
        daemon.end(signal.SIGKILL)
        again = Daemon(program, folder, mesos='mode = "poll"')
        disk = first_answer(again.begun, "app7.marathon.mesos")
        again.end(signal.SIGKILL)
    return Cost(cpu, ready, memory, disk)


def median(costs: list[Cost], figure: str) -> float:
    return statistics.median(getattr(cost, figure) for cost in costs)


def shown(costs: list[Cost], figure: str) -> str:
    return f"{median(costs, figure):.3f} s" if figure != "memory" else f"{median(costs, figure):.1f} MB"


def ratio(costs: list[Cost], peers: list[Cost], figure: str) -> float:
    return float(statistics.median(getattr(own, figure) / getattr(peer, figure) for own, peer in zip(costs, peers)))


def growth_row(figure: str, name: str, small: list[Cost], large: list[Cost]) -> Any:
    return Row(f"scale.{figure}.{name}", f"{WORDS[figure]}, ten times the tasks", shown(large, figure), shown(small, figure),
               ratio(large, small, figure), GROWTH)


def rows_of(figure: str, own: dict[int, list[Cost]], previous: dict[int, list[Cost]]) -> list[Any]:
    rows = [Row(f"scale.{figure}.{tasks}", f"{WORDS[figure]}, {tasks:,} tasks", shown(own[tasks], figure),
                f"{shown(previous[tasks], figure)} previous release", ratio(own[tasks], previous[tasks], figure), bar)
            for tasks, bar in zip((SMALL, LARGE), BARS[figure]) if previous[tasks]]
    if own[SMALL] and own[LARGE]:
        rows.append(growth_row(figure, "growth", own[SMALL], own[LARGE]))
    if own[MILLION]:
        rows.append(growth_row(figure, "million", own[LARGE], own[MILLION]))
    return rows


def run(bench: Any) -> list[Any]:
    """--only scale.memory.100000 and the like measure only at that size."""
    bench.build("muster")
    if bench.only.startswith("scale.limit"):
        return scale_limits.run(bench, Row)
    bench.skip(scale_limits.ROWS, "slow; run with --only scale.limit")
    million = bench.only.endswith("million")
    if million:
        sizes = [LARGE, MILLION]
    else:
        bench.skip(MILLION_ROWS, "slow; run with --only million")
        sizes = [size for size in (SMALL, LARGE) if not bench.only.endswith("0") or bench.only.endswith(f".{size}")]
    own: dict[int, list[Cost]] = collections.defaultdict(list)
    previous: dict[int, list[Cost]] = collections.defaultdict(list)
    for round_ in range(bench.rounds):
        for tasks in sizes:  # in turns: some machines slow down for minutes
            own[tasks].append(cost(str(bench.build_dir / "muster"), tasks))
            if bench.previous and not million:
                previous[tasks].append(cost(bench.previous, tasks))
            bench.note(f"{tasks:,} tasks, round {round_ + 1}: {own[tasks][-1]}, previous release {previous[tasks][-1:]}")
    rows = [row for figure in BARS for row in rows_of(figure, own, previous)]
    if not bench.previous and not million:
        bench.skip([f"scale.{figure}.{size}" for figure in BARS for size in sizes], "requires --previous")
    return [row for row in rows if bench.only in row.id]
