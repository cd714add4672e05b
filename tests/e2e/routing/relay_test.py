"""The guarantees of direct return, with static routes. Nodes 1 and 2 are entry nodes, and nodes 2 to 4 run tasks."""

import contextlib
import socket
import subprocess

import pytest

from testkit import require_programs, wait_until
from testkit.outside import CLIENTS, DIRECT_RETURN, MASQUERADING, OVERLAY_CONFIG, Site, filter_rules
from testkit.outside_traffic import Clients
from testkit.overlay import IP_MTU_DISCOVER
from testkit.packets import udp_packet
from testkit.policy import ALLOWED, REFUSED, Task, connect_tcp, policy_labels
from testkit.relay import DEVICE, PORT, App, new_sources, send_to_tunnel, sent_packets
from testkit.routing import CLIENT, ROUTER

LEASE = "169.254.111.4"
IP_PMTUDISC_OMIT = 5  # sets no DF flag, and ignores ICMP errors

require_programs("conntrack")


@pytest.fixture(scope="module")
def site():
    with Site(4, DIRECT_RETURN, OVERLAY_CONFIG) as site:
        for node in site.nodes:
            node.sysctl("net.ipv4.conf.all.rp_filter", 1)
        site.start()
        yield site


@pytest.fixture
def app(site):
    site.route_through(site.nodes[0])
    with App(site) as app:
        yield app


@contextlib.contextmanager
def reconfigured(site, node, lb):
    site.configure(node, lb)
    site.restart(node)
    try:
        yield
    finally:
        site.configure(node)
        site.restart(node)


def has_relay(node):
    """Returns whether the node has the device, the table and the port."""
    return DEVICE in node.ip("link"), "muster_return" in node.sh("nft list tables"), f":{PORT} " in node.sh("ss -lun")


def has_lease(node):
    return LEASE in node.ip("address show dev lo")


def problem_kinds(node):
    return {problem["kind"] for problem in node.get("/v1/status")["problems"]}


@pytest.mark.parametrize("network", ["host", "bridge", "overlay"])
def test_task_sees_the_client_and_survives_other_entry_nodes(site, app, network):
    app.launch(2, 3, 4, network=network)
    with app.clients() as clients:
        assert clients.sources() == {CLIENT}
        assert set(clients.tasks()) == set(app.tasks)
        site.route_through(site.nodes[1])
        assert clients.broken() == []
        with site.distant_mtu(1300):
            assert clients.download(5, 50_000) == 5


def test_connections_follow_a_changed_ranking(site, app):
    app.launch(4)
    with app.clients() as clients:
        app.launch(2, 2, 3, 3)
        site.route_through(site.nodes[1])
        assert clients.broken() == []


def test_vip_without_the_option_still_masquerades(site, app):
    address = app.launch(3, policy="")
    assert app.mode(site.nodes[0]) is None
    assert new_sources(site.client, address) == {site.nodes[0].address}


def test_udp_reaches_the_task_with_the_clients_address(site, app):
    with site.nodes[2].open_socket(socket.SOCK_DGRAM, timeout=30) as server, site.client.open_socket(socket.SOCK_DGRAM, timeout=30) as client:
        server.bind(("", 5300))
        client.connect((app.report(3, 5300), 80))
        app.wait_for_kernels()
        for size in (10, 1472, 4000):  # the second fills a packet, and the third is fragmented
            client.send(bytes(size))
            request, source = server.recvfrom(9000)
            assert (len(request), source[0]) == (size, CLIENT)
            server.sendto(request, source)
            assert len(client.recv(9000)) == size


def can_clear_df_flag(host):
    """Recent kernels accept such a rule, but end it at the write."""
    host.ip("link set lo up")
    with filter_rules(host, "prerouting", "ip frag-off set 0 counter"):
        host.delivers("127.0.0.1")
        return "packets 0 " not in host.sh("nft list table inet test")


def test_large_udp_datagrams_reach_an_overlay_container_without_path_mtu_discovery(site, app):
    if not can_clear_df_flag(site.add_host()):
        pytest.skip("this kernel ignores rules that clear the DF flag")
    node = site.nodes[2]
    container = site.add_container(node, "10.128.")
    with container.open_socket(socket.SOCK_DGRAM, timeout=30) as server, site.client.open_socket(socket.SOCK_DGRAM) as client:
        server.bind(("", 80))
        client.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_OMIT)
        address = app.report(3, 80, "udp", [container.address], {})
        app.wait_for_kernels()
        for size in (10, 1440, 1472, 4000):
            client.sendto(bytes(size), (address, 80))
            request, source = server.recvfrom(9000)
            assert (len(request), source[0]) == (size, CLIENT)


