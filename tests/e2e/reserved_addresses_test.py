#!/usr/bin/env python3
"""VIP labels cannot claim addresses that the cluster uses. Usage: reserved_addresses_test.py MUSTER"""

from harness import line_mentions, mentions
from single_node import SERVER_A, SingleNodeTest, api, run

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
RESERVED = ["10.9.0.1:53", "10.9.0.2:8600", "10.9.0.3:8080", "10.9.0.3:22", "10.9.0.4:8080", "10.9.0.5:5432", "10.9.0.8:15101",
            "10.9.0.6:80", f"{SECOND_NAME_SERVER}:53", f"{SERVER_A}:80", "9.0.7.7:80"]
FREE = "10.9.0.99:80"


def address_vips():
    return {vip["vip"] for vip in api("/v1/vips") or [] if vip["vip"][0].isdigit()}


def arrival():
    return api("/v1/arrived?app=web") or {}


class ReservedAddressesTest(SingleNodeTest):
    def test_only_unused_addresses_become_vips(self):
        self.name_server.addresses["marathon.example.org"] = "10.9.0.4"
        self.start_master([*RESERVED, FREE])
        self.start_daemon(CONFIG)
        self.wait_until(lambda: address_vips() == {FREE})
        for label in RESERVED:
            self.assertTrue(line_mentions(self.log.read_text(), "lb", label), label)

        self.reload(CONFIG.replace('["10.9.0.1"]', '["10.9.0.99"]'))
        self.wait_until(lambda: address_vips() == {"10.9.0.1:53"})

    def test_a_deployment_with_a_rejected_address_does_not_arrive(self):
        self.start_master(["10.9.0.1:53", FREE])
        self.start_daemon('dns.upstreams = ["10.9.0.1"]\n')
        self.wait_until(lambda: any(mentions(node["why"], "10.9.0.1:53") for node in arrival().get("nodes", [])))
        self.assertFalse(arrival().get("arrived"))

        self.reload('dns.upstreams = ["10.9.0.2"]\n')
        self.wait_until(lambda: arrival().get("arrived"))


run(SECOND_NAME_SERVER)
