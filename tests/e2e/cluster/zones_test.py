"""A lost zone, a distant host, and paths that pass only some of the gossip traffic."""
import os

import pytest

from testkit import wait_until
from testkit.cluster import Cluster, app
from testkit.netns import Namespace
from testkit.skips import skip
from testkit.wan import TUN_DEVICE, UDP_VIP, large_record_app, lost_udp_requests, separate_site, switch_of, udp_echo_app, wan_link

NODES = 5
DRIVER = os.environ.get("MUSTER_LB_DRIVER", "nft")


@pytest.fixture(scope="module")
def running_cluster():
    apps = [app("/web", NODES), udp_echo_app(NODES), app("/single", 1), large_record_app()]
    with Cluster(apps, nodes=NODES, config=f'[lb]\ndriver = "{DRIVER}"\n') as cluster:
        yield cluster


@pytest.fixture
def cluster(running_cluster):
    running_cluster.dev("scale", "/large", 0)
    running_cluster.wait_for_members()
    running_cluster.wait_for_backends(NODES)
    running_cluster.wait_for_backends(0, "large")
    return running_cluster


@pytest.fixture
def switch(cluster):
    return switch_of(daemon_pid(cluster, 1))


@pytest.fixture
def tap_devices():
    if not os.path.exists(TUN_DEVICE):
        skip(f"{TUN_DEVICE} is missing")


def daemon_pid(cluster, node):
    return cluster.listing()["nodes"][node - 1]["pid"]


def two_followers(cluster):
    def settled_followers():
        roles = {node: cluster.get(node, "/v1/status")["gossip"]["role"] for node in cluster.nodes}
        followers = [node for node, role in roles.items() if role == "follower"]
        return list(roles.values()).count("publisher") == 1 and len(followers) >= 2 and followers[:2]

    return wait_until(settled_followers, "there are two followers and one publisher")


def member_status(cluster, observer, node):
    return next((member["status"] for member in cluster.get(observer, "/v1/nodes")["nodes"] if f"10.66.0.{node}:61420" in member["endpoints"]), None)


def udp_backend_hosts(cluster, node):
    """Returns the hosts to which the node's kernel may send requests for UDP_VIP."""
    backends = [backend for vip in cluster.get(node, "/v1/vips") if UDP_VIP[0] in vip["vip"] for backend in vip["backend"]]
    return {backend["ip"] for backend in backends if backend["weight"] > 0 or backend["pending"]}


def wait_for_large_app(cluster, nodes):
    for node in nodes:
        wait_until(lambda: "task large." in cluster.output(node, "curl", "-s", "-m", "5", "http://large.marathon.l4lb.thisdcos.directory/"),
                   f"node {node} reaches the new task")


def test_restarted_daemon_sends_no_client_to_a_dead_host(cluster):
    node, dead = two_followers(cluster)
    with cluster.disconnected(dead):
        wait_until(lambda: len(udp_backend_hosts(cluster, node)) == NODES - 1, "the node removes the host's backend")
        cluster.restart_daemons(node)
        wait_until(lambda: cluster.muster(node, "status", "--wait", "1s").returncode == 0, "the restarted node is current")
        wait_until(lambda: len(udp_backend_hosts(cluster, node)) == NODES - 1, "the restarted node avoids the host", timeout=10)
        assert lost_udp_requests(Namespace(f"/proc/{daemon_pid(cluster, node)}/ns/net"), 50, 10) == 0
    wait_until(lambda: len(udp_backend_hosts(cluster, node)) == NODES, "the backend returns with its host")
    wait_until(lambda: member_status(cluster, node, dead) == "alive", "the node lists the member again")


def test_daemon_that_restarts_after_the_removal_of_most_hosts_counts_only_the_remaining_ones(cluster):
    with cluster.disconnected(3), cluster.disconnected(4), cluster.disconnected(5):
        wait_until(lambda: all(member_status(cluster, 1, dead) == "host_down" for dead in (3, 4, 5)), "node 1 knows of the dead hosts")
        cluster.restart_daemons(2)
        wait_until(lambda: len(udp_backend_hosts(cluster, 2)) == 2, "the restarted node avoids the hosts")
        wait_until(lambda: cluster.muster(2, "status", "--wait", "1s").returncode == 0, "the restarted node is current")
        assert len(cluster.get(2, "/v1/nodes")["nodes"]) == 2


def test_clients_use_the_reachable_backends_and_others_remain_last_resorts(cluster, switch):
    single_host = cluster.tasks("/single")[0]["address"].split(":")[0]
    minority = [node for node in cluster.nodes if f"10.66.0.{node}" != single_host][-2:]
    majority = [node for node in cluster.nodes if node not in minority]
    with separate_site(switch, minority):
        for side in (minority, majority):
            client, others = side[0], set(cluster.nodes) - set(side)
            wait_until(lambda: all(member_status(cluster, client, node) == "host_down" for node in others), "the other side is down")
            namespace = Namespace(f"/proc/{daemon_pid(cluster, client)}/ns/net")
            wait_until(lambda: udp_backend_hosts(cluster, client) == {f"10.66.0.{node}" for node in side},
                       f"node {client} uses the backends of its side", detail=lambda: udp_backend_hosts(cluster, client), timeout=20)
            assert lost_udp_requests(namespace, 40, timeout=20) == 0
            assert cluster.backends(client, "single") == 1


def test_distant_host_keeps_its_backends_until_the_host_itself_fails(cluster, switch, tap_devices):
    distant, client = two_followers(cluster)
    with wan_link(switch, [distant], round_trip=0.2):
        with cluster.disconnected(distant):
            cluster.wait_for_backends(NODES - 1, nodes=[client])
        cluster.wait_for_members()
        with cluster.daemon_killed(distant):
            wait_until(lambda: member_status(cluster, client, distant) == "daemon_down", "only the daemon is down", timeout=20)
            cluster.wait_for_backends(NODES, nodes=[client])


def test_state_passes_a_path_that_drops_large_packets(cluster, switch, tap_devices):
    remote = two_followers(cluster)
    with wan_link(switch, remote, mtu=1280):
        cluster.dev("scale", "/large", 1)
        wait_for_large_app(cluster, remote)


def test_two_stale_nodes_fail_the_gate_until_they_catch_up(cluster):
    stale = two_followers(cluster)
    for node in stale:
        cluster.run(node, "nft", "table ip fault { chain in { type filter hook input priority 0; tcp sport 61420 drop; }; }", check=True)
    try:
        cluster.dev("scale", "/large", 1)
        for node in stale:
            wait_until(lambda: cluster.has_problem(node, "gossip", "61420"), f"node {node} reports the transfers", timeout=40)
            gate = cluster.muster(node, "status", "--wait", 1)
            assert gate.returncode != 0 and "61420" in gate.stdout + gate.stderr
        assert cluster.muster(cluster.publisher(), "status", "--wait", 30).returncode == 0
    finally:
        for node in stale:
            cluster.run(node, "nft", "delete table ip fault", check=True)
    wait_for_large_app(cluster, stale)
    for node in stale:
        assert cluster.muster(node, "status", "--wait", 30).returncode == 0
