"""Ingress labels in a real daemon and HAProxy: retries, routes, canaries, marathon-lb recipes, gRPC and TLS passthrough.

All cases share one node. Each class adds its own apps while HAProxy runs.
"""

import concurrent.futures
import contextlib
import dataclasses
import http.client
import json
import socket
import ssl

import pytest

from testkit import LIMIT, has_step, line_mentions, mentions, mesos, require_programs, wait_until
from testkit.certificates import self_signed
from testkit.ingress import EdgeNode, ingress_labels
from testkit.namespaces import ip
from testkit.web import Handler, Server

NODE = "10.0.0.11"
CONFIG = f"""
mesos = {{masters = ["http://127.0.0.1:5050"], mode = "poll", poll_interval = "1s"}}
node.address = "{NODE}"
dns.upstreams = []
"""
SERVER_TEMPLATE = "  server {serverName} {host_ipv4}:{port}"
ACME_PATH = "/.well-known/acme-challenge/"
BEHIND_TLS_PROXY = {"X-Forwarded-Proto": "https"}

require_programs("openssl")


class Instance(Handler):
    """Responds with its app's name and the request headers. For /crash, it closes the connection instead."""

    protocol_version = "HTTP/1.1"

    def setup(self):
        if self.server.tls:
            self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        super().setup()
        self.proxy_header = self.rfile.readline().decode() if self.server.app == "proxied" else ""

    def do_GET(self):
        if self.path == "/crash":
            self.server.crashes.append(self.command)
            self.close_connection = True
            return
        headers = {name.lower(): self.headers.get_all(name) for name in self.headers}
        self.respond(200, {"app": self.server.app, "request_headers": headers, "proxy_header": self.proxy_header})

    do_POST = do_GET


class Node(EdgeNode):
    """An edge node that has a certificate for edge.test. Apps that use TLS have one for app.test."""

    def __init__(self):
        super().__init__(CONFIG, edge_config=f'unfiltered_passthrough = true\ntrusted_proxies = ["{NODE}"]')
        self.tasks, self.crashes = {}, []
        self.edge_pair, self.app_pair = self_signed("edge.test"), self_signed("app.test")

    def app_tls(self):
        (self.directory / "app.pem").write_text(self.app_pair.pem)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.directory / "app.pem")
        return context

    def launch(self, app, port=None, number=0, tls=False, app_labels=(), vips=(), **labels):
        """Adds or replaces a task. Without `port`, it also starts an instance. An app's tasks share only their discovery name."""
        if not port:
            server = self.own(Server((NODE, 0), Instance))
            vars(server).update(app=app, tls=tls and self.app_tls(), crashes=self.crashes, handle_error=lambda *_: None)
            port = server.server_port
        task = mesos.task(f"{app}-{number}-{port}", [mesos.port(port, *vips)], name=f"{app}-{number}",
                          labels=mesos.labels(ingress_labels(**labels) | dict(app_labels)))
        task["discovery"]["name"] = app
        self.tasks[app, number] = task


@pytest.fixture(scope="module")
def node():
    with Node() as node:
        ip(f"address add {NODE}/32 dev lo")
        (node.certificate_sources / "edge.test.pem").write_text(node.edge_pair.pem)
        node.install_certificates()
        node.own(mesos.StubMaster(lambda: mesos.state([mesos.agent(NODE)], list(node.tasks.values()), name="custom")))
        node.start()
        wait_until(lambda: node.haproxy_state().get("answers"), "HAProxy runs")
        yield node


@dataclasses.dataclass
class Response:
    """The fields from `app` on are set only if an instance responded."""

    status: int | None = None
    headers: http.client.HTTPMessage | None = None
    certificate: str | None = None
    app: str | None = None
    request_headers: dict | None = None
    proxy_header: str = ""


