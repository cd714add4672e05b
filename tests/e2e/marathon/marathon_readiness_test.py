"""Marathon's readiness checks apply on every node, and `muster wait` follows them."""

import pytest

from testkit import wait_until
from testkit.cluster import Cluster, app


@pytest.fixture(scope="module")
def cluster(module_directory):
    """A task is ready once `module_directory` has a file with its ID."""
    web = app(instances=1, cmd=f"exec muster-dev serve --http $PORT0 --health-file {module_directory}/$MESOS_TASK_ID",
              portDefinitions=[{"port": 0, "name": "http", "labels": {"VIP_0": "/web:80"}}],
              readinessChecks=[{"path": "/health", "portName": "http", "intervalSeconds": 0.5, "timeoutSeconds": 20}])
    with Cluster([web], options=["--marathon"]) as cluster:
        yield cluster


def pending_tasks(cluster, node):
    return [task["id"] for task in cluster.get(node, "/v1/tasks?app=/web") if task["state"] == "TASK_RUNNING" and task["health"] == "pending"]


def last_resorts(cluster, node):
    return sum(backend["last_resort"] for vip in cluster.get(node, "/v1/vips") for backend in vip["backend"])


def wait_for_tasks(cluster, ready, pending):
    wait_until(lambda: all(len(pending_tasks(cluster, node)) == pending and cluster.backends(node) == (ready or pending)
                           and last_resorts(cluster, node) == (0 if ready else pending) for node in cluster.nodes),
               f"every node has {ready} ready and {pending} pending tasks, and uses the pending ones only as last resorts")


def test_first_task_is_only_a_last_resort_until_it_is_ready(cluster, module_directory):
    if any(module_directory.iterdir()):  # another case has completed the initial deployment
        cluster.scale_web(0)
        cluster.dev("scale", "/web", 1)
    wait_for_tasks(cluster, ready=0, pending=1)
    (module_directory / pending_tasks(cluster, 1)[0]).touch()
    wait_for_tasks(cluster, ready=1, pending=0)


def test_wait_command_follows_the_readiness_of_a_new_task(cluster, module_directory):
    first, = wait_until(lambda: cluster.tasks("/web"))
    (module_directory / first["task"]).touch()
    wait_for_tasks(cluster, ready=1, pending=0)

    cluster.dev("scale", "/web", 2)
    wait_for_tasks(cluster, ready=1, pending=1)
    wait_until(lambda: cluster.muster_json(2, "wait", "web", "--timeout", "0")[0] == 3, "`muster wait` fails")
    (module_directory / pending_tasks(cluster, 1)[0]).touch()
    status, result = cluster.muster_json(2, "wait", "/web", "--timeout", "60")
    assert (status, result["tasks"]) == (0, 2), result
    wait_for_tasks(cluster, ready=2, pending=0)
