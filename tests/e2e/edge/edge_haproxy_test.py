"""The ingress's HAProxy process: repeated requests, its buffers, its file descriptor limit, and an upgrade of muster while it runs."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import socket
import struct
import threading
import time

import pytest

from testkit import MUSTER, ingress, wait_until, web
from testkit.ingress import EdgeNode, app_task
from testkit.skips import require_release

BACKEND_FILES = 256


def get(app):
    """Returns the status, and the number of the task that responded."""
    return ingress.request(f"{app}.test")


class Instance(ingress.Instance):
    """Responds with its task's number. /close/N and /reset/N end the connection instead, for the first N deliveries."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.path != "/":
            self.server.deliveries += 1
            _, failure, count = self.path.split("/")
            if self.server.deliveries <= int(count):
                time.sleep(self.server.delay)
                self.close_connection = True
                if failure == "reset":
                    self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    os.close(self.connection.detach())
                return
        super().do_GET()

    do_POST = do_GET


class Node(EdgeNode):
    def serve(self, tasks, muster=MUSTER):
        """Starts all processes. Only tasks 0 to 99 accept connections."""
        self.instances = self.stream(tasks, Instance)
        self.start(muster)
        self.daemon.wait_until(lambda: self.haproxy_state().get("answers"), "the daemon connects to HAProxy")

    def process_info(self, name):
        """Returns a number from HAProxy's `show info`."""
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(self.directory / "stats.sock"))
            client.sendall(b"show info\n")
            with client.makefile() as response:
                return next(int(line.split()[1]) for line in response if line.startswith(f"{name}:"))


@pytest.fixture
def node():
    with Node() as node:
        yield node


def send(node, method, path, reuse):
    """Returns the status, or None for a closed connection, and the number of deliveries to instances."""
    node.instances.deliveries = 0
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", timeout=20)) as client:
        for _ in range(8 if reuse else 0):  # leaves an idle connection to each instance
            client.request("GET", "/", headers={"Host": "web.test"})
            client.getresponse().read()
        client.request(method, path, headers={"Host": "web.test"})
        try:
            status = client.getresponse().status
        except ConnectionError:
            status = None
    return status, node.instances.deliveries


@pytest.mark.parametrize("labels", [{}, {"BACKEND_HEAD": "backend {backend}\n  timeout server 1m\n"}], ids=["pooled", "dedicated"])
def test_only_a_get_is_repeated_and_only_once(node, labels):
    # Four instances respond, and three refuse connections.
    node.serve([app_task("web", number, **labels) for number in (0, 1, 2, 3, 100, 101, 102)])
    for node.instances.delay in (0, 0.05):
        for failure in ("close", "reset"):
            for reuse in (False, True):
                assert send(node, "GET", f"/{failure}/1", reuse) == (200, 2)
                assert send(node, "GET", f"/{failure}/99", reuse) == (None, 2)
                assert send(node, "POST", f"/{failure}/1", reuse) in ((502, 1), (None, 1))


def test_an_app_that_responds_to_no_get_fails(node):
    def route():
        return node.state()["apps"][0]

    def fails():
        for _ in range(10):
            assert send(node, "GET", "/close/99", False) == (None, 2)
        return route()["status"]["reason"] == "route_errors"

    node.serve([app_task("web", 0), app_task("web", 1)])
    node.instances.delay = 0
    assert send(node, "GET", "/close/1", False) == (200, 2)
    wait_until(lambda: route()["responses"].get("2xx"), "the repeated request is counted", detail=route)
    assert not route()["responses"].get("5xx")
    wait_until(fails, "the route fails", detail=route)


def test_documented_option_repeats_a_get_that_times_out(node):
    line = "retry-on conn-failure empty-response response-timeout"
    assert line in (pathlib.Path(__file__).parents[3] / "docs/guides/edge.md").read_text()
    (node.additions / "defaults.cfg").write_text(f"{line}\ntimeout server 2s\n")
    node.serve([app_task("web", number) for number in range(3)])
    node.instances.delay = 8
    assert send(node, "GET", "/close/1", False) == (200, 2)
    assert send(node, "POST", "/close/1", False) == (504, 1)
    assert send(node, "GET", "/close/99", False) == (None, 2)
    assert not node.reported()


class LargePage(ingress.Instance):
    """Responds to a POST request with 50 kB, and with the length of the request header X-Added."""

    def do_GET(self):
        self.respond(200)

    def do_POST(self):
        self.read_body()
        self.respond(200, "x" * 50_000, {"X-Added-Length": str(len(self.headers.get("X-Added", "")))})


