"""Property test: whatever labels other apps have, a real HAProxy keeps serving the valid apps. MUSTER_SEED selects the labels."""

import os
import random
import socket

import pytest

from testkit import line_mentions, wait_until
from testkit.ingress import app_task, edge_node, is_listening, request, wait_for_app

SEED = int(os.environ.get("MUSTER_SEED", "1"))
ROUNDS, APPS_PER_ROUND = 2, 20
NODE_PORTS = [22, 5051, 31500]
OCCUPIED_PORT, SERVICE_PORT, HEALTH_PORT = 12345, 10005, 9090
VALUES = {
    "PORT": [str(port) for port in (*NODE_PORTS, 80, 443, HEALTH_PORT, 9091, 61421, OCCUPIED_PORT, SERVICE_PORT, 10006, 12000, 12001)],
    "BIND_ADDR": ["192.0.2.77", "0.0.0.0", "::", "::ffff:0.0.0.0", "127.0.0.1", "10.77.0.1", "fe80::1", "ff02::1", "2001:db8::1", "224.0.0.1", "x"],
    "BIND_OPTIONS": ["ciphers NOSUCH", "ciphersuites NOSUCH", "alpn " + "a" * 300, "alpn ,", "strict-sni", "v6only", "tfo", "maxconn 65535",
                     "ssl-min-ver TLSv1.3 ssl-max-ver TLSv1.0", "no-tlsv10 no-tlsv11 no-tlsv12 no-tlsv13", "tfo " * 70],
    "SSL_CERT": ["/etc/ssl/none", "/etc/ssl/none", "missing.pem"],
    "BACKEND_HEAD": ["backend {backend}\n  timeout server 999999999d\n", "backend {backend}\n  timeout connect 5s\n", "global\n  maxconn 1\n"],
    "BALANCE": ["uri", "source", "random(255)", "hdr(" + "x" * 3000 + ")", "rdp-cookie", "url_param a check_post"],
    "MODE": ["tcp", "http"],
    "STICKY": ["true"],
    "AUTH": ["r" * 3000 + ":joe:$5$salt$" + "a" * 43, "r:joe:aaaaaaaaaaaaa", "\n"],
    "HTTP_BACKEND_PROXYPASS_PATH": ["/a(b", "/" + "a" * 3900, "/$1"],
    "BACKEND_NETWORK_ALLOWED_ACL": ["0.0.0.0/0 ::/0", " ".join(f"10.0.{i}.0/24" for i in range(200))],
}
INVALID_APPS = {
    "x-address": {"PORT": "12100", "BIND_ADDR": "192.0.2.77"},
    "x-cipher": {"PORT": "12101", "SSL_CERT": "none", "BIND_OPTIONS": "ciphers NOSUCH"},
    "x-shared": {"PORT": str(SERVICE_PORT), "BIND_ADDR": "0.0.0.0"},
    "x-foreign": {"PORT": str(OCCUPIED_PORT)},
    "a-absent": {"PORT": str(SERVICE_PORT), "BIND_ADDR": "192.0.2.77"},  # sorts before the port's owner
} | {f"x-{port}": {"PORT": str(port)} for port in [*NODE_PORTS, HEALTH_PORT]}


def random_labels(generator):
    return {name: generator.choice(values) for name, values in VALUES.items() if generator.random() < (0.8 if name == "PORT" else 0.3)}


def assert_valid_app_is_unaffected():
    assert {request("good.test"), *(request("any", port=SERVICE_PORT) for _ in range(10))} == {(200, "0")}
    assert not any(map(is_listening, NODE_PORTS))


@pytest.fixture(scope="module")
def rounds():
    """The tasks to add in each round. The last task of a round is a valid app that needs a reload."""
    print(f"MUSTER_SEED={SEED}")
    generator = random.Random(SEED)
    rounds = [[app_task(f"z{number}", number, **random_labels(generator)) for number in range(first, first + APPS_PER_ROUND)]
              + [app_task(f"new{index}", 1 + index, BALANCE="source")] for index, first in enumerate(range(200, 200 + 100 * ROUNDS, 100))]
    rounds[0][:0] = [app_task(name, number, **labels) for number, (name, labels) in enumerate(INVALID_APPS.items(), 100)]
    return rounds


@pytest.fixture(scope="module")
def shared_node():
    with edge_node(app_task("good", 0, PORT=str(SERVICE_PORT))) as node, socket.create_server(("0.0.0.0", OCCUPIED_PORT)):
        node.install_certificates()  # without sources, the only certificate is the placeholder `none`
        node.start()
        yield node


@pytest.fixture
def node(shared_node, rounds):
    """A running node that has the apps of all rounds."""
    node = shared_node
    if not node.daemon.process:
        node.start_daemon()
    elif node.reported():
        return node
    wait_for_app("good.test")
    for tasks in rounds:
        for task in tasks:
            node.add_task(task)
        wait_for_app(f"{tasks[-1]['name']}.test")
        wait_until(node.is_settled, "every app is either served or excluded", interval=0.2)
        assert_valid_app_is_unaffected()
    wait_until(lambda: {f"/{name}" for name in INVALID_APPS} <= node.reported(), "the invalid apps are reported", interval=0.2)
    return node


def test_only_invalid_apps_are_reported(node):
    assert not {"/good", "/new0", "/new1"} & node.reported()


def test_valid_app_keeps_its_host_and_port_and_node_ports_stay_closed(node):
    assert_valid_app_is_unaffected()
    node.assert_no_failed_reloads()


def test_edge_command_does_not_call_an_invalid_app_good(node):
    table = node.muster("edge")
    assert line_mentions(table, "/good", f":{SERVICE_PORT}"), table
    good_rows = [line for line in table.splitlines() if line.split()[-1:] == ["good"]]
    assert not [row for row in good_rows if any(f"/{name} " in row for name in INVALID_APPS)]


def test_health_check_accepts_any_host_header_but_statistics_do_not(node):
    assert request("edge.example.org", "/_haproxy_health_check", HEALTH_PORT)[0] == 200
    assert request("edge.example.org", "/haproxy?stats;csv", HEALTH_PORT)[0] == 421


def test_haproxy_starts_from_the_files_without_the_daemon(node):
    node.restart_haproxy_without_daemon()
    wait_for_app("new0.test")
    assert_valid_app_is_unaffected()
