"""Daemons in separate namespaces on one bridge, with a stub Mesos master.

Unlike muster-dev, it runs no tasks, has no limit of 100 nodes, and lets the caller decide when each daemon starts.
"""
import contextlib
import dataclasses
import ipaddress
import json
import os
import pathlib
import secrets
import subprocess
import tempfile
from collections.abc import Iterator

from testkit.api import Api
from testkit.mesos import CLUSTER_ID, Json
from testkit.mesos_stream import StreamingMaster
from testkit.namespaces import ip, join_namespaces, mount_empty, private_namespaces, restoring_namespaces
from testkit.netns import Namespace

NODE_NETWORK = ipaddress.IPv4Network("10.77.0.0/17")
SCRIPTED_NETWORK = ipaddress.IPv4Network("10.77.128.0/17")  # local to the switch
SWITCH_ADDRESS, SWITCH_MAC = str(NODE_NETWORK[-2]), "02:77:ff:ff:ff:ff"
MASTER = (SWITCH_ADDRESS, 5050)
SEEDS = 3


class Node:
    """Node `number` counts from 1. Its daemon runs in its own session, and so gets its own share of the CPU, like a systemd service."""

    def __init__(self, number: int, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.number, self.address, self.mac = number, str(NODE_NETWORK[number]), f"02:77:00:00:{number >> 8:02x}:{number & 0xff:02x}"
        self.directory = directory / str(number)
        self.directory.mkdir()
        self.log_path = self.directory / "log"
        with private_namespaces("net", "mnt"):
            mount_empty("/run")
            self._descriptors = {kind: stack.enter_context(open(f"/proc/thread-self/ns/{kind}", "rb", buffering=0)).fileno() for kind in ("net", "mnt")}
        self.namespace = Namespace(f"/proc/{os.getpid()}/fd/{self._descriptors['net']}")
        self.api = Api.direct(name=f"the daemon of node {number}", enter=self.namespace.entered)
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        assert self._process is not None, f"the daemon of node {self.number} has not started"
        return self._process.pid

    def start(self, muster: pathlib.Path) -> None:
        with restoring_namespaces("net", "mnt"), self.log_path.open("ab") as log:
            join_namespaces(self._descriptors)
            self._process = subprocess.Popen([muster, "agent", "--config", self.directory / "muster.toml"], stdin=subprocess.DEVNULL,
                                             stdout=log, stderr=log, start_new_session=True)

    def kill(self) -> None:
        if self._process is not None:
            self._process.kill()

    def wait(self) -> None:
        if self._process is not None:
            self._process.wait()


@dataclasses.dataclass
class Lan:
    nodes: list[Node]
    switch: Namespace
    master: StreamingMaster
    key: str  # for gossip


def connect(nodes: list[Node], switch: Namespace) -> None:
    """The kernel's neighbor table has 1,024 entries for all namespaces together. Permanent entries do not count."""
    neighbors = {node.address: node.mac for node in nodes} | {SWITCH_ADDRESS: SWITCH_MAC}

    def configure(address: str, device: str) -> list[str]:
        return [f"link set {device} addrgenmode none", f"link set {device} up", f"address add {address}/{NODE_NETWORK.prefixlen} dev {device}",
                *(f"neighbor add {other} lladdr {mac} dev {device} nud permanent" for other, mac in neighbors.items() if other != address)]

    cables = [command for node in nodes for command in (
        f"link add p{node.number} type veth peer name eth0 address {node.mac} netns {node.namespace.path}",
        f"link set p{node.number} addrgenmode none", f"link set p{node.number} master br0 up")]
    switch.ip(f"link add br0 address {SWITCH_MAC} type bridge", *cables, *configure(SWITCH_ADDRESS, "br0"))
    for node in nodes:
        node.namespace.ip(*configure(node.address, "eth0"), f"route add default via {SWITCH_ADDRESS}")


@contextlib.contextmanager
def daemon_lan(count: int, tasks: list[Json], agents: list[str], config: str = "") -> Iterator[Lan]:
    """Prepares `count` nodes, and starts no daemon. The master reports agents at these addresses. `config` is TOML for every node."""
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="muster-lan.")))
        with private_namespaces("net"):
            switch = Namespace(f"/proc/{os.getpid()}/fd/{stack.enter_context(open('/proc/thread-self/ns/net', 'rb')).fileno()}")
            ip(f"route add local {SCRIPTED_NETWORK} dev lo")
        nodes = [Node(number, directory, stack) for number in range(1, count + 1)]
        connect(nodes, switch)
        with switch.entered():
            master = stack.enter_context(StreamingMaster(MASTER, tasks, agent_addresses=agents, leader_id=CLUSTER_ID))
        key, key_file = secrets.token_hex(32), directory / "gossip.key"
        key_file.touch(0o600)
        key_file.write_text(key)
        for node in nodes:
            (node.directory / "state").mkdir()
            (node.directory / "muster.toml").write_text(
                f'[node]\naddress = "{node.address}"\n[mesos]\nmasters = ["http://{MASTER[0]}:{MASTER[1]}"]\n[dns]\nupstreams = []\n'
                f'[gossip]\nkey_file = "{key_file}"\njoin = {json.dumps([seed.address for seed in nodes[:SEEDS]])}\n'
                f'[state]\ndirectory = "{node.directory}/state"\n{config}')
        try:
            yield Lan(nodes, switch, master, key)
        finally:
            for node in nodes:
                node.kill()
            for node in nodes:
                node.wait()
