"""Reads the /proc files of a process's threads. The daemon has short-lived threads, so a listed thread can end before it is read."""

import contextlib
import pathlib


def read_thread_files(pid: int, file: str, thread_name: str | None = None) -> list[str]:
    """Returns the contents of `file` for each running thread, or only for those with the name. Raises if the process has ended."""
    contents = []
    for thread in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if thread_name is None or (thread / "comm").read_text().strip() == thread_name:
                contents.append((thread / file).read_text())
    return contents


def thread_cpu_seconds(pid: int, thread_name: str | None = None) -> float:
    """Returns the CPU time of the running threads, or of those with the name. The counters have nanosecond resolution."""
    counters = read_thread_files(pid, "schedstat", thread_name)
    if not counters:
        raise LookupError(f"process {pid} has no thread named {thread_name}")
    return sum(int(counter.split()[0]) for counter in counters) / 1e9
