"""Connection counts, the service map and the recent changes during failures."""

import contextlib
import json
import time

import pytest

from testkit import wait_until
from testkit.cluster import WEB_APP, Cluster

CONNECTIONS = 8
# Each connection waits long enough to retransmit its SYN.
CLIENT = f"""
import socket, sys, time
clients = [socket.socket() for _ in range({CONNECTIONS})]
for client in clients:
    client.setblocking(False)
    client.connect_ex((sys.argv[1], 80))
    time.sleep(0.25)
time.sleep(4)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster([{**WEB_APP, "instances": 1}]) as cluster:
        yield cluster


@contextlib.contextmanager
def dropping_syns(cluster, condition=""):
    """Drops another node's SYNs at the task's host. Yields that node and its view of the VIP."""
    cluster.wait_for_backends(1)
    host = int(cluster.get(1, "/v1/tasks?app=web")[0]["agent_addresses"][0].rsplit(".", 1)[1])
    node = next(node for node in cluster.nodes if node != host)
    vip = cluster.get(node, "/v1/vips")[0]
    drop = "add table ip test; add chain ip test input { type filter hook input priority 0; }; " \
           f"add rule ip test input tcp dport {vip['backend'][0]['port']} ip saddr 10.66.0.{node} tcp flags syn {condition} drop"
    cluster.run(host, "nft", drop, check=True)
    try:
        yield node, vip
    finally:
        cluster.run(host, "nft", "delete table ip test")


def failure_rate(cluster, node):
    return sum(call["failed_per_second"] for call in cluster.get(node, "/v1/calls")["calls"])


def test_connections_that_lose_one_syn_are_not_failing(cluster):
    rates = []
    with dropping_syns(cluster, "meter first { tcp sport limit rate 1/hour burst 1 packets }") as (node, vip):
        with cluster.background(node, "python3", "-c", CLIENT, vip["address"].rsplit(":", 1)[0]) as client:
            wait_until(lambda: rates.append(failure_rate(cluster, node)) or client.poll() is not None, "the client ends", interval=0.5)
    assert cluster.metric(node, "muster_lb_unanswered_connections_total") > 0
    # The rate covers 5 s. An entry that expires just before its retransmission looks like a refusal.
    assert 5 * max(rates) < CONNECTIONS / 2, rates


def test_retransmitted_syns_are_one_failing_connection(cluster):
    def unanswered():
        return sum(cluster.metric(node, "muster_lb_unanswered_connections_total") for node in cluster.nodes)

    before = unanswered()
    with dropping_syns(cluster) as (node, vip), cluster.background(node, "python3", "-c", CLIENT, vip["address"].rsplit(":", 1)[0]) as client:
        wait_until(lambda: failure_rate(cluster, node) > 0, "the service map shows the failures", interval=0.5)
        client.wait()
    assert unanswered() - before >= 2 * CONNECTIONS

    def counted():
        return cluster.get(node, "/v1/vips")[0]["connections"] - vip["connections"]

    wait_until(lambda: counted() >= CONNECTIONS, "the connections are counted")
    # On a busy machine, the daemon can miss a retransmission.
    assert counted() < 2 * CONNECTIONS


def failures(cluster, node):
    return [change["text"] for change in cluster.get(node, "/v1/changes")["changes"] if change["what"] == "failed"]


def test_every_node_lists_a_crash_once_and_no_graceful_stop(cluster):
    def replace_task(*signal):
        cluster.wait_for_backends(1)
        wait_until(lambda: len(cluster.get(1, "/v1/tasks?app=web")) == 1)
        task = cluster.get(1, "/v1/tasks?app=web")[0]["id"]
        cluster.dev("kill", "--app", "/web", "--instance", 1, *signal)
        wait_until(lambda: not cluster.get(1, f"/v1/tasks?id={task}"), "the task has ended")
        return task

    stopped = replace_task()
    crashed = replace_task("--signal", "KILL")
    for node in cluster.nodes:
        wait_until(lambda: any(crashed in text for text in failures(cluster, node)), f"node {node} lists the crash")
    time.sleep(1.5)  # a duplicate would follow at the next poll
    for node in cluster.nodes:
        lines = [text for text in failures(cluster, node) if crashed in text or stopped in text]
        assert len(lines) == 1 and "TASK_FAILED" in lines[0], json.dumps(lines)


def test_tasks_are_found_by_a_part_of_their_id(cluster):
    cluster.wait_for_backends(1)
    task = cluster.get(1, "/v1/tasks?app=web")[0]["id"]
    assert [one["id"] for one in cluster.get(1, f"/v1/tasks?contains={task[10:].upper()}&limit=5")] == [task]
    assert cluster.get(1, "/v1/tasks?contains=nothing") == []
    assert cluster.get(1, "/v1/tasks?contains=web&limit=0") == []
