"""A task on two networks gets its resolv.conf from muster-cni, and resolves names while its daemon is stopped."""

import json

import pytest

from testkit import wait_until
from testkit.cluster import WEB_APP, Cluster

# The task records its view in its sandbox, and looks up a name whenever the test creates the file `lookup`.
COMMAND = """cat /etc/resolv.conf > resolv; ip route get 192.0.2.1 > route
muster-dev serve --http 80 &
while sleep 0.2; do if [ -e lookup ] && getent ahostsv4 web > partial; then rm lookup; mv partial result; fi; done"""
APP = {"id": "/both", "cmd": COMMAND, "instances": 0,
       "networks": [{"mode": "container", "name": "dcos"}, {"mode": "container", "name": "blue"}],
       "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "hostPort": 0, "networkNames": ["blue"]}]},
       "healthChecks": [{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "maxConsecutiveFailures": 0}]}


def in_sandbox(cluster, command):
    return cluster.output(1, "sh", "-c", f"cd /run/muster-dev/tasks/both.* && {command}")


def curl(cluster, node, url):
    return cluster.output(node, "curl", "-s", "-m", "5", url)


@pytest.fixture(scope="module")
def cluster():
    """A cluster whose node 1 runs the task."""
    with Cluster([APP, WEB_APP], config='[network.dcos]\ndns_search = ["marathon.mesos"]\n') as cluster:
        wait_until(lambda: cluster.output(1, "cat", "/run/muster-dev/state/network/node.json").count('"second_name_server"') == 2,
                   "node 1 has a second name server in both networks")
        cluster.dev("scale", "/both", 1)
        wait_until(lambda: "dev" in in_sandbox(cluster, "cat route"), "the task runs on node 1")
        yield cluster


def test_first_network_has_the_default_route(cluster):
    assert "dev eth0" in in_sandbox(cluster, "cat route")


def test_container_has_the_dns_settings_of_the_plugin(cluster):
    lines = in_sandbox(cluster, "cat resolv").splitlines()
    servers = [line.split()[1] for line in lines if line.startswith("nameserver")]
    assert "search marathon.mesos" in lines
    assert servers[0] == "9.0.1.1" and servers[1] in ("9.0.2.1", "9.0.3.1")


def test_node_keeps_its_own_resolv_conf(cluster):
    assert "9.0.1.1" not in cluster.run(1, "cat", "/etc/resolv.conf", check=True).stdout


def test_task_is_reachable_on_both_networks_and_on_the_host_port_of_the_second(cluster):
    state = json.loads(curl(cluster, 1, "http://10.66.0.250:5050/state"))
    task = next(task for framework in state["frameworks"] for task in framework["tasks"] if task["name"] == "both")
    networks = task["container"]["network_infos"]
    assert [(network["name"], len(network.get("port_mappings", []))) for network in networks] == [("dcos", 0), ("blue", 1)]
    for address in ("9.0.1.2", "9.1.1.2", f"10.66.0.1:{networks[1]['port_mappings'][0]['host_port']}"):
        wait_until(lambda: "task both." in curl(cluster, 2, f"http://{address}/"), f"node 2 reaches {address}")


def test_marathon_health_check_reaches_the_container(cluster):
    wait_until(lambda: '"alive":true' in curl(cluster, 1, "http://10.66.0.250:8080/v2/apps/both"), "Marathon reports the task as healthy")


def test_short_name_resolves_while_the_local_daemon_is_stopped(cluster):
    with cluster.daemon_killed(1):
        in_sandbox(cluster, "touch lookup")
        wait_until(lambda: "10.66.0." in in_sandbox(cluster, "cat result"), "the container resolves the name")