def request(host, path="/", headers=(), port=80, sni=None, method="GET", source=NODE):
    """Sends a request to HAProxy, over TLS if `sni` is set. Without a response, the status is None."""
    with contextlib.closing(http.client.HTTPConnection(NODE, port, timeout=LIMIT)) as connection:
        try:
            connection.sock = socket.create_connection((NODE, 443 if sni else port), LIMIT, (source, 0))
            certificate = None
            if sni:
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                connection.sock = context.wrap_socket(connection.sock, server_hostname=sni)
                certificate = ssl.DER_cert_to_PEM_cert(connection.sock.getpeercert(True))
            connection.request(method, path, headers={"Host": host, **dict(headers)})
            response = connection.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException):
            return Response()
    return Response(response.status, response.headers, certificate, **(json.loads(body) if response.status == 200 else {}))


def wait_for_route(app, host, path="/", **options):
    __tracebackhide__ = True
    wait_until(lambda: request(host, path, **options).app == app, f"{host}{path} routes to {app}", interval=0.2)


class TestRetries:
    @pytest.fixture(scope="class", autouse=True)
    def apps(self, node):
        for number in range(4):
            node.launch("fragile", number=number, VHOST="fragile.test")
        for number in range(4, 7):
            node.launch("fragile", port=number, number=number, VHOST="fragile.test")  # nothing listens there
        wait_until(lambda: [len(app["instances"]) for app in node.state()["apps"] if app["app"] == "/fragile"] == [7],
                   "tasks with different names form one app")
        wait_for_route("fragile", "fragile.test")

    def test_refused_connections_are_retried_on_other_instances(self):
        assert {request("fragile.test", method=method).status for method in ("GET", "POST") * 7} == {200}

    def test_only_a_get_is_repeated_after_delivery_and_only_once(self, node):
        assert [request("fragile.test", "/crash", method=method).status for method in ("GET", "POST")] == [None, 502]
        assert node.crashes == ["GET", "GET", "POST"]


class TestRoutes:
    @pytest.fixture(scope="class", autouse=True)
    def apps(self, node):
        node.launch("site", VHOST="site.test:8080")
        node.launch("anywhere", PATH="/anywhere")
        node.launch("acme", VHOST="acme.test", PATH=ACME_PATH,
                    HTTP_FRONTEND_ACL_WITH_PATH="acl path_{backend} path_beg {path}\nuse_backend {backend} if path_{backend}")
        node.launch("deep", VHOST="deep.test", HTTP_FRONTEND_ACL="acl host_{cleanedUpHostname} hdr_end(host) -i {hostname}\n"
                                                                   "use_backend {backend} if host_{cleanedUpHostname}")
        node.launch("invalid", VHOST="invalid.test", BALANCE="fastest", app_labels={"HAPROXY_DEPLOYMENT_GROUP": "first\nsecond"})
        wait_for_route("site", "site.test")
        wait_for_route("deep", "a.b.c.deep.test")
        wait_for_route("anywhere", "unknown.test", "/anywhere/x")

    def test_path_without_a_host_applies_only_to_that_path_of_unknown_hosts(self):
        assert request("unknown.test").app is None
        assert request("site.test", "/anywhere").app == "site"

    def test_host_ignores_case_a_trailing_dot_and_the_port(self):
        assert request("SITE.test.:80").app == "site"

    def test_host_suffix_matches_only_whole_labels(self):
        assert request("notdeep.test").app is None

    def test_acme_client_receives_the_challenges_of_other_hosts(self):
        wait_for_route("acme", "site.test", ACME_PATH + "token")

    def test_trace_reports_the_label_that_disabled_a_host(self, node):
        wait_until(lambda: mentions(node.muster("trace", "http://invalid.test/"), "HAPROXY_0_BALANCE"), "the trace shows the label")

    def test_line_break_in_a_label_does_not_start_a_line_of_output(self, node):
        wait_until(lambda: "first" in node.muster("edge"), "`muster edge` shows the app")
        assert line_mentions(node.muster("edge"), "first", "second", "HAPROXY_0_BALANCE")


class TestCanary:
    def test_traffic_shifts_without_a_reload(self, node):
        def responding_apps():
            return {request("shop.test").app for _ in range(30)}

        node.launch("stable", VHOST="shop.test")
        wait_for_route("stable", "shop.test")
        wait_until(lambda: not node.haproxy_state()["wants_reload"], "no reload is pending")
        worker = node.haproxy_state()["pid"]
        for percent, expected in (("50", {"stable", "next"}), ("100", {"next"}), ("0", {"stable"})):
            node.launch("next", VHOST="shop.test", CANARY_PERCENT=percent)
            wait_until(lambda: responding_apps() == responding_apps() == expected, f"a {percent}% canary sends requests to {expected}",
                       interval=0.2)
        assert node.haproxy_state()["pid"] == worker