def test_relayed_tcp_keeps_its_df_flag(site, app):
    node = site.nodes[2]
    address = app.launch(3)
    app.wait_for_kernels()
    with filter_rules(node, "input", f'policy accept; iifname "{DEVICE}" meta l4proto tcp ip frag-off & 0x4000 == 0 drop'):
        assert new_sources(site.client, address) == {CLIENT}


def test_tunnel_accepts_only_nodes_and_only_these_vips(site, app):
    entry, node = site.nodes[0], site.nodes[2]
    with node.open_socket(socket.SOCK_DGRAM, timeout=30) as server:
        server.bind(("", 5301))
        address = app.report(3, 5301)
        app.wait_for_kernels()

        def send(sender, *packet):
            send_to_tunnel(sender, node, udp_packet(*packet))

        send(site.router, CLIENT, address, 80, b"not from a node")
        send(entry, CLIENT, node.address, 5301, b"not to a VIP")
        send(entry, site.nodes[1].address, address, 80, b"with a node as source")
        send(entry, "10.128.200.2", address, 80, b"with a container as source")
        send(entry, CLIENT, address, 80, b"valid")
        assert server.recv(100) == b"valid"
        server.settimeout(0.5)
        with pytest.raises(TimeoutError):
            server.recv(100)


def test_tunnel_accepts_nothing_from_containers_even_on_a_node_without_the_key():
    with Site(3, DIRECT_RETURN, OVERLAY_CONFIG) as site:
        entry, node, plain = site.nodes
        site.configure(plain, MASQUERADING)
        site.start()
        with node.open_socket(socket.SOCK_DGRAM, timeout=30) as server:
            server.bind(("", 5303))
            address = App(site).report(2, 5303)
            wait_until(lambda: address in node.sh("nft list set ip muster_return served"), "the node serves the VIP")
            for host in site.nodes:
                for container in (site.add_container(host, "10.128."), site.add_bridge_container(host, 31200)[0]):
                    send_to_tunnel(container, node, udp_packet(CLIENT, address, 80, f"from a container on {host.address}".encode()))
            send_to_tunnel(entry, node, udp_packet(CLIENT, address, 80, b"valid"))
            assert server.recv(100) == b"valid"


def test_local_containers_never_enter_the_tunnel(site, app):
    entry = site.nodes[0]
    with reconfigured(site, entry, DIRECT_RETURN.replace(CLIENTS, "0.0.0.0/0")):
        address = app.launch(3)
        app.wait_for_kernels()
        before = sent_packets(entry)
        for host in (entry, site.add_bridge_container(entry, 31200)[0], site.add_container(entry, "10.128.")):
            assert new_sources(host, address, 3) == {entry.address}
        assert sent_packets(entry) == before
        assert new_sources(site.client, address) == {CLIENT}
        assert sent_packets(entry) > before


def test_drained_task_keeps_its_connections_and_gets_no_new_one(site, app):
    address = app.launch(3, 4)
    with app.clients() as clients:
        drained, other = app.tasks
        site.set_drained(drained)
        wait_until(lambda: address not in site.nodes[2].sh("nft list set ip muster_return served"), "the node passes new connections on")
        clients.start_connecting()
        assert set(clients.wait_for_new_connections()) == {other}
        assert clients.stop_connecting() == []
        assert clients.tasks()[drained] > 0 and clients.broken() == []


def test_first_connections_after_an_undrain_are_relayed(site, app):
    entry = site.nodes[0]
    app.launch(3)
    app.wait_for_kernels()
    with Clients(site.client, app.address) as clients:
        clients.start_connecting()
        for _ in range(3):
            site.set_drained(app.tasks[0])
            wait_until(lambda: not app.is_in(site.nodes[2], "served") and app.vip(entry)["backend"][0]["state"] == "draining", "the task is drained")
            assert app.is_in(entry, "direct_b") and app.mode(entry) == "direct"
            site.set_drained(app.tasks[0], False)
            clients.wait_for_new_connections(5)
        clients.stop_connecting()
    assert entry.sh(f"conntrack -L --src-nat --orig-dst {app.address} 2>/dev/null") == ""


