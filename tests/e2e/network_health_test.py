#!/usr/bin/env python3
"""The overlay repairs or reports whatever stops a container's packets: network_health_test.py MUSTER CASE"""

import json
import pathlib
import signal
import sys

from harness import line_mentions, mentions, require_ipv6
from network_cni_nodes import PLUGIN, Task, background, healthy, muster, node_file, reported, start_task, until
from network_nodes import MUSTER, check, run, sh

IPV4 = '[network.dcos]\nsubnet = "9.0.0.0/8"\n'
DUAL_STACK = IPV4 + 'subnet6 = "fd01:b::/64"\n'
AGENT = "import http.server as h; h.HTTPServer(('', 5051), h.SimpleHTTPRequestHandler).serve_forever()"


def sysctl(node, setting):
    sh(f"ip netns exec {node.netns} sysctl -qw {setting}")


def start_dual_stack(cluster):
    for node in cluster.nodes:
        sysctl(node, "net.ipv6.conf.all.forwarding=1")
        node.start()


def repairs(cluster):
    start_dual_stack(cluster)
    one, two = cluster.nodes
    a, b = (start_task(cluster, node, "9.0.") for node in cluster.nodes)

    def connected():
        return b.reaches(a.address) and b.reaches(a.address6) and a.resolves()

    until("the containers communicate", connected)
    for commands in ([f"link set {a.link} down"], [f"link set {a.link} down", f"link set {a.link} up"],
                     [f"route del {a.address}"], [f"addr flush dev {a.link}"]):
        for command in commands:
            one.ip(command)
        until(f"the link is repaired after: {commands}", connected, lambda: one.ip("route") + one.ip("-6 route") + one.ip("addr"))
    path = one.folder / "network/node.json"
    for what, damage in (("truncated", lambda: path.write_text("")), ("deleted", path.unlink)):
        damage()
        until(f"a {what} node.json is restored", lambda: node_file(one).get("subnets") == ["9.0.1.0/24"])
    check("a container starts again", Task(cluster, one).address)
    sh(f"ip -n {b.netns} link set eth0 down")
    reported("an interface that is down inside the container is reported", two, b.address)


def forwarding(cluster):
    node = cluster.nodes[0]
    task = start_task(cluster, node, "9.0.")
    healthy("a working node has no problems", node)
    check("muster check succeeds", muster(node, "check")[0] == 0, muster(node, "check")[1])
    sysctl(node, "net.ipv4.ip_forward=0")
    reported("disabled forwarding is reported", node, "net.ipv4.ip_forward")
    check("muster networks fails", muster(node, "networks")[0] == 3)
    check("muster check fails", muster(node, "check")[0] == 1)
    until("muster status has the problem", lambda: any(one["kind"] == "networks" for one in node.get("/v1/status").get("problems", [])))
    sysctl(node, "net.ipv4.ip_forward=1")
    healthy("the problem clears", node)
    sysctl(node, f"net.ipv4.conf.{task.link}.forwarding=0")
    reported("so is forwarding that is disabled on one interface", node, task.link)


def mtu(cluster):
    for node in cluster.nodes:
        node.ip("link set eth0 mtu 1280")
    start_dual_stack(cluster)
    one = cluster.nodes[0]
    reported("the actual and the required MTU are reported", one, 1280, 1330)
    a, b = (start_task(cluster, node, "9.0.") for node in cluster.nodes)
    until("IPv4 works", lambda: a.reaches(b.address))
    check("muster check fails", muster(one, "check")[0] == 1)
    one.ip("link set eth0 mtu 1500")
    healthy("the problem clears", one)
    until("node.json has the IPv6 subnet", lambda: "subnet6" in node_file(one))
    check("a new container is dual-stack", Task(cluster, one).address6)


