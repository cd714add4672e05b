"""Outside clients lose only their connections to a dead node's tasks. Node 1 is the entry node, and nodes 2 and 3 run tasks."""

import pytest

from testkit import wait_until
from testkit.outside import DIRECT_RETURN, MASQUERADING, Site
from testkit.outside_traffic import Clients


def launch_and_wait_for_traffic(site, node, address, policy):
    """Returns the ID of a new task. The API shows a task before the entry node relays to it."""
    task = site.launch(node, "web", policy)
    with Clients(site.client, address) as clients:
        clients.start_connecting()
        wait_until(lambda: task in clients.new_tasks, "the new task receives connections")
        assert clients.stop_connecting() == []
    return task


def disconnect(site, node):
    """Unlike Site.power_off(), this leaves the node's tasks and connections unaware of the failure."""
    site.router.ip(f"link set port{node.number} down")
    node.kill()


@pytest.mark.parametrize("lb, policy", [(DIRECT_RETURN, "direct_return"), (MASQUERADING, "")], ids=["direct_return", "masquerading"])
def test_connections_to_other_nodes_continue(lb, policy):
    """With direct return, the dead node has been relaying a share of the older connections."""
    with Site(3, lb) as site:
        entry, survivor, dead = site.nodes
        site.start()
        site.route_through(entry)
        surviving_task = site.launch(survivor, "web", policy)
        address = site.wait_for_backends("web", 1)
        if policy:
            site.wait_for_mode("web")
        with Clients(site.client, address) as older, Clients(site.client, address) as newer:
            older.open(24, 6)
            launch_and_wait_for_traffic(site, dead, address, policy)
            disconnect(site, dead)
            newer.start_connecting()
            assert older.broken() == []
            assert set(newer.wait_for_new_connections()) == {surviving_task}
            assert newer.stop_connecting() == []


def test_direct_return_resets_senders_after_mesos_reports_their_task():
    """The report comes early, because the reset waits for retransmissions, whose interval doubles."""
    with Site(3, DIRECT_RETURN) as site:
        entry, survivor, dead = site.nodes
        site.start()
        site.route_through(entry)
        site.launch(survivor, "web", "direct_return")
        address = site.wait_for_backends("web", 1)
        site.wait_for_mode("web")
        dead_task = launch_and_wait_for_traffic(site, dead, address, "direct_return")
        with Clients(site.client, address) as clients:
            clients.open(40, 0)
            doomed = clients.tasks()[dead_task]
            assert 0 < doomed < 40
            disconnect(site, dead)
            site.master.end_task(dead_task)
            assert clients.broken() == [(dead_task, "reset")] * doomed
