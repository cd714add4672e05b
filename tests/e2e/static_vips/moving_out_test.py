"""The steps of the guide "Moving services out of Mesos", with its samples, on three declaring nodes. Node 1 is an edge node."""

import contextlib
import re
import time

import pytest

from testkit import check_duration, mentions, require_programs, wait_until
from testkit.cluster import NODE_CONFIG, Cluster, app
from testkit.samples import check_samples
from testkit.second_platform import declare, guide_samples, outside_backends, outside_share, platform, vip_endpoint, wait_for_share
from testkit.sources import Backends, ZoneServer, request_once, send_requests, service_records, steady_client

require_programs("knotd", "haproxy")

SERVICE, TTL = "_http._tcp.web.shop.svc.cluster.local", 5
PODS = {(f"10.88.1.{number}", 8080) for number in (1, 2, 3)}
NEW_PODS = {(f"10.88.2.{number}", 8080) for number in (1, 2, 3)}
INGRESS, HOST = ("10.66.0.1", 80), "www.example.org"
ROUTE_LABELS = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST}
WEB = app(labels=ROUTE_LABELS)
PRIVATE = app("/private", 1, labels={**ROUTE_LABELS, "HAPROXY_0_VHOST": "private.example.org", "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL": "10.66.0.3"})
ZONES, ENTRY = guide_samples()[0].split("\n\n", 1)


def entry(percent):
    """Returns the guide's entry with both percentages replaced."""
    return re.sub(r'(?i)(canary_percent = "?)0', rf"\g<1>{percent}", ENTRY)


class Site:
    def __init__(self, stack):
        self.cluster = stack.enter_context(Cluster([WEB, PRIVATE], options=["--edge"], config=ZONES))
        self.cluster.run(1, "tee", "-a", NODE_CONFIG, input='\n[edge.domains]\n"example.net" = "/other"\n', check=True)
        self.cluster.restart_daemons(1)
        self.platform = stack.enter_context(platform(self.cluster))
        self.dns = stack.enter_context(ZoneServer(self.cluster.directory, "10.88.0.53", "cluster.local", TTL, self.platform.entered))
        self.servers = stack.enter_context(Backends(self.platform))
        self.servers.listen(PODS | NEW_PODS)
        self.cluster.wait_for_backends(3)
        self.vip = vip_endpoint(self.cluster)
        wait_until(lambda: not self.requests(10, INGRESS, host=HOST).failures(), "the ingress serves")

    def set_pods(self, pods):
        self.dns.set_records(service_records(SERVICE, pods))

    def route(self, name="/web.marathon"):
        return next((row for row in self.cluster.get(1, "/v1/edge")["apps"] if row["app"] == name), None)

    def shift(self, percent):
        """Waits until the VIP and the route have this percentage."""
        self.set_pods(PODS)
        declare(self.cluster, entry(percent))
        wait_until(lambda: all(outside_backends(self.cluster, node) == PODS for node in self.cluster.nodes), "all nodes have the pods")
        wait_for_share(self.cluster, percent)
        wait_until(lambda: (route := self.route()) and route["canary_percent"] == percent and not route["waits_for_reload"], "the route is split")
        if percent in (0, 100):  # HAProxy follows a moment later
            wait_until(lambda: self.requests(200, INGRESS, host=HOST).percent() == percent)
        else:
            wait_until(lambda: abs(self.requests(300, INGRESS, host=HOST).percent() - percent) < 8)

    def requests(self, count, endpoint, node=2, **options):
        with self.cluster.entered(node):
            return send_requests(count, endpoint, **options)

    def client(self, endpoint, node=2, **options):
        return steady_client(lambda: self.cluster.entered(node), endpoint, **options)

    @contextlib.contextmanager
    def without_failures(self):
        with self.client(self.vip) as to_vip, self.client(INGRESS, host=HOST) as to_route:
            yield
        assert to_vip and to_route and not to_vip.failures() and not to_route.failures()

    def problem(self, node):
        return self.cluster.problems(node).get("vips_declared", "")


