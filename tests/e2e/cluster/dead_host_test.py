"""Waiting clients of a host survive every fault but its death, which they notice soon after Mesos reports it."""

import contextlib
import socket
import sys
import time

from testkit import LIMIT, require_programs, wait_until
from testkit.cluster import Cluster
from testkit.connections import has_ended
from testkit.haproxy import EDGE_CONFIG, haproxy
from testkit.netns import Namespace

MASTER = "10.66.0.250:5050"
NODE, DEAD = 1, 3
ROUND_SECONDS = 12  # longer than a first check takes to reset connections
# Responds to each line with its task ID, and accepts the sample WebSocket handshake of RFC 6455.
SERVER = """
import os, socketserver, sys
class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            if line == b"\\r\\n":
                self.wfile.write(b"HTTP/1.1 101 OK\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\nSec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\\r\\n\\r\\n")
            elif line == b"\\n":
                self.wfile.write(os.environ["MESOS_TASK_ID"].encode())
socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Handler).serve_forever()
"""
HANDSHAKE = b"GET / HTTP/1.1\r\nHost: chat.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"


def apps(server):
    """The lost task of /db gets no replacement, as in a replicated database."""
    return [{"id": "/db", "instances": 3, "cmd": f"exec {sys.executable} -S {server} $PORT0", "unreachableStrategy": "disabled",
             "portDefinitions": [{"port": 10001, "labels": {"VIP_0": "11.0.0.1:80"}}],
             "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "10001"}},
            {"id": "/chat", "instances": 3, "cmd": f"exec {sys.executable} -S {server} 80", "networks": [{"mode": "container", "name": "dcos"}],
             "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "11.0.0.2:80"}}]},
             "unreachableStrategy": {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 600},
             "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "chat.test"}}]


def responder(client):
    client.sendall(b"\n")
    return client.recv(200).decode()


def test_connections_end_only_when_the_host_is_dead_and_reported(directory):
    require_programs("haproxy")
    (directory / "server.py").write_text(SERVER)
    with Cluster(apps(directory / "server.py"), config=EDGE_CONFIG) as cluster, haproxy(cluster), contextlib.ExitStack() as stack:
        lost = {task["task"]: task for app in ("/db", "/chat") for task in cluster.tasks(app) if task["node"] == f"node{DEAD}"}
        to_live = []

        def connect_to_the_host(target):
            with cluster.entered(NODE), contextlib.suppress(ConnectionError):
                client = stack.enter_context(socket.create_connection(tuple(target.split(":")), LIMIT))
                if target == "10.66.0.1:80" and not (client.send(HANDSHAKE) and client.recv(1000).startswith(b"HTTP/1.1 101")):
                    return None
                if (task := responder(client)) in lost:
                    return client
                to_live.extend([client] if task else [])

        targets = ["11.0.0.1:80", "11.0.0.2:80", "10.66.0.1:10001", "10.66.0.1:80", *(task["address"] for task in lost.values())]
        to_dead = {target: wait_until(lambda: connect_to_the_host(target), f"{target} leads to the host", interval=0.05) for target in targets}

        def assert_all_work():
            assert all(map(responder, [*to_dead.values(), *to_live]))

        assert cluster.muster(NODE, "drain", next(iter(lost))).returncode == 0
        with cluster.master_stopped(), cluster.disconnected(DEAD):
            time.sleep(ROUND_SECONDS)
        assert_all_work()

        cluster.wait_for_members()
        wait_until(lambda: all(task in cluster.output(NODE, "curl", "-sL", f"http://{MASTER}/state") for task in lost), "the agent reregisters")
        wait_until(lambda: cluster.metric(cluster.publisher(), "muster_mesos_subscribed"), "the publisher has subscribed again")
        cluster.inject_faults(MASTER, {"fault": "agent", "act": "unreachable", "node": DEAD})
        wait_until(lambda: any(task.get("exclusion") == "replaced" for task in cluster.get(NODE, "/v1/tasks")), "a replacement serves")
        time.sleep(ROUND_SECONDS)
        assert_all_work()

        def hanging():
            return [target for target, client in to_dead.items() if not has_ended(client)]

        cluster.restart_daemons(NODE)
        cluster.wait_for_members()
        cluster.dev("cut", DEAD)
        wait_until(lambda: not hanging(), "the connections to the dead host end", timeout=45, detail=hanging)  # before HAProxy's idle timeout
        assert all(map(responder, to_live))
        changes = cluster.muster(NODE, "changes").stdout
        assert all(f"to task {task}" in changes for task in lost)


def test_healed_partition_keeps_the_connections_to_a_muster_single_task(directory):
    """Two nodes are partitioned together. Afterward, they learn that the task has left the view, although it has never ended."""
    (directory / "server.py").write_text(SERVER)
    singles = [apps(directory / "server.py")[0] | {"id": f"/db{number}", "instances": 1, "labels": {"MUSTER_SINGLE": "true"},
                                                   "portDefinitions": [{"port": 0}]} for number in range(5)]
    with Cluster(singles, nodes=5) as cluster:
        cluster.wait_for_members()
        publisher = cluster.publisher()
        minority = node, host = [one for one in cluster.nodes if one != publisher][-2:]
        task, = (one for one in cluster.listing()["tasks"] if one["node"] == f"node{host}")
        with cluster.entered(node):
            wait_until(lambda: Namespace().connects(f"10.66.0.{host}", int(task["address"].split(":")[1])), "the task listens")
            client = socket.create_connection(tuple(task["address"].split(":")), LIMIT)

        def is_listed(on):
            return any(one["id"] == task["task"] for one in cluster.get(on, "/v1/tasks"))

        wait_until(lambda: is_listed(node))
        others = ", ".join(f"10.66.0.{one}" for one in (*cluster.nodes, 250, 251) if one not in minority)
        for one in minority:
            cluster.run(one, "nft", f"table ip test {{ chain i {{ type filter hook input priority 0; ip saddr {{ {others} }} drop; }};"
                                    f"chain o {{ type filter hook postrouting priority 0; ip daddr {{ {others} }} drop; }}; }}", check=True)
        time.sleep(30)  # Mesos takes 75 s by default
        cluster.inject_faults(MASTER, *({"fault": "agent", "act": "unreachable", "node": one} for one in minority), via=publisher)
        wait_until(lambda: not is_listed(publisher), "the majority removes the task")
        for one in minority:
            cluster.run(one, "nft", "delete table ip test", check=True)
        wait_until(lambda: not is_listed(node), "the minority removes the task")
        time.sleep(5)
        with client:
            assert responder(client) == task["task"]
