#!/usr/bin/env python3
"""Four real daemons: deaths of daemons and hosts, of who publishes, keys that rotate, who may publish,
a node with another key.

gossip_test.py MUSTER-DEV MUSTER SOURCE: one cluster, every check; prints what failed.
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, WaitFailed, line_mentions, mentions, metric_value, require_namespaces, require_programs

DEV, MUSTER, SOURCE = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])
NAME = f"gossip{os.getpid()}"
NODES = 4
failures = []


def dev(command, *arguments):
    return subprocess.run([DEV, command, "--name", NAME, *map(str, arguments)], capture_output=True, text=True, timeout=120).stdout


def get(node, path):
    out = dev("exec", node, "--", "curl", "-s", "-m", "5", f"http://localhost:61421{path}")
    try:
        return json.loads(out)
    except json.JSONDecodeError:
        return None


def number(member):
    return int(member["endpoints"][0].split(":")[0].rsplit(".", 1)[1])


def statuses(node):
    nodes = get(node, "/v1/nodes")
    return {number(m): m["status"] for m in nodes["nodes"]} if nodes else {}


def publisher(node):
    nodes = get(node, "/v1/nodes")
    found = [number(m) for m in nodes["nodes"] if m["publisher"]] if nodes else []
    return found[0] if len(found) == 1 else None


def backends(node):
    vips = get(node, "/v1/vips") or []
    return {b["ip"].rsplit(".", 1)[1] for v in vips for b in v["backend"]}


def node_changes(node, since):
    """Returns the node's recent changes that are about cluster members. Only those contain the gossip port."""
    return [c["text"] for c in get(node, "/v1/changes")["changes"] if c["at"] > since and ":61420" in c["text"]]


def metric(node, series):
    """Returns None if the series is absent or the daemon is unreachable."""
    return metric_value(dev("exec", node, "--", "curl", "-s", "-m", "5", "http://localhost:61421/metrics"), series)


def eventually(what, holds):
    end = time.monotonic() + LIMIT
    while time.monotonic() < end:
        if holds():
            print("ok      " + what)
            return
        time.sleep(0.1)
    print("FAILED  " + what)
    failures.append(what)
    raise WaitFailed(what)


def check(what, holds, shown):
    print(("ok      " if holds else "FAILED  ") + what + ("" if holds else f": {shown}"))
    if not holds:
        failures.append(what)


def others(node):
    return [n for n in range(1, NODES + 1) if n != node]


def walk():
    everybody = {n: "alive" for n in range(1, NODES + 1)}
    eventually("every node knows every node", lambda: all(statuses(n) == everybody for n in everybody))
    eventually("one publishes, and all agree on which", lambda: publisher(1) is not None and len({publisher(n) for n in everybody}) == 1)
    eventually("every node serves what one of them observed", lambda: all(len(backends(n)) == NODES for n in everybody))

    first = publisher(1)
    watcher, other = others(first)[:2]
    killed_at = time.time()
    dev("kill-agent", first)
    eventually("a daemon that is killed is known to be down, and its host to be there", lambda: all(statuses(n).get(first) == "daemon_down" for n in others(first)))
    eventually("the recent changes list the killed daemon", lambda: any(mentions(text, f"10.66.0.{first}:61420") for text in node_changes(watcher, killed_at)))
    eventually("no backend leaves with it", lambda: len(backends(watcher)) == NODES)
    eventually("another publishes", lambda: publisher(watcher) not in (None, first))
    dev("scale", "/web", NODES - 1)
    eventually("and what changes then reaches all", lambda: all(len(backends(n)) == NODES - 1 for n in others(first)))
    dev("scale", "/web", NODES)
    dev("start-agent", first)
    eventually("the daemon comes back, and serves the same", lambda: statuses(watcher) == everybody and len(backends(first)) == NODES)

    gone = next(n for n in others(first) if n not in (publisher(watcher), watcher))
    dev("cut", gone)
    eventually("a host that is cut off is known to be down", lambda: all(statuses(n).get(gone) == "host_down" for n in others(gone)))
    eventually("its backends leave, and only those", lambda: all(backends(n) == {str(m) for m in others(gone)} for n in others(gone)))
    dev("heal", gone)
    eventually("healed, everything is as before", lambda: all(statuses(n) == everybody and len(backends(n)) == NODES for n in everybody))

    by_the_master()
    rotation()
    publishers()
    stranger(gone, other if other != gone else watcher)


