"""Behavior that must not depend on HAProxy's version: clients that disconnect early, and the verification of instances' certificates."""

import contextlib
import socket
import ssl

import pytest

from testkit import run, wait_until, web
from testkit.certificates import self_signed
from testkit.ingress import INSTANCE_PORT, SYSTEM_CERTIFICATES, EdgeNode, Instance, app_task, request, wait_for_app
from testkit.skips import require_programs

require_programs("nft", "openssl")

HAPROXY_SOURCE = "10.77.0.101"
CERTIFIED_NAME = "api.internal"
# The arguments after `ssl verify required`, and the expected status. Each app's host is NAME.internal.
TLS_APPS = {"public": (f"verifyhost {CERTIFIED_NAME}", 200), "unnamed": ("", 200), "api": ("verifyhost other.internal", 503),
            "own-sni": (f"sni str({CERTIFIED_NAME})", 200), "wrong-sni": ("sni str(other.internal)", 503)}


class SlowInstance(Instance):
    """Task 4 never responds to a POST request."""

    def do_POST(self):
        if self.task_number() == 4:
            self.rfile.read()
        else:
            self.do_GET()


@pytest.fixture(scope="module")
def node():
    with EdgeNode() as node:
        certificate = SYSTEM_CERTIFICATES / "instance.pem"  # the node has mounted an empty directory there
        certificate.write_text(self_signed(CERTIFIED_NAME).pem)
        tasks = [app_task(name, 2 * index + offset) for index, name in enumerate(("http1", "http2", "slow")) for offset in (0, 1)]
        tasks.append(app_task("only", 6))
        for number, (name, (options, _)) in enumerate(TLS_APPS.items(), 100):
            server = f"server {{serverName}} {{host_ipv4}}:{{port}} ssl verify required ca-file {certificate} {options}"
            tasks.append(app_task(name, number, VHOST=f"{name}.internal", BACKEND_SERVER_OPTIONS=server))
        node.stream(tasks, SlowInstance)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate)

        class TlsServer(web.Server):
            def get_request(self):
                connection, address = super().get_request()
                return context.wrap_socket(connection, server_side=True), address

        node.own(TlsServer(("0.0.0.0", INSTANCE_PORT + 1), Instance))
        (node.additions / "defaults.cfg").write_text(f"source {HAPROXY_SOURCE}\n")
        node.start()
        wait_for_app("slow.test")
        wait_until(node.is_settled, "HAProxy has the configuration")
        yield node


@contextlib.contextmanager
def dropping(match):
    run("nft", f"table ip fault {{ chain input {{ type filter hook input priority 0; {match} tcp dport {INSTANCE_PORT} drop; }}; }}", check=True)
    try:
        yield
    finally:
        run("nft", "delete table ip fault", check=True)


def impatient_http1(host):
    with socket.create_connection(("127.0.0.1", 80), timeout=0.5) as client, contextlib.suppress(TimeoutError):
        client.sendall(f"POST / HTTP/1.1\r\nHost: {host}\r\nContent-Length: 0\r\n\r\n".encode())
        client.recv(1)


def impatient_http2(host):
    """Cancels a request whose body is still open, as a gRPC client does at its deadline."""
    headers = b"\x83\x86\x84\x01" + bytes([len(host)]) + host.encode()  # POST, http, / and the authority, in HPACK

    def frame(kind, flags, stream, payload=b""):
        return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload

    with socket.create_connection(("127.0.0.1", 80), timeout=0.5) as client:
        client.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0) + frame(1, 4, 1, headers))
        with contextlib.suppress(TimeoutError):
            while client.recv(4096):
                pass
        client.sendall(frame(3, 0, 1, (8).to_bytes(4)))  # RST_STREAM with CANCEL


def reasons(node, app):
    return [one["reason"] for entry in node.state()["apps"] if entry["app"] == f"/{app}" for one in entry["instances"]]


@pytest.mark.parametrize("app, address, send", [("http1", "10.77.0.1", impatient_http1), ("http2", "10.77.0.3", impatient_http2)])
def test_silent_instance_is_ejected_although_clients_give_up_early(node, app, address, send):
    with dropping(f"ip daddr {address}"):
        wait_until(lambda: send(f"{app}.test") or reasons(node, app) == ["connection_timeout", "ok"], "the instance is ejected",
                   detail=lambda: reasons(node, app), interval=0.1)


def test_abandoned_requests_count_as_errors_if_no_instance_is_reachable(node):
    def errors():
        impatient_http2("only.test")
        return next(entry["connect_errors"] for entry in node.state()["apps"] if entry["app"] == "/only")

    with dropping("ip daddr 10.77.0.7"):
        wait_until(errors, "the requests count as connect errors", interval=0.1)


def test_slow_instance_whose_clients_cancel_keeps_its_share_although_probes_are_blocked(node):
    with dropping(f"ip saddr != {HAPROXY_SOURCE} ip daddr 10.77.0.5"):
        for _ in range(5):  # this takes longer than two readings of the statistics and a probe
            for send in (impatient_http1, impatient_http1, impatient_http2, impatient_http2):
                send("slow.test")
                assert reasons(node, "slow") == ["ok", "ok"]


@pytest.mark.parametrize("app", TLS_APPS)
def test_host_header_does_not_affect_the_verification_of_an_instance(node, app):
    assert not node.reported()
    assert request(f"{app}.internal")[0] == TLS_APPS[app][1]
