"""Upgrades a cluster with direct return from the last release, and rolls it back, while an outside client uses a VIP."""

from testkit import require_programs
from testkit.outside import DIRECT_RETURN, Site
from testkit.relay import App, new_sources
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


def test_upgrade_breaks_no_connection_although_the_releases_rank_differently():
    """Only the new release ranks a node after its last task, and ignores the tasks of a standby."""
    released = require_release() / "muster"
    with Site(4, DIRECT_RETURN) as site:
        site.start(released)
        site.route_through(*site.nodes[:2])
        app = App(site)
        app.launch(3, 4)
        app.wait_for_kernels()
        with site.traffic(app.address) as clients:
            app.launch(3, 3, 3, policy="", canary_percent=0)
            app.wait_for_mode("canary")
            for node in (site.nodes[number - 1] for number in (1, 3, 2, 4)):
                app.wait_for_mode("canary", site.nodes[:1])  # it is pending just after that node's restart
                site.restart(node)
                app.launch(2, policy="", canary_percent=0)
                app.end(app.tasks[-1])
                app.settle()
                clients.wait_for_new_connections()
                assert clients.broken() == []
            app.wait_for_mode("direct")
            app.settle()
            app.wait_for_kernels(app.tasks[:2])
            assert new_sources(site.client, app.address) == {CLIENT}
            assert clients.broken() == []
            restart_all(site, clients, released)
            assert clients.stop_connecting() == []
