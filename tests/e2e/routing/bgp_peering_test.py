"""The router configurations and local settings in examples/bgp."""

import contextlib
import os
import signal
import socket

import pytest

from testkit import LIMIT, MUSTER, require_ipv6, require_programs, skip, wait_until
from testkit.logs import watch_log
from testkit.overlay import Overlay, network_config
from testkit.programs import SOURCE
from testkit.routing import (BGP_CONFIG, CLIENT, MASTER_CONFIG, NODE_AS, PRIVATE_PREFIX, PRIVATE_RANGE, ROUTER, ROUTER_AS, VIP_RANGE, bird, birdc,
                             documented_file, make_router, next_hops, router_master)

CLIENT6, NODE6, PORT = "2001:db8::2", "fd71::1", 8080
SUBNET = "10.128.1.0/24"
RANGES = [SUBNET, VIP_RANGE, "fd01:b::8001:0:0:0/80", "fd01:c::/64"]
CLIENTS = f'["{CLIENT}", "{CLIENT6}"]'
CONFIG = network_config(PRIVATE_RANGE) + f'subnet6 = "fd01:b::/64"\nallow_from = {CLIENTS}\n' + MASTER_CONFIG
VIP = f'[[vip]]\nname = "web:80"\nbackends = ["10.71.0.1:{PORT}", "[{NODE6}]:{PORT}"]\n'
LB = f'driver = "nft"\nvip_range_v4 = "{VIP_RANGE}"\noutside = {CLIENTS}'
FRR = SOURCE / "build/frr"

require_programs("bird", "birdc", "dig")
require_ipv6()


@pytest.fixture
def site():
    """Yields a dual-stack node with a container and a VIP, a router that runs no BGP yet, and a client."""
    with Overlay(1, start=False) as site:
        site.client, site.node, router = make_router(site), site.nodes[0], site.switch
        for host in (router, site.node):
            host.sysctl("net.ipv6.conf.all.forwarding", 1)
        router.ip("address add fd71::fe/64 dev port1 nodad", "address add fe80::fe/64 dev port1 nodad", "address add 2001:db8::1/64 dev client nodad")
        site.node.ip(f"address add {NODE6}/64 dev eth0 nodad", "route add ::/0 via fd71::fe")
        site.client.ip(f"address add {CLIENT6}/64 dev eth0 nodad", "route add ::/0 via 2001:db8::1")
        site.node.configure(CONFIG + BGP_CONFIG + VIP, LB)
        with router_master(site):
            site.start()
            site.container = site.add_container(site.node, PRIVATE_PREFIX)
            yield site


def run_node_bird(node, *bird_options):
    generated = node.run(MUSTER, "network", "bird", "--config", node.config_path, "--as", NODE_AS, "--peer-as", ROUTER_AS, "--vips", check=True)
    return bird(node, node.directory, generated.stdout, *bird_options)


def bird_router(site):
    return bird(site.switch, site.directory, documented_file("router-bird.conf"))


@contextlib.contextmanager
def frr_router(site):
    """Runs FRR from its unpacked package. It gets its own /run, and the group that it requires."""
    if not (FRR / "complete").exists():
        skip("FRR is not unpacked; run: deploy/install-deps --unpack build/frr frr")
    directory, log_path = site.directory, site.directory / "frr.log"
    (directory / "bgpd.conf").write_text(documented_file("router-frr.conf"))
    (directory / "group").write_text("root:x:0:\nfrrvty:x:999:root\n")
    options = "-u root -g root -P 0 --log stdout"
    script = f"""mount --bind {directory}/group /etc/group; mount -t tmpfs none /run; mount -t tmpfs none /var/tmp; mkdir /run/frr
                 {FRR}/usr/lib/frr/zebra {options} -f /dev/null &
                 until [ -e /run/frr/zserv.api ]; do sleep 0.1; done
                 {FRR}/usr/lib/frr/bgpd {options} -f {directory}/bgpd.conf &
                 trap wait TERM; wait"""
    libraries = ":".join(str(path) for pattern in ("usr/lib/*-gnu*", "usr/lib/*/frr") for path in FRR.glob(pattern))
    with log_path.open("ab") as log, watch_log("log of FRR", log_path):
        with site.switch.background("unshare", "--mount", "sh", "-ec", script, env={**os.environ, "LD_LIBRARY_PATH": libraries},
                                    stdout=log, stderr=log):
            yield


def is_announced(site):
    return all(next_hops(site.switch, prefix) for prefix in RANGES)


