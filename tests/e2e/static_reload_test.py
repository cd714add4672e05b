#!/usr/bin/env python3
"""Static VIPs on one node: reloads without a master, host names, and validation. Usage: static_reload_test.py MUSTER"""

import subprocess

from harness import LIMIT, line_mentions, mentions
from single_node import MUSTER, SERVER_A, SERVER_B, SingleNodeTest, api, fetch, run


def entry(*backends, name="db:5432"):
    return f'[[vip]]\nname = "{name}"\nbackends = {list(backends)}\n'


def responders(name="db"):
    """Returns the set of servers that respond to ten connections to the VIP. None stands for a failure."""
    address = subprocess.run(["dig", "+short", "@127.0.0.1", "-p", "5353", f"{name}.external.l4lb.thisdcos.directory"],
                             capture_output=True, text=True, timeout=LIMIT).stdout.strip()
    if not address.startswith("11.") or not fetch(f"http://{address}:5432/"):
        return {None}
    return {fetch(f"http://{address}:5432/") for _ in range(10)}


def trouble():
    return "".join(one["text"] for one in (api("/v1/status") or {}).get("problems", []) if one["kind"] == "vips_declared")


class StaticReloadTest(SingleNodeTest):
    def setUp(self):
        super().setUp()
        self.serve(SERVER_A, 5432, "A")
        self.serve(SERVER_B, 5432, "B")

    def check_config(self, text):
        self.write_config(text)
        self.directory.chmod(0o755)
        done = subprocess.run([MUSTER, "check-config", self.config], capture_output=True, text=True, timeout=LIMIT)
        return done.returncode, done.stdout + done.stderr

    def test_reload_applies_although_no_master_has_ever_responded(self):
        self.start_daemon(entry(f"{SERVER_A}:5432"))
        self.wait_until(lambda: responders() == {"A"})
        self.reload(entry(f"{SERVER_B}:5432") + entry(f"{SERVER_A}:5432", name="old.external:5432"))
        self.wait_until(lambda: responders() == {"B"} and responders("old") == {"A"})

    def test_host_name_follows_dns_and_survives_its_failure(self):
        self.start_master()
        self.name_server.addresses["pg.example.org"] = SERVER_A
        self.start_daemon(entry("PG.example.org:5432"))
        self.wait_until(lambda: responders() == {"A"})
        self.name_server.addresses["pg.example.org"] = SERVER_B
        self.wait_until(lambda: responders() == {"B"})

        self.name_server.addresses.clear()
        self.wait_until(lambda: mentions(trouble(), "pg.example.org"))
        saved = self.directory / "state" / "state"
        self.wait_until(lambda: saved.exists() and SERVER_B.encode() in saved.read_bytes())
        self.stop_daemon()
        self.start_daemon(entry("pg.example.org:5432"))
        self.wait_until(lambda: mentions(trouble(), "pg.example.org"))
        self.wait_until(lambda: responders() == {"B"})

    def test_host_name_with_a_loopback_address_is_reported(self):
        self.name_server.addresses["pg.example.org"] = "127.0.0.1"
        self.start_daemon(entry("pg.example.org:5432", f"{SERVER_A}:5432"))
        self.wait_until(lambda: mentions(trouble(), "pg.example.org", "127.0.0.1"))
        self.wait_until(lambda: responders() == {"A"})

    def test_reload_checks_what_a_start_would(self):
        password = self.directory / "password"
        password.write_text("secret\n")
        password.chmod(0o644)
        self.start_daemon("")
        self.reload(f'[marathon]\nurls = "http://127.0.0.1:8080"\nusername = "u"\npassword_file = "{password}"\n')
        self.wait_until(lambda: line_mentions(self.log.read_text(), "error", "SIGHUP", "marathon.password_file"))
        self.reload('dns.http_listen = "10.2.0.200:8123"\n')
        self.wait_until(lambda: line_mentions(self.log.read_text(), "SIGHUP", "dns.http_listen", "10.2.0.200:8123"))
        # The new range takes effect only at a restart, so the backend would be inside the range that is in use.
        self.reload('lb.vip_range_v4 = "12.0.0.0/8"\n' + entry("11.0.0.9:5432"))
        self.wait_until(lambda: line_mentions(self.log.read_text(), "error", "SIGHUP", "11.0.0.9:5432"))

    def test_configuration_errors_and_warnings(self):
        network = '[network.dcos]\nsubnet = "9.0.0.0/8"\n'
        for text, status, identifier in [
                (entry(*(f"10.3.0.1:{port}" for port in range(1, 1001))), 0, "valid"),
                (entry(*(f"10.3.0.1:{port}" for port in range(1, 1002))), 2, "1000"),
                (entry("10.0.0.256:5432"), 2, "vip.backends"),
                (entry("localhost:5432"), 2, "vip.backends"),
                (entry("pg.example.org"), 2, "vip.backends"),
                (entry("tcp://pg.example.org:5432"), 2, "vip.backends"),
                (entry("a:1") + entry("b:1", name="DB.external.l4lb.thisdcos.directory.:5432"), 2, "vip"),
                (entry("a:1", name="http://db:80"), 0, "httpdb.external"),
                ('marathon.urls = "http://9.0.0.7:8080"\n' + network, 2, "marathon.urls")]:
            with self.subTest(text=text[:100]):
                found, output = self.check_config(text)
                self.assertEqual(found, status, output)
                self.assertTrue(mentions(output, identifier), output)
        self.config.write_text('mesos.masters = "zk://9.0.0.7:2181/mesos"\n' + network)
        done = subprocess.run([MUSTER, "check-config", self.config], capture_output=True, text=True, timeout=LIMIT)
        self.assertTrue(done.returncode == 2 and mentions(done.stderr, "mesos.masters", "9.0.0.7"), done)


run()
