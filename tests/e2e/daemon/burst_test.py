"""A burst of events for one large VIP shares kernel updates, without misleading or delaying `muster wait`."""

import concurrent.futures
import itertools
import threading

from testkit.daemon import Daemon
from testkit.mesos_stream import StreamingMaster, task
from testkit.namespaces import ip

INITIAL, BURST = 100, 200
CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
node.address = "10.77.0.1"
dns.enabled = false
lb.driver = "nft"
lb.namespace_folders = []
state.directory = ""
control.socket = ""
"""


def large_app_task(number):
    return task(2 * number, 2)


def has_arrived(daemon, query):
    """Returns the node's own result, which does not depend on whether the tasks accept connections."""
    nodes = daemon.get(f"/v1/arrived?{query}").get("nodes")
    return bool(nodes) and nodes[0]["arrived"]


def flap(master, known, stopped):
    for healthy in itertools.cycle((False, True)):
        if stopped.wait(0.001):
            return
        update = {"framework_id": known["framework_id"], "state": "TASK_RUNNING", "status": known["statuses"][0] | {"healthy": healthy}}
        master.publish({"type": "TASK_UPDATED", "task_updated": update})


def test_burst_for_a_large_vip(namespaces, directory):
    ip("link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up", "address add 10.77.0.1/24 dev eth0")
    tasks = [large_app_task(number) for number in range(INITIAL)] + [task(1, 2)]
    with StreamingMaster(("127.0.0.1", 5050), tasks) as master, Daemon(directory) as daemon:
        daemon.start(CONFIG)
        daemon.wait_until(lambda: daemon.get("/v1/status").get("ready"), "the node is ready")

        def updates():
            return daemon.metric("muster_lb_applied_changes_total")

        def add_tasks(first, poll_interval):
            for number in range(first, first + BURST):
                master.publish({"type": "TASK_ADDED", "task_added": {"task": large_app_task(number)}})
            daemon.wait_until(lambda: has_arrived(daemon, f"app=app0&instances={first + BURST}"), "the burst has arrived", interval=poll_interval)

        add_tasks(INITIAL, poll_interval=0.001)
        assert daemon.get("/v1/status")["lb"]["backends"] == len(tasks) + BURST

        # The daemon buffers only while updates take half of its time. In a slow build, frequent queries would take more.
        before = updates()
        add_tasks(INITIAL + BURST, poll_interval=1)
        assert updates() - before < BURST / 2

        stopped = threading.Event()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            before = updates()
            flapping = pool.submit(flap, master, large_app_task(0), stopped)
            try:
                daemon.wait_until(lambda: updates() >= before + 10, "the kernel follows a steady stream")
                daemon.wait_until(lambda: all(has_arrived(daemon, "app=app1") for _ in range(10)), "the stream does not delay another app")
            finally:
                stopped.set()
            flapping.result()
