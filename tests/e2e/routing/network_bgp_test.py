"""`muster network bird` with BIRD on the nodes and on a router, and direct routes through that router."""

import contextlib
import os

import pytest

from testkit import MUSTER, find_program, line_mentions, mentions, require_ipv6, require_programs, wait_until
from testkit.overlay import Overlay, network_config
from testkit.releases import stored_files
from testkit.routing import (BGP_CONFIG, CLIENT, NODE_AS, PRIVATE_PREFIX, PRIVATE_RANGE, ROUTER, VIP_RANGE, Stream, bird, direct_config,
                             make_router, node_bird, router_bird, wait_for_direct_paths, wait_for_path)

ROUTED = direct_config("routed", PRIVATE_RANGE) + f'allow_from = ["{CLIENT}"]\n' + BGP_CONFIG
PEER = ["--as", NODE_AS, "--peer", ROUTER]

require_programs("bird", "birdc")


@contextlib.contextmanager
def two_segments(config):
    """Yields an overlay with a router between its two nodes, `containers` on them, and an outside `client`."""
    with Overlay(2, config, start=False) as overlay:
        overlay.client = make_router(overlay)
        overlay.start()
        overlay.containers = [overlay.add_container(node, PRIVATE_PREFIX) for node in overlay.nodes]
        yield overlay


def announced(overlay, family="-4"):
    """Returns the ranges that the router has learned."""
    return sorted(line.split()[0] for line in overlay.switch.sh(f"ip -oneline {family} route show proto bird").splitlines())


def check_output(node):
    """Runs `muster check` with a birdc that connects to the node's BIRD."""
    birdc = node.directory / "birdc"
    birdc.write_text(f'#!/bin/sh\nexec {find_program("birdc")} -s {node.directory}/bird.ctl "$@"\n')
    birdc.chmod(0o755)
    return node.run(MUSTER, "check", "--config", node.config_path, env={**os.environ, "PATH": f"{node.directory}:{os.environ['PATH']}"}).stdout


def test_routed_paths_follow_the_bgp_sessions():
    with two_segments(ROUTED) as overlay, Stream(*overlay.containers) as stream, node_bird(overlay.nodes[0]):
        (one, two), b = overlay.nodes, overlay.containers[1]
        assert mentions(wait_for_path(one, two, "no_response")["detail"], ROUTER)
        wait_until(lambda: line_mentions(check_output(one), "BGP", "muster_peer_10_71_0_254"), "the session is reported", interval=1)
        with router_bird(overlay):
            with node_bird(two):
                wait_for_direct_paths(one, two)
                stream.wait_for_progress()
                assert announced(overlay) == ["10.128.1.0/24", "10.128.2.0/24"]
                assert overlay.client.reaches(b.address) and not overlay.switch.reaches(b.address)
                wait_until(lambda: not mentions(check_output(one), "BGP"), "the session is no longer reported", interval=1)
                assert "bird" not in one.ip("route")
            wait_for_path(one, two, "no_response")
            assert announced(overlay) == ["10.128.1.0/24"]
            stream.wait_for_progress()
        wait_for_path(two, one, "no_response")
        stream.wait_for_progress()


def test_rejection_by_a_router_does_not_count_as_a_response():
    with two_segments(ROUTED) as overlay:
        overlay.switch.sh(f"nft 'table ip wall {{ chain in {{ type filter hook prerouting priority 0; ip daddr {PRIVATE_RANGE} reject; }}; }}'")
        overlay.switch.ip(f"route add 10.128.1.0/24 via {overlay.nodes[0].address}", f"route add 10.128.2.0/24 via {overlay.nodes[1].address}")
        wait_for_path(*overlay.nodes, "no_response")
        overlay.switch.sh("nft delete table ip wall")
        wait_for_direct_paths(*overlay.nodes)


def test_segment_mode_does_not_cross_a_router():
    with two_segments(direct_config("segment", PRIVATE_RANGE)) as overlay:
        wait_for_path(*overlay.nodes, "other_segment")
        wait_for_path(*reversed(overlay.nodes), "other_segment")
        assert overlay.containers[0].reaches(overlay.containers[1].address)


def test_internal_peer_learns_both_families_and_keeps_them_without_the_daemon():
    require_ipv6()
    with Overlay(1, network_config(PRIVATE_RANGE) + 'subnet6 = "fd01:b::/64"\n', start=False) as overlay:
        node = overlay.nodes[0]
        make_router(overlay)
        overlay.switch.ip("address add fd71::fe/64 dev port1 nodad")
        node.ip("address add fd71::1/64 dev eth0 nodad")
        node.config_path.write_text(node.config_path.read_text().replace(f'= "{node.address}"', f'= ["{node.address}", "fd71::1"]'))
        node.start()
        node.wait_for_subnet(PRIVATE_PREFIX)
        subnets = {"-4": node.node_file()["subnets"][0], "-6": node.node_file()["subnet6"]}
        # The daemon writes node.json before it updates the kernel.
        wait_until(lambda: all(node.sh(f"ip {family} route show {subnet}") for family, subnet in subnets.items()), "both subnets have routes")
        node.kill()
        with router_bird(overlay, NODE_AS), node_bird(node, peer_as=NODE_AS):
            wait_until(lambda: announced(overlay) == ["10.128.1.0/24"] and len(announced(overlay, "-6")) == 1, "both subnets are announced")


@pytest.fixture
def announcing_overlay():
    """Yields an overlay whose one node is behind a router and has its subnet. Direct routing is off."""
    with Overlay(1, network_config(PRIVATE_RANGE), start=False) as overlay:
        make_router(overlay)
        overlay.start()
        overlay.nodes[0].wait_for_subnet(PRIVATE_PREFIX)
        yield overlay


