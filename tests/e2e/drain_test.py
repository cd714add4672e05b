#!/usr/bin/env python3
"""`muster drain` and `muster undrain` on a cluster of three nodes: drain_test.py MUSTER-DEV MUSTER"""

import json

from harness import mentions
from web_cluster import MUSTER, NODES, URL, backends, check, dev, get, metric, muster_json, on, publisher, run, until

SOCKET = "/run/muster/control.sock"  # each node has a private /run
SUCCESS, FAILURE, PROBLEM = 0, 1, 3


def control(node, command, *tasks):
    return dev("exec", node, "--", MUSTER, command, *tasks, "--socket", SOCKET, "--json")


def all_have(count):
    return all(backends(node) == count for node in NODES)


def responders(node):
    """Returns the responses to 30 new connections through the VIP."""
    return on(node, "curl", "-s", "-m", "10", "-H", "Connection: close", f"{URL}?[1-30]")


def receiving(task):
    status, result = muster_json(1, "drained", task, "--timeout", "60s")
    return status, [one["task"] for one in result.get("receiving", [])]


def drain(task):
    warning = dev("exec", 1, "--", MUSTER, "drained", task, "--timeout", "60s").stderr
    check("drained: warns that the task still receives connections", mentions(warning, task) and receiving(task) == (SUCCESS, [task]), warning)
    until("a publisher is elected", publisher)
    follower = next(node for node in NODES if node != publisher())
    done = control(follower, "drain", task)
    check("drain: succeeds on a follower", done.returncode == SUCCESS and json.loads(done.stdout)[0]["ignored_by"] == [], done)
    until("every node stops using the task", lambda: all_have(2))
    until("the other tasks respond", lambda: "task web." in responders(2))
    check("the task receives no new connections", not any(task in responders(node) for node in NODES))
    rows = [row for vip in muster_json(3, "vip", "web")[1] for row in vip["backends"] if row["task"] == task]
    check("muster vip shows the drain", [row["state"] for row in rows] == ["draining"] and "undrain" in rows[0]["why"], rows)
    until("drained: no longer warns", lambda: receiving(task) == (SUCCESS, []))
    done = control(1, "drain", "web.no-such-task")
    check("drain: fails for an unknown task", done.returncode == FAILURE and mentions(done.stderr, "web.no-such-task"), done)


def restart(task):
    former = publisher()
    other = next(node for node in NODES if node != former)
    dev("kill-agent", former)
    until("another node takes over as publisher", lambda: publisher() not in (None, former))
    until("drain: names the node whose daemon is down", lambda: (done := control(other, "drain", task)).returncode == PROBLEM
          and json.loads(done.stdout)[0]["ignored_by"] == [{"address": f"10.66.0.{former}", "reason": "daemon_down"}])
    check("the drain survives the change of publisher", backends(other) == 2)
    for node in set(NODES) - {former}:
        until(f"node {node} has saved the drain", lambda: metric(node, "muster_cluster_unsaved_since_timestamp_seconds") == 0)
        dev("kill-agent", node)
    for node in NODES:
        dev("start-agent", node)
    until("the cluster forms again", lambda: publisher() and all(get("/v1/status", node).get("gossip", {}).get("members_alive") == 3 for node in NODES))
    until("the drain survives a restart of all daemons", lambda: all_have(2))


def walk():
    until("all nodes have three backends", lambda: all_have(3))
    task = get("/v1/tasks?app=web", 1)[0]["id"]
    drain(task)
    restart(task)
    until("undrain: succeeds", lambda: control(publisher() or 1, "undrain", task).returncode == SUCCESS)
    until("every node uses the task again", lambda: all_have(3))
    until("the task receives connections", lambda: task in responders(2))


run(walk)
