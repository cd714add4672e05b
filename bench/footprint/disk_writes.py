"""Measures the disk writes of a daemon whose cluster of 100,000 tasks changes continuously."""
import contextlib
import itertools
import pathlib
import tempfile
import time
from typing import Any

from footprint.large_cluster import BACKENDS, PORT
from one_daemon import READY, Daemon, Namespace
from testkit.mesos_stream import StreamingMaster, task

ROW = "footprint.disk-writes"
CHANGE_INTERVAL = 0.25
TIMEOUT = 900
SECONDS_PER_DAY = 86_400


def run(bench: Any, row: Any) -> list[Any]:
    """Divides the size of one save by the time since the previous save."""
    if bench.only not in ROW:
        return []
    tasks = bench.size(100_000, 1_000)
    with (Namespace(), tempfile.TemporaryDirectory(prefix="muster-disk-writes.") as directory,
          contextlib.closing(StreamingMaster(("127.0.0.1", PORT), tasks, tasks // BACKENDS)) as master):
        daemon = Daemon(pathlib.Path(bench.build_dir, "muster"), directory)
        state = pathlib.Path(directory, "state", "state")
        save_times: set[float] = set()
        try:
            daemon.until(READY, TIMEOUT)
            for number in itertools.count(tasks):
                with contextlib.suppress(FileNotFoundError):
                    save_times.add(state.stat().st_mtime)
                if len(save_times) == 2:
                    break
                if time.monotonic() - daemon.begun > TIMEOUT:
                    raise RuntimeError(f"the daemon did not save its state twice in {TIMEOUT} s")
                master.publish({"type": "TASK_ADDED", "task_added": {"task": task(number, tasks // BACKENDS)}})
                time.sleep(CHANGE_INTERVAL)
            time.sleep(1)  # a zone cache is written after the state
            size = sum(file.stat().st_size for file in (state, *state.parent.glob("names*")))
        finally:
            daemon.end()
    gigabytes = size / (max(save_times) - min(save_times)) * SECONDS_PER_DAY / 1e9
    return [row(ROW, f"disk writes per day with {tasks:,} changing tasks", f"{gigabytes:.1f} GB", "-", gigabytes)]
