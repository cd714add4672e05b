"""Containers with their own IP addresses on a cluster of three nodes, attached by the real muster-cni."""

import re

import pytest

from testkit import has_step, line_mentions, require_ipv6, wait_until
from testkit.cluster import NODE_CONFIG, WEB_APP, Cluster

OWN_APP = {
    "id": "/own", "cmd": "exec muster-dev serve --http 80 --http 81", "instances": 2, "networks": [{"mode": "container", "name": "dcos"}],
    "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "/own:80"}}, {"containerPort": 81, "hostPort": 0}]},
    "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/health", "delaySeconds": 0, "gracePeriodSeconds": 60, "intervalSeconds": 1}]}
VIP = "own.marathon.l4lb.thisdcos.directory"
CLIENTS = pytest.mark.parametrize("client_options", [(), ("--container",)], ids=["host", "container"])


@pytest.fixture(scope="module")
def cluster():
    require_ipv6()
    # The bpf driver would connect a node's processes directly to the backend.
    with Cluster([OWN_APP, WEB_APP], config='[lb]\ndriver = "nft"\n') as cluster:
        for node in cluster.nodes:  # many distributions filter reverse paths, so a reply must take the path of its request
            cluster.run(node, "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1", check=True)
        yield cluster


@pytest.fixture
def containers(cluster):
    """The addresses of two running containers, by node."""
    if not cluster.tasks("/own"):
        cluster.dev("scale", "/own", 2)
    cluster.wait_for_backends(4, "own")  # each container has an IPv4 and an IPv6 address
    return container_addresses(cluster)


@pytest.fixture
def verified_paths(cluster):
    def count(node):
        return sum(peer["full_sized"] is True for network in cluster.muster_json(node, "networks")[1].get("networks", []) for peer in network["nodes"])

    wait_until(lambda: all(count(node) == 2 for node in cluster.nodes), "every node has verified the paths to the other two")


def container_addresses(cluster):
    return {int(task["node"].removeprefix("node")): re.search(r"9\.0\.[0-9.]+", task["address"])[0]
            for task in cluster.tasks("/own") if task["state"] == "RUNNING"}


def responds(cluster, node, host, client_options=(), family="-4"):
    return "task own." in cluster.dev("exec", node, *client_options, "--", "curl", family, "-sS", "-m", "5", f"http://{host}/", check=False).stdout


def container_interfaces(cluster, node):
    return re.findall(r"mu09[0-9a-f]{6}", cluster.output(node, "ip", "-o", "link"))


def check_output(cluster, node):
    done = cluster.muster(node, "check", "--config", NODE_CONFIG)
    return done.stdout + done.stderr


def test_each_container_has_an_interface_and_an_address_in_its_nodes_subnet(cluster, containers):
    assert len(containers) == 2
    for node, address in containers.items():
        assert address.startswith(f"9.0.{node}.")
        assert container_interfaces(cluster, node)


@CLIENTS
def test_containers_are_reachable_by_address(cluster, containers, client_options):
    for node in cluster.nodes:
        for address in containers.values():
            assert responds(cluster, node, address, client_options)


@CLIENTS
def test_containers_are_reachable_by_vip_over_ipv4_and_ipv6(cluster, containers, client_options):
    for node in cluster.nodes:
        for family in ["-4", "-6"] * 4:
            assert responds(cluster, node, VIP, client_options, family)


def test_containers_are_reachable_by_host_port(cluster, containers):
    for task in cluster.tasks("/own"):
        for node in cluster.nodes:
            assert responds(cluster, node, task["address"].split(",")[0])


def test_networks_command_succeeds(cluster, verified_paths):
    done = cluster.muster(1, "networks")
    assert done.returncode == 0, done


def test_trace_follows_the_tunnel(cluster, containers, verified_paths):
    host = next(iter(containers))
    other = next(node for node in cluster.nodes if node != host)
    status, trace = cluster.muster_json(other, "trace", f"{containers[host]}:80")
    assert status == 0, trace
    assert has_step(trace, "network", True, f"10.66.0.{host}"), trace
    assert has_step(trace, "tunnel", True, f"10.66.0.{host}", 1450), trace
    assert has_step(trace, "connect", True), trace
    status, trace = cluster.muster_json(other, "trace", "own:80")
    assert status == 0 and has_step(trace, "tunnel", True, f"10.66.0.{host}"), trace


def test_trace_reports_an_unused_address_and_an_unassigned_subnet(cluster, containers):
    host = next(iter(containers))
    status, trace = cluster.muster_json(host, "trace", f"9.0.{host}.200:80")
    assert status == 3 and has_step(trace, "link", False), trace
    status, trace = cluster.muster_json(host, "trace", "9.0.77.2:80")
    assert status == 3 and has_step(trace, "network", False, "9.0.77.2"), trace


def test_metrics_count_used_and_available_addresses(cluster, containers):
    host = next(iter(containers))
    wait_until(lambda: cluster.metric(host, 'muster_network_addresses_used{network="dcos"}') == 1)
    assert cluster.metric(host, 'muster_network_addresses{network="dcos"}') == 253


def test_check_says_that_it_cannot_verify_the_cni_setup_without_an_agent(cluster):
    assert line_mentions(check_output(cluster, 3), "advice", "CNI", "Mesos agent")


def test_disabled_forwarding_and_an_overlapping_route_are_reported(cluster):
    before = check_output(cluster, 3)
    cluster.sh(3, "sysctl -qw net.ipv4.ip_forward=0; ip route add 9.0.200.0/24 dev eth0")
    try:
        output = check_output(cluster, 3)
        assert output.count("forward") > before.count("forward"), output
        assert line_mentions(output, "9.0.200.0/24", "eth0")
        wait_until(lambda: cluster.has_problem(3, "networks", "9.0.200.0/24"), "`muster status` reports the route")
    finally:
        cluster.sh(3, "sysctl -qw net.ipv4.ip_forward=1; ip route del 9.0.200.0/24 dev eth0")
    wait_until(lambda: cluster.get(3, "/v1/networks").get("problems") == [], "the problem clears")


def test_competing_route_is_reported_before_the_periodic_check(cluster):
    for subnet in ("9.0.201.0/24", "9.0.202.0/24"):  # the second route appears just after a check
        cluster.sh(3, f"ip route add {subnet} dev eth0")
        try:
            wait_until(lambda: cluster.has_problem(3, "networks", subnet), "`muster status` reports the route", timeout=20)
        finally:
            cluster.sh(3, f"ip route del {subnet} dev eth0")
        wait_until(lambda: cluster.get(3, "/v1/networks").get("problems") == [], "the problem clears")


def test_containers_start_and_stop_while_no_daemon_runs(cluster, containers):
    with cluster.daemon_killed(*cluster.nodes):
        cluster.dev("scale", "/own", 3)
        wait_until(lambda: len(container_addresses(cluster)) == 3, "a third container runs")
        for host, address in container_addresses(cluster).items():
            wait_until(lambda: responds(cluster, host, address), f"the server at {address} listens")
            for node in cluster.nodes:
                assert responds(cluster, node, address)
        cluster.dev("scale", "/own", 0)
        wait_until(lambda: not any(container_interfaces(cluster, node) for node in cluster.nodes), "all container interfaces are removed")
    wait_until(lambda: all(cluster.get(node, "/v1/networks").get("works") for node in cluster.nodes), "the daemons adopt the network")
