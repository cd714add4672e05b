#!/usr/bin/env python3
"""muster-cni follows the CNI specification and its conventions: cni_spec_test.py MUSTER-CNI CASE"""

import json
import os
import pathlib
import select
import socket
import subprocess
import sys
import time

from harness import LIMIT, mentions, require_ipv6, require_namespaces, require_programs, skip

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "support"))
from cni_node import BIND, NETWORK, Node, Plugin, call, enter_node, socket_in  # noqa: E402

PROGRAM = str(pathlib.Path(sys.argv[1]).resolve())
DUAL_STACK = {"cluster6": "fd01:b::/64", "subnet6": "fd01:b:0:0:5::/80"}
BLUE = {"name": "blue", "cluster": "10.200.0.0/16", "subnets": ["10.200.5.0/24"], "mtu": 1450,
        "cluster6": "fd01:e::/64", "subnet6": "fd01:e:0:0:5::/80"}


def shell(command, container=None):
    done = container.run(command) if container else subprocess.run(command, shell=True, capture_output=True, text=True)
    assert done.returncode == 0, (command, done.stderr)
    return done.stdout


def invoke(node, command, container, config=None, interface="eth0", args="", program=PROGRAM):
    """Runs the plugin as Podman does, and returns whether it succeeded and its output."""
    environment = {**node.plugin.environment(command, container, interface), "CNI_ARGS": args}
    text = json.dumps({**node.plugin.config, "cniVersion": "1.0.0", **(config or {})})
    done = subprocess.run([program], env=environment, input=text, capture_output=True, text=True, timeout=LIMIT)
    return done.returncode == 0, json.loads(done.stdout or "{}")


def add(node, container, config=None, **options):
    succeeded, result = invoke(node, "ADD", container, config, **options)
    assert succeeded, result
    return result


def addresses(result):
    return [ip["address"].split("/")[0] for ip in result["ips"]]


def assert_refused(node, config, *identifiers, **options):
    container = node.container()
    succeeded, error = invoke(node, "ADD", container, config, **options)
    assert not succeeded and mentions(error["msg"], *identifiers), error
    assert "eth0" not in shell("ip link", container)


def mapping(port, host_ip="", protocol="tcp"):
    return {"runtimeConfig": {"portMappings": [{"hostPort": port, "containerPort": 80, "protocol": protocol, "hostIP": host_ip}]}}


def family_of(address):
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def connects(server, address, port=80, client=None):
    """Returns true if a connection to the address arrives at port 80 of `server`, and false if it is refused."""
    with socket_in(server.path, family_of(address)) as listener, socket_in(client and client.path, family_of(address)) as caller:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("", 80))
        listener.listen()
        caller.settimeout(LIMIT / 3)
        try:
            caller.connect((address, port))
        except ConnectionRefusedError:
            return False
        return bool(select.select([listener], [], [], LIMIT / 3)[0])


def wait_for(condition, what):
    deadline = time.monotonic() + LIMIT / 2
    while not condition():
        assert time.monotonic() < deadline, what
        time.sleep(0.02)


def case_check(node):
    """CHECK fails for each kind of damage."""
    for in_container, damage in ((True, "ip -4 addr flush dev eth0"), (True, "ip -6 addr flush dev eth0"), (True, "ip route del default"),
                                 (True, "ip -6 route del default"), (True, "ip link set eth0 down"), (False, "ip link set {link} down"),
                                 (False, "ip route del {address}"), (False, "nft flush map ip muster_net tcp_ports")):
        container = node.container()
        config = mapping(8000 + len(node.containers))
        result = config["prevResult"] = add(node, container, config)
        wait_for(lambda: invoke(node, "CHECK", container, config)[0], "CHECK fails for an intact container")
        shell(damage.format(link=result["interfaces"][0]["name"], address=addresses(result)[0]), container if in_container else None)
        succeeded, error = invoke(node, "CHECK", container, config)
        assert not succeeded and error["code"] == 100, (damage, error)


