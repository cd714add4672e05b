"""Direct routes within a segment: probes, fallback to the tunnel, repairs and reports."""

import contextlib
import json
import time

import pytest

from testkit import MUSTER, check_duration, has_step, line_mentions, mentions, require_ipv6, require_programs, wait_until
from testkit.overlay import Overlay
from testkit.policy import ALLOWED, REFUSED, PolicyOverlay, connect_tcp, policy_config
from testkit.routing import Stream, direct_config, interface_to, path, switch_dropping, wait_for_direct_paths, wait_for_path

DUAL_STACK = direct_config() + 'subnet6 = "fd01:b::/64"\n'
FULL_SIZE = 1450


@contextlib.contextmanager
def direct_pair(config=direct_config(), prepare=lambda overlay: None):
    """Yields an overlay of two nodes with direct paths. `containers` has one container on each."""
    with Overlay(2, config, start=False) as overlay:
        prepare(overlay)
        overlay.start()
        overlay.containers = [overlay.add_container(node) for node in overlay.nodes]
        wait_for_direct_paths(*overlay.nodes)
        yield overlay


def enable_ipv6_forwarding(overlay):
    for node in overlay.nodes:
        node.sysctl("net.ipv6.conf.all.forwarding", 1)


@pytest.fixture(scope="module")
def shared_overlay():
    require_ipv6()
    with direct_pair(DUAL_STACK, enable_ipv6_forwarding) as overlay:
        yield overlay


@pytest.fixture
def overlay(shared_overlay):
    shared_overlay.start()
    wait_for_direct_paths(*shared_overlay.nodes)
    return shared_overlay


def test_traffic_of_both_families_bypasses_the_tunnel(overlay):
    (one, two), (a, b) = overlay.nodes, overlay.containers
    wait_until(lambda: interface_to(one, b.address6) == interface_to(two, a.address6) == "eth0", "IPv6 is direct")
    with switch_dropping(overlay, "udp dport 64000"):
        assert a.delivers(b.address, FULL_SIZE) and b.reaches(a.address) and a.reaches(b.address6)
        assert one.reaches(b.address) and a.reaches(b.gateway)


def test_path_is_shown_by_networks_and_metrics(overlay):
    one, two = overlay.nodes
    assert line_mentions(one.muster("networks").stdout, two.address, "direct")
    wait_until(lambda: one.api.metric('muster_network_paths{path="direct",reason="verified"}') == 1, "the path is counted")
    assert "path" not in one.members()[one.address]


@pytest.mark.timed
def test_stream_survives_a_switch_that_starts_and_stops_checking_sources():
    with direct_pair() as overlay, Stream(*overlay.containers) as stream:
        one, two = overlay.nodes
        with switch_dropping(overlay):
            start = time.monotonic()
            reported = wait_for_path(one, two, "no_response")
            wait_for_path(two, one, "no_response")
            check_duration("the fallback", time.monotonic() - start, 15)
            stream.wait_for_progress()
            assert reported["type"] == "tunnel" and mentions(reported["detail"], "9.0.2.0/24")
            assert reported["detail"] in one.muster("networks").stdout and reported["detail"] in one.log()
            wait_until(lambda: one.api.metric("muster_network_fallbacks_total") == 1, "the fallback is counted")
        wait_for_direct_paths(one, two)
        stream.wait_for_progress()


def test_policy_holds_and_trace_shows_the_path_on_both_paths():
    require_ipv6()
    with PolicyOverlay(2, policy_config(network=DUAL_STACK), lb='driver = "nft"') as overlay:
        one, two = overlay.nodes
        db, web, other = overlay.launch(one, "db", "db", "web:80"), overlay.launch(two, "web", "web"), overlay.launch(two, "other", "other")
        overlay.wait_until_known(db, web, other)

        def check(expected_path):
            for address in db.addresses():
                assert (connect_tcp(web, address, 80), connect_tcp(other, address, 80)) == (ALLOWED, REFUSED)
            assert has_step(json.loads(two.run(MUSTER, "trace", "--json", db.address).stdout), "path", True, expected_path, one.address)

        wait_for_direct_paths(one, two)
        check("direct")
        with switch_dropping(overlay):
            wait_for_path(one, two, "no_response")
            wait_for_path(two, one, "no_response")
            check("tunnel")


def test_one_direction_is_direct_while_the_other_uses_the_tunnel():
    with contextlib.ExitStack() as stack:
        overlay = stack.enter_context(Overlay(2, direct_config(), start=False))
        stack.enter_context(switch_dropping(overlay, "ip saddr 9.0.2.0/24"))
        overlay.start()
        one, two = overlay.nodes
        a, b = (overlay.add_container(node) for node in overlay.nodes)
        wait_for_path(one, two, "verified")
        wait_for_path(two, one, "no_response")
        assert a.reaches(b.address) and b.reaches(a.address)


def test_path_that_drops_only_large_packets_is_not_used():
    with direct_pair() as overlay, switch_dropping(overlay, "ip saddr 9.0.0.0/8 meta length > 1000"):
        wait_for_path(*overlay.nodes, "no_response")


