#!/usr/bin/env python3
"""A task on two networks gets its resolv.conf from muster-cni, and resolves names without its daemon: container_dns_test.py MUSTER-DEV MUSTER"""

import json
import tempfile

from web_cluster import check, dev, on, run, until

# The task reports its view in its sandbox, and looks up a name whenever the test creates the file `lookup`.
COMMAND = """cat /etc/resolv.conf > resolv; ip route get 192.0.2.1 > route
muster-dev serve --http 80 &
while sleep 0.2; do if [ -e lookup ] && getent ahostsv4 web > partial; then rm lookup; mv partial result; fi; done"""
APP = {"id": "/both", "cmd": COMMAND, "instances": 0, "networks": [{"mode": "container", "name": "dcos"}, {"mode": "container", "name": "blue"}],
       "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "hostPort": 0, "networkNames": ["blue"]}]},
       "healthChecks": [{"protocol": "HTTP", "path": "/health", "intervalSeconds": 1, "maxConsecutiveFailures": 0}]}


def in_sandbox(node, command):
    return on(node, "sh", "-c", f"cd /run/muster-dev/tasks/both.* && {command}")


def walk():
    until("node 1 has another node as its second name server",
          lambda: on(1, "cat", "/run/muster-dev/state/network/node.json").count('"second_name_server"') == 2)
    dev("scale", "/both", 1)
    until("the task runs on node 1", lambda: "dev" in in_sandbox(1, "cat route"))
    check("eth0 has the default route", "dev eth0" in in_sandbox(1, "cat route"), in_sandbox(1, "cat route"))
    lines = in_sandbox(1, "cat resolv").splitlines()
    servers = [line.split()[1] for line in lines if line.startswith("nameserver")]
    check("resolv.conf has the plugin's settings", "search marathon.mesos" in lines and servers[0] == "9.0.1.1"
          and servers[1] in ("9.0.2.1", "9.0.3.1"), lines)
    check("the node keeps its own resolv.conf", "9.0.1.1" not in on(1, "cat", "/etc/resolv.conf"))
    state = on(1, "curl", "-s", "http://10.66.0.250:5050/state")
    task = next(task for framework in json.loads(state)["frameworks"] for task in framework["tasks"] if task["name"] == "both")
    check("the host port belongs to the second network",
          [(info["name"], len(info.get("port_mappings", []))) for info in task["container"]["network_infos"]] == [("dcos", 0), ("blue", 1)], task)
    port = task["container"]["network_infos"][1]["port_mappings"][0]["host_port"]
    for address in ("9.0.1.2", "9.1.1.2", f"10.66.0.1:{port}"):
        until(f"node 2 reaches {address}", lambda: "task both." in on(2, "curl", "-s", "-m", "5", f"http://{address}/"))
    until("Marathon's own health check reaches the container",
          lambda: '"alive":true' in on(1, "curl", "-s", "http://10.66.0.250:8080/v2/apps/both"))
    dev("kill-agent", 1)
    in_sandbox(1, "touch lookup")
    until("a short name resolves while the local daemon is stopped", lambda: "10.66.0." in in_sandbox(1, "cat result"))


with tempfile.NamedTemporaryFile("w", suffix=".json") as app, tempfile.NamedTemporaryFile("w", suffix=".toml") as extra:
    json.dump(APP, app)
    app.flush()
    extra.write('[network.dcos]\ndns_search = ["marathon.mesos"]\n')
    extra.flush()
    run(walk, "--extra-config", extra.name, app.name)
