"""muster-cni on one node without a daemon, run as the Mesos agent runs it."""

import os
import select
import socket
import subprocess

import pytest

from testkit import LIMIT, mentions, wait_until
from testkit.cni import DUAL_STACK, NETWORK, connect, host_link, private_node
from testkit.packets import udp_packet

NODE, NODE6, OUTSIDE, OUTSIDE6 = "10.0.0.1", "fd00::1", "10.0.0.2", "fd00::2"
GATEWAY = "9.0.5.1"
VERSIONS = ["0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0"]
# Error codes of the CNI specification.
INCOMPATIBLE_VERSION, UNKNOWN_CONTAINER, INVALID_ENVIRONMENT, INVALID_CONFIG, TRY_AGAIN = 1, 3, 4, 7, 11


@pytest.fixture
def node():
    with private_node(**DUAL_STACK) as node:
        yield node


@pytest.fixture
def outside(node):
    """Another machine on the node's network."""
    outside = node.container("outside")
    node.ip(f"link add eth0 up type veth peer name eth0 netns {outside.path}", f"address add {NODE}/24 dev eth0",
            f"address add {NODE6}/64 dev eth0 nodad")
    outside.ip(f"address add {OUTSIDE}/24 dev eth0", f"address add {OUTSIDE6}/64 dev eth0 nodad", "link set eth0 up", "link set lo up")
    return outside


def attach(node, ports=()):
    container = node.container()
    container.address = node.plugin.add(container, ports)
    return container


def detach_all(node, *containers):
    for container in containers:
        node.plugin.succeed("DEL", container)
    node.assert_clean()


@pytest.fixture
def pair(node):
    """Two containers, at 9.0.5.2 and 9.0.5.3. The first has the host ports 8080/tcp and 5353/udp."""
    containers = attach(node, [(8080, 80, "tcp"), (5353, 53, "udp")]), attach(node)
    assert [container.address for container in containers] == ["9.0.5.2", "9.0.5.3"]
    yield containers
    detach_all(node, *containers)


def assert_refused(plugin, container, *identifiers, code=None, ports=(), **options):
    """Asserts that ADD fails with this code and that the message contains the identifiers. Returns the message."""
    status, error, _ = plugin.call("ADD", container, ports, **options)
    assert status != 0, error
    assert error["msg"] and mentions(error["msg"], *identifiers), error
    assert code is None or error["code"] == code, error
    return error["msg"]


def udp_socket(host, port=0, timeout=LIMIT):
    created = host.open_socket(socket.SOCK_DGRAM, timeout=timeout)
    created.bind(("", port))
    return created


def udp_round_trip(client, server, port):
    """Sends a datagram to a port of the node. If it arrives, waits for a response and returns the source that the server saw."""
    client.sendto(b"?", (NODE, port))
    if not select.select([server], [], [], 0.1)[0]:
        return None
    payload, source = server.recvfrom(100)
    server.sendto(payload, source)
    return source[0] if select.select([client], [], [], 0.1)[0] and client.recvfrom(100) == (b"?", (NODE, port)) else None


# Traffic

@pytest.mark.parametrize("version", [{}, {"cniVersion": "0.3.1"}, {"cniVersion": "1.0.0"}], ids=str)
def test_result_has_the_format_that_mesos_reads(node, version):
    node.set_networks({**DUAL_STACK, "name_server": GATEWAY})
    result = node.plugin.with_config(**version).succeed("ADD", node.container())
    assert result["ip4"]["ip"] == "9.0.5.2/32"
    assert result["ip6"]["ip"] == "fd01:b::5:0:900:502/128"
    assert result["dns"]["nameservers"][0] == GATEWAY
    assert ("ips" in result) == bool(version)  # Mesos ignores this key


def test_containers_see_each_others_addresses(node):
    one, two = attach(node), attach(node)
    assert connect(two, "9.0.5.2", 80, one).source == "9.0.5.3"
    assert connect(two, "fd01:b::5:0:900:502", 80, one).source == "fd01:b::5:0:900:503"
    detach_all(node, one, two)


def test_node_connects_from_the_gateway_address(node):
    container = attach(node)
    assert connect(node, "9.0.5.2", 80, container).source == GATEWAY
    assert connect(node, "fd01:b::5:0:900:502", 80, container).source == "fd01:b::5:0:0:1"


def test_egress_is_masqueraded(node, outside):
    assert connect(attach(node), OUTSIDE, 80, outside).source == NODE


