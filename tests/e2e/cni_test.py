"""muster-cni on one node, run as the Mesos agent runs it, without a daemon: cni_test.py MUSTER-CNI CASE [SIZE]"""

import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

from harness import LIMIT, mentions, require_ipv6, require_namespaces, require_programs

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "support"))
from cni_node import Node, NETWORK, enter_node  # noqa: E402

PROGRAM = str(pathlib.Path(sys.argv[1]).resolve())
SERVER = """
import os, socket, sys, threading
def tcp(family, port):
    s = socket.create_server(("", port), family=family, dualstack_ipv6=False) if family == socket.AF_INET else \
        socket.create_server(("::", port), family=family)
    os.write(1, b"ready\\n")  # whole, whoever else writes
    while True:
        c, who = s.accept()
        c.sendall(f"{who[0]} {c.getsockopt(6, 2)}".encode())
        c.close()
def udp(port):
    s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    s.bind(("", port))
    os.write(1, b"ready\\n")  # whole, whoever else writes
    while True:
        _, who = s.recvfrom(100)
        s.sendto(who[0].encode(), who)
for f, a in ((tcp, (socket.AF_INET, 80)), (tcp, (socket.AF_INET6, 80)), (udp, (53,))):
    threading.Thread(target=f, args=a).start()
"""
CLIENT = """
import socket, sys
address, port, kind = sys.argv[1], int(sys.argv[2]), sys.argv[3]
s = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
s.settimeout(float(sys.argv[4]))
if len(sys.argv) > 5: s.bind((sys.argv[5], 0))
s.connect((address, port))
if kind == "udp": s.send(b"?")
print(s.recv(100).decode())
"""


# Keeps sending from one port until somebody answers.
STUBBORN = """
import socket, sys, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.settimeout(0.1)
s.connect((sys.argv[1], int(sys.argv[2])))
for i in range(1200):
    try:
        s.send(b"?")
        print(s.recv(100).decode(), flush=True)
        break
    except socket.timeout:
        pass
    except OSError:  # as ICMP has said of the packet before
        time.sleep(0.1)
    if i == 3: print("nobody", flush=True)
"""


# A datagram to 127.0.0.1:9999 that leaves by eth0, which a kernel by itself never sends.
FORGED = """
import socket, struct
header = struct.pack("!BBHHHBBH4s4s", 69, 0, 29, 1, 0, 64, 17, 0, socket.inet_aton("9.0.5.2"), socket.inet_aton("127.0.0.1"))
total = sum(struct.unpack("!10H", header))
header = header[:10] + struct.pack("!H", 65535 - (total % 65535)) + header[12:]
link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
link.bind(("eth0", 0))
link.send(bytes.fromhex("026d75737472026d090005020800") + header + struct.pack("!HHHH", 1, 9999, 9, 0) + b"!")
"""


def ask(place, address, port=80, kind="tcp", source=None, timeout=30):
    """What the server at `address` said: who it thinks has called, and for tcp its segment size; None: no answer."""
    command = [sys.executable, "-c", CLIENT, address, str(port), kind, str(timeout), *([source] if source else [])]
    if place is not None:
        command = ["nsenter", f"--net={place.path}", *command]
    done = subprocess.run(command, capture_output=True, text=True)
    return done.stdout.split() or None


@contextlib.contextmanager
def server(place):
    process = place.start(sys.executable, "-c", SERVER, stdout=subprocess.PIPE, text=True)
    try:
        for _ in range(3):
            assert process.stdout.readline() == "ready\n"
        yield
    finally:
        process.kill()
        process.communicate()


def shell(command):
    return subprocess.run(command, shell=True, check=True, capture_output=True, text=True).stdout


def refused(node, container, *identifiers, code=None, ports=(), **options):
    """Asserts that ADD fails with this code and that the message contains the identifiers. Returns the message."""
    status, said, _ = node.plugin.call("ADD", container, ports, **options)
    assert status != 0, said
    assert said["msg"] and mentions(said["msg"], *identifiers), (identifiers, said)
    assert code is None or said["code"] == code, said
    return said["msg"]


def eventually(holds, otherwise):
    deadline = time.monotonic() + LIMIT
    while not holds():
        assert time.monotonic() < deadline, otherwise
        time.sleep(0.02)


