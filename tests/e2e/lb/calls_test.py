"""The service map on a cluster of three nodes.

/web runs on one node. /shop calls it from the host network of another node, and /team/cart from a bridge container.
"""

import pytest

from testkit import mentions, wait_until
from testkit.cluster import WEB_APP, Cluster

HOST = "web.marathon.l4lb.thisdcos.directory"
# Keeps each connection for a moment, as clients with a pool do.
CLIENT = f"""exec python3 -c '
import socket, time
while True:
    try:
        with socket.create_connection(("{HOST}", 80), 5):
            time.sleep(0.5)
    except OSError:
        time.sleep(0.1)
'"""
APPS = [{**WEB_APP, "instances": 1},
        {"id": "/shop", "cmd": CLIENT, "instances": 1},
        {"id": "/team/cart", "cmd": CLIENT, "instances": 1, "networks": [{"mode": "container/bridge"}]}]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(APPS) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def both_callers(cluster):
    wait_for_callers(cluster, 1)


def node_of(cluster, app):
    return int(cluster.get(1, f"/v1/tasks?app={app}")[0]["agent_addresses"][0].rsplit(".", 1)[1])


def callers(cluster, node):
    return {call["from"]: call for call in cluster.get(node, "/v1/calls?app=web").get("calls", []) if "web" in call["apps"]}


def wait_for_callers(cluster, node):
    wait_until(lambda: callers(cluster, node).keys() == {"shop", "cart.team"}, f"node {node} lists both callers",
               detail=lambda: callers(cluster, node))


def test_every_node_identifies_host_and_container_callers(cluster):
    caller_nodes = {name: node_of(cluster, name) for name in ("shop", "cart.team")}
    assert node_of(cluster, "web") not in caller_nodes.values()
    for node in cluster.nodes:
        wait_for_callers(cluster, node)
    for name, node in caller_nodes.items():
        assert callers(cluster, 1)[name]["nodes"] == [f"10.66.0.{node}"]


def test_call_has_its_target_and_connection_counts(cluster):
    wait_until(lambda: callers(cluster, 1)["shop"]["per_second"] > 0.2, "new connections are counted")
    call = callers(cluster, 1)["shop"]
    assert (call["to"], call["kind"]) == ("web.marathon:80/tcp", "app")
    assert call["open"] <= 2


@pytest.mark.parametrize("name", ["web", "/web", "WEB.marathon", f"{HOST}:80", f"http://{HOST}/"])
def test_calls_command_accepts_each_form_of_a_name(cluster, name):
    output = cluster.muster(1, "calls", name).stdout
    assert "\n/shop " in output
    assert mentions(output, "web.marathon:80/tcp")


def test_calls_command_lists_the_apps_that_a_caller_uses(cluster):
    output = cluster.muster(1, "calls", "/team/cart").stdout
    assert "\n/web " in output and "\n/shop " not in output
    assert mentions(output, "/team/cart")


def test_unknown_name_fails_with_a_suggestion(cluster):
    done = cluster.muster(1, "calls", "wbe")
    assert done.returncode == 1
    assert mentions(done.stderr, "wbe", "web")


def test_calls_command_reports_a_node_that_is_down(cluster):
    down = next(node for node in cluster.nodes if node not in (1, node_of(cluster, "shop")))

    def is_reported():
        missing = cluster.muster_json(1, "calls")[1].get("unheard", [])
        return [one["node"] for one in missing] == [f"10.66.0.{down}"] and missing[0]["why"] in cluster.muster(1, "calls").stdout

    with cluster.daemon_killed(down):
        wait_until(is_reported)
