"""An app fails if no edge node in its HAPROXY_GROUP can serve it."""

import pytest

from testkit import require_programs, wait_until
from testkit.cluster import NODE_CONFIG, Cluster, app
from testkit.haproxy import EDGE_CONFIG, haproxy

require_programs("haproxy")

PROBLEM = 3  # the exit status
INTERNAL, EXTERNAL = 2, 3  # the edge nodes


def site(app_id, group, host, **labels):
    return app(app_id, 2, labels={"HAPROXY_GROUP": group, "HAPROXY_0_VHOST": host} | labels)


@pytest.fixture(scope="module")
def cluster():
    apps = [site("/public", "external", "public.test"), site("/both", "external,internal", "both.test"),
            site("/owner", "internal", "wiki.test"), site("/standby", "internal", "wiki.test", HAPROXY_0_BACKEND_WEIGHT="-1")]
    with Cluster(apps) as cluster:
        for node, group in ((INTERNAL, "internal"), (EXTERNAL, "external")):
            cluster.run(node, "sh", "-c", f"cat >>{NODE_CONFIG}", input=EDGE_CONFIG.replace("external", group), check=True)
        cluster.restart_daemons(INTERNAL, EXTERNAL)
        with haproxy(cluster, INTERNAL):
            wait_until(lambda: "owner" in response(cluster, INTERNAL, "wiki.test"))
            yield cluster


def response(cluster, node, host):
    return cluster.output(1, "curl", "-s", "-m", 2, "-H", f"Host: {host}", f"http://10.66.0.{node}/")


def wait_for_verdicts(cluster, **expected):
    def verdicts():
        return {row["name"]: "{state} {reason}".format(**row["health"]["status"]) for row in cluster.get(1, "/v1/apps")}

    wait_until(lambda: expected.items() <= verdicts().items(), detail=verdicts)


def test_app_fails_while_a_standby_serves_for_its_unreachable_instances(cluster):
    instances = cluster.get(1, "/v1/diagnosis/app?app=/owner")["instances"]
    endpoints = ", ".join(one["endpoints"][0].replace(":", " . ") for one in instances)
    cluster.run(INTERNAL, "nft", "table ip fault { chain output { type filter hook output priority 0; "
                                 f"ip daddr . tcp dport {{ {endpoints} }} reject with tcp reset; }}; }}", check=True)
    try:
        wait_until(lambda: "standby" in response(cluster, INTERNAL, "wiki.test"))
        with cluster.http_client(1, 2, f"http://10.66.0.{INTERNAL}/", host="wiki.test"):
            wait_for_verdicts(cluster, owner="failed connection_refused", standby="ok ok")
    finally:
        cluster.run(INTERNAL, "nft", "delete table ip fault", check=True)
    wait_for_verdicts(cluster, owner="ok ok")


def test_app_fails_without_the_only_haproxy_of_its_group(cluster):
    wait_for_verdicts(cluster, public="failed edge", both="degraded edge", owner="ok ok")


def test_app_fails_without_the_only_edge_host_of_its_group(cluster):
    with haproxy(cluster, EXTERNAL):
        wait_until(lambda: f"10.66.0.{EXTERNAL}" in cluster.muster(1, "records", "edge.mesos").stdout)
        wait_for_verdicts(cluster, public="ok ok")
        with cluster.disconnected(EXTERNAL):
            assert "no_edge_group" not in cluster.muster(1, "trace", "/public").stdout
            wait_for_verdicts(cluster, public="failed edge")
            assert cluster.get(1, "/v1/status")["apps"]["failed"] == 1
            trace = cluster.muster(1, "trace", "/public")
            assert trace.returncode == PROBLEM and "[edge]" in trace.stdout and "no_edge_group" not in trace.stdout
        wait_for_verdicts(cluster, public="ok ok")
