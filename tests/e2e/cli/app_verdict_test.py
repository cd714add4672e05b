"""`muster apps` and the trace give an app one verdict, which begins and ends with the failures of its clients."""

import json
import os
import pty
import subprocess
import time

import pytest

from testkit import check_duration, require_programs, wait_until
from testkit.cluster import WEB_APP, Cluster, app

require_programs("haproxy")

PROBLEM = 3  # the exit status
CHECKS = WEB_APP["healthChecks"]
SERVE = WEB_APP["cmd"]
APPS_URL = "http://10.66.0.250:8080/v2/apps"
INVALID_MODE = {"HAPROXY_GROUP": "external", "HAPROXY_0_MODE": "udp"}
QUICK_RELAUNCH = {"backoffSeconds": 1, "backoffFactor": 1}


def exposed(app_id, **labels):
    return app(app_id, 1, labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": f"{app_id[1:]}.example.org"} | labels)


def killed_by(protocol, app_id, directory):
    """Each task passes its health check for three seconds."""
    flag = f"{directory}/$MESOS_TASK_ID"
    check = CHECKS[0] | {"protocol": protocol, "gracePeriodSeconds": 3, "maxConsecutiveFailures": 3}
    return app(app_id, 1, cmd=f"touch {flag}; (sleep 3; rm {flag}) & {SERVE} --health-file {flag}", healthChecks=[check], **QUICK_RELAUNCH)


def deploy(cluster, definition):
    cluster.run(1, "curl", "-sf", "-X", "PUT", "-d", json.dumps(definition), f"{APPS_URL}{definition['id']}?force=true", check=True)


@pytest.fixture(scope="module")
def cluster(module_directory):
    """All faults begin together, so that their delays overlap."""
    apps = [exposed("/web"), app("/web-admin", 1), app("/shop/web", 1), app("/renamed", 1), app("/deleted", 1)]
    with Cluster(apps, nodes=2, options=["--edge", "--marathon"]) as cluster:
        urls = [f"http://{wait_until(lambda: cluster.get(2, f'/v1/vips?vip={name}'))[0]['address']}/" for name in ("renamed", "deleted")]
        for definition in (app("/new-name", 1) | {"id": "/renamed"},
                           exposed("/allowlist", HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL="10.66.0.0/244"),
                           exposed("/group", HAPROXY_GROUP="extrenal"),
                           exposed("/internal", HAPROXY_GROUP="internal"),
                           exposed("/sticky", HAPROXI_0_STICKY="true"),
                           exposed("/two-ports", HAPROXY_1_PORT="9090") | {"portDefinitions": [{"port": 0}, {"port": 0}]},
                           exposed("/rewritten"),
                           exposed("/errors") | {"cmd": f"{SERVE} --health-file missing"},
                           app("/taken", 1, labels={"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "8123"}, portDefinitions=[{"port": 0}]),
                           app("/taken-with-vip", 1, labels={"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "53"}),
                           app("/closed", 1, labels=INVALID_MODE | {"HAPROXY_0_PORT": "10050"}, portDefinitions=[{"port": 0}]),
                           app("/closed-with-vip", 1, labels=INVALID_MODE | {"HAPROXY_0_PORT": "10051"}),
                           app("/deaf", 1, cmd="exec sleep 1000", labels={"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "10052"},
                               portDefinitions=[{"port": 0}], healthChecks=[]),
                           app("/typo", 1, portDefinitions=[{"port": 0, "labels": {"VPI_0": "/typo:80"}}]),
                           app("/grab", 1, portDefinitions=[{"port": 0, "labels": {"VIP_0": "10.66.0.2:22"}}]),
                           app("/crashes", 1, cmd="exit 1", healthChecks=CHECKS, **QUICK_RELAUNCH),
                           killed_by("MESOS_HTTP", "/mesos-check", module_directory), killed_by("HTTP", "/marathon-check", module_directory)):
            deploy(cluster, definition)
        with cluster.http_client(2, 7, "http://10.66.0.1/health", *urls, host="errors.example.org"):
            yield cluster


def health(cluster, node, app_id):
    return next((row["health"] for row in cluster.get(node, "/v1/apps?nodes=all") if row["id"] == app_id), {"status": {}})


def wait_for_verdict(cluster, app_id, state, reason):
    def verdicts():
        statuses = [health(cluster, node, app_id)["status"] for node in cluster.nodes]
        statuses.append(cluster.get(2, f"/v1/diagnosis/app?app={app_id}").get("status", {}))
        return [(status.get("state"), status.get("reason")) for status in statuses]

    wait_until(lambda: set(verdicts()) == {(state, reason)}, detail=verdicts, interval=0.7)


@pytest.mark.parametrize("app_id, reason", [("/renamed", "vip_removed"), ("/allowlist", "label_invalid"), ("/taken", "route_rejected"),
                                            ("/closed", "label_invalid")])
def test_app_that_clients_cannot_reach_has_failed(cluster, app_id, reason):
    wait_for_verdict(cluster, app_id, "failed", reason)
    assert health(cluster, 1, app_id)["since_seconds"] >= 9
    assert [health(cluster, 1, other)["status"]["state"] for other in ("/web", "/internal")] == ["ok", "ok"]


@pytest.mark.parametrize("app_id, reason", [("/group", "no_edge_group"), ("/sticky", "label_misspelled"), ("/two-ports", "route_rejected"),
                                            ("/taken-with-vip", "route_rejected"), ("/typo", "label_misspelled"), ("/grab", "vip_rejected"),
                                            ("/closed-with-vip", "label_invalid")])
def test_mistake_that_may_cost_no_traffic_only_degrades_an_app(cluster, app_id, reason):
    wait_until(lambda: health(cluster, 1, app_id)["status"].get("reason") == reason, interval=0.7)
    assert health(cluster, 1, app_id)["status"]["state"] == "degraded"
    assert cluster.muster(1, "trace", app_id).returncode == PROBLEM


def test_tcp_site_fails_although_its_clients_leave_before_haproxy_gives_up(cluster):
    """As with MySQL or SMTP, the clients wait for a greeting."""
    with cluster.background(2, "bash", "-c", "while :; do timeout 2 cat </dev/tcp/10.66.0.1/10052 & sleep 0.5; done 2>/dev/null"):
        wait_until(lambda: health(cluster, 1, "/deaf")["status"].get("state") == "failed", interval=0.7)
    assert cluster.metric(1, 'muster_edge_connect_errors_total{app="/deaf",port="0"}') > 0


@pytest.mark.parametrize("app_id", ["/mesos-check", "/marathon-check"])
def test_kills_for_failed_health_checks_are_a_crash_loop(cluster, app_id):
    wait_for_verdict(cluster, app_id, "failed", "crash_loop")
    passing = wait_until(lambda: (record := health(cluster, 1, app_id))["usable"] and record, "the next task passes its check", interval=0.5)
    assert passing["status"]["state"] == "failed"
    assert "health checks" in health(cluster, 2, app_id)["status"]["cause"]


def test_api_shows_public_labels_and_hides_templates(cluster):
    port = {"port": 0, "labels": {"VIP_0": "/hook:80", "VIP_0_CANARY_PERCENT": "10"}}
    template = "http-request set-header X-Api-Key s3cret"
    deploy(cluster, exposed("/hook", HAPROXY_GROUP="internal", HAPROXY_0_PATH="/hook", HAPROXY_0_HTTP_FRONTEND_ACL_WITH_PATH=template) |
           {"portDefinitions": [port]})
    trace = wait_until(lambda: "canary percent" in (text := cluster.muster(1, "trace", "/hook").stdout) and text)
    assert "hook.marathon:80/tcp: 10" in trace and "HAPROXY_0_PATH: /hook" in trace and "ACL_WITH_PATH" in trace
    assert "s3cret" not in trace + json.dumps(cluster.get(1, "/v1/diagnosis/app?app=/hook"))


def test_deleted_app_says_so(cluster):
    wait_for_verdict(cluster, "/taken", "failed", "route_rejected")  # by then, all nodes have Marathon's instance counts
    cluster.dev("remove", "/deleted")
    wait_until(lambda: "was deleted" in health(cluster, 1, "/deleted")["status"].get("cause", ""), interval=1)
    assert health(cluster, 1, "/deleted")["status"]["state"] == "inactive"


def test_table_has_one_row_for_each_app_and_fits_a_terminal(cluster):
    wait_for_verdict(cluster, "/renamed", "failed", "vip_removed")
    done = cluster.muster(1, "apps")
    [row] = [line for line in done.stdout.splitlines() if "/renamed" in line]
    assert done.returncode == PROBLEM and "[vip_removed]" in row and "connections refused" in row
    reader, terminal = pty.openpty()
    subprocess.run(cluster.command(1, "muster", "apps"), stdout=terminal)
    os.write(terminal, b"END\n")
    with open(reader) as output, open(terminal):
        lines = [line.rstrip() for line in iter(output.readline, "END\n")]
    print("\n".join(lines))
    assert 70 < max(map(len, lines)) <= 80


@pytest.mark.timed
@pytest.mark.parametrize("name, reason, problem", [("crashes", "crash_loop", "vips_empty"), ("errors", "route_errors", "edge")])
def test_failure_ends_with_its_repair(cluster, name, reason, problem):
    wait_for_verdict(cluster, f"/{name}", "failed", reason)
    wait_until(lambda: name in cluster.problems(1).get(problem, ""), detail=lambda: cluster.problems(1))
    since = int(time.time())
    deploy(cluster, exposed(f"/{name}") | {"healthChecks": CHECKS})
    assert cluster.muster(2, "wait", f"/{name}", "--since", since).returncode == 0
    start = time.monotonic()
    assert cluster.get(2, f"/v1/diagnosis/app?app=/{name}")["status"]["state"] != "failed"
    wait_until(lambda: name not in cluster.problems(1).get(problem, "") and cluster.muster(2, "trace", f"/{name}").returncode == 0)
    check_duration("the status and the trace pass after `muster wait`", time.monotonic() - start, 5)


def test_trace_fails_if_only_haproxy_rejects_the_request(cluster):
    def trace():
        return cluster.muster(1, "trace", "http://rewritten.example.org/")

    rule = "http-request return status 404 if { hdr(host) -m beg rewritten }"
    cluster.sh(1, f"mkdir -p /run/muster-dev/edge.d; echo '{rule}' > /run/muster-dev/edge.d/http.cfg")
    wait_until(lambda: "every instance accepts" in trace().stdout, detail=trace, interval=1)
    assert trace().returncode == PROBLEM
    assert cluster.muster(1, "trace", "http://web.example.org/").returncode == 0


def test_records_accepts_an_app_id(cluster):
    def names(text):
        return {record["name"].rstrip(".") for record in cluster.muster_json(2, "records", text)[1]["records"]}

    assert {"web.marathon.mesos", "web.marathon.l4lb.thisdcos.directory"} <= names("/web")
    assert names("/web") == {name for name in names("web") if "shop" not in name and "admin" not in name}
    assert names("/shop/web") == names("shop")
    unknown = cluster.muster(2, "records", "/unknown")
    assert (unknown.returncode, unknown.stdout) == (0, "no records\n")


def use_service_port(cluster, app_id, port):
    """Keeps connecting, because a reload of HAProxy can lose the latest counts."""
    def is_counted():
        is_served = f"task {app_id[1:]}." in cluster.output(2, "curl", "-s", "-m", "2", f"http://10.66.0.1:{port}/")
        return is_served and cluster.metric(1, f'muster_edge_sessions_total{{app="{app_id}",port="0"}}')

    wait_until(is_counted, "the daemon has counted a client of the port")


def test_label_that_closes_a_service_port_in_use_fails_an_app_with_a_vip(cluster):
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "10053"}
    deploy(cluster, app("/in-use", 1, labels=labels))
    use_service_port(cluster, "/in-use", 10053)
    deploy(cluster, app("/in-use", 1, labels=labels | INVALID_MODE))
    wait_for_verdict(cluster, "/in-use", "failed", "label_invalid")


def test_label_that_closes_a_service_port_in_use_fails_the_app_that_takes_it_over(cluster):
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": "10054"}
    deploy(cluster, app("/db-v1", 1, labels=labels))
    use_service_port(cluster, "/db-v1", 10054)
    deploy(cluster, app("/db-v2", 1, labels=labels | INVALID_MODE))
    wait_until(lambda: "db-v2." in cluster.muster(2, "tasks").stdout, "the new app has a task")
    wait_for_verdict(cluster, "/db-v2", "failed", "label_invalid")
    cluster.run(1, "curl", "-sf", "-X", "DELETE", f"{APPS_URL}/db-v1", check=True)
    wait_until(lambda: not cluster.output(2, "curl", "-s", "-m", "2", "http://10.66.0.1:10054/"), "the port is closed")
    wait_for_verdict(cluster, "/db-v2", "failed", "label_invalid")
