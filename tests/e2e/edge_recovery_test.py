#!/usr/bin/env python3
"""The daemon recovers from a configuration that passes `haproxy -c` but prevents a start or reload.

edge_recovery_test.py MUSTER
"""

import time

from edge_node import app_task, check, edge_node, request, run, until

TOO_MANY_CONNECTIONS = "maxconn 50000\n"  # above HAProxy's file descriptor limit


def serves_after_restart(node):
    """Restarts an HAProxy that has exited, as systemd does."""
    if node.haproxy.poll() is not None:
        time.sleep(0.5)  # the restart delay
        node.spawn_haproxy()
    return request("web.test")[0] == 200


def blames_only(node, file):
    problems = node.api().get("problems", [])
    return [one["label"] for one in problems] == [file] and "journalctl" in problems[0]["what"] and node.is_settled()


def test():
    with edge_node([app_task("web", 0), app_task("dedicated", 1, BALANCE="source")]) as node:
        (node.additions / "global.cfg").write_text(TOO_MANY_CONNECTIONS)
        (node.additions / "http.cfg").write_text("http-request deny if { path_beg /admin }\n")
        node.start_daemon()
        node.start_haproxy()
        until("the first start fails", lambda: node.haproxy.poll() is not None)
        until("HAProxy starts without the untested items", lambda: serves_after_restart(node))
        check("the access rule is in force", request("web.test", "/admin")[0] == 403)
        master = node.haproxy.pid
        until("bisection clears the innocent app", lambda: request("dedicated.test")[0] == 200)
        until("bisection blames the file", lambda: blames_only(node, "global.cfg"))
        check("HAProxy kept running", node.haproxy.poll() is None and node.haproxy.pid == master)
        node.stop_daemon()
        node.stop_haproxy()
        node.start_haproxy()
        until("HAProxy starts from the files without the daemon", lambda: request("dedicated.test")[0] == 200)


run(test)