@pytest.fixture(scope="module")
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack)


def test_traffic_shifts_in_steps_and_back(site):
    site.shift(0)
    check_samples(site.cluster, "moving-out")
    with site.without_failures():
        for percent in (10, 50, 100, 0):
            site.shift(percent)
            tolerance = 0 if percent in (0, 100) else 4
            count = 3000 if percent == 50 else 1200  # a split is random, and this makes the tolerance 4.4 standard deviations
            for responses in (site.requests(count, site.vip), site.requests(count, INGRESS, host=HOST)):
                assert abs(responses.percent() - percent) <= tolerance, responses
                assert responses.endpoints() == (PODS if percent else set())


def test_commands_show_the_source_and_only_real_frameworks(site):
    site.shift(10)
    assert site.cluster.muster(3, "vip", "web.marathon").stdout.count(f"srv:{SERVICE}") == 3
    assert [one["id"] for one in site.cluster.get(3, "/v1/apps?name=web.marathon")] == ["/web.marathon"]
    assert len(site.cluster.get(3, "/v1/tasks?app=/web")) == len(site.cluster.get(3, "/v1/prometheus?vip=web.marathon")) == 3
    counts = site.cluster.get(3, "/v1/status")["cluster"]
    assert (counts["frameworks"], counts["agents"]) == (1, 3)
    wait_until(lambda: all(site.cluster.muster(node, "status").returncode == 0 for node in site.cluster.nodes), "all nodes are healthy")


@pytest.mark.timed
def test_share_of_unready_pods_returns_to_mesos_and_back(site):
    site.shift(50)
    with site.without_failures():
        for pods, percent in ((set(), 0), (PODS, 50)):
            site.set_pods(pods)
            began = time.monotonic()
            wait_for_share(site.cluster, percent)
            check_duration(f"the entry has {percent} %", time.monotonic() - began, TTL + 1)
            assert abs(site.requests(600, site.vip).percent() - percent) <= percent / 5
            wait_until(lambda: (site.requests(50, INGRESS, host=HOST).percent() > 0) == bool(pods), "the route follows")


def test_entry_without_records_is_reported_on_every_node(site):
    site.shift(50)
    declare(site.cluster, "", nodes=[3])
    site.set_pods(set())
    wait_until(lambda: all(mentions(site.problem(node), "web.marathon:80") for node in site.cluster.nodes))
    assert site.cluster.muster(3, "status").returncode != 0
    health = site.cluster.get(3, "/v1/apps?name=web.marathon")[0]["health"]["status"]
    assert (health["state"], health["reason"]) == ("degraded", "no_records")
    assert "its name has no records" in site.cluster.muster(3, "vip", "web.marathon").stdout
    site.set_pods(PODS)
    wait_until(lambda: not any(site.problem(node) for node in site.cluster.nodes), "the problem ends")


@pytest.mark.timed
def test_silent_backends_cost_no_vip_connection(site):
    site.shift(50)
    per_second = 20
    with site.client(site.vip) as to_vip, site.client(INGRESS, host=HOST, per_second=per_second) as to_route:
        site.platform.run("nft", "table inet silence { chain input { type filter hook input priority 0; tcp dport 8080 drop; }; }", check=True)
        try:
            wait_until(lambda: mentions(site.problem(2), "web.marathon:80"), "the client's node reports the entry")
            wait_until(lambda: site.route()["standby"], "the ingress avoids the entry")
            assert site.requests(50, INGRESS, host=HOST).percent() == 0
        finally:
            site.platform.run("nft", "delete table inet silence", check=True)
    assert not to_vip.failures()
    check_duration("the ingress loses the entry's share", sum(to_route.failures().values()) / (per_second / 2), 6)
    wait_for_share(site.cluster, 50)


