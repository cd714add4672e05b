"""The ingress on a cluster: a real HAProxy that muster updates while apps and instances change.

Node 1 is the only node on which HAProxy runs. Node 3 acts as the external client.
"""

import contextlib
import json
import os
import signal
import subprocess
import sys
import time

import pytest

from testkit import LIMIT, MUSTER, has_step, line_mentions, mentions, metric_value, require_ipv6, require_programs, run, wait_until
from testkit.cluster import Cluster
from testkit.haproxy import EDGE_CONFIG, FILES, SOCKETS, haproxy
from testkit.ingress import ingress_labels
from testkit.web import Handler, Server

HOST, SILENT_HOST, EDGE = "www.example.org", "silent.example.org", "10.66.0.1"
ADDITIONS = "/run/muster-dev/edge.d"
CONFIG = EDGE_CONFIG + f'address = ["0.0.0.0", "::"]\nadditions = "{ADDITIONS}"\n'
SUCCESS, FAILURE, PROBLEM = 0, 1, 3

# Sends requests until its standard input closes, on new connections and on a persistent one. Prints the results as JSON.
LOAD_CLIENT = """
import http.client, json, sys, threading, time
stop, counts, failures = threading.Event(), [0, 0], []
def send_requests(persistent):
    connection = http.client.HTTPConnection(sys.argv[1], 80, timeout=20)
    while not stop.is_set() or sum(counts) <= 100:
        counts[persistent] += 1
        try:
            connection.request("GET", "/", headers={"Host": sys.argv[2]})
            response = connection.getresponse()
            response.read()
            if response.status != 200:
                failures.append([time.time(), persistent, response.status, dict(response.headers)])
        except Exception as error:
            failures.append([time.time(), persistent, repr(error)])
            connection.close()
        if not persistent:
            connection.close()
        time.sleep(0.003)
threads = [threading.Thread(target=send_requests, args=(persistent,)) for persistent in (0, 1)]
for thread in threads: thread.start()
sys.stdin.read()
stop.set()
for thread in threads: thread.join()
print(json.dumps({"requests": sum(counts), "failures": failures[:5]}))
"""
# Appends the method of each request to a file, and closes the connection without a response.
SILENT_SERVER = """
import socketserver, sys
class Silent(socketserver.StreamRequestHandler):
    def handle(self):
        words = self.rfile.readline().split()[:2]
        if words[-1:] == [b"/health"]:
            self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n")
        elif words:
            with open(sys.argv[2], "ab") as log:
                log.write(words[0] + b"\\n")
socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Silent).serve_forever()
"""

require_programs("haproxy")
require_ipv6()