def test_segment_size_is_clamped_to_the_route_mtu(node, pair):
    one, two = pair
    node.ip(*(f"route change {container.address} dev {host_link(container.address)} src {GATEWAY} mtu 1000" for container in pair))
    assert connect(two, one.address, 80, one).segment_size <= 960


def test_forged_source_address_is_dropped(pair):
    one, two = pair
    two.ip("address add 9.0.5.77/32 dev eth0")
    with pytest.raises(TimeoutError):
        connect(two, one.address, 80, one, source="9.0.5.77", timeout=3)


def test_container_on_two_networks_is_reachable_at_both_addresses(node, outside):
    node.set_networks(DUAL_STACK, {"name": "blue", "cluster": "10.200.0.0/16", "subnets": ["10.200.5.0/24"], "mtu": 1450})
    dcos, blue = node.plugin, node.plugin.with_config(name="blue")
    both, in_dcos, in_blue = (node.container() for _ in range(3))
    for _ in range(2):  # the second round reuses the namespaces, with whatever DEL left in them
        addresses = [dcos.add(both, [(8080, 80, "tcp")])]
        clients = {dcos.add(in_dcos): in_dcos}
        addresses.append(blue.add(both, [(8081, 80, "tcp")], interface="eth1"))
        clients[blue.add(in_blue)] = in_blue
        for source, client in clients.items():
            assert [connect(client, address, 80, both).source for address in addresses] == [source, source]
        for port in (8080, 8081):
            assert connect(outside, NODE, port, both).source == OUTSIDE
        blue.succeed("DEL", both, interface="eth1")
        blue.succeed("DEL", in_blue)
        dcos.succeed("DEL", both)
        dcos.succeed("DEL", in_dcos)
    node.assert_clean()


# Host ports

def test_host_port_is_reachable_from_outside(outside, pair):
    assert connect(outside, NODE, 8080, pair[0]).source == OUTSIDE
    assert connect(outside, NODE6, 8080, pair[0]).source == OUTSIDE6
    with udp_socket(outside) as client, udp_socket(pair[0], 53) as server:
        assert wait_until(lambda: udp_round_trip(client, server, 5353), "the UDP host port responds") == OUTSIDE


def test_host_port_is_reachable_from_containers(outside, pair):
    one, two = pair
    assert connect(two, NODE, 8080, one).source == two.address
    assert connect(one, NODE, 8080, one).source == GATEWAY


def test_host_port_is_reachable_from_the_node(node, outside, pair):
    assert connect(node, "127.0.0.1", 8080, pair[0]).source == GATEWAY
    assert connect(node, NODE, 8080, pair[0]).source == NODE


def test_host_port_of_another_container_is_refused(node, outside, pair):
    assert_refused(node.plugin, node.container(), "8080/tcp", pair[0].address, ports=[(8080, 80, "tcp")])
    assert connect(outside, NODE, 8080, pair[0])


def test_replacement_gets_the_host_port_if_its_add_precedes_the_del(node, outside):
    ports = [(8082, 80, "tcp"), (8082, 80, "udp")]
    old, replacement = attach(node, ports), node.container()
    with node.plugin.start("ADD", replacement, ports) as adding:
        with pytest.raises(subprocess.TimeoutExpired):
            adding.wait(0.5)  # Mesos calls DEL about this long after the ADD
        assert connect(outside, NODE, 8082, old)
        node.plugin.succeed("DEL", old, ports)
        assert adding.wait(LIMIT) == 0, adding.stdout.read()
    assert connect(outside, NODE, 8082, replacement)
    detach_all(node, replacement)


def test_host_port_is_refused_only_while_a_process_listens_on_it(node):
    with node.listen(8082) as listener:
        assert_refused(node.plugin, node.container(), "8082/tcp", ports=[(8082, 80, "tcp")])
        with socket.create_connection(("127.0.0.1", 8082)):
            listener.accept()[0].close()  # leaves a connection in TIME_WAIT on the port
    attach(node, [(8082, 80, "tcp")])


def test_next_add_restores_host_ports_after_a_flush(node, outside, pair):
    node.sh("nft flush ruleset")
    assert connect(outside, NODE, 8080, pair[0]) is None
    third = attach(node, [(8081, 80, "tcp")])
    assert connect(outside, NODE, 8080, pair[0]).source == OUTSIDE
    node.plugin.succeed("DEL", third)


