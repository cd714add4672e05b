"""Daemons that poll their local Mesos agent publish its tasks to all nodes, with or without a master."""

import time

import pytest

from testkit import mentions, wait_until
from testkit.cluster import WEB_URL, Cluster

HANDOVER_SECONDS = 12  # longer than Publisher::kHandOver


@pytest.fixture(scope="module")
def cluster():
    """A cluster whose publisher has handed the tasks over to their nodes, without the loss of a backend."""
    with Cluster(options=["--source", "agent"]) as cluster:
        wait_until(lambda: all(reporting_agents(cluster, node) == 3 for node in cluster.nodes), "every node reports its own tasks")
        cluster.wait_for_backends(3)
        deadline = time.monotonic() + HANDOVER_SECONDS
        cluster.wait_keeping_backends(3, lambda: time.monotonic() > deadline, "the handover ends")
        yield cluster


@pytest.fixture
def inject(cluster):
    """Runs two tasks on each node. Returns a function that sets the faults of node 2's Mesos agent."""
    def inject(*steps):
        cluster.inject_faults("10.66.0.2:5051", *steps)

    cluster.scale_web(6)
    yield inject
    inject({"fault": "clear"}, {"fault": "agent", "act": "remember"})


def agent_status(cluster, node):
    return cluster.get(node, "/v1/status").get("agent", {})


def agent_line(cluster, node):
    """Returns the line of `muster status` about the Mesos agent."""
    return next((line for line in cluster.muster(node, "status").stdout.splitlines() if line.startswith("agent ")), "")


def reporting_agents(cluster, node):
    return cluster.get(node, "/v1/status").get("cluster", {}).get("speaking_agents")


def test_each_node_serves_the_tasks_of_its_local_agent(cluster):
    cluster.scale_web(3)
    for node in cluster.nodes:
        address = f"10.66.0.{node}:5051"
        assert {"source": "agent", "agent": address, "tasks": 1}.items() <= agent_status(cluster, node).items()
        assert mentions(agent_line(cluster, node), address)
        wait_until(lambda: cluster.output(node, "curl", "-s", "-m", "10", "-o", "/dev/null", "-w", "%{http_code}", WEB_URL) == "200",
                   f"the VIP responds on node {node}")


def test_task_changes_reach_all_nodes_without_a_master_or_the_publisher(cluster):
    cluster.scale_web(3)
    with cluster.master_stopped():
        cluster.scale_web(6)
        cluster.scale_web(3)
        publisher = cluster.publisher()
        with cluster.daemon_killed(publisher):
            cluster.dev("scale", "/web", 6)
            wait_until(lambda: all(cluster.backends(node) >= 5 for node in cluster.nodes if node != publisher),
                       "the other nodes exchange their new tasks")
        cluster.wait_for_backends(6)
    cluster.wait_keeping_backends(
        6, lambda: any(cluster.get(node, "/v1/status").get("observation", {}).get("state") == "subscribed" for node in cluster.nodes),
        "a node subscribes to the master again")


def test_tasks_are_retained_while_the_agent_recovers(cluster, inject):
    inject({"fault": "status", "on": "/state", "status": 503, "times": 1000, "body": "Agent has not finished recovery"})
    cluster.wait_keeping_backends(6, lambda: "503" in agent_status(cluster, 2).get("last_error", ""), "the error is reported")
    assert agent_status(cluster, 2)["state"] != "polling"
    assert mentions(agent_line(cluster, 2), 2, 503)


def test_tasks_are_retained_if_the_agent_suddenly_reports_none(cluster, inject):
    inject({"fault": "agent", "act": "forget"})
    cluster.wait_keeping_backends(6, lambda: agent_status(cluster, 2).get("held_tasks") == 2, "both tasks are retained")
    inject({"fault": "agent", "act": "remember"})
    cluster.wait_keeping_backends(6, lambda: agent_status(cluster, 2).get("held_tasks") == 0, "the agent reports the tasks again")


def test_operator_api_is_used_if_the_state_endpoint_fails(cluster, inject):
    def polls_without_error():
        status = agent_status(cluster, 2)
        return status.get("state") == "polling" and status.get("last_error") == "" and status.get("last_answer_seconds", 9) < 3

    inject({"fault": "truncate", "on": "/state", "after": 900, "times": 3}, {"fault": "trickle", "on": "/state", "ms": 2, "times": 2},
           {"fault": "status", "on": "/state", "status": 403, "times": 1000})
    cluster.wait_keeping_backends(6, polls_without_error, "polling succeeds")


def test_restarted_daemon_keeps_its_tasks(cluster):
    cluster.scale_web(6)
    cluster.restart_daemons(2)
    cluster.wait_keeping_backends(6, lambda: reporting_agents(cluster, 2) == 3 and agent_status(cluster, 2).get("tasks") == 2,
                                  "the daemon reports its tasks again", nodes=(1, 3))
    cluster.wait_for_backends(6)
