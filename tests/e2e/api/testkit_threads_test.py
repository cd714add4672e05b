"""The helpers that read the threads of a process."""

import os
import pathlib
import threading

import pytest

from testkit import wait_until
from testkit.threads import read_thread_files, thread_cpu_seconds


def test_thread_that_ends_after_the_listing_is_omitted(monkeypatch):
    may_end = threading.Event()
    thread = threading.Thread(target=may_end.wait)
    thread.start()
    listed = list(pathlib.Path(f"/proc/{os.getpid()}/task").iterdir())
    may_end.set()
    wait_until(lambda: not os.path.exists(f"/proc/self/task/{thread.native_id}"), "the thread has ended")
    monkeypatch.setattr(pathlib.Path, "iterdir", lambda _: iter(listed))

    assert len(read_thread_files(os.getpid(), "comm")) == len(listed) - 1
    assert thread_cpu_seconds(os.getpid(), pathlib.Path("/proc/self/comm").read_text().strip()) > 0


def test_unknown_thread_name_is_an_error():
    """A time of zero would satisfy every upper limit."""
    with pytest.raises(LookupError):
        thread_cpu_seconds(os.getpid(), "missing")
