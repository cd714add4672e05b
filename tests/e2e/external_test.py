#!/usr/bin/env python3
"""What runs outside of Mesos has a VIP: external_test.py MUSTER-DEV MUSTER

One cluster of three. The servers are started by this test on two of its nodes, and Mesos knows nothing of them.
"""

import subprocess
import sys
import tempfile

from web_cluster import DEV, NAME, NODES, check, dev, lacks_problem, on, problems, publisher, run, until

URL = "http://db.external.l4lb.thisdcos.directory:5432/"
SERVER = "import http.server as h; h.test(h.SimpleHTTPRequestHandler, port=5432, bind='0.0.0.0')"
CONFIGURATION = """
[[vip]]
name = "db:5432"
backends = ["10.66.0.1:5432", "10.66.0.2:5432"]

[[vip]]
name = "nobody:1"
backends = ["10.66.0.3:1"]
"""


def start(node):
    return subprocess.Popen([DEV, "exec", "--name", NAME, str(node), "--", sys.executable, "-c", SERVER],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def answers(node):
    return on(node, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "-m", "5", URL) == "200"


def walk():
    servers = [start(1), start(2)]
    try:
        until("each node reaches it by its name", lambda: all(answers(node) for node in NODES))

        servers[0].terminate()
        servers[0].wait(20)
        until("a server that has gone is left out", lambda: all(answers(3) for _ in range(20)))

        first = publisher()
        dev("kill-agent", first)
        until("another node publishes", lambda: publisher() not in (None, first))
        others = [node for node in NODES if node != first]
        check("it serves on", all(answers(node) for node in others for _ in range(10)))
        dev("start-agent", first)
        until("it does so on a node that is back", lambda: answers(first))
        check("no node reports a conflicting declaration", all(lacks_problem(node, "vips_declared") for node in NODES), [problems(node) for node in NODES])
    finally:
        for server in servers:
            server.terminate()
            server.wait(20)


with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
    file.write(CONFIGURATION)
    file.flush()
    run(walk, "--extra-config", file.name)
