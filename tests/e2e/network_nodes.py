"""Nodes in network namespaces, each with a muster that has containers' networks, and containers on them.

For scripts that are called with MUSTER first. Everything is made for one run and removed after it.
"""

import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, WaitFailed, require_namespaces, require_programs

MUSTER = sys.argv[1]
TAG = f"mn{os.getpid()}"
failures = []


def sh(command, check=True):
    done = subprocess.run(command, shell=True, capture_output=True, text=True, timeout=120)
    if check and done.returncode != 0:
        raise RuntimeError(f"{command}\n{done.stdout}{done.stderr}")
    return done.stdout


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what, flush=True)
    if not holds:
        failures.append(what)
        print(detail, flush=True)


def until(what, condition, detail=lambda: ""):
    """Waits for the condition and returns the seconds that it took. A timeout ends the test."""
    begun = time.monotonic()
    while time.monotonic() - begun < LIMIT:
        if condition():
            check(what, True)
            return time.monotonic() - begun
        time.sleep(0.05)
    check(what, False, detail())
    raise WaitFailed(what)


# A closed port answers whatever arrives there. 3: IP_PMTUDISC_PROBE, whole and whatever the route says.
REACH = """
import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.setsockopt(socket.IPPROTO_IP, 10, 3)
s.settimeout(0.3)
for _ in range(3):
    try:
        s.connect((sys.argv[1], 9))
        s.send(bytes(int(sys.argv[2]) - 28))
        s.recv(1)
    except ConnectionRefusedError:
        sys.exit("arrived")
    except OSError:
        pass
"""


def reaches(netns, address, size=100):
    """Whether an IP packet of this size arrives there, in one piece."""
    done = subprocess.run(["ip", "netns", "exec", netns, sys.executable, "-c", REACH, address, str(size)], capture_output=True, text=True,
                          timeout=30)
    if done.returncode != 0 and done.stderr != "arrived\n":
        raise RuntimeError(f"the probe did not run in {netns}: {done.stderr}")
    return done.returncode != 0


class Container:
    """What muster-cni makes of a container's network, made by `ip`."""

    def __init__(self, node, address, network="9.0.0.0/8"):
        self.node, self.address = node, address
        self.netns = f"{TAG}c{address.replace('.', '')}"
        octets = [int(part) for part in address.split(".")]
        self.link = "mu" + "".join(f"{octet:02x}" for octet in octets)
        gateway = address.rsplit(".", 1)[0] + ".1"
        mtu = json.loads(sh(f"ip -n {node.netns} -j link show muster0"))[0]["mtu"]
        sh(f"ip netns add {self.netns} && ip -n {node.netns} link add {self.link} mtu {mtu} type veth "
           f"peer name eth0 mtu {mtu} netns {self.netns}")
        sh(f"ip -n {node.netns} addr add {gateway}/32 dev {self.link} && ip -n {node.netns} link set {self.link} up && "
           f"ip -n {node.netns} route add {address}/32 dev {self.link} src {gateway}")
        sh(f"ip -n {self.netns} link set lo up && ip -n {self.netns} addr add {address}/32 dev eth0 && "
           f"ip -n {self.netns} link set eth0 up && ip -n {self.netns} route add {gateway} dev eth0 && "
           f"ip -n {self.netns} route add default via {gateway}")

    def run(self, command, check=False):
        return sh(f"ip netns exec {self.netns} {command}", check)

    def reaches(self, address, size=100):
        return reaches(self.netns, address, size)

    def remove(self):
        sh(f"ip netns del {self.netns}", False)


