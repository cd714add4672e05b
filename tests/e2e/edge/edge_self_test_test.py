"""The self-test sends requests through the ingress, and the statistics on the health port are those that zdd.py needs."""

import collections
import csv
import socket
import socketserver
import threading

import pytest

from testkit import wait_until
from testkit.ingress import EdgeNode, Instance, app_task, request, wait_for_app

HEALTH_PORT = 9090


def version_task(name, number, started_at):
    task = app_task(name, number, VHOST="shop.test", PORT="10001")
    labels = {"GROUP": "shop", "STARTED_AT": started_at, "NEW_INSTANCES": "0", "TARGET_INSTANCES": "2"}
    task["labels"]["labels"] += [{"key": f"HAPROXY_DEPLOYMENT_{key}", "value": text} for key, text in labels.items()]
    return task


OLD = [version_task("blue", number, "2026-01-01T00:00:00") for number in (0, 1)]
NEW = version_task("green", 2, "2026-02-01T00:00:00")


class UploadInstance(Instance):
    def do_POST(self):
        self.respond(200, self.read_body())


@pytest.fixture(scope="module")
def node():
    """The operator's rules reject the self-test's address, delete its header, and log every request."""
    with EdgeNode() as node:
        node.stream(OLD, UploadInstance)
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
    assert statuses() == ["UP", "UP"]
    node.add_task(NEW)
    wait_until(lambda: statuses() == ["MAINT", "UP", "UP"], "an old instance drains", detail=statuses)
    node.kill_task(OLD[0])
    wait_until(lambda: statuses() == ["UP", "UP"], "the ended task has no row", detail=statuses)


def status_of(request_line, *headers, port=HEALTH_PORT):
    with socket.create_connection(("127.0.0.1", port), timeout=20) as client:
        client.sendall("\r\n".join([request_line, *headers, "", ""]).encode())
        return int(client.makefile().readline().split()[1])


def test_health_port_accepts_the_requests_of_marathon_lbs_clients(node):
    assert status_of("OPTIONS /_haproxy_health_check HTTP/1.0") == 200
    assert status_of("GET /_haproxy_health_check HTTP/1.1") == 200
    for query in ("stats;csv", "stats/;csv;norefresh", "stats;norefresh;csv"):
        assert status_of(f"GET /haproxy?{query} HTTP/1.1", "Host: localhost") == 200
        assert status_of(f"GET /haproxy?{query} HTTP/1.1", "Host: attacker.example") == 421
    assert status_of("GET /haproxy?stats HTTP/1.1", "Host: localhost") == 404
    assert status_of("GET /haproxy?stats;csv HTTP/1.1") == 400
    assert status_of("OPTIONS /haproxy?stats;csv HTTP/1.0") == 405
    assert status_of("POST /_haproxy_health_check HTTP/1.0") == 405
    assert status_of("OPTIONS /_haproxy_health_check HTTP/1.0", port=61421) == 405


def test_options_fails_when_get_does():
    with EdgeNode() as node:
        node.stream(OLD)
        node.start_daemon()
        wait_until(lambda: request("localhost", "/_haproxy_health_check", HEALTH_PORT)[0] == 503, "the check fails without HAProxy")
        assert status_of("OPTIONS /_haproxy_health_check HTTP/1.0") == 503


def test_process_list_has_the_old_worker_until_its_requests_end(node):
    def pids():
        status, body = request("localhost", "/_haproxy_getpids", HEALTH_PORT)
        return set(map(int, body.split())) if status == 200 else set()

    wait_until(lambda: node.is_settled() and pids() == {node.haproxy.pid, node.haproxy_state()["pid"]}, "one worker is left", detail=pids)
    before = pids()
    with socket.create_connection(("127.0.0.1", 80), timeout=20) as client:
        client.sendall(b"POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 1\r\n\r\n")
        (node.additions / "global.cfg").write_text("spread-checks 1\n")
        wait_until(lambda: before < pids(), "the list has both workers", detail=pids)
    wait_until(lambda: len(pids()) == 2, "the old worker exits", detail=pids)
