#!/usr/bin/env python3
"""Who a node is, and where: machines of one image, addresses that nobody has configured, join addresses that are gone,
keys of nodes that are away, a port that is closed.

identity_test.py MUSTER-DEV MUSTER: one cluster of three; prints what failed.
"""

import json

from harness import line_mentions, mentions
from web_cluster import MUSTER, NODES, backends, check, dev, get, metric, muster_json, on, publisher, run, until

CONFIG = "/run/muster-dev/muster.toml"
ID = "/run/muster-dev/state/node"


def shell(node, script):
    return on(node, "sh", "-c", script)


def stop_all():
    for node in NODES:
        dev("kill-agent", node)


def start(node):
    """Its sockets are free only once the killed one is gone."""
    def responds():
        dev("start-agent", node)  # has no effect if the daemon is running
        return get("/v1/status", node)
    until(f"the daemon of node {node} starts", responds)


def start_all():
    for node in NODES:
        dev("start-agent", node)
    for node in NODES:
        start(node)


def members(node):
    """Ids of those that the node believes alive."""
    return {m["id"] for m in get("/v1/nodes", node).get("nodes", []) if m["status"] == "alive"}


def one_cluster():
    return all(len(members(node)) == len(NODES) for node in NODES) and publisher() is not None and all(backends(node) == 3 for node in NODES)


def muster(node, *arguments, text=""):
    return shell(node, f"printf '%s\\n' '{text}' | {MUSTER} {' '.join(arguments)} 2>&1")


def clones():
    stop_all()
    identity = on(1, "cat", ID)
    for node in NODES[1:]:
        shell(node, f"printf '%s\\n' '{identity.strip()}' >{ID}")
    start_all()
    until("nodes of one image, alone with each other, become nodes of their own and one cluster", one_cluster)
    ids = {node: get("/v1/status", node)["gossip"]["id"] for node in NODES}
    check("a clone logs its new ID and the node that had the same one", any(
        line_mentions(dev("logs", node).stdout, ids[node], f"10.66.0.{other}:61420") for node in NODES for other in NODES if other != node))

    dev("kill-agent", 3)
    identity = on(1, "cat", ID)
    shell(3, f"printf '%s\\n' '{identity.strip()}' >{ID}")
    start(3)
    until("so does one clone among healthy nodes", one_cluster)
    dev("scale", "/web", 0)
    until("it follows what changes then", lambda: all(backends(node) == 0 for node in NODES))
    dev("scale", "/web", 3)
    until("and what comes back", one_cluster)


def addresses():
    # A VPN has the default route of one, another has none.
    shell(3, "ip route del default; ip link add vpn type bridge; ip address add 172.31.0.3/16 dev vpn; ip link set vpn up; ip route add default dev vpn")
    shell(2, "ip route del default")
    for node in (2, 3):
        dev("kill-agent", node)
        shell(node, f"sed -i '/^address/d' {CONFIG}")
        start(node)
    until("nodes without node.address listen where the others reach them", one_cluster)
    for node in (2, 3):
        own = f"10.66.0.{node}"
        status = get("/v1/status", node)
        check(f"node {node}: status has its address", status.get("node", {}).get("addresses") == [own], status.get("node"))
        name = muster(node, "resolve", "thisnode.thisdcos.directory")
        check(f"node {node}: so has thisnode", f"A\t{own}\n" in name and "A\t127.0.0.1" not in name, name)
        shown = muster(node, "check", "--config", CONFIG)
        check(f"node {node}: muster check shows the address and its origin", line_mentions(shown, own, "10.66.0.1", "gossip.join"), shown)


def join_is_gone():
    stop_all()
    for node in NODES:
        shell(node, f"sed -i 's/^join.*/join = [\"10.66.0.99\"]/' {CONFIG}; rm -rf /run/muster-dev/state/*")
    # The steps below kill node 3. Were it the publisher, its successor would write all anew, and changes travel by UDP.
    shell(3, f"sed -i 's/^masters/observer = \"no\"\\nmasters/' {CONFIG}")
    log_start = {node: len(dev("logs", node).stdout) for node in NODES}
    start_all()
    until("where no address of join answers, the master's agents are asked", one_cluster)
    check("the log points to gossip.join", any(line_mentions(dev("logs", node).stdout[log_start[node]:], "gossip.join", "master") for node in NODES))
    dev("cut", 3)
    until("a partitioned node reports that it is isolated", lambda: metric(3, "muster_gossip_isolated") == 1)
    dev("heal", 3)
    until("and is one of them again", one_cluster)


def keys():
    ring = ["--config", CONFIG]
    old, = (key["id"] for key in json.loads(muster(1, "keys", "--json"))["keys"])
    dev("kill-agent", 3)
    until("the others know that one is away", lambda: len(members(1)) == 2 and len(members(2)) == 2)
    new = muster(1, "keys", "new").strip()
    for node in (1, 2):
        muster(node, "keys", "add", *ring, text=new)
    fresh = next(key["id"] for key in json.loads(muster(1, "keys", "--json"))["keys"] if key["id"] != old)
    until("both running nodes have the new key", lambda: [key["have"] for key in muster_json(1, "keys")[1]["keys"]] == [2, 2])
    said = muster(1, "keys", "use", fresh, *ring)
    check("a key that a stopped node lacks is not used", "10.66.0.3:61420" in said and "--force" in said, said)
    check("and `muster keys` names that node", "10.66.0.3:61420" in muster(1, "keys"), muster(1, "keys"))
    start(3)
    until("it comes back to the others", one_cluster)
    muster(3, "keys", "add", *ring, text=new)

    def switches_key():
        muster(1, "keys", "use", fresh, *ring)
        return [key["id"] for key in muster_json(1, "keys")[1]["keys"] if key["seals"]] == [fresh]
    until("the key can be used once every node has it", switches_key)


def closed_port():
    dev("kill-agent", 3)
    shell(3, "rm -rf /run/muster-dev/state/*; nft 'add table inet closed; add chain inet closed out { type filter hook output priority 0; }; "
             "add rule inet closed out tcp dport 61420 drop'")
    log_start = len(dev("logs", 3).stdout)
    start(3)

    def named():
        error = get("/v1/status", 3)["gossip"]["last_error"]
        return mentions(error, "TCP", 61420) and "10.66.0." in error and error in muster(3, "status")

    until("a node that is reachable only by UDP reports the closed TCP port", named)
    check("the log reports the closed TCP port", line_mentions(dev("logs", 3).stdout[log_start:], "TCP", 61420))
    shell(3, "nft delete table inet closed")
    until("and has the state once the port is open", one_cluster)


def walk():
    until("three nodes are one cluster", one_cluster)
    clones()
    addresses()
    join_is_gone()
    keys()
    closed_port()


run(walk)