def nothing_left(node):
    """No interface, no file, no host port."""
    eventually(lambda: not [name for name in os.listdir("/sys/class/net") if name.startswith("mu")], "interfaces are left")
    files = os.listdir(node.folder / "containers")
    assert not files, files
    for family in ("ip", "ip6"):
        table = json.loads(shell(f"nft -j list table {family} muster_net 2>/dev/null || echo '{{\"nftables\": []}}'"))
        for entry in table["nftables"]:
            kept = entry.get("map") or entry.get("set") or {}
            assert not kept.get("elem"), kept


def case_traffic():
    """Containers, the node and the world beyond reach each other, and nobody lies about who calls."""
    with Node(PROGRAM, cluster6="fd01:b::/64", subnet6="fd01:b:0:0:5::/80", name_server="9.0.5.1") as node:
        outside = node.container("outside")
        shell(f"ip link add eth0 type veth peer name eth0 netns {outside.path}")
        shell("ip addr add 10.0.0.1/24 dev eth0; ip link set eth0 up")
        assert outside.run("ip addr add 10.0.0.2/24 dev eth0; ip link set eth0 up; ip link set lo up").returncode == 0
        one, two = node.container(), node.container()
        status, said, _ = node.plugin.call("ADD", one)
        assert status == 0, said
        assert said["ip4"]["ip"] == "9.0.5.2/32" and said["ip6"]["ip"] == "fd01:b::5:0:900:502/128", said
        assert said["dns"]["nameservers"][0] == "9.0.5.1", said
        assert "ips" not in said, said  # Mesos would read no address at all
        assert node.plugin.add(two) == "9.0.5.3"
        with server(one), server(outside):
            assert ask(two, "9.0.5.2")[0] == "9.0.5.3"
            assert ask(two, "fd01:b::5:0:900:502")[0] == "fd01:b::5:0:900:503"
            assert ask(None, "9.0.5.2")[0] == "9.0.5.1"
            assert ask(None, "fd01:b::5:0:900:502")[0] == "fd01:b::5:0:0:1"
            assert ask(two, "10.0.0.2")[0] == "10.0.0.1"  # the world does not know the cluster's addresses
            # A path with a smaller MTU: who sends is told before the first octet.
            shell("ip route change 9.0.5.3 dev mu09000503 src 9.0.5.1 mtu 1000")
            shell("ip route change 9.0.5.2 dev mu09000502 src 9.0.5.1 mtu 1000")
            assert int(ask(two, "9.0.5.2")[1]) <= 960
            assert two.run("ip addr add 9.0.5.77/32 dev eth0").returncode == 0
            assert ask(two, "9.0.5.2", source="9.0.5.77", timeout=3) is None, "a packet with a forged source address was delivered"
        for container in (one, two):
            assert node.plugin.call("DEL", container)[0] == 0
        nothing_left(node)


