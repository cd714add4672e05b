"""A replaced database does not come back, in VIPs, DNS or the ingress."""

import contextlib
import select
import subprocess
import sys
import time

import pytest

from testkit import LIMIT, check_duration, require_programs, wait_until
from testkit.cluster import WEB_APP, Cluster
from testkit.haproxy import EDGE_CONFIG, haproxy
from testkit.programs import background

MASTER, INGRESS = "10.66.0.250:5050", "10.66.0.1"
SERVICE_PORTS = {"db": 10001, "cache": 10002, "disk": 10003, "queue": 10004}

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


def database(name, server_path, labels=(), **fields):
    return {"id": f"/{name}", "cmd": f"exec {sys.executable} -S {server_path} $PORT0", "instances": 0,
            "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": str(SERVICE_PORTS[name]), **dict(labels)},
            "portDefinitions": [{"port": SERVICE_PORTS[name], "labels": {"VIP_0": f"/{name}:5432"}}],
            "unreachableStrategy": {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 600}, **fields}


@pytest.fixture(scope="module")
def cluster(module_directory):
    """Each case has its own app, which starts without instances."""
    require_programs("haproxy", "getent")
    server_path = module_directory / "server.py"
    server_path.write_text(SERVER)
    slow_restart = {"backoffSeconds": 3000, "maxLaunchDelaySeconds": 3000}  # a crashed task stays down during the test
    volume = {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}]}
    apps = [database("db", server_path, labels={"MUSTER_SINGLE": "true"}, **slow_restart),
            database("queue", server_path, labels={"MUSTER_SINGLE": "true"}, **slow_restart),
            database("cache", server_path, **slow_restart),
            database("disk", server_path, container=volume, unreachableStrategy="disabled", **slow_restart)]
    with Cluster([*apps, WEB_APP], config=EDGE_CONFIG) as cluster, haproxy(cluster):
        yield cluster


def instances(cluster, app):
    """Returns the app's running tasks according to muster-dev, the oldest first."""
    return [{"id": task["task"], "node": int(task["node"].removeprefix("node")), "address": task["address"]}
            for task in cluster.tasks(f"/{app}") if task["state"] == "RUNNING"]


def start_first_instance(cluster, app):
    cluster.dev("scale", f"/{app}", 1)
    first, = wait_until(lambda: instances(cluster, app), f"{app} runs")
    wait_until(lambda: query_vip(cluster, app) == first["id"], "the VIP responds")
    return first


def query(cluster, node, host, port):
    """Returns the ID of the task that responds to a new connection, or an empty string."""
    script = f"exec 3<>/dev/tcp/{host}/{port} && echo >&3 && read -t 10 -u 3 line && echo $line"
    return cluster.output(node, "timeout", "15", "bash", "-c", script).strip()


def vip(app):
    return f"{app}.marathon.l4lb.thisdcos.directory"


def query_vip(cluster, app, node=2):
    return query(cluster, node, vip(app), 5432)


def query_ingress(cluster, app, node=2):
    return query(cluster, node, INGRESS, SERVICE_PORTS[app])


def resolved(cluster, node, app):
    return {line.split()[0] for line in cluster.output(node, "getent", "ahostsv4", f"{app}.marathon.mesos").splitlines()}


def exclusions(cluster, app, task):
    return {one.get("exclusion") for node in cluster.nodes for one in cluster.get(node, f"/v1/tasks?app={app}") if one["id"] == task["id"]}


def ingress_state(cluster, task):
    return next((one["state"] for port in cluster.get(1, "/v1/edge").get("apps", []) for one in port["instances"] if one["task"] == task["id"]), None)


def connect(cluster, node, host, port, *exec_options):
    return background(cluster.dev_path, "exec", "--name", cluster.name, node, *exec_options, "--", sys.executable, "-S", "-c", CLIENT, host, port,
                      stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, bufsize=0)


def read_line(client):
    return client.stdout.readline().decode().strip() if select.select([client.stdout], [], [], LIMIT)[0] else ""


@contextlib.contextmanager
def agent_unreachable(cluster, task, via=1):
    """Mesos considers the task's agent unreachable while the block runs. The task keeps running."""
    cluster.inject_faults(MASTER, {"fault": "agent", "act": "unreachable", "node": task["node"]}, via=via)
    try:
        yield
    finally:
        cluster.inject_faults(MASTER, {"fault": "agent", "act": "return", "node": task["node"]}, via=via)


def wait_for_replacement(cluster, app, old, exclusion):
    wait_until(lambda: len(instances(cluster, app)) == 2, "muster-dev starts a replacement")
    new = instances(cluster, app)[1]
    wait_until(lambda: exclusions(cluster, app, old) == {exclusion}, f"every node marks the old instance as {exclusion}")
    wait_until(lambda: query_vip(cluster, app) == query_ingress(cluster, app) == new["id"], "the VIP and the ingress route to the replacement")
    wait_until(lambda: all(resolved(cluster, node, app) == {f"10.66.0.{new['node']}"} for node in cluster.nodes), "DNS has only the replacement")


