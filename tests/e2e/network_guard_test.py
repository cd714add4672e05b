#!/usr/bin/env python3
"""The overlay's packet rules stop spoofing, leaks and outside hosts: network_guard_test.py MUSTER

Two nodes share a switch, whose namespace also acts as a host that is not a node. To show that a packet is dropped, the test sends
it and then a permitted packet to the same receiver, and expects only the second.
"""

import json
import pathlib
import select
import signal
import socket
import struct
import sys

from network_nodes import TAG, check, run, sh, until

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "support"))
from cni_node import socket_in  # noqa: E402

OUTSIDE = "10.71.0.99"
TUNNEL_PORT, PORT = 64000, 7002
IP_TRANSPARENT = 19


def udp(netns, source=None, port=0):
    """Returns a UDP socket in the namespace. `source` need not be a local address."""
    made = socket_in(f"/run/netns/{netns}", kind=socket.SOCK_DGRAM)
    made.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    made.setsockopt(socket.IPPROTO_IP, IP_TRANSPARENT, 1)
    made.bind((source or "", port))
    return made


def send(netns, address, payload, port=PORT, source=None, mark=0):
    with udp(netns, source) as sender:
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mark)
        sender.sendto(payload, (address, port))


def checksum(data):
    return struct.pack("!H", 0xffff - sum(struct.unpack(f"!{len(data) // 2}H", data)) % 0xffff)


def vxlan(node, container, payload, mark=0):
    """Returns the VXLAN payload with which another node would deliver a datagram to the container."""
    inner = struct.pack("!HHHH", PORT, PORT, 8 + len(payload), 0) + payload
    header = struct.pack("!BBHHHBBH4s4s", 0x45, 0, 20 + len(inner), 0, 0, 64, 17, 0, socket.inet_aton("9.0.2.9"), socket.inet_aton(container.address))
    ethernet = b"\x02v" + socket.inet_aton(node.address) + bytes([2, 0, 0, 0, 0, 7, 8, 0])
    return struct.pack("!HHI", 0x8800 if mark else 0x0800, mark, 1024 << 8) + ethernet + header[:10] + checksum(header) + header[12:] + inner


def received(netns, what, attempt, last=b"permitted"):
    """Repeats `attempt` until `last` has arrived in the namespace twice. Returns the source address of each payload."""
    sources, count = {}, 0
    with udp(netns, port=PORT) as receiver:
        def poll():
            nonlocal count
            attempt()
            while select.select([receiver], [], [], 0.05)[0]:
                payload, (source, _) = receiver.recvfrom(100)
                sources[payload] = source
                count += payload == last
            return count >= 2
        until(what, poll)
    return sources


def only_permitted(netns, what, attempt):
    arrived = received(netns, f"{what}: the permitted packet arrives", attempt)
    check(f"{what}: the other packets are dropped", list(arrived) == [b"permitted"], arrived)


def add_bridge(node, name, subnet, namespaces):
    """Adds a bridge like Docker's, with masquerading, and a container at .130. Returns the container's namespace."""
    netns = f"{TAG}{name}"
    namespaces.append(netns)
    sh(f"ip netns add {netns} && ip -n {node.netns} -b - <<END\nlink add {name} up type bridge\naddr add {subnet}.129/25 dev {name}\n"
       f"link add v{name} master {name} up type veth peer name eth0 netns {netns}\nEND")
    sh(f"ip -n {netns} -b - <<END\nlink set eth0 up\naddr add {subnet}.130/25 dev eth0\nroute add default via {subnet}.129\nEND")
    sh(f"ip netns exec {node.netns} nft 'table ip {name} {{ chain out {{ type nat hook postrouting priority 100; "
       f"iifname {name} oifname eth0 masquerade; }}; }}'")
    return netns


def tunnel_port(cluster, a, b, bridged):
    one, two = cluster.nodes
    one.ip("addr add 10.71.0.101/24 dev eth0")
    senders = {"outside": cluster.bridge, "own container": a.netns, "other container": b.netns, "bridge container": bridged}

    def attempt():
        for name, netns in senders.items():
            for address in (one.address, "10.71.0.101", "9.0.1.1"):
                send(netns, address, vxlan(one, a, f"{name} to {address}".encode()), TUNNEL_PORT)
        send(cluster.bridge, "10.71.0.255", vxlan(one, a, b"broadcast"), TUNNEL_PORT)
        send(one.netns, "127.0.0.1", vxlan(one, a, b"loopback"), TUNNEL_PORT)
        send(bridged, one.address, vxlan(one, a, b"forged member"), TUNNEL_PORT, source=two.address)
        send(two.netns, one.address, vxlan(one, a, b"permitted"), TUNNEL_PORT)
    only_permitted(a.netns, "the tunnel port", attempt)


def routed_access(cluster, a, b, bridged):
    def attempt():
        send(cluster.bridge, a.address, b"routed")
        send(cluster.bridge, a.address, b"forged by a host", source=b.address)
        send(bridged, a.address, b"forged on a bridge", source=b.address)
        send(b.netns, a.address, b"forged by a container", source="9.0.2.77")
        send(bridged, a.address, b"permitted")
    only_permitted(a.netns, "connections to a container", attempt)
    only_permitted(b.netns, "a route through another node", lambda: (send(cluster.bridge, b.address, b"routed"), send(a.netns, b.address, b"permitted")))
    check("a container receives responses from outside", a.reaches(OUTSIDE))


