"""The daemon recovers from a configuration that passes `haproxy -c` but prevents a start or reload, and from a lost stats socket."""

import socket

from testkit import wait_until
from testkit.ingress import app_task, edge_node, request, wait_for_app

TOO_MANY_CONNECTIONS = "maxconn 50000\n"  # above HAProxy's file descriptor limit
RESTART_DELAY = 0.5  # seconds


def serves_after_restart(node):
    """Restarts an HAProxy that has exited, as systemd does."""
    if node.haproxy.poll() is not None:
        node.start_haproxy()
    return request("web.test")[0] == 200


def blames_only(node, file):
    problems = node.state().get("problems", [])
    return [one["label"] for one in problems] == [file] and "journalctl" in problems[0]["what"] and node.is_settled()


def test_bisection_excludes_only_the_file_that_prevents_the_start():
    with edge_node(app_task("web", 0), app_task("dedicated", 1, BALANCE="source")) as node:
        (node.additions / "global.cfg").write_text(TOO_MANY_CONNECTIONS)
        (node.additions / "http.cfg").write_text("http-request deny if { path_beg /admin }\n")
        node.start()
        wait_until(lambda: node.haproxy.poll() is not None, "the first start fails")
        wait_until(lambda: serves_after_restart(node), "HAProxy starts without the untested items", interval=RESTART_DELAY)
        assert request("web.test", "/admin")[0] == 403

        process = node.haproxy
        wait_for_app("dedicated.test")
        wait_until(lambda: blames_only(node, "global.cfg"), "bisection blames the file", interval=0.2)
        assert process.poll() is None, "HAProxy exited during the bisection"
        log = node.daemon.log()
        assert "problem (edge):" in log and "problem (edge) resolved" not in log, "the status was healthy during the bisection"

        node.restart_haproxy_without_daemon()
        wait_for_app("dedicated.test")


def test_haproxy_keeps_serving_without_its_stats_socket_and_gets_updates_again():
    def serves_and_has_socket():
        assert request("web.test")[0] == 200
        with socket.socket(socket.AF_UNIX) as client:
            return client.connect_ex(str(path)) == 0 and node.is_settled()

    with edge_node(app_task("web", 0)) as node:
        node.start()
        wait_for_app("web.test")
        path = node.directory / "stats.sock"
        for number, leaves_dead_socket in enumerate((False, True), 1):  # a second HAProxy that has exited leaves one
            wait_until(node.is_settled, "HAProxy runs the current configuration")
            path.unlink()
            if leaves_dead_socket:
                with socket.socket(socket.AF_UNIX) as dead:
                    dead.bind(str(path))
            wait_until(serves_and_has_socket, "a reload restores the socket", interval=0.1, timeout=40)
            node.add_task(app_task(f"new{number}", number))
            wait_for_app(f"new{number}.test")
        assert "another process" not in node.daemon.log() and "exited during a reload" not in node.daemon.log()


def test_foreign_listener_is_found_if_haproxy_has_started_with_an_empty_file():
    """Such an HAProxy has a master socket but no stats socket, like one that has lost it. However, it holds no port."""
    with edge_node(app_task("web", 0), app_task("db", 1, PORT="10005")) as node:
        node.start()
        wait_for_app("web.test")
        node.daemon.stop()
        for file in node.files.rglob("*.cfg"):
            file.write_text("")
        node.restart_haproxy_without_daemon()
        with socket.create_server(("", 80)):
            node.start_daemon()
            wait_until(lambda: request("db.test", port=10005)[0] == 200, "the service port opens", interval=0.2)
