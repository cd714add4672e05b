"""Keeps the daemons of a large cluster on a small machine from delaying each other's heartbeats.

100 daemons saturate two cores. The fair scheduler then limits each to 2% of a core, so 10 ms of any work can pause a whole daemon for
half a second. Its peers rightly report that as a failure. On separate machines, nodes do not compete in this way.
"""
import os
import pathlib
from collections.abc import Iterable


def gossip_thread(pid: int) -> int:
    """Returns the oldest thread of that name, because a thread that it starts inherits the name."""
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        if (task / "comm").read_text().strip() == "gossip":
            return int(task.name)
    raise RuntimeError(f"cannot prioritize gossip: process {pid} has no thread of that name")


def prioritize_gossip(pids: Iterable[int]) -> None:
    """Runs the gossip threads in turn at real-time priority. They get only half of the cores, so that they starve no other thread."""
    cpus = sorted(os.sched_getaffinity(0))
    if len(cpus) < 2:
        raise RuntimeError("the fleet benchmark needs at least two cores")
    for thread in map(gossip_thread, pids):
        os.sched_setaffinity(thread, cpus[-(len(cpus) // 2):])
        os.sched_setscheduler(thread, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(1))
