"""Two nodes announce VIPs with BIRD. Each case breaks node 1, and checks the router, an outside client and the node's status."""

import contextlib
import signal
import time

import pytest

from testkit import line_mentions, mentions, require_programs, wait_until
from testkit.overlay import Overlay
from testkit.routing import (BGP_CONFIG, CLIENT, MASTER_CONFIG, ROUTER, VIP_RANGE, bird, birdc, connect_through, documented_file, make_router,
                             next_hops, node_bird, router_master, vip_address)

PORT = 8080
CONFIG = f'{BGP_CONFIG}[[vip]]\nname = "web:80"\nbackends = ["10.71.0.2:{PORT}"]\n'
LB = f'driver = "nft"\nvip_range_v4 = "{VIP_RANGE}"\noutside = ["{CLIENT}"]'
SESSION_UP, VIPS_OFFERED = f'muster_bgp_session_up{{peer="{ROUTER}"}}', 'muster_bgp_vips_offered{family="ipv4"}'
SHORT_RESTART_SECONDS = 10
PROBLEM = 3  # exit status

require_programs("bird", "birdc", "dig")


@pytest.fixture(scope="module")
def site():
    with Overlay(2, start=False) as site, contextlib.ExitStack() as stack:
        site.client = make_router(site)
        stack.enter_context(router_master(site))
        stack.enter_context(bird(site.switch, site.directory, documented_file("router-bird.conf")))
        site.listener = stack.enter_context(site.nodes[1].listen(PORT))
        site.listener.setblocking(False)
        for node in site.nodes:
            node.configure(MASTER_CONFIG + CONFIG, LB)
        stack.enter_context(node_bird(site.nodes[1], "--vips"))
        yield site


@pytest.fixture
def node(site):
    """Yields node 1 once both nodes serve the client. `node.bird` is its BIRD process."""
    node = site.nodes[0]
    site.start()
    with node_bird(node, "--vips") as node.bird:
        site.vip = wait_until(lambda: (address := vip_address(node, "web")) == vip_address(site.nodes[1], "web") and address, "the VIP resolves")
        wait_until_served_by(site, *site.nodes)
        yield node


def wait_until_served_by(site, *nodes):
    """Waits until the router uses exactly these nodes, and then checks that no connection fails."""
    __tracebackhide__ = True
    wait_until(lambda: next_hops(site.switch, VIP_RANGE) == [node.address for node in nodes],
               f"the router uses nodes {[node.number for node in nodes]}", detail=lambda: site.switch.ip("route"))
    assert all(connect_through(site.client, site.vip, 80, [site.listener]) for _ in range(20))


def problem(node):
    return node.api.problems().get("bgp", "")


def received_withdrawals(site):
    lines = birdc(site.switch, site.directory, "show protocols all").splitlines()
    counts = [int(line.split()[2]) for line in lines if "Import withdraws:" in line]
    assert counts
    return sum(counts)


@pytest.mark.parametrize("stop", ["stop", "kill"])
def test_short_restart_withdraws_nothing(site, node, stop):
    def restart():
        """Returns the number of withdrawals in a list, or nothing if a busy machine delayed the restart beyond its limit."""
        wait_until_served_by(site, *site.nodes)
        before, began = received_withdrawals(site), time.monotonic()
        getattr(node, stop)()
        assert all(connect_through(site.client, site.vip, 80, [site.listener]) for _ in range(20))
        node.start()
        wait_until(lambda: node.api.metric(VIPS_OFFERED) == 1, "the new daemon renews the lease", interval=0.1)
        return [received_withdrawals(site) - before] if time.monotonic() - began < SHORT_RESTART_SECONDS else None

    assert wait_until(restart, "the daemon restarts in time") == [0]
    wait_until_served_by(site, *site.nodes)


def test_daemon_that_stays_down_withdraws(site, node):
    node.kill()
    wait_until_served_by(site, site.nodes[1])
    node.start()
    wait_until_served_by(site, *site.nodes)