@pytest.mark.parametrize("interface", ["all", "eth0", "muster0"])
def test_strict_rp_filter_is_reported_and_keeps_the_tunnel(overlay, interface):
    (one, two), (a, b) = overlay.nodes, overlay.containers
    for name in ("all", "eth0", "muster0"):
        two.sysctl(f"net.ipv4.conf.{name}.rp_filter", int(name == interface))
    try:
        two.wait_for_problem("rp_filter")
        wait_for_path(two, one, "blocked_locally")
        wait_for_path(one, two, "not_offered")
        assert a.reaches(b.address) and b.reaches(a.address)
        assert line_mentions(two.muster("check").stdout, "missing", "rp_filter")
    finally:
        two.sysctl("net.ipv4.conf.all.rp_filter", 2)


def test_firewall_that_accepts_only_the_tunnel_is_reported_and_forward_accept_opens_it():
    require_programs("iptables")
    with direct_pair() as overlay:
        (one, two), (a, b) = overlay.nodes, overlay.containers
        two.sh("iptables -A FORWARD -i mu+ -j ACCEPT; iptables -P FORWARD DROP; "
               "iptables -A INPUT -i eth0 -s 9.0.0.0/8 -j DROP; iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -i mu+ -j ACCEPT; "
               "iptables -A INPUT -s 10.71.0.0/24 -j ACCEPT; iptables -P INPUT DROP")
        two.wait_for_problem("network.direct", "FORWARD")
        two.wait_for_problem("network.direct", "INPUT")
        wait_for_path(two, one, "blocked_locally")  # node 1 drops direct packets from a node that offers no direct routes
        wait_for_path(one, two, "not_offered")
        assert a.reaches(b.address)
        two.configure(direct_config(), lb="forward_accept = true")
        two.restart()
        wait_for_direct_paths(one, two)
        assert a.reaches(b.address) and b.reaches(a.address)
        assert "direct routes" in two.sh("iptables -S INPUT")


DAMAGE = {
    "link_flapped": "ip link set eth0 down; ip link set eth0 up",
    "mac_address_changed": "ip link set eth0 address 02:00:00:00:00:42",
    "routes_flushed": "ip route flush proto 111",
    "tunnel_deleted": "ip link del muster0",
    "ruleset_flushed": "nft flush ruleset",
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_direct_routes_are_restored(overlay, damage):
    (one, two), (a, b) = overlay.nodes, overlay.containers
    one.sh(DAMAGE[damage])
    wait_until(lambda: interface_to(one, b.address) == interface_to(two, a.address) == "eth0" and a.delivers(b.address)
               and "ip muster_direct" in one.ruleset(), "the direct routes work again")
    one.wait_for_no_problems()


def test_ruleset_can_be_saved_and_loaded(overlay):
    node, (a, b) = overlay.nodes[0], overlay.containers
    saved = node.ruleset()
    node.kill()
    node.run("nft", "-f", "-", input="flush ruleset\n" + saved, check=True)
    assert node.ruleset() == saved and b.delivers(a.address)


def test_containers_of_a_killed_daemon_stay_reachable(overlay):
    (one, two), (a, b) = overlay.nodes, overlay.containers
    two.kill()
    wait_for_path(one, two, "daemon_down")
    one.restart()
    wait_until(one.works, "node 1 has restarted")
    assert interface_to(two, a.address) == "eth0" and b.delivers(a.address) and a.delivers(b.address)


def test_reload_turns_direct_routing_off_and_on():
    with direct_pair() as overlay, Stream(*overlay.containers) as stream:
        one, two = overlay.nodes
        two.reload(direct_config("off"))
        wait_for_path(one, two, "not_offered")
        wait_until(lambda: "eth0" not in two.ip("route show proto 111") + two.ruleset(), "node 2 has no direct routes or rules")
        assert path(two, one) == {}
        stream.wait_for_progress()
        two.reload(direct_config())
        wait_for_direct_paths(one, two)
        stream.wait_for_progress()


def test_segment_is_detected_with_host_addresses():
    def use_host_addresses(overlay):
        for node in overlay.nodes:
            node.ip("address flush dev eth0", f"address add {node.address}/32 dev eth0", "route add 10.71.0.0/24 dev eth0")

    with direct_pair(prepare=use_host_addresses) as overlay:
        assert overlay.containers[0].delivers(overlay.containers[1].address)


def test_interface_without_a_mac_address_is_reported():
    with Overlay(2, direct_config(), start=False) as overlay:
        one, two = overlay.nodes
        one.ip("address flush dev eth0", "tuntap add tun0 mode tun", "link set tun0 up", f"address add {one.address}/32 dev tun0",
               f"route add 10.71.0.0/24 dev eth0 src {one.address}")
        overlay.start()
        assert mentions(wait_for_path(one, two, "blocked_locally")["detail"], "Ethernet")


def test_stale_routes_on_another_interface_are_replaced_or_removed():
    with Overlay(2) as overlay:
        one, two = overlay.nodes
        overlay.wait_for_convergence()
        one.stop()
        one.ip(f"route replace 9.0.2.0/24 via {two.address} dev eth0 proto 111", f"route add 9.0.2.0/24 via {two.address} proto 111 metric 2048",
               f"route add 9.0.7.0/24 via {two.address} proto 111", "route add 9.0.8.0/24 dev eth0 proto 111")
        one.start()
        wait_until(lambda: "eth0" not in one.ip("route show proto 111"), "the routes are corrected", timeout=30)
        one.wait_for_no_problems()


def test_cleanup_removes_direct_routes_and_rules():
    with direct_pair() as overlay:
        node = overlay.nodes[0]
        node.kill()
        overlay.containers[0].exit()
        assert node.muster("cleanup").returncode == 0
        assert node.ip("route show proto 111") + node.ruleset() == ""
