"""Blocking queries, the commands for deployment scripts, and the unmodified programs of examples/."""

import contextlib
import json
import os
import re
import select
import subprocess
import sys
import time

import pytest

from testkit import BUILD, LIMIT, MUSTER, SOURCE, check_duration, mentions, wait_until
from testkit.cluster import WEB_APP, Cluster

EXAMPLES = SOURCE / "examples"
SUCCESS, FAILURE, PROBLEM = 0, 1, 3
# The VIP label is on the app instead of a port, so this app has no VIP.
TWO_PORT_APP = {"id": "/shop/pair", "cmd": "exec muster-dev serve --http $PORT0 --http $PORT1", "instances": 2,
                "portDefinitions": [{"port": 0}, {"port": 0}], "labels": {"VIP_0": "/pair:80"}}
MARATHON_URL, CLOSED_URL = "http://127.0.0.1:18080", "http://127.0.0.1:1"
# Appends the path and the body of each PUT request to the file in its argument.
MARATHON = """
import http.server, sys
class Marathon(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        print(self.path, body, file=open(sys.argv[1], "a"), flush=True)
        self.send_response(200)
        self.end_headers()
server = http.server.HTTPServer(("127.0.0.1", 18080), Marathon)
print("listening", flush=True)
server.serve_forever()
"""
IDLE_CLIENT = """
import socket, sys, time
connections = [socket.create_connection((sys.argv[1], int(sys.argv[2]))) for _ in range(int(sys.argv[3]))]
print("open", flush=True)
time.sleep(600)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster([TWO_PORT_APP, WEB_APP]) as cluster:
        wait_until(lambda: "muster-age" in fetch(cluster, "/v1/vips")[1], "the age of the state is known")
        yield cluster


@pytest.fixture
def marathon_requests(cluster, directory):
    """Runs a stub Marathon on node 1. Returns the file that records its requests."""
    path = directory / "requests"
    path.touch()
    with start(cluster, 1, sys.executable, "-c", MARATHON, path) as server:
        assert first_line(server) == "listening\n"
        yield path


def expect(cluster, arguments, status, *patterns):
    """Runs muster on node 1, checks its exit status and output, and returns the output."""
    done = cluster.muster(1, *arguments)
    output = done.stdout + done.stderr
    assert done.returncode == status, output
    for pattern in patterns:
        assert re.search(pattern, output), output
    return output


def expect_timeout(cluster, arguments, status, *patterns):
    """Like expect(), for a `muster wait` that must time out. On a busy machine, its short timeout can precede the first response."""
    def reports_the_cause():
        done = cluster.muster(1, *arguments)
        assert done.returncode != SUCCESS, done
        return done.returncode == status and all(re.search(pattern, done.stdout + done.stderr) for pattern in patterns)

    wait_until(reports_the_cause, "the command reports why it timed out", detail=lambda: cluster.muster(1, *arguments), interval=0.1)


def start(cluster, node, *command, **variables):
    return cluster.background(node, "env", *(f"{name}={value}" for name, value in variables.items()), *command,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def first_line(process):
    """Returns the first line that a process prints, or "" if it prints nothing in time."""
    return process.stdout.readline() if select.select([process.stdout], [], [], LIMIT)[0] else ""


@contextlib.contextmanager
def open_connections(cluster, host, port, count):
    """Keeps connections from node 2 open while the block runs."""
    with start(cluster, 2, sys.executable, "-c", IDLE_CLIENT, host, port, count) as client:
        assert first_line(client) == "open\n"
        yield


def fetch(cluster, path, *options):
    """Returns the status, the headers in lower case, and the body of a response from node 1."""
    head, _, body = cluster.output(1, "curl", "-si", "-m", "60", *options, f"http://localhost:61421{path}").partition("\n\n")
    status_line, *header_lines = head.split("\n")
    return int(status_line.split()[1]) if head else 0, dict(line.lower().split(": ", 1) for line in header_lines if ": " in line), body


class TestBlockingQueries:
    @pytest.mark.parametrize("path", ["/v1/vips", "/v1/tasks", "/v1/nodes", "/v1/changes", "/v1/networks", "/v1/records",
                                      "/v1/hosts/web.marathon.mesos", "/v1/enumerate"])
    def test_list_has_index_start_and_age_headers(self, cluster, path):
        status, headers, _ = fetch(cluster, path)
        assert status == 200 and "date" in headers
        for name in ("muster-index", "muster-start", "muster-age"):
            assert headers[name].isdigit()

    @pytest.mark.timed
    def test_query_times_out_with_the_same_index(self, cluster):
        cluster.scale_web(3)
        index = fetch(cluster, "/v1/tasks?app=web")[1]["muster-index"]
        began = time.monotonic()
        headers = fetch(cluster, f"/v1/tasks?app=web&index={index}&wait=2s")[1]
        seconds = time.monotonic() - began
        assert seconds >= 2 and headers["muster-index"] == index
        check_duration("the request returns soon after its wait time", seconds, 10)

    def test_change_ends_the_query_with_a_higher_index(self, cluster):
        cluster.scale_web(3)
        index = int(fetch(cluster, "/v1/tasks?app=web")[1]["muster-index"])
        with start(cluster, 1, "curl", "-si", "-m", "60", f"http://localhost:61421/v1/tasks?app=web&index={index}&wait=50s") as query:
            time.sleep(1)  # the query must block for this long
            assert query.poll() is None
            cluster.dev("scale", "/web", 2)
            response = query.communicate(timeout=70)[0]
        assert int(re.search(r"(?i)muster-index: (\d+)", response)[1]) > index
        wait_until(lambda: len(cluster.get(1, "/v1/vips?vip=web.marathon:80")[0]["backend"]) == 2, "the VIP has two backends")

    @pytest.mark.parametrize("query, parameter", [("index=soon", "index"), ("index=1&wait=soon", "wait")])
    def test_invalid_parameter_is_named(self, cluster, query, parameter):
        status, _, body = fetch(cluster, f"/v1/vips?{query}")
        assert status == 400 and mentions(body, parameter)

    def test_error_is_json_if_the_client_accepts_it(self, cluster):
        status, _, body = fetch(cluster, "/v1/vips?index=soon", "-H", "Accept: application/json")
        assert status == 400 and mentions(json.loads(body)["error"], "index")


class TestWait:
    @pytest.fixture(autouse=True)
    def two_tasks(self, cluster):
        cluster.scale_web(2)

    def test_succeeds_when_all_nodes_have_the_deployment(self, cluster):
        expect(cluster, ["wait", "web", "--time", "60s"], SUCCESS, r"\bweb\b.*\b2\b.*\b3\b")

    def test_fails_for_an_unknown_app(self, cluster):
        expect_timeout(cluster, ["wait", "nope", "--time", "1s"], FAILURE, "nope")

    def test_reports_missing_instances(self, cluster):
        expect_timeout(cluster, ["wait", "web", "--instances", "5", "--time", "1s"], PROBLEM, r"\bweb\b", r"\b2\b", r"\b5\b")

    def test_tasks_that_started_before_since_do_not_count(self, cluster):
        def status_and_result():
            status, result = cluster.muster_json(1, "wait", "web", "--since", int(time.time()) + 3, "--time", "1s")
            return "tasks" in result and (status, result)  # absent if the timeout preceded the first response

        status, result = wait_until(status_and_result, "the daemon responds in time")
        assert status == PROBLEM and not result["arrived"] and result["tasks"] == 2 and result["why"], result

    def test_names_a_node_whose_daemon_is_down(self, cluster):
        with cluster.daemon_killed(3):
            wait_until(lambda: any(node["status"] == "daemon_down" for node in cluster.get(1, "/v1/nodes").get("nodes", [])))
            expect_timeout(cluster, ["wait", "web", "--time", "2s"], PROBLEM, r"10\.66\.0\.3\b")
        expect(cluster, ["wait", "web", "--time", "60s"], SUCCESS, r"\bweb\b.*\b2\b.*\b3\b")


class TestDrained:
    def test_waits_until_the_last_connection_closes(self, cluster):
        cluster.scale_web(2)
        task = cluster.get(1, "/v1/tasks?app=web")[0]
        with contextlib.ExitStack() as connection:
            connection.enter_context(open_connections(cluster, *task["ports"][0]["endpoints"][0].rsplit(":", 1), count=1))
            wait_until(lambda: all({"open": 1, "complete": True}.items() <= cluster.get(node, "/v1/connections?app=web").items()
                                   for node in cluster.nodes), "every node counts the connection")
            # On a busy machine, the command can time out before the first response, and then names no node.
            wait_until(lambda: mentions(expect(cluster, ["drained", task["id"], "--time", "2s"], PROBLEM), "10.66.0.2"),
                       "`muster drained` names the node that has the connection")
            with start(cluster, 1, MUSTER, "drained", task["id"], "--time", "60s") as command:
                time.sleep(1)  # the command must block for this long
                assert command.poll() is None
                connection.close()
                output = command.communicate(timeout=70)[0]
        assert command.returncode == SUCCESS, output

    def test_fails_for_an_unknown_task(self, cluster):
        expect(cluster, ["drained", "web.no-such-task"], FAILURE, "web.no-such-task")


@pytest.mark.parametrize("name", ["/shop/pair", "pair.shop"])
def test_vip_command_explains_that_an_app_has_no_vip_label(cluster, name):
    unknown_name_error = expect(cluster, ["vip", "zzz"], FAILURE, "zzz")
    assert expect(cluster, ["vip", name], FAILURE, "/shop/pair", "label") != unknown_name_error.replace("zzz", name)


class TestConnectivity:
    def test_summary_has_the_node_count_and_the_vip(self, cluster):
        wait_until(lambda: cluster.muster_json(1, "connectivity")[0] == SUCCESS, "all paths work")
        expect(cluster, ["connectivity"], SUCCESS, r"\b3\b", r"web\.marathon:80")

    def test_blocked_path_is_shown_with_the_port_to_open(self, cluster):
        def failed_paths():
            return [(one["from"], one["to"], one["what"]) for one in cluster.muster_json(1, "connectivity")[1].get("failed", [])]

        cluster.run(2, "nft", "add table ip fault; add chain ip fault in { type filter hook input priority -300; }; "
                              "add rule ip fault in ip saddr 10.66.0.1 tcp dport 61420 drop", check=True)
        try:
            wait_until(lambda: failed_paths() == [("10.66.0.1", "10.66.0.2:61420", "tcp")], detail=failed_paths)
            expect(cluster, ["connectivity"], PROBLEM, r"10\.66\.0\.1 +10\.66\.0\.2:61420 +tcp +\S.*61420")
        finally:
            cluster.run(2, "nft", "delete table ip fault")


class TestDebugReport:
    def test_has_status_metrics_and_log_but_no_secrets(self, cluster, directory):
        # The secrets are strings that the daemon's responses contain, as if it had leaked them.
        wait_until(lambda: len(cluster.get(1, "/v1/tasks?app=shop/pair")) == 2, "the app has two tasks")
        first, second = cluster.get(1, "/v1/tasks?app=shop/pair")
        secrets = {"password": first["id"], "token": second["id"], "key": first["framework_id"]}
        expect(cluster, ["debug", "--output", "-"], SUCCESS, *map(re.escape, secrets.values()))

        files = {**secrets, "muster.toml": """