def case_requests(node):
    """A requested address is granted or refused."""
    mesos = {"args": {"org.apache.mesos": {"network_info": {"ip_addresses": [{"ip_address": "9.0.5.77"}]}}}}
    assert addresses(add(node, node.container(), mesos))[0] == "9.0.5.77"
    assert addresses(add(node, node.container(), {"runtimeConfig": {"ips": ["fd01:b::5:0:900:54e/64"]}})) == ["9.0.5.78", "fd01:b::5:0:900:54e"]
    container = node.container()
    result = add(node, container, args="IgnoreUnknown=1;IP=9.0.5.79;MAC=02:11:22:33:44:55")
    assert addresses(result)[0] == "9.0.5.79" and result["interfaces"][1]["mac"] == "02:11:22:33:44:55", result
    assert "02:11:22:33:44:55" in shell("ip link show eth0", container) and connects(container, "9.0.5.79")
    for address in ("9.0.5.77", "9.0.5.1", "9.0.6.2", "fd01:b::5:0:0:7"):
        assert_refused(node, {"runtimeConfig": {"ips": [address]}}, address)
    assert_refused(node, None, "CNI_ARGS", args="MAC=ff:ff:ff:ff:ff:ff")


def case_chaining(node):
    """ADD extends the previous result, enables IPv6, and tolerates a later plugin that changes the MAC address."""
    previous = {"cniVersion": "1.0.0", "interfaces": [{"name": "lo"}], "ips": [{"interface": 0, "address": "127.0.0.1/8"}],
                "routes": [{"dst": "192.0.2.0/24"}], "dns": {"search": ["first.test"]}}
    container, client = node.container(), node.container()
    shell("sysctl -qw net.ipv6.conf.all.disable_ipv6=1", container)
    result = add(node, container, {"prevResult": previous})
    assert [result[key][0] for key in ("interfaces", "ips", "routes")] == [previous[key][0] for key in ("interfaces", "ips", "routes")], result
    assert [result["interfaces"][ip["interface"]]["name"] for ip in result["ips"]] == ["lo", "eth0", "eth0"], result
    assert result["dns"]["search"][0] == "first.test", result
    add(node, client)
    shell("ip link set eth0 address 02:11:22:33:44:66", container)
    for address in addresses(result)[1:]:
        assert connects(container, address, client=client), address


def case_host_ip(node):
    """A mapping applies to the addresses that it specifies, and overlapping mappings are refused."""
    v4, v6, single, neighbor = (node.container() for _ in range(4))
    add(node, v4, mapping(8080, "0.0.0.0"))
    assert connects(v4, "9.0.5.1", 8080) and not connects(v4, "fd01:b::5:0:0:1", 8080)
    add(node, v6, mapping(8080, "::"))
    assert connects(v6, "fd01:b::5:0:0:1", 8080)
    assert_refused(node, mapping(8080, "127.0.0.1"), "8080/tcp", "9.0.5.2")
    assert connects(v4, "127.0.0.1", 8080)
    link = add(node, single, mapping(8081, "127.0.0.1"))["interfaces"][0]["name"]
    assert_refused(node, mapping(8081), "127.0.0.1:8081/tcp")
    add(node, neighbor, mapping(8081, "9.0.5.1"))
    assert invoke(node, "DEL", neighbor)[0]
    shell(f"ip link del {link}")  # the container exits without a DEL
    add(node, neighbor, mapping(8081))
    assert connects(neighbor, "127.0.0.1", 8081)
    node.tell(NETWORK)
    assert_refused(node, mapping(8082, "::"), "8082/tcp", "subnet6")