def assert_no_fallback_after_a_crash(cluster, app, old):
    cluster.dev("kill", instances(cluster, app)[1]["id"], "--signal", "KILL")
    wait_until(lambda: not any(resolved(cluster, node, app) for node in cluster.nodes), "DNS is empty")
    wait_until(lambda: all(cluster.muster_json(node, "vip", f"{app}.marathon")[0] == 3 for node in cluster.nodes), "the VIP has no backend")
    assert query_vip(cluster, app) == query_ingress(cluster, app) == ""
    assert ingress_state(cluster, old) == "replaced"


def test_instance_with_a_persistent_volume_is_not_replaced(cluster):
    first = start_first_instance(cluster, "disk")
    cluster.dev("scale", "/disk", 2)
    wait_until(lambda: all(len(resolved(cluster, node, "disk")) == 2 for node in cluster.nodes), "a second instance runs on another node")
    with agent_unreachable(cluster, first):
        wait_until(lambda: ingress_state(cluster, first) == "agent unreachable", "the ingress reports the agent, not the host")
        wait_until(lambda: resolved(cluster, 2, "disk") == {f"10.66.0.{instances(cluster, 'disk')[1]['node']}"}, "DNS omits the unreachable instance")
        cluster.dev("kill", instances(cluster, "disk")[1]["id"], "--signal", "KILL")
        wait_until(lambda: instances(cluster, "disk") == [first] and query_vip(cluster, "disk") == first["id"],
                   "the unreachable instance serves as a last resort")

    cluster.dev("scale", "/disk", 0)
    wait_until(lambda: not cluster.get(1, "/v1/tasks?app=disk"), "the instance stops")
    cluster.dev("scale", "/disk", 1)
    second = wait_until(lambda: instances(cluster, "disk"), "the instance starts again")[0]
    assert (second["id"], second["node"]) == (first["id"][:-1] + "2", first["node"])


@pytest.mark.timed
def test_replacing_a_muster_single_instance_resets_its_connections(cluster):
    old = start_first_instance(cluster, "db")
    other = old["node"] % len(cluster.nodes) + 1
    wait_until(lambda: query_vip(cluster, "db", other) == query_ingress(cluster, "db", other) == old["id"], "the VIP and the ingress respond")
    targets = {"host process": (vip("db"), 5432), "container": (vip("db"), 5432, "--container"),
               "ingress client": (INGRESS, SERVICE_PORTS["db"]), "direct client": old["address"].split(":")}
    with contextlib.ExitStack() as stack:
        clients = {name: stack.enter_context(connect(cluster, other, *target)) for name, target in targets.items()}
        for name, client in clients.items():
            assert read_line(client) == old["id"], name
        began = time.time()
        with agent_unreachable(cluster, old):
            wait_for_replacement(cluster, "db", old, "superseded")
            for name, client in clients.items():
                last_response = read_line(client)
                assert last_response, f"the connection of the {name} was not reset"
                check_duration(f"the last response to the {name}", float(last_response) - began, 1)
            assert_no_fallback_after_a_crash(cluster, "db", old)
            # A leader would kill the old instance as surplus when it returns.
            cluster.sh(1, "curl -fsS -X DELETE 'http://10.66.0.250:8080/v2/leader?seconds=600'")
    wait_until(lambda: query_vip(cluster, "db", other) == old["id"], "the old instance serves, because it is reachable and no newer one is left")
    cluster.dev("remove", "/db")
    cluster.dev("marathon", "start")


def test_replaced_instance_of_an_unlabeled_app_is_no_fallback(cluster):
    old = start_first_instance(cluster, "cache")
    with agent_unreachable(cluster, old):
        wait_for_replacement(cluster, "cache", old, "replaced")
        assert_no_fallback_after_a_crash(cluster, "cache", old)


def test_connections_to_a_disconnected_host_are_reset_when_the_replacement_runs(cluster):
    old = start_first_instance(cluster, "queue")
    others = [node for node in cluster.nodes if node != old["node"]]
    wait_until(lambda: all(query_vip(cluster, "queue", node) == old["id"] for node in others), "the VIP responds")
    targets = {"host process": (others[0], vip("queue"), 5432), "container": (others[1], vip("queue"), 5432, "--container"),
               "direct client": (others[1], *old["address"].split(":"))}
    with contextlib.ExitStack() as stack:
        clients = {name: stack.enter_context(connect(cluster, *target)) for name, target in targets.items()}
        for name, client in clients.items():
            assert read_line(client) == old["id"], name
        stack.enter_context(cluster.disconnected(old["node"]))
        wait_until(lambda: all(task["host_down"] for node in others for task in cluster.get(node, "/v1/tasks?app=queue"))
                   and any(cluster.metric(node, "muster_mesos_subscribed") for node in others),
                   "the other nodes notice that the host is down")
        # A daemon refreshes its list of MUSTER_SINGLE tasks every second. Real Mesos takes much longer to mark an agent unreachable.
        time.sleep(2)
        stack.enter_context(agent_unreachable(cluster, old, via=others[0]))
        wait_until(lambda: all([task["id"] != old["id"] for task in cluster.get(node, "/v1/tasks?app=queue")] == [True] for node in others),
                   "the other nodes have only the replacement")
        for name, client in clients.items():
            assert read_line(client), f"the connection of the {name} was not reset"
