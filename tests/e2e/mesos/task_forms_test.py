"""Pods and tasks without DiscoveryInfo are served by VIPs and the ingress."""

import pytest

from testkit import require_programs, wait_until
from testkit.cluster import WEB_APP, Cluster
from testkit.haproxy import FILES, SOCKETS, haproxy

SECONDARY_ADDRESS, UNUSED_ADDRESS = "10.66.0.77", "10.66.0.78"
CONFIG = f'[edge]\ngroups = ["external"]\ndirectory = "{FILES}"\nsockets = "{SOCKETS}"\nadditions = "/run/muster-dev/edge.d"\n'
OTHER_SCHEDULER = {"discoveryInfo": False, "taskId": "job-{n}-{uuid}"}


def container(name, port, endpoint):
    return {"name": name, "exec": {"command": {"shell": f"exec muster-dev serve --http {port} --text {name}"}},
            "endpoints": [{"name": name, "protocol": ["tcp"], **endpoint}], "labels": {f"vip_port_{port}": f"tcp://{name}:80"},
            "healthCheck": {"tcp": {"endpoint": name}, "delaySeconds": 0, "intervalSeconds": 1}}


DEFINITIONS = [
    {"id": "/own", "cmd": "exec muster-dev serve --http 8080 --text own", "musterDev": OTHER_SCHEDULER,
     "networks": [{"mode": "container", "name": "dcos"}], "container": {"type": "MESOS", "portMappings": []},
     "labels": {"vip_port_8080": "tcp://own:80"}},
    {"id": "/shop", "scaling": {"instances": 0}, "networks": [{"mode": "container/bridge"}],
     "containers": [container("api", 8080, {"containerPort": 8080, "hostPort": 0}),
                    container("admin", 8081, {"containerPort": 8081, "hostPort": 0})]},
    {"id": "/site", "scaling": {"instances": 0}, "networks": [{"mode": "host"}],
     "labels": {"vip_port0": "tcp://site:80", "HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "site.example.org"},
     "containers": [{"name": "logs", "exec": {"command": {"shell": "exec sleep infinity"}}},
                    {"name": "instance-web", "exec": {"command": {"shell": "exec muster-dev serve --http $ENDPOINT_HTTP --text site"}},
                     "endpoints": [{"name": "http", "protocol": ["tcp"], "hostPort": 0}]}]},
    {"id": "/docker", "cmd": "exec muster-dev serve --http 80 --text docker", "networks": [{"mode": "container", "name": "dcos"}],
     "container": {"type": "DOCKER", "docker": {"image": "app"}, "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "/docker:80"}}]}},
    {"id": "/plain", "cmd": "exec muster-dev serve --http $PORT0 --text plain", "musterDev": OTHER_SCHEDULER,
     "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "plain.example.org"}},
    {"id": "/claim", "cmd": "exec sleep infinity",
     "portDefinitions": [{"port": 0, "labels": {"VIP_0": f"{SECONDARY_ADDRESS}:80", "VIP_1": f"{UNUSED_ADDRESS}:80"}}]}]


@pytest.fixture(scope="module")
def cluster():
    with Cluster([*DEFINITIONS, WEB_APP], config=CONFIG) as cluster:
        yield cluster


def responds_everywhere(cluster, name):
    url = f"http://{name}.marathon.l4lb.thisdcos.directory/"
    return all(name in cluster.output(node, "curl", "-s", "-m", "5", url) for node in cluster.nodes)


def address_vips(cluster):
    return [{vip["vip"] for vip in cluster.get(node, "/v1/vips") if vip["vip"][0].isdigit()} for node in cluster.nodes]


def test_vip_port_label_selects_the_containers_own_address(cluster):
    wait_until(lambda: responds_everywhere(cluster, "own"))


def test_docker_task_is_served_at_its_overlay_address(cluster):
    wait_until(lambda: responds_everywhere(cluster, "docker"))
    assert cluster.get(1, "/v1/tasks?app=docker")[0]["ports"][0]["endpoints"][0].startswith("9.0.")


def test_each_container_of_a_pod_has_its_vip(cluster):
    cluster.dev("scale", "/shop", 1)
    wait_until(lambda: responds_everywhere(cluster, "api") and responds_everywhere(cluster, "admin"))
    # The labels arrive before the pod's port mappings, which must not cause a warning.
    for node in cluster.nodes:
        assert not cluster.metric(node, 'muster_mesos_problems_total{kind="vip_label"}')


def test_labels_of_a_pod_apply_to_the_container_with_the_endpoint(cluster):
    require_programs("haproxy")
    cluster.dev("scale", "/site", 1)
    wait_until(lambda: responds_everywhere(cluster, "site"))
    assert cluster.backends(1, "site") == 1
    with haproxy(cluster):
        wait_until(lambda: "site" in cluster.output(2, "curl", "-s", "-m", "5", "-H", "Host: site.example.org", "http://10.66.0.1/"))


def test_ingress_uses_the_port_in_a_tasks_resources(cluster):
    require_programs("haproxy")
    with haproxy(cluster):
        wait_until(lambda: "plain" in cluster.output(2, "curl", "-s", "-m", "5", "-H", "Host: plain.example.org", "http://10.66.0.1/"))


def test_secondary_address_of_a_node_is_rejected_as_a_vip(cluster):
    # A VIP that DC/OS's load balancer still holds during a migration is not a node's address.
    cluster.sh(2, f"ip link add minuteman type bridge && ip address add {UNUSED_ADDRESS}/32 dev minuteman")
    cluster.sh(2, f"ip address add {SECONDARY_ADDRESS}/32 dev lo")
    wait_until(lambda: address_vips(cluster) == [{f"{UNUSED_ADDRESS}:80"}] * 3, detail=lambda: address_vips(cluster))