def agent(cluster):
    node = cluster.nodes[0]
    directory = node.folder / "cni"
    directory.mkdir()
    background(node.netns, AGENT, cwd=node.folder)
    good = {"network_cni_config_dir": str(directory), "network_cni_plugins_dir": f"{directory}:{pathlib.Path(PLUGIN).parent}"}

    def serve_flags(flags):
        (node.folder / "flags.new").write_text(json.dumps({"flags": {"containerizers": "mesos,docker", **flags}}))
        (node.folder / "flags.new").rename(node.folder / "flags")

    start_task(cluster, node, "9.0.")
    for flags, identifiers in (({}, ["--network_cni_config_dir"]), (good, [directory, "dcos"]),
                               ({**good, "network_cni_plugins_dir": str(directory)}, ["--network_cni_plugins_dir", directory])):
        serve_flags(flags)
        node.daemon.send_signal(signal.SIGHUP)  # checks at once
        reported(f"the daemon reports {identifiers[0]}", node, *identifiers)
    node.kill(15)
    until("muster check reports it without a daemon", lambda: (result := muster(node, "check"))[0] == 1
          and mentions(result[1], "--network_cni_plugins_dir"))
    (directory / "overlay.conf").write_text('{"type":"muster-cni","name":"dcos"}')
    serve_flags(good)
    check("a correct agent passes", muster(node, "check")[0] == 0, muster(node, "check")[1])


def adopt(cluster):
    node = cluster.nodes[0]
    token = node.folder / "token"
    token.write_text("secret\n")
    token.chmod(0o600)
    mesos = f'[mesos]\nmasters = "http://127.0.0.1:5050"\ntoken_file = "{token}"\n'
    node.configure(mesos + IPV4)
    node.start()
    start_task(cluster, node, "9.0.")
    token.unlink()
    node.configure(mesos + '[network]\nadopt = "http://127.0.0.1:5050/overlay-master/state"\n' + IPV4)
    node.daemon.send_signal(signal.SIGHUP)
    reported("a missing token for network.adopt is reported, and the daemon keeps running", node, "network.adopt", token)


def peers(cluster):
    one, two, three = cluster.nodes
    until("all nodes have subnets", cluster.agree)
    sh(f"ip netns exec {cluster.bridge} nft 'table bridge test {{ chain forward {{ type filter hook forward priority 0; "
       f"ip daddr {two.address} udp dport 64000 drop; }}; }}'")
    three.ip("link set eth0 down")
    three.kill()

    def state(node):
        return next(peer for peer in one.get()["networks"][0]["nodes"] if peer["address"] == node.address)

    until("a dead host is marked", lambda: state(three).get("host_down"), lambda: json.dumps(one.get()))
    reported("and reported", one, three.address)
    status, text = muster(one, "networks")
    check("muster networks shows it and fails", status == 3 and line_mentions(text, three.address, "9.0.3.0/24", "down"), text)
    check("muster check fails", muster(one, "check")[0] == 1)
    reported("a blocked tunnel port is reported", one, two.address, 64000)
    check("and the node is marked", state(two)["unresponsive"] and not state(two)["host_down"])


def names(cluster):
    node = cluster.nodes[0]
    for name, status in (("-h", 2), ("..", 2), (".hidden", 2), ("a-b.c", 0)):
        node.configure(IPV4.replace("dcos", f'"{name}"'))
        output = sh(f"ip netns exec {node.netns} {MUSTER} check-config {node.config} 2>&1; echo $?")
        check(f"check-config exits with {status} for the name {name}", output.split()[-1] == str(status), output)


CASES = {"repairs": (repairs, 2, DUAL_STACK, False), "forwarding": (forwarding, 1, IPV4, True), "mtu": (mtu, 2, DUAL_STACK, False),
         "agent": (agent, 1, IPV4, True), "adopt": (adopt, 1, IPV4, False), "peers": (peers, 3, IPV4, True),
         "names": (names, 1, IPV4, False)}
walk, count, extra, started = CASES[sys.argv[2]]
if extra == DUAL_STACK:
    require_ipv6()
run(walk, count, extra=extra, started=started)
