"""Containers on nodes of tests/e2e/network_nodes.py, attached by muster-cni: for scripts that are called with MUSTER MUSTER-CNI."""
import contextlib
import ctypes
import importlib
import os
import pathlib
import socket
import sys
import time
from typing import Any, Iterator

TESTS = pathlib.Path(__file__).resolve().parents[1] / "tests"
sys.path[:0] = [str(TESTS / "support"), str(TESTS / "e2e")]
nodes: Any = importlib.import_module("network_nodes")
cni_node: Any = importlib.import_module("cni_node")
LIBC = ctypes.CDLL(None, use_errno=True)
PORT = 7
BACKLOG = 256
SANDBOXES: list[Any] = []  # all that were made: their folders go after them


@contextlib.contextmanager
def inside(path: str) -> Iterator[None]:
    """This thread, the sockets it makes and the programs it starts are in that network namespace."""
    home = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    there = os.open(path, os.O_RDONLY)
    try:
        if LIBC.setns(there, cni_node.NEWNET) != 0:
            raise OSError(ctypes.get_errno(), path)
        yield
    finally:
        LIBC.setns(home, cni_node.NEWNET)
        os.close(home)
        os.close(there)


class Container:
    """It listens before it has an address."""

    def __init__(self, node: Any, name: str) -> None:
        self.node = node
        self.made = cni_node.Container(node.folder, name)
        SANDBOXES.append(self.made)
        self.plugin = cni_node.Plugin(sys.argv[2], {"name": "dcos", "type": "muster-cni", "folder": str(node.folder / "network")})
        self.address = ""
        with inside(self.made.path):
            self.server = socket.create_server(("", PORT), backlog=BACKLOG)

    def call(self, command: str) -> bool:
        """Whether the plugin did it."""
        with inside(f"/run/netns/{self.node.netns}"):
            status, said, _ = self.plugin.call(command, self.made)
        if status == 0 and command == "ADD":
            self.address = said["ip4"]["ip"].split("/")[0]
        return bool(status == 0)

    def end(self) -> bool:
        done = self.call("DEL")
        self.server.close()
        self.made.end()
        return done


def knows_all(node: Any, count: int) -> bool:
    said = node.get()
    known = [one for network in said.get("networks", []) for one in network["nodes"] if one["subnets"]]
    return bool(said.get("works")) and len(known) == count and (node.folder / "network/node.json").exists()


def settled(cluster: Any, limit: float = 90) -> None:
    """Waits until all nodes know all others, and containers can be attached."""
    end = time.monotonic() + limit
    left = list(cluster.nodes)
    while left:
        if time.monotonic() > end:
            raise RuntimeError(f"{len(left)} nodes have not learned the subnets of all other nodes: {left[0].get()}"[:2000])
        left = [node for node in left if not knows_all(node, len(cluster.nodes))]
        time.sleep(0.1)


def close(cluster: Any) -> None:
    """Without waiting for one daemon after the other."""
    for node in cluster.nodes:
        if node.daemon is not None:
            node.daemon.kill()
    for sandbox in SANDBOXES:
        sandbox.end()
    cluster.close()
