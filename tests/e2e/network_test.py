#!/usr/bin/env python3
"""Containers reach each other on every host, whatever happens to daemons and to the kernel's entries: network_test.py MUSTER"""

import atexit
import json
import select
import signal
import subprocess
import sys
import time

from harness import LIMIT, check_duration, mentions
from network_nodes import MUSTER, Container, check, reaches, run, sh, until

# Asks for the address of leader.mesos.
ASK = """
import socket, sys
question = bytes.fromhex("000701000001000000000000066c6561646572056d65736f730000010001")
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM if sys.argv[2] == "udp" else socket.SOCK_STREAM) as s:
    s.settimeout(20)
    s.connect((sys.argv[1], 53))
    s.send(question if sys.argv[2] == "udp" else len(question).to_bytes(2, "big") + question)
    if question[:2] in s.recv(512)[:4]:
        print("answered")
"""
# The client reads until its standard input closes, then prints the longest pause in seconds.
STREAM = """
import select, socket, sys, time
if sys.argv[1] == "serve":
    server = socket.create_server(("0.0.0.0", 7000))
    print("ready", flush=True)
    peer, _ = server.accept()
    while True:
        peer.sendall(b"x" * 100)
        time.sleep(0.005)
peer = socket.create_connection((sys.argv[1], 7000), 60)
peer.recv(65536)
print("ready", flush=True)
longest, last = 0, time.monotonic()
while not select.select([sys.stdin], [], [], 0)[0]:
    if not peer.recv(65536):
        sys.exit("closed")
    now = time.monotonic()
    longest, last = max(longest, now - last), now
print(longest)
"""


TRANSFER = """
import socket, sys, time
if sys.argv[1] == "serve":
    server = socket.create_server(("0.0.0.0", 7001))
    print("ready", flush=True)
    peer, _ = server.accept()
    print(sum(iter(lambda: len(peer.recv(1 << 20)), 0)))
else:
    with socket.create_connection((sys.argv[1], 7001), 60) as peer:
        peer.settimeout(None)
        for _ in range(100):
            peer.sendall(bytes(100_000))
"""