def test_vip_without_a_usable_task_refuses_immediately(site, app):
    address = app.launch(3)
    app.wait_for_mode("direct")
    site.set_drained(app.tasks[0])
    for node in site.nodes:
        wait_until(lambda: site.vip(node, app.name)["backend"][0]["state"] == "draining")  # noqa: B023
    with site.client.open_socket(timeout=30) as client, pytest.raises(ConnectionRefusedError):
        client.connect((address, 80))


def test_sender_whose_connection_no_node_knows_is_reset(site, app):
    app.launch(3, 4)
    app.wait_for_kernels()
    with Clients(site.client, app.address) as clients:
        clients.open(10, 0)
        for node in site.nodes[2:]:
            node.sh("conntrack -F")
        assert {error for _, error in clients.broken()} == {"reset"}


def test_different_views_reset_no_live_connection(site, app):
    """A node's view omits the connections' node, twice. The first time must not count for the second, even for repeated keepalives."""
    paused = site.nodes[2]
    app.launch(4)
    app.wait_for_kernels()
    with Clients(site.client, app.address) as clients:
        clients.open(15, 0, 15)
        for connection in clients.connections:
            client = connection.writer.get_extra_info("socket")
            client.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option, value in ((socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 100)):
                client.setsockopt(socket.IPPROTO_TCP, option, value)
        app.launch(3, 3, 3)
        app.wait_for_kernels()
        paused.kill()
        try:
            paused.run("nft", "-f", "-", check=True, input=f"""add set ip muster_return skipped {{ type ipv4_addr; timeout 1500ms; }}
                insert rule ip muster_return following_{app.address.replace('.', '_')} ip saddr @skipped return""")
            for _ in range(2):
                paused.sh(f"nft add element ip muster_return skipped '{{ {CLIENT} }}'")
                wait_until(lambda: CLIENT in app.listing(paused, "set", "waiting_segments"), "packets of live connections end at the wrong node")
                wait_until(lambda: CLIENT not in app.listing(paused, "set", "waiting_segments"), "the wait has ended")
            assert clients.broken() == []
        finally:
            site.start()


def test_restart_keeps_the_device_the_table_and_the_mode(site, app):
    app.launch(2, 3)

    def identity(node):
        return node.ip(f"link show {DEVICE}").partition(":")[0], node.sh("nft --handle list chain ip muster_return relay")

    with app.clients() as clients:
        clients.start_connecting()
        for node in site.nodes[:3]:
            before = identity(node)
            node.stop()
            assert new_sources(site.client, app.address) == {CLIENT}
            node.start()
            wait_until(lambda: new_sources(site.client, app.address) != {CLIENT} or app.mode(node) == "direct", interval=0.05)  # noqa: B023
            assert new_sources(site.client, app.address) == {CLIENT}
            assert identity(node) == before
        assert clients.stop_connecting() == []
        assert clients.broken() == []


def test_task_that_starts_while_its_daemon_is_down_gets_masqueraded_connections(site, app):
    entry, node = site.nodes[0], site.nodes[3]
    node.stop()
    try:
        address = app.launch(4)
        wait_until(lambda: site.client.connects(address, 80), "new connections work")
        app.wait_for_mode("task_node_cannot_relay", [entry])
        with Clients(site.client, address) as masqueraded:
            masqueraded.open(10, 0)
            site.start()
            app.wait_for_kernels()
            assert new_sources(site.client, address) == {CLIENT}
            assert masqueraded.broken() == []
    finally:
        site.start()


@pytest.mark.parametrize("damage", ["nft flush ruleset", f"ip link del {DEVICE}", f"ip address flush dev {DEVICE}",
                                    f"sysctl -w net.ipv4.conf.{DEVICE}.rp_filter=1", "nft flush set ip muster_return members"])
def test_damage_is_repaired(site, app, damage):
    app.launch(3)
    with app.clients() as clients:
        site.nodes[0].sh(damage)
        assert clients.broken() == []
        site.nodes[2].sh(damage)
        if "ruleset" not in damage:  # without any NAT rule, a task's segments leave untranslated, and the client resets them
            assert clients.broken() == []
        wait_until(lambda: site.client.connects(app.address, 80), "new connections work")
        app.wait_for_kernels()
        assert new_sources(site.client, app.address) == {CLIENT}


