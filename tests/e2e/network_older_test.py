#!/usr/bin/env python3
"""Containers' networks while only some nodes are new: network_older_test.py MUSTER

Needs $MUSTER_RELEASED/3a66c00/muster, the release without overlay networks.
"""

import json
import os

from harness import mentions, skip
from network_nodes import MUSTER, check, run, sh, until

if not os.environ.get("MUSTER_RELEASED"):
    skip("MUSTER_RELEASED is not set to the directory of released binaries")
OLDER = os.path.join(os.environ["MUSTER_RELEASED"], "3a66c00", "muster")
if not os.path.exists(OLDER):
    skip(f"{OLDER} does not exist")
NETWORK = '[network.dcos]\nsubnet = "9.0.0.0/8"\n'


def absent(node):
    said = node.get()
    return said.get("too_old"), said.get("without")


def walk(cluster):
    one, two = cluster.nodes
    older, plain = cluster.add("", OLDER), cluster.add("")
    until("a node of an earlier release is named as such, and one without a network as that",
          lambda: absent(one) == absent(two) == ([older.address], [plain.address]), lambda: json.dumps(one.get()))
    said = sh(f"ip netns exec {one.netns} {MUSTER} networks", False)
    check("muster networks lists the two nodes separately", sorted(
        (mentions(line, older.address), mentions(line, plain.address)) for line in said.splitlines() if older.address in line or plain.address in line)
        == [(False, True), (True, False)], said)
    until("the others have their subnets", lambda: list(one.subnets()) == [one.address, two.address] and two.subnets() == one.subnets()
          and one.get()["works"] and two.get()["works"], lambda: json.dumps(one.get()))
    a, b = cluster.container(one, 5), cluster.container(two, 5)
    check("and their containers reach each other", a.reaches(b.address) and b.reaches(a.address))
    until("the earlier release knows all nodes, and serves on", lambda: sum(
        node["status"] == "alive" for node in older.get("/v1/nodes").get("nodes", [])) == 4)

    older.kill(15)
    older.configure(NETWORK)
    older.start()
    until("once it is upgraded it takes part", lambda: absent(one) == ([], [plain.address]) and older.address in one.subnets() and older.get().get("works"),
          lambda: json.dumps(one.get()))
    c = cluster.container(older, 5)
    until("and its containers are reached", lambda: a.reaches(c.address) and c.reaches(b.address))

    older.kill(15)
    older.configure("")
    older.start(OLDER)
    until("once it is taken back it is named again", lambda: absent(one) == ([older.address], [plain.address]))
    check("and the others go on", a.reaches(b.address))
    check("its subnet stays its own", one.subnets()[older.address] == ["9.0.3.0/24"], json.dumps(one.get()))


run(walk, 2)
