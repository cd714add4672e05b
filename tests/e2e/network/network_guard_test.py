"""The overlay's packet rules stop spoofing, leaks and outside hosts, in the tunnel and on direct routes.

Two nodes share a switch, whose namespace also acts as a host that is not a node. To show that a packet is dropped, a case sends
it and then a permitted packet to the same receiver, and expects only the second.
"""

import select
import socket
import struct

import pytest

from testkit import wait_until
from testkit.overlay import NETWORK_CONFIG, TUNNEL_PORT, Overlay
from testkit.packets import checksum, udp_packet, vxlan_payload
from testkit.routing import direct_config, wait_for_direct_paths

OUTSIDE, OTHER_OUTSIDE = "10.71.0.99", "10.71.0.98"
PORT = 7002
ETH_P_IP = 0x0800
PERMITTED = b"permitted"


@pytest.fixture(scope="module", params=["tunnel", "direct"])
def overlay(request):
    with Overlay(2, direct_config() if request.param == "direct" else NETWORK_CONFIG) as overlay:
        overlay.wait_for_convergence()
        for node in overlay.nodes:  # otherwise the kernel would drop forged packets before muster's rules do
            for interface in ("all", "default", "eth0"):
                node.sysctl(f"net.ipv4.conf.{interface}.rp_filter", 0)
        overlay.switch.ip(f"address add {OUTSIDE}/24 dev br0", f"address add {OTHER_OUTSIDE}/24 dev br0",
                          f"route add 9.0.0.0/8 via {overlay.nodes[0].address}")
        if request.param == "direct":
            wait_for_direct_paths(*overlay.nodes)
        yield overlay


@pytest.fixture(scope="module")
def containers(overlay):
    return [overlay.add_static_container(node) for node in overlay.nodes]


@pytest.fixture(scope="module")
def docker_container(overlay):
    """A container of node 2 behind a bridge with masquerading, as Docker creates it."""
    node, container = overlay.nodes[1], overlay.add_host()
    node.ip("link add docker0 up type bridge", "address add 172.17.0.129/25 dev docker0",
            f"link add vdocker0 master docker0 up type veth peer name eth0 netns {container.name}")
    container.ip("link set eth0 up", "address add 172.17.0.130/25 dev eth0", "route add default via 172.17.0.129")
    node.sh("nft 'table ip docker0 { chain out { type nat hook postrouting priority 100; iifname docker0 oifname eth0 masquerade; }; }'")
    wait_until(lambda: container.delivers(overlay.nodes[0].address), "the Docker container reaches the other node")
    return container


def send(host, address, payload, port=PORT, source="", mark=0):
    """Sends a UDP datagram. `source` need not be a local address."""
    with host.open_socket(socket.SOCK_DGRAM) as sender:
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mark)
        sender.setsockopt(socket.IPPROTO_IP, socket.IP_TRANSPARENT, 1)
        sender.bind((source, 0))
        sender.sendto(payload, (address, port))


def encapsulate(container, payload, mark=0):
    """Returns the VXLAN payload with which another node would deliver a datagram to the container."""
    return vxlan_payload(container.node.address, udp_packet("9.0.2.9", container.address, PORT, payload), mark)


def receive(host, attempt):
    """Repeats `attempt` until PERMITTED has arrived at the host twice. Returns the source address of each payload."""
    arrivals = []
    with host.open_socket(socket.SOCK_DGRAM) as receiver:
        receiver.bind(("", PORT))

        def permitted_arrived_twice():
            attempt()
            while select.select([receiver], [], [], 0.05)[0]:
                arrivals.append(receiver.recvfrom(100))
            return sum(payload == PERMITTED for payload, _ in arrivals) >= 2

        wait_until(permitted_arrived_twice, "the permitted packet arrives", interval=0.05)
    return {payload: source for payload, (source, _) in arrivals}


