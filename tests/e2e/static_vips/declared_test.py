"""Static VIPs that nodes declare differently, or that a node is not authorized to publish."""

import json

import pytest

from testkit import MUSTER, run, wait_until
from testkit.cluster import NODE_CONFIG, Cluster

SIGNING_KEY = "/run/muster-dev/signing.key"


@pytest.fixture
def cluster():
    with Cluster() as cluster:
        yield cluster


def declare(cluster, node, name):
    """Adds a static VIP to a node's configuration, with that node as the only backend."""
    port = name.partition(":")[2]
    cluster.sh(node, f"""printf '[[vip]]\\nname = "{name}"\\nbackends = ["10.66.0.{node}:{port}"]\\n' >>{NODE_CONFIG}""")


def backends(cluster, name):
    """Returns the backends of a static VIP on each node."""
    return [[backend["endpoint"] for vip in cluster.get(node, "/v1/vips") if vip["vip"].startswith(f"{name}.external.")
             for backend in vip["backend"]] for node in cluster.nodes]


def can_publish(cluster, node):
    return cluster.get(node, "/v1/status")["gossip"]["role"] in ("publisher", "standby") and cluster.muster(node, "status", "--wait", "5").returncode == 0


def test_conflict_is_reported_and_the_older_declaration_applies(cluster):
    declare(cluster, 1, "db:5432")
    cluster.restart_daemons(1)
    wait_until(lambda: backends(cluster, "db") == [["10.66.0.1:5432"]] * 3, "all nodes serve the VIP")
    # These nodes save no state, so a publisher that restarts without a standby cannot know which declaration applied.
    wait_until(lambda: any(can_publish(cluster, node) for node in (1, 3)), "another node can publish")
    declare(cluster, 2, "db:5432")
    cluster.restart_daemons(2)
    wait_until(lambda: all(cluster.has_problem(node, "vips_declared", "db.external:5432", "10.66.0.1", "10.66.0.2") for node in cluster.nodes),
               "every node reports both conflicting nodes")
    wait_until(lambda: backends(cluster, "db") == [["10.66.0.1:5432"]] * 3, "the older declaration applies")


def test_declaration_of_a_node_outside_gossip_publishers_is_ignored(cluster):
    secrets = {node: run(MUSTER, "keys", "new", check=True).stdout.strip() for node in (1, 2)}
    publishers = json.dumps([run(MUSTER, "keys", "public", input=secret + "\n", check=True).stdout.strip() for secret in secrets.values()])
    for node in cluster.nodes:
        declare(cluster, node, "db:5432" if node in secrets else "cache:6379")
        settings = f"publishers = {publishers}" + (f'\\nsigning_key_file = "{SIGNING_KEY}"' if node in secrets else "")
        cluster.sh(node, f"umask 077; echo {secrets.get(node, '')} >{SIGNING_KEY}; sed -i '/^.gossip]/a {settings}' {NODE_CONFIG}")
    cluster.restart_daemons(*cluster.nodes)
    wait_until(lambda: cluster.has_problem(3, "vips_declared", "gossip.publishers"), "node 3 reports that its VIP is ignored")
    wait_until(lambda: backends(cluster, "db") in ([[f"10.66.0.{node}:5432"]] * 3 for node in secrets), "all nodes serve an authorized VIP")
    assert backends(cluster, "cache") == [[], [], []]
