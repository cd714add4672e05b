"""muster-cni follows the CNI specification and its conventions."""

import json
import os
import select
import socket
import subprocess

import pytest

from testkit import mentions, run, wait_until
from testkit.cni import DUAL_STACK, NETWORK, PLUGIN, Plugin, connect, private_node
from testkit.skips import require_release

BLUE = {"name": "blue", "cluster": "10.200.0.0/16", "subnets": ["10.200.5.0/24"], "mtu": 1450,
        "cluster6": "fd01:e::/64", "subnet6": "fd01:e:0:0:5::/80"}
GATEWAY, GATEWAY6 = "9.0.5.1", "fd01:b::5:0:0:1"
CHECK_FAILED = 100  # error code


@pytest.fixture
def node():
    with private_node() as node:
        node.set_networks(DUAL_STACK, BLUE)
        yield node


def invoke(node, command, container, config=None, interface="eth0", args="", program=PLUGIN):
    """Runs the plugin as Podman does. Returns whether it succeeded, and its output."""
    environment = {**node.plugin.environment(command, container, interface), "CNI_ARGS": args}
    done = run(program, env=environment, input=json.dumps({**node.plugin.config, "cniVersion": "1.0.0", **(config or {})}))
    return done.returncode == 0, json.loads(done.stdout or "{}")


def succeed(node, command, container, config=None, **options):
    succeeded, output = invoke(node, command, container, config, **options)
    assert succeeded, output
    return output


def add(node, container, config=None, **options):
    return succeed(node, "ADD", container, config, **options)


def addresses(result):
    return [ip["address"].split("/")[0] for ip in result["ips"]]


def assert_refused(node, config, *identifiers, **options):
    container = node.container()
    succeeded, error = invoke(node, "ADD", container, config, **options)
    assert not succeeded and mentions(error["msg"], *identifiers), error
    assert "eth0" not in container.ip("link")


def mapping(port, host_ip="", protocol="tcp"):
    return {"runtimeConfig": {"portMappings": [{"hostPort": port, "containerPort": 80, "protocol": protocol, "hostIP": host_ip}]}}


