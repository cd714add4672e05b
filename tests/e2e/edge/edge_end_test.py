"""An edge node retries an occupied health port, and removes HAProxy's configuration when it is no longer an edge. No HAProxy runs."""

import pathlib
import subprocess
import sys

import pytest

from testkit import MUSTER, line_mentions, mesos, run, wait_until
from testkit.daemon import Daemon
from testkit.namespaces import mount_empty
from testkit.programs import background
from testkit.web import request

HAPROXY_CONFIG = pathlib.Path("/var/lib/muster/edge/haproxy.cfg")
BASE_CONFIG = """
mesos.masters = ["http://127.0.0.1:5050"]
node.address = "127.0.0.1"
dns.upstreams = []
control.socket = ""
"""
EDGE_CONFIG = BASE_CONFIG + 'edge.groups = ["*"]\n'


@pytest.fixture
def daemon(namespaces, directory):
    """A daemon that is not started yet. It uses the default directories, on a private /var/lib."""
    mount_empty("/var/lib")
    labels = mesos.labels({"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "www.example.org"})
    state = mesos.state([mesos.agent("10.0.0.11")], [mesos.task("web.1", [mesos.port(31000)], "10.0.0.11", labels=labels)])
    with mesos.StubMaster(state), Daemon(directory) as daemon:
        yield daemon


def health_status():
    return request("http://127.0.0.1:9090/_haproxy_health_check")[0]


def edge_output():
    done = run(MUSTER, "edge")
    return done.stdout + done.stderr


def test_occupied_health_port_is_reported_and_opened_once_it_is_free(daemon, directory):
    with background(sys.executable, "-m", "http.server", 9090, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd=directory) as other:
        wait_until(lambda: health_status() == 404, "another program has the health port")
        daemon.start(EDGE_CONFIG)
        daemon.wait_until(lambda: line_mentions(edge_output(), "edge.health_port", "0.0.0.0:9090", other.pid),
                          "`muster edge` shows the process that has the port", detail=edge_output, interval=0.2)
    daemon.wait_until(lambda: health_status() == 503, "the daemon opens the port and reports that HAProxy is down")
    daemon.wait_until(lambda: daemon.get("/v1/status").get("edge") and "edge.health_port" not in edge_output(), "the problem is cleared",
                      interval=0.2)
    daemon.wait_until(HAPROXY_CONFIG.exists, "the daemon writes HAProxy's configuration")


def test_haproxy_config_is_removed_only_by_a_daemon_with_the_same_state_directory(daemon):
    daemon.start(EDGE_CONFIG)
    daemon.wait_until(HAPROXY_CONFIG.exists, "the daemon writes HAProxy's configuration")
    daemon.stop()

    daemon.start(BASE_CONFIG + 'state.directory = "/var/lib/other"\n')
    daemon.wait_until(lambda: daemon.get("/v1/status").get("ready"), "the daemon is ready")
    assert not daemon.get("/v1/status").get("edge")
    daemon.stop()
    assert HAPROXY_CONFIG.exists()

    daemon.start(BASE_CONFIG)
    daemon.wait_until(lambda: not HAPROXY_CONFIG.exists(), "HAProxy's configuration is removed")
    daemon.wait_until(lambda: daemon.get("/v1/status"), "the daemon has started, and can stop cleanly")


def test_missing_ingress_address_is_reported_unless_haproxy_can_bind_it(daemon):
    run("ip", "address", "add", "192.0.2.7/32", "dev", "lo", check=True)
    daemon.start(EDGE_CONFIG + 'edge.address = "192.0.2.7"\n')
    run("ip", "address", "del", "192.0.2.7/32", "dev", "lo", check=True)
    wait_until(lambda: "192.0.2.7 (edge.address)" in run(MUSTER, "status").stdout, "the address is reported")
    run("sysctl", "net.ipv4.ip_nonlocal_bind=1", check=True)
    wait_until(lambda: "192.0.2.7 (edge.address)" not in run(MUSTER, "status").stdout, "a floating address is accepted")
