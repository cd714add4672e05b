#!/usr/bin/env python3
"""The overlay survives changes of its range, the node's address and other routes: network_changes_test.py MUSTER CASE"""

import json
import signal
import sys

from harness import mentions
from network_cni_nodes import Task, healthy, muster, reported, start_task, until
from network_nodes import check, run, sh


def network(subnet):
    return f'[network.dcos]\nsubnet = "{subnet}"\n'


def to_restart(node):
    return [(one["address"], one["container"], one["reachable"]) for one in node.get().get("restart", [])]


def restart(node, extra=None):
    node.kill(15)
    if extra is not None:
        node.configure(extra)
    node.start()


def subnet(cluster):
    one, two = cluster.nodes
    old_a, old_b = (start_task(cluster, node, "10.244.") for node in cluster.nodes)
    restart(one, network("10.245.0.0/16"))
    two.configure(network("10.245.0.0/16"))
    two.daemon.send_signal(signal.SIGHUP)
    a, b = (start_task(cluster, node, "10.245.") for node in cluster.nodes)
    until("each node has one subnet in the new range", lambda: one.subnets() == {
        one.address: ["10.245.1.0/24"], two.address: ["10.245.2.0/24"]}, lambda: json.dumps(one.get()))
    until("old and new containers reach each other", lambda: a.reaches(b.address) and a.reaches(old_b.address)
          and old_a.reaches(old_b.address) and old_a.reaches(b.address))
    until("an old container still has DNS and egress", lambda: old_a.resolves() and old_a.reaches(two.address))
    until("the old container is listed", lambda: to_restart(one) == [(old_a.address, old_a.netns, True)], lambda: json.dumps(one.get()))
    status, text = muster(one, "networks")
    check("muster networks shows it and fails", status == 3 and mentions(text, old_a.netns), text)
    old_a.remove()
    healthy("the problem clears when the container exits", one)
    until("the other node's old container stays reachable", lambda: a.reaches(old_b.address))
    old_b.remove()
    until("the allocator releases the previous range", lambda: any("10.244." not in node.ip("route") for node in cluster.nodes),
          lambda: one.ip("route") + two.ip("route"))


def readd(cluster):
    node = cluster.nodes[0]
    task = start_task(cluster, node, "10.244.")
    task.remove()
    until("the container is gone", lambda: task.link not in node.ip("link"))
    restart(node, "")
    until("the overlay is removed", lambda: "muster0" not in node.ip("link") and "10.244." not in node.ip("route"), lambda: node.ip("route"))
    restart(node, network("10.245.0.0/16"))
    until("a container works in the new range", start_task(cluster, node, "10.245.").resolves)
    healthy("there are no problems", node)


def address(cluster):
    one, two = cluster.nodes
    old, other = (start_task(cluster, node, "10.244.") for node in cluster.nodes)
    two.ip("addr del 10.71.0.2/24 dev eth0")
    two.ip("addr add 10.71.0.7/24 dev eth0")
    reported("the missing address is reported", two, "10.71.0.2", "node.address")
    two.address = "10.71.0.7"
    restart(two, cluster.extra)
    new = start_task(cluster, two, "10.244.7.")
    until("a new container works", lambda: new.resolves() and new.reaches(old.address), lambda: json.dumps(two.get()))
    until("the old container keeps DNS and egress", lambda: other.resolves() and other.reaches(one.address))
    until("the old container is listed", lambda: to_restart(two) == [(other.address, other.netns, False)], lambda: json.dumps(two.get()))
    other.remove()
    healthy("the problem clears when the container exits", two)


def routes(cluster):
    one, two = cluster.nodes
    for route in ("default", "10.0.0.0/8", "0.0.0.0/1", "10.244.2.0/24 table 52"):
        one.ip(f"route add {route} via 10.71.0.250")
    one.ip("route add unreachable 10.244.0.0/16")
    two.ip("route add default via 10.71.0.250")
    two.ip("route add 10.244.200.0/24 dev eth0")
    for node in cluster.nodes:
        node.start()
    a = start_task(cluster, one, "10.244.")
    until("node.json has the conflict", lambda: (two.folder / "network/node.json").exists()
          and "10.244.200.0/24" in (two.folder / "network/node.json").read_text())
    refused = Task(cluster, two)
    check("ADD fails and names the conflicting route", mentions(json.dumps(refused.result), "10.244.200.0/24"), refused.result)
    two.ip("route del 10.244.200.0/24 dev eth0")
    until("the conflict is cleared", lambda: "10.244.200.0/24" not in (two.folder / "network/node.json").read_text())
    b = start_task(cluster, two, "10.244.")
    until("containers communicate despite wider routes", lambda: a.reaches(b.address))
    check("an unallocated address has no route", not sh(f"ip -n {two.netns} route get 10.244.77.5", False), two.ip("route"))
    one.ip("rule add lookup 52 priority 5270")
    reported("a routing rule that diverts the overlay is reported", one, "10.244.0.0/16", "rule")
    fix = next(problem for problem in one.get()["problems"] if mentions(problem, "rule")).split("run: ")[1]
    sh(f"ip netns exec {one.netns} {fix}")
    healthy("the suggested rule fixes it", one)
    two.ip("route add 10.244.200.0/24 dev eth0")
    restart(two)
    reported("a later conflict is reported after a restart", two, "10.244.200.0/24")
    until("and running containers keep their DNS server and peers", lambda: b.resolves() and b.reaches(a.address))


walk, count = {"subnet": (subnet, 2), "readd": (readd, 1), "address": (address, 2), "routes": (routes, 2)}[sys.argv[2]]
run(walk, count, extra=network("10.244.0.0/16"), started=walk is not routes)
