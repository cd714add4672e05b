"""One client's flood is counted, and its slow names do not fail the lookups of others."""

import contextlib
import pathlib
import signal
import socket
import socketserver
import ssl
import struct
import threading
import time

import pytest

from testkit import require_namespaces, require_programs, run
from testkit.daemon import Daemon
from testkit.upstreams import NXDOMAIN, SERVERS, TcpServer, dns_daemon, dns_host, make_query, query

OVERFLOW = 'muster_dns_dropped_total{reason="overflow"}'
LOCAL_ONLY = 'dns.listen = "127.0.0.1:53"\ndns.upstreams = []\n'


@pytest.fixture
def host(directory):
    require_namespaces()
    with dns_host(directory, SERVERS[:1]):
        yield


def kernel_drops():
    """Returns the drops of the UDP sockets on port 53."""
    rows = [line.split() for line in pathlib.Path("/proc/thread-self/net/udp").read_text().splitlines()[1:]]
    return sum(int(row[-1]) for row in rows if row[1].endswith(":0035"))


def send_queries(names):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        for name in names:
            client.sendto(make_query(name), ("127.0.0.1", 53))


def test_queries_that_overflow_the_socket_are_counted(host, directory):
    with dns_daemon(directory, LOCAL_ONLY) as daemon:
        send_queries(["localhost"] * 100)
        assert query("localhost") == 0 and daemon.metric(OVERFLOW) == 0
        daemon.process.send_signal(signal.SIGSTOP)
        try:
            while not kernel_drops():
                send_queries(["localhost"] * 1000)
        finally:
            daemon.process.send_signal(signal.SIGCONT)
        daemon.wait_until(lambda: daemon.metric(OVERFLOW) == kernel_drops(), "the metric equals the kernel's counter")


def test_dns_starts_without_cap_net_admin(host, directory):
    require_programs("setpriv")
    with Daemon(directory, wrapper=("setpriv", "--bounding-set=-net_admin")) as daemon:
        daemon.start(f'mesos.masters = "http://127.0.0.1:5050"\ncontrol.socket = ""\nstate.directory = ""\nlb.enabled = false\n{LOCAL_ONLY}')
        daemon.wait_until(lambda: daemon.get("/v1/status"), "the daemon has started")
        assert query("localhost") == 0


@contextlib.contextmanager
def tls_upstream(directory):
    """Responds with NXDOMAIN, but ignores the names that start with "slow". Yields its certificate's file."""
    certificate, key = directory / "upstream.pem", directory / "upstream.key"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=upstream",
        "-addext", f"subjectAltName=IP:{SERVERS[0]}", "-keyout", key, "-out", certificate, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), context.wrap_socket(self.request, server_side=True) as connection, connection.makefile("rb") as stream:
                while length := stream.read(2):
                    message = stream.read(int.from_bytes(length, "big"))
                    if not message[13:].startswith(b"slow"):
                        connection.sendall(length + message[:2] + struct.pack("!H", 0x8180 | NXDOMAIN) + message[4:])

    with TcpServer((SERVERS[0], 853), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.2,), daemon=True).start()
        try:
            yield certificate
        finally:
            server.shutdown()


@pytest.mark.parametrize("names, connections", [(1_200, 1), (8_600, 2)], ids=["one_connection", "replaced_connection_slow"])
def test_names_that_a_tls_upstream_ignores_fail_no_other_lookup(host, directory, names, connections):
    require_programs("openssl")
    with tls_upstream(directory) as certificate, dns_daemon(
            directory, f'dns.listen = "127.0.0.1:53"\ndns.upstreams = ["tls://{SERVERS[0]}"]\ndns.upstream_ca_file = "{certificate}"\n') as daemon:
        for first in range(0, names, 25):  # at most 250 a second, so that fewer than 2,048 are pending
            send_queries(f"slow{number}.example.org" for number in range(first, first + 25))
            assert query(f"fast{first}.example.org") == NXDOMAIN
            time.sleep(0.1)
        assert sum(daemon.metric(f'muster_dns_tls_handshakes_total{{kind="{kind}"}}') for kind in ("full", "resumed")) == connections
        assert "upstreams" not in daemon.api.problems()
