"""The output of `nft list ruleset` loads again, and the loaded rules carry traffic."""

import pytest

from testkit import require_ipv6, wait_until
from testkit.cluster import WEB_APP, Cluster

APP = {"id": "/own", "cmd": "exec muster-dev serve --http 80", "instances": 3, "networks": [{"mode": "container", "name": "dcos"}],
       "container": {"type": "MESOS", "portMappings": [
           {"containerPort": 80, "labels": {"VIP_0": "10.99.0.1:80", "VIP_1": "/own:80"}},
           {"containerPort": 80, "hostPort": 31555, "protocol": "udp,tcp", "labels": {"VIP_2": "/own:81"}}]}}
CONFIG = """
[lb]
driver = "nft"
[network.dcos]
allow_from = ["192.0.2.0/25", "2001:db8::1"]
no_masquerade = ["198.51.100.7", "::/0"]
"""
PATHS = {  # the client's node, the URL, and options for `muster-dev exec`
    "vip": (1, "http://10.99.0.1/", []),
    "vip_from_a_container": (1, "http://10.99.0.1/", ["--container"]),
    "tunnel_outbound": (1, "http://9.0.2.2/", []),
    "tunnel_inbound": (2, "http://9.0.1.2/", []),
    "host_port": (2, "http://10.66.0.1:31555/", []),
    "ipv6_host_port": (2, "http://[fd66::1]:31555/", []),
}


def wait_for_path(cluster, path):
    node, url, options = PATHS[path]
    wait_until(lambda: "task own." in cluster.dev("exec", node, *options, "--", "curl", "-s", "-m", "5", url, check=False).stdout,
               f"{path} works")


@pytest.fixture(scope="module")
def cluster():
    """A cluster in which all paths work. Node 1's daemon is killed, so that it cannot repair the rules."""
    require_ipv6()
    with Cluster([APP, WEB_APP], config=CONFIG) as cluster:
        for path in PATHS:
            wait_for_path(cluster, path)
        cluster.dev("kill-agent", 1)
        yield cluster


@pytest.fixture(scope="module")
def saved_ruleset(cluster):
    return cluster.run(1, "nft", "list", "ruleset", check=True).stdout


@pytest.fixture(scope="module")
def ruleset_reloaded(cluster, saved_ruleset):
    path = cluster.directory / "saved.nft"
    path.write_text(saved_ruleset)
    cluster.run(1, "sh", "-c", f"nft flush ruleset && nft -f {path}", check=True)


def test_saved_ruleset_has_all_tables(saved_ruleset):
    for table in ("ip muster", "ip6 muster", "ip muster_net", "ip6 muster_net", "ip muster_tunnel"):
        assert f"table {table} {{" in saved_ruleset


@pytest.mark.parametrize("path", PATHS)
def test_reloaded_ruleset_carries_traffic(cluster, ruleset_reloaded, path):
    wait_for_path(cluster, path)
