"""The daemon recovers from a configuration that passes `haproxy -c` but prevents a start or reload."""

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
