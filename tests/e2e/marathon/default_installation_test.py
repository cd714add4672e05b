"""Marathon's own health checks in a cluster that has only the configuration of "Install a cluster"."""

import collections
import contextlib
import json
import subprocess
import sys
import time
import urllib.parse

import pytest

from testkit import MUSTER, line_mentions, wait_until
from testkit.cluster import WEB_URL, Cluster, app
from testkit.installation import basic_installation
from testkit.skips import require_programs, require_release

CURL_EMPTY_REPLY = 52  # HAProxy listens on all of edge.ports, and closes the connections that have no route

# Sends requests until its standard input ends, and at least 90 of them. Prints each response or error.
CLIENT = """
import http.client, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
lines = []
while not ended.is_set() or len(lines) < 90:
    server = http.client.HTTPConnection(sys.argv[1], timeout=20)
    try:
        server.request("GET", "/")
        lines.append(server.getresponse().read().decode().split("\\n")[0])
    except Exception as error:
        lines.append(f"error: {error!r}")
    server.close()
    time.sleep(0.02)
print(*lines, sep="\\n")
"""


def web_app(directory):
    """Returns an app whose tasks pass Marathon's check while `directory` has a file with their ID."""
    health_file = f"{directory}/$MESOS_TASK_ID"
    return app(cmd=f"touch {health_file}; exec muster-dev serve --http $PORT0 --health-file {health_file}",
               healthChecks=[{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1,
                              "timeoutSeconds": 20, "maxConsecutiveFailures": 0}])


def task_ids(cluster):
    return [task["task"] for task in cluster.tasks("/web")]


@contextlib.contextmanager
def traffic(cluster, nodes):
    """Sends requests to the VIP while the block runs; none may fail. Afterwards, the result counts them by task."""
    # The address is used because a node has no DNS server while its daemon restarts.
    vip = cluster.output(1, "getent", "ahostsv4", urllib.parse.urlsplit(WEB_URL).hostname).split()[0]
    counts = collections.Counter()
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(cluster.background(node, sys.executable, "-c", CLIENT, vip, stdin=subprocess.PIPE,
                                                          stdout=subprocess.PIPE, text=True)) for node in nodes]
        yield counts
        lines = [line for client in clients for line in client.communicate(timeout=60)[0].splitlines()]
    counts.update(task for task in task_ids(cluster) for line in lines if task in line)
    assert counts.total() == len(lines) >= 90, collections.Counter(lines)


def tasks_with_traffic(cluster, node):
    with traffic(cluster, [node]) as counts:
        pass
    return set(counts)


def app_state(cluster, node):
    health = cluster.get(node, "/v1/apps")[0]["health"]
    return f"{health['status']['state']} {health['usable']} of {health['wanted']}"


def test_failing_task_gets_no_connection_while_another_one_works(directory):
    with basic_installation([web_app(directory)]) as site:
        cluster = site.cluster
        site.stop()
        site.start()
        cluster.wait_for_backends(3)
        failing, *others = task_ids(cluster)
        (directory / failing).unlink()
        cluster.wait_for_backends(2)
        site.wait_until_verified()
        for node in cluster.nodes:
            assert tasks_with_traffic(cluster, node) == set(others)
            assert line_mentions(cluster.muster(node, "status").stdout, "marathon", "1 unhealthy")
            assert app_state(cluster, node) == "degraded 2 of 3"

        cluster.dev("marathon", "failover")
        for task in others:
            (directory / task).unlink()
        wait_until(lambda: line_mentions(cluster.muster(1, "status").stdout, "marathon", "3 unhealthy"))
        cluster.wait_for_backends(3)
        assert app_state(cluster, 1).startswith(("degraded 0 of", "failed 0 of"))  # the failover has renewed two grace periods
        assert tasks_with_traffic(cluster, 1) == {failing, *others}


