"""Two nodes share an address through Debian's keepalived and the files in examples/keepalived. Node 1 has the higher priority."""

import contextlib
import time

import pytest

from testkit import require_programs, wait_until
from testkit.haproxy import haproxy_command
from testkit.ingress import ingress_labels
from testkit.mesos import labels
from testkit.outside import FLOATING_INGRESS, FLOATING_VIP_GATEWAY, MASQUERADING, Site
from testkit.outside_traffic import Clients
from testkit.routing import VIP_RANGE
from testkit.waiting import poll

SERVICE_PORT = 10000
DOWNTIME_SECONDS = 5
TAKEOVER_SECONDS = 5  # a backup that preempts does so after three advertisements

require_programs("keepalived", "haproxy", "curl", "conntrack")


def set_up_vips(site, _):
    site.start()
    site.launch(site.nodes[2], "web")
    site.floating, site.server = FLOATING_VIP_GATEWAY, (site.wait_for_backends("web", 1), 80)
    site.router.ip(f"route add {VIP_RANGE} via {FLOATING_VIP_GATEWAY}")


def set_up_ingress(site, stack):
    for node in site.nodes[:2]:
        site.configure(node, config=f'[edge]\ngroups = ["external"]\ndirectory = "{node.directory}/edge"\nsockets = "{node.directory}"\n')
    site.start()
    site.launch(site.nodes[2], "web", labels={"labels": labels(ingress_labels(PORT=str(SERVICE_PORT), MODE="tcp"))})
    for node in site.nodes[:2]:
        wait_until((node.directory / "edge/haproxy.cfg").exists, "the daemon writes HAProxy's configuration")
        log = stack.enter_context((node.directory / "haproxy.log").open("w"))
        stack.enter_context(node.background(*haproxy_command(node.directory / "edge", node.directory), stdout=log, stderr=log))
        wait_until(lambda: site.client.connects(node.address, SERVICE_PORT), "HAProxy listens")  # noqa: B023
    site.floating, site.server = FLOATING_INGRESS, (FLOATING_INGRESS, SERVICE_PORT)


@pytest.fixture(scope="module", params=["vips", "ingress"])
def shared_site(request):
    with Site(3, MASQUERADING if request.param == "vips" else "enabled = false") as site, contextlib.ExitStack() as stack:
        site.example = f"{request.param}.conf"
        (set_up_vips if request.param == "vips" else set_up_ingress)(site, stack)
        yield site


@pytest.fixture
def site(shared_site):
    """Yields the site once node 1 has the address, and node 2 is its backup."""
    site, (one, two, _) = shared_site, shared_site.nodes
    site.start()
    site.start_keepalived(one, site.example)
    wait_until_served_by(site, one)
    start_backup(site, two)
    yield site
    for node in (two, one):
        site.stop_announcing(node)


def state_changes(node):
    path = node.directory / "keepalived.log"
    return [line.split("Entering ")[1].split()[0] for line in path.read_text().splitlines() if "Entering " in line] if path.exists() else []


def start_backup(site, node):
    before = len(state_changes(node))
    site.start_keepalived(node, site.example)
    wait_until(lambda: state_changes(node)[before:][-1:] == ["BACKUP"], f"node {node.number} is the backup")


def wait_until_served_by(site, node):
    """Waits until only this node has the address, and then checks that no new connection fails."""
    __tracebackhide__ = True
    wait_until(lambda: site.owners(site.floating) == [node], f"node {node.number} has the address")
    wait_until(lambda: site.client.connects(*site.server), "the router uses the node")
    with Clients(site.client, *site.server) as clients:
        assert clients.download(20, 1000) == 20


def assert_address_stays(site, node, clients):
    __tracebackhide__ = True
    assert not poll(lambda: site.owners(site.floating) != [node], TAKEOVER_SECONDS, interval=0.5)
    assert clients.broken() == []
    assert clients.stop_connecting() == []
    site.wait_until_healthy()


def test_daemon_restart_does_not_move_the_address(site):
    one = site.nodes[0]
    with site.traffic(*site.server) as clients:
        began = time.monotonic()
        one.stop()
        # The fault lasts longer than two failed checks. It includes the exit, which can take seconds on a busy machine.
        time.sleep(max(0, began + DOWNTIME_SECONDS - time.monotonic()))
        site.start()
        print(f"the restart took {time.monotonic() - began:.1f} s")  # explains a failure on an overloaded machine
        assert_address_stays(site, one, clients)


def test_address_leaves_a_stopped_daemon_and_does_not_return(site):
    one, two, _ = site.nodes
    one.kill()
    wait_until_served_by(site, two)
    with site.traffic(*site.server) as clients:
        site.start()
        wait_until(lambda: state_changes(one)[-1] == "BACKUP", "node 1 can serve again")
        assert_address_stays(site, two, clients)


def test_address_leaves_a_dead_node_and_returns_only_for_a_drain(site):
    one, two, _ = site.nodes
    site.power_off(one)
    wait_until_served_by(site, two)
    with site.traffic(*site.server) as clients:
        site.power_on(one)
        start_backup(site, one)
        assert_address_stays(site, two, clients)
    site.stop_announcing(two)
    wait_until_served_by(site, one)
