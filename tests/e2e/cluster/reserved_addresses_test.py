"""VIP labels cannot claim addresses that the cluster uses, and `muster check` finds networks inside the VIP ranges."""

import socket

import pytest

from testkit import MUSTER, line_mentions, mentions, run
from testkit.namespaces import ip
from testkit.single_node import SCHEDULER, SERVER_A, single_node

SECOND_NAME_SERVER = "10.9.0.53"
CONFIG = """
dns.upstreams = ["10.9.0.1"]
dns.zones = {"corp.example" = ["10.9.0.2:8600"]}
marathon.urls = ["http://10.9.0.3:8080", "http://marathon.example.org:8080", "http://10.9.0.6/service/marathon"]
network.dcos.subnet = "9.0.0.0/8"
[[vip]]
name = "db:5432"
backends = ["10.9.0.5:5432"]
"""
RESERVED = ["10.9.0.1:53", "10.9.0.2:8600", "10.9.0.3:8080", "10.9.0.3:22", "10.9.0.4:8080", "10.9.0.5:5432", SCHEDULER,
            "10.9.0.6:80", f"{SECOND_NAME_SERVER}:53", f"{SERVER_A}:80", "9.0.7.7:80", "169.254.77.7:5432"]
FREE, FREE_IN_OWN_SUBNET = "10.9.0.99:80", "10.2.0.99:80"


@pytest.fixture
def node(directory):
    with single_node(directory, SECOND_NAME_SERVER) as node:
        yield node


def address_vips(node):
    return {vip["vip"] for vip in node.get("/v1/vips") if vip["vip"][0].isdigit()}


def test_only_unused_addresses_become_vips(node):
    node.name_server.addresses["marathon.example.org"] = "10.9.0.4"
    node.start_master([*RESERVED, FREE, FREE_IN_OWN_SUBNET])
    node.start(CONFIG)
    node.wait_until(lambda: address_vips(node) == {FREE, FREE_IN_OWN_SUBNET})
    for label in RESERVED:
        assert line_mentions(node.log(), "lb", label), label

    node.reload(CONFIG.replace('["10.9.0.1"]', '["10.9.0.99"]'))
    node.wait_until(lambda: address_vips(node) == {"10.9.0.1:53", FREE_IN_OWN_SUBNET})


def test_deployment_with_a_rejected_address_does_not_arrive(node):
    def arrival():
        return node.get("/v1/arrived?app=web")

    node.start_master(["10.9.0.1:53", FREE])
    node.start('dns.upstreams = ["10.9.0.1"]\n')
    node.wait_until(lambda: any(mentions(one["why"], "10.9.0.1:53") for one in arrival().get("nodes", [])))
    assert not arrival()["arrived"]

    node.reload('dns.upstreams = ["10.9.0.2"]\n')
    with socket.create_server(("", 31000)):  # a task that refuses connections has not arrived either
        node.wait_until(lambda: arrival().get("arrived"))


def test_check_fails_for_a_route_inside_a_vip_range_but_load_balancing_continues(node):
    def check():
        return run(MUSTER, "check", "--config", node.config_path)

    gateway = "via 10.2.0.254"
    ip(f"route add 11.0.0.0/8 {gateway} metric 9", f"route add 10.0.0.0/7 {gateway}", f"route add 11.30.0.0/16 {gateway} table 7",
       "route add blackhole 11.40.0.0/16", "address add fd00::1/64 dev eth0 nodad")
    node.start_master(["/web:80", "11.40.0.1:80"])
    node.start()
    node.wait_for_reconciliation()
    assert (done := check()).returncode == 0, done.stdout

    node.stop()
    ip(f"route add 11.20.0.0/16 {gateway}", f"route add 11.21.0.0/16 nexthop {gateway} nexthop via 10.2.0.253", "route add fd01:c::/96 via fd00::2")
    node.start()
    node.wait_for_reconciliation()
    done = check()
    assert done.returncode == 1 and line_mentions(done.stdout, "missing", "11.20.0.0/16", "11.21.0.0/16"), done.stdout
    assert mentions(done.stdout, "lb.vip_range_v4", "fd01:c::/96", "lb.vip_range_v6")
