"""Clients outside the cluster connect to VIPs that a node announces with BIRD. MUSTER_LB_DRIVER selects the driver."""

import contextlib
import time

import pytest

from testkit import LIMIT, require_programs, wait_until
from testkit.drivers import DRIVER, daemon_program
from testkit.overlay import Overlay
from testkit.routing import (CLIENT, MASTER_CONFIG, PRIVATE_PREFIX, PRIVATE_RANGE, VIP_RANGE, connect_through, direct_config, make_router,
                             node_bird, path, router_bird, router_master, vip_address, wait_for_direct_paths, wait_for_path)

PORT = 8080
# One VIP for each kind of backend. Node 1 announces the VIPs.
BACKENDS = {"remote-host": "10.71.0.2", "local-host": "10.71.0.1", "remote-container": "10.128.2.2", "local-container": "10.128.1.2"}
VIPS = "".join(f'[[vip]]\nname = "{name}:80"\nbackends = ["{address}:{PORT}"]\n' for name, address in BACKENDS.items())

require_programs("bird", "dig")


@pytest.fixture(scope="module")
def overlay():
    with Overlay(2, start=False) as overlay, contextlib.ExitStack() as stack:
        one, two = overlay.nodes
        overlay.client, overlay.vips, overlay.began = make_router(overlay), {}, time.monotonic()
        overlay.program, keys = stack.enter_context(daemon_program(overlay.directory))
        stack.callback(one.stop)
        overlay.lb = f'driver = "{DRIVER}"\nvip_range_v4 = "{VIP_RANGE}"\n{keys}'
        overlay.config = direct_config("routed", PRIVATE_RANGE) + VIPS + MASTER_CONFIG
        stack.enter_context(router_master(overlay))
        one.configure(overlay.config, overlay.lb + f'outside = ["{CLIENT}", "10.0.0.0/8"]')
        two.configure(direct_config("routed", PRIVATE_RANGE), f'enabled = false\nvip_range_v4 = "{VIP_RANGE}"')
        one.start(overlay.program)
        two.start()
        overlay.containers = [overlay.add_container(node, PRIVATE_PREFIX) for node in overlay.nodes]
        overlay.listeners = [stack.enter_context(host.listen(PORT)) for host in overlay.nodes + overlay.containers]
        for listener in overlay.listeners:
            listener.setblocking(False)
        stack.enter_context(router_bird(overlay))
        stack.enter_context(node_bird(one, "--vips"))
        wait_until(lambda: VIP_RANGE in overlay.switch.ip("route"), "the router has the VIP range")
        assert one.get("/v1/status")["lb"]["driver"] == DRIVER
        yield overlay


def source_seen(overlay, name, client=None):
    """Connects to a VIP, and returns the source address that its backend saw."""
    if name not in overlay.vips:
        overlay.vips[name] = wait_until(lambda: vip_address(overlay.nodes[0], name), f"{name} resolves")
    return connect_through(client or overlay.client, overlay.vips[name], 80, overlay.listeners)


@pytest.mark.parametrize("name, source", [("remote-host", "10.71.0.1"), ("local-host", CLIENT), ("remote-container", "10.128.1.1"),
                                          ("local-container", "10.128.1.1")])
def test_outside_client_reaches_every_kind_of_backend(overlay, name, source):
    wait_until(lambda: source_seen(overlay, name), "the VIP works")
    assert [source_seen(overlay, name) for _ in range(20)] == [source] * 20


def test_outside_client_reaches_a_container_over_a_direct_route(overlay):
    with node_bird(overlay.nodes[1]):
        # The pause between node 1's probes has doubled since its start.
        wait_until(lambda: path(*overlay.nodes)["reason"] == "verified", timeout=LIMIT + time.monotonic() - overlay.began, interval=1)
        wait_for_direct_paths(*overlay.nodes)
        assert source_seen(overlay, "remote-container") == "10.128.1.1"
        assert source_seen(overlay, "remote-container", overlay.nodes[0]) == "10.128.1.1"
    wait_for_path(*overlay.nodes, "no_response")


def test_container_keeps_its_address_within_the_outside_ranges(overlay):
    container = overlay.containers[0]
    assert wait_until(lambda: source_seen(overlay, "remote-container", container), "the VIP works") == container.address


def test_rules_are_restored_after_a_flush_and_can_be_saved(overlay):
    node = overlay.nodes[0]
    node.sh("nft flush ruleset")
    wait_until(lambda: source_seen(overlay, "remote-host"), "the VIP works again")
    node.run("nft", "--check", "-f", "-", input=node.sh("nft list table ip muster_outside"), check=True)


def test_rules_are_removed_with_the_setting(overlay):
    node = overlay.nodes[0]
    original = node.config_path.read_text()
    node.configure(overlay.config, overlay.lb)
    node.restart(muster=overlay.program)
    try:
        wait_until(lambda: "muster_outside" not in node.ruleset(), "the table is removed")
        wait_until(lambda: VIP_RANGE not in overlay.switch.ip("route"), "the VIP range is withdrawn")
        overlay.switch.ip(f"route add {VIP_RANGE} via {node.address} metric 1000")
        assert source_seen(overlay, "remote-host") is None  # the backend responds past the node
    finally:
        overlay.switch.run("ip", "route", "del", VIP_RANGE, "metric", 1000)
        node.config_path.write_text(original)
        node.restart(muster=overlay.program)
        wait_until(lambda: source_seen(overlay, "remote-host"), "the VIP works again")
