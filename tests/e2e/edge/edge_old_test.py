"""An edge node reports an HAProxy version that is too old."""

import os

from testkit import MUSTER, line_mentions, mesos, run
from testkit.daemon import Daemon

INSTALLED, REQUIRED = "2.4.22-f8e3218", "2.6"
PROBLEM = 3  # exit status


def test_edge_command_shows_the_installed_and_the_required_version(namespaces, directory):
    haproxy = directory / "haproxy"
    haproxy.write_text(f"#!/bin/sh\necho 'HAProxy version {INSTALLED} 2023/02/14 - https://haproxy.org/'\n")
    haproxy.chmod(0o755)
    labels = mesos.labels({"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "www.example.org"})
    state = mesos.state([mesos.agent("10.0.0.11")], [mesos.task("web.1", [mesos.port(31000)], "10.0.0.11", labels=labels)])
    with mesos.StubMaster(state), Daemon(directory) as daemon:
        daemon.start(f"""
mesos.masters = ["http://127.0.0.1:5050"]
node.address = "127.0.0.1"
dns.upstreams = []
state.directory = ""
control.socket = ""
[edge]
groups = ["*"]
directory = "{directory}/edge"
sockets = "{directory}"
additions = "{directory}/edge.d"
""", env={**os.environ, "PATH": f"{directory}:{os.environ['PATH']}"})
        daemon.wait_until(lambda: (done := run(MUSTER, "edge")).returncode == PROBLEM and line_mentions(done.stdout, INSTALLED, REQUIRED),
                          "`muster edge` shows both versions", detail=lambda: run(MUSTER, "edge"), interval=0.2)