def start_script(container, script, *arguments):
    """Starts a Python script in a container and waits until it prints "ready". The script is killed when the test exits."""
    process = subprocess.Popen(["ip", "netns", "exec", container.netns, sys.executable, "-c", script, *arguments],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    atexit.register(process.kill)
    if not select.select([process.stdout], [], [], LIMIT)[0] or process.stdout.readline() != "ready\n":
        raise RuntimeError(f"a script did not start in {container.netns}:{script}")
    return process


def transfer(client, server):
    """10 MB on their way from one container to another; both ends."""
    ends = [start_script(server, TRANSFER, "serve")]
    ends.append(subprocess.Popen(["ip", "netns", "exec", client.netns, sys.executable, "-c", TRANSFER, server.address]))
    atexit.register(ends[-1].kill)
    return ends


def narrow_path(cluster, a, b):
    """Two nodes between which larger packets vanish without a word."""
    one, two, _ = cluster.nodes
    sh(f"ip netns exec {cluster.bridge} nft 'table bridge narrow {{ chain forward {{ type filter hook forward priority 0; "
       f"ip saddr {one.address} ip daddr {two.address} meta length > 1350 drop; }}; }}'")
    # As a real interface does: else several segments pass the bridge as one large packet.
    one.ip("link set eth0 gso_max_segs 1")
    check("larger packets vanish on the way", a.reaches(b.address, 1200) and not a.reaches(b.address, 1450))
    serving, sending = transfer(a, b)
    began = time.monotonic()
    took = until("a smaller MTU on the way is found", lambda: any(
        node["address"] == two.address and 1280 < node["mtu"] <= 1300 for node in one.get()["networks"][0]["nodes"]),
        lambda: json.dumps(one.get()))
    check_duration(check, "the smaller MTU is found in time", took, 30)
    said = sh(f"ip netns exec {one.netns} {MUSTER} networks", False)
    state = one.get()
    check("muster networks reports the path with the smaller MTU",
          any(node["address"] == two.address and node["full_sized"] is False for node in state["networks"][0]["nodes"])
          and any(mentions(problem, two.address) and problem in said for problem in state["problems"]), f"{said}{state}")
    check_duration(check, "the route is updated in time", until(
        "the route has the smaller MTU", lambda: "mtu 12" in one.ip("route show 9.0.2.0/24"), lambda: one.ip("route show 9.0.2.0/24")), 5)
    try:
        octets = serving.communicate(timeout=LIMIT)[0].strip()
        check("a transfer that had stopped goes on to its end", octets == "10000000", octets)
    except subprocess.TimeoutExpired:
        check("a transfer that had stopped goes on to its end", False, f"not after {time.monotonic() - began} s")
    print(f"        found after {took} s, transferred after {time.monotonic() - began:.1f} s")
    for end in (serving, sending):
        end.kill()
        end.wait()
    sh(f"ip netns exec {cluster.bridge} nft delete table bridge narrow")
    until("and that it is gone", lambda: "mtu" not in one.ip("route show 9.0.2.0/24"))


HEAR = """
import socket
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
    s.bind(("0.0.0.0", 7002))
    s.settimeout(60)
    print("ready", flush=True)
    print(s.recv(100).decode())
"""
# A packet for a container as one node sends it to another, by whoever runs this.
SEND = """
import socket, struct, sys
node, container, sender, payload = sys.argv[1:]
inner = struct.pack("!HHHH", 7002, 7002, 8 + len(payload), 0) + payload.encode()
head = struct.pack("!BBHHHBBH4s4s", 0x45, 0, 20 + len(inner), 0, 0, 64, 17, 0, socket.inet_aton(sender), socket.inet_aton(container))
total = sum(struct.unpack("!10H", head))
head = head[:10] + struct.pack("!H", 0xffff - (total % 0xffff)) + head[12:]
frame = bytes([2, ord("v")]) + socket.inet_aton(node) + bytes([2, 0, 0, 0, 0, 7, 8, 0]) + head + inner
with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
    s.sendto(struct.pack("!II", 0x08000000, 1024 << 8) + frame, (node, 64000))
"""


def first_received(cluster, a, *senders):
    """Sends a packet into the node's tunnel from each namespace in turn. Returns the namespace of the first that arrives."""
    receiver = start_script(a, HEAR)
    for netns in senders:
        sh(f"ip netns exec {netns} {sys.executable} -c '{SEND}' {cluster.nodes[0].address} {a.address} 9.0.2.9 {netns}")
    return receiver.communicate(timeout=LIMIT)[0].strip()


def strangers(cluster, a):
    """Only nodes of the cluster put packets into the tunnel."""
    sh(f"ip -n {cluster.bridge} addr add 10.71.0.99/24 dev br0")
    member = cluster.nodes[1].netns
    check("a node's packet gets out of the tunnel", first_received(cluster, a, member) == member)
    check("a stranger's does not", first_received(cluster, a, cluster.bridge, member) == member)


def names(a):
    for transport in ("udp", "tcp"):
        done = subprocess.run(["ip", "netns", "exec", a.netns, sys.executable, "-c", ASK, "9.0.1.1", transport], capture_output=True, text=True,
                              timeout=30)
        check(f"a container is answered names by its node, over {transport}", "answered" in done.stdout, done.stderr)


def longest_pause(server, client, during):
    """Returns the longest pause, in seconds, of a TCP stream between two containers while `during` runs. Raises if the stream breaks."""
    serving = start_script(server, STREAM, "serve")
    try:
        reading = start_script(client, STREAM, server.address)
        during()
        output = reading.communicate(timeout=LIMIT)[0]
        if reading.returncode != 0:
            raise RuntimeError("the stream between the containers broke")
        return float(output)
    finally:
        serving.kill()
        serving.wait()


def smaller_interface(one, two, a, b):
    two.ip("link set eth0 mtu 1400")
    until("a smaller MTU of an interface is told to all", lambda: "mtu 1350" in one.ip("route show 9.0.2.0/24"),
          lambda: one.ip("route") + two.ip("link"))
    check("and what fits arrives", a.reaches(b.address, 1350) and b.reaches(a.address, 1350))
    two.ip("link set eth0 mtu 1500")
    until("and that it has grown", lambda: "mtu" not in one.ip("route show 9.0.2.0/24"))


def guarded(node):
    """Whether the rules are there for what containers send, and for who sends by the tunnel."""
    rules = sh(f"ip netns exec {node.netns} nft list ruleset")
    return all(f"table ip {name} " in rules for name in ("muster_net", "muster_tunnel"))


def starts_beside_a_foreign_route(node):
    node.ip("route add 9.0.210.0/24 dev eth0")
    node.start()
    until("a conflicting route is reported at startup", lambda: any(
        mentions(problem, "9.0.210.0/24", "eth0") for problem in node.get().get("problems", [])),
        lambda: json.dumps(node.get()))
    check("neither device nor rules", "muster0" not in node.ip("link") and not guarded(node))
    node.ip("route del 9.0.210.0/24 dev eth0")
    until("and once it is gone, the network is there", lambda: node.get().get("works"), lambda: json.dumps(node.get()))


def dead_containers(node):
    """What a container has left that ended without a word."""
    files = node.folder / "network/containers"
    port = {"protocol": "tcp", "port": 8099, "container_port": 80}
    (files / "mu0900014d").write_text(json.dumps({"version": 1, "network": "dcos", "container": "dead", "interface": "eth0",
                                                  "address": "9.0.1.77", "since": 0, "ports": [port]}))
    inside = f"ip netns exec {node.netns} nft"
    for change in ("add element ip muster_net tcp_ports { 8099 : 9.0.1.77 . 80, 8098 : 9.0.1.78 . 80 }",
                   "delete element ip muster_net tcp_ports { 8098 }"):  # which has muster look
        sh(f"{inside} '{change}'")
    until("the file of a dead container goes", lambda: not (files / "mu0900014d").exists())
    until("the dead container's host ports are closed", lambda: "8099" not in sh(f"{inside} list map ip muster_net tcp_ports"))


def removed(node, container):
    """The network is taken out of a node's configuration: what the kernel has of it goes, but not before the last container."""
    def left():
        return [word for word in ("muster0", "proto 111", "muster_net", "muster_tunnel")
                if word in node.ip("link") + node.ip("route") + sh(f"ip netns exec {node.netns} nft list tables")]

    def clean_up():
        return sh(f"ip netns exec {node.netns} {MUSTER} cleanup --config {node.config}", False)

    said = clean_up()
    check("muster cleanup leaves a network that a container uses", container.link in said and len(left()) == 4, said)
    with_networks = node.config.read_text()
    node.configure("")
    node.start()
    until("so does a muster that has none any more", lambda: container.link in (node.folder / "log").read_text())
    check("and nothing is missing", len(left()) == 4, left())
    node.kill(15)
    container.remove()
    until("the container ends", lambda: container.link not in node.ip("link"))
    node.start()
    until("then it is removed when muster starts", lambda: not left(), lambda: str(left()))
    node.kill(15)
    node.config.write_text(with_networks)
    node.start()
    until("it is back when it is configured again", lambda: len(left()) == 4 and node.get().get("works"), lambda: str(left()))
    node.kill(15)
    said = clean_up()
    check("muster cleanup removes it, too", not left() and "muster0" in said, said)


def walk(cluster):
    one, two, three = cluster.nodes
    until("each node has the subnet that its address points to", lambda: cluster.agree() and one.subnets() == {
        f"10.71.0.{n}": [f"9.0.{n}.0/24"] for n in (1, 2, 3)}, lambda: json.dumps([node.get() for node in cluster.nodes]))
    a, b, c = (cluster.container(node, 5) for node in cluster.nodes)
    check("containers of all nodes reach each other", a.reaches(b.address) and b.reaches(c.address) and c.reaches(a.address))
    check("full-sized packets arrive", a.reaches(b.address, 1450), one.ip("route") + two.ip("-d link show muster0"))
    check("a node's own processes reach them", reaches(one.netns, b.address))
    check("what no container has is refused and not sent round",
          not a.reaches("9.0.2.77") and "blackhole 9.0.2.0/24" in two.ip("route"))

    def daemons_die():
        for node in cluster.nodes:
            node.kill()
        check("containers are reachable while no daemon runs", a.reaches(b.address))
        for node in cluster.nodes:
            node.start()
        until("the restarted daemons have the same subnets", cluster.agree)

    check_duration(check, "no stream pauses while all daemons are killed and start again", longest_pause(a, b, daemons_die), 0.2)

    names(a)
    strangers(cluster, a)
    narrow_path(cluster, a, b)
    smaller_interface(one, two, a, b)
    late = cluster.add()
    until("a node that joins is reached from all", cluster.agree)
    d = cluster.container(late, 5)
    check("and so is its first container", all(other.reaches(d.address) for other in (a, b, c)))

    def whole():
        return a.reaches(b.address) and c.reaches(a.address) and guarded(one)

    began = time.monotonic()
    check("all is as it should be", whole())
    looking = time.monotonic() - began  # so long takes a look: seconds, on a busy machine
    for what, command in (("the device is deleted", "link del muster0"),
                          ("its MAC address is changed", "link set muster0 address 02:00:00:00:00:07"),
                          ("it is switched off", "link set muster0 down"),
                          ("its routes are flushed", "route flush proto 111"),
                          ("its neighbours are flushed", "neigh flush dev muster0 nud permanent"),
                          ("all firewalls are flushed", None)):
        if command:
            one.ip(command)
        else:
            sh(f"ip netns exec {one.netns} nft flush ruleset")
        took = until(f"all is back when {what}", whole, lambda: one.ip("route") + one.ip("-d link show muster0", False))
        check_duration(check, f"recovery is prompt when {what}", took, 3 + 3 * looking)

    for node in cluster.nodes:
        node.configure(cluster.extra + '[network.blue]\nsubnet = "10.200.0.0/16"\n')
        node.daemon.send_signal(signal.SIGHUP)
    until("a further network is there without a restart", lambda: all(node.subnets("blue") == {
        f"10.71.0.{n}": [f"10.200.{n}.0/24"] for n in (1, 2, 3, 4)} and node.get()["works"] for node in cluster.nodes), lambda: json.dumps(one.get()))
    check("and nobody is cut off by that", a.reaches(b.address))
    two.configure(cluster.extra + '[network.blue]\nsubnet = "10.201.0.0/16"\n')
    two.daemon.send_signal(signal.SIGHUP)
    until("a node with a different network configuration is reported", lambda: any(
        mentions(problem, "blue", two.address) for problem in one.get().get("problems", [])), lambda: json.dumps(one.get()))

    dead_containers(one)
    three.kill(15)
    check("a node whose daemon has stopped is reached", a.reaches(c.address))
    # The node had another subnet once, and lost it when the cluster was whole again.
    former = Container(one, "9.0.77.5")
    cluster.containers.append(former)
    one.ip("route add 9.0.200.0/24 dev eth0")
    until("a foreign route is named", lambda: any(mentions(problem, "9.0.200.0/24", "eth0") for problem in one.get().get("problems", [])),
          lambda: json.dumps(one.get()))
    check("and not that of a container", former.link not in json.dumps(one.get()), json.dumps(one.get()))
    check("and no container is cut off by that", a.reaches(b.address))
    removed(three, c)
    starts_beside_a_foreign_route(cluster.add(started=False))


run(walk, 3)