def ingress_app(app_id, instances, service_port, **labels):
    """Returns an app with a health check that Marathon runs itself, so that Mesos does not know its result."""
    return {"id": app_id, "cmd": "exec muster-dev serve --http $PORT0", "instances": instances, "labels": ingress_labels(**labels),
            "portDefinitions": [{"port": service_port}],
            "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20}]}


class IngressCluster(Cluster):
    """A cluster with three instances of /web and any further apps."""

    def __init__(self, *apps):
        super().__init__([*apps, ingress_app("/web", 3, 10001, VHOST=HOST)], options=["--marathon"], config=CONFIG)

    def curl(self, target, *options, node=3):
        """Returns the response body. `target` is the part of the URL after the edge node's address."""
        return self.output(node, "curl", "-s", "-m", "20", *options, f"http://{EDGE}{target}")

    def status(self, host=HOST, *options, target="/", node=3):
        """Returns the HTTP status, or 0 if there is no response."""
        return int(self.curl(target, "-H", f"Host: {host}", "-o", "/dev/null", "-w", "%{http_code}", *options, node=node))

    def wait_for_instances(self, count):
        wait_until(lambda: self.responding_instances() == count, f"{count} instances respond")

    def responding_instances(self):
        responses = self.curl("/?[1-40]", "-H", f"Host: {HOST}", "-H", "Connection: close")
        return len({line for line in responses.splitlines() if line.startswith("task ")})

    def reloads(self):
        """Returns the number of reloads, or None without ingress metrics. The counter has no series before the first reload."""
        metrics = self.scrape(1)
        if metric_value(metrics, "muster_edge_up") is None:
            return None
        return sum(float(line.split()[-1]) for line in metrics.splitlines() if line.startswith("muster_edge_reloads_total{"))

    def haproxy_state(self):
        return self.get(1, "/v1/edge").get("haproxy", {})

    def app_state(self, app_id):
        return next((one for one in self.get(1, "/v1/edge").get("apps", []) if one["app"] == app_id), {})

    def health(self, client_node):
        """Returns the HTTP status and the body from the edge node's health port."""
        text = self.curl(":9090/_haproxy_health_check", "-w", "%{http_code}", node=client_node)
        return int(text[-3:]), text[:-3]


@contextlib.contextmanager
def serving_cluster(*apps):
    with IngressCluster(*apps) as cluster, haproxy(cluster) as cluster.haproxy_process:
        cluster.wait_for_instances(3)
        wait_until(lambda: cluster.haproxy_state().get("answers"), "the daemon connects to HAProxy")
        yield cluster


@pytest.fixture(scope="module")
def deliveries(module_directory):
    """The file in which the instances of /silent record their requests."""
    return module_directory / "deliveries"


@pytest.fixture(scope="module")
def cluster(module_directory, deliveries):
    """A cluster for the cases that neither change /web nor reload HAProxy."""
    script = module_directory / "silent.py"
    script.write_text(SILENT_SERVER)
    silent = ingress_app("/silent", 0, 10005, VHOST=SILENT_HOST) | {"cmd": f"exec {sys.executable} {script} $PORT0 {deliveries}"}
    with serving_cluster(silent) as cluster:
        yield cluster


# Routing

def test_unknown_host_is_rejected(cluster):
    assert cluster.status() == 200
    assert cluster.status("other.example.org") == 503


def test_service_port_routes_to_the_app(cluster):
    assert "task" in cluster.curl(":10001/")


def test_app_id_header_routes_to_the_app(cluster):
    assert "task" in cluster.curl(":9091/", "-H", "X-Marathon-App-Id: /web")
    assert cluster.status("other.example.org", "-H", "X-Marathon-App-Id: /we", target=":9091/") == 503


@pytest.mark.parametrize("port", [80, 10001, 9091])
def test_ports_are_open_on_ipv6(cluster, port):
    assert "task" in cluster.output(1, "curl", "-sg", "-m", "20", "-H", f"Host: {HOST}", "-H", "X-Marathon-App-Id: /web", f"http://[::1]:{port}/")


@pytest.mark.parametrize("name", ["edge.mesos", "marathon-lb.marathon.mesos"])
def test_dns_name_resolves_to_the_edge_node(cluster, name):
    wait_until(lambda: EDGE in cluster.muster(2, "resolve", name).stdout, f"{name} resolves")


# Status

def test_health_port_reports_success_to_an_external_load_balancer(cluster):
    wait_until(lambda: cluster.health(2)[0] == 200, "the health check passes")


def test_statistics_use_the_names_of_marathon_lb(cluster):
    rows = cluster.curl(":9090/haproxy?stats;csv", node=2)
    assert "\nweb_10001,BACKEND," in rows and "\nweb_10001,10_66_0_" in rows


def test_edge_command_shows_the_app(cluster):
    assert line_mentions(cluster.muster(1, "edge").stdout, HOST, "/web", 3)
    assert [one["state"] for one in cluster.app_state("/web")["instances"]] == ["in"] * 3


def test_status_page_has_an_ingress_section(cluster):
    assert cluster.get(1, "/v1/status")["edge"]
    assert "showEdge" in cluster.output(1, "curl", "-s", "localhost:61421/page/edge.js")


def test_unresponsive_haproxy_is_reported_until_it_responds(cluster):
    worker = cluster.haproxy_state()["pid"]
    cluster.run(1, "kill", "-STOP", worker, check=True)
    try:
        wait_until(lambda: cluster.has_problem(1, "edge", SOCKETS), "`muster status` shows HAProxy's socket")
    finally:
        cluster.run(1, "kill", "-CONT", worker)
    wait_until(lambda: cluster.haproxy_state().get("answers") and SOCKETS not in cluster.problems(1).get("edge", ""), "the problem is cleared")
    assert cluster.haproxy_process.poll() is None


# muster trace

def test_trace_follows_a_url_through_haproxy_to_each_instance(cluster):
    status, trace = cluster.muster_json(1, "trace", f"http://{HOST.upper()}/x?y")
    assert status == SUCCESS and has_step(trace, "rule", True, HOST, "HAPROXY_0_VHOST", "/web"), trace
    assert [has_step(trace, "instance", True, one["endpoint"], 200) for one in cluster.app_state("/web")["instances"]] == [True] * 3, trace
    assert has_step(trace, "answer", True, 200), trace


def test_trace_follows_a_service_port(cluster):
    status, trace = cluster.muster_json(1, "trace", f"http://{HOST}:10001/")
    assert status == SUCCESS and has_step(trace, "rule", True, 10001, "/web"), trace


def test_trace_reports_a_missing_certificate(cluster):
    status, trace = cluster.muster_json(1, "trace", f"https://{HOST}/")
    assert status == PROBLEM and has_step(trace, "tls", False, HOST), trace


def test_trace_suggests_a_similar_host_name(cluster):
    done = cluster.muster(1, "trace", "http://ww.example.org/")
    assert done.returncode == FAILURE and mentions(done.stderr, HOST), done


def test_trace_reports_that_haproxy_is_not_running(cluster):
    status, trace = cluster.muster_json(2, "trace", f"http://{HOST}/")
    assert status == PROBLEM and has_step(trace, "haproxy", False), trace


def trace_on_other_node(nodes):
    """Runs `muster trace` against a stub daemon that is not an edge node and knows these nodes."""
    class StubDaemon(Handler):
        def do_GET(self):
            self.respond(200 if self.path == "/v1/nodes" else 404, {"nodes": nodes})

    with Server(("127.0.0.1", 0), StubDaemon) as server:
        return run(MUSTER, "trace", f"http://{HOST}/", "--address", f"127.0.0.1:{server.server_port}")


def test_trace_on_another_node_lists_the_edge_nodes():
    done = trace_on_other_node([{"endpoints": ["10.0.0.7:61420"], "edge": True}, {"endpoints": ["10.0.0.8:61420"], "edge": False}])
    assert done.returncode == FAILURE and "10.0.0.7" in done.stderr and "10.0.0.8" not in done.stderr, done


def test_trace_without_edge_nodes_points_to_the_configuration():
    done = trace_on_other_node([])
    assert done.returncode == FAILURE and "[edge]" in done.stderr, done


# Changes

@contextlib.contextmanager
def load_without_failures(cluster):
    with cluster.background(3, sys.executable, "-c", LOAD_CLIENT, EDGE, HOST, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        yield
        result = json.loads(client.communicate(timeout=LIMIT)[0])
    assert result["requests"] > 100 and result["failures"] == [], result


def test_scaling_and_daemon_restarts_need_no_reload_and_fail_no_request():
    with serving_cluster() as cluster:
        worker = cluster.haproxy_state()["pid"]
        assert worker > 0 and cluster.reloads() == 0
        with load_without_failures(cluster):
            for count in (6, 4):
                cluster.dev("scale", "/web", count)
                cluster.wait_for_instances(count)

            with cluster.daemon_killed(1):
                assert cluster.responding_instances() == 4
            wait_until(lambda: cluster.haproxy_state().get("answers") and len(cluster.app_state("/web").get("instances", [])) == 4,
                       "the daemon is back")
            time.sleep(3)  # the period in which the daemon must stay idle
            assert cluster.metric(1, "muster_edge_commands_total") == 0

            with cluster.daemon_killed(1):
                for count in (2, 5):
                    cluster.dev("scale", "/web", count)
                    wait_until(lambda: cluster.task_states("/web") == ["RUNNING"] * count, f"{count} instances run")
            cluster.wait_for_instances(5)
        wait_until(lambda: cluster.metric(1, "muster_edge_commands_total"), "the commands are counted")
        assert cluster.reloads() == 0 and cluster.haproxy_state()["pid"] == worker


def test_new_app_needs_no_reload_and_only_its_get_requests_are_repeated(cluster, deliveries):
    cluster.dev("scale", "/silent", 2)
    wait_until(lambda: cluster.status(SILENT_HOST, "-d", "x=1") == 502, "the new app gets requests")
    assert cluster.reloads() == 0
    deliveries.unlink()
    assert (cluster.status(SILENT_HOST), cluster.status(SILENT_HOST, "-d", "x=1")) == (0, 502)
    assert deliveries.read_text().split() == ["GET", "GET", "POST"]


def test_haproxy_starts_without_an_occupied_port_and_opens_it_later():
    with IngressCluster() as cluster:
        def binds_port_80():
            return "bind 0.0.0.0:80\n" in cluster.output(1, "cat", f"{FILES}/haproxy.cfg")

        with haproxy(cluster):
            cluster.wait_for_instances(3)
        assert binds_port_80()
        with cluster.background(1, sys.executable, "-m", "http.server", 80, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as other:
            wait_until(lambda: not binds_port_80(), "the configuration omits the occupied port")
            with haproxy(cluster):
                wait_until(lambda: "task " in cluster.curl(":10001/"), "the service port works")
                wait_until(lambda: cluster.has_problem(1, "edge", 80), "`muster status` shows the port")
                status, body = cluster.health(1)
                assert status == 503 and mentions(body, 80), body

                os.killpg(other.pid, signal.SIGTERM)
                wait_until(lambda: cluster.status() == 200 and cluster.health(1)[0] == 200, "the port is opened")


class TestReloads:
    """Changes that need a reload: apps with their own section in HAProxy's configuration, and files in edge.d."""

    APPS = [
        ingress_app("/auth", 0, 10002, VHOST="auth.example.org",
                    AUTH="Shop:joe:$5$saltsalt$0IyaXrmV7.sGNS6tirgqHLqX/G.FBvgkYA.lpPdS5sA"),  # the password is "secret"
        ingress_app("/near", 0, 10003, VHOST="near.example.org", BACKEND_NETWORK_ALLOWED_ACL="10.66.0.3/32 192.0.2.0/24"),
        # muster accepts this timeout, but HAProxy rejects it as too long.
        ingress_app("/long", 0, 10004, VHOST="long.example.org", BACKEND_HEAD="backend {backend}\n  timeout server 999999999d\n"),
    ]

    @pytest.fixture(scope="class")
    def cluster(self):
        with serving_cluster(*self.APPS) as cluster:
            for app in self.APPS:
                cluster.dev("scale", app["id"], 1)
            wait_until(lambda: cluster.app_state("/long").get("left_out"), "the app that HAProxy rejects is excluded")
            wait_until(lambda: cluster.status("near.example.org") == 200 and cluster.status("auth.example.org", "-u", "joe:secret") == 200
                       and not cluster.haproxy_state()["wants_reload"], "the other apps are served")
            yield cluster

    def test_rejected_app_is_reported_with_the_reason(self, cluster):
        assert line_mentions(cluster.muster(1, "edge").stdout, "/long", cluster.app_state("/long")["left_out"])
        wait_until(lambda: cluster.has_problem(1, "edge", "/long"), "`muster status` shows the app")

    def test_basic_authentication_requires_the_password(self, cluster):
        assert cluster.status("auth.example.org") == 401
        assert cluster.status("auth.example.org", "-u", "joe:Secret") == 401
        assert cluster.status("auth.example.org", "-u", "joe:secret") == 200

    def test_only_allowed_networks_are_served(self, cluster):
        assert cluster.status("near.example.org") == 200
        assert cluster.status("near.example.org", node=2) == 403

    def test_other_apps_are_still_served(self, cluster):
        assert cluster.status() == 200

    def test_files_in_edge_d_apply_after_one_reload_and_invalid_ones_are_reported(self, cluster):
        before = cluster.reloads()
        cluster.run(1, "sh", "-ec", f"mkdir -p {ADDITIONS}; cd {ADDITIONS}; echo nonsense >bad.cfg; "
                    "printf 'use_backend old if { path /mine }\\r\\n' >http.cfg; "
                    "printf 'backend old\\n  http-request return status 200 content-type text/plain string mine\\n' >old.cfg", check=True)
        wait_until(lambda: cluster.curl("/mine", "-H", f"Host: {HOST}") == "mine", "the operator's rule applies")
        wait_until(lambda: cluster.reloads() == before + 1, "one reload is counted")
        assert "bad.cfg" in cluster.muster(1, "edge").stdout
        assert "bad.cfg" in json.dumps(cluster.get(1, "/v1/edge")["problems"])
        _, trace = cluster.muster_json(1, "trace", f"http://{HOST}/")
        assert has_step(trace, "edge.d", None, "http.cfg"), trace
