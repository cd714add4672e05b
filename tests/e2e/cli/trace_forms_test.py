"""`muster trace` accepts URLs, host names and task addresses. It lists the node's problems first and the untested steps last."""

import contextlib
import os
import signal
import sys

import pytest

from testkit import LIMIT, require_programs, wait_until
from testkit.cluster import Cluster, app
from testkit.text import has_step

require_programs("haproxy")

SUCCESS, FAILURE, PROBLEM = 0, 1, 3
DOMAIN = "marathon.l4lb.thisdcos.directory"
RESETTING_SERVER = ("import socket, struct; s = socket.create_server(('', $PORT0))\n"
                    "while True:\n c = s.accept()[0]\n try: c.recv(99)\n except OSError: pass\n"
                    " c.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0)); c.close()")
APPS = [
    app(labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "www.example.org"}),
    app("/frozen", 1),
    app("/remote", 2),
    # One task with more backends than a trace probes.
    app("/wide", 1, cmd="exec muster-dev serve" + "".join(f" --http $PORT{index}" for index in range(33)),
        portDefinitions=[{"port": 0, "labels": {"VIP_0": "/wide:80"}}] * 33),
    app("/reset", 1, cmd=f'exec {sys.executable} -IS -c "{RESETTING_SERVER}"'),
    app("/stats", 1, cmd="exec muster-dev serve --udp $PORT0", portDefinitions=[{"port": 0, "protocol": "udp", "labels": {"VIP_0": "/stats:8125"}}]),
]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(APPS, nodes=2, options=["--edge"], start_timeout=4 * LIMIT) as cluster:
        yield cluster


def wait_for_trace(cluster, node, argument, status, *step):
    """Returns the first trace that has this exit status and this step."""
    __tracebackhide__ = True

    def matching_trace():
        actual, trace = cluster.muster_json(node, "trace", argument)
        return trace if actual == status and has_step(trace, *step) else None

    trace = wait_until(matching_trace, f"the trace of {argument} has {step}", detail=lambda: cluster.muster(node, "trace", argument), interval=1)
    assert (trace["steps"][0]["step"], trace["steps"][-1]["step"]) == ("daemon", "untested")
    return trace


def endpoint_of(cluster, app_id):
    return cluster.get(1, f"/v1/tasks?app={app_id}")[0]["ports"][0]["endpoints"][0]


def other_node(cluster, app_id):
    return 2 if endpoint_of(cluster, app_id).startswith("10.66.0.1:") else 1


def test_url_with_a_vip_name_reaches_each_backend(cluster):
    trace = wait_for_trace(cluster, 2, f"http://web.{DOMAIN}/x", SUCCESS, "answer", True, 200)
    assert sum(step["step"] == "request" and step["good"] for step in trace["steps"]) == 3


def test_request_finds_an_app_that_resets_connections(cluster):
    wait_for_trace(cluster, 2, "/reset", SUCCESS, "untested", None, f"http://reset.{DOMAIN}:80/")
    wait_for_trace(cluster, 2, f"http://reset.{DOMAIN}/", PROBLEM, "request", False, endpoint_of(cluster, "/reset"))


@pytest.mark.parametrize("node", [1, 2], ids=["edge node", "other node"])
@pytest.mark.parametrize("argument", ["www.example.org", "http://www.example.org/x"])
def test_ingress_host(cluster, node, argument):
    wait_for_trace(cluster, node, argument, SUCCESS, "answer", True, 200)


@pytest.mark.parametrize("error, client, server", [("net-unreachable", 1, 2), ("prot-unreachable", 2, 1)])
def test_unreachable_backend_fails_while_another_one_works(cluster, error, client, server):
    """Each case has its own client, because a daemon reuses its recent probes."""
    endpoint = cluster.get(1, f"/v1/tasks?app=/remote&node=10.66.0.{server}")[0]["ports"][0]["endpoints"][0]
    rule = f"ip saddr 10.66.0.{client} tcp dport {endpoint.partition(':')[2]} reject with icmp type {error}"
    cluster.run(server, "nft", f"table ip fault {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}", check=True)
    try:
        # A repeated trace would hide a wrong result, because its probe times out once the kernel limits the ICMP errors.
        status, trace = cluster.muster_json(client, "trace", "remote:80")
        assert status == PROBLEM and has_step(trace, "backend", False, endpoint, "does not respond"), trace
    finally:
        cluster.run(server, "nft", "delete table ip fault")
    wait_until(lambda: has_step(cluster.muster_json(client, "trace", "remote:80")[1], "backend", True, endpoint))


def test_backend_without_a_probe_is_not_tested(cluster):
    trace = wait_for_trace(cluster, 1, "wide:80", SUCCESS, "backend", None, "not tested")
    assert sum(step["step"] == "backend" and step["good"] is True for step in trace["steps"]) == 32


def test_task_address(cluster):
    endpoint = endpoint_of(cluster, "/web")
    trace = wait_for_trace(cluster, 2, endpoint, SUCCESS, "app", True, "/web")
    assert has_step(trace, "connect", True, endpoint), trace
    wait_for_trace(cluster, 2, f"http://{endpoint}/", SUCCESS, "answer", True, 200)


def test_other_host_names(cluster):
    wait_for_trace(cluster, 2, "leader.mesos:5050", SUCCESS, "connect", True, "10.66.0.250:5050")
    wait_for_trace(cluster, 2, "leader.mesos:5051", PROBLEM, "connect", False, "10.66.0.250:5051")
    wait_for_trace(cluster, 2, "https://missing.marathon.mesos/", FAILURE, "name", False, "NXDOMAIN")
    assert "cannot resolve missing.marathon.mesos" in cluster.muster(2, "trace", "https://missing.marathon.mesos/").stderr


def test_frozen_app(cluster):
    pid = cluster.tasks("/frozen")[0]["pid"]
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_for_trace(cluster, other_node(cluster, "/frozen"), "/frozen", PROBLEM, "backend", False, "frozen or overloaded")
        wait_for_trace(cluster, 2, f"http://frozen.{DOMAIN}/", PROBLEM, "request", False, "accepted the connection")
    finally:
        os.kill(pid, signal.SIGCONT)


@contextlib.contextmanager
def input_rule(cluster, node, rule):
    cluster.run(node, "nft", f"table inet site {{ chain c {{ type filter hook input priority 0; {rule}; }}; }}", check=True)
    try:
        yield
    finally:
        cluster.run(node, "nft", "delete table inet site", check=True)


def test_firewall_that_drops_a_udp_port(cluster):
    client = other_node(cluster, "/stats")
    wait_for_trace(cluster, client, "/stats", SUCCESS, "untested", None, "datagrams")
    with input_rule(cluster, 3 - client, "udp dport 31000-32000 drop"):
        wait_for_trace(cluster, client, "/stats", PROBLEM, "backend", False, "inet site c")


def test_firewall_that_drops_responses_to_the_ingress(cluster):
    with input_rule(cluster, 1, "tcp sport 31000-32000 drop"):
        wait_for_trace(cluster, 1, "http://www.example.org/", PROBLEM, "packets", None, "inet site c")


def test_stale_state_is_not_blamed_on_the_app(cluster):
    with cluster.master_stopped(), input_rule(cluster, 3 - other_node(cluster, "/frozen"), "tcp dport 31000-32000 reject with tcp reset"):
        trace = wait_for_trace(cluster, other_node(cluster, "/frozen"), "/frozen", PROBLEM, "app", False, "may have ended")
        assert "Mesos master" in trace["status"]["next_step"]
