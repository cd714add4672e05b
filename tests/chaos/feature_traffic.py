"""The clients of a FeatureCluster, and the checks of their results."""
import contextlib

from feature_cluster import EDGE_ADDRESS, INGRESS_HOSTS, SHOP_VIP
from matrix import GaveUp
from traffic import Client, Traffic

RATE = 10  # connections per second of each client in a container
# How long a connection that a flush has let in may stay open; see "Denied connections" in docs/guides/policy.md.
RESET_SECONDS = 3  # the daemon can need two of its one-second ticks, plus the time of the search
STARTUP_SECONDS = 10


def ingress_traffic(cluster):
    """Returns one external client for each app behind the ingress."""
    return Traffic([Client(None, cluster.switch.command(), host, "", EDGE_ADDRESS) for host in INGRESS_HOSTS.values()])


def container_traffic(cluster, app, target_node):
    """Returns two clients in containers of `app`, both of which connect to /shop.

    The client on node 1 uses the VIP. The client on node 2 uses the address of the container on `target_node`, so that SYN
    failover cannot hide a failure.
    """
    first, second = cluster.container(app, 1), cluster.container(app, 2)
    return Traffic([Client(1, first.command(), SHOP_VIP, first.gateway, rate=RATE),
                    Client(2, second.command(), SHOP_VIP, "", cluster.container("/shop", target_node).address, RATE)])


def failed_requests(traffic):
    """Returns the new connections that were not established or got no valid response."""
    return traffic.failed("connect") + traffic.failed("reply")


def passed_connections(traffic, reset_periods=None):
    """Returns the connections that completed the TCP handshake, and the responses on established connections.

    Established connections are ignored during `reset_periods`. New connections get no such allowance.
    """
    established = reset_periods.unaffected(traffic.events("kept")) if reset_periods else traffic.events("kept")
    return [event for event in traffic.events("connect") + established if not event["wrong"]] + traffic.events("reply")


def check_requests(r, traffic, outages=None):
    """Checks that no new connection failed, except during `outages`."""
    failed = outages.unaffected(failed_requests(traffic)) if outages else failed_requests(traffic)
    r.hold("no new connection failed" + (" outside the outage" if outages else ""), not failed, failed[:5])
    r.hold("the clients ran without errors", not traffic.events("client"), traffic.events("client")[:5])
    r.count(traffic)


def check_established(r, traffic, lost_with=()):
    """Checks that no established connection broke, except to the nodes in `lost_with`."""
    broken = traffic.failed("kept", but=lost_with)
    r.hold("no established connection broke" + (f", except to node {lost_with}" if lost_with else ""), not broken, broken[:5])


def check_forbidden(r, traffic, outages=None, reset_periods=None):
    """Checks that policy denied every connection of these clients, except during `outages`."""
    passed = passed_connections(traffic, reset_periods)
    violations = outages.unaffected(passed) if outages else passed
    r.hold("no forbidden connection passed" + (" while the rules were present" if outages else ""), not violations, violations[:5])
    # Without this check, a client that cannot reach the network at all would look like a denied one.
    r.hold("each forbidden client was refused", all(any(event["wrong"] == "refused" and event["kind"] == "connect" for event in client.events)
                                                    for client in traffic.clients))
    violations = r.room.policy_violations()
    r.hold("every container of /shop denies every container of /other", not violations, violations)
    accepted = sum(event["kind"] != "kept" for event in passed)
    r.figure(f"{accepted}/{len(traffic.events('connect') + traffic.events('reply'))} forbidden passed")


@contextlib.contextmanager
def allowed_and_forbidden_traffic(r, target_node=3):
    """Yields the clients in /front while clients in /other also try to connect. On exit, checks that policy denied all of those."""
    with container_traffic(r.room, "/other", target_node) as forbidden, container_traffic(r.room, "/front", target_node) as allowed:
        yield allowed
    check_forbidden(r, forbidden)


def wait_for_recovery(r):
    """Returns the seconds until the VIPs, the overlay network and the ingress all match the running tasks."""
    seconds, mismatch = r.room.sound()
    r.hold("the cluster recovers", seconds is not None, mismatch)
    if seconds is None:
        raise GaveUp
    return seconds


def scale(r, app, count):
    """Scales an app, and waits until Mesos has exactly that many tasks, all of them ready. The daemons may lag behind."""
    def is_scaled():
        return len(r.room.ready_tasks(app)) == count == sum(task["app"] == app for task in r.room.ps()["tasks"])

    r.room("scale", app, count)
    r.until(f"{app} has {count} tasks", is_scaled)
