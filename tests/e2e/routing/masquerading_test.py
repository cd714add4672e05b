"""Connections of outside clients that a node first sees after their handshake. MUSTER_LB_DRIVER selects the driver of node 2.

Node 2 receives the connections that the router moves away from node 1.
"""

import contextlib

import pytest

from testkit import require_programs, wait_until
from testkit.drivers import DRIVER, daemon_program
from testkit.outside import OVERLAY_CONFIG, VIP_RANGE6, Site, filter_rules
from testkit.outside_traffic import Clients
from testkit.routing import CLIENT, PRIVATE_PREFIX, VIP_RANGE
from testkit.skips import require_ipv6

LB = f'vip_range_v4 = "{VIP_RANGE}"\nvip_range_v6 = "{VIP_RANGE6}"\noutside = ["0.0.0.0/0", "::/0"]\n'
IPV6_VIP = '[[vip]]\nname = "six:80"\nbackends = ["[fd71::3]:8001", "[fd71::3]:8002"]\n'
MID_STREAM_MARK = "0x6d750000"

require_programs("conntrack")


@pytest.fixture(scope="module")
def site():
    require_ipv6()
    with Site(3, LB, OVERLAY_CONFIG + IPV6_VIP) as site, contextlib.ExitStack() as stack:
        _, two, three = site.nodes
        stack.enter_context(pytest.MonkeyPatch.context()).delenv("MUSTER_LB_DRIVER", raising=False)  # it would override every node's file
        site.add_ipv6()
        site.program, site.driver_keys = stack.enter_context(daemon_program(site.directory))
        stack.callback(two.stop)
        site.configure(two, f'{LB}driver = "{DRIVER}"\n{site.driver_keys}')
        for port in (8001, 8002):
            site.servers.serve(three, port, f"six.{port}")
        two.start(site.program)
        site.start()
        for node, network in ((two, "host"), (three, "host"), (three, "bridge"), (three, "overlay")):
            site.launch(node, "web", network=network)
        site.launch(two, "local")
        site.launch(three, "remote")
        site.refusing_port = [site.launch(three, "refusing") for _ in range(2)][0].partition(".")[2]
        site.vips = {app: site.wait_for_backends(app, count) for app, count in (("web", 4), ("local", 1), ("remote", 1), ("refusing", 2))}
        site.vips["six"] = wait_until(lambda: next((one["address"][1:].partition("]")[0] for one in two.get("/v1/vips")
                                                    if one["vip"].startswith("six.") and "[" in one["address"]), ""), "the IPv6 VIP exists")
        assert two.get("/v1/status")["lb"]["driver"] == DRIVER
        yield site


def ejections(node):
    return [one["text"] for one in node.get("/v1/changes")["changes"] if one["what"] == "ejected" and "refusing" not in one["text"]]


def marked_connections(node, source):
    return node.sh(f"conntrack -L --src {source} --mark {MID_STREAM_MARK}").splitlines()


@pytest.mark.parametrize("app", ["web", "six"])
def test_moved_connection_is_reset_at_its_first_segment(site, app):
    """After the hold time of a dead node, retransmissions are many seconds apart. The router emulates that by passing only one."""
    site.route_through(site.nodes[0])
    with Clients(site.client, site.vips[app]) as clients:
        clients.open(senders=40, receivers=0)
        with filter_rules(site.router, "forward", 'iifname "wan" tcp sport @seen drop\niifname "wan" add @seen { tcp sport }',
                          "set seen { type inet_service; flags dynamic; }"):
            site.route_through(site.nodes[1])
            site.router.sh("nft flush set inet test seen")
            assert [error for _, error in clients.broken(timeout=20)] == ["reset"] * 40


def test_moved_connections_eject_no_backend(site):
    two = site.nodes[1]
    for _ in range(3):
        site.route_through(site.nodes[0])
        with Clients(site.client, site.vips["web"]) as clients:
            clients.open(senders=100, receivers=0)
            site.route_through(two)
            assert len(clients.broken()) == 100
            clients.start_connecting()
            clients.wait_for_new_connections()
            assert clients.stop_connecting() == []
    assert ejections(two) == []
    site.wait_until_healthy()


def test_refused_syn_fails_over_within_one_connect(site):
    site.route_through(site.nodes[0 if DRIVER == "ipvs" else 1])  # ipvs passes refusals on
    refusal = f"tcp dport {site.refusing_port} tcp flags == syn limit rate 1/day burst 5 packets counter reject with tcp reset"
    with filter_rules(site.nodes[2], "input", refusal), Clients(site.client, site.vips["refusing"]) as clients:
        clients.open(senders=40, receivers=0)
        assert "counter packets 5 " in site.nodes[2].sh("nft list table inet test")
        assert clients.broken() == []


def test_open_connections_survive_a_restart_and_a_change_of_driver(site):
    two = site.nodes[1]
    site.route_through(two)
    with Clients(site.client, site.vips["web"]) as clients:
        for driver in ("nft", DRIVER):
            clients.open(senders=16, receivers=4)
            site.configure(two, f'{LB}driver = "{driver}"\n{site.driver_keys}')
            site.restart(two, site.program)
            site.wait_for_backends("web", 4)
            assert clients.broken() == []


def test_connection_to_a_local_task_survives_a_conntrack_flush(site):
    """Such a connection is not masqueraded, so the task still recognizes it. It must be idle: a flush breaks it if the task sends first."""
    two = site.nodes[1]
    site.route_through(two)
    with Clients(site.client, site.vips["local"]) as clients:
        clients.open(senders=0, receivers=0, idle=16)
        two.sh("conntrack -F")
        assert clients.broken() == []
        assert len(marked_connections(two, CLIENT)) == 16


def test_inside_clients_are_not_treated_as_outside_clients(site):
    two = site.nodes[1]
    container = site.add_container(two, PRIVATE_PREFIX)
    with Clients(two, site.vips["local"]) as on_host, Clients(container, site.vips["local"]) as in_container:
        for clients in (on_host, in_container):
            clients.open(senders=0, receivers=0, idle=5)
        two.sh("conntrack -F")
        assert on_host.broken() == in_container.broken() == []
        assert marked_connections(two, two.address) == marked_connections(two, container.address) == []


def test_bridge_container_within_the_outside_ranges_survives_a_conntrack_flush(site):
    two = site.nodes[1]
    container, _ = site.add_bridge_container(two, 31099)
    with Clients(container, site.vips["local"]) as clients:
        clients.open(senders=0, receivers=0, idle=5)
        two.sh("conntrack -F")
        assert clients.broken() == []


@pytest.mark.parametrize("remedy", ["hash by addresses", "clamp the MSS"])
def test_downloads_finish_behind_a_small_mtu_with_the_documented_router_settings(site, remedy):
    policy = "net.ipv4.fib_multipath_hash_policy"
    site.route_through(*site.nodes[:2])
    with site.distant_mtu(1300), Clients(site.client, site.vips["remote"]) as clients, contextlib.ExitStack() as stack:
        if remedy == "clamp the MSS":
            stack.enter_context(filter_rules(site.router, "forward", "tcp flags syn tcp option maxseg size set 1260"))
        else:
            stack.callback(site.router.sysctl, policy, site.router.sh(f"cat /proc/sys/{policy.replace('.', '/')}"))
            site.router.sysctl(policy, 0)
        assert clients.download(20, 50_000) == 20