class TestMarathonLbRecipes:
    @pytest.fixture(scope="class", autouse=True)
    def apps(self, node):
        node.launch("secure", tls=True, VHOST="secure.test", BACKEND_SERVER_OPTIONS=SERVER_TEMPLATE + "{cookieOptions} ssl verify none\n")
        node.launch("proxied", VHOST="proxied.test", BACKEND_SERVER_OPTIONS=SERVER_TEMPLATE + "{cookieOptions}{otherOptions} send-proxy\n")
        node.launch("db", vips=["/db:9090"], ENABLED="false")
        node.launch("idle", VHOST="idle.test", BACKEND_SERVER_OPTIONS="server x db.custom.l4lb.thisdcos.directory:9090")
        node.launch("fixed", VHOST="fixed.test", PORT="10001", FRONTEND_HEAD="", FRONTEND_BACKEND_GLUE="", HTTPS_FRONTEND_ACL="",
                    BACKEND_HTTP_OPTIONS="""
            http-request set-header X-Forwarded-Proto https
            http-request add-header X-Forwarded-Port 443
            http-request set-header X-Forwarded-For %[src]""")
        node.launch("offloaded", VHOST="offloaded.test", PORT="10002", USE_HSTS="true", REDIRECT_TO_HTTPS="true",
                    BACKEND_REDIRECT_HTTP_TO_HTTPS="""
            acl secure hdr(X-Forwarded-Proto) https
            redirect scheme https unless {{ ssl_fc }} or secure""")
        node.launch("hsts", VHOST="hsts.test", USE_HSTS="true",
                    BACKEND_HSTS_OPTIONS=r"rspadd Strict-Transport-Security:\ max-age=31536000;\ includeSubDomains")
        node.launch("socket", VHOST="socket.test", BACKEND_PROTOCOL="h2c")  # the instance supports only HTTP/1.1
        for app in ("secure", "proxied", "fixed", "offloaded", "hsts"):
            wait_for_route(app, f"{app}.test", headers=BEHIND_TLS_PROXY)

    def test_server_template_can_point_to_a_vip(self):
        wait_for_route("db", "idle.test")

    def test_trace_detects_an_app_that_expects_tls(self, node):
        node.launch("undeclared", tls=True, VHOST="undeclared.test")
        wait_until(lambda: "HAPROXY_0_BACKEND_PROTOCOL" in node.muster("trace", "http://undeclared.test/"), interval=1)

    def test_websocket_request_reaches_an_h2c_app_over_http_1(self):
        wait_for_route("socket", "socket.test",
                       headers={"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA=="})

    def test_app_receives_the_proxy_protocol_header(self):
        assert request("proxied.test").proxy_header.startswith(f"PROXY TCP4 {NODE} ")

    def test_trace_accepts_an_instance_that_expects_tls(self, node):
        trace = json.loads(node.muster("trace", "http://secure.test/", "--json"))
        assert has_step(trace, "instance", True, NODE), trace

    def test_fixed_forwarding_headers_replace_those_of_the_client(self):
        headers = request("fixed.test", headers={"X-Forwarded-For": "192.0.2.1", "X-Forwarded-Proto": "http"}).request_headers
        assert [headers[f"x-forwarded-{name}"] for name in ("proto", "port", "for")] == [["https"], ["443"], [NODE]]

    def test_empty_templates_close_the_service_port_and_https(self):
        assert request("x", port=10001).status is None
        assert request("fixed.test", sni="fixed.test").status == 503

    def test_plain_http_is_redirected_except_on_the_service_port(self):
        assert request("offloaded.test").status == 302
        assert request("x", port=10002).status == 200

    def test_hsts_is_sent_behind_a_load_balancer(self):
        assert "Strict-Transport-Security" in request("offloaded.test", headers=BEHIND_TLS_PROXY).headers

    def test_hsts_template_replaces_the_default(self):
        assert request("hsts.test", sni="hsts.test").headers.get_all("Strict-Transport-Security") == ["max-age=31536000; includeSubDomains"]