def by_the_master():
    """Every daemon starts anew, knowing no address and nothing from before."""
    everybody = {n: "alive" for n in range(1, NODES + 1)}

    def with_join():
        return [n for n in everybody if "\njoin" in dev("exec", n, "--", "cat", "/run/muster-dev/muster.toml")]

    check("the nodes start with gossip.join", with_join(), "no configuration has it")
    for n in everybody:
        dev("kill-agent", n)
    for n in everybody:
        dev("exec", n, "--", "sh", "-c", "sed -i '/^join/d; s/^.node.$/&\\nagent = \"127.0.0.1:5051\"/' /run/muster-dev/muster.toml; "
            "rm -rf /run/muster-dev/state/*")
    check("gossip.join is removed everywhere", not with_join(), with_join())
    for n in everybody:
        dev("start-agent", n)
    eventually("nodes that know nobody find each other by the master's list of agents", lambda: all(statuses(n) == everybody for n in everybody))
    eventually("one of them publishes, and all serve it", lambda: publisher(1) is not None and all(len(backends(n)) == NODES for n in everybody))
    gone = others(publisher(1))[-1]
    dev("cut", gone)
    eventually("a host whose agent is named by loopback is known to be down, too", lambda: all(statuses(n).get(gone) == "host_down" for n in others(gone)))
    dev("heal", gone)
    eventually("and to be back", lambda: all(statuses(n) == everybody and len(backends(n)) == NODES for n in everybody))