def case_ports():
    """Host ports lead into containers, wherever they are dialled, and each into one."""
    with Node(PROGRAM, cluster6="fd01:b::/64", subnet6="fd01:b:0:0:5::/80") as node:
        outside = node.container("outside")
        shell(f"ip link add eth0 type veth peer name eth0 netns {outside.path}")
        shell("ip addr add 10.0.0.1/24 dev eth0; ip -6 addr add fd00::1/64 dev eth0 nodad; ip link set eth0 up")
        assert outside.run("ip addr add 10.0.0.2/24 dev eth0; ip -6 addr add fd00::2/64 dev eth0 nodad;"
                           "ip link set eth0 up").returncode == 0
        one, two, three = (node.container() for _ in range(3))
        ports = [(8080, 80, "tcp"), (5353, 53, "udp")]
        node.plugin.add(one, ports)
        node.plugin.add(two)
        with server(one):
            assert ask(outside, "10.0.0.1", 8080)[0] == "10.0.0.2"
            assert ask(outside, "fd00::1", 8080)[0] == "fd00::2"
            assert ask(outside, "10.0.0.1", 5353, "udp")[0] == "10.0.0.2"
            assert ask(two, "10.0.0.1", 8080)[0] == "9.0.5.3"
            assert ask(one, "10.0.0.1", 8080)[0] == "9.0.5.1", "a container does not reach itself"
            assert ask(None, "127.0.0.1", 8080)[0] == "9.0.5.1"
            assert ask(None, "10.0.0.1", 8080)[0] == "10.0.0.1"
            refused(node, three, "8080/tcp", "9.0.5.2", ports=[(8080, 80, "tcp")])
            # Somebody flushes all rules: the next container brings back those of the others, too.
            shell("nft flush ruleset")
            assert ask(outside, "10.0.0.1", 8080, timeout=3) is None
            node.plugin.add(three, [(8081, 80, "tcp")])
            assert ask(outside, "10.0.0.1", 8080)[0] == "10.0.0.2"
            # Loopback is open for answers only, and that by a rule.
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
                own.bind(("127.0.0.1", 9999))
                own.settimeout(1)
                for open_to_all in (False, True):
                    if open_to_all:
                        shell("nft flush chain ip muster_net from_container")
                    assert one.start(sys.executable, "-c", FORGED).wait() == 0
                    try:
                        assert own.recv(10) == b"!" and open_to_all, "a container reaches the node's loopback"
                    except socket.timeout:
                        assert not open_to_all, "this test sees nothing"
        listening = socket.create_server(("", 8082))
        refused(node, node.container(), "8082/tcp", ports=[(8082, 80, "tcp")])
        client = socket.create_connection(("127.0.0.1", 8082))
        accepted = listening.accept()[0]
        listening.close()
        accepted.close()
        client.close()  # what is left of it in the kernel does not hold the port
        four = node.container()
        link = "mu" + bytes(map(int, node.plugin.add(four, [(8082, 80, "tcp")]).split("."))).hex()
        # A container that ended without a DEL: its port, and all that it left, is free for others.
        four.end()
        eventually(lambda: not os.path.exists(f"/sys/class/net/{link}"), "the kernel has not ended the container")
        five = node.container()
        node.plugin.add(five, [(8082, 80, "tcp")])
        assert node.plugin.call("DEL", four, [(8082, 80, "tcp")])[0] == 0
        with server(five):
            assert ask(outside, "10.0.0.1", 8082)[0] == "10.0.0.2", "DEL took another container's port"
        # Clients that call before the container is there, or one that has gone, are heard by the next.
        def stubborn():
            calling = outside.start(sys.executable, "-c", STUBBORN, "10.0.0.1", "5354", stdout=subprocess.PIPE, text=True)
            assert calling.stdout.readline() == "nobody\n"
            return calling

        calling = [stubborn()]
        six = node.container()
        node.plugin.add(six, [(5354, 53, "udp")])
        calling.append(stubborn())  # nobody listens in it
        six.end()
        seven = node.container()
        eventually(lambda: node.plugin.call("ADD", seven, [(5354, 53, "udp")])[0] == 0, "the port of a dead container stays taken")
        with server(seven):
            for process in calling:
                assert process.communicate(timeout=30)[0] == "10.0.0.2\n", "a client that has sent before is not heard"
        for container in (one, two, three, five, six, seven):
            assert node.plugin.call("DEL", container)[0] == 0
        nothing_left(node)


def case_several():
    """A container of two networks is reached at both of its addresses, by whomever."""
    with Node(PROGRAM, cluster6="fd01:b::/64", subnet6="fd01:b:0:0:5::/80") as node:
        node.tell({**NETWORK, "cluster6": "fd01:b::/64", "subnet6": "fd01:b:0:0:5::/80"},
                  {"name": "blue", "cluster": "10.200.0.0/16", "subnets": ["10.200.5.0/24"], "mtu": 1450})
        outside = node.container("outside")
        shell(f"ip link add eth0 type veth peer name eth0 netns {outside.path}")
        shell("ip addr add 10.0.0.1/24 dev eth0; ip link set eth0 up")
        assert outside.run("ip addr add 10.0.0.2/24 dev eth0; ip link set eth0 up").returncode == 0
        both, one, two = (node.container() for _ in range(3))
        dcos = node.plugin.config
        blue = {**dcos, "name": "blue"}
        for _ in range(2):
            node.plugin.config = dcos
            addresses = [node.plugin.add(both, [(8080, 80, "tcp")])]
            callers = [node.plugin.add(one)]
            node.plugin.config = blue
            addresses.append(node.plugin.add(both, [(8081, 80, "tcp")], interface="eth1"))
            callers.append(node.plugin.add(two))
            with server(both):
                for caller, own in zip((one, two), callers):
                    assert [ask(caller, address)[0] for address in addresses] == [own, own], both.run("ip rule; ip route").stdout
                for port in (8080, 8081):
                    assert ask(outside, "10.0.0.1", port)[0] == "10.0.0.2", f"host port {port} is not answered"
            for container, interface in ((both, "eth1"), (two, "eth0")):
                assert node.plugin.call("DEL", container, interface=interface)[0] == 0
            node.plugin.config = dcos
            for container in (both, one):
                assert node.plugin.call("DEL", container)[0] == 0
        nothing_left(node)