def test_cleanup_withdraws_and_a_node_without_state_does_not_announce(site, node):
    node.stop()
    assert node.muster("cleanup").returncode == 0
    assert "lo:muster" not in node.ip("address")
    wait_until_served_by(site, site.nodes[1])

    original = node.config_path.read_text()
    node.config_path.write_text(original.partition("[gossip]")[0].replace(str(node.directory), "") + MASTER_CONFIG.replace("5050", "5059"))
    try:
        node.start()
        wait_until(lambda: node.api.metric(VIPS_OFFERED) == 0, "the daemon has considered the lease")
        assert "lo:muster" not in node.ip("address")
    finally:
        node.stop()
        node.config_path.write_text(original)


@pytest.mark.parametrize("setting, cause", [("net.ipv4.ip_forward", "net.ipv4.ip_forward"), ("net.ipv4.conf.eth0.forwarding", "eth0")])
def test_disabled_forwarding_withdraws_and_is_reported(site, node, setting, cause):
    node.sysctl(setting, 0)
    try:
        wait_until_served_by(site, site.nodes[1])
        wait_until(lambda: mentions(problem(node), cause), "the cause is reported", interval=0.5)
        assert node.api.metric(VIPS_OFFERED) == 0
    finally:
        node.sysctl(setting, 1)
    wait_until_served_by(site, *site.nodes)
    wait_until(lambda: not problem(node), "the problem is resolved")


def test_outdated_range_of_bird_is_withdrawn_and_reported(site, node):
    original, new_range = node.config_path.read_text(), "10.201.0.0/16"
    node.stop()
    node.config_path.write_text(original.replace(VIP_RANGE, new_range))
    try:
        node.start()
        wait_until(lambda: node.address not in next_hops(site.switch, VIP_RANGE), "the router has lost the route")
        checked = node.muster("check")
        assert checked.returncode == 1 and line_mentions(checked.stdout, "BIRD", VIP_RANGE, new_range), checked.stdout
        wait_until(lambda: mentions(problem(node), VIP_RANGE, new_range), "the cause is reported", interval=0.5)
        assert node.api.metric(VIPS_OFFERED) == 0
    finally:
        node.stop()
        node.config_path.write_text(original)


def test_dead_bird_is_reported(site, node):
    wait_until(lambda: node.api.metric(SESSION_UP) == 1, "the session is up", interval=0.5)
    node.bird.send_signal(signal.SIGTERM)
    wait_until_served_by(site, site.nodes[1])
    wait_until(lambda: mentions(problem(node), ROUTER, "systemctl status bird"), "BIRD is reported", interval=0.5)
    assert (node.api.metric(SESSION_UP), node.api.metric('muster_problem{kind="bgp"}'), node.muster("status").returncode) == (0, 1, PROBLEM)
    with node_bird(node, "--vips"):
        wait_until(lambda: not problem(node) and node.api.metric(SESSION_UP) == 1, "the problem is resolved", interval=0.5)


def test_check_mentions_a_bird_that_does_not_announce_vips(node, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    for protocols, is_reported in (("muster_peer_a Established", True), ("muster_peer_a Established\nmuster_served_vips_ipv4 up", False)):
        (tmp_path / "birdc").write_text(f"#!/bin/sh\necho '{protocols}'")
        (tmp_path / "birdc").chmod(0o755)
        assert ("--vips" in node.muster("check").stdout) == is_reported


def test_peer_that_accepts_connections_but_does_not_respond_is_down(site, node):
    silent = "10.71.0.253"
    series = SESSION_UP.replace(ROUTER, silent)
    site.switch.ip(f"address add {silent} dev lo")
    original = node.config_path.read_text()
    with site.switch.listen(1179), node.open_socket(timeout=10) as connection:
        # The router's BIRD has port 179.
        site.switch.sh(f"nft 'table ip silent {{ chain in {{ type nat hook prerouting priority 0; ip daddr {silent} tcp dport 179 "
                       f"dnat to {silent}:1179; }}; }}'")
        try:
            connection.connect((silent, 179))
            connection.sendall(b"open")
            node.config_path.write_text(original.replace(f'peers = ["{ROUTER}"', f'peers = ["{silent}", "{ROUTER}"'))
            node.reload()
            wait_until(lambda: (node.api.metric(SESSION_UP), node.api.metric(series)) == (1, 0), "only the silent peer is down", interval=0.5)
        finally:
            site.switch.sh("nft delete table ip silent")
            node.config_path.write_text(original)
            node.reload()
    wait_until(lambda: node.api.metric(series) is None, "the removed peer has no metric", interval=0.5)
