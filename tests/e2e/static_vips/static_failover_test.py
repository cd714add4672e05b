"""Static VIPs can be changed while nodes and the Mesos master are down."""


import pytest

from testkit import wait_until
from testkit.cluster import NODE_CONFIG, Cluster

A, B, C = (f"10.66.0.{host}:5432" for host in (101, 102, 103))


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        yield cluster


def declare(cluster, node, **backends):
    """Replaces the [[vip]] entries in the node's configuration file."""
    entries = "".join(f'[[vip]]\nname = "{name}:5432"\nbackends = ["{backend}"]\n' for name, backend in backends.items())
    cluster.run(node, "sh", "-c", f"sed -i '/^..vip]]/,$d' {NODE_CONFIG}; cat >>{NODE_CONFIG}", input=entries, check=True)


def declare_and_reload(cluster, node, **backends):
    declare(cluster, node, **backends)
    cluster.reload_daemon(node)


def served(cluster, node):
    return {vip["vip"].partition(".")[0]: [backend["endpoint"] for backend in vip["backend"]]
            for vip in cluster.get(node, "/v1/vips") if ".external." in vip["vip"] and vip["backend"]}


def wait_until_served(cluster, nodes, **backends):
    expected = {name: [backend] for name, backend in backends.items()}
    wait_until(lambda: all(served(cluster, node) == expected for node in nodes), f"nodes {nodes} serve {expected}",
               detail=lambda: [served(cluster, node) for node in nodes])


def declare_on_two_nodes(cluster):
    """Node 2 declares the VIP alone at first, which proves that the other nodes have its declaration."""
    declare_and_reload(cluster, 1)
    for node in (2, 1):
        declare_and_reload(cluster, node, pg=A)
        wait_until_served(cluster, cluster.nodes, pg=A)


def test_reload_publishes_a_vip_to_all_nodes(cluster):
    declare_on_two_nodes(cluster)


def test_changes_apply_while_a_declaring_node_and_the_master_are_down(cluster):
    declare_on_two_nodes(cluster)
    with cluster.daemon_killed(2):
        # A running node's declaration takes precedence over that of a node that is down.
        declare_and_reload(cluster, 1, pg=B)
        wait_until_served(cluster, (1, 3), pg=B)
        wait_until(lambda: cluster.has_problem(1, "vips_declared", "pg.external:5432", "10.66.0.2"), "node 1 reports the conflict")

        with cluster.master_stopped():
            declare(cluster, 1, pg=C, cache=A)
            cluster.restart_daemons(1, 3)
            wait_until_served(cluster, (1, 3), pg=C, cache=A)
            declare_and_reload(cluster, 1, pg=B)
            wait_until_served(cluster, (1, 3), pg=B)
        declare(cluster, 2)
    wait_until_served(cluster, cluster.nodes, pg=B)