def case_boot():
    """The node has booted: files are left of containers that are gone, and their ports stay closed."""
    with Node(PROGRAM, cluster6="fd01:b::/64", subnet6="fd01:b:0:0:5::/80") as node:
        old, new = node.container(), node.container()
        node.plugin.add(old, [(8080, 80, "tcp")])
        kept = (node.folder / "containers/mu09000502").read_text()
        assert node.plugin.call("DEL", old)[0] == 0
        nothing_left(node)
        (node.folder / "containers/mu09000502").write_text(kept)
        for path in node.folder.glob("last-*"):
            path.unlink()
        shell("nft flush ruleset")
        for address in ("9.0.5.2", "9.0.5.3"):  # the first has the address of the one that is gone
            (node.folder / "containers/mu09000502").write_text(kept)
            shell("nft flush ruleset")
            assert node.plugin.add(new) == address
            for name in ("tcp_ports", "itself"):
                for family in ("ip", "ip6"):
                    said = shell(f"nft list set {family} muster_net {name} 2>/dev/null || nft list map {family} muster_net {name}")
                    assert "elements" not in said, f"a port of a container is open that is gone: {said}"
            assert node.plugin.call("DEL", new)[0] == 0
            (node.folder / "containers/mu09000502").unlink(missing_ok=True)
        nothing_left(node)


def case_refusals():
    """What cannot be is refused with its cause; what can be is done, whatever else is broken."""
    with Node(PROGRAM, subnets=["9.0.5.0/29", "9.0.6.0/29"]) as node:
        one = node.container()
        refused(node, one, "No such file", code=3, sandbox=one.path + "-gone")
        reasons = {refused(node, one, code=3, sandbox=path).replace(path, "") for path in (str(node.folder / "node.json"), "/proc/self/ns/net")}
        assert len(reasons) == 2, f"a regular file and the node's own namespace need distinct messages: {reasons}"
        refused(node, one, "CNI_IFNAME", code=4, interface="eth0/1")
        config = node.plugin.config
        node.plugin.config = {**config, "cniVersion": "2.0.0"}
        refused(node, one, "2.0.0", "0.1.0, 0.2.0, 0.3.0, 0.3.1, 0.4.0, 1.0.0", code=1)
        node.plugin.config = {**config, "name": "blue"}
        refused(node, one, "blue", "dcos", code=7)
        node.plugin.config = config
        refused(node, one, "port_mappings[0].host_port", code=7, ports=[(0, 80, "tcp")])
        refused(node, one, "port_mappings[0].protocol", "tcp", "udp", code=7, ports=[(1, 80, "sctp")])

        addresses = [node.plugin.add(one)]
        refused(node, one, "eth0")
        others = [node.container() for _ in range(9)]
        addresses += [node.plugin.add(other) for other in others]
        assert sorted(addresses) == [f"9.0.{net}.{last}" for net in (5, 6) for last in range(2, 7)], addresses
        late = node.container()
        refused(node, late, 10, "dcos", code=11)
        assert node.plugin.call("DEL", others[3])[0] == 0
        assert node.plugin.add(late) == addresses[4]

        # The daemon's file: none, broken, of a network without a subnet.
        told = (node.folder / "node.json").read_text()
        (node.folder / "node.json").write_text(told[:40])
        refused(node, others[3], "node.json", "JSON", code=11)
        node.tell({**NETWORK, "subnets": []})
        refused(node, others[3], "subnet", "dcos", code=11)
        (node.folder / "node.json").unlink()
        refused(node, others[3], "node.json", "No such file", "[network.dcos]", code=11)

        # And DEL needs none of it, nor its own configuration, nor the namespace, nor that anything is there.
        node.plugin.config = {**config, "cniVersion": "2.0.0"}
        assert node.plugin.call("DEL", one, sandbox="")[0] == 0
        node.plugin.config = config
        for container in (one, *others, late):
            for sandbox in ("", "/gone", container.path):
                status, said, _ = node.plugin.call("DEL", container, sandbox=sandbox)
                assert status == 0, said
        nothing_left(node)
        assert one.run("ip link show eth0").returncode != 0
        for _ in range(5):  # at once again, as `podman network reload` does
            node.tell(NETWORK)
            node.plugin.add(one)
            assert node.plugin.call("DEL", one)[0] == 0


