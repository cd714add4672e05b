"""The saved state and the threads of a daemon with over 10,000 tasks."""

from testkit.daemon import Daemon
from testkit.mesos_stream import StreamingMaster
from testkit.threads import read_thread_files, thread_cpu_seconds

TASKS, VIPS = 10_001, 100
CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
node.address = "127.0.0.1"
lb.enabled = false
dns.upstreams = []
control.socket = ""
"""


def start(daemon, config=""):
    daemon.start(f'{CONFIG}{config}state.directory = "{daemon.state_directory}"\n')


def test_zone_cache_is_written_only_at_shutdown(namespaces, directory):
    with StreamingMaster(("127.0.0.1", 5050), TASKS, VIPS), Daemon(directory) as daemon:
        start(daemon)
        state, cache = daemon.state_directory / "state", daemon.state_directory / "names"
        daemon.wait_until(lambda: state.exists() and daemon.metric("muster_cluster_unsaved_since_timestamp_seconds") == 0, "the state is saved")
        assert not cache.exists()
    assert cache.stat().st_size > state.stat().st_size


def test_connectivity_reads_the_tasks_on_a_worker_thread(namespaces, directory):
    """The control thread must stay free for changes. The test compares CPU times, so the machine's speed does not matter."""
    with StreamingMaster(("127.0.0.1", 5050), TASKS, VIPS), Daemon(directory) as daemon:
        start(daemon, "gossip.insecure = true\n")
        daemon.wait_until(lambda: daemon.metric("muster_cluster_unsaved_since_timestamp_seconds") == 0 and daemon.get("/v1/status")["ready"])
        before = {name: thread_cpu_seconds(daemon.process.pid, name) for name in ("muster", "parser")}
        assert daemon.get("/v1/connectivity")["nodes"] == 1
        control, workers = (thread_cpu_seconds(daemon.process.pid, name) - began for name, began in before.items())
        assert control < workers


def test_threads_have_names(namespaces, directory):
    with Daemon(directory) as daemon:
        start(daemon)

        def names():
            return [name.strip() for name in read_thread_files(daemon.process.pid, "comm")]

        daemon.wait_until(lambda: {"dns", "disk", "parser", "host-checks"} <= set(names()) and names().count("muster") == 1, detail=names)
        daemon.wait_until(lambda: daemon.get("/v1/status"))  # the threads start before the daemon handles SIGTERM
