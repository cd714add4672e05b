"""Containers that muster-cni attaches to the nodes of a testkit overlay, for scripts that are called with MUSTER MUSTER-CNI."""
import contextlib
import importlib
import pathlib
import sys
import time
from typing import Any, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))
overlay: Any = importlib.import_module("testkit.overlay")
cni: Any = importlib.import_module("testkit.cni")
PORT = 7
SANDBOXES: list[Any] = []  # they must be unmounted before their directories can be deleted


class Container:
    """It listens before it has an address."""

    def __init__(self, node: Any, name: str) -> None:
        self.node = node
        self.made = cni.Container(node.directory, name)
        SANDBOXES.append(self.made)
        self.plugin = cni.Plugin(sys.argv[2], {"name": "dcos", "type": "muster-cni", "folder": str(node.directory / "network")})
        self.address = ""
        self.server = self.made.listen(PORT)

    def call(self, command: str) -> bool:
        """Whether the plugin did it."""
        with self.node.entered():
            status, said, _ = self.plugin.call(command, self.made)
        if status == 0 and command == "ADD":
            self.address = said["ip4"]["ip"].split("/")[0]
        return bool(status == 0)

    def end(self) -> bool:
        done = self.call("DEL")
        self.server.close()
        self.made.remove()
        return done


def knows_all(node: Any, count: int) -> bool:
    said = node.get()
    known = [one for network in said.get("networks", []) for one in network["nodes"] if one["subnets"]]
    return bool(said.get("works")) and len(known) == count and (node.directory / "network/node.json").exists()


def settled(cluster: Any, limit: float = 90) -> None:
    """Waits until all nodes know all others, and containers can be attached."""
    end = time.monotonic() + limit
    left = list(cluster.nodes)
    while left:
        if time.monotonic() > end:
            raise RuntimeError(f"{len(left)} nodes have not learned the subnets of all other nodes: {left[0].get()}"[:2000])
        left = [node for node in left if not knows_all(node, len(cluster.nodes))]
        time.sleep(0.1)


@contextlib.contextmanager
def running_cluster(count: int) -> Iterator[Any]:
    """Yields a settled overlay. On exit it kills the daemons, which is faster than stopping them."""
    with overlay.Overlay(count, start=False) as cluster:
        try:
            cluster.start(sys.argv[1])
            settled(cluster)
            yield cluster
        finally:
            for node in cluster.nodes:
                node.kill()
            for sandbox in SANDBOXES:
                sandbox.remove()
