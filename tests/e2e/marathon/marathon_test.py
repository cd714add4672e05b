"""One node polls the results of Marathon's health checks, and they apply on every node."""

import contextlib
import subprocess
import sys
import time
import urllib.parse

import pytest

from testkit import line_mentions, mentions, wait_until
from testkit.cluster import WEB_URL, Cluster, app

WATCHER_GRACE_SECONDS = 10  # Checks::kGrace

# Sends requests until its standard input ends, and at least 101 of them. Prints the numbers of requests and failures.
CLIENT = """
import http.client, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
requests, failures = 0, []
while not ended.is_set() or requests <= 100:
    server = http.client.HTTPConnection(sys.argv[1], timeout=20)
    requests += 1
    try:
        server.request("GET", "/")
        server.getresponse().read()
    except Exception as error:
        failures.append(repr(error))
    server.close()
    time.sleep(0.005)
print(requests, len(failures), *failures[:3])
"""


def web_app(directory):
    """Returns an app whose tasks are healthy while `directory` has a file with their ID."""
    health_file = f"{directory}/$MESOS_TASK_ID"
    return app(cmd=f"touch {health_file}; exec muster-dev serve --http $PORT0 --health-file {health_file}",
               healthChecks=[{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1,
                              "timeoutSeconds": 20, "maxConsecutiveFailures": 0}])


@pytest.fixture(scope="module")
def cluster(module_directory):
    with Cluster([web_app(module_directory)], options=["--marathon"]) as cluster:
        cluster.wait_for_backends(3)
        yield cluster


@pytest.fixture
def health_file(cluster, module_directory):
    """The file that keeps the oldest of three tasks healthy."""
    cluster.dev("scale", "/web", 3)
    wait_until(lambda: len(cluster.tasks("/web")) == 3)
    return module_directory / cluster.tasks("/web")[0]["task"]


@pytest.fixture
def healthy_tasks(cluster, health_file):
    health_file.touch()
    cluster.wait_for_backends(3)


@pytest.fixture
def unhealthy_task(cluster, health_file):
    health_file.unlink(missing_ok=True)
    cluster.wait_for_backends(2)


@contextlib.contextmanager
def no_failed_requests(cluster):
    """Sends requests to the VIP from node 1 while the block runs."""
    with cluster.background(1, sys.executable, "-c", CLIENT, urllib.parse.urlsplit(WEB_URL).hostname,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as client:
        yield
        output = client.communicate(timeout=60)[0]
    requests, failures = map(int, output.split()[:2])
    assert requests > 100 and failures == 0, output


@contextlib.contextmanager
def reported_marathon_outage(cluster):
    """Marathon responds with 503 while the block runs. Every node must report the outage, and then its end."""
    cluster.dev("marathon", "refuse", "503")
    try:
        yield
        wait_until(lambda: all(cluster.has_problem(node, "marathon") for node in cluster.nodes)
                   and any(cluster.has_problem(node, "marathon", 503) for node in cluster.nodes),
                   "every node reports the outage, and a polling node reports its cause")
    finally:
        cluster.dev("marathon", "start")
    wait_until(lambda: all(cluster.lacks_problem(node, "marathon") for node in cluster.nodes), "the problem clears on every node")


def polling_nodes(cluster, among=()):
    return [node for node in among or cluster.nodes if cluster.get(node, "/v1/status").get("marathon", {}).get("asks")]


def backend_counts(cluster):
    return [cluster.backends(node) for node in cluster.nodes]


def test_only_the_publisher_polls_marathon(cluster):
    wait_until(lambda: polling_nodes(cluster) == [cluster.publisher()])


def test_unhealthy_task_is_excluded_on_every_node(cluster, healthy_tasks, health_file):
    with no_failed_requests(cluster):
        health_file.unlink()
        cluster.wait_for_backends(2)
    # The reason includes the age of the result, so it differs between the API and the command.
    reason, = (task["health_reason"] for task in cluster.get(2, "/v1/tasks?app=web") if task["health"] == "unhealthy")
    assert mentions(reason, "Marathon", 503)
    assert line_mentions(cluster.muster(2, "vip", "web:80").stdout, "Marathon", 503)


def test_results_survive_a_marathon_failover_that_discards_them(cluster, unhealthy_task):
    with no_failed_requests(cluster):
        cluster.dev("marathon", "failover")
        wait_until(lambda: polling_nodes(cluster), "a node polls the new leader")
        assert backend_counts(cluster) == [2, 2, 2]


def test_results_survive_a_publisher_change_until_the_task_recovers(cluster, unhealthy_task, health_file):
    former = wait_until(cluster.publisher)
    others = [node for node in cluster.nodes if node != former]
    with no_failed_requests(cluster):
        cluster.dev("marathon", "restart")
        with cluster.daemon_killed(former):
            wait_until(lambda: polling_nodes(cluster, others), "another node polls Marathon")
            cluster.wait_for_backends(2, nodes=others)
        health_file.touch()
        cluster.wait_for_backends(3)


def test_results_survive_the_loss_of_marathon_and_of_the_querying_node_together(cluster, unhealthy_task):
    watcher, = wait_until(lambda: len(nodes := polling_nodes(cluster)) == 1 and nodes)
    others = [node for node in cluster.nodes if node != watcher]
    cluster.dev("marathon", "refuse", "503")
    try:
        with cluster.daemon_killed(watcher):
            end = time.monotonic() + WATCHER_GRACE_SECONDS + 3
            wait_until(lambda: time.monotonic() > end or any(cluster.backends(node) != 2 for node in others), interval=0.1)
            assert [cluster.backends(node) for node in others] == [2, 2]
        cluster.wait_for_backends(2)
        series, = (line for line in cluster.scrape(others[0]).splitlines() if line.startswith("muster_marathon_reachable{"))
        assert series.endswith(" 0")
    finally:
        cluster.dev("marathon", "start")
    wait_until(lambda: cluster.metric(others[0], series.split()[0]) == 1, "Marathon is reachable again")


def test_new_task_is_served_during_a_marathon_outage(cluster, healthy_tasks):
    with reported_marathon_outage(cluster):
        cluster.dev("scale", "/web", 4)
        cluster.wait_for_backends(4)
    wait_until(lambda: len(polling_nodes(cluster)) == 1, "one node polls Marathon")
    cluster.wait_for_backends(4)  # the new leader has no results, so the new task waits for its first check


def test_nodes_without_gossip_each_poll_marathon_and_report_its_outage(directory):
    with Cluster([web_app(directory)], options=["--marathon"], config="[gossip]\nenabled = false\n") as cluster:
        wait_until(lambda: polling_nodes(cluster) == [1, 2, 3], "every node polls Marathon")
        cluster.wait_for_backends(3)
        (directory / cluster.tasks("/web")[0]["task"]).unlink()
        cluster.wait_for_backends(2)
        with reported_marathon_outage(cluster):
            wait_until(lambda: cluster.has_problem(1, "marathon"))  # by then, the node has saved the result
            cluster.restart_daemons(1)
            wait_until(lambda: cluster.get(1, "/v1/tasks"), "the node has restored its state")
            cluster.wait_for_backends(2)
