"""With lb.forward_accept, the VIPs are closed to hosts that route them through a node. MUSTER_LB_DRIVER selects the driver."""

import contextlib
import socket

import pytest

from testkit import mesos, require_ipv6, require_programs, wait_until
from testkit.drivers import DRIVER, daemon_program
from testkit.outside import filter_rules
from testkit.policy import ALLOWED, DROPPED, PolicyOverlay, connect_tcp, exchange_udp, policy_config

IN_RANGE, IN_RANGE6, LITERAL, REMOTE = "11.0.0.1", "fd01:c::1", "10.99.0.1", "11.0.0.2"
LOCAL_VIPS = (IN_RANGE, IN_RANGE6, LITERAL)
LISTED = "10.71.0.99"
FIREWALL = "iptables -P FORWARD DROP; iptables -A FORWARD -i eth0 -j DROP"

require_programs("iptables")


def launch(scene, node, app, addresses):
    """Starts an overlay container without a host port, behind TCP and UDP VIPs."""
    task = scene.attach(node, app)
    vips = [f"[{address}]:80" if ":" in address else f"{address}:80" for address in addresses]
    scene.announce(task, discovery={"visibility": "FRAMEWORK", "ports": {"ports": [mesos.port(80, *vips, protocol=kind) for kind in ("tcp", "udp")]}})
    return task


def add_lan_host(scene, address, number):
    host = scene.add_host()
    scene.switch.ip(f"link add lan{number} master br0 up type veth peer name eth0 netns {host.name}")
    host.ip("link set eth0 up", f"address add {address}/24 dev eth0", f"address add fd71::{number}/64 dev eth0 nodad",
            f"route add default via {scene.node.address}", "route add ::/0 via fd71::1")
    return host


def add_neighbor(scene, link, number, bridge=""):
    """Returns a host behind another interface of the node, which has the address 172.20.NUMBER.2."""
    host = scene.add_host()
    scene.node.ip(f"link add {link} up type veth peer name eth0 netns {host.name}",
                  *([f"link add {bridge} up type bridge", f"link set {link} master {bridge}"] if bridge else []),
                  f"address add 172.20.{number}.1/24 dev {bridge or link}")
    host.ip("link set eth0 up", f"address add 172.20.{number}.2/24 dev eth0", f"route add default via 172.20.{number}.1")
    return host


def restart(scene, keys):
    scene.node.configure(scene.config, scene.lb + keys)
    scene.restart(scene.node, scene.program)


@pytest.fixture(scope="module")
def scene():
    require_ipv6()
    with PolicyOverlay(2, policy_config("")) as scene, contextlib.ExitStack() as stack:
        node = scene.node = scene.nodes[0]
        scene.program, keys = stack.enter_context(daemon_program(scene.directory))
        stack.callback(node.stop)
        scene.lb = f'driver = "{DRIVER}"\n{keys}'
        node.ip("address add fd71::1/64 dev eth0 nodad")
        node.sh(FIREWALL)
        restart(scene, "forward_accept = true")
        scene.server, _ = launch(scene, node, "local", LOCAL_VIPS), launch(scene, scene.nodes[1], "remote", [REMOTE])
        scene.other = add_lan_host(scene, "10.71.0.98", 98)
        for vip in (*LOCAL_VIPS, REMOTE):
            wait_until(lambda: connects(node, vip), f"{vip} works")  # noqa: B023
        yield scene


def connects(client, vip):
    with contextlib.suppress(OSError):
        return connect_tcp(client, vip, 80, timeout=1) == ALLOWED
    return False


def dropped_packets(scene):
    words = scene.node.sh("nft list chain ip muster_outside other_hosts; nft list chain ip6 muster_outside other_hosts").split()
    return sum(int(count) for word, count in zip(words, words[1:]) if word == "packets")


def assert_closed(scene, client, vip):
    """The counter shows that the attempt has reached the node."""
    assert connect_tcp(client, vip, 80, timeout=1) == DROPPED
    before = dropped_packets(scene)
    with client.open_socket(socket.SOCK_DGRAM, socket.AF_INET6 if ":" in vip else socket.AF_INET) as sender:
        sender.sendto(b"x", (vip, 80))
        wait_until(lambda: dropped_packets(scene) > before, f"the node drops the datagram to {vip}")


@pytest.mark.parametrize("vip", [*LOCAL_VIPS, REMOTE])
def test_other_host_reaches_no_vip(scene, vip):
    wait_until(lambda: not connects(scene.other, vip), "the VIP is closed", timeout=10)  # one outside the range gets its rules last
    assert_closed(scene, scene.other, vip)


