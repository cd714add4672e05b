#!/usr/bin/env python3
"""VIPs whose backends all refuse connections or are on a dead host are reported: vip_outage_test.py MUSTER-DEV MUSTER"""

import subprocess
import sys
import tempfile

from web_cluster import DEV, NAME, check, dev, has_problem, metric, muster_json, on, problems, run, until

CLOSED, DEAD = "closed.external:80", "dead.external:80"
CONFIGURATION = """
[[vip]]
name = "closed:80"
backends = ["10.66.0.1:7001", "10.66.0.2:7001"]

[[vip]]
name = "dead:80"
backends = ["10.66.0.3:7001"]
"""
SERVER = "import http.server as h; h.test(h.SimpleHTTPRequestHandler, port=7001, bind='0.0.0.0')"


def is_reported(vip):
    return metric(1, f'muster_vip_without_backends{{name="{vip}"}}') == 1


def connect_and_check(vip):
    """Makes one client connection, unless the VIP is already reported."""
    if is_reported(vip):
        return True
    on(1, "curl", "-s", "-m", "4", f"http://{vip.split(':')[0]}.l4lb.thisdcos.directory/")
    return False


def failed_node_checks():
    return [(one["to"], one["what"]) for one in muster_json(1, "connectivity")[1].get("failed", []) if one["what"] not in ("vip", "name")]


def walk():
    dev("cut", 3)
    until("both VIPs have a metric series", lambda: all([connect_and_check(CLOSED), connect_and_check(DEAD)]), lambda: problems(1))
    until("muster status names both VIPs", lambda: has_problem(1, "vips_empty", CLOSED, DEAD), lambda: problems(1))
    check("muster status fails", muster_json(1, "status")[0] != 0)
    until("muster connectivity reports the dead host once", lambda: failed_node_checks() == [("10.66.0.3", "answer")], failed_node_checks)

    server = subprocess.Popen([DEV, "exec", "--name", NAME, "2", "--", sys.executable, "-c", SERVER],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        until("one recovered backend clears its VIP without a client connection", lambda: is_reported(DEAD) and not is_reported(CLOSED))
    finally:
        server.terminate()
        server.wait(20)


with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
    file.write(CONFIGURATION)
    file.flush()
    run(walk, "--extra-config", file.name)
