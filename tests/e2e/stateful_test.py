#!/usr/bin/env python3
"""A replaced database does not come back, in VIPs, DNS or the ingress: stateful_test.py MUSTER-DEV MUSTER"""

import json
import pathlib
import select
import subprocess
import sys
import tempfile
import time

from edge_haproxy import FILES, SOCKETS, haproxy
from harness import LIMIT, check_duration, require_programs
from web_cluster import DEV, NAME, NODES, check, dev, fault, get, muster_json, on, run, until

MASTER = "10.66.0.250:5050"
CONFIG = f'[edge]\ngroups = ["external"]\ndirectory = "{FILES}"\nsockets = "{SOCKETS}"\n'

# Responds to each line with its task ID, for as long as the client keeps the connection open.
SERVER = """
import os, socketserver, sys
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for _ in self.rfile:
            self.wfile.write(os.environ["MESOS_TASK_ID"].encode() + b"\\n")
socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Handler).serve_forever()
"""
# Prints the first response. When the connection breaks, it prints the time of the last response.
CLIENT = """
import socket, sys, time
stream = socket.create_connection((sys.argv[1], int(sys.argv[2]))).makefile("rwb", 0)
last = None
try:
    while stream.write(b"\\n") and (line := stream.readline()):
        if last is None:
            print(line.decode().strip(), flush=True)
        last = time.time()
        time.sleep(0.05)
except OSError:
    pass
print(last, flush=True)
"""


def database(name, service_port, directory, **fields):
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": str(service_port), **fields.pop("labels", {})}
    return {"id": f"/{name}", "cmd": f"exec {sys.executable} -S {directory}/server.py $PORT0", "instances": 0, "labels": labels,
            "portDefinitions": [{"port": service_port, "labels": {"VIP_0": f"/{name}:5432"}}],
            "unreachableStrategy": {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 600}, **fields}


def instances(app):
    """Returns the app's running tasks according to muster-dev, the oldest first."""
    return [{"id": task["task"], "node": int(task["node"].removeprefix("node")), "address": task["address"]}
            for task in json.loads(dev("ps", "--json").stdout)["tasks"] if task["app"] == f"/{app}" and task["state"] == "RUNNING"]


def query(node, host, port):
    """Returns the ID of the task that responds to a new connection, or an empty string."""
    script = f"exec 3<>/dev/tcp/{host}/{port} && echo >&3 && read -t 10 -u 3 line && echo $line"
    return on(node, "timeout", "15", "bash", "-c", script).strip()


def vip(app):
    return f"{app}.marathon.l4lb.thisdcos.directory"


def resolved(node, app):
    return {line.split()[0] for line in on(node, "getent", "ahostsv4", f"{app}.marathon.mesos").splitlines()}


def exclusions(app, task):
    return {one.get("exclusion") for node in NODES for one in get(f"/v1/tasks?app={app}", node) if one["id"] == task["id"]}


def edge_state(task):
    return next((one["state"] for port in get("/v1/edge", 1).get("apps", []) for one in port["instances"] if one["task"] == task["id"]), None)


def read_line(client):
    return client.stdout.readline().decode().strip() if select.select([client.stdout], [], [], LIMIT)[0] else ""


def connect(node, host, port, *options):
    command = [DEV, "exec", "--name", NAME, str(node), *options, "--", sys.executable, "-S", "-c", CLIENT, host, str(port)]
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, bufsize=0)


def set_agent(task, act):
    fault(MASTER, {"fault": "agent", "act": act, "node": task["node"]})


def check_replacement(app, port, old, exclusion):
    until(f"{app}: muster-dev starts a replacement", lambda: len(instances(app)) == 2)
    new = instances(app)[1]
    until(f"{app}: every node marks the old instance as {exclusion}", lambda: exclusions(app, old) == {exclusion})
    until(f"{app}: the VIP and the ingress route to the replacement",
          lambda: query(2, vip(app), 5432) == query(2, "10.66.0.1", port) == new["id"])
    until(f"{app}: DNS returns only the replacement", lambda: all(resolved(node, app) == {f"10.66.0.{new['node']}"} for node in NODES))