def case_shared_ports(node):
    """Podman passes a container's ports to each network, and reserves them by listening."""
    container = node.container()
    blue = {**mapping(8082), "name": "blue"}
    add(node, container, mapping(8082))
    with socket.create_server(("", 8082)) as reservation:
        add(node, container, blue, interface="eth1")
        assert connects(container, "127.0.0.1", 8082) and invoke(node, "CHECK", container, blue, interface="eth1")[0]
        assert invoke(node, "DEL", container, mapping(8082))[0]
        assert connects(container, "127.0.0.1", 8082), "the remaining network does not serve the port"
        assert invoke(node, "DEL", container, blue, interface="eth1")[0]
        assert "8082" not in shell("nft list ruleset")
        assert_refused(node, mapping(8082), "8082/tcp")
        with subprocess.Popen(["sh", "-c", "echo; read line", "conmon", container.id], pass_fds=[reservation.fileno()],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as monitor:
            monitor.stdout.readline()
            add(node, container, mapping(8082))


def case_default_route(node):
    """eth0 has the default route in either order of attachment, and eth1 takes over without it."""
    client = node.container()
    add(node, client)
    for order in (("eth0", "eth1"), ("eth1", "eth0")):
        container = node.container()
        results = [add(node, container, {"name": "dcos" if name == "eth0" else "blue"}, interface=name) for name in order]
        for destination in ("192.0.2.1", "2001:db8::1"):
            assert "dev eth0" in shell(f"ip route get {destination}", container), order
        for address in addresses(results[0]) + addresses(results[1]):
            assert connects(container, address, client=client), (order, address)
        shell("ip link del eth0", container)
        assert "dev eth1" in shell("ip route get 192.0.2.1", container)


def case_udp_flows(node):
    """After a host port closes, a client that keeps sending reaches the next user of the port."""
    container, client = node.container(), node.container()
    add(node, client)
    add(node, container, mapping(5353, protocol="udp"))
    with socket_in(client.path, kind=socket.SOCK_DGRAM) as sender:
        def arrives(receiver):
            sender.sendto(b"?", ("9.0.5.1", 5353))
            return select.select([receiver], [], [], 0.1)[0]

        with socket_in(container.path, kind=socket.SOCK_DGRAM) as receiver:
            receiver.bind(("", 80))
            wait_for(lambda: arrives(receiver), "the container receives nothing")
        assert invoke(node, "DEL", container)[0]
        with socket.socket(type=socket.SOCK_DGRAM) as receiver:
            receiver.bind(("", 5353))
            wait_for(lambda: arrives(receiver), "the flow still goes to the container's address")


def case_dns(node):
    """The result has the node's search domains and options, a second server, and the configuration's `dns` section."""
    file = node.folder / "resolv.conf"
    file.write_text("nameserver 127.0.0.1\nnameserver 9.0.5.1\nnameserver 192.0.2.53\nsearch corp.test\noptions ndots:2 rotate\n")
    call("mount", bytes(file), b"/etc/resolv.conf", None, BIND, None)  # in the test's mount namespace
    node.tell({**NETWORK, "name_server": "9.0.5.1"})
    assert add(node, node.container())["dns"]["nameservers"] == ["9.0.5.1", "192.0.2.53"]
    node.tell({**NETWORK, "name_server": "9.0.5.1", "second_name_server": "9.0.6.1"})
    expected = {"nameservers": ["9.0.5.1", "9.0.6.1"], "search": ["corp.test"], "options": ["ndots:2", "timeout:1", "attempts:3"]}
    assert add(node, node.container(), {"cniVersion": "0.1.0"})["dns"] == expected
    assert add(node, node.container(), {"dns": {"search": ["own.test"]}})["dns"] == {**expected, "search": ["own.test"]}


def case_rollback(node):
    """Each version rebuilds the other's tables with all host ports, and deletes the other's containers."""
    released = released_plugin()
    node.tell({**NETWORK, **DUAL_STACK, "name_server": "9.0.5.1", "second_name_server": "9.0.6.1", "allow_from": ["10.0.0.0/8"]})
    containers = [node.container() for _ in range(3)]
    for i, program in enumerate((PROGRAM, released, PROGRAM)):
        add(node, containers[i], mapping(8080 + i, "0.0.0.0"), program=program)
        assert all(connects(containers[j], "9.0.5.1", 8080 + j) for j in range(i + 1))
    assert invoke(node, "CHECK", containers[1])[0]
    for container, program in zip(containers, (released, PROGRAM, released)):
        assert Plugin(program, node.plugin.config).call("DEL", container)[0] == 0
    assert not os.listdir(node.folder / "containers") and "elements" not in shell("nft list ruleset")


def released_plugin():
    if not os.environ.get("MUSTER_RELEASED"):
        skip("MUSTER_RELEASED is not set to the directory of released binaries")
    return os.path.join(os.environ["MUSTER_RELEASED"], "54002c6", "muster-cni")


def main():
    require_namespaces()
    require_ipv6()
    require_programs("ip", "nft", "nsenter", "sysctl")
    enter_node()
    with Node(PROGRAM) as node:
        node.tell({**NETWORK, **DUAL_STACK}, BLUE)
        globals()[f"case_{sys.argv[2]}"](node)


main()
