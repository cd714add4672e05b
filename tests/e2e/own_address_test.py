#!/usr/bin/env python3
"""Containers with addresses of their own, as an operator sees them: own_address_test.py MUSTER-DEV MUSTER

The apps of a cluster of three name a network, and the real muster-cni attaches their containers.
"""

import json
import re
import tempfile

from harness import has_step, line_mentions, require_ipv6
from web_cluster import MUSTER, NODES, check, dev, get, has_problem, metric, muster_json, on, run, until

CONFIG = "/run/muster-dev/muster.toml"
OWN = {"id": "/own", "cmd": "exec muster-dev serve --http 80 --http 81", "instances": 2, "networks": [{"mode": "container", "name": "dcos"}],
       "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "/own:80"}}, {"containerPort": 81, "hostPort": 0}]},
       "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/health", "delaySeconds": 0, "gracePeriodSeconds": 60, "intervalSeconds": 1}]}
VIP = "own.marathon.l4lb.thisdcos.directory"


def containers():
    """Node and own address of each."""
    tasks = [task for task in json.loads(dev("ps", "--json").stdout)["tasks"] if task["app"] == "/own" and task["state"] == "RUNNING"]
    return {int(task["node"][4:]): re.search(r"9\.0\.[0-9.]+", task["address"])[0] for task in tasks}


def answers(node, url, *options, family="-4"):
    return "task own." in dev("exec", node, *options, "--", "curl", family, "-sS", "-m", "5", url).stdout


def said(node, *command):
    done = dev("exec", node, "--", MUSTER, *command)
    return done.returncode, done.stdout + done.stderr


def links(node):
    return re.findall(r"mu09[0-9a-f]{6}", on(node, "ip", "-o", "link"))


def reached():
    there = containers()
    check("each has an address of its node's part of the network", len(there) == 2 and all(
        address.startswith(f"9.0.{node}.") for node, address in there.items()), there)
    for node in NODES:
        check(f"node {node} reaches them", all(answers(node, f"http://{address}/") for address in there.values()))
        check(f"so does a container on node {node}", all(answers(node, f"http://{address}/", "--container") for address in there.values()))
        for options in ((), ("--container",)):
            check(f"and by the VIP{', from a container' * bool(options)}", all(
                answers(node, f"http://{VIP}/", *options, family=family) for family in ("-4", "-6") for _ in range(4)))
    check("each container has an interface on its node", all(links(node) for node in there))
    host_ports = [task["address"].split(",")[0] for task in json.loads(dev("ps", "--json").stdout)["tasks"] if task["app"] == "/own"]
    check("a host port leads into its container", all(answers(node, f"http://{port}/") for port in host_ports for node in NODES), host_ports)
    return there


def shown(there):
    """What an operator is told."""
    def verified_paths(node):
        return sum(peer["full_sized"] is True for network in muster_json(node, "networks")[1].get("networks", []) for peer in network["nodes"])
    until("every node has verified the paths to the other two", lambda: all(verified_paths(node) == 2 for node in NODES))
    check("and nothing is wrong", said(1, "networks")[0] == 0, said(1, "networks")[1])
    own = next(iter(there))
    other = next(node for node in NODES if node != own)
    status, trace = muster_json(other, "trace", f"{there[own]}:80")
    check("a trace follows the tunnel to the container", status == 0 and has_step(trace, "network", True, f"10.66.0.{own}")
          and has_step(trace, "tunnel", True, f"10.66.0.{own}", 1450) and has_step(trace, "connect", True), trace)
    status, trace = muster_json(other, "trace", "own:80")
    check("a trace of the VIP follows the tunnel", status == 0 and has_step(trace, "tunnel", True, f"10.66.0.{own}"), trace)
    status, trace = muster_json(own, "trace", f"9.0.{own}.200:80")
    check("a trace reports an address that no container has", status == 3 and has_step(trace, "link", False), trace)
    status, trace = muster_json(own, "trace", "9.0.77.2:80")
    check("a trace reports a subnet that no node has", status == 3 and has_step(trace, "network", False, "9.0.77.2"), trace)
    until("used addresses are counted", lambda: metric(own, 'muster_network_addresses_used{network="dcos"}') == 1)
    check("available addresses are counted", metric(own, 'muster_network_addresses{network="dcos"}') == 253)


def checked():
    """`muster check` names what keeps containers from working."""
    _, text = said(3, "check", "--config", CONFIG)
    check("muster check reports the missing CNI directory", "/etc/muster/cni" in text, text)
    before = text
    on(3, "sysctl", "-qw", "net.ipv4.ip_forward=0")
    on(3, "ip", "route", "add", "9.0.200.0/24", "dev", "eth0")
    _, text = said(3, "check", "--config", CONFIG)
    check("muster check reports that IP forwarding is off", text.count("forward") > before.count("forward"), text)
    check("muster check reports a route that overlaps the network", line_mentions(text, "9.0.200.0/24", "eth0"), text)
    until("muster status reports the route", lambda: has_problem(3, "networks", "9.0.200.0/24"))
    on(3, "sysctl", "-qw", "net.ipv4.ip_forward=1")
    on(3, "ip", "route", "del", "9.0.200.0/24", "dev", "eth0")
    until("the problem clears when the route is removed", lambda: get("/v1/networks", 3).get("problems") == [])


def walk():
    for node in NODES:  # as many distributions have it: an answer has to come by the way that the call went
        on(node, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1")
    shown(reached())
    checked()
    for node in NODES:
        dev("kill-agent", node)
    dev("scale", "/own", 3)
    until("a container starts while no muster runs", lambda: len(containers()) == 3)
    check("and is reached", all(answers(node, f"http://{address}/") for node in NODES for address in containers().values()), containers())
    dev("scale", "/own", 0)
    until("containers that end leave nothing", lambda: not any(links(node) for node in NODES))
    for node in NODES:
        dev("start-agent", node)
    until("muster takes over what is there", lambda: all(get("/v1/networks", node).get("works") for node in NODES))


require_ipv6()
with tempfile.NamedTemporaryFile("w", suffix=".json") as file, tempfile.NamedTemporaryFile("w", suffix=".toml") as extra:
    json.dump(OWN, file)
    file.flush()
    extra.write('[lb]\ndriver = "nft"\n')  # bpf sends a node's own processes to the backend itself
    extra.flush()
    run(walk, "--extra-config", extra.name, file.name)