class TestGrpc:
    @pytest.fixture(scope="class")
    def grpc(self, node):
        grpc = pytest.importorskip("grpc", reason="not installed: python3-grpcio")
        methods = {"Stream": grpc.stream_stream_rpc_method_handler(lambda messages, _: (one.upper() for one in messages)),
                   "Fail": grpc.unary_unary_rpc_method_handler(lambda _, context: context.abort(grpc.StatusCode.NOT_FOUND, "no such item"))}
        server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("test.Echo", methods)])
        node.launch("rpc", port=server.add_insecure_port(f"{NODE}:0"), VHOST="edge.test", PATH="/test.Echo/", PORT="10003",
                    BACKEND_PROTOCOL="grpc")
        server.start()
        yield grpc
        server.stop(0).wait()

    @pytest.mark.parametrize("port", [443, 80, 10003])
    def test_streams_and_status_codes_pass_through(self, node, grpc, port):
        options = [("grpc.default_authority", "edge.test"), ("grpc.ssl_target_name_override", "edge.test"), ("grpc.enable_http_proxy", 0)]

        def open_channel():
            if port == 443:
                return grpc.secure_channel(f"{NODE}:443", grpc.ssl_channel_credentials(node.edge_pair.certificate.encode()), options)
            return grpc.insecure_channel(f"{NODE}:{port}", options)

        def echo():
            with open_channel() as channel, contextlib.suppress(grpc.RpcError):
                return list(channel.stream_stream("/test.Echo/Stream")(iter([b"a", b"b"]), timeout=LIMIT))
            return None

        wait_until(lambda: echo() == [b"A", b"B"], "a bidirectional stream works", interval=0.2)
        with open_channel() as channel:
            assert channel.unary_unary("/test.Echo/Fail").future(b"", timeout=LIMIT).code() == grpc.StatusCode.NOT_FOUND


class TestTlsPassthrough:
    @pytest.fixture(scope="class", autouse=True)
    def apps(self, node):
        node.launch("opaque", tls=True, VHOST="app.test,*.app.test", SSL_PASSTHROUGH="true", BACKEND_NETWORK_ALLOWED_ACL=NODE)
        node.launch("terminated", VHOST="edge.test")
        wait_for_route("opaque", "app.test", sni="app.test")
        wait_for_route("terminated", "edge.test", sni="edge.test")

    def test_clients_receive_the_certificate_of_the_app(self, node):
        assert request("x", sni="A.app.test").certificate == node.app_pair.certificate

    def test_allowed_networks_apply(self):
        assert request("app.test", sni="app.test", source="127.0.0.1").status is None

    def test_plain_http_is_redirected(self):
        assert request("app.test").status == 301

    def test_request_on_the_connection_of_another_host_is_misdirected(self):
        assert request("app.test", sni="edge.test").status == 421

    def test_terminated_hosts_see_the_client_address_and_port_443(self):
        headers = request("edge.test", sni="edge.test", source="127.0.0.7").request_headers
        assert (headers["x-forwarded-for"], headers["x-forwarded-port"]) == (["127.0.0.7"], ["443"])

    def test_exact_host_with_only_a_path_precedes_the_wildcard(self, node):
        node.launch("below", VHOST="api.app.test", PATH="/v1")
        wait_for_route("below", "api.app.test", "/v1", sni="api.app.test")

    def test_rules_in_edge_d_see_the_client_address(self, node):
        (node.additions / "http.cfg").write_text("""
            acl blocked src 127.0.0.9
            stick-table type ip size 1k expire 1h store http_req_cnt
            tcp-request connection reject if blocked
            tcp-request connection track-sc0 src
            http-request deny deny_status 429 if { src 127.0.0.8 } { sc_http_req_cnt(0) gt 1 }""")
        wait_until(lambda: request("edge.test", sni="edge.test", source="127.0.0.8").status == 429, "the rate limit applies", interval=0.2)
        wait_for_route("opaque", "app.test", sni="app.test")
        assert request("edge.test", sni="edge.test", source="127.0.0.9").status is None
