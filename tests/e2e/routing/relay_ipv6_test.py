"""Direct return for IPv6 clients. Nodes 1 and 2 are entry nodes, and the tasks are overlay containers."""

import contextlib
import socket
import subprocess

import pytest

from testkit import MUSTER, require_programs, wait_until
from testkit.outside import CLIENT6, CLIENTS6, DIRECT_RETURN, DUAL_STACK_DIRECT_RETURN, DUAL_STACK_OVERLAY_CONFIG, Site, filter_rules
from testkit.outside_traffic import Clients
from testkit.packets import udp_packet
from testkit.policy import ALLOWED, REFUSED, Task, connect_tcp, policy_labels
from testkit.relay import DEVICE, App, new_sources, send_to_tunnel, sent_packets
from testkit.routing import CLIENT, PRIVATE_PREFIX
from testkit.skips import require_ipv6

require_programs("conntrack")


def configure(site, node, lb=None):
    """Gives the node an IPv6 address that the other nodes know."""
    site.configure(node, lb)
    text = node.config_path.read_text()
    node.config_path.write_text(text.replace(f'node.address = "{node.address}"', f'node.address = ["{node.address}", "fd71::{node.number}"]'))


@pytest.fixture(scope="module")
def site():
    require_ipv6()
    with Site(3, DUAL_STACK_DIRECT_RETURN, DUAL_STACK_OVERLAY_CONFIG + '[policy]\nmode = "enforce"\n') as site:
        site.add_ipv6()
        for node in site.nodes:
            configure(site, node)
        site.start()
        yield site


@pytest.fixture
def app(site):
    site.route_through(site.nodes[0])
    with App(site, is_ipv6=True) as app:
        yield app


@contextlib.contextmanager
def protected_task(app, allow, protocol):
    """Yields a container on node 3, whose policy admits `allow` on port 80."""
    node = app.site.nodes[2]
    node.wait_for_subnet(PRIVATE_PREFIX)
    task = Task(node, f"{app.name}.80", policy_labels(app.name, allow))
    try:
        task.call("ADD")
        task.serve(80)
        app.report(3, 80, protocol, task.addresses(), task.labels)
        app.wait_for_kernels()
        yield task
    finally:
        task.call("DEL")
        task.remove()


def test_task_sees_the_client_and_survives_scaling_and_other_entry_nodes(site, app):
    app.launch(3, network="overlay")
    with app.clients() as clients:
        assert clients.sources() == {CLIENT6}
        app.launch(2, 2, network="overlay")
        app.wait_for_kernels()
        site.route_through(site.nodes[1])
        assert clients.broken() == []
        site.route_through(site.nodes[0])
        with site.distant_mtu(1300):
            assert clients.download(10, 50_000) == 10
        assert new_sources(site.client, site.vip(site.nodes[0], app.name)["address"].partition(":")[0]) == {CLIENT}


def test_client_sends_segments_that_fit_into_the_tunnel(site, app):
    app.launch(3, network="overlay")
    app.wait_for_kernels()
    with site.client.open_socket(family=socket.AF_INET6, timeout=30) as client:
        client.connect((app.address, 80))
        assert client.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) <= 1500 - 50 - 60


def test_sender_whose_connection_no_node_knows_is_reset_and_the_ruleset_loads(site, app):
    app.launch(2, 3, network="overlay")
    app.wait_for_kernels()
    with Clients(site.client, app.address) as clients:
        clients.open(10, 0)
        for node in site.nodes[1:]:
            node.sh("conntrack -F")
        assert [error for _, error in clients.broken()] == ["reset"] * 10
    saved = next(text for node in site.nodes if f"{CLIENT6} . " in (text := node.sh("nft list table ip6 muster_return")))
    subprocess.run(["unshare", "--net", "nft", "-f", "-"], input=saved, text=True, check=True)


