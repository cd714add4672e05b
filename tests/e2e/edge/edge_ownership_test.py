"""Routes belong to apps, and the operator's rules apply to all of them. The requests go to a real HAProxy."""

import contextlib
import http.client
import random
import socket

import pytest

from testkit import LIMIT, line_mentions, mesos, run, wait_until
from testkit.certificates import self_signed
from testkit.ingress import EdgeNode, ingress_labels
from testkit.namespaces import ip
from testkit.web import Handler, Server

NODE, OUTSIDER, PROXY = "10.0.0.11", "10.0.0.66", "10.0.0.77"
CONFIG = f"""
mesos = {{masters = ["http://127.0.0.1:5050"], mode = "poll", poll_interval = "1s"}}
node.address = "{NODE}"
dns.enabled = false
lb.enabled = false
"""
AUTH = "realm:user:saHW9GdxihkGQ"
TCP_RULES = f"""
tcp-request connection reject if {{ src {OUTSIDER} }}
tcp-request connection expect-proxy layer4 if {{ src {PROXY} }}
"""
APPS = {
    "web": {"VHOST": "www.test", "PORT": "10001", "STICKY": "true"},
    "api": {"VHOST": "www.test", "PATH": "/api", "PORT": "10002"},
    "admin": {"VHOST": "www.test", "PATH": "/admin", "AUTH": AUTH},
    "cart": {"VHOST": "www.test", "PATH": "/cart", "STICKY": "true"},
    "menu": {"VHOST": "www.test", "PATH": "/caf%C3%A9"},
    "files": {"VHOST": "files.test", "PATH": "/public/"},
    "wild": {"VHOST": "*.test"},
    "bound": {"PORT": "10003", "VHOST": "bound.solo.example", "BIND_ADDR": NODE},
    "slow": {"PORT": "10004", "FRONTEND_HEAD": "frontend {backend}\n bind {bindAddr}:{servicePort}\n timeout client 1h"},
    "tunnel": {"VHOST": "tunnel.test", "SSL_PASSTHROUGH": "true"},
    "main": {"VHOST": "canary.test"},
    "canary": {"VHOST": "canary.test", "CANARY_PERCENT": "0"},
    "secure": {"PORT": "10005", "MODE": "http", "SSL_CERT": "www.pem"},
    "moved": {"VHOST": "moved.test", "REDIRECT_TO_HTTPS": "true"},
    "stripped": {"VHOST": "files.test", "PATH": "/strip", "HTTP_BACKEND_PROXYPASS_PATH": "/strip"},
    "intruder": {"VHOST": "www.reserved.example", "BACKEND_WEIGHT": "9"},
}


class Instance(Handler):
    def do_GET(self):
        self.respond(200, f"{self.server.app} {self.path} {self.server.server_port}")


class Node(EdgeNode):
    def __init__(self):
        super().__init__(CONFIG, edge_config='domains = {"reserved.example" = "/shop"}')
        self.tasks, self.completed, self.launched = {}, [], 0

    def launch(self, app):
        server = self.own(Server((NODE, 0), Instance))
        server.app = app
        self.launched += 1
        task = mesos.task(f"{app}.{self.launched}", [mesos.port(server.server_port)], name=app, labels=mesos.labels(ingress_labels(**APPS[app])))
        self.tasks[app] = [*self.tasks.get(app, []), task]

    def kill(self, app):
        """Reports the app's tasks as killed. If they were only missing, the daemon would hold them."""
        self.completed += [task | {"state": "TASK_KILLED"} for task in self.tasks.pop(app, [])]

    def wait_for_instances(self):
        expected = {f"/{app}": len(self.tasks.get(app, [])) for app in APPS}
        wait_until(lambda: {one["app"]: len(one["instances"]) for one in self.state().get("apps", [])} == expected and self.is_settled(),
                   "the ingress has the current tasks")


@pytest.fixture(scope="module")
def node():
    with Node() as node:
        for address in (NODE, OUTSIDER, PROXY):
            ip(f"address add {address}/32 dev lo")
        (node.certificate_sources / "www.pem").write_text(self_signed("www.test").pem)
        node.install_certificates()
        (node.additions / "tcp.cfg").write_text(TCP_RULES)
        (node.additions / "defaults.cfg").write_text('log\tstdout format raw local0\nlog-format "custom %ST"\n')
        for app in (*APPS, "web", "cart"):
            node.launch(app)
        node.own(mesos.StubMaster(lambda: mesos.state([mesos.agent(NODE)], sum(list(node.tasks.values()), []),
                                                      completed_tasks=node.completed)))
        node.start()
        node.wait_for_instances()
        yield node


def send(host, path="/", port=80, source=NODE, prefix="", headers=()):
    """Returns the response with its body in `words`, or None if HAProxy closes the connection."""
    with contextlib.closing(http.client.HTTPConnection(NODE, port, timeout=LIMIT)) as connection:
        try:
            connection.sock = socket.create_connection((NODE, port), LIMIT, (source, 0))
            connection.sock.sendall(prefix.encode())
            connection.request("GET", path, headers={"Host": host, **dict(headers)})
            response = connection.getresponse()
            response.words = response.read().decode().split()
            return response
        except (OSError, http.client.HTTPException):
            return None


def result(*arguments, **options):
    """Returns the name of the app that responds, or HAProxy's status."""
    response = send(*arguments, **options)
    return response and (response.words[0] if response.status == 200 else response.status)


@pytest.mark.parametrize("port, app", [(10001, "web"), (10003, "bound"), (10004, "slow")])
def test_operator_rules_apply_to_every_service_port(node, port, app):
    assert result("any", port=port) == app
    assert result("any", port=port, source=OUTSIDER) is None
    assert result("any", port=port, source=PROXY, prefix=f"PROXY TCP4 192.0.2.1 {NODE} 40000 10002\r\n") == app


