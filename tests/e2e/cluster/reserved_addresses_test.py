"""VIP labels cannot claim addresses that the cluster uses."""

import socket

import pytest

from testkit import line_mentions, mentions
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
            "10.9.0.6:80", f"{SECOND_NAME_SERVER}:53", f"{SERVER_A}:80", "9.0.7.7:80"]
FREE = "10.9.0.99:80"


@pytest.fixture
def node(directory):
    with single_node(directory, SECOND_NAME_SERVER) as node:
        yield node


def address_vips(node):
    return {vip["vip"] for vip in node.get("/v1/vips") if vip["vip"][0].isdigit()}


def test_only_unused_addresses_become_vips(node):
    node.name_server.addresses["marathon.example.org"] = "10.9.0.4"
    node.start_master([*RESERVED, FREE])
    node.start(CONFIG)
    node.wait_until(lambda: address_vips(node) == {FREE})
    for label in RESERVED:
        assert line_mentions(node.log(), "lb", label), label

    node.reload(CONFIG.replace('["10.9.0.1"]', '["10.9.0.99"]'))
    node.wait_until(lambda: address_vips(node) == {"10.9.0.1:53"})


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
