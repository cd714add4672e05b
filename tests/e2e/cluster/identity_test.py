"""Node identity and addresses: cloned machines, unset addresses, stale join addresses, key rotation and a closed port."""

import pytest

from testkit import line_mentions, mentions, wait_until
from testkit.cluster import NODE_CONFIG, Cluster

STATE = "/run/muster-dev/state"
CONFIG_OPTION = ("--config", NODE_CONFIG)


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def original_configuration(cluster):
    """Restores the configuration files after each case. They take effect when a later case restarts the daemons."""
    wait_for_one_cluster(cluster)
    for node in cluster.nodes:
        cluster.run(node, "cp", NODE_CONFIG, f"{NODE_CONFIG}.saved", check=True)
    yield
    for node in cluster.nodes:
        cluster.run(node, "cp", f"{NODE_CONFIG}.saved", NODE_CONFIG, check=True)


@pytest.fixture
def unset_addresses(cluster):
    """Removes node.address from nodes 2 and 3. Node 2 has no default route, and that of node 3 leads into a VPN."""
    default_routes = {node: cluster.sh(node, "ip route show default") for node in (2, 3)}
    for node in default_routes:
        cluster.sh(node, f"ip route del default; sed -i '/^address/d' {NODE_CONFIG}")
    cluster.sh(3, "ip link add vpn type bridge; ip address add 172.31.0.3/16 dev vpn; ip link set vpn up; ip route add default dev vpn")
    yield
    cluster.sh(3, "ip link del vpn")
    for node, route in default_routes.items():
        cluster.sh(node, f"ip route add {route}")


@pytest.fixture
def node_3_does_not_publish(cluster):
    """For cases that kill node 3. A new publisher would rewrite all records, and those changes would spread by UDP."""
    cluster.sh(3, f"sed -i 's/^masters/observer = \"no\"\\nmasters/' {NODE_CONFIG}")
    if cluster.publisher() == 3:
        cluster.restart_daemons(3)
        wait_for_one_cluster(cluster)


def alive_members(cluster, node):
    return {member["id"] for member in cluster.get(node, "/v1/nodes").get("nodes", []) if member["status"] == "alive"}


def wait_for_one_cluster(cluster):
    wait_until(lambda: all(len(alive_members(cluster, node)) == 3 for node in cluster.nodes) and cluster.publisher()
               and all(cluster.backends(node) == 3 for node in cluster.nodes), "the three nodes form one cluster")


def kill_daemons(cluster, *nodes):
    for node in nodes:
        cluster.dev("kill-agent", node)


def copy_identity_of_node_1(cluster, *nodes):
    identity = cluster.output(1, "cat", f"{STATE}/node")
    for node in nodes:
        cluster.run(node, "tee", f"{STATE}/node", input=identity, check=True)


def muster_output(cluster, node, *arguments, stdin=""):
    done = cluster.run(node, cluster.muster_path, *arguments, input=stdin + "\n")
    return done.stdout + done.stderr


def test_clones_of_one_image_get_new_ids_and_form_a_cluster(cluster):
    kill_daemons(cluster, *cluster.nodes)
    copy_identity_of_node_1(cluster, 2, 3)
    cluster.start_daemons(*cluster.nodes)
    wait_for_one_cluster(cluster)
    ids = {node: cluster.get(node, "/v1/status")["gossip"]["id"] for node in cluster.nodes}
    assert any(line_mentions(cluster.log(node), ids[node], f"10.66.0.{other}:61420")
               for node in cluster.nodes for other in cluster.nodes if other != node), "no clone logs its new ID and its twin"


def test_clone_joins_a_healthy_cluster_and_receives_changes(cluster):
    kill_daemons(cluster, 3)
    copy_identity_of_node_1(cluster, 3)
    cluster.start_daemons(3)
    wait_for_one_cluster(cluster)
    cluster.scale_web(0)
    cluster.scale_web(3)
    wait_for_one_cluster(cluster)


