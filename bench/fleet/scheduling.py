"""Keeps the daemons of a large cluster on a small machine from delaying each other's heartbeats.

100 busy daemons saturate two cores. The fair scheduler then limits each to 2% of a core, so 10 ms of any work can pause a whole daemon for
half a second. Its peers rightly report that as a failure. On separate machines, nodes do not compete in this way.
"""
import contextlib
import os
import pathlib
import subprocess


def can_schedule_round_robin() -> bool:
    """Returns false on one core, or without the permission, which containers often lack."""
    return len(os.sched_getaffinity(0)) > 1 and subprocess.run(["chrt", "--rr", "1", "true"], capture_output=True).returncode == 0


def schedule_round_robin(pid: int) -> None:
    """Gives the daemon's threads real-time priority. Gossip runs on one half of the cores, and all other threads on the other half.

    The other threads need the priority too: if they were preempted, they could hold a lock for which the gossip thread waits.
    """
    cpus = sorted(os.sched_getaffinity(0))
    half = len(cpus) // 2
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            is_gossip = (thread / "comm").read_text().strip() == "gossip"
            os.sched_setaffinity(int(thread.name), cpus[half:] if is_gossip else cpus[:half])
            os.sched_setscheduler(int(thread.name), os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(1))
