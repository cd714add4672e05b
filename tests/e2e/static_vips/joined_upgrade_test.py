"""An entry that joins a VIP, while node 1 runs the last release, which has no such entries.

That node is an edge node, and can become the publisher.
"""

import contextlib

from testkit import MUSTER, mentions, require_programs, wait_until
from testkit.cluster import NODE_CONFIG, Cluster, app
from testkit.namespaces import ip
from testkit.second_platform import declare, platform, vip_endpoint
from testkit.single_node import single_node
from testkit.skips import require_release
from testkit.sources import Backends, ZoneServer, send_requests, steady_client

require_programs("haproxy", "knotd")

PODS = {("10.88.1.1", 8080), ("10.88.1.2", 8080)}
INGRESS, HOST = ("10.66.0.1", 80), "www.example.org"
WEB = app(labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST})


def entry(percent):
    """The entry's labels set no percentage for the route."""
    return (f'[[vip]]\nname = "web:80"\nframework = "marathon"\nbackends = {[f"{address}:{port}" for address, port in PODS]}\n'
            f'canary_percent = {percent}\nlabels = {{HAPROXY_GROUP = "external", HAPROXY_0_VHOST = "{HOST}"}}\n')


def set_observer(cluster, node, value):
    cluster.sh(node, rf"""sed -i -e '/^observer/d' -e 's/^\[mesos\]/&\nobserver = "{value}"/' {NODE_CONFIG}*""")
    cluster.restart_daemons(node)


def test_old_follower_splits_and_old_publisher_returns_the_traffic_to_mesos(directory):
    daemon = directory / "muster"
    daemon.write_text(f'#!/bin/sh\n[ "$(hostname)" != node1 ] || exec "{require_release()}/muster" "$@"\nexec "{MUSTER}" "$@"\n')
    daemon.chmod(0o755)
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster([WEB], options=["--edge"], daemon=daemon))
        stack.enter_context(Backends(stack.enter_context(platform(cluster)))).listen(PODS)
        assert cluster.get(1, "/v1/status")["version"] != cluster.get(2, "/v1/status")["version"]
        set_observer(cluster, 1, "no")
        wait_until(lambda: cluster.publisher() in (2, 3), "a new node is the publisher")
        cluster.wait_for_backends(3)
        vip = vip_endpoint(cluster)

        def has_share(percent):
            tolerance = 0 if percent in (0, 100) else 4
            with cluster.entered(1):
                return all(abs(send_requests(300, endpoint, host=HOST).percent() - percent) <= tolerance for endpoint in (vip, INGRESS))

        with cluster.entered(1):
            wait_until(lambda: not send_requests(3, INGRESS, host=HOST).failures(), "the ingress serves")
        clients = [stack.enter_context(steady_client(lambda: cluster.entered(1), endpoint, host=HOST)) for endpoint in (vip, INGRESS)]
        declare(cluster, entry(0), nodes=[2, 3])
        wait_until(lambda: len(cluster.get(1, "/v1/tasks")) == 5 and len(cluster.get(1, "/v1/edge")["apps"]) == 2, "the old node has the standby")
        assert has_share(0) and not any(client.endpoints() for client in clients)
        for percent in (10, 100):
            declare(cluster, entry(percent), nodes=[2, 3])
            wait_until(lambda: has_share(percent), f"the old node sends {percent} % to the entry")

        set_observer(cluster, 1, "auto")
        for node in (2, 3):
            set_observer(cluster, node, "no")
        wait_until(lambda: cluster.publisher() == 1, "the old node is the publisher")
        wait_until(lambda: has_share(0), "the traffic has returned to Mesos", interval=2)
        wait_until(lambda: mentions(cluster.problems(2).get("vips_declared", ""), "web.marathon:80"), "a declaring node reports it")
        assert not any(client.failures() for client in clients)


def test_last_resort_returns_after_a_rollback(directory):
    config = '[[vip]]\nname = "db:80"\nbackends = ["blue.example:80", "green.example:80"]\n'
    records = ["blue.example. A 10.88.1.1", "green.example. A 10.88.1.2"]
    with single_node(directory) as node, contextlib.ExitStack() as stack:
        def wait_for_weights(*weights):
            node.wait_until(lambda: tuple(row["weight"] for vip in node.get("/v1/vips") for row in vip["backend"]) == weights)

        ip("address add 10.2.0.54/24 dev eth0")
        (directory / "resolv.conf").write_text("nameserver 10.2.0.54\n")
        name_server = stack.enter_context(ZoneServer(directory, "10.2.0.54", "example", ttl=1))
        name_server.set_records(records)
        node.start_master()
        node.start(config)
        wait_for_weights(1, 1)
        name_server.set_records(records[1:])
        wait_for_weights(0, 1)
        node.stop()
        name_server.set_records(records)
        node.command[0] = str(require_release() / "muster")
        node.start(config)
        wait_for_weights(1, 1)