def case_versions():
    """Each version of CNI is answered in its own form; CHECK sees what has changed."""
    with Node(PROGRAM) as node:
        config = node.plugin.config
        for version in ("0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0"):
            node.plugin.config = {**config, "cniVersion": version}
            container = node.container()
            status, said, _ = node.plugin.call("VERSION", container)
            assert status == 0 and version in said["supportedVersions"], said
            status, said, _ = node.plugin.call("ADD", container)
            assert status == 0 and said["cniVersion"] == version, said
            if version < "0.3":
                assert said["ip4"]["gateway"] == "9.0.5.1", said
                continue
            address = said["ips"][0]
            assert ("version" in address) == (version < "1"), said
            assert said["interfaces"][address["interface"]]["sandbox"] == container.path, said
            node.plugin.config["prevResult"] = said
            status, words, _ = node.plugin.call("CHECK", container)
            assert status == 0, words
            said["ips"][0]["address"] = "9.0.5.200/32"
            assert node.plugin.call("CHECK", container)[0] != 0
            assert node.plugin.call("DEL", container)[0] == 0
            assert node.plugin.call("CHECK", container)[0] != 0
        # What Podman and containerd say of host ports.
        node.plugin.config = {**config, "cniVersion": "0.4.0", "runtimeConfig": {
            "portMappings": [{"hostPort": 8080, "containerPort": 80, "protocol": "tcp", "hostIP": ""},
                             {"hostPort": 8081, "containerPort": 80, "protocol": "tcp", "hostIP": "127.0.0.1"}]}}
        container = node.container()
        assert node.plugin.call("ADD", container)[0] == 0
        with server(container):
            assert ask(None, "9.0.5.1", 8080) and ask(None, "127.0.0.1", 8081)
            assert ask(None, "9.0.5.1", 8081, timeout=3) is None


def case_storm(size):
    """Containers that start at once: all run, and no address is given twice."""
    with Node(PROGRAM, subnets=["9.0.5.0/24", "9.0.6.0/24"]) as node:
        containers = [node.container() for _ in range(size)]
        begin = time.perf_counter()
        started = [node.plugin.start("ADD", container, [(20000 + i, 80, "tcp")]) for i, container in enumerate(containers)]
        answers = [process.communicate()[0] for process in started]
        took = time.perf_counter() - begin
        assert all(process.returncode == 0 for process in started), [a for a in answers if "msg" in a][:3]
        addresses = {json.loads(answer)["ip4"]["ip"] for answer in answers}
        assert len(addresses) == size, "an address was given twice"
        with server(containers[-1]):
            assert ask(containers[0], json.loads(answers[-1])["ip4"]["ip"].split("/")[0])
            assert ask(containers[1], "9.0.5.1", 20000 + size - 1)
        print(f"{size} at once: {took:.2f} s")
        for process in [node.plugin.start("DEL", container) for container in containers]:
            process.communicate()
            assert process.returncode == 0
        nothing_left(node)


