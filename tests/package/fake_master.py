#!/usr/bin/env python3
"""Runs a Mesos master on 127.0.0.1:5050 whose only task has a VIP and a virtual host."""

import pathlib
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from testkit import mesos  # noqa: E402

ADDRESS = "10.0.0.11"
TASK = mesos.task("web.1", [mesos.port(31000, "/web:80")], ADDRESS,
                  labels=mesos.labels({"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "www.example.org"}))

with mesos.StubMaster(mesos.state([mesos.agent(ADDRESS)], [TASK], hostname=ADDRESS)):
    signal.pause()