def test_dead_peer_is_reported_without_direct_routing(announcing_overlay):
    node = announcing_overlay.nodes[0]
    with node_bird(node):
        wait_until(lambda: line_mentions(check_output(node), "BGP", "muster_peer_10_71_0_254"), "the session is reported", interval=1)


def test_configuration_of_release_0_3_0_works_and_is_reported(announcing_overlay):
    node, config = announcing_overlay.nodes[0], (stored_files("0.3.0") / "bird.conf").read_text()
    node.configure(network_config(PRIVATE_RANGE), f'vip_range_v4 = "{VIP_RANGE}"\noutside = ["{CLIENT}"]')
    node.restart()
    with router_bird(announcing_overlay), bird(node, node.directory, config):
        wait_until(lambda: announced(announcing_overlay) == ["10.128.1.0/24", VIP_RANGE], "the subnet and the VIP range are announced")
        output = check_output(node)
        assert mentions(output, "--vips") and mentions(output, "bgp.peers")


def test_blackhole_routes_of_the_operator_are_not_announced(announcing_overlay):
    node = announcing_overlay.nodes[0]
    node.ip(f"route add blackhole {PRIVATE_RANGE} metric 5000", "route add blackhole 10.128.7.7/32")
    with router_bird(announcing_overlay), node_bird(node):
        wait_until(lambda: "10.128.1.0/24" in announced(announcing_overlay), "the subnet is announced")
        assert announced(announcing_overlay) == ["10.128.1.0/24"]


def test_external_peer_on_a_second_interface_learns_the_subnet(announcing_overlay):
    node, router = announcing_overlay.nodes[0], announcing_overlay.switch
    node.ip(f"link add eth1 up type veth peer name second netns {router.name}", "address add 10.72.0.1/24 dev eth1")
    router.ip("link set second up", "address add 10.72.0.254/24 dev second")
    with router_bird(announcing_overlay, neighbors=["10.72.0.1"]), node_bird(node, "--peer", "10.72.0.254"):
        wait_until(lambda: "10.128.1.0/24 via 10.72.0.1 " in router.ip("route"), "the subnet is announced with a next hop on the link")


@pytest.fixture(scope="module")
def idle_node():
    with Overlay(1, start=False) as overlay:
        yield overlay.nodes[0]


OUTSIDE = 'outside = ["192.0.2.0/24", "2001:db8::/32"]\n'
REFUSALS = {
    "public_subnet": (network_config(), "", PEER, "9.0.0.0/8"),
    "public_vip_range": ("", OUTSIDE, [*PEER, "--vips"], "11.0.0.0/8"),
    "vips_without_clients": ("", f'vip_range_v4 = "{VIP_RANGE}"', [*PEER, "--vips"], "lb.outside"),
    "nothing_to_announce": ("", "", PEER, "--vips"),
    "no_peer": (network_config(PRIVATE_RANGE), "", ["--as", 1], "--peer"),
    "no_as": (ROUTED, "", ["--peer", ROUTER], "--as"),
    "as_too_large": (ROUTED, "", ["--as", 2**32, "--peer", ROUTER], "--as"),
    "link_local_peer_without_interface": (ROUTED, "", ["--as", 1, "--peer", "fe80::1"], "%eth0"),
    "configured_peer_is_a_name": (ROUTED.replace(ROUTER, "router"), "", ["--as", 1], "bgp.peers"),
    "configured_peer_is_the_node": (ROUTED.replace(ROUTER, "10.71.0.1"), "", ["--as", 1], "bgp.peers"),
    "peer_is_a_name": (ROUTED, "", ["--as", 1, "--peer", "router; }"], "--peer"),
}


@pytest.mark.parametrize("case", REFUSALS)
def test_invalid_request_prints_no_configuration(idle_node, case):
    config, lb, options, identifier = REFUSALS[case]
    idle_node.configure(config, lb)
    done = idle_node.run(MUSTER, "network", "bird", "--config", idle_node.config_path, *options)
    assert (done.returncode, done.stdout) == (2, "") and identifier in done.stderr, done


def test_router_id_is_the_detected_address(idle_node):
    idle_node.configure(ROUTED)
    idle_node.config_path.write_text(idle_node.config_path.read_text().replace("node.address", "#"))
    done = idle_node.run(MUSTER, "network", "bird", "--config", idle_node.config_path, *PEER, check=True)
    assert f"router id {idle_node.address};" in done.stdout and done.stderr == ""


def test_unmonitored_peer_causes_a_warning(idle_node):
    idle_node.configure(ROUTED)
    done = idle_node.run(MUSTER, "network", "bird", "--config", idle_node.config_path, *PEER, "--peer", "10.71.0.253", check=True)
    assert line_mentions(done.stderr, "10.71.0.253", "bgp.peers") and ROUTER not in done.stderr


def test_bird_accepts_public_ranges_and_peers_of_both_families(idle_node):
    idle_node.configure(network_config() + 'subnet6 = "fd01:b::/64"\n', OUTSIDE)
    done = idle_node.run(MUSTER, "network", "bird", "--config", idle_node.config_path, *PEER, "--peer", ROUTER, "--peer", "fd71::fe", "--vips",
                         "--public", check=True)
    assert all(text in done.stdout for text in ("9.0.0.0/8", "11.0.0.0/8", "fd01:b::/64", "fd01:c::/64"))
    (idle_node.directory / "bird.conf").write_text(done.stdout)
    idle_node.run(find_program("bird"), "-p", "-c", idle_node.directory / "bird.conf", check=True)