def test_node_with_outdated_dns_is_outvoted(site):
    site.shift(50)
    site.cluster.run(2, "nft", "table inet wall { chain output { type filter hook output priority 0; ip daddr 10.88.0.53 drop; }; }", check=True)
    try:
        site.set_pods(NEW_PODS)
        wait_until(lambda: all(outside_backends(site.cluster, node) == NEW_PODS for node in site.cluster.nodes), "the majority's result applies")
        assert site.requests(100, site.vip).endpoints() == NEW_PODS
        wait_until(lambda: mentions(site.problem(2), SERVICE), "the node reports its failed lookups, although its forwarder has the records")
        assert not site.problem(1)
    finally:
        site.cluster.run(2, "nft", "delete table inet wall", check=True)
        site.cluster.restart_daemons(2)  # its forwarder would keep the expired records for 30 s


def test_entry_cannot_bypass_an_allowlist_and_needs_no_reserved_domain(site):
    site.set_pods(PODS)
    private = entry(50).replace("web:80", "private:80").replace(HOST, "private.example.org")
    reserved = entry(100).replace("web:80", "shop:80").replace(HOST, "shop.example.net")
    declare(site.cluster, private + reserved)
    wait_until(lambda: any(one["app"] == "/private.marathon" for one in site.cluster.get(1, "/v1/edge")["problems"]), "the route is disabled")
    wait_until(lambda: site.requests(20, INGRESS, host="shop.example.net").endpoints() == PODS, "the entry serves in a reserved domain")
    assert site.requests(100, INGRESS, host="private.example.org") == {"failed: status 403": 100}
    declare(site.cluster, private + 'HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL = "10.66.0.3"\n')
    wait_until(lambda: site.requests(50, INGRESS, node=3, host="private.example.org").endpoints() == PODS, "the entry with the allowlist serves")
    assert site.requests(100, INGRESS, host="private.example.org") == {"failed: status 403": 100}


def test_static_vip_has_a_route_until_its_labels_are_removed(site):
    site.set_pods(PODS)
    static = f'[[vip]]\nname = "legacy:80"\nbackends = ["srv:{SERVICE}"]\n'
    declare(site.cluster, static + 'labels = {HAPROXY_GROUP = "external", HAPROXY_0_VHOST = "legacy.example.org"}\n')
    wait_until(lambda: site.requests(20, INGRESS, host="legacy.example.org").endpoints() == PODS, "the route serves")
    declare(site.cluster, static)
    wait_until(lambda: not site.requests(20, INGRESS, host="legacy.example.org").endpoints(), "the route is gone")


def test_removed_entry_leaves_no_route(site):
    site.shift(10)
    with site.without_failures():
        declare(site.cluster, "")
        wait_until(lambda: not site.route(), "the ingress has forgotten the entry")


@pytest.mark.parametrize("seconds", [5, 120], ids=["briefly", "two_minutes"])
def test_service_outlives_its_app_the_master_and_dns(seconds):
    with contextlib.ExitStack() as stack:
        site = Site(stack)
        cluster = site.cluster
        site.shift(100)
        with site.without_failures():
            cluster.dev("remove", "/web")
            wait_until(lambda: not any(cluster.get(node, "/v1/tasks?app=/web") for node in cluster.nodes), "the app is gone")
            cluster.dev("master", "failover")
            wait_until(lambda: "10.66.0.251" in cluster.output(2, "getent", "hosts", "leader.mesos"), "the other master leads")
            assert vip_endpoint(cluster) == site.vip
            wait_until(lambda: all(cluster.run(node, "grep", "-qa", "srv:", "/run/muster-dev/state/state").returncode == 0 and
                                   cluster.run(node, "grep", "-qa", "web.instance", "/run/muster-dev/state/state").returncode == 1
                                   for node in cluster.nodes), "the state is saved")
            site.dns.stop()
            cluster.restart_daemons(*cluster.nodes)
            wait_until(lambda: all(mentions(site.problem(node), SERVICE) for node in cluster.nodes), "the lookups fail")
            time.sleep(seconds)
            assert all(outside_share(cluster, node) == 100 for node in cluster.nodes)
            assert cluster.output(3, "getent", "hosts", "web.marathon.l4lb.thisdcos.directory").split()[0] == site.vip[0]
            with cluster.entered(3):
                assert request_once(site.vip).startswith("outside")
