"""The example of docs/guides/policy.md on a development cluster. MUSTER_LB_DRIVER selects the driver; the default is nft."""

import contextlib
import json
import os
import re
import shlex
import socket

import pytest

from testkit import LIMIT, SOURCE, line_mentions, mentions, require_ipv6, require_programs, wait_until
from testkit.cluster import NODE_CONFIG, Cluster
from testkit.haproxy import EDGE_CONFIG, haproxy
from testkit.netns import Namespace, address_family
from testkit.policy import ALLOWED, REFUSED, connect_tcp

DRIVER = os.environ.get("MUSTER_LB_DRIVER", "nft")
PAGE = (SOURCE / "docs/guides/policy.md").read_text()
APPS = {app["id"]: app for app in json.loads((SOURCE / "examples/two-tenants.json").read_text())}
TENANTS = [("blue", "green"), ("green", "blue")]


def code_block(language):
    return re.search(f"```{language}\n(.*?)```", PAGE, re.S)[1]


@pytest.fixture(scope="module")
def cluster():
    """Adds a second instance of each database, a UDP port, and an ingress label to the example."""
    require_ipv6()
    apps = json.loads(json.dumps(APPS))
    for tenant, _ in TENANTS:
        db = apps[f"/{tenant}/db"]
        db.update(instances=2, cmd=db["cmd"] + " --udp 53")
        db["container"]["portMappings"].append({"containerPort": 53, "protocol": "udp", "labels": {"VIP_1": f"/{tenant}-dns:53"}})
        db["networks"][0]["labels"]["MUSTER_ALLOW"] += f", {tenant}-web:53/udp"
    for name in ("web", "db"):
        apps[f"/blue/{name}"]["labels"] = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": f"{name}.example.org"}
    with Cluster(apps.values(), nodes=2, config=f'[lb]\ndriver = "{DRIVER}"\n{code_block("toml")}{EDGE_CONFIG}', start_timeout=3 * LIMIT) as cluster:
        for tenant, _ in TENANTS:
            cluster.wait_for_backends(4, f"{tenant}-db")  # two instances in both families
            wait_for_listeners(cluster, f"/{tenant}/db", 5432, 53)
        assert cluster.get(1, "/v1/status")["lb"]["driver"] == DRIVER
        yield cluster


def wait_for_listeners(cluster, app_id, *ports):
    """A task without a health check becomes a backend before it listens."""
    for task in cluster.tasks(app_id):
        namespace = Namespace(f"/proc/{task['pid']}/ns/net")
        wait_until(lambda: all(namespace.sh(f"ss -Hltun 'sport = {port}'") for port in ports), f"a task of {app_id} listens on {ports}")


def container(cluster, app_id):
    return Namespace(f"/proc/{cluster.tasks(app_id)[0]['pid']}/ns/net")


def vip_addresses(cluster, name):
    addresses = [vip["address"].rpartition(":")[0].strip("[]") for vip in cluster.get(1, "/v1/vips") if vip["vip"].startswith(f"{name}.")]
    assert len(addresses) == 2
    return addresses


def test_page_quotes_the_example():
    assert "mode" not in code_block("toml"), "the cluster must use the default mode"
    assert json.loads("{" + code_block("json") + "}")["networks"] == APPS["/blue/db"]["networks"]


@pytest.mark.parametrize("tenant, other", TENANTS)
def test_only_the_tenants_web_app_reaches_its_database(cluster, tenant, other):
    own, foreign = container(cluster, f"/{tenant}/web"), container(cluster, f"/{other}/web")
    direct = [address for task in cluster.get(1, f"/v1/tasks?app=/{tenant}/db") for address in task["addresses"]]
    for address in vip_addresses(cluster, f"{tenant}-db") + direct:
        assert [connect_tcp(own, address, 5432, LIMIT) for _ in range(8)] == [ALLOWED] * 8, address
        assert connect_tcp(foreign, address, 5432, LIMIT) == REFUSED, address


def test_connectivity_check_does_not_choose_a_protected_vip(cluster):
    wait_until(lambda: cluster.muster(1, "connectivity").returncode == 0, detail=lambda: cluster.muster(1, "connectivity").stdout, interval=2)


def test_self_test_passes(cluster):
    def results():
        return {entry["path"]: entry["result"] for entry in cluster.get(1, "/v1/status")["self_test"]}

    wait_until(lambda: [results().get(path) for path in ("host_vip", "container_vip", "backends")] == ["passed"] * 3, detail=results, interval=2)


