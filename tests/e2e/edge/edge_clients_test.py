"""Outside clients get only what the routes allow, and only trusted proxies set forwarding headers. The requests go to a real HAProxy."""

import contextlib
import dataclasses
import http.client
import json
import socket
import ssl

import pytest

from testkit import LIMIT, line_mentions, mesos, wait_until
from testkit.certificates import self_signed
from testkit.ingress import EdgeNode, ingress_labels
from testkit.namespaces import ip
from testkit.netns import NamedNamespace, Namespace, address_family
from testkit.web import Handler, Server

NODE, NODE6, FLOATING = "198.51.100.1", "2001:db8::1", "198.51.100.2"
# These addresses are on another host.
PUBLIC, PUBLIC6, PRIVATE, PARTNER = "203.0.113.9", "2001:db8::9", "10.0.0.9", "192.0.2.9"
HTTP_PROXY, TCP_PROXY = "10.0.0.20", "10.0.0.30"
OVERLAY = "9.0.1.2"  # only in PROXY headers, because the node drops such packets outside the tunnel
HEALTH_PORT, APP_ID_PORT = 9090, 9091
CONFIG = f"""
mesos = {{masters = ["http://127.0.0.1:5050"], mode = "poll", poll_interval = "1s"}}
marathon.urls = ["http://127.0.0.1:8080"]
node.address = "{NODE}"
dns.enabled = false
lb.enabled = false
"""
PROXY_PROTOCOL = f"tcp-request connection expect-proxy layer4 if {{ src {TCP_PROXY} }}\n"
HTTP_RULES = PROXY_PROTOCOL + """
http-request set-src req.hdr_ip(x-forwarded-for) if { path /from-forwarded-for }
http-request set-src req.hdr_ip(x-real-ip) if { path /from-real-ip }
http-request set-header X-Forwarded-Proto https if { path /offloaded }
use_backend own if { hdr(host) own.test }
"""
OWN_PORT = 10060  # a service port that tcp.cfg sends to the operator's backend
AUTH = "realm:user:saHW9GdxihkGQ"
APPS = {
    "portal": {"VHOST": "intra.test", "AUTH": AUTH},
    "reports": {"VHOST": "intra.test", "PATH": "/reports"},
    "api": {"VHOST": "api.test", "PATH": "/v1"},
    "slow": {"VHOST": "api.test", "PATH": "/slow", "FRONTEND_HEAD": "frontend {backend}\n bind {bindAddr}:{servicePort}\n timeout client 1h"},
    "gate": {"VHOST": "*.corp.test", "AUTH": AUTH},
    "wiki": {"VHOST": "wiki.corp.test"},
    "local": {"MODE": "http", "BIND_ADDR": "127.0.0.1"},
    "web": {"VHOST": "web.test", "USE_HSTS": "true"},
    "raw": {"MODE": "tcp"},
    "numbered": {"VHOST": "api.test", "PATH": "/numbered", "PORT": "10050"},
    "bound": {"VHOST": "api.test", "PATH": "/bound", "BIND_ADDR": NODE},
    "secure": {"VHOST": "api.test", "PATH": "/secure", "SSL_CERT": "web.pem"},
    "office": {"VHOST": "office.test", "BACKEND_NETWORK_ALLOWED_ACL": "10.0.0.0/8"},
    "moved": {"VHOST": "moved.test", "REDIRECT_TO_HTTPS": "true",
              "BACKEND_REDIRECT_HTTP_TO_HTTPS": "redirect scheme https unless {{ hdr(X-Forwarded-Proto) https }}"},
}
PORTS = {app: int(labels.get("PORT", 10000 + number)) for number, (app, labels) in enumerate(APPS.items())}
INTERNAL_APPS = ["reports", "api", "slow", "wiki"]
FORGED = {"X-Forwarded-For": "10.1.1.1", "X-Real-IP": "10.1.1.2", "Forwarded": "for=10.1.1.1;proto=https", "X-Forwarded-Proto": "https",
          "x-forwarded-host": "bank.test", "X-FORWARDED-PREFIX": "/x", "X-Forwarded-Scheme": "https", "X-Forwarded-Ssl": "on",
          "X-Forwarded-Protocol": "ssl"}
# CGI and its successors read these as the headers above.
FORGED |= {"X_Forwarded_For": "10.1.1.3", "x-forwarded_for": "10.1.1.4", "X_Forwarded-For": "10.1.1.5", "X_FORWARDED_PROTO": "https",
           "X-Forwarded_Host": "bank.test", "X_Forwarded_Port": "443", "X_Real_IP": "10.1.1.6", "x_real-ip": "10.1.1.7", "X-Real_IP": "10.1.1.8"}


class Instance(Handler):
    def do_GET(self):
        self.respond(200, {name.lower(): self.headers.get_all(name) for name in self.headers})


