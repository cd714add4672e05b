#!/usr/bin/env python3
"""Pods and tasks without DiscoveryInfo are served by VIPs and the ingress. Usage: task_forms_test.py MUSTER-DEV MUSTER"""

import json
import pathlib
import tempfile

from edge_haproxy import FILES, SOCKETS, haproxy
from harness import require_programs
from web_cluster import NODES, check, dev, get, metric, on, run, until

SECONDARY_ADDRESS, UNUSED_ADDRESS = "10.66.0.77", "10.66.0.78"
CONFIG = f'[edge]\ngroups = ["external"]\ndirectory = "{FILES}"\nsockets = "{SOCKETS}"\nadditions = "/run/muster-dev/edge.d"\n'
OTHER_SCHEDULER = {"discoveryInfo": False, "taskId": "job-{n}-{uuid}"}


def container(name, port, endpoint):
    return {"name": name, "exec": {"command": {"shell": f"exec muster-dev serve --http {port} --text {name}"}},
            "endpoints": [{"name": name, **endpoint}], "labels": {f"vip_port_{port}": f"tcp://{name}:80"}}


DEFINITIONS = [
    {"id": "/own", "cmd": "exec muster-dev serve --http 8080 --text own", "musterDev": OTHER_SCHEDULER,
     "networks": [{"mode": "container", "name": "dcos"}], "container": {"type": "MESOS", "portMappings": []},
     "labels": {"vip_port_8080": "tcp://own:80"}},
    {"id": "/shop", "scaling": {"instances": 0}, "networks": [{"mode": "container/bridge"}],
     "containers": [container("api", 8080, {"containerPort": 8080, "hostPort": 0}),
                    container("admin", 8081, {"containerPort": 8081, "hostPort": 0})]},
    {"id": "/plain", "cmd": "exec muster-dev serve --http $PORT0 --text plain", "musterDev": OTHER_SCHEDULER,
     "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "plain.example.org"}},
    {"id": "/claim", "cmd": "exec sleep infinity",
     "portDefinitions": [{"port": 0, "labels": {"VIP_0": f"{SECONDARY_ADDRESS}:80", "VIP_1": f"{UNUSED_ADDRESS}:80"}}]}]


def responds_everywhere(name):
    url = f"http://{name}.marathon.l4lb.thisdcos.directory/"
    return all(name in on(node, "curl", "-s", "-m", "5", url) for node in NODES)


def address_vips(node):
    return {vip["vip"] for vip in get("/v1/vips", node) or [] if vip["vip"][0].isdigit()}


def walk():
    until("vip_port_8080 selects the container's own address", lambda: responds_everywhere("own"))

    dev("scale", "/shop", 1)
    until("each container of a pod has its VIP", lambda: responds_everywhere("api") and responds_everywhere("admin"))
    counts = [metric(node, 'muster_mesos_problems_total{kind="vip_label"}') for node in NODES]
    check("the pod's labels cause no warning before its mappings are known", not any(counts), counts)

    with haproxy():
        until("the ingress uses the port in a task's resources",
              lambda: "plain" in on(2, "curl", "-s", "-m", "5", "-H", "Host: plain.example.org", "http://10.66.0.1/"))

    # A VIP that DC/OS's load balancer still holds during a migration is not a node's address.
    on(2, "sh", "-c", f"ip link add minuteman type bridge && ip address add {UNUSED_ADDRESS}/32 dev minuteman")
    on(2, "ip", "address", "add", f"{SECONDARY_ADDRESS}/32", "dev", "lo")
    until("all nodes refuse a node's secondary address as a VIP",
          lambda: all(address_vips(node) == {f"{UNUSED_ADDRESS}:80"} for node in NODES), lambda: [address_vips(node) for node in NODES])


require_programs("haproxy")
with tempfile.TemporaryDirectory() as directory:
    config, definitions = pathlib.Path(directory, "edge.toml"), pathlib.Path(directory, "apps.json")
    config.write_text(CONFIG)
    definitions.write_text(json.dumps(DEFINITIONS))
    run(walk, "--extra-config", str(config), str(definitions))
