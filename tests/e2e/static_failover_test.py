#!/usr/bin/env python3
"""A static VIP can be changed while nodes and the Mesos master are down. Usage: static_failover_test.py MUSTER-DEV MUSTER"""

import re

from web_cluster import NODES, dev, get, has_problem, on, run, until

FILE = "/run/muster-dev/muster.toml"
A, B, C = (f"10.66.0.{host}:5432" for host in (101, 102, 103))


def declare(node, **backends):
    """Replaces the node's [[vip]] entries."""
    entries = "".join(f'[[vip]]\nname = "{name}:5432"\nbackends = ["{backend}"]\n' for name, backend in backends.items())
    on(node, "sh", "-c", f"sed -i '/^..vip]]/,$d' {FILE}; printf %s \"$0\" >>{FILE}", entries)


def reload(node):
    daemon = re.search(r"pid=(\d+)", on(node, "ss", "-Hltnp", "sport = :61421"))[1]
    on(node, "kill", "-HUP", daemon)


def served(node):
    return {vip["vip"].partition(".")[0]: [backend["endpoint"] for backend in vip["backend"]]
            for vip in get("/v1/vips", node) or [] if ".external." in vip["vip"] and vip["backend"]}


def until_served(what, nodes, **backends):
    wanted = {name: [backend] for name, backend in backends.items()}
    until(what, lambda: all(served(node) == wanted for node in nodes), lambda: [served(node) for node in nodes])


def walk():
    for node in (1, 2):
        declare(node, pg=A)
        reload(node)
    until_served("a reload declares the VIP on all nodes", NODES, pg=A)

    dev("kill-agent", 2)
    declare(1, pg=B)
    reload(1)
    until_served("a living node outvotes a dead one", (1, 3), pg=B)
    until("the changed node reports the conflict", lambda: has_problem(1, "vips_declared", "pg.external:5432", "10.66.0.2"))

    dev("master", "kill")
    declare(1, pg=C, cache=A)
    for node in (1, 3):
        dev("kill-agent", node)
    for node in (1, 3):
        dev("start-agent", node)
    until_served("restarted nodes apply changes and new VIPs without a master", (1, 3), pg=C, cache=A)
    declare(1, pg=B)
    reload(1)
    until_served("a reload changes and removes VIPs without a master", (1, 3), pg=B)

    dev("master", "start")
    declare(2)
    dev("start-agent", 2)
    until_served("the publisher replicates the changes once the master is back", NODES, pg=B)


run(walk)
