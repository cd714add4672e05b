#!/usr/bin/env python3
"""Tests the command line against a stub daemon on loopback: cli_usage_test.py MUSTER [TEST...]"""

import http.server
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.parse

SUCCESS, FAILURE, USAGE, PROBLEM = 0, 1, 2, 3
UNPRIVILEGED_ID = 65534
MUSTER = os.path.abspath(sys.argv.pop(1))

TASKS = [{"id": f"{name}.instance-1", "name": name, "state": "TASK_RUNNING", "health": "healthy",
          "ports": [{"endpoints": [f"127.0.0.1:{port}"], "vips": [f"{name}.marathon:80/tcp"]}]}
         for name, port in (("web", 31000), ("cart.shop", 31001))]
VIP = {"vip": "web.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp", "address": "11.0.0.1:80", "connections": 3,
       "backend": [{"endpoint": "127.0.0.1:31000", "weight": 1}]}
NODES = [{"endpoints": ["10.0.0.1:61420"], "status": "alive", "edge": False},
         {"endpoints": ["10.0.0.7:61420"], "status": "alive", "edge": True}]


class StubHandler(http.server.BaseHTTPRequestHandler):
    """Serves `server.responses` by path, and filters tasks by app as the daemon does."""

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        self.server.requests.append(self.path)
        response = self.server.responses.get(url.path)
        apps = urllib.parse.parse_qs(url.query).get("app")
        if url.path == "/v1/tasks" and apps:
            response = [task for task in response if task["name"] == ".".join(reversed(apps[0].strip("/").split("/")))]
        body = json.dumps(response).encode()
        self.send_response(404 if response is None else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def muster(*arguments, unprivileged=False):
    identity = {}
    if unprivileged and os.geteuid() == 0:
        identity = {"user": UNPRIVILEGED_ID, "group": UNPRIVILEGED_ID, "extra_groups": []}
    # Starting from a descriptor works even if the user cannot enter the build directory.
    with open(MUSTER, "rb") as binary:
        return subprocess.run(["muster", *arguments], executable=f"/proc/self/fd/{binary.fileno()}", pass_fds=[binary.fileno()],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, **identity)


def command_groups():
    """Returns the commands below each heading of the main help."""
    sections = re.findall(r"^(\S.*):\n((?:  .*\n)+)", muster("--help").stdout, re.M)
    groups = {heading: re.findall(r"^  ([a-z][a-z-]+)  ", body, re.M) for heading, body in sections}
    return {heading: names for heading, names in groups.items() if names}


class CliTest(unittest.TestCase):
    def setUp(self):
        self.stub = http.server.HTTPServer(("127.0.0.1", 0), StubHandler)
        self.stub.requests = []
        self.stub.responses = {
            "/v1/status": {"ready": True, "problems": [], "cluster": {"complete": True}},
            "/v1/tasks": TASKS, "/v1/vips": [VIP], "/v1/nodes": {"nodes": NODES},
            "/v1/arrived": {"app": "web", "arrived": True, "tasks": 1, "nodes": []},
            "/v1/connections": {"complete": True, "open": 0},
        }
        threading.Thread(target=self.stub.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(self.stub.server_close)
        self.addCleanup(self.stub.shutdown)
        self.address = f"127.0.0.1:{self.stub.server_port}"

    def expect(self, status, *arguments, **options):
        done = muster(*arguments, **options)
        self.assertEqual(done.returncode, status, f"{arguments}: {done.stdout}{done.stderr}")
        return done

    def query(self, status, *arguments):
        return self.expect(status, *arguments, "--address", self.address)

    def write_config(self, text):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        directory.chmod(0o755)
        path = directory / "muster.toml"
        path.write_text(f'[mesos]\nmasters = ["http://{self.address}"]\n[state]\ndirectory = "{directory}"\n{text}')
        path.chmod(0o644)
        return str(path)


class Help(CliTest):
    def test_commands_are_grouped(self):
        groups = command_groups()
        self.assertGreaterEqual(len(groups), 4)
        self.assertGreaterEqual(sum(map(len, groups.values())), 26)

    def test_every_command_has_an_example_and_readable_value_names(self):
        for name in (name for names in command_groups().values() for name in names):
            with self.subTest(name):
                page = self.expect(SUCCESS, name, "--help").stdout
                self.assertRegex(page, rf"(?m)^Examples?:\n  muster {name}\b")
                self.assertNotRegex(page, r"\b(UINT|INT|TEXT)\b")
                self.assertLessEqual(max(map(len, page.splitlines())), 80)
                self.assertEqual(self.expect(SUCCESS, "help", name).stdout, page)
        self.assertRegex(muster("wait", "--help").stdout, r"--timeout.* DURATION")

    def test_similar_commands_refer_to_each_other(self):
        for one, other in (("resolv", "resolve"), ("resolve", "resolv"), ("network", "networks"), ("networks", "network")):
            self.assertIn(f"`muster {other}`", " ".join(muster(one, "--help").stdout.split()))

    def test_help_and_version_equal_their_options(self):
        for name in ("help", "version"):
            self.assertEqual(self.expect(SUCCESS, name).stdout, self.expect(SUCCESS, f"--{name}").stdout)
        self.assertRegex(muster("version").stdout, r"^muster \d+\.\d+\.\d+")

    def test_unknown_command_suggests_a_similar_one(self):
        for arguments in (["stats"], ["help", "stats"]):
            self.assertIn('"status"', self.expect(USAGE, *arguments).stderr)


class Arguments(CliTest):
    def test_timeout_and_its_older_name_are_accepted(self):
        for command in ("wait", "drained"):
            for option in ("--timeout", "--time"):
                for duration in ("90", "90s", "5m", "1h"):
                    self.query(SUCCESS, command, "web", option, duration)
                self.assertIn("--timeout", self.query(USAGE, command, "web", option, "5parsecs").stderr)

    def test_timeout_ends_the_wait(self):
        self.stub.responses["/v1/arrived"]["arrived"] = False
        self.stub.responses["/v1/connections"]["open"] = 2
        self.query(PROBLEM, "wait", "web", "--timeout", "1s")
        self.query(PROBLEM, "drained", "web.instance-1", "--timeout", "1s")

    def test_wait_passes_its_conditions_to_the_daemon(self):
        self.query(SUCCESS, "wait", "web", "--instances", "3", "--since", "17")
        self.assertEqual(self.stub.requests, ["/v1/arrived?app=web&instances=3&since=17"])

    def test_unexpected_arguments_are_named(self):
        self.assertIn("--tmeout", self.query(USAGE, "wait", "web", "--tmeout", "5m").stderr)
        self.assertIn("shop", self.query(USAGE, "wait", "web", "shop").stderr)

    def test_tasks_filters_by_app(self):
        for arguments, names in (([], ["web", "cart.shop"]), (["web"], ["web"]), (["/web"], ["web"]), (["/shop/cart"], ["cart.shop"])):
            listed = json.loads(self.query(SUCCESS, "tasks", *arguments, "--json").stdout)
            self.assertEqual([task["name"] for task in listed], names)
            rows = self.query(SUCCESS, "tasks", *arguments).stdout.splitlines()[1:]
            self.assertEqual([row.split()[0] for row in rows], names)

    def test_tasks_distinguishes_an_unknown_app_from_missing_state(self):
        self.assertIn("nope", self.query(FAILURE, "tasks", "nope").stderr)
        self.stub.responses["/v1/status"]["cluster"]["complete"] = False
        self.query(PROBLEM, "tasks", "nope")

    def test_address_accepts_a_host_name(self):
        self.expect(SUCCESS, "status", "--address", f"localhost:{self.stub.server_port}")
        self.assertEqual(self.stub.requests, ["/v1/status"])

    def test_invalid_address_is_a_usage_error(self):
        for address in ("localhost", "localhost:", "localhost:http", "localhost:70000", ":80", "127.0.0:80", "::1"):
            error = self.expect(USAGE, "status", "--address", address).stderr
            self.assertIn("--address", error)
            self.assertIn(f'"{address}"', error)

    def test_check_config_takes_the_file_as_argument_or_option(self):
        valid, invalid = self.write_config(""), self.write_config("[dns]\nno_such_key = 1\n")
        for option in ([], ["--config"]):
            self.assertIn(valid, self.expect(SUCCESS, "check-config", *option, valid).stdout)
            self.assertIn("no_such_key", self.expect(USAGE, "check-config", *option, invalid).stderr)
        self.assertIn("--config", self.expect(USAGE, "check-config", valid, "--config", valid).stderr)


class Output(CliTest):
    def test_each_listing_queries_its_route(self):
        for command in ("calls", "changes", "connectivity", "networks", "records", "vips"):
            self.stub.responses.setdefault(f"/v1/{command}", {"route": command})
            self.assertEqual(json.loads(self.query(SUCCESS, command, "--json").stdout), self.stub.responses[f"/v1/{command}"])

    def test_vip_shows_the_policy(self):
        self.assertNotIn("policy", self.query(SUCCESS, "vip", "web").stdout)
        self.stub.responses["/v1/vips"] = [{**VIP, "policy": "round_robin", "affinity_seconds": 600}]
        self.assertRegex(self.query(SUCCESS, "vip", "web").stdout, r"policy.*round_robin.*affinity=600s")
        self.assertIn("round_robin", json.loads(self.query(SUCCESS, "vip", "web", "--json").stdout)[0]["policy"])

    def test_edge_commands_on_another_node_name_the_edge_nodes(self):
        for arguments in (["edge"], ["edge", "compare", self.address], ["trace", f"http://{self.address}/"]):
            error = self.query(FAILURE, *arguments).stderr
            self.assertEqual(re.findall(r"10\.0\.0\.\d+", error), ["10.0.0.7"])
            self.assertNotIn("404", error)
        self.assertIn("404", self.query(FAILURE, "changes").stderr)

    def test_write_error_is_a_failure(self):
        for arguments in (["keys", "new"], ["version"], ["vips", "--json", "--address", self.address]):
            with self.subTest(arguments[0]), open("/dev/full", "w") as full:
                done = subprocess.run([MUSTER, *arguments], stdout=full, stderr=subprocess.PIPE, text=True, timeout=60)
                self.assertEqual(done.returncode, FAILURE)
                self.assertIn("stdout", done.stderr)

    def test_top_prints_totals_as_integers(self):
        self.assertEqual(self.query(SUCCESS, "top", "--count", "1").stdout.splitlines()[-1].split()[1], "3")


class Check(CliTest):
    """Runs without privileges, so every driver fails and the kernel is not touched."""

    def check(self, status, lb):
        config = self.write_config(f'[dns]\nenabled = false\n[metrics]\nlisten = "{self.address}"\n[lb]\n{lb}\n')
        return self.expect(status, "check", "--config", config, unprivileged=True).stdout

    def sections_with_missing(self, output):
        sections = re.findall(r"^(\S.*)\n((?:  .*\n)+)", output, re.M)
        return [heading for heading, body in sections
                if heading.startswith(("driver", "ports")) and re.search(r"^  missing", body, re.M)]

    def test_only_needed_drivers_are_reported_as_missing(self):
        for lb, drivers in (('driver = "nft"', ["nft"]), ('driver = "auto"', ["nft", "ipvs"])):
            self.assertEqual(self.sections_with_missing(self.check(FAILURE, lb)), [f"driver {name}" for name in drivers])

    def test_port_of_the_running_daemon_is_no_conflict(self):
        output = self.check(SUCCESS, "enabled = false")
        self.assertIn(self.address, output)
        self.assertEqual(self.sections_with_missing(output), [])

    def test_port_of_another_server_is_a_conflict(self):
        self.stub.responses["/v1/status"] = {"service": "other"}
        self.assertEqual(self.sections_with_missing(self.check(FAILURE, "enabled = false")), ["ports"])


if __name__ == "__main__":
    unittest.main()
