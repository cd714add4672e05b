"""Nodes migrate from the DC/OS overlay one at a time.

A stub serves the overlay master's state as DC/OS documents it. The node that still runs dcos-net has only its kernel state.
"""

import contextlib
import json

import pytest

from testkit import wait_until
from testkit.overlay import NETWORK_CONFIG, Overlay
from testkit.web import serve_text

CONFIG = '[network]\nadopt = "http://127.0.0.1:5050/overlay-master/state"\n' + NETWORK_CONFIG
SUBNETS = {"10.71.0.1": ["9.0.11.0/24"], "10.71.0.2": ["9.128.2.0/24"], "10.71.0.3": ["9.0.13.0/24"]}


def vtep_mac(number):
    return f"70:b3:d5:80:00:{number:02x}"


def overlay_master_state(*node_numbers):
    return {"agents": [{"ip": f"10.71.0.{number}", "overlays": [{
        "backend": {"vxlan": {"vni": 1024, "vtep_ip": f"44.128.0.{number}/20", "vtep_mac": vtep_mac(number), "vtep_name": "vtep1024"}},
        "info": {"name": "dcos", "prefix": 24, "subnet": "9.0.0.0/8"}, "subnet": f"9.0.{number + 10}.0/24"}]} for number in node_numbers]}


@pytest.fixture(scope="module")
def overlay():
    """Node 1 has migrated, node 2 is new, and node 3 runs no muster."""
    with Overlay(3, CONFIG, start=False) as overlay, contextlib.ExitStack() as masters:
        one, two, _ = overlay.nodes
        for node in (one, two):
            with node.entered():
                masters.enter_context(serve_text("127.0.0.1", 5050, json.dumps(overlay_master_state(1, 3))))
            node.start()
        wait_until(lambda: all(len(node.subnets()) == 3 and node.works() for node in (one, two)), "both daemons have all subnets")
        yield overlay


@pytest.fixture(scope="module")
def containers(overlay):
    return overlay.add_static_container(overlay.nodes[0], "9.0.11.5"), overlay.add_static_container(overlay.nodes[1], "9.128.2.5")


@pytest.fixture
def dcos_net_container(overlay):
    """A container at 9.0.13.2 on node 3, with the bridge, the tunnel and the route to node 1 that dcos-net creates."""
    node, container = overlay.nodes[2], overlay.add_host()
    node.ip("link add m-dcos up type bridge", "address add 9.0.13.1/25 dev m-dcos",
            f"link add c0 master m-dcos up type veth peer name eth0 netns {container.name}",
            f"link add vtep1024 address {vtep_mac(3)} up type vxlan id 1024 dstport 64000 local {node.address} nolearning",
            "address add 44.128.0.3/20 dev vtep1024", f"neigh add 44.128.0.1 lladdr {vtep_mac(1)} dev vtep1024 nud permanent",
            "route add 9.0.11.0/24 via 44.128.0.1")
    node.sh(f"bridge fdb append {vtep_mac(1)} dev vtep1024 dst 10.71.0.1")
    container.ip("link set lo up", "address add 9.0.13.2/25 dev eth0", "link set eth0 up", "route add default via 9.0.13.1")
    return container


def test_migrated_nodes_keep_their_subnets_and_new_nodes_use_the_upper_half(overlay):
    one, two, _ = overlay.nodes
    wait_until(lambda: one.subnets() == SUBNETS == two.subnets(), f"the subnets are {SUBNETS}")


def test_migrated_node_keeps_its_mac_address(overlay):
    wait_until(lambda: vtep_mac(1) in overlay.nodes[0].ip("link show muster0"), "the tunnel has the adopted MAC address")


def test_containers_of_migrated_and_new_nodes_reach_each_other(containers):
    a, b = containers
    wait_until(lambda: a.delivers(b.address) and b.delivers(a.address), "the containers reach each other")


def test_containers_of_muster_and_dcos_net_reach_each_other(containers, dcos_net_container):
    # A new bridge forwards only after the kernel has processed its port's carrier.
    wait_until(lambda: dcos_net_container.delivers("9.0.13.1"), "the container reaches its gateway")
    assert containers[0].delivers("9.0.13.2")
    assert dcos_net_container.delivers(containers[0].address)
