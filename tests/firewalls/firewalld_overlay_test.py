"""The overlay with a real firewalld, which owns its table from version 2.2."""

import re
import types

import pytest
from programs import Programs, unpacked

from testkit import LIMIT, MUSTER, wait_until
from testkit.overlay import TUNNEL_PORT, gate_fails, serving_overlay
from testkit.programs import SOURCE

UNPACKED = SOURCE / "build/firewalls"


@pytest.mark.parametrize("forward_accept", ["true", "false"])
def test_printed_commands_repair_the_overlay(forward_accept):
    unpacked(UNPACKED, "firewalld", "firewall-cmd")
    with serving_overlay(f"forward_accept = {forward_accept}", "") as overlay:
        node, other = overlay.nodes
        with Programs(types.SimpleNamespace(folder=overlay.directory), UNPACKED, node=node.name) as programs:
            programs.start_firewalld()
            programs.run("sh", "-c", "firewall-cmd --permanent --add-port=61420/tcp --add-port=61420/udp && firewall-cmd --reload")
            if forward_accept == "false" or "flags owner" in node.ruleset():
                reasons = gate_fails(node, "inet firewalld filter_FORWARD", "inet firewalld filter_INPUT", TUNNEL_PORT)
                assert "nft insert" not in reasons + node.muster("check").stdout
                for command in set(re.findall(r"run: (firewall-cmd .*? --reload)", reasons)):
                    programs.run("sh", "-c", command)
            done = node.run(MUSTER, "status", "--wait", int(LIMIT))
            assert done.returncode == 0, done.stderr
            here, there = overlay.add_container(node, host_port=8080), overlay.add_container(other)
            wait_until(lambda: here.reaches(there.address) and there.reaches(here.address), "the containers communicate")
            wait_until(lambda: here.has_dns() and other.reaches(node.address, 8080), "DNS and the host port work")
            node.wait_for_no_problems()