mesos.masters = "zk://reader:zk-s3cret@10.66.0.1:2181/mesos"
mesos.https = false
mesos.username = "muster"
mesos.password_file = "password"
marathon.urls = "http://10.66.0.1:8080"
marathon.token_file = "token"
gossip.key_file = "key"
"""}
        for name, text in files.items():
            (directory / name).write_text(text + "\n")
            (directory / name).chmod(0o600)
        report = expect(cluster, ["debug", "--config", directory / "muster.toml", "--output", "-"], SUCCESS,
                        "==== status ====", "muster_lb_vips", "web.marathon", "==== log ====",
                        r"masters = .zk://.*10\.66\.0\.1:2181/mesos", "password_file")
        assert [secret for secret in [*secrets.values(), "zk-s3cret"] if secret in report] == []

    def test_file_is_private_and_never_overwritten(self, cluster, directory):
        path = directory / "report.txt"
        expect(cluster, ["debug", "--output", path], SUCCESS, re.escape(str(path)))
        assert path.stat().st_mode & 0o777 == 0o600
        expect(cluster, ["debug", "--output", path], FAILURE, re.escape(str(path)), "exists")


class TestExamples:
    @staticmethod
    def autoscale_decision(cluster, node, *arguments):
        """Returns the numbers in the first line of examples/autoscale: connections, instances and desired instances."""
        with start(cluster, node, EXAMPLES / "autoscale", *arguments, PAUSE=1, MARATHON=CLOSED_URL) as scaler:
            return [int(number) for number in re.findall(r"\d+", first_line(scaler))]

    def test_nginx_upstream_follows_the_backends(self, cluster, directory):
        def count(path, text):
            return path.read_text().count(text) if path.exists() else 0

        config, reloads = directory / "web.conf", directory / "reloads"
        cluster.scale_web(2)
        with start(cluster, 1, EXAMPLES / "nginx-upstream", "web.marathon:80", config, RELOAD=f"echo reload >>{reloads}"):
            wait_until(lambda: count(config, "server 10.66.0.") == 2, "the file has two backends")
            cluster.dev("scale", "/web", 3)
            wait_until(lambda: count(config, "server 10.66.0.") == 3, "the file has three backends")
            wait_until(lambda: count(reloads, "reload") >= 2, "nginx is reloaded")
            assert count(reloads, "reload") <= 8

    def test_autoscale_counts_the_connections_of_all_nodes(self, cluster, marathon_requests):
        cluster.scale_web(3)
        with open_connections(cluster, "web.marathon.l4lb.thisdcos.directory", 80, count=8):
            wait_until(lambda: cluster.get(3, "/v1/connections?app=web").get("open") == 8, "node 3 counts the connections")
            assert self.autoscale_decision(cluster, 3, "web", 2, 1, 10) == [8, 3, 4]
            with start(cluster, 1, EXAMPLES / "autoscale", "web", 2, 1, 10, PAUSE=1, MARATHON=MARATHON_URL):
                wait_until(lambda: '/v2/apps/web {"instances": 4}' in marathon_requests.read_text(), "Marathon receives the new count")

    def test_autoscale_counts_an_instance_with_two_ports_once(self, cluster):
        assert self.autoscale_decision(cluster, 1, "shop/pair", 2, 3, 10) == [0, 2, 3]

    def test_deploy_waits_until_all_nodes_have_the_new_tasks(self, cluster, directory, marathon_requests):
        cluster.scale_web(3)
        definition = directory / "app.json"
        definition.write_text('{"cmd": "new"}')
        time.sleep(3)  # the existing tasks must be clearly older than the deployment
        with start(cluster, 1, EXAMPLES / "deploy", "web", definition, MARATHON=MARATHON_URL, TIME="90s",
                   PATH=f"{BUILD}:{os.environ['PATH']}") as deploy:
            wait_until(lambda: '{"cmd": "new"}' in marathon_requests.read_text(), "Marathon receives the definition")
            time.sleep(1)  # the script must block while the old tasks run
            assert deploy.poll() is None
            cluster.dev("scale", "/web", 0)  # replaces the tasks, as Marathon would
            wait_until(lambda: cluster.get(1, "/v1/tasks?app=web") == [], "the old tasks are gone")
            cluster.dev("scale", "/web", 2)
            output = deploy.communicate(timeout=120)[0]
        assert deploy.returncode == SUCCESS and mentions(output, "web", 2, 3), output