class Node:
    def __init__(self, cluster, number, extra):
        self.number, self.address = number, f"10.71.0.{number}"
        self.netns = f"{TAG}n{number}"
        self.folder = pathlib.Path(cluster.folder, str(number))
        self.folder.mkdir()
        port = f"{TAG}p{number}"
        sh(f"ip netns add {self.netns} && ip -n {self.netns} link add eth0 type veth peer name {port} netns {cluster.bridge} && "
           f"ip -n {cluster.bridge} link set {port} master br0 up && ip -n {self.netns} link set lo up && "
           f"ip -n {self.netns} addr add {self.address}/24 dev eth0 && ip -n {self.netns} link set eth0 up && "
           f"ip netns exec {self.netns} sysctl -qw net.ipv4.ip_forward=1")
        self.config = self.folder / "muster.toml"
        self.configure(extra)
        self.log = open(self.folder / "log", "w")
        self.daemon = None

    def configure(self, extra):
        self.config.write_text(f"""
state.directory = "{self.folder}"
control.socket = ""
dns.listen = "127.0.0.1"
dns.upstreams = "10.71.0.250"
lb.enabled = false
node.address = "{self.address}"
[gossip]
join = ["10.71.0.1", "10.71.0.2"]
insecure = true
{extra}
""")

    def start(self, program=MUSTER):
        self.daemon = subprocess.Popen(["ip", "netns", "exec", self.netns, program, "agent", "--config", str(self.config)],
                                       stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    def kill(self, signal=9):
        if self.daemon is None:
            return
        self.daemon.send_signal(signal)
        try:
            self.daemon.wait(30)
        except subprocess.TimeoutExpired:
            check(f"the daemon of node {self.number} stops when told to", False)
            self.daemon.kill()
            self.daemon.wait(30)
        self.daemon = None

    def get(self, path="/v1/networks"):
        text = sh(f"ip netns exec {self.netns} curl -s -m 5 http://127.0.0.1:61421{path}", False)
        return json.loads(text) if text.startswith("{") else {}

    def subnets(self, network="dcos"):
        """Of all nodes, as this one knows them."""
        for one in self.get().get("networks", []):
            if one["name"] == network:
                return {node["address"]: node["subnets"] for node in one["nodes"] if node["subnets"]}
        return {}

    def ip(self, command, check=True):
        return sh(f"ip -n {self.netns} {command}", check)


class Cluster:
    def __init__(self, count, extra='[network.dcos]\nsubnet = "9.0.0.0/8"\n', started=True):
        self.directory = tempfile.TemporaryDirectory()
        self.folder = self.directory.name
        self.bridge = f"{TAG}br"
        self.extra = extra
        self.nodes, self.containers = [], []
        sh(f"ip netns add {self.bridge} && ip -n {self.bridge} link add br0 type bridge && ip -n {self.bridge} link set br0 up")
        for _ in range(count):
            self.add(started=started)

    def add(self, extra=None, program=MUSTER, started=True):
        node = Node(self, len(self.nodes) + 1, self.extra if extra is None else extra)
        self.nodes.append(node)
        if started:
            node.start(program)
        return node

    def container(self, node, last):
        made = Container(node, f"9.0.{node.number}.{last}")
        self.containers.append(made)
        return made

    def agree(self):
        """Every node knows the subnets of all, and its kernel works."""
        first = self.nodes[0].subnets()
        return len(first) == len(self.nodes) and all(
            node.subnets() == first and node.get().get("works") for node in self.nodes)

    def close(self):
        for container in self.containers:
            container.remove()
        for node in self.nodes:
            node.kill(15)
            sh(f"ip netns del {node.netns}", False)
        sh(f"ip netns del {self.bridge}", False)
        self.directory.cleanup()


def run(walk, count, **options):
    """Starts the cluster, walks through it and exits: 1 if a check failed."""
    require_namespaces()
    require_programs("curl", "ip", "nft", "sysctl")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # and nothing is left, then neither
    cluster = Cluster(count, **options)
    try:
        try:
            walk(cluster)
        except WaitFailed:
            pass  # already counted as a failure
        except RuntimeError as error:
            check("all commands work", False, str(error))
        if failures:
            for node in cluster.nodes:
                print(f"--- node {node.number}\n" + (node.folder / "log").read_text()[-3000:])
    finally:
        cluster.close()
    print(f"{len(failures)} failed" + "".join(f"\n  {what}" for what in failures))
    sys.exit(1 if failures else 0)