def test_starting_daemon_blocks_a_tunnel_without_rules_before_it_has_the_state():
    with Site(1, DIRECT_RETURN) as site:
        site.start()
        node = site.nodes[0]
        node.stop()
        node.sh("nft flush ruleset")
        with filter_rules(site.router, "input", "tcp dport 5050 drop"), node.open_socket(socket.SOCK_DGRAM, timeout=0.5) as server:
            server.bind(("", 5304))
            node.start()
            wait_until(lambda: node.get("/v1/status"), "the daemon has started")
            send_to_tunnel(site.router, node, udp_packet(CLIENT, node.address, 5304, b"not from a node"))
            with pytest.raises(TimeoutError):
                server.recv(100)
            assert "ip6 muster_return" in node.sh("nft list tables")
        wait_until(lambda: has_lease(node), "the node has its rules")


def test_saved_ruleset_loads_without_the_device(site, app):
    app.launch(2, 3)
    app.wait_for_mode("direct")
    site.nodes[1].sh(f"nft add element ip muster_return orphan_segments '{{ {CLIENT} . 1 . 2 }}'")
    saved = site.nodes[1].sh("nft list table ip muster_return; nft list table ip6 muster_return")
    subprocess.run(["unshare", "--net", "nft", "-f", "-"], input=saved, text=True, check=True)


def test_node_without_the_key_has_nothing_and_its_vips_masquerade(site, app):
    entry, plain = site.nodes[0], site.nodes[3]
    app.launch(3)
    with app.clients() as direct, reconfigured(site, plain, MASQUERADING):
        assert has_relay(plain) == (False, False, False)
        app.launch(4)
        app.wait_for_mode("disabled", [plain])
        with app.clients("task_node_cannot_relay", [entry]) as masqueraded:
            assert site.vip(entry, app.name)["direct_return"]["node"] == plain.address
            assert masqueraded.sources() == {entry.address}
            assert direct.broken() == []
            app.end(app.tasks[-1])
            app.wait_for_mode("direct", [entry])
            assert new_sources(site.client, app.address) == {CLIENT}
            assert masqueraded.broken() == direct.broken() == []


def test_removing_the_option_breaks_no_connection(site, app):
    app.launch(3)
    with app.clients() as clients:
        app.launch(4, 4, policy="")
        app.wait_for_mode(None)
        wait_until(lambda: new_sources(site.client, app.address) == {site.nodes[0].address}, "new connections are masqueraded")
        site.route_through(site.nodes[1])
        assert clients.broken() == []


def test_node_that_cannot_relay_has_a_problem_and_no_lease(site, app):
    node = site.nodes[3]
    app.launch(3, 4)
    node.stop()
    output = node.muster("cleanup").stdout
    assert DEVICE in output and has_relay(node) == (False, False, False) and not has_lease(node)
    with node.open_socket(socket.SOCK_DGRAM) as other_program:
        other_program.bind(("", PORT))
        node.start()
        wait_until(lambda: has_lease(node) or "direct_return" in problem_kinds(node), "the problem is reported", interval=0.1)
        assert not has_lease(node)
        app.wait_for_mode("cannot_relay", [node])
        app.wait_for_mode("task_node_cannot_relay", site.nodes[:3])
        assert new_sources(site.client, app.address) == {site.nodes[0].address}
        # A retry that causes a link event would trigger the next retry immediately.
        assert DEVICE not in node.sh("timeout 2 ip monitor link || true")
    app.wait_for_mode("direct")
    wait_until(lambda: has_lease(node) and "direct_return" not in problem_kinds(node), "the node has recovered")


def test_firewall_that_drops_the_port_causes_masquerading_until_it_is_opened(site, app):
    node = site.nodes[2]
    app.launch(3)
    app.wait_for_mode("direct")
    with filter_rules(node, "input", f"policy drop\nudp dport != {PORT} accept\nmeta l4proto != udp accept"):
        app.wait_for_mode("task_node_cannot_relay", [site.nodes[0]])
        assert new_sources(site.client, app.address) == {site.nodes[0].address}
        wait_until(lambda: "direct_return" in problem_kinds(node), "the problem is reported")
        assert node.api.metric('muster_bgp_vips_offered{family="ipv4"}') == 1
        with reconfigured(site, node, DIRECT_RETURN + "forward_accept = true\n"):
            app.wait_for_mode("direct")
            assert new_sources(site.client, app.address) == {CLIENT}
    app.wait_for_mode("direct")


