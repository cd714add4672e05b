"""Upgrades a cluster from 0.8.0 with masquerading to direct return, and rolls it back, while an outside client uses a VIP."""

from testkit import require_programs
from testkit.outside import DIRECT_RETURN, MASQUERADING, Site
from testkit.outside_traffic import Clients
from testkit.routing import CLIENT
from testkit.skips import require_release

require_programs("bird")


def restart_all(site, clients, lb, muster=None):
    for node in site.nodes:
        site.configure(node, lb)
        site.restart(node, muster)
        clients.wait_for_new_connections()
        assert clients.broken() == []


def test_upgrade_and_rollback_break_no_connection():
    """The tasks have the option throughout, so that they keep their connections. Version 0.8.0 ignores it."""
    released = require_release("0.8.0") / "muster"
    with Site(4, MASQUERADING) as site, site.router_bird():
        site.start(released)
        for node in site.nodes[2:]:
            site.launch(node, "web", "direct_return")
        address = site.wait_for_backends("web", 2)
        site.set_bgp_entry_nodes(*site.nodes[:2])
        with site.traffic(address) as clients:
            assert CLIENT not in clients.sources()
            restart_all(site, clients, DIRECT_RETURN)
            site.wait_for_mode("web")
            with Clients(site.client, address) as direct_clients:
                direct_clients.open()
                assert direct_clients.sources() == {CLIENT}
                assert clients.broken() == direct_clients.broken() == []
                site.wait_until_healthy()
                restart_all(site, clients, MASQUERADING, released)
                assert direct_clients.broken() == []
            assert clients.stop_connecting() == []
