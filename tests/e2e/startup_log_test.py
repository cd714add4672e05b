#!/usr/bin/env python3
"""Checks the daemon's startup log: version, driver, listen addresses, readiness and log level.

Usage: startup_log_test.py MUSTER
Runs in a new network namespace, against a stub Mesos master on loopback. Requires root.
"""

import contextlib
import http.server
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request

MUSTER = os.path.abspath(sys.argv[1])
HTTP, DNS, GOSSIP = "127.0.0.1:61431", "127.0.0.1:5353", "127.0.0.1:61430"
CLUSTER = "5c1b4e7e-0000-4000-8000-000000000001"
LEADER = {"id": CLUSTER, "pid": "master@127.0.0.1:5050", "port": 5050, "hostname": "127.0.0.1"}
AGENT = {"id": f"{CLUSTER}-S0", "hostname": "10.2.0.1", "port": 5051, "pid": "slave(1)@10.2.0.1:5051", "active": True,
         "attributes": {}, "resources": {}}
STATE = {**LEADER, "version": "1.11.0", "leader": LEADER["pid"], "leader_info": LEADER, "slaves": [AGENT], "frameworks": [],
         "recovered_slaves": [], "orphan_tasks": [], "unregistered_frameworks": [], "completed_frameworks": []}
BASE_CONFIG = f"""
mesos.masters = "http://127.0.0.1:5050"
mesos.mode = "poll"
mesos.poll_interval = "1s"
metrics.listen = "{HTTP}"
dns.listen = "{DNS}"
dns.upstreams = []
lb.namespace_folders = []
state.directory = ""
control.socket = ""
log.format = "json"
"""
READY = r"\bnode is ready\b"


class MasterHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps(STATE).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def status():
    """Returns /v1/status, or None if the daemon is not listening yet."""
    with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{HTTP}/v1/status", timeout=10) as response:
        return json.load(response)
    return None


class StartupLogTest(unittest.TestCase):
    def start_master(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 5050), MasterHandler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)

    def start_daemon(self, *settings):
        directory = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, directory)
        config, self.log = directory / "muster.toml", directory / "log"
        config.write_text(BASE_CONFIG + "\n".join(settings))
        with self.log.open("w") as log:
            self.daemon = subprocess.Popen([MUSTER, "agent", "--config", config], stderr=log)
        self.addCleanup(self.daemon.wait, 30)
        self.addCleanup(self.daemon.terminate)
        self.wait_until(status)

    def wait_until(self, condition):
        deadline = time.monotonic() + 60
        while not condition():
            self.assertIsNone(self.daemon.poll(), self.log.read_text())
            self.assertLess(time.monotonic(), deadline, self.log.read_text())
            time.sleep(0.05)

    def messages(self, level, pattern=""):
        """Returns the logged messages of `level` that match `pattern`."""
        entries = [json.loads(line) for line in self.log.read_text().split("\n")[:-1]]
        return [entry["message"] for entry in entries if entry["level"] == level and re.search(pattern, entry["message"])]

    def assert_logged(self, pattern):
        self.assertTrue(self.messages("info", pattern), f"no match for {pattern} in:\n{self.log.read_text()}")

    def test_version_driver_and_addresses(self):
        self.start_daemon(f'gossip.listen = "{GOSSIP}"')
        current = status()
        self.assert_logged(rf"^muster {re.escape(current['version'])}\b")
        self.assertIn(current["lb"]["driver"], ("nft", "ipvs", "bpf"), self.log.read_text())
        self.assert_logged(rf"^lb: .*\b{current['lb']['driver']}\b")
        for component, address in (("http", HTTP), ("dns", DNS), ("gossip", GOSSIP)):
            self.assert_logged(rf"^{component}: .*{re.escape(address)}")

    def test_disabled_components(self):
        self.start_daemon("lb.enabled = false", "dns.enabled = false")
        self.assert_logged(r"^lb: .*lb\.enabled")
        self.assert_logged(r"^dns: .*dns\.enabled")
        self.assertEqual(self.messages("info", re.escape(DNS)), [])

    def test_readiness_is_logged_once_after_the_first_state(self):
        self.start_daemon("lb.enabled = false")
        # The daemon evaluates readiness once per second.
        self.wait_until(lambda: status()["uptime_seconds"] >= 3)
        self.assertFalse(status()["ready"])
        self.assertEqual(self.messages("info", READY), [])

        self.start_master()
        self.wait_until(lambda: self.messages("info", READY))
        current = status()
        self.assertTrue(current["ready"])
        self.wait_until(lambda: status()["uptime_seconds"] >= current["uptime_seconds"] + 3)
        self.assertEqual(len(self.messages("info", READY)), 1)

    def check_only_warnings_are_logged(self, level):
        # The empty list causes a warning at startup.
        self.start_daemon("lb.enabled = false", f'log.level = "{level}"', "dns.ip_sources = []")
        self.assertEqual(self.messages("info"), [])
        self.wait_until(lambda: self.messages("warning", r"dns\.ip_sources"))

    def test_level_warning(self):
        self.check_only_warnings_are_logged("warning")

    def test_level_warn(self):
        self.check_only_warnings_are_logged("warn")


def main():
    if len(sys.argv) == 2:
        if os.geteuid() != 0 or subprocess.run(["unshare", "--net", "true"]).returncode != 0:
            print("SKIPPED: needs root to create a network namespace")
            return 77
        os.execvp("unshare", ["unshare", "--net", sys.executable, "-B", *sys.argv, "inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    return 0 if unittest.main(argv=sys.argv[:1], exit=False, verbosity=2).result.wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main())