def muster(node, *arguments, text=None):
    done = subprocess.run([DEV, "exec", "--name", NAME, str(node), "--", MUSTER, *arguments], input=text, capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def change_keys(node, *arguments, text=None):
    return muster(node, "keys", *arguments, "--config", "/run/muster-dev/muster.toml", text=text)


def key_table(node):
    status, out = muster(node, "keys", "--json")
    return {k["id"]: k for k in json.loads(out)["keys"]} if status == 0 else {}


def rotation():
    """All nodes to another key, one step at a time, while tasks come and go."""
    everybody = range(1, NODES + 1)
    old, = key_table(1)
    new = muster(1, "keys", "new")[1]
    begun = time.time()
    count = [NODES]

    def changed():
        count[0] = NODES - 1 if count[0] == NODES else NODES
        dev("scale", "/web", count[0])
        eventually(f"  a change reaches all ({count[0]} backends)", lambda: all(len(backends(n)) == count[0] for n in everybody))

    change_keys(1, "add", text=new)
    fresh, = set(key_table(1)) - {old}
    status, out = change_keys(1, "use", fresh)
    check("a key that others lack is not used", status == 3 and mentions(out, NODES - 1, "--force") and not key_table(1)[fresh]["seals"], out)
    changed()
    for n in everybody:
        change_keys(n, "add", text=new)
    eventually("every node has the new key, and all know it", lambda: all(key_table(n).get(fresh, {}).get("have") == NODES for n in everybody))
    for n in everybody:
        change_keys(n, "use", fresh)
        changed()
    eventually("every node seals with it", lambda: all(key_table(n).get(fresh, {}).get("seal") == NODES for n in everybody))
    for n in everybody:
        change_keys(n, "drop", old)
    changed()
    eventually("the old one is nobody's", lambda: all(list(key_table(n)) == [fresh] for n in everybody))
    told = {n: node_changes(n, begun) for n in everybody}
    check("and no node was taken for dead meanwhile", not any(told.values()), told)
    if count[0] != NODES:
        changed()


def publishers():
    """Nodes 1 and 2 have listed keys, 3 has the list, and 4 neither: it believes all and takes itself for a publisher, as a stolen one would."""
    everybody = {n: "alive" for n in range(1, NODES + 1)}
    secrets = {n: muster(n, "keys", "new")[1].strip() for n in (1, 2)}
    listed = [muster(n, "keys", "public", text=secret + "\n")[1].strip() for n, secret in secrets.items()]
    for n in everybody:
        dev("kill-agent", n)
    for n in (1, 2, 3):
        lines = f"publishers = {json.dumps(listed)}" + ('\\nsigning_key_file = "/run/muster-dev/signing.key"' if n in secrets else "")
        dev("exec", n, "--", "sh", "-c", f"umask 077; echo {secrets.get(n, '')} >/run/muster-dev/signing.key; "
                                         f"sed -i '/^.gossip]/a {lines}' /run/muster-dev/muster.toml")
    for n in everybody:
        dev("start-agent", n)
    eventually("where publishers are listed, one of them publishes for all",
               lambda: publisher(3) in (1, 2) and statuses(3) == everybody and all(len(backends(n)) == NODES for n in everybody))
    table = muster(3, "keys")[1]
    check("and every node knows who signs", all(key in table for key in listed) and "10.66.0.1:" in table and "10.66.0.2:" in table, table)
    status, reason = muster(3, "status")[1], get(3, "/v1/status")["gossip"]["never_publishes"]
    check("a node without a signing key reports why it cannot publish", reason and reason in status, status)

    log_start = len(dev("logs", 3))
    for n in (1, 2):
        dev("kill-agent", n)
    eventually("without them another one tells the news", lambda: publisher(4) == 4)
    dev("scale", "/web", NODES - 1)
    eventually("who believes all takes them", lambda: len(backends(4)) == NODES - 1)
    eventually("a node with gossip.publishers rejects unsigned updates and logs their sender", lambda: metric(3, 'muster_gossip_events_total{kind="unsigned"}')
               and line_mentions(dev("logs", 3)[log_start:], "10.66.0.4:61420", "gossip.publishers"))
    check("and serves what was signed", len(backends(3)) == NODES and publisher(3) is None, (backends(3), publisher(3)))
    for n in (1, 2):
        dev("start-agent", n)
    eventually("a listed one is back, and all believe it", lambda: publisher(3) in (1, 2) and all(len(backends(n)) == NODES - 1 for n in everybody))
    dev("scale", "/web", NODES)
    eventually("and follow it", lambda: all(len(backends(n)) == NODES for n in everybody))


def stranger(node, witness):
    """The daemon of `node` stops; one with another key takes its place."""
    wrong_key = 'muster_gossip_datagrams_dropped_total{kind="wrong_key"}'
    dropped, log_start = metric(witness, wrong_key), len(dev("logs", witness))
    check("the witness is running", dropped is not None, wrong_key)
    dev("kill-agent", node)
    script = ("umask 077; sed s,/run/muster-dev/gossip.key,/run/other.key, /run/muster-dev/muster.toml >/run/other.toml; "
              "head -c 32 /dev/urandom | od -An -tx1 | tr -d ' \\n' >/run/other.key; "
              # Its sockets are free only once the killed one is gone.
              f"exec timeout 250 sh -c 'until {MUSTER} agent --config /run/other.toml; do sleep 0.2; done'")
    with tempfile.TemporaryFile("w+") as log:
        process = subprocess.Popen([DEV, "exec", "--name", NAME, str(node), "--", "sh", "-c", script], stdout=log, stderr=log)

        def said():
            log.seek(0)
            return log.read()

        try:
            eventually("a node with another gossip key logs that it is rejected", lambda: any(line_mentions(said(), f"10.66.0.{n}", "key") for n in others(node)))
            eventually("the witness counts and logs the rejected datagrams", lambda: (metric(witness, wrong_key) or 0) > dropped
                       and line_mentions(dev("logs", witness)[log_start:], f"10.66.0.{node}", "key"))
            eventually("the witness sees the other members, and considers that node down",
                       lambda: statuses(witness) == {**{n: "alive" for n in others(node)}, node: "daemon_down"})
        finally:
            if failures:
                print(said()[-2000:])
            process.terminate()
            process.wait(LIMIT)


def main():
    with tempfile.TemporaryDirectory() as folder:
        app = json.loads((SOURCE / "examples/web.json").read_text())
        app["instances"] = NODES
        path = pathlib.Path(folder) / "web.json"
        path.write_text(json.dumps(app))
        cluster = subprocess.Popen([DEV, "--name", NAME, "--nodes", str(NODES), "--muster", MUSTER, str(path)],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            subprocess.run([DEV, "wait", "--name", NAME, "--seconds", str(LIMIT)], check=True, timeout=LIMIT + 30)
            walk()
        except WaitFailed:
            pass  # already counted as a failure
        finally:
            if failures or sys.exc_info()[0]:
                for n in range(1, NODES + 1):
                    print(f"--- node {n}\n" + dev("logs", n)[-3000:])
            cluster.terminate()
            cluster.wait(LIMIT)
    print(f"{len(failures)} failed" if failures else "all good")
    sys.exit(1 if failures else 0)


require_namespaces()
require_programs("curl", "ip", "nft")
main()
