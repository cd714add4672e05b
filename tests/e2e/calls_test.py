#!/usr/bin/env python3
"""Who calls whom, in a cluster of three: calls_test.py MUSTER-DEV MUSTER

/web runs on one node; /shop calls it from the network of another node, and /cart from a container of its own.
"""

import json
import tempfile

import web_cluster
from harness import mentions
from web_cluster import MUSTER, check, dev, get, muster_json, on, run, until

HOST = "web.marathon.l4lb.thisdcos.directory"
# Keeps each connection for a moment, as clients with a pool do.
CLIENT = f"""exec python3 -c '
import socket, time
while True:
    try:
        with socket.create_connection(("{HOST}", 80), 5):
            time.sleep(0.5)
    except OSError:
        time.sleep(0.1)
'"""
CALLERS = [{"id": "/shop", "cmd": CLIENT, "instances": 1},
           {"id": "/team/cart", "cmd": CLIENT, "instances": 1, "networks": [{"mode": "container/bridge"}]}]
NAMES = ["web", "/web", "WEB.marathon", f"{HOST}:80", f"http://{HOST}/"]


def node_of(app):
    """Its number, of the first task's address."""
    tasks = get(f"/v1/tasks?app={app}", 1)
    return int(tasks[0]["agent_addresses"][0].rsplit(".", 1)[1]) if tasks else None


def callers(node):
    answer = get("/v1/calls?app=web", node)
    return {call["from"]: call for call in answer.get("calls", []) if "web" in call["apps"]}


def walk():
    shop, cart = node_of("shop"), node_of("cart.team")
    check("they run elsewhere", node_of("web") not in (shop, cart), f"{shop} {cart}")
    for node in web_cluster.NODES:
        until(f"node {node} knows a process on a node's network by its task, and a container by its address",
              lambda node=node: callers(node).keys() == {"shop", "cart.team"})
    check("and where they are", [callers(1)[name]["nodes"] for name in ("shop", "cart.team")] == [[f"10.66.0.{node}"] for node in (shop, cart)])
    until("new connections are counted", lambda: callers(1)["shop"]["per_second"] > 0.2)
    call = callers(1)["shop"]
    check("with what it calls, and how much", call["to"] == "web.marathon:80/tcp" and call["kind"] == "app" and call["open"] <= 2, json.dumps(call))

    for name in NAMES:
        said = on(1, MUSTER, "calls", name)
        check(f"muster calls {name}", "\nshop " in said and mentions(said, "web.marathon:80/tcp"), said)
    said = on(1, MUSTER, "calls", "/team/cart")
    check("muster calls of a caller lists the app that it calls", "\nweb " in said and "\nshop " not in said and mentions(said, "cart.team"), said)
    said = dev("exec", 1, "--", MUSTER, "calls", "wbe")
    check("an unknown name fails with a suggestion", said.returncode == 1 and mentions(said.stderr, "wbe", "web"), said.stderr)

    other = next(node for node in web_cluster.NODES if node not in (1, shop))
    dev("kill-agent", other)

    def reports_missing_node():
        missing = muster_json(1, "calls")[1].get("unheard", [])
        return [one["node"] for one in missing] == [f"10.66.0.{other}"] and missing[0]["why"] in on(1, MUSTER, "calls")
    until("muster calls reports the node that is down", reports_missing_node)


web_cluster.APP["instances"] = 1
with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
    json.dump(CALLERS, file)
    file.flush()
    run(walk, file.name)
