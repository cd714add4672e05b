#!/usr/bin/env python3
"""Running containers keep their settings, host ports and connections: network_running_test.py MUSTER CASE"""

import os
import pathlib
import signal
import socket
import sys
import threading

import network_cni_nodes
from harness import LIMIT, require_ipv6, skip
from network_cni_nodes import healthy, reported, start_task, until
from network_nodes import MUSTER, check, run, sh

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "support"))
from cni_node import socket_in  # noqa: E402

OUTSIDE = "10.71.0.250"  # also the nodes' DNS upstream
QUERY = bytes.fromhex("000701000001000000000000") + b"\x07example\x03org\0\0\1\0\1"
RELEASED = pathlib.Path(os.environ.get("MUSTER_RELEASED", "/nonexistent"), "54002c6")


def open_socket(netns, kind=socket.SOCK_STREAM):
    made = socket_in(f"/run/netns/{netns}", kind=kind)
    made.settimeout(1)
    return made


def listen(netns, port):
    listener = open_socket(netns)
    listener.bind(("", port))
    listener.listen(1024)
    return listener


def connects(netns, address, port):
    with open_socket(netns) as client:
        return client.connect_ex((address, port)) == 0


def start_upstream(cluster):
    server = open_socket(cluster.bridge, socket.SOCK_DGRAM)
    server.settimeout(None)
    server.bind((OUTSIDE, 53))

    def respond():
        while True:
            query, client = server.recvfrom(4096)
            server.sendto(query[:2] + b"\x81\x80" + query[4:], client)
    threading.Thread(target=respond, daemon=True).start()


def resolves_external_name(task):
    with open_socket(task.netns, socket.SOCK_DGRAM) as client:
        try:
            client.sendto(QUERY, (task.gateway, 53))
            return client.recv(512)[3] & 15 == 0
        except OSError:
            return False


def previous_range(cluster):
    node = cluster.nodes[0]
    sh(f"ip -n {cluster.bridge} addr add {OUTSIDE}/24 dev br0 && ip -n {cluster.bridge} route add 9.0.0.0/8 via {node.address}")
    start_upstream(cluster)
    node.start()
    old = start_task(cluster, node, "9.0.")
    node.configure(f'[network.dcos]\nsubnet = "7.0.0.0/8"\nallow_from = ["{OUTSIDE}"]\n')
    with listen(old.netns, 80):
        for change in ("reload", "restart"):
            if change == "reload":
                node.daemon.send_signal(signal.SIGHUP)
            else:
                node.kill(15)
                node.start()
            new = start_task(cluster, node, "7.0.")
            until(f"both ranges resolve external names after a {change}", lambda: resolves_external_name(new) and resolves_external_name(old))
            until(f"allow_from applies to the previous range after a {change}", lambda: connects(cluster.bridge, old.address, 80))


def saved_ruleset(cluster):
    node = cluster.nodes[0]
    sh(f"ip -n {cluster.bridge} addr add {OUTSIDE}/24 dev br0")
    node.start()
    exited = start_task(cluster, node, "9.0.", host_port=8080)
    saved = node.folder / "saved.nft"
    saved.write_text("flush ruleset\n" + sh(f"ip netns exec {node.netns} nft list ruleset"))
    exited.call("DEL")
    running = start_task(cluster, node, "9.0.", host_port=8081)
    with listen(running.netns, 80), listen(node.netns, 8080):
        for repairer in ("daemon", "plugin"):
            if repairer == "plugin":
                node.kill(15)
            sh(f"ip netns exec {node.netns} nft -f {saved}")
            if repairer == "plugin":
                network_cni_nodes.Task(cluster, node)
            until(f"the {repairer} restores a newer container's host port", lambda: connects(cluster.bridge, node.address, 8081))
            until(f"the {repairer} frees an exited container's host port", lambda: connects(cluster.bridge, node.address, 8080))


def dns_port(cluster):
    node = cluster.nodes[0]
    node.start()
    start_task(cluster, node, "9.0.")
    node.kill(15)
    task = network_cni_nodes.Task(cluster, node, host_port=53)
    check("host port 53 is refused while the daemon is stopped", task.address is None and "53/tcp" in task.result["msg"], task.result)


def disabled_ipv6(cluster):
    node = cluster.nodes[0]
    node.configure(cluster.extra + 'subnet6 = "fd01:b::/64"\n')
    sh(f"ip netns exec {node.netns} sysctl -qw net.ipv6.conf.all.forwarding=1")
    node.start()
    task = start_task(cluster, node, "9.0.")
    sh(f"ip netns exec {node.netns} sysctl -qw net.ipv6.conf.all.disable_ipv6=1")
    reported("the setting is reported", node, "net.ipv6.conf.default.disable_ipv6")
    until("IPv4 keeps working", task.resolves)
    sh(f"ip netns exec {node.netns} sysctl -qw net.ipv6.conf.all.disable_ipv6=0")
    healthy("the suggested setting fixes it", node)


def upgrade(cluster):
    one, two = cluster.nodes
    for node in cluster.nodes:
        node.start(str(RELEASED / "muster"))
    network_cni_nodes.PLUGIN = str(RELEASED / "muster-cni")
    a, b = (start_task(cluster, node, "9.0.", host_port=8080) for node in cluster.nodes)
    with listen(a.netns, 80), listen(b.netns, 80), listen(b.netns, 81) as listener, open_socket(a.netns) as client:
        client.settimeout(LIMIT)
        listener.settimeout(LIMIT)
        until("containers communicate", lambda: connects(a.netns, b.address, 80))
        client.connect((b.address, 81))
        server = listener.accept()[0]
        server.settimeout(LIMIT)
        for step, program in (("upgrade", MUSTER), ("rollback", str(RELEASED / "muster"))):
            for node in cluster.nodes:
                when = f"after the {step} of node {node.number}"
                node.kill(15)
                node.start(program)
                until(f"the nodes agree {when}", cluster.agree)
                until(f"containers, host ports and DNS work {when}", lambda: connects(b.netns, a.address, 80) and a.resolves()
                      and b.resolves() and connects(one.netns, two.address, 8080) and connects(two.netns, one.address, 8080))
                client.sendall(b"x")
                check(f"an open connection works {when}", server.recv(1) == b"x")
                healthy(f"there are no problems {when}", node)


walk = {case.__name__: case for case in (previous_range, saved_ruleset, dns_port, disabled_ipv6, upgrade)}[sys.argv[2]]
if walk is disabled_ipv6:
    require_ipv6()
if walk is upgrade and not RELEASED.exists():
    skip("MUSTER_RELEASED does not contain the release 54002c6")
run(walk, 2 if walk is upgrade else 1, started=False)
