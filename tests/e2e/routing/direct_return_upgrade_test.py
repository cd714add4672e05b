"""Upgrades a cluster with direct return from the last release, and rolls it back, while an outside client uses a VIP."""

from testkit import require_programs
from testkit.outside import DIRECT_RETURN, Site
from testkit.routing import CLIENT
from testkit.skips import require_release

require_programs("bird")


def restart_all(site, clients, muster=None):
    for node in site.nodes:
        site.restart(node, muster)
        clients.wait_for_new_connections()
        assert clients.broken() == []


def test_upgrade_and_rollback_break_no_connection():
    released = require_release() / "muster"
    with Site(4, DIRECT_RETURN) as site, site.router_bird():
        site.start(released)
        for node in site.nodes[2:]:
            site.launch(node, "web", "direct_return")
        address = site.wait_for_backends("web", 2)
        site.set_bgp_entry_nodes(*site.nodes[:2])
        site.wait_for_mode("web")
        with site.traffic(address) as clients:
            restart_all(site, clients)
            site.wait_until_healthy()
            restart_all(site, clients, released)
            assert clients.sources() == {CLIENT}
            assert clients.stop_connecting() == []