def test_container_cannot_reach_the_loopback_address_of_the_node(node, pair):
    # The kernel never sends such a packet through eth0 by itself.
    frame = bytes.fromhex("026d75737472" "026d09000502" "0800") + udp_packet(pair[0].address, "127.0.0.1", 9999, b"!")
    with udp_socket(node, 9999, timeout=1) as receiver, pair[0].open_socket(socket.SOCK_RAW, socket.AF_PACKET) as link:
        link.bind(("eth0", 0))
        link.send(frame)
        with pytest.raises(TimeoutError):
            receiver.recv(10)

        node.sh("nft flush chain ip muster_net from_container")
        link.send(frame)
        assert receiver.recv(10) == b"!", "the packet must arrive without the rule, or this case proves nothing"


def test_host_port_of_a_dead_container_is_reused_and_survives_its_late_del(node, outside):
    ports = [(8082, 80, "tcp")]
    dead = attach(node, ports)
    dead.ip("link del eth0")  # the kernel's own cleanup has no time limit
    dead.remove()
    node.wait_for_no_links()
    successor = attach(node, ports)
    node.plugin.succeed("DEL", dead, ports)
    assert connect(outside, NODE, 8082, successor).source == OUTSIDE
    detach_all(node, successor)


def test_existing_udp_flows_reach_the_next_owner_of_a_host_port(node, outside, pair):
    ports = [(5354, 53, "udp")]

    def send_without_response(client):
        for _ in range(4):
            client.sendto(b"?", (NODE, 5354))
            assert not select.select([client], [], [], 0.1)[0]

    with udp_socket(outside) as before_any_owner, udp_socket(outside) as of_dead_owner:
        send_without_response(before_any_owner)
        dead = attach(node, ports)
        send_without_response(of_dead_owner)
        before_any_owner.sendto(b"?", (NODE, 5354))
        dead.remove()
        successor = node.container()
        wait_until(lambda: node.plugin.call("ADD", successor, ports).status == 0, "the dead container's port is free")
        with udp_socket(successor, 53) as server:
            for client in (before_any_owner, of_dead_owner):
                assert wait_until(lambda: udp_round_trip(client, server, 5354), "the flow reaches the new container", timeout=30) == OUTSIDE
    for container in (dead, successor):
        node.plugin.succeed("DEL", container)


def test_udp_flows_are_deleted_before_the_address_is_free(node, outside):
    container = attach(node)
    with udp_socket(outside, 53) as server, udp_socket(container) as client:
        client.sendto(b"?", (OUTSIDE, 53))
        server.recv(1)
        assert container.address in node.sh("conntrack -L -p udp")
        detach_all(node, container)
        assert container.address not in node.sh("conntrack -L -p udp")


def test_port_mappings_of_podman_and_containerd_are_applied(node):
    node.set_networks(NETWORK)
    mappings = [{"hostPort": 8080, "containerPort": 80, "protocol": "tcp", "hostIP": ""},
                {"hostPort": 8081, "containerPort": 80, "protocol": "tcp", "hostIP": "127.0.0.1"}]
    container = node.container()
    node.plugin.with_config(cniVersion="0.4.0", runtimeConfig={"portMappings": mappings}).succeed("ADD", container)
    assert connect(node, GATEWAY, 8080, container) and connect(node, "127.0.0.1", 8081, container)
    assert connect(node, GATEWAY, 8081, container) is None


def test_host_ports_from_before_a_reboot_stay_closed(node):
    record = node.directory / "containers/mu09000502"
    old = attach(node, [(8080, 80, "tcp")])
    stale_record = record.read_text()
    detach_all(node, old)
    for cursor in node.directory.glob("last-*"):
        cursor.unlink()

    new = node.container()
    for address in ("9.0.5.2", "9.0.5.3"):  # first with the address of the stale record, then with another
        record.write_text(stale_record)
        node.sh("nft flush ruleset")
        assert node.plugin.add(new) == address
        for family in ("ip", "ip6"):
            assert "elements" not in node.sh(f"nft list map {family} muster_net tcp_ports; nft list set {family} muster_net itself")
        node.plugin.succeed("DEL", new)
        record.unlink(missing_ok=True)
    node.assert_clean()


# Errors

def test_invalid_namespaces_are_refused_with_distinct_messages(node):
    container = node.container()
    assert_refused(node.plugin, container, "No such file", code=UNKNOWN_CONTAINER, sandbox=container.path + "-gone")
    regular_file, own_namespace = (assert_refused(node.plugin, container, code=UNKNOWN_CONTAINER, sandbox=path).replace(path, "")
                                   for path in (str(node.directory / "node.json"), "/proc/self/ns/net"))
    assert regular_file != own_namespace