def test_entry_node_whose_firewall_drops_relayed_packets_masquerades(site, app):
    entry = site.nodes[0]
    app.launch(3)
    with filter_rules(entry, "output", f"oifname {DEVICE} drop"):
        app.wait_for_mode("cannot_relay", [entry])
        wait_until(lambda: app.address not in entry.sh("nft list set ip muster_return direct_b"), "the kernel has the mode")
        assert new_sources(site.client, app.address) == {entry.address}
    app.wait_for_mode("direct")


def test_node_without_a_route_to_the_clients_causes_masquerading(site, app):
    entry, node = site.nodes[0], site.nodes[2]
    app.launch(3)
    node.ip("route del default")
    try:
        app.wait_for_mode("task_node_cannot_relay", [entry])
        assert new_sources(site.client, app.address) == {entry.address}
        node.ip(f"route add {CLIENT} via {ROUTER}")  # a part of the range suffices
        app.wait_for_mode("direct")
        assert new_sources(site.client, app.address) == {CLIENT}
    finally:
        node.ip(f"route add default via {ROUTER}", f"route flush {CLIENT}")


def test_forward_accept_lets_relayed_clients_reach_a_container(site, app):
    node = site.nodes[2]
    with filter_rules(node, "forward", "policy drop"), reconfigured(site, node, DIRECT_RETURN + "forward_accept = true\n"):
        app.launch(3, network="bridge")
        with app.clients() as clients:
            assert clients.sources() == {CLIENT}


def test_refusing_task_is_ejected_and_its_share_is_passed_on(site, app):
    node = site.nodes[2]
    app.launch(4)
    app.report(3, 5302, "tcp")
    with app.clients() as clients:
        assert set(clients.tasks()) == {app.tasks[0]}
        assert app.address not in node.sh("nft list set ip muster_return served")
        assert new_sources(site.client, app.address) == {CLIENT}


def test_static_vip_with_the_option_masquerades(site):
    entry, node = site.nodes[0], site.nodes[2]
    site.route_through(entry)
    site.servers.serve(node, 5400, "static")
    site.configure(entry, config=f'[[vip]]\nname = "db:80"\nbackends = ["{node.address}:5400"]\npolicy = "direct_return"\n')
    entry.reload()
    try:
        address = site.wait_for_backends("db", 1)
        wait_until(lambda: site.vip(entry, "db")["direct_return"]["reason"] == "static_vip", "the reason is reported")
        assert new_sources(site.client, address) == {entry.address}
    finally:
        site.configure(entry)
        entry.reload()


def test_network_policy_applies_to_the_clients_address():
    """The entry node's address is allowed, so masquerading without a check would let the client in."""
    with Site(2, DIRECT_RETURN, OVERLAY_CONFIG + '[policy]\nmode = "enforce"\n') as site:
        site.start()
        entry, node = site.nodes
        site.route_through(entry)
        node.wait_for_subnet("10.128.")
        for name, allow, expected in (("open", CLIENTS, ALLOWED), ("closed", "@nodes, 198.51.100.0/24", REFUSED)):
            app = App(site)
            task = Task(node, f"{app.name}.80", policy_labels(name, allow))
            with contextlib.ExitStack() as stack:
                stack.callback(task.remove)
                task.serve(80)
                task.call("ADD")
                app.report(node.number, 80, "tcp", [task.address], task.labels)
                app.wait_for_kernels()
                before = sent_packets(entry)
                assert [connect_tcp(site.client, app.address, 80) for _ in range(10)] == [expected] * 10
                assert sent_packets(entry) >= before + 10
                assert connect_tcp(entry, app.address, 80) == (REFUSED if expected == ALLOWED else ALLOWED)


def test_strict_conntrack_keeps_connections_and_resets_unknown_ones(site, app):
    def set_loose(value):
        for node in site.nodes:
            node.sysctl("net.netfilter.nf_conntrack_tcp_loose", value)

    app.launch(4)
    set_loose(0)
    try:
        with app.clients() as clients:
            app.launch(2, 3, 3)
            site.route_through(site.nodes[1])
            assert clients.broken() == []
        with Clients(site.client, app.address) as clients:
            clients.open(10, 0)
            for node in site.nodes:
                node.sh("conntrack -F")
            assert [error for _, error in clients.broken()] == ["reset"] * 10
    finally:
        set_loose(1)