def check_crash(app, port, old):
    dev("kill", instances(app)[1]["id"], "--signal", "KILL")
    until(f"{app}: DNS is empty after the replacement crashes", lambda: not any(resolved(node, app) for node in NODES))
    until(f"{app}: the VIP has no backend", lambda: all(muster_json(node, "vip", f"{app}.marathon")[0] == 3 for node in NODES))
    check(f"{app}: neither the VIP nor the ingress falls back", query(2, vip(app), 5432) == query(2, "10.66.0.1", port) == "")
    check(f"{app}: muster edge reports the old instance as replaced", edge_state(old) == "replaced", edge_state(old))


def single():
    dev("scale", "/db", 1)
    until("an app with MUSTER_SINGLE starts", lambda: instances("db"))
    old = instances("db")[0]
    other = old["node"] % len(NODES) + 1
    until("the database responds through the VIP and the ingress", lambda: query(other, vip("db"), 5432) == query(other, "10.66.0.1", 10001) == old["id"])
    clients = {"a host process": connect(other, vip("db"), 5432), "a container": connect(other, vip("db"), 5432, "--container"),
               "the ingress": connect(other, "10.66.0.1", 10001), "a direct client": connect(other, *old["address"].split(":"))}
    try:
        for name, client in clients.items():
            check(f"{name} is connected to the old instance", read_line(client) == old["id"])
        began = time.time()
        set_agent(old, "unreachable")
        check_replacement("db", 10001, old, "superseded")
        for name, client in clients.items():
            last_response = read_line(client)
            check(f"the connection of {name} is reset", bool(last_response))
            check_duration(check, f"the last response to {name}", float(last_response or "inf") - began, 1)
    finally:
        for client in clients.values():
            client.terminate()
            client.wait(LIMIT)
    check_crash("db", 10001, old)
    set_agent(old, "return")
    until("the old instance serves once Mesos reports it and no newer one is left", lambda: query(other, vip("db"), 5432) == old["id"])
    dev("remove", "/db")


def unlabeled():
    dev("scale", "/cache", 1)
    until("an app without the label starts", lambda: instances("cache") and query(2, vip("cache"), 5432))
    old = instances("cache")[0]
    set_agent(old, "unreachable")
    check_replacement("cache", 10002, old, "replaced")
    check_crash("cache", 10002, old)
    set_agent(old, "return")


def resident():
    dev("scale", "/disk", 1)
    until("an app with a persistent volume starts", lambda: instances("disk") and query(2, vip("disk"), 5432))
    first = instances("disk")[0]
    dev("scale", "/disk", 2)
    until("a second instance starts on another node", lambda: all(len(resolved(node, "disk")) == 2 for node in NODES))
    set_agent(first, "unreachable")
    until("muster edge blames the agent, not the host", lambda: edge_state(first) == "agent unreachable")
    until("DNS omits the unreachable instance", lambda: resolved(2, "disk") == {f"10.66.0.{instances('disk')[1]['node']}"})
    dev("scale", "/disk", 1)
    until("it is not replaced, and serves as a last resort", lambda: instances("disk") == [first] and query(2, vip("disk"), 5432) == first["id"])
    set_agent(first, "return")
    dev("scale", "/disk", 0)
    until("it stops", lambda: not get("/v1/tasks?app=disk", 1))
    dev("scale", "/disk", 1)
    until("it starts again", lambda: instances("disk"))
    second = instances("disk")[0]
    check("it keeps its instance ID and its node", (second["id"], second["node"]) == (first["id"][:-1] + "2", first["node"]), second)


def walk():
    with haproxy():
        resident()
        single()
        unlabeled()


require_programs("haproxy", "getent")
with tempfile.TemporaryDirectory() as directory:
    # A crashed task stays down during the test, because its restart delay is long.
    slow_restart = {"backoffSeconds": 3000, "maxLaunchDelaySeconds": 3000}
    volume = {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}]}
    apps = [database("db", 10001, directory, labels={"MUSTER_SINGLE": "true"}, **slow_restart),
            database("cache", 10002, directory, **slow_restart),
            database("disk", 10003, directory, container=volume, unreachableStrategy="disabled")]
    for name, text in (("server.py", SERVER), ("apps.json", json.dumps(apps)), ("edge.toml", CONFIG)):
        pathlib.Path(directory, name).write_text(text)
    run(walk, "--extra-config", f"{directory}/edge.toml", f"{directory}/apps.json")