def test_udp_through_a_vip(cluster):
    def responds(app_id, address, timeout):
        with container(cluster, app_id).open_socket(socket.SOCK_DGRAM, address_family(address), timeout=timeout) as client:
            client.connect((address, 53))
            client.send(b"?")
            with contextlib.suppress(ConnectionRefusedError, TimeoutError):
                return bool(client.recv(1000))
        return False

    for address in vip_addresses(cluster, "blue-dns"):
        assert responds("/blue/web", address, LIMIT), address
        assert not responds("/green/web", address, 2), address


def test_denied_callers_eject_no_backend(cluster):
    address = vip_addresses(cluster, "blue-db")[0]
    burst = f"for i in $(seq 20); do curl -s -m 10 http://{address}:5432/ & done; wait"
    assert container(cluster, "/green/web").sh(burst) == ""
    for node in cluster.nodes:
        cluster.sh(node, burst)  # only the node's own instance accepts these
    assert [cluster.metric(node, "muster_lb_ejections_total") for node in cluster.nodes] == [0, 0]


def test_commands_of_the_page_show_the_verdicts_and_the_denial(cluster):
    assert connect_tcp(container(cluster, "/green/web"), vip_addresses(cluster, "blue-db")[0], 5432, LIMIT) == REFUSED
    wait_until(lambda: any(row["from"] == "web.green" for row in cluster.get(1, "/v1/policy")["denied"]), "the denial is listed")
    allowed, denied, listing = (cluster.muster(1, *shlex.split(line, comments=True)[1:]) for line in code_block("sh").splitlines())
    assert (allowed.returncode, denied.returncode, listing.returncode) == (0, 3, 3), allowed.stdout + denied.stdout + listing.stdout
    assert all("@edge" in text for text in cluster.get(1, "/v1/policy")["problems"]), "the only problem is the database that the fixture exposes"
    assert line_mentions(allowed.stdout, "MUSTER_ALLOW", "blue-web:5432")
    assert line_mentions(denied.stdout, "MUSTER_ALLOW", "green-web")
    assert line_mentions(listing.stdout, "/green/web", "/blue/db", "5432/tcp")
    suggested = cluster.muster(1, "policy", "suggest", "/blue/db")
    assert "green-web" not in suggested.stdout and line_mentions(suggested.stderr, "denied", "green-web")
    wait_until(lambda: any(call["kind"] == "denied" and call["from"] == "web.green" for call in cluster.get(2, "/v1/calls?app=/blue/db")["calls"]),
               "the service map shows the denial")
    assert sum(cluster.metric(node, 'muster_policy_packets_total{verdict="denied"}') for node in cluster.nodes) > 0


def test_ingress_reaches_only_apps_that_allow_the_edge(cluster):
    require_programs("haproxy")
    web_node = int(cluster.tasks("/blue/web")[0]["node"].removeprefix("node"))
    edge = 3 - web_node

    def status(host):
        return cluster.output(edge, "curl", "-so", "/dev/null", "-w", "%{http_code}", "-m", "30", "-H", f"Host: {host}", f"http://10.66.0.{edge}/")

    with haproxy(cluster, edge):
        wait_until(lambda: status("web.example.org") == "200", "the ingress reaches the web app on the other node")
        assert [status("db.example.org") for _ in range(4)] == ["503"] * 4, "also the instance on the edge node is closed"
        assert any(mentions(text, "/blue/db", "@edge") for text in cluster.get(1, "/v1/policy")["problems"])
        wait_until(lambda: cluster.get(edge, "/v1/edge")["haproxy"]["answers"], "the daemon connects to HAProxy")
        ingress = cluster.get(edge, "/v1/edge")
        assert [(problem["app"], problem["label"]) for problem in ingress["problems"]] == [("/blue/db", "MUSTER_ALLOW")]
        assert {app["app"]: app["status"]["reason"] for app in ingress["apps"]} == {"/blue/db": "policy_denied", "/blue/web": "ok"}
    cluster.run(edge, "sed", "-i", r"/^\[edge\]/,/^sockets/d", NODE_CONFIG, check=True)
    cluster.restart_daemons(edge)
    address = cluster.get(web_node, "/v1/tasks?app=/blue/web")[0]["addresses"][0]
    wait_until(lambda: cluster.run(edge, "curl", "-s", "-m", "10", f"http://{address}/").returncode == 7, "a node that is no longer an edge is refused")
