"""Faults of the overlay network, through the tunnel and with direct routes. Every scenario also checks that policy holds."""
import time

from feature_cluster import DIRECT, DIRECT_CONFIG, TUNNEL, FeatureCluster
from feature_traffic import allowed_and_forbidden_traffic, check_established, check_requests, scale, wait_for_recovery
from matrix import row
from outages import Outages
from testkit.policy import ALLOWED
from testkit.routing import Stream

# The limits in docs/guides/networks.md and docs/guides/routing.md.
MTU_DISCOVERY_SECONDS = 30
FALLBACK_SECONDS = 15
REPAIR_SECONDS = 5  # documented as immediate; this allows for a busy machine

DELETIONS = {
    "the tunnel device": "ip link del muster0",
    "the routes": "ip route flush proto 111",
    "the neighbor entries": "ip neigh flush dev muster0 nud permanent",
}


def stream(r, client_node, server_node):
    """Returns a connection that carries full-sized packets between two containers of /front, and tolerates a long stall."""
    return Stream(r.room.container("/front", client_node), r.room.container("/front", server_node))


def daemons_killed(r):
    with allowed_and_forbidden_traffic(r) as traffic:
        for node in r.room.all_nodes():
            r.room("kill-agent", node)
        scale(r, "/shop", 5)
        added = r.room.containers("/shop")[-1]
        r.hold("the new container is reachable from all nodes", all(caller.connect_to(added) == ALLOWED for caller in r.room.containers("/front")))
        r.hold("the new container is protected", not r.room.policy_violations())
        traffic.steady()
        for node in r.room.all_nodes():
            r.room.start(node)
        r.figure(f"recovered {wait_for_recovery(r):.1f} s after the restart")
        traffic.steady()
    scale(r, "/shop", 4)
    check_requests(r, traffic)
    check_established(r, traffic)


@row("overlay-daemons-killed", "Kill all daemons with SIGKILL, start a container, then restart the daemons", cluster=FeatureCluster,
     holds="no connection fails or breaks; the new container is reachable and protected")
def overlay_daemons_killed(r):
    daemons_killed(r)


def state_deleted(r):
    outages = Outages()
    with allowed_and_forbidden_traffic(r) as traffic:
        for node in (2, 3):
            caller, server = r.room.container("/front", 2), r.room.container("/shop", 3)
            for what, command in DELETIONS.items():
                with outages.record():
                    r.room.sh(node, command)
                    r.until(f"node {node} restores {what}", lambda: caller.connect_to(server) == ALLOWED)  # noqa: B023
                wait_for_recovery(r)
    r.hold(f"each repair takes at most {REPAIR_SECONDS} s", outages.longest_seconds() <= REPAIR_SECONDS, outages.longest_seconds())
    r.figure(f"reachable again within {outages.longest_seconds():.1f} s")
    check_requests(r, traffic, outages)
    check_established(r, traffic)


@row("overlay-deleted", "Delete the tunnel device, its routes and its neighbor entries, on a client's and on a server's node", cluster=FeatureCluster,
     holds="each object is restored; no later connection fails; no established connection breaks")
def overlay_deleted(r):
    state_deleted(r)


@row("overlay-host-cut", "Partition a host with containers from the network, then reconnect it", cluster=FeatureCluster,
     holds="no new connection to the VIP or to another host fails; only connections to that host break")
def overlay_host_cut(r):
    node = 4
    lost = f"{r.room.container('/shop', node).address}:80"
    with allowed_and_forbidden_traffic(r) as traffic:
        r.room("cut", node)
        seconds = r.until("the host's container leaves the VIP", lambda: lost not in (r.room.backends(1, "shop") or {lost}))
        r.figure(f"backends removed in {seconds:.1f} s")
        traffic.steady(40)
        r.room("heal", node)
        r.figure(f"recovered {wait_for_recovery(r):.1f} s after the partition ended")
        traffic.steady()
    check_requests(r, traffic)
    check_established(r, traffic, lost_with=[node])


@row("overlay-mtu", "Make the switch silently drop packets above 1,350 bytes between two nodes", cluster=FeatureCluster, spoils=True,
     holds=f"the route's MTU is lowered within {MTU_DISCOVERY_SECONDS} s; a stalled connection resumes; no later connection fails")
def overlay_mtu(r):
    outages, ends = Outages(), {2: r.room.container("/front", 3).address, 3: r.room.container("/front", 2).address}
    for node in ends:
        r.room.sh(node, "ip link set eth0 gso_max_segs 1")  # otherwise several segments cross the switch as one large packet
    with allowed_and_forbidden_traffic(r) as traffic, stream(r, 2, 3) as established:
        with r.room.switch_dropping("ip saddr { 10.66.0.2, 10.66.0.3 } ip daddr { 10.66.0.2, 10.66.0.3 } meta length > 1350"):
            with outages.record():
                r.until("both nodes lower the MTU", lambda: all(" mtu " in r.room.sh(node, f"ip route get {peer}") for node, peer in ends.items()))
                lowered = time.monotonic()
            established.wait_for_progress()
            r.figure(f"MTU lowered in {outages.longest_seconds():.1f} s; a stalled connection resumed {time.monotonic() - lowered:.1f} s later")
            traffic.steady(40)
    r.hold(f"the MTU is lowered within {MTU_DISCOVERY_SECONDS} s", outages.longest_seconds() <= MTU_DISCOVERY_SECONDS, outages.longest_seconds())
    check_requests(r, traffic, outages)


@row("direct-blocked", "Make the switch drop packets from container addresses, then stop", cluster=FeatureCluster, config=DIRECT_CONFIG,
     holds=f"all paths use the tunnel within {FALLBACK_SECONDS} s and later return; a stalled connection resumes; no later connection fails")
def direct_blocked(r):
    outages, addresses = Outages(), {container.node: container.address for container in r.room.containers("/shop")}

    def all_paths_use(interface):
        return all(r.room.interface_to(node, address) == interface for node in addresses for peer, address in addresses.items() if peer != node)

    with allowed_and_forbidden_traffic(r) as traffic, stream(r, 2, 3) as established:
        r.hold("all paths are direct", all_paths_use(DIRECT))
        with r.room.switch_dropping("ip saddr != 10.66.0.0/24"):
            with outages.record():
                r.until("all paths use the tunnel", lambda: all_paths_use(TUNNEL))
            established.wait_for_progress()
            traffic.steady()
        r.figure(f"fallback in {outages.longest_seconds():.1f} s; direct again after {wait_for_recovery(r):.1f} s")
        established.wait_for_progress()
        traffic.steady()
    r.hold(f"the fallback takes at most {FALLBACK_SECONDS} s", outages.longest_seconds() <= FALLBACK_SECONDS, outages.longest_seconds())
    check_requests(r, traffic, outages)


@row("direct-daemons-killed", "Run overlay-daemons-killed with direct routes", cluster=FeatureCluster, config=DIRECT_CONFIG,
     holds="same as overlay-daemons-killed; all paths become direct again")
def direct_daemons_killed(r):
    daemons_killed(r)


@row("direct-deleted", "Run overlay-deleted with direct routes", cluster=FeatureCluster, config=DIRECT_CONFIG,
     holds="same as overlay-deleted; all paths become direct again")
def direct_deleted(r):
    state_deleted(r)
