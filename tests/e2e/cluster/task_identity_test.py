"""All nodes agree on a task's app, start time and policy group, and on the tasks that Marathon no longer wants."""

import contextlib
import time

import pytest

from testkit import LIMIT, wait_until
from testkit.cluster import Cluster, app
from testkit.netns import Namespace
from testkit.policy import ALLOWED, connect_tcp

MASTER = "10.66.0.250:5050"
SINGLE = {"MUSTER_SINGLE": "true"}


def network(**labels):
    return [{"mode": "container", "name": "dcos", "labels": labels}]


APPS = [
    app("/orders", 0, labels=SINGLE, musterDev={"taskId": "orders-{uuid}", "taskName": "postgres"}),
    app("/billing", 0, labels=SINGLE, musterDev={"taskId": "billing-{uuid}", "taskName": "postgres"}),
    app("/s3", 0, labels=SINGLE, musterDev={"taskId": "s3-{n}-{uuid}", "taskName": "s3-{n}"}),
    app("/rival", 0, labels=SINGLE, portDefinitions=[{"port": 0, "labels": {"VIP_0": "/orders:80"}}]),
    app("/job", 0, musterDev={"taskId": "job.{uuid}"}),
    app("/scaled", 0, unreachableStrategy="disabled"),
    app("/deleted", 0, unreachableStrategy="disabled"),
    {"id": "/db", "cmd": "exec muster-dev serve --http 5432", "networks": network(MUSTER_GROUP="db", MUSTER_ALLOW="web:5432"),
     "container": {"type": "MESOS", "portMappings": []}},
    {"id": "/pod", "scaling": {"instances": 2}, "networks": network(MUSTER_GROUP="web"),
     "containers": [{"name": name, "exec": {"command": {"shell": "exec sleep infinity"}}} for name in ("api", "logs")]}]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(APPS, nodes=2, options=["--marathon"], config='[policy]\nmode = "enforce"\n') as cluster:
        yield cluster


def exclusions(cluster, node, name):
    return sorted(task["exclusion"] for task in cluster.get(node, "/v1/tasks") if task["discovery_name"] == name and task["state"] == "TASK_RUNNING")


def wait_for_exclusions(cluster, name, expected):
    wait_until(lambda: all(exclusions(cluster, node, name) == expected for node in cluster.nodes), f"the tasks of {name} are {expected}",
               detail=lambda: [exclusions(cluster, node, name) for node in cluster.nodes])


def start(cluster, name):
    cluster.dev("scale", f"/{name}", 1)
    wait_for_exclusions(cluster, name, ["none"])


@contextlib.contextmanager
def agent_unreachable(cluster, name):
    node = int(cluster.tasks(f"/{name}")[0]["node"].removeprefix("node"))
    cluster.inject_faults(MASTER, {"fault": "agent", "act": "unreachable", "node": node})
    try:
        wait_until(lambda: all(task["agent_unseen"] for task in cluster.get(1, f"/v1/tasks?app={name}")), "the agent is unreachable")
        yield
    finally:
        cluster.inject_faults(MASTER, {"fault": "agent", "act": "return", "node": node})


def test_pod_has_its_group_on_every_node(cluster):
    address = wait_until(lambda: cluster.get(1, "/v1/tasks?app=db")[0]["addresses"], "the database has an address")[0]
    pods = cluster.tasks("/pod")
    assert len({pod["node"] for pod in pods}) == 2
    for pod in pods:
        client = Namespace(f"/proc/{pod['pid']}/ns/net")
        wait_until(lambda client=client: connect_tcp(client, address, 5432, LIMIT) == ALLOWED, f"the pod on {pod['node']} connects")


def test_single_tasks_with_one_task_name_and_two_discovery_names_both_serve(cluster):
    start(cluster, "orders")
    start(cluster, "billing")
    wait_for_exclusions(cluster, "orders", ["none"])


def test_status_reports_single_tasks_of_two_apps_at_one_vip(cluster):
    start(cluster, "orders")
    start(cluster, "rival")
    wait_until(lambda: all(cluster.has_problem(node, "vips_single", "orders.marathon:80") for node in cluster.nodes), "all nodes report the VIP")


def test_single_tasks_with_one_discovery_name_supersede_each_other(cluster):
    start(cluster, "s3")
    cluster.dev("scale", "/s3", 2)
    wait_for_exclusions(cluster, "s3", ["none", "superseded"])


def test_wait_since_works_for_random_task_ids(cluster):
    def check_future_start(node):
        """Returns None if the command fails, as it does when the daemon takes over a second to respond."""
        done = cluster.muster(node, "wait", "job", "--since", int(time.time()) + 10, "--timeout", "0s")
        return None if done.returncode == 1 else done

    begin = int(time.time())
    start(cluster, "job")
    follower = next(node for node in cluster.nodes if node != cluster.publisher())
    cluster.restart_daemons(follower)  # so that only the publisher knows when the task started
    for node in cluster.nodes:
        assert cluster.muster(node, "wait", "job", "--since", begin, "--timeout", f"{LIMIT // 2}s").returncode == 0
        assert wait_until(lambda: check_future_start(node), "the daemon responds in time").returncode == 3


@pytest.mark.parametrize("name, command", [("scaled", ("scale", "/scaled", 0)), ("deleted", ("remove", "/deleted"))])
def test_unreachable_task_that_marathon_no_longer_wants_is_no_last_resort(cluster, name, command):
    start(cluster, name)
    with agent_unreachable(cluster, name):
        assert exclusions(cluster, 1, name) == ["none"]
        cluster.dev(*command)
        wait_for_exclusions(cluster, name, ["replaced"])
        assert cluster.muster(1, "wait", name, "--instances", 0, "--timeout", f"{LIMIT // 2}s").returncode == 0