class Marathon(Handler):
    """Assigns the service ports, which would otherwise need the PORT label."""

    def do_GET(self):
        apps = [{"id": f"/{app}", "instances": 1, "labels": ingress_labels(**labels), "portDefinitions": [{"port": PORTS[app]}]}
                for app, labels in APPS.items()]
        documents = {"/v2/info": {"frameworkId": mesos.FRAMEWORK_ID, "version": "1.11.26"}, "/v2/apps": {"apps": apps}}
        document = documents.get(self.path.split("?")[0])
        self.respond(200 if document else 405, document or {})


@dataclasses.dataclass
class Response:
    status: int | None = None  # None if HAProxy has closed the connection
    headers: http.client.HTTPMessage | None = None
    body: bytes = b""

    def forwarding_headers(self):
        """Returns those that the app received, except for the port."""
        assert self.status == 200
        return {name: values for name, values in json.loads(self.body).items() if name not in ("host", "accept-encoding", "x-forwarded-port")}


class Node(EdgeNode):
    def __init__(self):
        super().__init__(CONFIG, f'address = ["0.0.0.0", "::"]\ntrusted_proxies = ["{HTTP_PROXY}", "127.0.0.1"]')

    def connect_other_host(self):
        clients = (PUBLIC, PRIVATE, PARTNER, HTTP_PROXY, TCP_PROXY)
        self.other_host = NamedNamespace()
        self.own(contextlib.ExitStack()).callback(self.other_host.remove)
        ip(f"link add edge0 type veth peer name eth0 netns {self.other_host.name}", "link set edge0 up", f"address add {NODE}/24 dev edge0",
           f"address add {FLOATING}/24 dev edge0", f"address add {NODE6}/64 dev edge0 nodad", *(f"route add {one} dev edge0" for one in clients))
        self.other_host.ip("link set eth0 up", f"address add {PUBLIC6}/64 dev eth0 nodad", *(f"address add {one}/32 dev eth0" for one in clients),
                           "route add default dev eth0")
        for family in ("ipv4", "ipv6"):  # as for keepalived; a socket can then bind to any client's address
            Namespace().sysctl(f"net.{family}.ip_nonlocal_bind", 1)

    def send(self, source, port=80, path="/", headers=(), host=None, tls=False, on_behalf_of=None):
        """Sends a GET request from an address of either host. `on_behalf_of` is the client in a PROXY header."""
        namespace = Namespace() if source in (NODE, NODE6, FLOATING) else self.other_host
        target = NODE6 if ":" in source else NODE
        with contextlib.closing(http.client.HTTPConnection(target, port)) as connection:
            connection.sock = namespace.open_socket(family=address_family(source), timeout=LIMIT)
            connection.sock.bind((source, 0))
            connection.sock.connect((target, port))
            try:
                if on_behalf_of:
                    connection.sock.sendall(f"PROXY TCP4 {on_behalf_of} {NODE} 40000 {port}\r\n".encode())
                if tls:
                    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
                    connection.sock = context.wrap_socket(connection.sock)
                connection.request("GET", path, headers=dict(headers) | ({"Host": host} if host else {}))
                response = connection.getresponse()
                return Response(response.status, response.headers, response.read())
            except ConnectionError:
                return Response()

    def send_locally(self, host):
        """Sends the forged headers through the Unix socket of http.cfg."""
        with contextlib.closing(http.client.HTTPConnection(host)) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(LIMIT)
            connection.sock.connect(str(self.directory / "front.sock"))
            connection.request("GET", "/", headers=FORGED)
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def internal_statuses(self, source, **options):
        """Returns the statuses of a request to port 9091, and of one to each internal service port."""
        return [self.send(source, APP_ID_PORT, "/admin", {"X-Marathon-App-Id": "/reports"}, **options).status,
                *(self.send(source, PORTS[app], "/admin", **options).status for app in INTERNAL_APPS)]

    def statistics_statuses(self, source):
        return [self.send(source, HEALTH_PORT, path).status for path in ("/haproxy?stats;csv", "/_haproxy_getpids")]

    def is_ready(self):
        return {one["app"][1:]: one["service_port"] for one in self.state().get("apps", [])} == PORTS and self.is_settled()

    def restart_daemon(self, config):
        pid = self.haproxy_state()["pid"]
        self.daemon.stop()
        self.daemon.start(config)
        wait_until(lambda: self.is_ready() and self.haproxy_state()["pid"] != pid, "HAProxy reloads")


ADMITTED, REFUSED = [200] * 5, [403] + [None] * 4


