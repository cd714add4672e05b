#!/usr/bin/env python3
"""Marathon's readiness checks apply on every node, and `muster wait` follows them.

Usage: marathon_readiness_test.py MUSTER-DEV MUSTER
"""

import pathlib
import tempfile

import web_cluster
from web_cluster import NODES, backends, check, dev, get, muster_json, run, until

FILES = tempfile.TemporaryDirectory(prefix="muster-ready")  # a task is ready once its file exists
web_cluster.APP.update(
    instances=1, healthChecks=[],
    cmd=f"exec muster-dev serve --http $PORT0 --health-file {FILES.name}/$MESOS_TASK_ID",
    portDefinitions=[{"port": 0, "name": "http", "labels": {"VIP_0": "/web:80"}}],
    readinessChecks=[{"path": "/health", "portName": "http", "intervalSeconds": 0.5, "timeoutSeconds": 20}])


def running(node, health):
    return [task["id"] for task in get("/v1/tasks?app=/web", node) if task["state"] == "TASK_RUNNING" and task["health"] == health]


def everywhere(active, pending):
    return lambda: all(len(running(node, "pending")) == pending and backends(node) == active for node in NODES)


def make_ready():
    pathlib.Path(FILES.name, running(1, "pending")[0]).touch()


def walk():
    until("a task that is not ready is no backend", everywhere(0, 1))
    make_ready()
    until("a ready task is a backend", everywhere(1, 0))
    dev("scale", "/web", 2)
    until("a new task waits while the old one serves", everywhere(1, 1))
    until("muster wait fails while an instance is not ready", lambda: muster_json(2, "wait", "web", "--timeout", "0")[0] == 3)
    make_ready()
    status, result = muster_json(2, "wait", "/web", "--timeout", "60")
    check("muster wait succeeds once the task is ready", status == 0 and result["tasks"] == 2, result)
    until("both tasks are backends", everywhere(2, 0))


run(walk, "--marathon")
