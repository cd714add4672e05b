"""A daemon whose log is blocked keeps serving and applying updates."""

import contextlib
import fcntl
import os
import subprocess

import pytest

from testkit import LIMIT, MUSTER, mesos, run
from testkit.daemon import Daemon
from testkit.upstreams import query

DROPPED = "muster_log_dropped_lines_total"
CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
mesos.poll_interval = "1s"
node.address = "127.0.0.1"
dns.listen = "127.0.0.1:53"
dns.upstreams = []
dns.query_log = 1
log.level = "debug"
state.directory = ""
control.socket = ""
lb.enabled = false
"""


def state_with(*apps):
    return mesos.state([mesos.agent("10.0.0.11")], [mesos.task(f"{app}.1") for app in apps])


@contextlib.contextmanager
def daemon_logging_to(directory, stderr, wrapper=()):
    with Daemon(directory, wrapper=wrapper) as daemon:
        daemon.log_path.touch()
        daemon.config_path.write_text(CONFIG)
        daemon.process = subprocess.Popen(daemon.command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=stderr)
        daemon.wait_until(lambda: query("web.marathon.mesos", timeout=1) == 0, "the first app resolves")
        yield daemon


def assert_serves_and_updates(daemon, master):
    assert [query("web.marathon.mesos", timeout=LIMIT) for _ in range(300)] == [0] * 300
    master.state = state_with("web", "api")
    daemon.wait_until(lambda: query("api.marathon.mesos", timeout=1) == 0, "the new app resolves")


@pytest.fixture
def master(namespaces):
    with mesos.StubMaster(state_with("web")) as master:
        yield master


@pytest.fixture
def pipe():
    """The two ends of a small pipe. Reading does not block."""
    reader, writer = os.pipe()
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 8192)
    os.set_blocking(reader, False)
    with open(reader, "rb", buffering=0) as reading, open(writer, "wb", buffering=0) as writing:
        yield reading, writing


def test_stalled_reader_stops_neither_lookups_nor_updates_nor_the_shutdown(directory, master, pipe):
    with daemon_logging_to(directory, pipe[1]) as daemon:
        assert_serves_and_updates(daemon, master)
        daemon.wait_until(lambda: daemon.metric(DROPPED), "the dropped lines are counted")


def test_reader_that_resumes_learns_of_the_dropped_lines(directory, master, pipe):
    with daemon_logging_to(directory, pipe[1]) as daemon:
        daemon.wait_until(lambda: query("web.marathon.mesos") == 0 and daemon.metric(DROPPED), "lines are dropped", interval=0.01)
        daemon.wait_until(lambda: query("web.marathon.mesos") == 0 and b"log: dropped" in (pipe[0].read(65536) or b""), "the log resumes")


def test_reader_that_exits_does_not_end_the_daemon(directory, master, pipe):
    with daemon_logging_to(directory, pipe[1]) as daemon:
        pipe[0].close()
        assert_serves_and_updates(daemon, master)
        daemon.wait_until(lambda: daemon.metric(DROPPED), "the dropped lines are counted")


def test_daemon_works_without_stderr(directory, master):
    with daemon_logging_to(directory, None, wrapper=("sh", "-c", 'exec "$@" 2>&-', "sh")) as daemon:
        assert_serves_and_updates(daemon, master)
        assert os.readlink(f"/proc/{daemon.process.pid}/fd/2") == "/dev/null"


def test_working_log_loses_nothing_and_gets_the_reason_for_a_failed_start(directory, master):
    with (directory / "log").open("wb") as log, daemon_logging_to(directory, log) as daemon:
        assert_serves_and_updates(daemon, master)
        assert daemon.metric(DROPPED) == 0
        second = run(MUSTER, "agent", "--config", daemon.config_path)
        assert second.returncode != 0 and second.stderr.strip()
    assert "log: dropped" not in (directory / "log").read_text()
