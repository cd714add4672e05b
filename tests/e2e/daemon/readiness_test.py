"""A node reports readiness only after the kernel serves its VIPs."""

import signal

from testkit import run
from testkit.api import API
from testkit.daemon import Daemon
from testkit.mesos_stream import StreamingMaster
from testkit.namespaces import ip
from testkit.web import fetch

TASKS, VIPS = 10_000, 1_000  # enough to need several kernel transactions
CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
node.address = "10.77.0.1"
dns.enabled = false
lb.driver = "nft"
lb.namespace_folders = []
state.directory = ""
control.socket = ""
"""


def test_first_start_is_ready_only_with_all_backends_and_the_vip_route(namespaces, directory):
    ip("link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up", "address add 10.77.0.1/24 dev eth0")
    with StreamingMaster(("127.0.0.1", 5050), TASKS, VIPS), Daemon(directory) as daemon:
        daemon.start(CONFIG)
        status = daemon.wait_until(lambda: (status := daemon.get("/v1/status")).get("ready") and status, interval=0.001)
        daemon.process.send_signal(signal.SIGSTOP)
        try:
            route = run("ip", "route", "show", "11.0.0.0/8").stdout
        finally:
            daemon.process.send_signal(signal.SIGCONT)
        assert status["lb"]["backends"] == TASKS
        assert route
        assert fetch(API + "/readyz")
