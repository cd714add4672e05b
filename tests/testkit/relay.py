"""An app with direct return on a Site, and the kernel state of its relay."""

import contextlib
import itertools
import json
import re
import socket
import struct
from collections.abc import Iterator, Sequence
from typing import Any

from .mesos import Json, labels
from .netns import Namespace
from .outside import Site
from .outside_traffic import Clients
from .overlay import Node
from .packets import vxlan_payload
from .policy import task_document
from .waiting import wait_until

DEVICE, PORT, VNI = "vip-muster", 61423, 2
_NUMBERS = itertools.count()


class App:
    """A context manager for tasks with the option, which end with it. With `is_ipv6`, it observes the IPv6 address of the VIP."""

    def __init__(self, site: Site, is_ipv6: bool = False) -> None:
        self.site, self.name, self.is_ipv6, self.address = site, f"app{next(_NUMBERS)}", is_ipv6, ""
        self.tasks: list[str] = []
        self.hosts: dict[str, Node] = {}

    def __enter__(self) -> "App":
        return self

    def __exit__(self, *_: Any) -> None:
        for task in list(self.tasks):
            self.end(task)

    def launch(self, *numbers: int, policy: str = "direct_return", network: str = "host", **fields: Any) -> str:
        """Starts a task on each of these nodes. Returns the VIP's address."""
        for node in (self.site.nodes[number - 1] for number in numbers):
            self.tasks.append(self.site.launch(node, self.name, policy, network, **fields))
            self.hosts[self.tasks[-1]] = node
        return self.settle()

    def report(self, number: int, port: int, protocol: str = "udp", addresses: Sequence[str] = (), network_labels: dict[str, str] | None = None) -> str:
        """Reports a task on the host network, or in a container with `addresses`. Nothing listens on its port, unless the test does."""
        node, task_id = self.site.nodes[number - 1], f"{self.name}.{port}"
        task = task_document(task_id, number, list(addresses) or [node.address], network_labels or {})
        if not addresses:
            del task["container"]
        declared = {"number": port, "name": "service", "protocol": protocol,
                    "labels": {"labels": labels({"VIP_0": f"/{self.name}:80", "VIP_0_POLICY": "direct_return"})}}
        self.site.master.start_task(task | {"discovery": {"visibility": "FRAMEWORK", "ports": {"ports": [declared]}}})
        self.tasks.append(task_id)
        self.hosts[task_id] = node
        return self.settle()

    def end(self, task: str) -> None:
        self.site.master.end_task(task)
        self.tasks.remove(task)

    def vip(self, node: Node) -> Json:
        return self.site.vip(node, self.name, self.is_ipv6)

    def settle(self) -> str:
        """Waits until all running daemons have all tasks. Returns the VIP's address."""
        def common_address() -> str:
            vips = [self.vip(node) for node in self.site.nodes if node.process]
            is_known = all(vip and len(vip["backend"]) == len(self.tasks) and not any(one["pending"] for one in vip["backend"]) for vip in vips)
            return str(vips[0]["address"]).rpartition(":")[0].strip("[]") if is_known else ""

        self.address = wait_until(common_address, "all nodes have the tasks")
        return self.address

    def mode(self, node: Node) -> Any:
        """Returns "direct", the reason for masquerading, or None without the option."""
        found = self.vip(node).get("direct_return", {})
        return found.get("reason", found.get("mode"))

    def wait_for_mode(self, mode: str | None, nodes: Sequence[Node] = ()) -> None:
        for node in nodes or self.site.nodes:
            wait_until(lambda: self.mode(node) == mode, f"node {node.number} has the mode {mode}", detail=lambda: self.vip(node))  # noqa: B023

    def listing(self, node: Node, kind: str, name: str) -> str:
        """Returns a set or map of the node's table, or an empty string. A `name` that ends with an underscore gets the VIP's address."""
        name += re.sub("[.:]", "_", self.address) if name.endswith("_") else ""
        return node.run("nft", "list", kind, "ip6" if self.is_ipv6 else "ip", "muster_return", name).stdout

    def is_in(self, node: Node, set_name: str) -> bool:
        return f"{self.address} " in self.listing(node, "set", set_name)

    def next_nodes(self, node: Node, map_name: str = "first_") -> set[Node]:
        """Returns the nodes in one of a node's two bucket maps."""
        hops = set(re.findall(r" : ([\w.:]+)", self.listing(node, "map", map_name)))
        numbers = {int(one["lladdr"][-2:], 16) for one in json.loads(node.sh(f"ip -json neighbor show dev {DEVICE}")) if one["dst"] in hops}
        return {one for one in self.site.nodes if one.number in numbers}

    def wait_for_kernels(self, serving: Sequence[str] = ()) -> None:
        """The API shows a task before the rankings contain it. `serving` has the tasks that get connections, by default all."""
        hosts, serving_hosts = ({self.hosts[task] for task in tasks} for tasks in (self.tasks, serving or self.tasks))

        def is_ranked(node: Node) -> bool:
            return self.next_nodes(node) >= hosts - {node} and self.is_in(node, "direct_b") and self.is_in(node, "served") == (node in serving_hosts)

        for node in self.site.nodes:
            wait_until(lambda: is_ranked(node), f"node {node.number} ranks all tasks")  # noqa: B023

    @contextlib.contextmanager
    def clients(self, mode: str = "direct", nodes: Sequence[Node] = (), serving: Sequence[str] = ()) -> Iterator[Clients]:
        """Yields 30 open connections."""
        self.wait_for_mode(mode, nodes)
        if mode == "direct":
            self.wait_for_kernels(serving)
        with Clients(self.site.client, self.address) as clients:
            clients.open(24, 6)
            yield clients


def sent_packets(node: Node) -> int:
    return int(json.loads(node.sh(f"ip -json -statistics link show {DEVICE}"))[0]["stats64"]["tx"]["packets"])


def new_sources(host: Namespace, address: str, count: int = 20) -> set[str]:
    """Returns the client addresses that the tasks see on new connections."""
    with Clients(host, address) as clients:
        clients.open(count, 0)
        return clients.sources()


def send_to_tunnel(sender: Namespace, node: Node, packet: bytes) -> None:
    payload = vxlan_payload(node.address, packet)
    with sender.open_socket(socket.SOCK_DGRAM) as outer:
        outer.sendto(payload[:4] + struct.pack("!I", VNI << 8) + payload[8:], (node.address, PORT))