def count_packets(host, match, priority=0):
    """Starts counting the packets that match on arrival, and returns a function that reads the count."""
    host.sh("nft 'table ip count; delete table ip count; "
            f"table ip count {{ chain arrive {{ type filter hook prerouting priority {priority}; {match} counter; }}; }}'")
    return lambda: int(host.sh("nft list table ip count").split("packets ")[1].split()[0])


def assert_counts(count, send_matching_packet):
    """Shows that a counter can match, so that its earlier value of zero is meaningful."""
    send_matching_packet()
    wait_until(count, "the counter matches a control packet")


def test_tunnel_port_accepts_only_nodes_on_any_address(overlay, containers, docker_container):
    (one, two), (a, b) = overlay.nodes, containers
    one.ip("address add 10.71.0.101/24 dev eth0")
    senders = {"outside": overlay.switch, "own container": a, "other container": b, "Docker container": docker_container}

    def attempt():
        for name, sender in senders.items():
            for address in (one.address, "10.71.0.101", "9.0.1.1"):
                send(sender, address, encapsulate(a, f"{name} to {address}".encode()), TUNNEL_PORT)
        send(overlay.switch, "10.71.0.255", encapsulate(a, b"broadcast"), TUNNEL_PORT)
        send(one, "127.0.0.1", encapsulate(a, b"loopback"), TUNNEL_PORT)
        send(docker_container, one.address, encapsulate(a, b"forged member"), TUNNEL_PORT, source=two.address)
        send(two, one.address, encapsulate(a, PERMITTED), TUNNEL_PORT)

    assert list(receive(a, attempt)) == [PERMITTED]


def test_routed_and_forged_packets_do_not_reach_a_container(overlay, containers, docker_container):
    a, b = containers

    def attempt():
        send(overlay.switch, a.address, b"routed")
        send(overlay.switch, a.address, b"forged by a host", source=b.address)
        send(docker_container, a.address, b"forged on a bridge", source=b.address)
        send(b, a.address, b"forged by a container", source="9.0.2.77")
        send(docker_container, a.address, PERMITTED)

    assert list(receive(a, attempt)) == [PERMITTED]


def test_outside_host_cannot_route_through_another_node(overlay, containers):
    a, b = containers
    assert list(receive(b, lambda: (send(overlay.switch, b.address, b"routed"), send(a, b.address, PERMITTED)))) == [PERMITTED]


def test_node_does_not_relay_packets_with_a_forged_container_address(overlay, containers):
    (one, two), (a, b) = overlay.nodes, containers

    def attempt():
        send(overlay.switch, one.address, b"to the node", source=b.address)
        send(overlay.switch, a.gateway, b"to the gateway", source=b.address)
        send(b, a.gateway, PERMITTED)

    assert list(receive(one, attempt)) == [PERMITTED]
    overlay.switch.ip(f"route add {two.address} via {one.address}")
    try:
        assert list(receive(two, lambda: (send(overlay.switch, two.address, b"relayed", source=b.address), send(a, two.address, PERMITTED)))) == [PERMITTED]
    finally:
        overlay.switch.ip(f"route del {two.address}")


def test_container_receives_responses_from_outside(containers):
    assert containers[0].delivers(OUTSIDE)


def test_egress_is_masqueraded_and_a_late_fin_does_not_leak(overlay, containers):
    a = containers[0]
    leaked = count_packets(overlay.switch, f"ip saddr 9.0.0.0/8 ip daddr {OUTSIDE}")  # probes of direct paths also cross the switch
    fin = struct.pack("!HHIIBBHHH", 40000, 80, 1, 1, 0x50, 0x11, 1024, 0, 0)
    pseudo_header = socket.inet_aton(a.address) + socket.inet_aton(OUTSIDE) + struct.pack("!HH", socket.IPPROTO_TCP, len(fin))
    fin = fin[:16] + checksum(pseudo_header + fin) + fin[18:]
    with a.open_socket(socket.SOCK_RAW, protocol=socket.IPPROTO_TCP) as raw:
        sources = receive(overlay.switch, lambda: (raw.sendto(fin, (OUTSIDE, 0)), send(a, OUTSIDE, PERMITTED)))
    assert sources[PERMITTED] == a.node.address
    assert leaked() == 0
    with a.node.open_socket(socket.SOCK_DGRAM, socket.AF_PACKET) as link:  # bypasses the node's rules
        packet, broadcast = udp_packet(a.address, OUTSIDE, PORT, b"leaked"), ("eth0", ETH_P_IP, 0, 0, b"\xff" * 6)
        assert_counts(leaked, lambda: link.sendto(packet, broadcast))


