#!/usr/bin/env python3
"""One daemon by itself: what it says before it knows anything, what a reload says, and whether a
configuration that is checked is one that runs.

daemon_test.py MUSTER: in a network and host name of its own, beside a master of a few lines; prints what failed.
"""

import http.server
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

from harness import LIMIT, line_mentions, mentions, require_namespaces, require_programs

MUSTER = os.path.abspath(sys.argv[1])
HTTP = "http://127.0.0.1:61421"
CLUSTER = "5c1b4e7e-0000-4000-8000-000000000001"
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what, flush=True)
    if not holds:
        failures.append(what)
        print(detail, flush=True)


def run(*command):
    done = subprocess.run([MUSTER, *command], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def get(path, host=None):
    request = urllib.request.Request(HTTP + path, headers={"Host": host} if host else {})
    try:
        with urllib.request.urlopen(request, timeout=10) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


def until(what, condition, seconds=LIMIT):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if condition():
            return check(what, True)
        time.sleep(0.05)
    check(what, False)
    sys.exit(1)


class Daemon:
    """`muster agent`, until the end of a `with`."""

    def __init__(self, folder, text, *options):
        self.config, self.log = folder / "muster.toml", folder / "log"
        self.write(text)
        self.process = subprocess.Popen([MUSTER, "agent", "--config", self.config, *options], stderr=open(self.log, "w"), cwd="/")

    def __enter__(self):
        return self

    def __exit__(self, exception, *_):
        if exception:
            print(self.said()[-3000:])
        if self.process.poll() is None:
            self.process.terminate()
        self.process.wait(30)

    def write(self, text):
        self.config.write_text(text)

    def said(self):
        return self.log.read_text()

    def serves(self):
        """Returns true once the daemon responds, or false once it has exited."""
        end = time.monotonic() + LIMIT
        while self.process.poll() is None:
            if get("/healthz")[0] == 200:
                return True
            assert time.monotonic() < end, "the daemon neither responds nor exits"
            time.sleep(0.05)
        return False

    def reload(self, text):
        """Reloads the configuration. Returns the resulting log lines as (level, line)."""
        before = len(self.said())

        def lines():
            return [(re.search(r"\b(info|warn|error)", line)[1], line) for line in self.said()[before:].splitlines() if re.search("(?i)SIGHUP|reload", line)]

        self.write(text)
        self.process.send_signal(signal.SIGHUP)
        end = time.monotonic() + LIMIT
        while not lines():
            assert time.monotonic() < end, "the daemon does not log the reload"
            time.sleep(0.05)
        get("/v1/status")  # the thread that reloads also handles this request, so the reload is complete afterwards
        return lines()


def master():
    """A Mesos cluster of one agent on which nothing runs, for those who poll."""
    agent = {"id": f"{CLUSTER}-S0", "hostname": "10.2.0.1", "port": 5051, "pid": "slave(1)@10.2.0.1:5051", "active": True, "attributes": {}, "resources": {}}
    state = {"version": "1.11.0", "id": CLUSTER, "pid": "master@127.0.0.1:5050", "hostname": "127.0.0.1", "leader": "master@127.0.0.1:5050",
             "leader_info": {"id": CLUSTER, "pid": "master@127.0.0.1:5050", "port": 5050, "hostname": "127.0.0.1"},
             "slaves": [agent], "recovered_slaves": [], "orphan_tasks": [], "unregistered_frameworks": [], "completed_frameworks": [], "frameworks": []}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps(state).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 5050), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def config(*lines, masters="http://127.0.0.1:5050"):
    return "\n".join([f'mesos.masters = "{masters}"', 'mesos.mode = "poll"', 'mesos.poll_interval = "1s"', 'state.directory = ""',
                      'control.socket = ""', *lines, ""])


def unknown(folder):
    with Daemon(folder, config("lb.enabled = false", masters="http://127.0.0.1:1")) as daemon:
        assert daemon.serves()
        for path in ["/v1/vips", "/v1/tasks", "/v1/records", "/v1/hosts/web.marathon.mesos", "/v1/services/_web._tcp.marathon.mesos",
                     "/v1/enumerate", "/v1/axfr"]:
            status, body = get(path)
            check(f"without state, {path} fails with a reason", status == 503 and body.strip(), f"  {status} {body}")
        until("without state, the API names the unreachable master", lambda: mentions(get("/v1/vips")[1], "127.0.0.1:1"))
        for command in [["vips"], ["tasks"], ["records"], ["vip", "web"], ["trace", "web:80"]]:
            status, said = run(*command)
            check(f"without state, muster {command[0]} fails and names the unreachable master", status == 3 and mentions(said, "127.0.0.1:1"), f"  {status} {said}")
        age = json.loads(get("/v1/status")[1])["cluster"]["age_seconds"]
        check("nothing is known, and that has no age", age is None, age)


