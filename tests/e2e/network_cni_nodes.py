"""Extends network_nodes with containers that the real muster-cni attaches, and with the commands that report problems."""

import atexit
import itertools
import json
import pathlib
import subprocess
import sys
import time

import network_nodes
from harness import LIMIT, mentions
from network_nodes import MUSTER, TAG, sh

PLUGIN = str(pathlib.Path(MUSTER).parent / "muster-cni")
NUMBERS = itertools.count()
# Exits with 0 if any response arrives: a DNS response, or a TCP connection or reset.
PROBE = """
import socket, sys
query = bytes.fromhex("000701000001000000000000066c6561646572056d65736f730000010001")
with socket.socket(socket.AF_INET6 if ":" in sys.argv[2] else socket.AF_INET,
                   socket.SOCK_DGRAM if sys.argv[1] == "dns" else socket.SOCK_STREAM) as s:
    s.settimeout(1)
    try:
        s.connect((sys.argv[2], int(sys.argv[3])))
    except ConnectionRefusedError:
        sys.exit(0)
    if sys.argv[1] == "dns":
        s.send(query)
        s.recv(512)
"""


def responds(netns, address, port=9, kind="tcp"):
    command = ["ip", "netns", "exec", netns, sys.executable, "-S", "-c", PROBE, kind, address, str(port)]
    return subprocess.run(command, capture_output=True, timeout=LIMIT).returncode == 0


class Task:
    """A container as the Mesos agent attaches it. `result` is the plugin's output; `address` is None if ADD failed."""

    def __init__(self, cluster, node, host_port=None):
        self.node, self.netns = node, f"{TAG}t{next(NUMBERS)}"
        info = {"port_mappings": [{"host_port": host_port, "container_port": 80}]} if host_port else {}
        self.config = json.dumps({"name": "dcos", "type": "muster-cni", "folder": str(node.folder / "network"),
                                  "args": {"org.apache.mesos": {"network_info": {"name": "dcos", **info}}}})
        sh(f"ip netns add {self.netns}")
        cluster.containers.append(self)
        self.result = json.loads(self.call("ADD"))
        self.address, self.address6 = (self.result[key]["ip"].split("/")[0] if key in self.result else None for key in ("ip4", "ip6"))
        if self.address:
            self.gateway = self.result["ip4"]["gateway"]
            self.link = "mu" + "".join(f"{int(part):02x}" for part in self.address.split("."))

    def call(self, command):
        variables = [f"CNI_COMMAND={command}", f"CNI_CONTAINERID={self.netns}", "CNI_IFNAME=eth0", f"CNI_NETNS=/run/netns/{self.netns}"]
        return subprocess.run(["ip", "netns", "exec", self.node.netns, "env", *variables, PLUGIN], input=self.config,
                              capture_output=True, text=True, timeout=LIMIT).stdout

    def reaches(self, address, port=9):
        return responds(self.netns, address, port)

    def resolves(self):
        return responds(self.netns, self.gateway, 53, "dns")

    def remove(self):
        sh(f"ip netns del {self.netns}", False)


def node_file(node):
    """Returns the first network in the node's node.json, or {}."""
    try:
        return json.loads((node.folder / "network/node.json").read_text())["networks"][0]
    except (OSError, ValueError, IndexError):
        return {}


def start_task(cluster, node, prefix, host_port=None):
    """Waits until the node has a subnet that starts with `prefix`, and starts a container in it."""
    until(f"node {node.number} has a subnet in {prefix}", lambda: (node_file(node).get("subnets") or [""])[0].startswith(prefix)
          and node.get().get("works"), lambda: json.dumps(node.get()))
    task = Task(cluster, node, host_port)
    if not task.address:
        raise RuntimeError(f"ADD failed: {task.result}")
    return task


def muster(node, command):
    """Returns the exit status and output of a command that is run on the node."""
    target = ["--config", str(node.config)] if command == "check" else ["--address", "127.0.0.1:61421"]
    done = subprocess.run(["ip", "netns", "exec", node.netns, MUSTER, command, *target], capture_output=True, text=True, timeout=LIMIT)
    return done.returncode, done.stdout + done.stderr


def until(what, condition, detail=lambda: ""):
    """Like network_nodes.until, but polls less often, because most of these waits take seconds."""
    network_nodes.until(what, lambda: condition() or time.sleep(0.4), detail)


def reported(what, node, *identifiers):
    until(what, lambda: any(mentions(problem, *identifiers) for problem in node.get().get("problems", [])), lambda: json.dumps(node.get()))


def healthy(what, node):
    until(what, lambda: node.get().get("problems") == [], lambda: json.dumps(node.get()))


def background(netns, script, *arguments, **options):
    """Runs a Python script in a namespace until the test exits."""
    process = subprocess.Popen(["ip", "netns", "exec", netns, sys.executable, "-S", "-c", script, *arguments],
                               stderr=subprocess.DEVNULL, **options)
    atexit.register(process.kill)
    return process
