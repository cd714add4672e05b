"""A daemon with over 10,000 tasks writes its zone cache only at shutdown."""

import pathlib

from testkit.daemon import Daemon
from testkit.mesos_stream import StreamingMaster

TASKS, VIPS = 10_001, 100
CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
node.address = "127.0.0.1"
lb.enabled = false
dns.upstreams = []
control.socket = ""
"""


def start(daemon):
    daemon.start(f'{CONFIG}state.directory = "{daemon.state_directory}"\n')


def test_zone_cache_is_written_only_at_shutdown(namespaces, directory):
    with StreamingMaster(("127.0.0.1", 5050), TASKS, VIPS), Daemon(directory) as daemon:
        start(daemon)
        state, cache = daemon.state_directory / "state", daemon.state_directory / "names"
        daemon.wait_until(lambda: state.exists() and daemon.metric("muster_cluster_unsaved_since_timestamp_seconds") == 0, "the state is saved")
        assert not cache.exists()
    assert cache.stat().st_size > state.stat().st_size


def test_threads_have_names(namespaces, directory):
    with Daemon(directory) as daemon:
        start(daemon)
        threads = pathlib.Path(f"/proc/{daemon.process.pid}/task")

        def names():
            return [path.read_text().strip() for path in threads.glob("*/comm")]

        daemon.wait_until(lambda: {"dns", "disk", "parser", "host-checks"} <= set(names()) and names().count("muster") == 1, detail=names)
        daemon.wait_until(lambda: daemon.get("/v1/status"))  # the threads start before the daemon handles SIGTERM
