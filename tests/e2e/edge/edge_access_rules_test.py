"""The operator's access rules apply, or their ports are closed. Each line in edge.d has its effect, or is reported."""

import socket
import time

import pytest

from testkit import line_mentions, run, wait_until
from testkit.checks import check_duration
from testkit.ingress import app_task, edge_node, is_listening, request, wait_for_app
from testkit.waiting import poll

CLIENT, OFFICE = "127.0.0.1\n", "198.51.100.7\n"
HEALTH_PORT, SERVICE_PORT = 9090, 10005
# As a Windows editor saves a copy from another haproxy.cfg.
STOCK_DEFAULTS = "\ufeffdefaults\r\n\tlog\tglobal\r\n\tmode\thttp\r\n\toption\thttplog\r\n\ttimeout connect 5000\r\n"


def health():
    return request("localhost", "/_haproxy_health_check", HEALTH_PORT)[0]


def status(path="/"):
    return request("web.test", path)[0]


@pytest.fixture
def node():
    with edge_node(app_task("web", 0, PORT=str(SERVICE_PORT), MODE="http"), app_task("db", 1, PORT="10006", MODE="tcp")) as node:
        yield node


def test_damaged_list_keeps_the_running_rules_and_closes_the_ports_after_a_crash(node):
    addresses = node.directory / "allow.lst"
    addresses.write_text(OFFICE)
    (node.additions / "http.cfg").write_text(f"http-request deny unless {{ src -f {addresses} }}\n")
    node.start()
    wait_until(lambda: status() == 403 and (node.files / "edge.d-loaded/http.cfg").exists(), "the daemon sees HAProxy run the rule")

    addresses.write_text(OFFICE + "198.51.100.8 # office\n")
    node.daemon.stop()
    node.start_daemon()
    node.add_task(app_task("new", 2, BALANCE="source"))  # needs a reload
    wait_until(lambda: "http.cfg" in (state := node.haproxy_state()).get("last_error", "") and state["wants_reload"], "the reload is blocked")
    assert (status(), health()) == (403, 200)

    def restarts():  # as systemd does
        assert status() != 200
        if node.haproxy.poll() is not None:
            node.start_haproxy()
        return request("any", port=SERVICE_PORT)[0] == 200

    node.haproxy.terminate()
    node.haproxy.wait()
    wait_until(restarts, "the service ports open, because tcp.cfg is not affected", interval=0.5)
    wait_until(lambda: node.haproxy_state()["answers"], "the daemon connects to HAProxy")
    assert not is_listening(80) and not is_listening(9091) and health() == 503
    assert {one["app"]: one["status"]["state"] for one in node.state()["apps"]}["/web"] == "failed"

    loaded = node.files / "edge.d-loaded/http.cfg"
    wait_until(lambda: "deny" not in loaded.read_text(), "the daemon sees HAProxy run with closed ports")
    addresses.write_text(CLIENT)
    wait_until(lambda: health() == 200, "the repair is noticed")
    assert status() == 200
    addresses.write_text(OFFICE)
    wait_until(lambda: status() == 403, "an edit of the list takes effect")


def test_first_version_with_a_typo_closes_only_its_own_ports(node):
    (node.additions / "tcp.cfg").write_text("tcp-request connection reject unless { src 192.0.2.0/24 }\ntimeout clinet 5s\n")
    (node.additions / "http.cfg").write_text("timeout clinet 5s\n")  # has no access rules
    node.start()
    wait_for_app("web.test")
    wait_until(lambda: node.haproxy_state()["answers"], "the daemon connects to HAProxy")
    assert not is_listening(SERVICE_PORT) and health() == 503
    assert node.haproxy_state()["open_ports"] == [80, 9091]
    assert line_mentions(node.muster("edge"), "closed", "tcp.cfg")
    assert {one["app"]: one["status"]["state"] for one in node.state()["apps"]}["/db"] == "failed"


def test_rejected_first_version_closes_its_ports_only_at_the_next_start(node, monkeypatch):
    monkeypatch.setenv("INVOCATION_ID", "0123abcd")  # as systemd does
    node.start()
    wait_for_app("web.test")
    wait_until(node.is_settled, "HAProxy has the configuration")
    pid = node.haproxy_state()["pid"]
    (node.additions / "http.cfg").write_text("http-request denny unless { src 192.0.2.0/24 }\n")
    wait_until(lambda: "http.cfg" in node.muster("status"), "the status names the file", interval=1)
    assert (status(), health(), node.haproxy_state()["pid"]) == (200, 200, pid)

    node.daemon.stop()
    node.start_daemon()
    node.add_task(app_task("new", 2, BALANCE="source"))  # needs a reload
    wait_for_app("new.test")

    monkeypatch.setenv("INVOCATION_ID", "4567cdef")
    node.restart_haproxy_without_daemon()
    wait_until(lambda: request("any", port=SERVICE_PORT)[0] == 200, "the service ports open")
    assert not is_listening(80)
    node.install_certificates()  # reloads HAProxy
    node.start_daemon()
    wait_until(lambda: is_listening(80) or (node.files / "edge.d-loaded/http.cfg").exists(), "the daemon reloads HAProxy")
    assert not is_listening(80) and health() == 503


@pytest.mark.timed
def test_closed_ports_open_as_soon_as_a_server_name_resolves(node):
    hosts, switch = node.directory / "hosts", node.directory / "nsswitch.conf"
    hosts.touch()
    switch.write_text("hosts: files\n")
    for file in (hosts, switch):
        run("mount", "--bind", file, f"/etc/{file.name}", check=True)
    (node.additions / "http.cfg").write_text("http-request deny if { path /admin }\nbackend old\n  server old old.test:8000\n")
    node.start()
    wait_until((node.files / "edge.d-loaded/http.cfg").exists, "the daemon sees HAProxy run")
    assert not poll(lambda: is_listening(80), 7)  # outlasts the check of the files that follows a start
    hosts.write_text("127.0.0.1 old.test\n")
    began = time.monotonic()
    wait_until(lambda: status() == 200, "the ports open", timeout=30)
    check_duration("the ports open", time.monotonic() - began, 5)
    assert status("/admin") == 403


def test_lines_take_effect_or_are_reported(node):
    for name, text in {
        "defaults.cfg": STOCK_DEFAULTS,
        "http.cfg": "frontend http-in\n  mode http\n  timeout server 5m\n  http-request allow if { path /open }\n"
                    "  http-request return status 418 content-type text/plain string 'tea if hot' if { path /tea } or { path /open }\n"
                    "  use_backend old if { path /open } { url_param(old) -m found }\n  http-request deny\n"
                    "backend old\n  http-request return status 204\n",
        "allowlist.cfg": "http-request deny unless { src 192.0.2.0/24 }\n",
        "limits.conf": "timeout server 5m\n",
    }.items():
        (node.additions / name).write_text(text)
    node.start()
    wait_for_app("web.test", "/open")
    assert [status(path) for path in ("/tea", "/open?old=1", "/")] == [418, 204, 403]
    with socket.create_connection(("127.0.0.1", 10006), timeout=20) as client:
        client.sendall(b"PING\r\n\r\n")
        assert b"'PING'" in client.makefile("rb").read(), "the instance, not HAProxy, rejects this request"
    assert node.reported() - {"/db"} == {"http.cfg", "allowlist.cfg", "limits.conf"}
    output = node.muster("edge")
    assert line_mentions(output, "allowlist.cfg", "http.cfg", "tcp.cfg") and line_mentions(output, "timeout server 5m", "defaults.cfg")
