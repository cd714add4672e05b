#!/usr/bin/env python3
"""Nodes that declare one `[[vip]]` differently, and one that may not declare any: declared_test.py MUSTER-DEV MUSTER"""

import json
import subprocess

from web_cluster import MUSTER, NODES, check, dev, get, has_problem, on, run, until

FILE = "/run/muster-dev/muster.toml"


def keys(*arguments, text=None):
    return subprocess.run([MUSTER, "keys", *arguments], input=text, capture_output=True, text=True, check=True).stdout.strip()


def declare(node, name):
    """In a node's configuration, with itself as the only backend."""
    port = name.partition(":")[2]
    on(node, "sh", "-c", f"""printf '[[vip]]\\nname = "{name}"\\nbackends = ["10.66.0.{node}:{port}"]\\n' >>{FILE}""")


def restart(*nodes):
    for node in nodes:
        dev("kill-agent", node)
    for node in nodes:
        dev("start-agent", node)


def served(node, name):
    """Where the VIP leads."""
    return [backend["endpoint"] for vip in get("/v1/vips", node) or [] if vip["vip"].startswith(name + ".external.") for backend in vip["backend"]]


def walk():
    declare(1, "db:5432")
    restart(1)
    until("all serve what one node declares", lambda: all(served(node, "db") == ["10.66.0.1:5432"] for node in NODES))
    declare(2, "db:5432")
    restart(2)
    until("muster status names both conflicting nodes, on every node",
          lambda: all(has_problem(node, "vips_declared", "db.external:5432", "10.66.0.1", "10.66.0.2") for node in NODES))
    until("the older declaration holds", lambda: all(served(node, "db") == ["10.66.0.1:5432"] for node in NODES))

    secrets = {node: keys("new") for node in (1, 2)}
    listed = json.dumps([keys("public", text=secret + "\n") for secret in secrets.values()])
    declare(3, "cache:6379")
    for node in NODES:
        lines = f"publishers = {listed}" + ('\\nsigning_key_file = "/run/muster-dev/signing.key"' if node in secrets else "")
        on(node, "sh", "-c", f"umask 077; echo {secrets.get(node, '')} >/run/muster-dev/signing.key; sed -i '/^.gossip]/a {lines}' {FILE}")
    restart(*NODES)
    until("a node that may not publish reports that its static VIP is ignored", lambda: has_problem(3, "vips_declared", "gossip.publishers"))
    until("what listed ones declare is served", lambda: [served(node, "db") for node in NODES] in ([[f"10.66.0.{node}:5432"]] * len(NODES) for node in secrets))
    check("and nothing else", not any(served(node, "cache") for node in NODES))


run(walk)
