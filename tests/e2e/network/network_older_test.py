"""The overlay in a cluster in which some nodes run a release without overlay support."""

import contextlib

import pytest

from testkit import mentions, wait_until
from testkit.overlay import NETWORK_CONFIG, Overlay
from testkit.skips import require_release

OLD_NODE, UNCONFIGURED_NODE = "10.71.0.3", "10.71.0.4"


def excluded_nodes(node):
    """Returns the nodes that are too old for the overlay, and the nodes that have no network configured."""
    state = node.get()
    return state.get("too_old"), state.get("without")


@pytest.fixture(scope="module")
def old_muster():
    return require_release("0.1.0") / "muster"


@contextlib.contextmanager
def mixed_overlay(old_muster):
    with Overlay(2) as overlay:
        overlay.add_node(config="", muster=old_muster)
        overlay.add_node(config="")
        overlay.wait_for_convergence(overlay.nodes[:2])
        yield overlay


@pytest.fixture(scope="module")
def overlay(old_muster):
    with mixed_overlay(old_muster) as overlay:
        yield overlay


@pytest.fixture
def fresh_overlay(old_muster):
    with mixed_overlay(old_muster) as overlay:
        yield overlay


def test_old_and_unconfigured_nodes_are_reported_separately(overlay):
    one, two = overlay.nodes[:2]
    wait_until(lambda: excluded_nodes(one) == excluded_nodes(two) == ([OLD_NODE], [UNCONFIGURED_NODE]), "both nodes are listed")
    output = one.muster("networks").stdout
    lines = [line for line in output.splitlines() if OLD_NODE in line or UNCONFIGURED_NODE in line]
    assert sorted((mentions(line, OLD_NODE), mentions(line, UNCONFIGURED_NODE)) for line in lines) == [(False, True), (True, False)], output


def test_containers_of_the_other_nodes_reach_each_other(overlay):
    a, b = map(overlay.add_static_container, overlay.nodes[:2])
    wait_until(lambda: a.delivers(b.address) and b.delivers(a.address), "the containers reach each other")


def test_old_release_sees_all_nodes(overlay):
    wait_until(lambda: sum(node["status"] == "alive" for node in overlay.nodes[2].get("/v1/nodes").get("nodes", [])) == 4,
               "the old node sees four live members")


def test_upgraded_node_joins_and_keeps_its_subnet_after_a_rollback(fresh_overlay, old_muster):
    one, two, old, _ = fresh_overlay.nodes
    a, b = map(fresh_overlay.add_static_container, (one, two))
    wait_until(lambda: excluded_nodes(one) == ([OLD_NODE], [UNCONFIGURED_NODE]), "the old node is listed")
    assert list(one.subnets()) == [one.address, two.address]

    old.restart(NETWORK_CONFIG)
    wait_until(lambda: excluded_nodes(one) == ([], [UNCONFIGURED_NODE]) and OLD_NODE in one.subnets() and old.works(),
               "the upgraded node is part of the overlay")
    c = fresh_overlay.add_static_container(old)
    wait_until(lambda: a.delivers(c.address) and c.delivers(b.address), "its container is reachable")

    old.restart("", old_muster)
    wait_until(lambda: excluded_nodes(one) == ([OLD_NODE], [UNCONFIGURED_NODE]), "the node is listed as too old again")
    assert a.delivers(b.address)
    assert one.subnets()[OLD_NODE] == ["9.0.3.0/24"]
