"""Containers reach each other on every node, despite daemon restarts, small MTUs and deleted kernel state."""

import concurrent.futures
import contextlib
import json
import socket
import threading
import time

import pytest

from testkit import LIMIT, check_duration, wait_until
from testkit.overlay import NETWORK_CONFIG, TUNNEL_PORT, Overlay, dns_query, network_config
from testkit.packets import udp_packet, vxlan_payload

FULL_SIZE = 1450  # the interface's MTU minus the VXLAN headers
OVERLAY_OBJECTS = ["muster0", "proto 111", "muster_net", "muster_tunnel"]


@pytest.fixture(scope="module")
def shared_overlay():
    with Overlay(3) as overlay:
        yield overlay


@pytest.fixture
def overlay(shared_overlay):
    """Three nodes that all cases share. Stopped daemons are started again."""
    shared_overlay.start()
    shared_overlay.wait_for_convergence()
    return shared_overlay


@pytest.fixture(scope="module")
def shared_containers(shared_overlay):
    shared_overlay.start()
    shared_overlay.wait_for_convergence()
    return [shared_overlay.add_static_container(node) for node in shared_overlay.nodes]


@pytest.fixture
def containers(overlay, shared_containers):
    """A container on each node of `overlay`."""
    return shared_containers


@pytest.fixture
def fresh_overlay():
    """Three nodes for a case that changes the membership or the configuration."""
    with Overlay(3) as overlay:
        overlay.wait_for_convergence()
        yield overlay


@contextlib.contextmanager
def tcp_connection(client, server):
    """Yields the client's and the server's socket."""
    with server.listen(7000) as listener, client.open_socket(timeout=LIMIT) as client_socket:
        listener.settimeout(LIMIT)
        client_socket.connect((server.address, 7000))
        with listener.accept()[0] as server_socket:
            server_socket.settimeout(LIMIT)
            yield client_socket, server_socket


def longest_pause(sender, receiver, stop):
    """Streams data until `stop` is set. Returns the longest time between two arrivals, in seconds."""
    sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    longest, previous = 0, time.monotonic()
    while not stop.wait(0.005):
        sender.sendall(bytes(100))
        assert receiver.recv(65536), "the connection was closed"
        now = time.monotonic()
        longest, previous = max(longest, now - previous), now
    return longest