def test_vips_without_accept_rules_are_closed_too(scene):
    """Only 32 VIPs outside the ranges get accept rules, but the overlay's rules open the others."""
    vips = [f"10.99.1.{number}" for number in range(1, 41)] + ["fd99::1"]
    task = launch(scene, scene.node, "many", vips)
    client = scene.attach(scene.node, "caller")
    try:
        for vip in vips[-2:]:
            wait_until(lambda: connects(client, vip), f"{vip} works")  # noqa: B023
            wait_until(lambda: not connects(scene.other, vip), f"{vip} is closed", timeout=10)  # noqa: B023
            assert_closed(scene, scene.other, vip)
    finally:
        scene.end(task)
    wait_until(lambda: "10.99.1." not in scene.node.sh("nft list table ip muster_outside"), "the addresses are released")
    assert_closed(scene, scene.other, LITERAL)


def test_containers_reach_local_and_remote_backends(scene):
    """A bridge is no uplink, even if a default route uses it."""
    overlay, bridged = scene.attach(scene.node, "client"), add_neighbor(scene, "veth0", 1, bridge="docker0")
    scene.node.ip("route add default via 172.20.1.2 table 101")
    for client in (overlay, bridged):
        for vip in (IN_RANGE, LITERAL, REMOTE):
            assert connect_tcp(client, vip, 80) == ALLOWED
    assert connect_tcp(overlay, IN_RANGE6, 80) == ALLOWED
    scene.node.run("nft", "--check", "-f", "-", input=scene.node.sh("nft list table ip muster_outside"), check=True)
    restart(scene, "forward_accept = true")
    assert connect_tcp(bridged, IN_RANGE, 80) == ALLOWED


def test_interfaces_of_new_default_routes_are_closed(scene):
    routers = [add_neighbor(scene, f"eth{number}", number) for number in (2, 3, 4)]
    assert all(connect_tcp(router, IN_RANGE, 80) == ALLOWED for router in routers)
    scene.node.ip("route add default nexthop via 172.20.2.2 nexthop via 172.20.3.2", "route add default via 172.20.4.2 metric 100")
    try:
        wait_until(lambda: not any(connects(router, IN_RANGE) for router in routers), "the new uplinks are closed", timeout=20)
        assert connect_tcp(scene.node, IN_RANGE, 80) == ALLOWED
    finally:
        scene.node.ip("link del eth2", "link del eth3", "link del eth4")


def test_icmp_errors_of_a_router_pass(scene):
    fragmentation_needed = bytes.fromhex("0304f7fb00000500") + bytes(28)
    with filter_rules(scene.node, "prerouting", "icmp type destination-unreachable icmp code frag-needed counter"):
        with scene.other.open_socket(socket.SOCK_RAW, protocol=socket.IPPROTO_ICMP) as router:
            router.sendto(fragmentation_needed, (IN_RANGE, 0))
        wait_until(lambda: "packets 1 " in scene.node.sh("nft list table inet test"), "the error passes muster's chain")


def test_lb_outside_admits_only_its_clients(scene):
    listed = add_lan_host(scene, LISTED, 99)
    restart(scene, f'forward_accept = true\noutside = ["{LISTED}"]')
    try:
        for vip in (IN_RANGE, LITERAL, REMOTE):
            wait_until(lambda: connects(listed, vip), f"{vip} admits the listed host")  # noqa: B023
        assert exchange_udp(listed, scene.server.serve_udp(80), IN_RANGE, 80) == ALLOWED
        assert_closed(scene, scene.other, IN_RANGE)
    finally:
        restart(scene, "forward_accept = true")


def test_firewall_decides_without_forward_accept(scene):
    restart(scene, "")
    try:
        wait_until(lambda: "muster" not in scene.node.sh("iptables -S FORWARD"), "the accept rules are removed")
        assert "muster_outside" not in scene.node.sh("nft list tables")
        assert not connects(scene.other, IN_RANGE)
        scene.node.sh("iptables -F FORWARD; iptables -P FORWARD ACCEPT")
        assert connect_tcp(scene.other, IN_RANGE, 80) == ALLOWED
    finally:
        scene.node.sh("iptables -F FORWARD; " + FIREWALL)
        restart(scene, "forward_accept = true")
        wait_until(lambda: all(connects(scene.node, vip) for vip in (IN_RANGE, REMOTE)) and "muster" in scene.node.sh("iptables -S FORWARD"))