def uplink_bridge(cluster, a, b):
    """A bridge with a port that leads to other hosts gets no more trust than an ordinary interface."""
    one = cluster.nodes[0]
    for netns, local, remote in ((one.netns, one.address, OUTSIDE), (cluster.bridge, OUTSIDE, one.address)):
        sh(f"ip -n {netns} link add lan up type vxlan id 7 dstport 4789 local {local} remote {remote}")
    sh(f"ip -n {one.netns} -b - <<END\nlink add lanbridge up type bridge\nlink set lan master lanbridge\naddr add 10.72.0.1/24 dev lanbridge\nEND")
    sh(f"ip -n {cluster.bridge} -b - <<END\naddr add 10.72.0.99/24 dev lan\nroute add {a.address} via 10.72.0.1\nEND")
    until("the daemon finds the uplink bridge", lambda: "lanbridge" in sh(f"ip netns exec {one.netns} nft list ruleset"))
    received(one.netns, "the bridge carries traffic", lambda: send(cluster.bridge, "10.72.0.1", b"permitted"))
    only_permitted(a.netns, "an uplink bridge", lambda: (send(cluster.bridge, a.address, b"routed"), send(b.netns, a.address, b"permitted")))
    sh(f"ip -n {cluster.bridge} route del {a.address}")


def count_packets(netns, match):
    """Starts counting the packets that match on arrival, and returns a function that reads the count."""
    sh(f"ip netns exec {netns} nft 'table ip count; delete table ip count; table ip count {{ chain arrive {{ "
       f"type filter hook prerouting priority 0; {match} counter; }}; }}'")
    return lambda: int(sh(f"ip netns exec {netns} nft list table ip count").split("packets ")[1].split()[0])


def invalid_packets(cluster, a):
    leaked = count_packets(cluster.bridge, "ip saddr 9.0.0.0/8")
    fin = struct.pack("!HHIIBBHHH", 40000, 80, 1, 1, 0x50, 0x11, 1024, 0, 0)
    fin = fin[:16] + checksum(socket.inet_aton(a.address) + socket.inet_aton(OUTSIDE) + struct.pack("!HH", 6, len(fin)) + fin) + fin[18:]
    with socket_in(f"/run/netns/{a.netns}", kind=socket.SOCK_RAW, protocol=socket.IPPROTO_TCP) as raw:
        sources = received(cluster.bridge, "egress works", lambda: (raw.sendto(fin, (OUTSIDE, 0)), send(a.netns, OUTSIDE, b"permitted")))
    check("egress is masqueraded, and a late FIN does not leave the node", sources[b"permitted"] == "10.71.0.1" and leaked() == 0, sources)


def marks(cluster, a, b):
    one, two = cluster.nodes
    marked = count_packets(one.netns, "meta mark != 0")
    received(a.netns, "an earlier version's marked packet arrives", lambda: send(two.netns, one.address, vxlan(one, a, b"permitted", 1), TUNNEL_PORT))
    check("the receiver clears the mark", marked() == 0)
    marked = count_packets(two.netns, f"udp dport {TUNNEL_PORT} @th,80,16 != 0")
    received(b.netns, "a marked packet arrives", lambda: send(one.netns, b.address, b"permitted", mark=1))
    check("the sender clears the mark", marked() == 0)


def settings(cluster, a, b):
    one, two = cluster.nodes
    one.configure(cluster.extra + f'allow_from = ["{OUTSIDE}"]\nno_masquerade = ["10.71.0.0/24"]\n')
    one.daemon.send_signal(signal.SIGHUP)
    sh(f"ip -n {cluster.bridge} addr add 10.71.0.98/24 dev br0")
    for container in (a, b):
        only_permitted(container.netns, "allow_from", lambda: (send(cluster.bridge, container.address, b"another host", source="10.71.0.98"),
                                                              send(cluster.bridge, container.address, b"permitted", source=OUTSIDE)))
    for netns, address, source in ((cluster.bridge, OUTSIDE, a.address), (two.netns, two.address, one.address)):
        sources = received(netns, f"{address} is reachable", lambda: send(a.netns, address, b"permitted"))
        check(f"with no_masquerade, {address} sees {source}", sources[b"permitted"] == source, sources)


def walk(cluster):
    one, two = cluster.nodes
    until("the overlay is ready", cluster.agree, lambda: json.dumps(one.get()))
    for node in cluster.nodes:
        sh(f"ip netns exec {node.netns} sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0")
    a, b = (cluster.container(node, 5) for node in cluster.nodes)
    sh(f"ip -n {cluster.bridge} -b - <<END\naddr add {OUTSIDE}/24 dev br0\nroute add 9.0.0.0/8 via {one.address}\nEND")
    namespaces = []
    try:
        bridged = add_bridge(two, "docker0", "172.17.0", namespaces)
        tunnel_port(cluster, a, b, bridged)
        routed_access(cluster, a, b, bridged)
        invalid_packets(cluster, a)
        marks(cluster, a, b)
        uplink_bridge(cluster, a, b)
        settings(cluster, a, b)
    finally:
        for netns in namespaces:
            sh(f"ip netns del {netns}", False)


run(walk, 2)