def test_receiver_clears_the_mark_that_an_earlier_version_sends(overlay, containers):
    (one, two), a = overlay.nodes, containers[0]
    marked = count_packets(one, "meta mark != 0")
    receive(a, lambda: send(two, one.address, encapsulate(a, PERMITTED, mark=1), TUNNEL_PORT))
    assert marked() == 0
    # The tunnel did deliver the mark, and a rule cleared it.
    uncleared = count_packets(one, "meta mark != 0", priority=-1000)
    assert_counts(uncleared, lambda: send(two, one.address, encapsulate(a, PERMITTED, mark=1), TUNNEL_PORT))


def test_sender_does_not_put_the_mark_into_the_tunnel(overlay, containers):
    (one, two), b = overlay.nodes, containers[1]
    marked = count_packets(two, f"udp dport {TUNNEL_PORT} @th,80,16 != 0")
    receive(b, lambda: send(one, b.address, PERMITTED, mark=1))
    assert marked() == 0
    assert_counts(marked, lambda: send(one, two.address, encapsulate(b, PERMITTED, mark=1), TUNNEL_PORT))


def test_bridge_with_an_uplink_is_not_trusted(overlay, containers):
    one, (a, b), outside = overlay.nodes[0], containers, overlay.switch
    for host, local, remote in ((one, one.address, OUTSIDE), (outside, OUTSIDE, one.address)):
        host.ip(f"link add lan up type vxlan id 7 dstport 4789 local {local} remote {remote}")
    one.ip("link add lanbridge up type bridge", "link set lan master lanbridge", "address add 10.72.0.1/24 dev lanbridge")
    outside.ip("address add 10.72.0.99/24 dev lan", f"route add {a.address} via 10.72.0.1")
    try:
        wait_until(lambda: "lanbridge" in one.ruleset(), "the daemon finds the bridge")
        receive(one, lambda: send(outside, "10.72.0.1", PERMITTED))
        assert list(receive(a, lambda: (send(outside, a.address, b"routed"), send(b, a.address, PERMITTED)))) == [PERMITTED]
    finally:
        outside.ip(f"route del {a.address}")


@pytest.fixture
def exceptions_on_node_1(overlay):
    node = overlay.nodes[0]
    node.reload(overlay.config + f'allow_from = ["{OUTSIDE}"]\nno_masquerade = ["10.71.0.0/24"]\n')
    wait_until(lambda: OUTSIDE in node.ruleset(), "the settings are applied")
    yield
    node.reload(overlay.config)
    wait_until(lambda: OUTSIDE not in node.ruleset(), "the settings are removed")


def test_allow_from_admits_only_the_listed_host(overlay, containers, exceptions_on_node_1):
    for container in containers:
        def attempt():
            send(overlay.switch, container.address, b"another host", source=OTHER_OUTSIDE)
            send(overlay.switch, container.address, PERMITTED, source=OUTSIDE)

        assert list(receive(container, attempt)) == [PERMITTED]


def test_no_masquerade_keeps_the_source_except_toward_nodes(overlay, containers, exceptions_on_node_1):
    (one, two), a = overlay.nodes, containers[0]
    assert receive(overlay.switch, lambda: send(a, OUTSIDE, PERMITTED))[PERMITTED] == a.address
    assert receive(two, lambda: send(a, two.address, PERMITTED))[PERMITTED] == one.address