@pytest.fixture(scope="module")
def node():
    with Node() as node:
        node.connect_other_host()
        (node.certificate_sources / "web.pem").write_text(self_signed("web.test").pem)
        node.install_certificates()
        number = node.own(Server((NODE, 0), Instance)).server_port
        (node.additions / "http.cfg").write_text(HTTP_RULES + f"bind unix@{node.directory}/front.sock\n")
        (node.additions / "tcp.cfg").write_text(PROXY_PROTOCOL)
        (node.additions / "own.cfg").write_text(f"backend own\n option forwardfor\n server own {NODE}:{number}\n")
        port = mesos.port(number)
        tasks = [mesos.task(f"{app}.instance-00000000-0000-4000-8000-{number:012}._app.1", [port], name=app,
                            labels=mesos.labels(ingress_labels(**labels))) for number, (app, labels) in enumerate(APPS.items())]
        node.own(mesos.StubMaster(mesos.state([mesos.agent(NODE)], tasks)))
        node.own(Server(("127.0.0.1", 8080), Marathon))
        node.start()
        wait_until(node.is_ready, "all apps are served")
        wait_until(lambda: Namespace().connects(NODE, PORTS["secure"]) and Namespace().connects(NODE, 443), "the TLS ports are open")
        yield node


@pytest.mark.parametrize("source", [PUBLIC, PUBLIC6])
def test_outside_client_cannot_bypass_a_route(node, source):
    assert [node.send(source, host=host, path="/reports").status for host in ("intra.test", "wiki.corp.test")] == [401, 401]
    assert node.internal_statuses(source) == REFUSED
    assert node.send(source, APP_ID_PORT, headers={"X-Marathon-App-Id": "/local"}).status == 403
    assert node.send(source, APP_ID_PORT, "/from-forwarded-for", FORGED | {"X-Marathon-App-Id": "/reports"}).status == 403
    assert node.statistics_statuses(source) == [403, 403]


def test_other_ports_and_the_health_check_are_open_to_all(node):
    assert node.send(PUBLIC, host="api.test", path="/v1").status == 200
    assert [node.send(PUBLIC, PORTS[app]).status for app in ("web", "raw", "numbered", "bound", "portal")] == [200, 200, 200, 200, 401]
    assert node.send(PUBLIC, PORTS["secure"], tls=True).status == 200
    assert node.send(PUBLIC, HEALTH_PORT, "/_haproxy_health_check").status == 200


@pytest.mark.parametrize("source", [PRIVATE, NODE, NODE6, FLOATING])
def test_private_clients_and_the_node_use_the_internal_ports(node, source):
    assert node.internal_statuses(source) == ADMITTED
    assert node.statistics_statuses(source) == [200, 200]


def test_address_in_a_proxy_header_decides(node):
    assert node.internal_statuses(TCP_PROXY, on_behalf_of=PUBLIC) == REFUSED
    assert node.internal_statuses(TCP_PROXY, on_behalf_of=OVERLAY) == REFUSED  # no overlay network is configured
    assert node.internal_statuses(TCP_PROXY, on_behalf_of=PRIVATE) == ADMITTED


def test_internal_ports_are_reported(node):
    assert node.state()["internal_ports"] == [PORTS[app] for app in INTERNAL_APPS]
    assert line_mentions(node.muster("edge"), "edge.internal_networks", str(PORTS["reports"]))


def test_list_replaces_the_private_ranges_but_not_the_node_or_an_overlay(node):
    original = node.daemon.config_path.read_text()
    config = original + f'internal_networks = ["{PARTNER}"]\n'
    node.restart_daemon(config)
    try:
        assert [node.internal_statuses(source) for source in (PARTNER, NODE, PRIVATE)] == [ADMITTED, ADMITTED, REFUSED]
        assert [node.statistics_statuses(source)[0] for source in (PARTNER, NODE, PRIVATE)] == [200, 200, 403]
        node.daemon.reload(config + '[network.dcos]\nsubnet = "9.0.0.0/8"\n')
        wait_until(lambda: node.internal_statuses(TCP_PROXY, on_behalf_of=OVERLAY) == ADMITTED, "the new overlay is internal", interval=0.2)
    finally:
        node.restart_daemon(original)


ENTRANCES = {"http": {"host": "web.test"}, "https": {"host": "web.test", "port": 443, "tls": True}, "service": {"port": PORTS["web"]},
             "dedicated": {"port": PORTS["bound"]}, "certificate": {"port": PORTS["secure"], "tls": True},
             "own backend": {"host": "own.test"}, "own backend over https": {"host": "own.test", "port": 443, "tls": True}}


@pytest.mark.parametrize("entrance", ENTRANCES)
def test_client_cannot_forge_its_address_or_scheme(node, entrance):
    options = ENTRANCES[entrance]
    expected = {"x-forwarded-for": [PUBLIC]} | ({"x-forwarded-proto": ["https"]} if "tls" in options else {})
    assert node.send(PUBLIC, **options).forwarding_headers() == expected
    assert node.send(PUBLIC, headers=FORGED, **options).forwarding_headers() == expected | {"x-real-ip": [PUBLIC]}
    assert node.send(TCP_PROXY, headers=FORGED, on_behalf_of=PUBLIC, **options).forwarding_headers() == expected | {"x-real-ip": [PUBLIC]}


