"""VIPs whose backends all refuse connections, or are on a dead host, are reported."""

import subprocess
import sys

import pytest

from testkit import wait_until
from testkit.cluster import Cluster

CLOSED, DEAD = "closed.external:80", "dead.external:80"
CONFIG = """
[[vip]]
name = "closed:80"
backends = ["10.66.0.1:7001", "10.66.0.2:7001"]

[[vip]]
name = "dead:80"
backends = ["10.66.0.3:7001"]
"""
SERVER = "import http.server as h; h.test(h.SimpleHTTPRequestHandler, port=7001, bind='0.0.0.0')"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(config=CONFIG) as cluster:
        cluster.dev("cut", 3)
        yield cluster


@pytest.fixture
def outage(cluster):
    """Connects to both VIPs until the metrics report that they have no backends."""
    def connect_unless_reported(vip):
        if is_reported(cluster, vip):
            return True
        cluster.run(1, "curl", "-s", "-m", "4", f"http://{vip.split(':')[0]}.l4lb.thisdcos.directory/")
        return False

    wait_until(lambda: all([connect_unless_reported(CLOSED), connect_unless_reported(DEAD)]), "both VIPs have a metric series")


def is_reported(cluster, vip):
    return cluster.metric(1, f'muster_vip_without_backends{{name="{vip}"}}') == 1


def test_status_command_fails_and_names_both_vips(cluster, outage):
    wait_until(lambda: cluster.has_problem(1, "vips_empty", CLOSED, DEAD), detail=lambda: cluster.problems(1))
    assert cluster.muster_json(1, "status")[0] != 0


def test_connectivity_command_reports_the_dead_host_once(cluster, outage):
    def failed_node_checks():
        failed = cluster.muster_json(1, "connectivity")[1].get("failed", [])
        return [(one["to"], one["what"]) for one in failed if one["what"] not in ("vip", "name")]

    wait_until(lambda: failed_node_checks() == [("10.66.0.3", "answer")], detail=failed_node_checks)


def test_one_recovered_backend_clears_its_vip_without_a_client_connection(cluster, outage):
    with cluster.background(2, sys.executable, "-c", SERVER, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
        wait_until(lambda: is_reported(cluster, DEAD) and not is_reported(cluster, CLOSED))