INVALID_REQUESTS = {  # changes to the configuration, options of the call, error code, identifiers in the message
    "interface_name": ({}, {"interface": "eth0/1"}, INVALID_ENVIRONMENT, ["CNI_IFNAME"]),
    "version": ({"cniVersion": "2.0.0"}, {}, INCOMPATIBLE_VERSION, ["2.0.0", ", ".join(VERSIONS)]),
    "network": ({"name": "blue"}, {}, INVALID_CONFIG, ["blue", "dcos"]),
    "host_port": ({}, {"ports": [(0, 80, "tcp")]}, INVALID_CONFIG, ["port_mappings[0].host_port"]),
    "protocol": ({}, {"ports": [(1, 80, "sctp")]}, INVALID_CONFIG, ["port_mappings[0].protocol", "tcp", "udp"]),
}


@pytest.mark.parametrize("defect", INVALID_REQUESTS)
def test_invalid_request_is_refused_and_leaves_the_container_usable(node, defect):
    changes, options, code, identifiers = INVALID_REQUESTS[defect]
    container = node.container()
    assert_refused(node.plugin.with_config(**changes), container, *identifiers, code=code, **options)
    node.plugin.add(container)
    detach_all(node, container)


def test_second_add_for_an_interface_is_refused(node):
    container = attach(node)
    assert_refused(node.plugin, container, "eth0")
    detach_all(node, container)


def test_add_is_refused_while_all_subnets_are_full(node):
    node.set_networks({**NETWORK, "subnets": ["9.0.5.0/29", "9.0.6.0/29"]})
    containers = [attach(node) for _ in range(10)]
    assert sorted(one.address for one in containers) == [f"9.0.{subnet}.{host}" for subnet in (5, 6) for host in range(2, 7)]
    late = node.container()
    assert_refused(node.plugin, late, 10, "dcos", code=TRY_AGAIN)
    node.plugin.succeed("DEL", containers[4])
    assert node.plugin.add(late) == containers[4].address
    detach_all(node, *containers, late)


def test_add_is_refused_without_a_usable_node_file(node):
    container, node_file = node.container(), node.directory / "node.json"
    node_file.write_text(node_file.read_text()[:40])
    assert_refused(node.plugin, container, "node.json", "JSON", code=TRY_AGAIN)
    node.set_networks({**NETWORK, "subnets": []})
    assert_refused(node.plugin, container, "subnet", "dcos", code=TRY_AGAIN)
    node_file.unlink()
    assert_refused(node.plugin, container, "node.json", "No such file", "[network.dcos]", code=TRY_AGAIN)


def test_del_needs_no_node_file_namespace_or_supported_version_and_is_idempotent(node):
    first, second = attach(node), attach(node)
    (node.directory / "node.json").unlink()
    node.plugin.with_config(cniVersion="2.0.0").succeed("DEL", first, sandbox="")
    for container in (first, second, node.container()):
        for sandbox in ("", "/gone", container.path):
            node.plugin.succeed("DEL", container, sandbox=sandbox)
    node.assert_clean()
    assert "eth0" not in first.ip("link")


def test_container_can_be_attached_again_immediately(node):
    node.set_networks(NETWORK)
    container = node.container()
    for _ in range(6):  # as `podman network reload` does
        node.plugin.add(container)
        node.plugin.succeed("DEL", container)
    assert not os.listdir(node.directory / "containers")


# Versions of the specification

def add_with_version(node, version):
    node.set_networks(NETWORK)
    plugin, container = node.plugin.with_config(cniVersion=version), node.container()
    assert version in plugin.succeed("VERSION", container)["supportedVersions"]
    result = plugin.succeed("ADD", container)
    assert result["cniVersion"] == version
    return plugin, container, result


@pytest.mark.parametrize("version", VERSIONS[:2])
def test_result_format_before_version_0_3(node, version):
    _, _, result = add_with_version(node, version)
    assert result["ip4"]["gateway"] == GATEWAY


@pytest.mark.parametrize("version", VERSIONS[2:])
def test_result_format_and_check_since_version_0_3(node, version):
    plugin, container, result = add_with_version(node, version)
    address = result["ips"][0]
    assert ("version" in address) == (version < "1")
    assert result["interfaces"][address["interface"]]["sandbox"] == container.path

    intact = plugin.with_config(prevResult=result)
    intact.succeed("CHECK", container)
    changed = plugin.with_config(prevResult={**result, "ips": [{**address, "address": "9.0.5.200/32"}]})
    assert changed.call("CHECK", container).status != 0
    changed.succeed("DEL", container)
    assert intact.call("CHECK", container).status != 0
