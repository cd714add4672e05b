"""Firewalls that block a node's overlay: `muster status --wait`, and tables that another program owns."""

import contextlib
import re
import subprocess

import pytest

from testkit import LIMIT, MUSTER, mentions, wait_until
from testkit.overlay import TUNNEL_PORT, gate_fails, serving_overlay

FIREWALL = f"""add table inet site {{ flags owner; }}
add chain inet site input {{ type filter hook input priority 0; policy drop; }}
add chain inet site forward {{ type filter hook forward priority 0; policy drop; }}
add rule inet site input iif lo accept
add rule inet site input ct state established,related accept
add rule inet site input th dport {{ 5050, 61420, {TUNNEL_PORT} }} accept
"""


@pytest.fixture(scope="module")
def overlay():
    """Only the first node has lb.forward_accept."""
    with serving_overlay("forward_accept = true", "", "") as overlay:
        yield overlay


def check_gate_passes(node):
    done = node.run(MUSTER, "status", "--wait", int(LIMIT))
    assert done.returncode == 0, done.stderr


@contextlib.contextmanager
def table(node, hook, rule, policy="accept"):
    node.sh(f"nft 'table inet test {{ chain {hook} {{ type filter hook {hook} priority 0; policy {policy}; {rule}; }}; }}'")
    try:
        yield
    finally:
        node.sh("nft delete table inet test")


@contextlib.contextmanager
def owner(node, commands):
    """Yields a function that runs further commands in an `nft -i`, which owns its tables until it exits."""
    def send(text):
        process.stdin.write(text + "\n")
        process.stdin.flush()

    with subprocess.Popen(node.command("nft", "-i"), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as process:
        send(commands)
        yield send


@pytest.mark.parametrize("hook, rule", [("forward", "drop"), ("forward", 'iifname "muster0" drop'), ("input", 'iifname "mu*" udp dport 53 drop'),
                                        ("input", f"udp dport {TUNNEL_PORT} drop"), ("output", f"udp dport {TUNNEL_PORT} drop")])
def test_gate_fails_only_on_the_node_whose_firewall_blocks_the_overlay(overlay, hook, rule):
    other, node, _ = overlay.nodes
    with table(node, hook, rule):
        reasons = gate_fails(node, f"inet test {hook}")
        check_gate_passes(other)
        assert ("lb.forward_accept" in reasons) == (hook != "output")
        node.sh(re.search("run: ([^;\n]*)", reasons)[1])  # further reasons can follow on the same line
        check_gate_passes(node)


@pytest.mark.parametrize("hook, rule", [("forward", "ip saddr 9.0.2.2 drop"), ("forward", "ip daddr != 9.0.0.0/16 drop"),
                                        ("forward", "tcp dport != 443 drop"), ("input", 'iifname "mu*" tcp dport 5051 drop'),
                                        ("input", f"ip saddr 10.71.0.3 udp dport {TUNNEL_PORT} drop")])
def test_gate_passes_with_a_narrow_rule(overlay, hook, rule):
    with table(overlay.nodes[1], hook, rule):
        check_gate_passes(overlay.nodes[1])


def test_gate_follows_an_untracked_tunnel(overlay):
    node = overlay.nodes[1]
    with table(node, "input", f"udp dport {TUNNEL_PORT} ct state != untracked drop"):
        gate_fails(node, "inet test input")
        node.sh(f"nft 'table inet test {{ chain raw {{ type filter hook prerouting priority raw; udp dport {TUNNEL_PORT} notrack; }}; }}'")
        check_gate_passes(node)
        node.sh(f"nft add rule inet test input udp dport {TUNNEL_PORT} drop")
        gate_fails(node, "inet test input")


def test_gate_passes_if_another_node_is_down(overlay):
    node, _, other = overlay.nodes
    overlay.switch.ip(f"link set port{other.number} down")
    try:
        node.wait_for_problem(other.address)
        check_gate_passes(node)
    finally:
        overlay.switch.ip(f"link set port{other.number} up")
        node.wait_for_no_problems()
        overlay.wait_for_convergence()


def test_owned_table_is_reported_until_its_owner_allows_the_traffic(overlay):
    node, other, _ = overlay.nodes
    with table(node, "forward", "counter", policy="drop"), owner(node, FIREWALL) as send:
        for chain in ("inet site forward", "inet site input"):
            problem = node.wait_for_problem(chain)
            assert "nft" not in problem and "lb.forward_accept" not in problem
        gate_fails(node, "inet site forward", "inet site input")
        wait_until(lambda: mentions(node.muster("status").stdout, "inet site forward"), "the status names the table")
        done = node.muster("check")
        assert done.returncode != 0 and mentions(done.stdout, "inet site forward", "inet site input"), done
        assert "nft insert" not in done.stdout and "inet test" not in done.stdout

        send('add rule inet site input iifname "mu*" accept\nadd rule inet site forward iifname "mu*" accept')
        node.wait_for_no_problems()
        check_gate_passes(node)
        here, there = overlay.add_container(node), overlay.add_container(other)
        wait_until(lambda: here.reaches(there.address) and there.reaches(here.address) and here.has_dns(), "the overlay works")
        assert "not permitted" not in node.log()


def test_check_names_an_owned_table_although_forward_accept_is_set():
    with serving_overlay('forward_accept = true\ndirect_return = true\noutside = ["192.0.2.0/24"]', "", start=False) as overlay:
        node = overlay.nodes[0]
        with owner(node, FIREWALL):
            wait_until(lambda: "61420" in node.ruleset(), "the table is complete")
            output = node.muster("check").stdout
        assert mentions(output, "drops traffic between containers", "drops VIP connections", "drops the tunnel of direct return")
        assert "nft insert" not in output and "set lb.forward_accept" not in output


def test_owned_table_is_no_problem_without_an_overlay():
    with serving_overlay("forward_accept = true", config="") as overlay, owner(overlay.nodes[0], FIREWALL):
        node = overlay.nodes[0]
        wait_until(lambda: "61420" in node.ruleset(), "the table is complete")
        check_gate_passes(node)
        assert not {"networks", "self_test", "kernel"} & set(node.api.problems())