def wait_for_traffic(site):
    __tracebackhide__ = True
    wait_until(lambda: is_announced(site), "the router has all ranges",
               detail=lambda: site.switch.sh("ip route; ip -6 route") + birdc(site.node, site.node.directory, "show protocols all"))
    for address in (site.container.address, site.container.address6):
        wait_until(lambda: site.client.reaches(address), f"the client reaches the container at {address}")


def wait_for_monitored_session(node, peer):
    __tracebackhide__ = True
    wait_until(lambda: node.api.metric(f'muster_bgp_session_up{{peer="{peer}"}}') == 1, "the daemon sees the session", interval=0.5)


@pytest.mark.parametrize("router", [bird_router, frr_router])
def test_router_forwards_both_families_through_a_graceful_restart(site, router):
    node = site.node
    with router(site), contextlib.ExitStack() as stack:
        process = stack.enter_context(run_node_bird(node))
        wait_for_traffic(site)
        for record, family in (("A", socket.AF_INET), ("AAAA", socket.AF_INET6)):
            vip = wait_until(lambda: node.sh(f"dig +short @127.0.0.1 web.external.l4lb.thisdcos.directory {record}").strip(), "the VIP resolves")
            with node.listen(PORT, family), site.client.open_socket(family=family, timeout=10) as connection:
                connection.connect((vip, 80))

        changes = site.directory / "route_changes"
        with changes.open("w") as output, site.switch.background("ip", "monitor", "route", stdout=output):
            mark_route_changes(site.switch, changes, "198.51.100.1")
            birdc(node, node.directory, "graceful restart")
            process.wait(LIMIT)
            assert site.client.reaches(site.container.address)
            stack.enter_context(run_node_bird(node, "-R"))
            wait_until(lambda: birdc(node, node.directory, "show protocols all").count("2 exported") == 2, "the node has announced all ranges again")
            mark_route_changes(site.switch, changes, "198.51.100.2")
        assert not [line for line in changes.read_text().splitlines() if line.startswith("Deleted") and "198.51.100." not in line]
        wait_for_traffic(site)


def mark_route_changes(router, changes, marker):
    """Waits until `ip monitor` has written all earlier changes to the file."""
    def is_marked():
        router.ip(f"route add blackhole {marker}", f"route del blackhole {marker}")
        return marker in changes.read_text()

    wait_until(is_marked, "ip monitor is up to date")


def test_local_settings_add_a_password_bfd_and_multihop(site):
    node = site.node
    for name in ("muster-global.conf", "muster-peers.conf", f"muster-peer-{ROUTER}.conf"):
        (node.directory / name).write_text(documented_file(name))
    with (node.directory / f"muster-peer-{ROUTER}.conf").open("a") as settings:
        settings.write(f"ipv6 {{ next hop address {NODE6}; }};\n")
    # The router's address is no longer on the node's link.
    site.switch.ip("address add 10.72.0.254/24 dev port1")
    node.ip("address add 10.72.0.1/24 dev eth0", f"address add {node.address}/32 dev eth0", f"address del {node.address}/24 dev eth0",
            "route replace default via 10.72.0.254", f"route replace {ROUTER} via 10.72.0.254 src {node.address}")
    router = documented_file("router-bird.conf").replace("export all", "export where source = RTS_BGP").replace(
        f"neighbor range 10.71.0.0/24 as {NODE_AS};",
        f'neighbor {node.address} as {NODE_AS}; multihop; source address {ROUTER}; password "change-me"; bfd on;')
    with bird(site.switch, site.directory, router + "protocol bfd {} protocol direct { ipv4; ipv6; }"), run_node_bird(node) as process:
        wait_for_traffic(site)
        wait_for_monitored_session(node, ROUTER)
        wait_until(lambda: " Up " in birdc(site.switch, site.directory, "show bfd sessions"), "BFD is up")
        process.send_signal(signal.SIGSTOP)
        wait_until(lambda: not next_hops(site.switch, SUBNET), "BFD detects the failure before the hold time expires", timeout=15)


def test_link_local_peer_learns_both_families(site):
    node, peer = site.node, "fe80::fe%eth0"
    node.configure(CONFIG + BGP_CONFIG.replace(ROUTER, peer) + VIP, LB)
    node.reload()
    router = documented_file("router-bird.conf").replace(f"range 10.71.0.0/24 as {NODE_AS};", f'range fe80::/64 as {NODE_AS}; interface "port1";')
    with bird(site.switch, site.directory, router.replace("ipv4 { import", "ipv4 { extended next hop on; import")), run_node_bird(node):
        wait_for_traffic(site)
        assert ":" in next_hops(site.switch, SUBNET)[0]
        wait_for_monitored_session(node, peer)