DAMAGE = {  # whether the command runs in the container, and the command
    "ipv4_address_removed": (True, "ip -4 address flush dev eth0"),
    "ipv6_address_removed": (True, "ip -6 address flush dev eth0"),
    "ipv4_default_route_removed": (True, "ip route del default"),
    "ipv6_default_route_removed": (True, "ip -6 route del default"),
    "container_interface_down": (True, "ip link set eth0 down"),
    "node_interface_down": (False, "ip link set {link} down"),
    "node_route_removed": (False, "ip route del {address}"),
    "host_port_removed": (False, "nft flush map ip muster_net tcp_ports"),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_check_detects_damage(node, damage):
    container, config = node.container(), mapping(8000)
    result = config["prevResult"] = add(node, container, config)
    wait_until(lambda: invoke(node, "CHECK", container, config)[0], "CHECK passes for the intact container", interval=0.02)
    in_container, command = DAMAGE[damage]
    (container if in_container else node).sh(command.format(link=result["interfaces"][0]["name"], address=addresses(result)[0]))
    succeeded, error = invoke(node, "CHECK", container, config)
    assert not succeeded and error["code"] == CHECK_FAILED, error


# Requested addresses

def test_address_requested_by_mesos_is_granted_once(node):
    request = {"args": {"org.apache.mesos": {"network_info": {"ip_addresses": [{"ip_address": "9.0.5.77"}]}}}}
    assert addresses(add(node, node.container(), request))[0] == "9.0.5.77"
    assert_refused(node, {"runtimeConfig": {"ips": ["9.0.5.77"]}}, "9.0.5.77")


def test_requested_ipv6_address_determines_the_ipv4_address(node):
    result = add(node, node.container(), {"runtimeConfig": {"ips": ["fd01:b::5:0:900:54e/64"]}})
    assert addresses(result) == ["9.0.5.78", "fd01:b::5:0:900:54e"]


def test_ip_and_mac_address_in_cni_args_are_granted(node):
    container, mac = node.container(), "02:11:22:33:44:55"
    result = add(node, container, args=f"IgnoreUnknown=1;IP=9.0.5.79;MAC={mac}")
    assert addresses(result)[0] == "9.0.5.79" and result["interfaces"][1]["mac"] == mac
    assert mac in container.ip("link show eth0")
    assert connect(node, "9.0.5.79", 80, container)


@pytest.mark.parametrize("address", [GATEWAY, "9.0.6.2", "fd01:b::5:0:0:7"], ids=["gateway", "other_subnet", "ipv6_without_ipv4"])
def test_unavailable_address_is_refused(node, address):
    assert_refused(node, {"runtimeConfig": {"ips": [address]}}, address)


def test_broadcast_mac_address_is_refused(node):
    assert_refused(node, None, "CNI_ARGS", args="MAC=ff:ff:ff:ff:ff:ff")


# Plugin chains and several networks

def test_add_extends_the_previous_result(node):
    previous = {"cniVersion": "1.0.0", "interfaces": [{"name": "lo"}], "ips": [{"interface": 0, "address": "127.0.0.1/8"}],
                "routes": [{"dst": "192.0.2.0/24"}], "dns": {"search": ["first.test"]}}
    result = add(node, node.container(), {"prevResult": previous})
    for key in ("interfaces", "ips", "routes"):
        assert result[key][0] == previous[key][0]
    assert [result["interfaces"][ip["interface"]]["name"] for ip in result["ips"]] == ["lo", "eth0", "eth0"]
    assert result["dns"]["search"][0] == "first.test"


def test_add_enables_ipv6_and_tolerates_a_later_change_of_the_mac_address(node):
    container, client = node.container(), node.container()
    container.sysctl("net.ipv6.conf.all.disable_ipv6", 1)
    ipv4, ipv6 = addresses(add(node, container))
    add(node, client)
    container.ip("link set eth0 address 02:11:22:33:44:66")
    assert connect(client, ipv4, 80, container) and connect(client, ipv6, 80, container)


@pytest.mark.parametrize("order", [("eth0", "eth1"), ("eth1", "eth0")], ids="_then_".join)
def test_eth0_has_the_default_route_and_eth1_is_the_fallback(node, order):
    client, container = node.container(), node.container()
    add(node, client)
    results = [add(node, container, {"name": "dcos" if name == "eth0" else "blue"}, interface=name) for name in order]
    for destination in ("192.0.2.1", "2001:db8::1"):
        assert "dev eth0" in container.sh(f"ip route get {destination}")
    for address in addresses(results[0]) + addresses(results[1]):
        assert connect(client, address, 80, container), address
    container.ip("link del eth0")
    assert "dev eth1" in container.sh("ip route get 192.0.2.1")


# Host ports

def test_wildcard_host_ip_covers_only_its_address_family(node):
    ipv4, ipv6 = node.container(), node.container()
    add(node, ipv4, mapping(8080, "0.0.0.0"))
    assert connect(node, GATEWAY, 8080, ipv4) and not connect(node, GATEWAY6, 8080, ipv4)
    add(node, ipv6, mapping(8080, "::"))
    assert connect(node, GATEWAY6, 8080, ipv6)
    assert_refused(node, mapping(8080, "127.0.0.1"), "8080/tcp", "9.0.5.2")
    assert connect(node, "127.0.0.1", 8080, ipv4)


def test_specific_host_ip_blocks_only_overlapping_mappings_until_its_container_exits(node):
    owner, neighbor = node.container(), node.container()
    link = add(node, owner, mapping(8081, "127.0.0.1"))["interfaces"][0]["name"]
    assert_refused(node, mapping(8081), "127.0.0.1:8081/tcp")
    add(node, neighbor, mapping(8081, GATEWAY))
    succeed(node, "DEL", neighbor)
    node.ip(f"link del {link}")  # the container exits without a DEL
    add(node, neighbor, mapping(8081))
    assert connect(node, "127.0.0.1", 8081, neighbor)


def test_ipv6_host_ip_is_refused_on_an_ipv4_network(node):
    node.set_networks(NETWORK)
    assert_refused(node, mapping(8082, "::"), "8082/tcp", "subnet6")


def test_networks_of_one_container_share_a_host_port(node):
    """Podman passes a container's ports to each of its networks, and reserves them by listening."""
    container, blue = node.container(), {**mapping(8082), "name": "blue"}
    add(node, container, mapping(8082))
    with node.listen(8082):
        add(node, container, blue, interface="eth1")
        assert connect(node, "127.0.0.1", 8082, container)
        succeed(node, "CHECK", container, blue, interface="eth1")
        succeed(node, "DEL", container, mapping(8082))
        assert connect(node, "127.0.0.1", 8082, container), "the remaining network does not serve the port"
        succeed(node, "DEL", container, blue, interface="eth1")
        assert "8082" not in node.sh("nft list ruleset")


def test_port_that_conmon_reserves_for_the_container_is_granted(node):
    container = node.container()
    with node.listen(8082) as reservation:
        assert_refused(node, mapping(8082), "8082/tcp")
        with subprocess.Popen(["sh", "-c", "echo; read line", "conmon", container.id], pass_fds=[reservation.fileno()],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as conmon:
            conmon.stdout.readline()
            add(node, container, mapping(8082))


def test_udp_flow_reaches_the_node_after_the_host_port_closes(node):
    container, client = node.container(), node.container()
    add(node, client)
    add(node, container, mapping(5353, protocol="udp"))
    with client.open_socket(socket.SOCK_DGRAM) as sender:
        def wait_for_arrival(host, port):
            with host.open_socket(socket.SOCK_DGRAM) as receiver:
                receiver.bind(("", port))
                wait_until(lambda: sender.sendto(b"?", (GATEWAY, 5353)) and select.select([receiver], [], [], 0.1)[0],
                           f"the flow arrives at port {port}", timeout=45)

        wait_for_arrival(container, 80)
        succeed(node, "DEL", container)
        wait_for_arrival(node, 5353)


# DNS settings

@pytest.fixture
def resolv_conf(node):
    path = node.directory / "resolv.conf"
    path.write_text(f"nameserver 127.0.0.1\nnameserver {GATEWAY}\nnameserver 192.0.2.53\nsearch corp.test\noptions ndots:2 rotate\n")
    run("mount", "--bind", path, "/etc/resolv.conf", check=True)  # in the node's private mount namespace


def test_second_name_server_defaults_to_that_of_the_node(node, resolv_conf):
    node.set_networks({**NETWORK, "name_server": GATEWAY})
    assert add(node, node.container())["dns"]["nameservers"] == [GATEWAY, "192.0.2.53"]


def test_search_domains_and_options_come_from_the_node_unless_configured(node, resolv_conf):
    node.set_networks({**NETWORK, "name_server": GATEWAY, "second_name_server": "9.0.6.1"})
    expected = {"nameservers": [GATEWAY, "9.0.6.1"], "search": ["corp.test"], "options": ["ndots:2", "timeout:1", "attempts:3"]}
    assert add(node, node.container(), {"cniVersion": "0.1.0"})["dns"] == expected
    assert add(node, node.container(), {"dns": {"search": ["own.test"]}})["dns"] == {**expected, "search": ["own.test"]}


# Compatibility

def test_previous_release_shares_files_and_tables_with_this_one(node):
    """Each version rebuilds the other's tables with all host ports, and deletes the other's containers."""
    released = require_release() / "muster-cni"
    node.set_networks({**DUAL_STACK, "name_server": GATEWAY, "second_name_server": "9.0.6.1", "allow_from": ["10.0.0.0/8"]})
    containers = []
    for program in (PLUGIN, released, PLUGIN):
        containers.append(node.container())
        add(node, containers[-1], mapping(8079 + len(containers), "0.0.0.0"), program=program)
        assert all(connect(node, GATEWAY, port, container) for port, container in enumerate(containers, 8080))
    succeed(node, "CHECK", containers[1])
    for container, program in zip(containers, (released, PLUGIN, released)):
        Plugin(program, node.plugin.config).succeed("DEL", container)
    assert not os.listdir(node.directory / "containers")
    assert "elements" not in node.sh("nft list ruleset")
