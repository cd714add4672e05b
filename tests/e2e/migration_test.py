#!/usr/bin/env python3
"""A node with what DC/OS leaves on it, and docs/migration.md: the rehearsal, and then its steps as they are written.

migration_test.py MUSTER: in two network namespaces of its own, the node and all others; prints what failed.
"""

import http.server
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import threading
import time

from harness import LIMIT, has_step, mentions, require_ipv6, require_namespaces, require_programs

MUSTER = os.path.abspath(sys.argv[1])
PAGE = pathlib.Path(__file__).parents[2] / "docs/migration.md"
NODE, REST = f"mig{os.getpid()}n", f"mig{os.getpid()}r"
VIP = "11.225.36.193"  # of web.marathon, as DC/OS has it
CLUSTER = "5c1b4e7e-0000-4000-8000-000000000001"
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what, flush=True)
    if not holds:
        failures.append(what)
        print(detail, flush=True)


def ip(*words):
    subprocess.run(["ip", *words], check=True, timeout=30)


def on_node(*command):
    done = subprocess.run(["ip", "netns", "exec", NODE, *map(str, command)], capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def until(what, condition, seconds=LIMIT):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if condition():
            return check(what, True)
        time.sleep(0.1)
    return check(what, False)


def state():
    """What a master says of one app, /web, on the agent 10.0.0.12."""
    task = {"id": "web.1", "name": "web", "framework_id": f"{CLUSTER}-0000", "executor_id": "", "slave_id": f"{CLUSTER}-S0", "state": "TASK_RUNNING",
            "resources": {"ports": "[31000-31000]"}, "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0}],
            "discovery": {"visibility": "FRAMEWORK", "name": "web", "ports": {"ports": [
                {"number": 31000, "protocol": "tcp", "labels": {"labels": [{"key": "VIP_0", "value": "/web:80"}]}}]}}}
    return {"version": "1.6.0", "id": CLUSTER, "pid": "master@10.0.0.1:5050", "hostname": "10.0.0.1", "leader": "master@10.0.0.1:5050",
            "leader_info": {"id": CLUSTER, "pid": "master@10.0.0.1:5050", "port": 5050, "hostname": "10.0.0.1"},
            "slaves": [{"id": f"{CLUSTER}-S0", "hostname": "10.0.0.12", "port": 5051, "pid": "slave(1)@10.0.0.12:5051", "active": True}],
            "recovered_slaves": [], "frameworks": [{"id": f"{CLUSTER}-0000", "name": "marathon", "hostname": "10.0.0.1", "active": True, "tasks": [task]}]}


def stand_in(*places):
    """Answers each GET with what stands for the others: run in a namespace, until it is ended."""
    answers = {"/v1/vips": [{"vip": "web.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp", "backend": [{"ip": "10.0.0.12", "port": 31000}]}],
               "/master/state": state(), "/state": state(), "/": "web"}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps(answers.get(self.path)).encode()
            self.send_response(200 if self.path in answers else 404)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    for place in places:
        address, port = place.split(":")
        server = http.server.ThreadingHTTPServer((address, int(port)), Handler)
        threading.Thread(target=server.serve_forever).start()


def start(namespace, *command, log=subprocess.DEVNULL):
    return subprocess.Popen(["ip", "netns", "exec", namespace, *map(str, command)], stdout=log, stderr=log)


def make_room():
    for name in (NODE, REST):
        ip("netns", "add", name)
        ip("-n", name, "link", "set", "lo", "up")
    ip("link", "add", "eth0", "netns", NODE, "type", "veth", "peer", "name", "eth0", "netns", REST)
    # A machine may lack dummy interfaces: one end of a pair does as well.
    for name in ("minuteman", "spartan"):
        ip("-n", NODE, "link", "add", name, "type", "veth", "peer", "name", f"{name}-peer")
        ip("-n", NODE, "link", "set", name, "up")
    ip("-n", NODE, "address", "add", "10.0.0.11/24", "dev", "eth0")
    for last in (1, 2, 3):
        ip("-n", NODE, "address", "add", f"198.51.100.{last}/32", "dev", "spartan")
    for last in (1, 2, 3, 12):
        ip("-n", REST, "address", "add", f"10.0.0.{last}/24", "dev", "eth0")
    for name in (NODE, REST):
        ip("-n", name, "link", "set", "eth0", "up")
    # As dcos_l4lb_route_mgr.erl makes them.
    ip("-n", NODE, "route", "add", "local", f"{VIP}/32", "dev", "minuteman", "table", "local")
    ip("-n", NODE, "-6", "route", "add", "local", "fd01:c::6d6d/128", "dev", "lo", "table", "local")
    resolver = pathlib.Path("/etc/netns", NODE)
    resolver.mkdir(parents=True)
    (resolver / "resolv.conf").write_text("options timeout:1 attempts:3\nnameserver 198.51.100.1\n")


def blocks(language):
    """The page's blocks of code, without what they are indented by."""
    found = re.findall(rf"^( *)```{language}\n(.*?)^ *```", PAGE.read_text(), re.M | re.S)
    return [re.sub(f"^{indent}", "", text, flags=re.M) for indent, text in found]


def kernel():
    """Its rules and routes, but for those that an interface makes itself when it comes up."""
    text = "".join(on_node(*command)[1] for command in (["nft", "list", "ruleset"], ["ip", "route", "show", "table", "all"]))
    return [line for line in text.splitlines() if "fe80::" not in line]


def rehearse(folder):
    (folder / "master_list").write_text('["10.0.0.1"]')
    (folder / "dcos-dns.json").write_text(json.dumps({
        "upstream_resolvers": ["10.0.0.2"], "bind_interface": "spartan", "udp_port": 53, "tcp_port": 53, "bind_ip_blacklist": [], "forward_zones": {}}))
    status, text = on_node(MUSTER, "import", folder / "dcos-dns.json")
    check("DC/OS's own file makes a configuration", status == 0, text)
    config = folder / "rehearsal.toml"
    config.write_text(text)
    before = kernel()
    options = re.search(r"muster agent --config \S+ (--[^`#\n]*)", PAGE.read_text().replace("\\\n", " "))[1].split()
    with open(folder / "rehearsal.log", "w") as log:
        daemon = start(NODE, MUSTER, "agent", "--config", config, *options, "--set", f'state.directory="{folder}"', "--set", 'control.socket=""', log=log)
        try:
            until("what would be balanced is shown", lambda: "10.0.0.12:31000" in on_node(MUSTER, "vips")[1])
            until("the stand-in for dcos-net responds", lambda: on_node("curl", "-sf", "--noproxy", "*", "-m", "10", "http://127.0.0.1:62080/v1/vips")[0] == 0)
            status, text = on_node(MUSTER, "compare", "http://127.0.0.1:62080")
            check("muster compare finds the one VIP identical to dcos-net's", status == 0 and mentions(text, 1), text)
            status, text = on_node(MUSTER, "trace", "web:80", "--json")
            check("a trace passes and leaves the kernel step undecided",
                  status == 0 and has_step(json.loads(text), "vip", True, f"{VIP}:80") and has_step(json.loads(text), "kernel", None), text)
            check("the kernel is as it was", kernel() == before, f"{before}\n{kernel()}")
        finally:
            daemon.terminate()
            daemon.wait(30)
    if failures:
        print((folder / "rehearsal.log").read_text())


def switch(folder):
    """The steps of the page, but for what only systemd and IPVS can do."""
    config = folder / "muster.toml"
    config.write_text(next(text for text in blocks("toml") if "198.51.100.3" in text))
    daemon = None
    try:
        for line in next(text for text in blocks("sh") if "minuteman" in text).splitlines():
            command = line.split("#")[0].split()
            if command[:1] == ["ip"]:
                status, text = on_node(*command)
                check("step: " + " ".join(command), status == 0, text)
            elif command[-1:] == ["muster"]:
                daemon = start(NODE, MUSTER, "agent", "--config", config, "--set", f'state.directory="{folder}"', "--set", 'control.socket=""',
                               log=open(folder / "log", "w"))
        url = "http://web.marathon.l4lb.thisdcos.directory/"
        until("the VIP answers, from another machine", lambda: on_node("curl", "-s", "--noproxy", "*", "-m", "3", url)[1] == '"web"')
        status, text = on_node(MUSTER, "trace", "web:80")
        check("a trace finds nothing wrong", status == 0, text)
        local = on_node("ip", "route", "show", "table", "local")[1] + on_node("ip", "-6", "route", "show", "table", "local")[1]
        check("no VIP is an address of the node's any more", VIP not in local and "fd01:c::" not in local, local)
    finally:
        if daemon is not None:
            daemon.terminate()
            daemon.wait(30)
    if failures:
        print((folder / "log").read_text())


def main():
    if len(sys.argv) > 2:
        return stand_in(*sys.argv[2:])
    require_namespaces()
    require_ipv6()
    require_programs("curl", "ip", "nft")
    others = []
    try:
        make_room()
        others = [start(NODE, sys.executable, "-B", __file__, MUSTER, "127.0.0.1:62080"),
                  start(REST, sys.executable, "-B", __file__, MUSTER, "10.0.0.1:5050", "10.0.0.12:31000")]
        with tempfile.TemporaryDirectory() as folder:
            rehearse(pathlib.Path(folder))
        with tempfile.TemporaryDirectory() as folder:
            switch(pathlib.Path(folder))
    finally:
        for other in others:
            other.kill()
            other.wait(10)
        for name in (NODE, REST):
            subprocess.run(["ip", "netns", "del", name], capture_output=True, timeout=30)
        subprocess.run(["rm", "-r", f"/etc/netns/{NODE}"], capture_output=True, timeout=30)
    print(f"{len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