def test_private_client_is_not_a_trusted_proxy(node):
    headers = FORGED | {"X-Marathon-App-Id": "/web", "X-Forwarded-User": "alice"}
    assert node.send(PRIVATE, APP_ID_PORT, headers=headers).forwarding_headers() == {
        "x-forwarded-for": [PRIVATE], "x-real-ip": [PRIVATE], "x-marathon-app-id": ["/web"], "x-forwarded-user": ["alice"]}


def test_other_headers_with_underscores_pass(node):
    headers = {"api_key": "1", "x_realm": "2", "client_real_ip": "3", "x_request_id": "4"}
    assert node.send(PUBLIC, host="web.test", headers=headers).forwarding_headers() == {
        name: [value] for name, value in headers.items()} | {"x-forwarded-for": [PUBLIC]}


@pytest.mark.parametrize("entrance", ENTRANCES)
def test_headers_of_a_trusted_proxy_pass(node, entrance):
    expected = {name.lower(): [value] for name, value in FORGED.items()} | {"x-forwarded-for": ["10.1.1.1", HTTP_PROXY]}
    assert node.send(HTTP_PROXY, headers=FORGED, **ENTRANCES[entrance]).forwarding_headers() == expected


@pytest.mark.parametrize("source, is_trusted", [(HTTP_PROXY, True), (PUBLIC, False)])
def test_only_a_trusted_proxy_affects_hsts_and_redirects(node, source, is_trusted):
    assert ("Strict-Transport-Security" in node.send(source, host="web.test", headers=FORGED).headers) == is_trusted
    assert node.send(source, host="moved.test", headers=FORGED).status == (200 if is_trusted else 302)


@pytest.mark.parametrize("header, path", [("X-Forwarded-For", "/from-forwarded-for"), ("X-Real-IP", "/from-real-ip")])
def test_set_src_reads_the_address_headers_and_grants_no_trust(node, header, path):
    for balancer in (PRIVATE, HTTP_PROXY):
        statuses = [node.send(balancer, 80, path, {header: client}, "office.test").status for client in (PUBLIC, "10.1.1.1")]
        assert statuses == [403, 200]
    headers = node.send(PRIVATE, 80, path, FORGED | {header: HTTP_PROXY}, "web.test").forwarding_headers()
    assert headers == {"x-forwarded-for": [HTTP_PROXY], "x-real-ip": [HTTP_PROXY]}


def test_scheme_from_the_operators_rules_reaches_the_app(node):
    expected = {"x-forwarded-for": [PUBLIC], "x-forwarded-proto": ["https"]}
    assert node.send(PUBLIC, 80, "/offloaded", {"X-Forwarded-Proto": "ws"}, "web.test").forwarding_headers() == expected


def test_client_on_a_unix_socket_is_trusted_like_loopback(node):
    for host in ("web.test", "own.test"):
        assert node.send_locally(host).forwarding_headers() == {name.lower(): [value] for name, value in FORGED.items()}
    original = node.daemon.config_path.read_text()
    node.restart_daemon(original.replace(', "127.0.0.1"]', "]"))
    try:
        assert [node.send_locally(host).forwarding_headers() for host in ("web.test", "own.test")] == [{}, {}]
    finally:
        node.restart_daemon(original)


@pytest.mark.parametrize("rules", ["", "http-request allow\n"])
def test_client_cannot_forge_headers_to_a_backend_of_tcp_cfg(node, rules):
    def write(text):
        pid = node.haproxy_state()["pid"]
        (node.additions / "tcp.cfg").write_text(text)
        wait_until(lambda: node.is_ready() and node.haproxy_state()["pid"] != pid, "HAProxy reloads")

    write(PROXY_PROTOCOL + rules + f"use_backend own if {{ dst_port {OWN_PORT} }}\n")
    try:
        for port in (OWN_PORT, PORTS["web"]):
            assert node.send(PUBLIC, port, headers=FORGED).forwarding_headers() == {"x-forwarded-for": [PUBLIC], "x-real-ip": [PUBLIC]}
            assert node.send(HTTP_PROXY, port, headers=FORGED).forwarding_headers()["x-forwarded-for"] == ["10.1.1.1", HTTP_PROXY]
        assert node.send(PUBLIC, PORTS["raw"], headers=FORGED).forwarding_headers()["x-forwarded-for"] == ["10.1.1.1"]  # TCP is not parsed
    finally:
        write(PROXY_PROTOCOL)