def test_nodes_without_node_address_choose_a_reachable_one(cluster, unset_addresses):
    for node in (2, 3):
        cluster.restart_daemons(node)
    wait_for_one_cluster(cluster)
    for node in (2, 3):
        address = f"10.66.0.{node}"
        assert cluster.get(node, "/v1/status")["node"]["addresses"] == [address]
        records = muster_output(cluster, node, "resolve", "thisnode.thisdcos.directory")
        assert f"A\t{address}\n" in records and "A\t127.0.0.1" not in records
        assert line_mentions(muster_output(cluster, node, "check", *CONFIG_OPTION), address, "10.66.0.1", "gossip.join")


def test_nodes_join_through_the_masters_agents_if_no_join_address_responds(cluster, node_3_does_not_publish, unset_addresses):
    kill_daemons(cluster, *cluster.nodes)
    for node in cluster.nodes:
        cluster.sh(node, f"sed -i 's/^join.*/join = [\"10.66.0.99\"]/' {NODE_CONFIG}; rm -rf {STATE}/*")
    log_start = {node: len(cluster.log(node)) for node in cluster.nodes}
    cluster.start_daemons(*cluster.nodes)
    wait_for_one_cluster(cluster)
    assert any(line_mentions(cluster.log(node)[log_start[node]:], "gossip.join", "master") for node in cluster.nodes)

    with cluster.disconnected(3):
        wait_until(lambda: cluster.metric(3, "muster_gossip_isolated") == 1, "the partitioned node reports that it is isolated")
    wait_for_one_cluster(cluster)


def test_new_key_is_not_used_until_a_stopped_node_has_it(cluster, node_3_does_not_publish):
    def keys():
        return cluster.muster_json(1, "keys")[1]["keys"]

    def switches_key():
        cluster.muster(1, "keys", "use", new_id, *CONFIG_OPTION)
        return [key["id"] for key in keys() if key["seals"]] == [new_id]

    old_id, = (key["id"] for key in keys())
    new_key = muster_output(cluster, 1, "keys", "new").strip()
    with cluster.daemon_killed(3):
        wait_until(lambda: all(len(alive_members(cluster, node)) == 2 for node in (1, 2)), "the other nodes notice the stopped node")
        for node in (1, 2):
            muster_output(cluster, node, "keys", "add", *CONFIG_OPTION, stdin=new_key)
        new_id = next(key["id"] for key in keys() if key["id"] != old_id)
        wait_until(lambda: [key["have"] for key in keys()] == [2, 2], "both running nodes have the new key")
        refusal = muster_output(cluster, 1, "keys", "use", new_id, *CONFIG_OPTION)
        assert "10.66.0.3:61420" in refusal and "--force" in refusal
        assert "10.66.0.3:61420" in muster_output(cluster, 1, "keys")
    wait_for_one_cluster(cluster)
    muster_output(cluster, 3, "keys", "add", *CONFIG_OPTION, stdin=new_key)
    wait_until(switches_key, "the new key is in use")


def test_node_that_is_reachable_only_by_udp_reports_the_closed_tcp_port(cluster, node_3_does_not_publish):
    def reports_port():
        error = cluster.get(3, "/v1/status")["gossip"]["last_error"]
        return mentions(error, "TCP", 61420) and "10.66.0." in error and error in muster_output(cluster, 3, "status")

    kill_daemons(cluster, 3)
    cluster.sh(3, f"rm -rf {STATE}/*; nft 'add table inet closed; add chain inet closed out {{ type filter hook output priority 0; }}; "
                  "add rule inet closed out tcp dport 61420 drop'")
    try:
        log_start = len(cluster.log(3))
        cluster.start_daemons(3)
        wait_until(reports_port)
        assert line_mentions(cluster.log(3)[log_start:], "TCP", 61420)
    finally:
        cluster.sh(3, "nft delete table inet closed")
    wait_for_one_cluster(cluster)
