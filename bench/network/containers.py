"""Containers that muster-cni attaches to the nodes of a testkit overlay, for scripts that are called with MUSTER MUSTER-CNI."""
import contextlib
import importlib
import pathlib
import sys
import time
from typing import Any, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))
overlay: Any = importlib.import_module("testkit.overlay")
cni: Any = importlib.import_module("testkit.cni")
waiting: Any = importlib.import_module("testkit.waiting")
PORT = 7
SANDBOXES: list[Any] = []  # they must be unmounted before their directories can be deleted


class Container:
    """A container with a listening socket. It has no address until call("ADD") succeeds."""

    def __init__(self, node: Any, name: str) -> None:
        self.node = node
        self.sandbox = cni.Container(node.directory, name)
        SANDBOXES.append(self.sandbox)
        self.plugin = cni.Plugin(sys.argv[2], {"name": "dcos", "type": "muster-cni", "folder": str(node.directory / "network")})
        self.address = ""
        self.server = self.sandbox.listen(PORT)

    def call(self, command: str) -> bool:
        """Runs a CNI command, and returns True if it succeeded."""
        with self.node.entered():
            status, output, _ = self.plugin.call(command, self.sandbox)
        if status == 0 and command == "ADD":
            self.address = output["ip4"]["ip"].split("/")[0]
        return bool(status == 0)

    def end(self) -> bool:
        done = self.call("DEL")
        self.server.close()
        self.sandbox.remove()
        return done


def has_converged(node: Any, count: int) -> bool:
    try:
        output = node.get()
    except waiting.NoResponse:  # the daemon is starting
        return False
    known = [peer for network in output.get("networks", []) for peer in network["nodes"] if peer["subnets"]]
    return bool(output.get("works")) and len(known) == count and (node.directory / "network/node.json").exists()


def wait_until_converged(cluster: Any, limit: float = 90) -> None:
    """Waits until every node knows all subnets and can attach containers."""
    end = time.monotonic() + limit
    pending = list(cluster.nodes)
    while pending:
        if time.monotonic() > end:
            raise RuntimeError(f"{len(pending)} nodes have not learned the subnets of all other nodes: {pending[0].get()}"[:2000])
        pending = [node for node in pending if not has_converged(node, len(cluster.nodes))]
        time.sleep(0.1)


@contextlib.contextmanager
def running_cluster(count: int) -> Iterator[Any]:
    """Yields a converged overlay. On exit it kills the daemons, which is faster than stopping them."""
    with overlay.Overlay(count, start=False) as cluster:
        try:
            cluster.start(sys.argv[1])
            wait_until_converged(cluster)
            yield cluster
        finally:
            for node in cluster.nodes:
                node.kill()
            for sandbox in SANDBOXES:
                sandbox.remove()