def nft_tables():
    return subprocess.run(["nft", "list", "tables"], capture_output=True, text=True, timeout=60, check=True).stdout


def known(folder):
    with Daemon(folder, config('lb.driver = "nft"')) as daemon:
        assert daemon.serves()
        until("a master answers", lambda: get("/readyz")[0] == 200)
        check("no tasks is an answer then", get("/v1/tasks")[0] == 200 and get("/v1/records")[0] == 200)
        until("the state has an age", lambda: json.loads(get("/v1/status")[1])["cluster"]["age_seconds"] in range(5))
        check("thisnode.thisdcos.directory is this node", get("/healthz", "thisnode.thisdcos.directory:61421")[0] == 200)
        check("another name is not", get("/healthz", "late.example")[0] == 421)
        socket.sethostname("late.example")
        check("the machine's own name may come late", get("/healthz", "late.example")[0] == 200)
        status, said = run("cleanup", "--config", str(daemon.config))
        check("muster cleanup refuses while the daemon runs", status == 1 and mentions(said, "systemctl stop muster"), said)
        until("the daemon's rules are in the kernel", lambda: "muster" in nft_tables())
        status, said = run("agent", "--config", str(daemon.config), "--set", "dns.listen=127.0.0.1:5300", "--set", "metrics.listen=127.0.0.1:6000")
        check("a second daemon does not start", status == 1 and mentions(said, "lb.enabled"), said)
        status, said = run("check", "--config", str(daemon.config))
        check("muster check recognizes the running daemon", status == 0 and line_mentions(said, "127.0.0.1:53", "muster"), said)
    status, said = run("cleanup", "--config", str(folder / "muster.toml"))
    check("muster cleanup removes the rules after the daemon has stopped", status == 0 and "muster" not in nft_tables(), said)


def reloads(folder):
    with Daemon(folder, config("lb.enabled = false")) as daemon:
        assert daemon.serves()
        for what, lines, level, identifiers in [
                ("an empty section that needs a restart", ["[gossip]"], "warn", ["gossip.enabled"]),
                ("an unchanged file", [], "info", []),
                ("a log level that would hide the result", ['log.level = "warn"'], "info", ["log.level"]),
                ("the default log level again", [], "info", ["log.level"]),
                ("a missing gossip key", ['gossip.listen = "10.0.0.1"'], "error", ["gossip.key_file"]),
                ("a port that is used twice", ['gossip.listen = "127.0.0.1:61421"'], "error", ["gossip.listen", "metrics.listen"]),
                ("keys that are nested too deeply", ["a" + ".a" * 100_000 + " = 1"], "error", [8]),
                ("a setting without effect", ["dns.enabled = false", 'dns.http_listen = "127.0.0.1"'], "warn", ["dns.http_listen", "dns.enabled"])]:
            logged = daemon.reload(config("lb.enabled = false", *lines))
            check(f"a reload logs its result: {what}", any(found == level and mentions(line, *identifiers) for found, line in logged), logged)
            # A second info line would claim that gossip keys were reloaded, although there are none.
            check(f"a reload logs one info line, or none if it is rejected: {what}", [found for found, _ in logged].count("info") == (level != "error"), logged)
            if not identifiers:
                check("an unchanged file applies no setting", len(logged) == 1 and not mentions(logged[0][1], "log.level"), logged)
        check("it still serves", get("/healthz")[0] == 200)


def checked(folder):
    """What check-config passes is what runs, and what it refuses does not."""
    key = folder / "gossip.key"
    key.write_text("1" * 64 + "\n")
    key.chmod(0o600)
    for what, lines, good in [
            ("the least", [], True),
            ("one port twice", ['dns.http_listen = "127.0.0.1:61421"'], False),
            ("a path beside the file", ['gossip.key_file = "gossip.key"'], True),
            ("a path beside nothing", ['gossip.key_file = "none.key"'], False),
            ("a node to join that has no port", ['gossip.join = "127.0.0.1:x"'], False),
            ("gossip without a key", ['gossip.listen = "10.9.9.9"'], False),
            ("a driver that there is not", ['lb.driver = "nosuch"'], False)]:
        text = config(*lines)
        path = folder / "muster.toml"
        path.write_text(text)
        status, said = run("check-config", str(path))
        with Daemon(folder, text) as daemon:
            serves = daemon.serves()
            check(f"check-config and agent agree: {what}", (status == 0) == serves == good, f"  {status} {said}{daemon.said()}")


def main():
    require_namespaces()
    require_programs("ip", "nft")
    if len(sys.argv) == 2:
        os.execvp("unshare", ["unshare", "--net", "--uts", sys.executable, "-B", *sys.argv, "inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    master()
    for walk in (unknown, known, reloads, checked):
        with tempfile.TemporaryDirectory() as folder:
            walk(pathlib.Path(folder))
    print(f"{len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
