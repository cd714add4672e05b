"""`muster connectivity` and `muster trace` use only new probes, limit their rate, and tell a frozen task from a firewall."""

import concurrent.futures
import contextlib
import re
import sys
import time

import pytest

from testkit import line_mentions, wait_until
from testkit.cluster import Cluster, app

SUCCESS, PROBLEM = 0, 3
NEVER_ACCEPTS = f"exec {sys.executable} -c \"import signal, socket; s = socket.create_server(('', $PORT0), backlog=0); signal.pause()\""
DIAGNOSIS = "/v1/diagnosis/app?app=/web&probe=true"


@pytest.fixture(scope="module")
def running_cluster():
    # The command tests the VIP of the first app in alphabetical order.
    with Cluster([app(), app("/frozen", 0, cmd=NEVER_ACCEPTS), app("/worker", 0, cmd=NEVER_ACCEPTS)]) as cluster:
        yield cluster


@pytest.fixture
def cluster(running_cluster):
    running_cluster.wait_for_members()
    running_cluster.wait_for_backends(3)
    return running_cluster


@contextlib.contextmanager
def input_rule(cluster, node, rule):
    cluster.run(node, "nft", f"table inet site {{ chain c {{ type filter hook input priority -300; {rule}; }}; }}", check=True)
    try:
        yield
    finally:
        cluster.run(node, "nft", "delete table inet site", check=True)


@contextlib.contextmanager
def frozen_task(cluster, app_id):
    """Yields the endpoint of a task whose accept queue is full."""
    cluster.dev("scale", app_id, 1)
    try:
        cluster.wait_for_backends(1, app_id[1:])
        endpoint = cluster.get(1, f"/v1/tasks?app={app_id}")[0]["ports"][0]["endpoints"][0]
        host, port = endpoint.split(":")

        def fill_queue():
            cluster.run(1, "curl", "-s", "-m", "0.2", f"http://{endpoint}/")
            return cluster.output(int(host[-1]), "ss", "-Hltn", f"sport = :{port}").split()[1:2] == ["1"]

        wait_until(fill_queue, "the accept queue is full")
        yield endpoint
    finally:
        cluster.dev("scale", app_id, 0)
        wait_until(lambda: not any(cluster.get(node, f"/v1/tasks?app={app_id}") for node in cluster.nodes), "the task has ended")


def failed_checks(cluster, node=1):
    return {(one["to"].split(":")[0], one["what"]) for one in cluster.muster_json(node, "connectivity")[1]["failed"]}


def count_probes(cluster, match, requests):
    """Runs the requests concurrently. Returns their results, the connections to node 2 that match, and the elapsed seconds."""
    with input_rule(cluster, 2, f"{match} tcp flags syn counter"), concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
        started = time.monotonic()
        results = list(pool.map(lambda request: request(), requests))
        count = int(re.search(r"packets (\d+)", cluster.output(2, "nft", "list table inet site"))[1])
        return results, count, time.monotonic() - started


@pytest.mark.parametrize("ports, check, node", [("61420", "tcp", 1), ("31000-32000", "task", 3)])
def test_connectivity_reports_a_port_that_was_just_closed(cluster, ports, check, node):
    wait_until(lambda: failed_checks(cluster) == set(), "all paths work")
    with input_rule(cluster, 2, f"ip saddr 10.66.0.3 tcp dport {ports} tcp flags syn reject with tcp reset"):
        assert ("10.66.0.2", check) in failed_checks(cluster, node)


def test_concurrent_connectivity_commands_share_their_probes(cluster):
    requests = [lambda node=node: cluster.muster(node, "connectivity") for node in [1] * 20 + [2]]  # a node sends only 16 queries at a time
    results, probes, seconds = count_probes(cluster, "ip saddr 10.66.0.3 tcp dport 5051", requests)
    assert all(done.returncode == SUCCESS and "not tested" not in done.stdout for done in results), results
    assert 1 <= probes <= seconds / 5 + 2


def test_diagnosis_reports_a_port_that_was_just_closed(cluster):
    def reasons():
        return sorted(one["reason"] for one in cluster.get(1, DIAGNOSIS)["instances"])

    with input_rule(cluster, 2, "counter"):
        wait_until(lambda: reasons() == ["ok"] * 3, detail=reasons)
        cluster.run(2, "nft", "add rule inet site c tcp dport 31000-32000 reject with tcp reset", check=True)
        assert reasons() == ["connection_refused", "ok", "ok"]


def test_concurrent_traces_share_their_probes(cluster):
    requests = [lambda: cluster.output(1, "curl", "-sS", "--parallel", "--parallel-immediate", *[f"http://127.0.0.1:61421{DIAGNOSIS}"] * 30)]
    (output,), probes, seconds = count_probes(cluster, "ip saddr 10.66.0.1 tcp dport 31000-32000", requests)
    assert output.count('"instances"') >= 30, output
    assert 1 <= probes <= seconds / 0.5 + 2


@pytest.mark.parametrize("app_id", ["/worker", "/frozen"], ids=["other_vip", "tested_vip"])
def test_frozen_task_is_not_taken_for_a_firewall(cluster, app_id):
    with frozen_task(cluster, app_id) as endpoint:
        done = cluster.muster(1, "connectivity")
        assert done.returncode == SUCCESS and line_mentions(done.stdout, "not tested", endpoint, "muster trace"), done
        assert not line_mentions(done.stdout, "reaches", "frozen"), done


@pytest.mark.parametrize("interface", ["", 'iifname "eth0"'], ids=["everywhere", "external"])
def test_firewall_is_reported_next_to_a_frozen_task(cluster, interface):
    with frozen_task(cluster, "/worker") as endpoint:
        host = endpoint.split(":")[0]
        with input_rule(cluster, int(host[-1]), f"{interface} tcp dport 31000-32000 drop"):
            done = cluster.muster(1, "connectivity")
        assert done.returncode == PROBLEM and line_mentions(done.stdout, host, "31000-32000"), done
