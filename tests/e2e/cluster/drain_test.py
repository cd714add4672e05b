"""`muster drain`, `muster undrain` and `muster drained` on a cluster of three nodes."""

import json

import pytest

from testkit import mentions, wait_until
from testkit.cluster import WEB_URL, Cluster, app

SOCKET = "/run/muster/control.sock"  # each node has a private /run
SUCCESS, FAILURE, PROBLEM = 0, 1, 3


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        yield cluster


@pytest.fixture
def task(cluster):
    """The ID of a task of /web that receives connections."""
    cluster.wait_for_members()
    cluster.wait_for_backends(3)
    return cluster.get(1, "/v1/tasks?app=web")[0]["id"]


@pytest.fixture
def drained_task(cluster, task):
    """The ID of a task that was drained through a node other than the publisher."""
    publisher = wait_until(cluster.publisher)
    done = control(cluster, next(node for node in cluster.nodes if node != publisher), "drain", task)
    assert done.returncode == SUCCESS and json.loads(done.stdout)[0]["ignored_by"] == [], done
    cluster.wait_for_backends(2)
    yield task
    if cluster.backends(1) != 3:
        undrain(cluster, task)


def control(cluster, node, command, task):
    return cluster.muster(node, command, task, "--socket", SOCKET, "--json")


def undrain(cluster, task):
    wait_until(lambda: control(cluster, cluster.publisher() or 1, "undrain", task).returncode == SUCCESS, "undrain succeeds")
    cluster.wait_for_backends(3)


def responses(cluster, node):
    """Returns the responses to 30 new connections through the VIP."""
    return cluster.output(node, "curl", "-s", "-m", "10", "-H", "Connection: close", f"{WEB_URL}?[1-30]")


def still_receiving(cluster, task):
    """Returns the exit status of `muster drained`, and the tasks that it reports as still receiving connections."""
    status, result = cluster.muster_json(1, "drained", task, "--timeout", "60s")
    return status, [one["task"] for one in result.get("receiving", [])]


def test_drained_warns_about_a_task_that_still_receives_connections(cluster, task):
    assert mentions(cluster.muster(1, "drained", task, "--timeout", "60s").stderr, task)
    assert still_receiving(cluster, task) == (SUCCESS, [task])


def test_drain_fails_for_an_unknown_task(cluster, task):
    done = control(cluster, 1, "drain", "web.no-such-task")
    assert done.returncode == FAILURE
    assert mentions(done.stderr, "web.no-such-task")


def test_drained_task_receives_no_new_connections(cluster, drained_task):
    wait_until(lambda: "task web." in responses(cluster, 2), "the other tasks respond")
    for node in cluster.nodes:
        assert drained_task not in responses(cluster, node)
    wait_until(lambda: still_receiving(cluster, drained_task) == (SUCCESS, []), "`muster drained` no longer warns")


def test_vip_command_shows_the_drain(cluster, drained_task):
    rows = [row for vip in cluster.muster_json(3, "vip", "web")[1] for row in vip["backends"] if row["task"] == drained_task]
    assert [row["state"] for row in rows] == ["draining"]
    assert "undrain" in rows[0]["why"]


def test_drain_of_nodes_warns_only_when_the_last_task_is_drained(cluster, task):
    def drain_node(command, node):
        done = cluster.muster(1, command, "--node", f"10.66.0.{node}", "--socket", SOCKET)
        assert done.returncode == SUCCESS, done
        assert [line.split(":")[0] for line in done.stdout.splitlines()] == [one["id"] for one in cluster.get(1, f"/v1/tasks?node=10.66.0.{node}")]
        return done.stderr

    try:
        assert drain_node("drain", 3) == ""
        cluster.wait_for_backends(2)
        assert cluster.muster_json(1, "drained", "--node", "10.66.0.3", "--timeout", "60s")[0] == SUCCESS
        assert drain_node("drain", 2) == ""
        assert mentions(drain_node("drain", 1), "/web")
        assert mentions(control(cluster, 1, "drain", task).stderr, "/web")
    finally:
        warnings = [drain_node("undrain", node) for node in cluster.nodes]
    assert warnings == [""] * 3
    cluster.wait_for_backends(3)


def test_drained_node_fails_for_a_task_that_started_after_the_drain(cluster, task):
    def node_tasks():
        return {one["id"] for one in cluster.get(1, "/v1/tasks?node=10.66.0.3")}

    drained = node_tasks()
    try:
        assert cluster.muster(1, "drain", "--node", "10.66.0.3", "--socket", SOCKET).returncode == SUCCESS
        cluster.dev("scale", "/web", 6)
        cluster.wait_for_backends(5)
        done = cluster.muster(1, "drained", "--node", "10.66.0.3", "--timeout", "0")
        new, = node_tasks() - drained
        assert done.returncode == PROBLEM and mentions(done.stderr, new), done
    finally:
        cluster.muster(1, "undrain", "--node", "10.66.0.3", "--socket", SOCKET)
        cluster.scale_web(3)


def test_unreachable_node_can_be_drained_only_while_its_tasks_are_listed():
    def node_command(command):
        return cluster.muster(1, command, "--node", "10.66.0.3", *(("--timeout", "60s") if command == "drained" else ("--socket", SOCKET)))

    with Cluster([app(unreachableStrategy={"inactiveAfterSeconds": 300, "expungeAfterSeconds": 600})]) as cluster:
        cluster.wait_for_members()
        cluster.wait_for_backends(3)
        with cluster.disconnected(3):
            wait_until(lambda: "host_down" in [one["status"] for one in cluster.get(1, "/v1/nodes")["nodes"]], "node 3 is down")
            wait_until(lambda: node_command("drain").returncode == SUCCESS, "the listed task is drained")
            wait_until(lambda: node_command("drained").returncode == SUCCESS, "the listed task has no connections")
            cluster.inject_faults("10.66.0.250:5050", {"fault": "agent", "act": "unreachable", "node": 3})
            wait_until(lambda: cluster.get(1, "/v1/tasks?node=10.66.0.3") == [], "Mesos has lost the task")
            assert [node_command(command).returncode for command in ("drain", "drained", "undrain")] == [PROBLEM, PROBLEM, SUCCESS]
        cluster.inject_faults("10.66.0.250:5050", {"fault": "agent", "act": "return", "node": 3})
        assert [one["exclusion"] for one in wait_until(lambda: cluster.get(1, "/v1/tasks?node=10.66.0.3"))] == ["drained"]


def test_drain_survives_a_publisher_change_and_a_restart_until_undrain(cluster, drained_task):
    former = cluster.publisher()
    others = [node for node in cluster.nodes if node != former]
    with cluster.daemon_killed(former):
        wait_until(lambda: cluster.publisher() in others, "another node is the publisher")
        wait_until(lambda: (done := control(cluster, others[0], "drain", drained_task)).returncode == PROBLEM
                   and json.loads(done.stdout)[0]["ignored_by"] == [{"address": f"10.66.0.{former}", "reason": "daemon_down"}],
                   "drain reports the node whose daemon is down")
        assert cluster.backends(others[0]) == 2
        for node in others:
            wait_until(lambda: cluster.metric(node, "muster_cluster_unsaved_since_timestamp_seconds") == 0, f"node {node} has saved the drain")
            cluster.dev("kill-agent", node)
    for node in others:
        cluster.dev("start-agent", node, check=False)
    cluster.wait_for_members()
    cluster.wait_for_backends(2)

    undrain(cluster, drained_task)
    wait_until(lambda: drained_task in responses(cluster, 2), "the task receives connections again")
