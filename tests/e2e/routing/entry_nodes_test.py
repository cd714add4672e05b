"""With direct return, an outside client's connections survive changes of the entry nodes. BIRD or keepalived selects these nodes.

Nodes 1 and 2 have no task. Node 3 has a host task, and node 4 a bridge task and an overlay task. Each case judges the client's 100 open
connections and its stream of new ones first, and then `muster status`.
"""

import contextlib

import pytest

from testkit import require_programs, wait_until
from testkit.outside import DIRECT_RETURN, FLOATING_VIP_GATEWAY, OVERLAY_CONFIG, Site
from testkit.outside_traffic import Clients
from testkit.routing import CLIENT, VIP_RANGE

POLICY = "direct_return"
HOLD_SECONDS = 6

require_programs("bird", "keepalived", "conntrack")


@pytest.fixture(scope="module")
def site():
    with Site(4, DIRECT_RETURN, OVERLAY_CONFIG) as site, site.router_bird(HOLD_SECONDS):
        site.start()
        site.tasks = {network: site.launch(site.nodes[index], "web", POLICY, network) for network, index in (("host", 2), ("bridge", 3), ("overlay", 3))}
        yield site


@contextlib.contextmanager
def verified_traffic(site):
    """Yields the clients. On exit, no new connection may have failed, and all nodes must report direct return and no problem."""
    site.wait_for_mode("web")
    with site.traffic(site.wait_for_backends("web", 3)) as clients:
        assert set(clients.tasks()) == set(site.tasks.values())
        yield clients
        assert_unbroken(clients)
        assert clients.stop_connecting() == []
    site.wait_for_mode("web")
    site.wait_until_healthy()


def assert_unbroken(clients):
    __tracebackhide__ = True
    assert clients.broken() == []
    clients.wait_for_new_connections()


@pytest.fixture
def bgp(site):
    """Nodes 1 and 2 announce the VIP range."""
    site.start()
    site.set_bgp_entry_nodes(*site.nodes[:2])


@pytest.fixture
def floating_address(site):
    """Node 1 has the floating address, and node 2 is its backup."""
    one, two, *_ = site.nodes
    site.start()
    site.set_bgp_entry_nodes()
    site.router.ip(f"route add {VIP_RANGE} via {FLOATING_VIP_GATEWAY}")
    try:
        site.start_keepalived(one)
        wait_for_owner(site, one)
        site.start_keepalived(two)
        yield
    finally:
        for node in (two, one):
            site.stop_announcing(node)
        site.router.ip(f"route del {VIP_RANGE}")


def wait_for_owner(site, node):
    __tracebackhide__ = True
    wait_until(lambda: site.owners(FLOATING_VIP_GATEWAY) == [node], f"node {node.number} has the floating address")


def replace_entry_nodes(site, clients):
    """Moves every connection to a node with tasks, and then to a node without."""
    for node in (site.nodes[2], site.nodes[0]):
        site.set_bgp_entry_nodes(node)
        assert_unbroken(clients)


def test_host_bridge_and_overlay_tasks_see_the_client(site, bgp):
    with verified_traffic(site) as clients:
        assert clients.sources() == {CLIENT}


def test_entry_node_is_added_and_another_is_drained(site, bgp):
    one, two, three, _ = site.nodes
    with verified_traffic(site) as clients:
        site.set_bgp_entry_nodes(one, two, three)
        assert_unbroken(clients)
        site.set_bgp_entry_nodes(two, three)


@pytest.mark.parametrize("is_drained", [True, False], ids=["rebooted", "dead"])
def test_entry_node_leaves_and_returns(site, bgp, is_drained):
    one, two, *_ = site.nodes
    with verified_traffic(site) as clients:
        if is_drained:
            site.set_bgp_entry_nodes(two)
            assert_unbroken(clients)
        site.power_off(one)
        site.wait_for_entry_nodes(two)
        assert_unbroken(clients)
        site.power_on(one)
        site.set_bgp_entry_nodes(one, two)


def test_floating_address_moves_for_a_drain_and_a_dead_node(site, floating_address):
    one, two, *_ = site.nodes
    with verified_traffic(site) as clients:
        site.stop_announcing(one)
        wait_for_owner(site, two)
        assert_unbroken(clients)
        site.start_keepalived(one)
        site.power_off(two)
        wait_for_owner(site, one)
        assert_unbroken(clients)
        site.power_on(two)


def test_app_scales_and_then_the_entry_nodes_change(site, bgp):
    with verified_traffic(site) as clients:
        added = [site.launch(node, "web", POLICY) for node in site.nodes[1:3]]
        address = site.wait_for_backends("web", 5)
        with Clients(site.client, address) as later_clients:
            later_clients.open()
            replace_entry_nodes(site, clients)
            assert later_clients.broken() == []
            assert set(added) < set(later_clients.tasks())
            for task in added:
                site.master.end_task(task)
            site.wait_for_backends("web", 3)
            replace_entry_nodes(site, clients)
            assert [task for task, _ in later_clients.broken() if task not in added] == []


def test_task_drains_and_then_the_entry_nodes_change(site, bgp):
    drained = site.tasks["host"]  # the only task of its node
    with verified_traffic(site) as clients:
        site.set_drained(drained)
        try:
            site.wait_for_backends("web", 2)
            replace_entry_nodes(site, clients)
            assert drained not in clients.wait_for_new_connections(40)
        finally:
            site.set_drained(drained, False)


@pytest.mark.parametrize("stop", ["stop", "kill"])
def test_each_daemon_restarts(site, bgp, stop):
    with verified_traffic(site) as clients:
        for node in site.nodes:
            getattr(node, stop)()
            assert_unbroken(clients)
            site.start()
            clients.open(senders=8, receivers=2)
        assert clients.sources() == {CLIENT}
        replace_entry_nodes(site, clients)


def test_downloads_finish_behind_a_small_mtu(site, bgp):
    with verified_traffic(site) as clients, site.distant_mtu(1300):
        assert clients.download(60, 50_000) == 60