def test_operator_rules_apply_to_a_service_port_with_tls(node):
    def get(source):
        return run("curl", "-sk", "--noproxy", "*", "--interface", source, f"https://{NODE}:10005/").stdout.split()[:1]

    assert get(NODE) == ["secure"]
    assert get(OUTSIDER) == []


def test_port_in_the_host_header_changes_nothing(node):
    assert send("moved.test:80", "/a?b").headers["Location"] == "https://moved.test/a?b"
    assert result("Bound.Solo.example:80", "/%id%") == "bound"


def test_operator_log_format_wins(node):
    assert result("www.test") == "web"
    wait_until(lambda: "custom 200" in (node.directory / "haproxy.log").read_text(), "HAProxy logs the request")


@pytest.mark.parametrize("path", ["/public/../private", "/public/%2e%2E/private", "/public/..%2fprivate", "/public/..;/private",
                                  "/public/..%5cprivate", "/public/./f", "/public/..", "/public/%2e%2e/%zz", "/strip../private"])
def test_dot_segments_do_not_leave_a_path(node, path):
    assert result("files.test", path) == 400


@pytest.mark.parametrize("path", ["//admin", "/%61dmin", "/%2fadmin", "///admin/x", "/x/../admin", "/;x/admin", "/\\admin", "/%5cadmin"])
def test_other_spellings_do_not_avoid_a_password(node, path):
    assert result("www.test", "/admin") == 401
    assert result("www.test", path) == 400


@pytest.mark.parametrize("path, app", [("/api/repos/a%2Fb", "api"), ("/api/proxy/http://x", "api"), ("/a%20b//c", "web"), ("/x//", "web"),
                                       ("/.well-known/..x/y..", "web"), ("/api?to=../%", "api"), ("/caf%C3%A9/x", "menu"),
                                       ("/api/what%3F.", "api"), ("/api/;jsessionid=1", "api"), ("/api/a%5Cb", "api")])
def test_unambiguous_paths_reach_the_app_unchanged(node, path, app):
    assert send("www.test", path).words[:2] == [app, path]


def test_sticky_apps_on_one_host_keep_their_instances(node):
    cookies, instances = {}, set()
    for path in ("/", "/cart") * 4:
        response = send("www.test", path, headers={"Cookie": "; ".join(f"{name}={text}" for name, text in cookies.items())})
        cookies.update(one.split(";")[0].split("=") for one in response.headers.get_all("Set-Cookie", []))
        instances.add((response.words[0], response.words[2]))
    assert sorted(app for app, _ in instances) == ["cart", "web"]
    assert len(cookies) == 2 and "mesosphere_server_id" in cookies


def test_reserved_domain_is_refused_and_reported(node):
    assert result("www.reserved.example") == 503
    assert line_mentions(node.muster("edge"), "/intruder", "reserved.example", "/shop")


def test_app_without_tasks_returns_503_without_a_reload_and_after_a_restart(node):
    pid = node.haproxy_state()["pid"]
    for app in ("api", "admin", "main"):
        node.kill(app)
    node.wait_for_instances()
    for restart in (False, True):
        if restart:
            saved = node.files / "empty_apps"
            wait_until(lambda: saved.exists() and "/admin" in saved.read_text(), "the apps are saved")
            node.daemon.stop()
            node.start_daemon()
            node.launch("files")  # shows that the new daemon has updated HAProxy
            wait_until(lambda: len({send("files.test", "/public/").words[2] for _ in range(2)}) == 2, "the new instance serves")
        wait_until(lambda: result("www.test", "/api") != "api", "HAProxy has no instance")
        assert result("www.test", "/api") == 503
        assert result("www.test", "/admin") == 401
        wait_until(lambda: result("canary.test") == "canary", "the canary takes over")
        # A scrape omits HAProxy's latest counters if HAProxy takes over a second to respond.
        wait_until(lambda: node.daemon.metric('muster_edge_requests_total{app="/api",port="0",code="5xx"}'), "the 503 is counted")
    assert "no tasks" in node.muster("edge")
    assert node.haproxy_state()["pid"] == pid


def test_random_instance_changes_send_no_request_to_another_app(node):
    pid, choose = node.haproxy_state()["pid"], random.Random(1)
    routes = {"web": ("www.test", "/x"), "api": ("www.test", "/api"), "cart": ("www.test", "/cart"), "files": ("files.test", "/public/")}
    for _ in range(4):
        for app in [*routes, "admin", "bound", "tunnel"]:
            node.kill(app)
            if choose.random() < 0.5:
                node.launch(app)

        def is_current():
            results = {app: result(*route) for app, route in routes.items()}
            assert all(got in (app, 503) for app, got in results.items()), results
            return all((got == app) == (app in node.tasks) for app, got in results.items())

        node.wait_for_instances()
        wait_until(is_current, "HAProxy has the current instances", interval=0.1)
    assert node.haproxy_state()["pid"] == pid


@pytest.mark.parametrize("action", ["deny", "return status 403"])
def test_passthrough_is_closed_if_it_would_bypass_a_rule(node, action):
    assert "/tunnel" not in node.reported()
    (node.additions / "http.cfg").write_text(f"acl outsider src {OUTSIDER}\nhttp-request {action} if outsider\n")
    wait_until(lambda: "/tunnel" in node.reported() and result("x.test", source=OUTSIDER) == 403, "the rule applies")
    assert "passthrough" not in (node.files / "haproxy.cfg").read_text()
    assert line_mentions(node.muster("edge"), "/tunnel", "http.cfg")
    (node.additions / "http.cfg").unlink()
    wait_until(lambda: "/tunnel" not in node.reported() and node.is_settled(), "the app is served again")
