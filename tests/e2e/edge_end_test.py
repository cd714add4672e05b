#!/usr/bin/env python3
"""What an edge does about a port that another program has, and what is left once it is an edge no more.

edge_end_test.py MUSTER SOURCE: in namespaces of its own, beside a master of a few lines. No HAProxy runs.
"""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

from harness import LIMIT, line_mentions, require_namespaces, require_programs

MUSTER, SOURCE = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2])
FILE = pathlib.Path("/var/lib/muster/edge/haproxy.cfg")
BASE = """[mesos]
masters = ["http://127.0.0.1:5050"]
[node]
address = "127.0.0.1"
[dns]
upstreams = []
[control]
socket = ""
"""
EDGE = """[edge]
groups = ["*"]
"""
failed = []


def until(what, holds, seconds=LIMIT):
    end = time.monotonic() + seconds
    good = False
    while not good and time.monotonic() < end:
        time.sleep(0.2)
        good = holds()
    print(("ok      " if good else "FAILED  ") + what, flush=True)
    if not good:
        failed.append(what)
        sys.exit(1)


def said(*command):
    done = subprocess.run([MUSTER, *command], capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def status():
    """Returns the daemon's status, or {} if the daemon is unreachable."""
    done = subprocess.run([MUSTER, "status", "--json"], capture_output=True, text=True, timeout=60, check=False)
    return json.loads(done.stdout or "{}")


def health_status():
    """Returns the HTTP status from the health port, or None if the port is closed."""
    try:
        with urllib.request.urlopen("http://127.0.0.1:9090/_haproxy_health_check", timeout=5) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code
    except OSError:
        return None


@contextlib.contextmanager
def muster(folder, config):
    (folder / "muster.toml").write_text(config)
    with open(folder / "log", "w+") as log:
        daemon = subprocess.Popen([MUSTER, "agent", "--config", folder / "muster.toml"], stdout=log, stderr=log)
        try:
            yield
        finally:
            daemon.terminate()
            daemon.wait(30)
            log.seek(0)
            print(log.read()[-3000:] if failed else "", end="")


def walk(folder):
    other = subprocess.Popen([sys.executable, "-m", "http.server", "9090"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd=folder)
    try:
        until("another program has the health port", lambda: health_status() == 404)
        with muster(folder, BASE + EDGE):
            until("muster edge names the process that has the port", lambda: line_mentions(said("edge"), "edge.health_port", "0.0.0.0:9090", other.pid))
            other.terminate()
            other.wait(30)
            until("the daemon opens the port once it is free, and reports that HAProxy is down", lambda: health_status() == 503)
            until("the problem is cleared", lambda: status().get("edge") and "edge.health_port" not in said("edge"))
            until("HAProxy could start", FILE.exists)
    finally:
        other.kill()
        other.wait(30)
    with muster(folder, BASE + '[state]\ndirectory = "/var/lib/other"\n'):
        until("a daemon without [edge] and with another state directory is ready", lambda: status().get("ready") and not status().get("edge"))
        until("and leaves that alone", FILE.exists)
    with muster(folder, BASE):
        until("without [edge] HAProxy is not started again", lambda: not FILE.exists())


def main():
    if len(sys.argv) == 3:
        require_namespaces()
        require_programs("ip")
        return subprocess.run(["unshare", "-nm", sys.executable, "-B", __file__, *sys.argv[1:], "inside"], check=False).returncode
    subprocess.run(["mount", "-t", "tmpfs", "none", "/var/lib"], check=True)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    master = subprocess.Popen([sys.executable, "-B", SOURCE / "tests/package/fake_master.py"])
    try:
        with tempfile.TemporaryDirectory() as name:
            walk(pathlib.Path(name))
    finally:
        master.terminate()
        master.wait(30)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
