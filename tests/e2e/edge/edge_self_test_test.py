"""The self-test sends requests through the ingress, and the statistics on the health port are those that zdd.py needs."""

import collections
import csv
import socket
import socketserver
import threading

import pytest

from testkit import wait_until
from testkit.ingress import EdgeNode, app_task, request, wait_for_app

HEALTH_PORT = 9090


def version_task(name, number, started_at):
    task = app_task(name, number, VHOST="shop.test", PORT="10001")
    labels = {"GROUP": "shop", "STARTED_AT": started_at, "NEW_INSTANCES": "0", "TARGET_INSTANCES": "2"}
    task["labels"]["labels"] += [{"key": f"HAPROXY_DEPLOYMENT_{key}", "value": text} for key, text in labels.items()]
    return task


OLD = [version_task("blue", number, "2026-01-01T00:00:00") for number in (0, 1)]
NEW = version_task("green", 2, "2026-02-01T00:00:00")


@pytest.fixture(scope="module")
def node():
    """The operator's rules reject the self-test's address, delete its header, and log every request."""
    with EdgeNode() as node:
        node.stream(OLD)
        rules = "tcp-request connection reject unless { src 127.0.0.1 }\n"
        (node.additions / "http.cfg").write_text(rules + "http-request deny unless { src 127.0.0.1 }\nhttp-after-response del-header x- -m beg if { ssl_fc }\n")
        (node.additions / "tcp.cfg").write_text(rules)
        (node.additions / "defaults.cfg").write_text("log stdout format raw local0\n")
        node.install_certificates()
        node.start()
        wait_for_app("shop.test")
        yield node


def self_test(node):
    return next((one for one in node.daemon.get("/v1/status")["self_test"] if one["path"] == "ingress"), {"result": ""})


def test_self_test_passes_despite_access_rules_and_is_not_logged(node):
    wait_until(lambda: self_test(node)["result"] == "passed", "the self-test passes", detail=lambda: self_test(node))
    assert "127.61.42.1" not in (node.directory / "haproxy.log").read_text()


class OtherProgram(socketserver.TCPServer):
    allow_reuse_port = True

    def finish_request(self, request, client_address):
        request.sendall(b"HTTP/1.0 200 OK\r\n\r\n")


@pytest.mark.parametrize("address, port", [("0.0.0.0", 443), ("10.77.0.1", 10050)])
def test_self_test_notices_another_program_on_a_port(node, address, port):
    with OtherProgram((address, port), None) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            wait_until(lambda: self_test(node)["result"] == "failed" and f":{port}" in self_test(node)["detail"], "the self-test fails",
                       detail=lambda: self_test(node))
        finally:
            server.shutdown()


def test_reserved_route_never_reaches_an_app(node):
    for port in (80, 10001):
        with socket.create_connection(("127.0.0.1", port), timeout=20, source_address=("127.61.42.1", 0)) as client:
            client.sendall(b"GET / HTTP/1.0\r\nHost: shop.test\r\n\r\n")
            assert b"x-muster-self-test" in client.recv(1024)


def statuses():
    """Returns the status of each server of the deployment group. Column names must be identifiers."""
    header, *lines = request("localhost", "/haproxy?stats;csv", HEALTH_PORT)[1].splitlines()
    row_type = collections.namedtuple("Row", header.lstrip("# ").split(",")[:-1])
    rows = [row_type(*values[:-1]) for values in csv.reader(lines)]
    return sorted(row.status for row in rows if row.pxname == "shop_10001" and row.svname != "BACKEND")


def test_statistics_have_one_row_for_each_instance_of_a_deployment(node):
    assert request("localhost", "/_haproxy_getpids", HEALTH_PORT)[1].split() == [str(node.haproxy_state()["pid"])]
    assert statuses() == ["UP", "UP"]
    node.add_task(NEW)
    wait_until(lambda: statuses() == ["MAINT", "UP", "UP"], "an old instance drains", detail=statuses)
    node.kill_task(OLD[0])
    wait_until(lambda: statuses() == ["UP", "UP"], "the ended task has no row", detail=statuses)