def test_udp_reaches_the_task_with_the_clients_address(site, app):
    with protected_task(app, CLIENTS6, "udp") as task, site.client.open_socket(socket.SOCK_DGRAM, socket.AF_INET6, timeout=30) as client:
        server = task.serve_udp(80)
        server.settimeout(2)
        client.connect((app.address, 80))
        for size in (10, 1300, 1452, 4000):  # the third fills a packet, and the fourth is fragmented
            def arrives():
                with contextlib.suppress(OSError):  # the first large datagram only discovers the path's MTU
                    client.send(bytes(size))  # noqa: B023
                    return server.recvfrom(9000)

            request, source = wait_until(arrives, f"{size} bytes arrive")
            assert (len(request), source[0]) == (size, CLIENT6)


@pytest.mark.parametrize("allow, expected", [(CLIENTS6, ALLOWED), ("@nodes, 2001:db8:9::/64", REFUSED)])
def test_network_policy_applies_to_the_clients_address(site, app, allow, expected):
    with protected_task(app, allow, "tcp"):
        before = sent_packets(site.nodes[0])
        assert [connect_tcp(site.client, app.address, 80) for _ in range(10)] == [expected] * 10
        assert sent_packets(site.nodes[0]) >= before + 10


def test_tunnel_drops_the_sources_that_network_policy_trusts(site, app):
    entry, other, node = site.nodes
    node.ip("address add fd72::3/128 dev lo")
    with protected_task(app, "::/0", "udp") as task:
        server = task.serve_udp(80)
        server.settimeout(30)
        send_to_tunnel(site.router, node, udp_packet(CLIENT6, app.address, 80, b"not from a node"))
        send_to_tunnel(entry, node, udp_packet(CLIENT6, task.address6, 80, b"not to a VIP"))
        with filter_rules(node, "prerouting", f"iifname {DEVICE} udp dport 80 counter"):
            for source in ("fd71::2", "fd71::3", "fd72::3", "fe80::2", site.add_container(other, PRIVATE_PREFIX).address6):
                send_to_tunnel(entry, node, udp_packet(source, app.address, 80, source.encode()))
            send_to_tunnel(entry, node, udp_packet(CLIENT6, app.address, 80, b"valid"))
            assert server.recv(100) == b"valid"
            assert "packets 1 " in node.sh("nft list table inet test")


@pytest.mark.parametrize("damage", ["nft delete table ip6 muster_return", f"ip link del {DEVICE}", f"ip -6 route flush dev {DEVICE}"])
def test_damage_is_repaired(site, app, damage):
    app.launch(3, network="overlay")
    with app.clients() as clients:
        site.nodes[0].sh(damage)
        assert clients.broken() == []


def test_restart_keeps_the_mode(site, app):
    app.launch(2, 3, network="overlay")
    with app.clients() as clients:
        for node in site.nodes:
            site.restart(node)
            assert new_sources(site.client, app.address) == {CLIENT6}
        assert clients.broken() == []


@pytest.mark.parametrize("cause", ["route", "configuration"])
def test_node_that_cannot_relay_ipv6_masquerades_only_ipv6(site, app, cause):
    entry, _, node = site.nodes
    app.launch(3, network="overlay")
    try:
        if cause == "route":
            node.ip("route del ::/0")
            wait_until(lambda: "IPv6" in node.run(MUSTER, "status").stdout, "the problem is reported")
        else:
            configure(site, node, DIRECT_RETURN)
            site.restart(node)
        app.wait_for_mode("cannot_relay" if cause == "route" else "ipv6", [node])
        app.wait_for_mode("task_node_cannot_relay", [entry])
        assert CLIENT6 not in new_sources(site.client, app.address)
        ipv4 = site.vip(entry, app.name)
        assert ipv4["direct_return"]["mode"] == "direct" and new_sources(site.client, ipv4["address"].partition(":")[0]) == {CLIENT}
    finally:
        node.ip("route replace ::/0 via fd71::fe")
        configure(site, node)
        site.restart(node)
    app.wait_for_mode("direct")
