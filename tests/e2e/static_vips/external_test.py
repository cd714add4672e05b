"""Static VIPs balance servers that Mesos does not manage."""

import subprocess
import sys

import pytest

from testkit import LIMIT, wait_until
from testkit.cluster import Cluster

URL = "http://db.external.l4lb.thisdcos.directory:5432/"
SERVER = "import http.server as h; h.test(h.SimpleHTTPRequestHandler, port=5432, bind='0.0.0.0')"
CONFIG = """
[[vip]]
name = "db:5432"
backends = ["10.66.0.1:5432", "10.66.0.2:5432"]

[[vip]]
name = "unused:1"
backends = ["10.66.0.3:1"]
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(config=CONFIG) as cluster:
        yield cluster


@pytest.fixture
def servers(cluster):
    """The processes of the two backends."""
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    with (cluster.background(1, sys.executable, "-c", SERVER, **quiet) as first,
          cluster.background(2, sys.executable, "-c", SERVER, **quiet) as second):
        yield first, second


def responds(cluster, node):
    return cluster.output(node, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-m", "5", URL) == "200"


def test_every_node_reaches_the_servers_by_name(cluster, servers):
    wait_until(lambda: all(responds(cluster, node) for node in cluster.nodes))


def test_stopped_server_stays_ejected_across_a_publisher_change(cluster, servers):
    wait_until(lambda: all(responds(cluster, node) for node in cluster.nodes), "the VIP responds on every node")
    servers[0].terminate()
    servers[0].wait(LIMIT)
    wait_until(lambda: all(responds(cluster, 3) for _ in range(20)), "the stopped server is ejected")

    former = wait_until(cluster.publisher)
    others = [node for node in cluster.nodes if node != former]
    with cluster.daemon_killed(former):
        wait_until(lambda: cluster.publisher() in others, "another node is the publisher")
        assert all(responds(cluster, node) for node in others for _ in range(10))
    wait_until(lambda: responds(cluster, former), "the VIP responds on the restarted node")
    cluster.start_daemons(former)
    for node in cluster.nodes:
        assert cluster.lacks_problem(node, "vips_declared"), cluster.problems(node)
