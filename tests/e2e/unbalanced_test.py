#!/usr/bin/env python3
"""A daemon on a node where no driver can run: names and HTTP are served, VIPs' names are not, until a driver can.

unbalanced_test.py MUSTER SOURCE: in a network namespace of its own, beside a master of a few lines.
"""

import json
import os
import pathlib
import socket
import struct
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, mentions, require_namespaces, require_programs

MUSTER, SOURCE = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2])
CONFIG = """[mesos]
masters = ["http://127.0.0.1:5050"]
[node]
address = "127.0.0.1"
[dns]
listen = "127.0.0.1:53"
upstreams = []
[state]
directory = ""
[control]
socket = ""
[lb]
"""
failures = 0


def check(what, holds, detail=""):
    global failures
    print(("ok      " if holds else "FAILED  ") + what + ("" if holds else f"\n  {detail}"), flush=True)
    failures += not holds


def ask(name):
    """The response code, and the IPv4 address if there is one."""
    wire = b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(20)
        client.connect(("127.0.0.1", 53))
        try:
            client.send(struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + wire + b"\0\1\0\1")
            reply = client.recv(512)
        except OSError:
            return -1, ""
    answers = struct.unpack(">H", reply[6:8])[0]
    return reply[3] & 15, socket.inet_ntoa(reply[12 + len(wire) + 4 + 12:][:4]) if answers else ""


def until(what, condition):
    end = time.monotonic() + LIMIT
    while not (good := condition()) and time.monotonic() < end:
        time.sleep(0.1)
    check(what, good, status())
    if not good:
        sys.exit(1)


def status(*options):
    return subprocess.run([MUSTER, "status", *options], capture_output=True, text=True, timeout=60, check=False).stdout


def reports_overlap_first():
    problems = json.loads(status("--json") or "{}").get("problems")
    return bool(problems) and problems[0]["kind"] == "kernel" and mentions(problems[0]["text"], "11.3.4.5", "lo") and status().startswith("✗ " + problems[0]["text"])


def main():
    if len(sys.argv) == 3:
        require_namespaces()
        require_programs("ip")
        return subprocess.run(["unshare", "-n", sys.executable, "-B", __file__, *sys.argv[1:], "inside"], check=False).returncode
    # A VIP range in which the node itself has an address: no driver takes that.
    subprocess.run("ip link set lo up && ip addr add 11.3.4.5/32 dev lo", shell=True, check=True)
    master = subprocess.Popen([sys.executable, "-B", SOURCE / "tests/package/fake_master.py"])
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "muster.toml")
        log = pathlib.Path(folder, "log")
        path.write_text(CONFIG)
        with open(log, "w") as out:
            daemon = subprocess.Popen([MUSTER, "agent", "--config", path], stdout=out, stderr=out)
        try:
            until("a task's name is answered", lambda: ask("web.marathon.mesos") == (0, "10.0.0.11"))
            check("a VIP's name is SERVFAIL: its address would lead nowhere", ask("web.marathon.l4lb.thisdcos.directory") == (2, ""), ask("web.marathon.l4lb.thisdcos.directory"))
            check("so it is by another name of that zone", ask("web.marathon.dclb.thisdcos.global")[0] == 2)
            until("muster status starts with the address that overlaps the VIP range", reports_overlap_first)
            subprocess.run("ip addr del 11.3.4.5/32 dev lo", shell=True, check=True)
            until("once a driver can run, the VIP's name is answered by itself", lambda: ask("web.marathon.l4lb.thisdcos.directory")[1].startswith("11."))
            check("by the same process", daemon.poll() is None)
        finally:
            daemon.terminate()
            daemon.wait(20)
            master.terminate()
            master.wait(20)
            if failures:
                print(log.read_text()[-3000:])
    return 1 if failures else 0


sys.exit(main())