def post_large_request(app):
    """Returns the status and the headers of the response."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", timeout=20)) as client:
        client.request("POST", "/", b"x" * 50_000, {"Host": f"{app}.test", "Cookie": "a=" + "c" * 14_000})
        response = client.getresponse()
        response.read()
        return response.status, response.headers


def test_large_added_headers_fit_into_large_messages(node):
    policy = "default-src 'self'" + " https://cdn.example.org" * 160
    largest_small = "p" * 757  # with muster's own headers, this must fit into HAProxy's default buffers
    node.stream([app_task("small", 0, STICKY="true", BACKEND_HTTP_OPTIONS=f"rspadd X-A:{largest_small}\nreqadd X-A:{largest_small}")], LargePage)
    node.start()
    ingress.wait_for_app("small.test")
    assert "tune.maxrewrite" not in (node.files / "haproxy.cfg").read_text()
    assert post_large_request("small")[0] == 200

    node.add_task(app_task("large", 1, BACKEND_HTTP_OPTIONS=f'http-response set-header Content-Security-Policy "{policy}"',
                           BACKEND_HEAD=f"rspadd X-A:{'a' * 1900}\nreqadd X-Added:{'a' * 2000}"))
    ingress.wait_for_app("large.test")
    wait_until(node.is_settled, "HAProxy has reloaded")
    for _ in range(5):
        status, headers = post_large_request("large")
        assert (status, headers["Content-Security-Policy"], headers["X-A"], headers["X-Added-Length"]) == (200, policy, "a" * 1900, "2000")
        assert post_large_request("small")[0] == 200
    assert not node.reported()


class HeaderEcho(ingress.Instance):
    def do_GET(self):
        self.respond(200, sorted(f"{name.lower()}: {text}" for name, text in self.headers.items() if name.lower().startswith("x-")))


@pytest.mark.parametrize("rules", ["", "mode http\nhttp-request set-header X-Forwarded-Ssl off\n"], ids=["tcp", "http"])
def test_no_client_is_a_trusted_proxy_by_default(node, rules):
    (node.additions / "tcp.cfg").write_text(rules)
    node.stream([app_task("web", 0, PORT="10001")], HeaderEcho)
    node.start()
    ingress.wait_for_app("web.test")
    forged = {"Host": "web.test", "X-Forwarded-For": "10.1.1.1", "X-Forwarded-Proto": "https", "X-Forwarded-Ssl": "on"}
    for port, added in {80: [], 10001: ["x-forwarded-ssl: off"] if rules else []}.items():
        _, body = web.request(f"http://127.0.0.1:{port}/", forged)
        assert json.loads(body) == ["x-forwarded-for: 127.0.0.1", f"x-forwarded-port: {port}", *added]


def test_descriptor_cap_is_not_a_minimum(node):
    node.serve([app_task("web", 0)])
    assert "  fd-hard-limit 1048576\n" in (node.files / "haproxy.cfg").read_text()
    assert node.process_info("Ulimit-n") <= 4096
    assert get("web") == (200, "0")


def test_operator_can_lower_the_descriptor_cap(node):
    (node.additions / "global.cfg").write_text("fd-hard-limit 2000\n")
    node.serve([app_task("web", 0)])
    assert 1000 < node.process_info("Ulimit-n") <= 2000


@pytest.mark.parametrize(("line", "name", "expected"), [("maxconn 500", "Maxconn", 500), ("ulimit-n 3000", "Ulimit-n", 3000)])
def test_explicit_limit_replaces_the_descriptor_cap(node, line, name, expected):
    (node.additions / "global.cfg").write_text(line + "\n")
    node.serve([app_task("web", 0)])
    assert "fd-hard-limit" not in (node.files / "haproxy.cfg").read_text()
    assert node.process_info(name) == expected


def request_until(stopped, apps):
    """Requests all apps in turn. Returns the number of requests and the wrong responses."""
    count, wrong = 0, []
    while not stopped.wait(0.01):
        number = count % apps
        count += 1
        if (response := get(f"app{number}")) != (200, str(number)):
            wrong.append((number, response))
    return count, wrong


def test_upgrade_fails_no_request(node):
    released = require_release() / "muster"
    apps = 90
    tasks = [app_task(f"app{number}", number, **({"BALANCE": "source"} if number % 10 == 0 else {})) for number in range(apps)]
    node.serve(tasks, released)
    stopped = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        load = pool.submit(request_until, stopped, apps)
        try:
            node.daemon.stop()
            node.start_daemon()
            node.add_task(app_task("new", 99))
            wait_until(lambda: get("new") == (200, "99"), "a new app is served")
        finally:
            stopped.set()
    count, wrong = load.result()
    assert count > 0 and wrong == []
    assert not node.haproxy_state()["last_error"]
    assert [get(f"app{number}") for number in range(apps)] == [(200, str(number)) for number in range(apps)]