def send_and_close(sender, size):
    for _ in range(100):  # the socket's timeout applies to each call
        sender.sendall(bytes(size // 100))
    sender.shutdown(socket.SHUT_WR)


def count_received_bytes(receiver):
    return sum(iter(lambda: len(receiver.recv(1 << 20)), 0))


def has_packet_rules(node):
    ruleset = node.ruleset()
    return all(f"table ip {name} " in ruleset for name in ("muster_net", "muster_tunnel"))


def overlay_objects(node):
    """Returns the parts of the overlay that exist in the node's kernel."""
    listing = node.sh("ip link; ip route; nft list tables")
    return [name for name in OVERLAY_OBJECTS if name in listing]


def route_to_second_node(node):
    return node.ip("route show 9.0.2.0/24")


def test_subnets_follow_from_node_addresses(overlay):
    assert overlay.nodes[0].subnets() == {f"10.71.0.{number}": [f"9.0.{number}.0/24"] for number in (1, 2, 3)}


def test_containers_of_all_nodes_reach_each_other(containers):
    a, b, c = containers
    assert a.delivers(b.address) and b.delivers(c.address) and c.delivers(a.address)


def test_full_sized_packets_arrive(containers):
    assert containers[0].delivers(containers[1].address, FULL_SIZE)


def test_node_reaches_containers_of_other_nodes(overlay, containers):
    assert overlay.nodes[0].delivers(containers[1].address)


def test_packets_to_an_unused_address_are_dropped_instead_of_looping(overlay, containers):
    assert not containers[0].delivers("9.0.2.77")
    assert "blackhole 9.0.2.0/24" in overlay.nodes[1].ip("route")


def test_node_answers_dns_queries_over_udp(containers):
    assert containers[0].query("leader.mesos", timeout=20)[:2] == dns_query("leader.mesos")[:2]


def test_node_answers_dns_queries_over_tcp(containers):
    query = dns_query("leader.mesos")
    with containers[0].open_socket(timeout=20) as client:
        client.connect(("9.0.1.1", 53))
        client.sendall(len(query).to_bytes(2, "big") + query)
        assert client.recv(512)[2:4] == query[:2]


def test_tunnel_accepts_packets_only_from_nodes(overlay, containers):
    node, member, stranger = overlay.nodes[0], overlay.nodes[1], overlay.switch
    stranger.ip("address add 10.71.0.99/24 dev br0")

    def first_delivered(*senders):
        with containers[0].open_socket(socket.SOCK_DGRAM, timeout=LIMIT) as receiver:
            receiver.bind(("", 7002))
            for sender in senders:
                packet = udp_packet("9.0.2.9", containers[0].address, 7002, sender.name.encode())
                with sender.open_socket(socket.SOCK_DGRAM) as client:
                    client.sendto(vxlan_payload(node.address, packet), (node.address, TUNNEL_PORT))
            return receiver.recv(100).decode()

    assert first_delivered(member) == member.name
    assert stranger.delivers(node.address)  # also resolves the node's MAC address, which would delay the next packet
    assert first_delivered(stranger, member) == member.name


@pytest.mark.timed
def test_stream_continues_while_all_daemons_are_killed_and_restarted(overlay, containers):
    a, b, _ = containers
    stop = threading.Event()
    with tcp_connection(b, a) as (receiver, sender), concurrent.futures.ThreadPoolExecutor(1) as pool:
        pause = pool.submit(longest_pause, sender, receiver, stop)
        try:
            for node in overlay.nodes:
                node.kill()
            assert a.delivers(b.address)
            overlay.start()
            overlay.wait_for_convergence()
        finally:
            stop.set()
        check_duration("the longest pause of the stream", pause.result(), 0.2)


def test_containers_of_a_stopped_daemon_stay_reachable(overlay, containers):
    overlay.nodes[2].stop()
    assert containers[0].delivers(containers[2].address)


@pytest.fixture
def path_with_small_mtu(overlay):
    """Silently drops packets above 1,350 bytes from node 1 to node 2."""
    one, two, _ = overlay.nodes
    overlay.switch.sh("nft 'table bridge narrow { chain forward { type filter hook forward priority filter; "
                      f"ip saddr {one.address} ip daddr {two.address} meta length > 1350 drop; }}; }}'")
    one.ip("link set eth0 gso_max_segs 1")  # otherwise several segments cross the bridge as one large packet
    yield
    overlay.switch.sh("nft delete table bridge narrow")
    wait_until(lambda: "mtu" not in route_to_second_node(one), "the route has the full MTU again")


@pytest.mark.timed
def test_smaller_path_mtu_is_discovered_reported_and_applied(overlay, containers, path_with_small_mtu):
    (one, two, _), (a, b, _) = overlay.nodes, containers
    assert a.delivers(b.address, 1200) and not a.delivers(b.address, FULL_SIZE)
    with concurrent.futures.ThreadPoolExecutor(2) as pool, tcp_connection(a, b) as (sender, receiver):
        sender.settimeout(2 * LIMIT)
        receiver.settimeout(2 * LIMIT)
        pool.submit(send_and_close, sender, 10_000_000)
        received = pool.submit(count_received_bytes, receiver)
        start = time.monotonic()
        wait_until(lambda: 1280 < one.members()[two.address]["mtu"] <= 1300, "the path MTU is discovered")
        check_duration("path MTU discovery", time.monotonic() - start, 30)

        assert one.members()[two.address]["full_sized"] is False
        assert one.wait_for_problem(two.address) in one.muster("networks").stdout

        start = time.monotonic()
        wait_until(lambda: "mtu 12" in route_to_second_node(one), "the route has the path MTU")
        check_duration("the route update", time.monotonic() - start, 5)
        assert received.result(LIMIT) == 10_000_000, "the stalled transfer did not complete"


def test_other_nodes_follow_the_mtu_of_an_interface(overlay, containers):
    (one, two, _), (a, b, _) = overlay.nodes, containers
    two.ip("link set eth0 mtu 1400")
    try:
        wait_until(lambda: "mtu 1350" in route_to_second_node(one), "the route has the smaller MTU")
        assert a.delivers(b.address, 1350) and b.delivers(a.address, 1350)
    finally:
        two.ip("link set eth0 mtu 1500")
    wait_until(lambda: "mtu" not in route_to_second_node(one), "the route has the full MTU again")


DAMAGE = {
    "device_deleted": "ip link del muster0",
    "mac_address_changed": "ip link set muster0 address 02:00:00:00:00:07",
    "device_down": "ip link set muster0 down",
    "routes_flushed": "ip route flush proto 111",
    "neighbors_flushed": "ip neigh flush dev muster0 nud permanent",
    "ruleset_flushed": "nft flush ruleset",
}


@pytest.mark.parametrize("damage", DAMAGE)
@pytest.mark.timed
def test_kernel_state_is_repaired(overlay, containers, damage):
    node, (a, b, c) = overlay.nodes[0], containers

    def is_intact():
        return a.delivers(b.address) and c.delivers(a.address) and has_packet_rules(node)

    start = time.monotonic()
    assert is_intact()
    probe_seconds = time.monotonic() - start  # significant on a busy machine
    node.sh(DAMAGE[damage])
    start = time.monotonic()
    wait_until(is_intact, "the overlay is repaired", interval=0.05)
    check_duration("the repair", time.monotonic() - start, 3 + 3 * probe_seconds)


def test_file_and_host_ports_of_a_dead_container_are_removed(overlay):
    node = overlay.nodes[0]
    record = node.directory / "network/containers/mu0900014d"
    # The port comes first, because the daemon may remove the file as soon as it exists.
    node.sh("nft 'add element ip muster_net tcp_ports { 8099 : 9.0.1.77 . 80 }'")
    record.write_text(json.dumps({"version": 1, "network": "dcos", "container": "dead", "interface": "eth0", "address": "9.0.1.77",
                                  "since": 0, "ports": [{"protocol": "tcp", "port": 8099, "container_port": 80}]}))
    # The deletion makes the daemon inspect the table. It needs one transaction, or the daemon may remove the element first.
    node.sh("nft 'add element ip muster_net tcp_ports { 8098 : 9.0.1.78 . 80 }; delete element ip muster_net tcp_ports { 8098 }'")
    wait_until(lambda: not record.exists(), "the container's file is deleted")
    wait_until(lambda: "8099" not in node.sh("nft list map ip muster_net tcp_ports"), "the host port is closed")


def test_conflicting_route_is_reported_but_not_that_of_a_container(overlay, containers):
    node = overlay.nodes[0]
    in_lost_subnet = overlay.add_static_container(node, "9.0.77.5")  # as after a network partition
    node.ip("route add 9.0.200.0/24 dev eth0")
    try:
        node.wait_for_problem("9.0.200.0/24", "eth0")
        assert in_lost_subnet.link not in json.dumps(node.get())
        assert containers[0].delivers(containers[1].address)
    finally:
        node.ip("route del 9.0.200.0/24 dev eth0")
        in_lost_subnet.exit()


def test_conflicting_route_at_startup_delays_the_overlay():
    with Overlay(2) as overlay:
        node = overlay.add_node(start=False)
        node.ip("route add 9.0.210.0/24 dev eth0")
        node.start()
        node.wait_for_problem("9.0.210.0/24", "eth0")
        assert "muster0" not in node.ip("link") and not has_packet_rules(node)
        node.ip("route del 9.0.210.0/24 dev eth0")
        wait_until(node.works, "the overlay works")


def test_first_container_of_a_new_node_is_reachable(fresh_overlay):
    others = [fresh_overlay.add_static_container(node) for node in fresh_overlay.nodes]
    new_node = fresh_overlay.add_node()
    fresh_overlay.wait_for_convergence()
    container = fresh_overlay.add_static_container(new_node)
    wait_until(lambda: all(other.delivers(container.address) for other in others), "the kernels have the new node's subnet")


def test_reload_adds_a_network_and_a_mismatch_is_reported(fresh_overlay):
    one, two, _ = nodes = fresh_overlay.nodes
    a, b = map(fresh_overlay.add_static_container, (one, two))
    for node in nodes:
        node.reload(NETWORK_CONFIG + network_config("10.200.0.0/16", "blue"))
    expected = {node.address: [f"10.200.{node.number}.0/24"] for node in nodes}
    wait_until(lambda: all(node.subnets("blue") == expected and node.works() for node in nodes), "all nodes have the new network")
    assert a.delivers(b.address)

    two.reload(NETWORK_CONFIG + network_config("10.201.0.0/16", "blue"))
    one.wait_for_problem("blue", two.address)
    assert a.delivers(b.address)


def test_overlay_is_removed_only_after_its_last_container(fresh_overlay):
    node = fresh_overlay.nodes[2]
    container = fresh_overlay.add_static_container(node)
    node.stop()
    assert container.link in node.muster("cleanup").stdout
    assert overlay_objects(node) == OVERLAY_OBJECTS

    node.restart(config="")
    wait_until(lambda: container.link in node.log(), "the daemon logs the remaining container")
    assert overlay_objects(node) == OVERLAY_OBJECTS

    node.stop()
    container.exit()
    node.start()
    wait_until(lambda: not overlay_objects(node), "the daemon removes the overlay", detail=lambda: overlay_objects(node))

    node.restart(NETWORK_CONFIG)
    wait_until(lambda: overlay_objects(node) == OVERLAY_OBJECTS and node.works(), "the overlay is created again")
    node.stop()
    assert "muster0" in node.muster("cleanup").stdout
    assert not overlay_objects(node)