def case_kills(size):
    """Plugins, and whole containers, are killed at random instants: no address leaks, and none is given twice."""
    seed = int(os.environ.get("MUSTER_SEED", time.time_ns() % 1_000_000))
    print(f"MUSTER_SEED={seed}")
    workers = 8
    alive, lock, failures, kills = {}, threading.Lock(), [], [0]

    def kill_at(process, when):
        time.sleep(when)
        if process.poll() is None:
            kills[0] += 1
            process.send_signal(signal.SIGKILL)

    def live(node, worker):
        rng = random.Random(seed * workers + worker)
        usual = 0.05
        container = None
        for i in range(size // workers):
            # Namespaces take the kernel longer than all else: that of a container that ended well has the next one.
            container = container or node.container(f"w{worker}-{i}")
            container.id = f"w{worker}-{i}"
            # Nobody waits until the kernel has ended a dead container: its port is not asked for at once.
            ports = [(20000 + 1000 * worker + i % 1000, 80, "tcp")] if rng.random() < 0.5 else []
            begin = time.perf_counter()
            process = node.plugin.start("ADD", container, ports)
            if rng.random() < 0.4:
                kill_at(process, rng.random() * usual)
            out = process.communicate()[0]
            address = None
            if process.returncode == 0:
                usual = 0.9 * usual + 0.1 * (time.perf_counter() - begin)
                address = json.loads(out)["ip4"]["ip"]
                with lock:
                    if address in alive:
                        failures.append(f"{address} was given to {container.id} and {alive[address]}")
                    alive[address] = container.id
            elif process.returncode > 0:
                failures.append(out)
            if address:
                time.sleep(rng.random() * 0.05)  # so that others would be seen to get it, too
                with lock:
                    del alive[address]  # from here on it may be another's
            if rng.random() < 0.1:  # the node's runtime has died, and says nothing
                container.end()
                container = None
                continue
            process = node.plugin.start("DEL", container, ports)
            gone = False
            if rng.random() < 0.3:
                kill_at(process, rng.random() * usual)
                process.communicate()
                gone = rng.random() < 0.2  # and nobody can say any more which namespace it was
                process = node.plugin.start("DEL", container, ports, sandbox="" if gone else container.path)
            out = process.communicate()[0]
            if process.returncode != 0:
                failures.append(out)
            if gone:
                container.end()
                container = None

    with Node(PROGRAM) as node:
        threading.excepthook = lambda crash: failures.append(repr(crash.exc_value))
        threads = [threading.Thread(target=live, args=(node, worker)) for worker in range(workers)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert not failures, failures[:3]
        deadline = time.monotonic() + 60
        while any(name.startswith("mu") for name in os.listdir("/sys/class/net")):
            assert time.monotonic() < deadline, f"addresses have leaked: {os.listdir('/sys/class/net')}"
            time.sleep(0.1)
        # All that the dead have left is free: each address of the subnet can be had, and each port.
        node.tell({**NETWORK, "subnets": ["9.0.5.0/27"]})
        last = [node.container(f"last-{i}") for i in range(29)]
        given = {node.plugin.add(container, [(20000 + i, 80, "tcp")]) for i, container in enumerate(last)}
        assert len(given) == len(last)
        print(f"{size} containers, {kills[0]} plugins killed: 0 leaked, 0 twice")


def case_podman():
    """Podman of Debian 12 starts a container through CNI: it speaks another version, and gives host ports its own way."""
    require_programs("podman", "crun", "busybox")
    shell("[ ! -e /sys/fs/cgroup/unified ] || mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup")  # crun knows no others
    with Node(PROGRAM) as node:
        root = node.folder / "root"
        for name in ("bin", "proc", "etc", "tmp"):
            (root / name).mkdir(parents=True)
        busybox = shutil.which("busybox")
        for path in [busybox, *re.findall(r"(/\S+) \(0x", subprocess.run(["ldd", busybox], capture_output=True, text=True).stdout)]:
            (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, root / path[1:])
        config = {"cniVersion": "0.4.0", "name": "dcos", "plugins": [
            {"type": "muster-cni", "folder": str(node.folder), "capabilities": {"portMappings": True}}]}
        (node.folder / "cni").mkdir()
        (node.folder / "cni/dcos.conflist").write_text(json.dumps(config))
        settings = node.folder / "containers.conf"
        settings.write_text(f'[network]\nnetwork_backend = "cni"\ncni_plugin_dirs = ["{pathlib.Path(PROGRAM).parent}"]\n'
                            f'network_config_dir = "{node.folder}/cni"\n')
        podman = ["podman", f"--root={node.folder}/store", f"--runroot={node.folder}/run", f"--tmpdir={node.folder}/podman",
                  "--cgroup-manager=cgroupfs", "--storage-driver=vfs", "--runtime=crun"]
        environment = {**os.environ, "CONTAINERS_CONF": str(settings), "TMPDIR": str(node.folder)}

        def run(*words):
            done = subprocess.run([*podman, *words], env=environment, capture_output=True, text=True, timeout=100)
            assert done.returncode == 0, done.stderr
            return done.stdout

        run("run", "-d", "--name=web", "--network=dcos", "--cgroups=disabled", "--ulimit=nofile=1024:1024",
            "--ulimit=nproc=1024:1024", "-p", "8080:80", "--rootfs", str(root), busybox, "nc", "-ll", "-p", "80", "-e",
            busybox, "echo", "hello")
        try:
            assert json.loads(run("inspect", "web"))[0]["NetworkSettings"]["Networks"]["dcos"]["IPAddress"] == "9.0.5.2"
            eventually(lambda: ask(None, "9.0.5.1", 8080) == ["hello"], "the container is not reached by its host port")
        finally:
            run("rm", "-f", "-t", "0", "web")
            subprocess.run(["umount", "-l", f"{node.folder}/store", f"{node.folder}/run"], capture_output=True)
        nothing_left(node)


def main():
    require_namespaces()
    require_ipv6()
    require_programs("ip", "nft", "nsenter", "sysctl")
    name, size = sys.argv[2], [int(text) for text in sys.argv[3:]]
    enter_node()
    globals()[f"case_{name}"](*size)
    print(f"{name}: good")


if __name__ == "__main__":
    main()