def test_only_task_keeps_serving_when_neither_marathon_nor_mesos_reaches_it(directory):
    """Marathon and the Mesos masters usually share hosts, so one partition affects both."""
    web = web_app(directory) | {"instances": 1, "unreachableStrategy": {"inactiveAfterSeconds": 600, "expungeAfterSeconds": 900}}
    with Cluster([web], nodes=2, discovery=True) as cluster:
        def task_on(node):
            return cluster.get(node, "/v1/tasks?app=web")[0]

        cluster.wait_for_backends(1)
        task = wait_until(lambda: task_on(1)["health"] == "healthy" and cluster.tasks("/web")[0], "Marathon's check passes")
        host = int(str(task["node"]).removeprefix("node"))
        client = 3 - host
        (directory / task_ids(cluster)[0]).unlink()
        wait_until(lambda: task_on(client)["health"] == "pending", "Marathon's check fails")
        cluster.inject_faults("10.66.0.250:5050", {"fault": "agent", "node": host, "act": "unreachable"}, via=client)
        wait_until(lambda: task_on(client)["agent_unseen"], "Mesos has lost the agent")
        assert tasks_with_traffic(cluster, client) == {task_on(client)["id"]}


def test_ingress_avoids_the_failing_task_and_ignores_the_app_definitions(directory):
    def responses():
        return cluster.output(2, "curl", "-s", "-m", "20", "-w", "%{http_code}\n", "-H", "Host: www.example.org", *["http://10.66.0.1/"] * 12)

    def status_of(path):
        return cluster.output(2, "curl", "-s", "-m", "20", "-o", "/dev/null", "-w", "%{http_code}", "-H", "Host: www.example.org",
                              f"http://10.66.0.1{path}").strip()

    require_programs("haproxy")
    web = web_app(directory) | {"labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "www.example.org"}}
    web["portDefinitions"][0]["port"] = 10000
    api = app("/api", 1, labels=web["labels"] | {"HAPROXY_0_PATH": "/api"})
    with Cluster([web, api], nodes=2, options=["--edge"], discovery=True) as cluster:
        cluster.wait_for_backends(3)
        failing, *others = task_ids(cluster)
        (directory / failing).unlink()
        wait_until(lambda: failing not in (text := responses()) and all(task in text for task in others), detail=responses)
        assert cluster.run(2, "curl", "-s", "-m", "20", "http://10.66.0.1:10000/").returncode == CURL_EMPTY_REPLY

        wait_until(lambda: status_of("/api") == "200")
        stuck = {"cmd": "exec sleep 999", "labels": web["labels"] | {"HAPROXY_0_VHOST": "new.example.org"},
                 "upgradeStrategy": {"minimumHealthCapacity": 1, "maximumOverCapacity": 1}}
        cluster.run(1, "curl", "-sf", "-X", "PUT", "-d", json.dumps(stuck), "http://10.66.0.250:8080/v2/apps/web", check=True)
        cluster.dev("remove", "/api")
        wait_until(lambda: len(task_ids(cluster)) > 3 and not cluster.tasks("/api"))
        time.sleep(3)  # the ingress reviews its apps without tasks periodically
        assert (status_of("/"), status_of("/api")) == ("200", "503")


@pytest.mark.parametrize("needs_password", [False, True], ids=["open", "password"])
def test_upgrade_and_rollback_fail_no_request(directory, needs_password):
    old = require_release() / "muster"
    selector = directory / "muster"
    selector.write_text(f'#!/bin/sh\necho $$ >/run/muster-dev/daemon.pid\n[ -e {directory}/$(hostname).new ] || exec {old} "$@"\nexec {MUSTER} "$@"\n')
    selector.chmod(0o755)

    def install(node, is_new):
        marker = directory / f"node{node}.new"
        marker.touch() if is_new else marker.unlink()
        cluster.run(node, "sh", "-c", "kill $(cat /run/muster-dev/daemon.pid)", check=True)

        def runs_installed_program():
            cluster.dev("start-agent", node, check=False)
            return (cluster.get(node, "/v1/status")["version"] != "0.9.0") == is_new

        wait_until(runs_installed_program)
        assert (done := cluster.muster(node, "status", "--wait", 60)).returncode == 0, done

    options = ["--marathon-credentials", "admin:secret"] if needs_password else []
    with basic_installation([web_app(directory)], daemon=selector, options=options) as site:
        cluster = site.cluster
        site.stop()
        site.start()
        cluster.wait_for_backends(3)
        (directory / task_ids(cluster)[0]).unlink()
        with traffic(cluster, cluster.nodes):
            for node in cluster.nodes:
                install(node, is_new=True)
            if needs_password:
                wait_until(lambda: any(line_mentions(cluster.muster(node, "status").stdout, "marathon", 401, "marathon.urls")
                                       for node in cluster.nodes))
            cluster.wait_for_backends(3 if needs_password else 2)
            site.wait_until_verified()
            for node in cluster.nodes:
                install(node, is_new=False)
            cluster.wait_for_backends(3)
