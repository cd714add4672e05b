"""Measures the cost of a proxy's rules per connection. flow_load.cpp measures all nodes in one thread, in short bursts and in random order."""
import dataclasses
import os
import socket
import struct
from typing import Any

from kube.proxies import Proxy
from kube.topology import BACKEND_HOSTS, Topology, backend_port, vip_of
from testkit import run

SERVICE = 0  # no change affects it
RUNS = 5  # per round, multiplied by --seconds
TURNS = {"connect": 32, "round-trip": 32, "end": 1}  # per run; with more connections, source ports would repeat
ACCEPT_SECONDS = 5


@dataclasses.dataclass
class Workload:
    description: str
    measurement: str  # of flow_load
    from_container: bool = False
    uses_vip: bool = True
    target: float | None = None


WORKLOADS = {
    "kube.packets.connect-host": Workload("connect() from the host", "connect", target=1.03),
    "kube.packets.connect-container": Workload("connect() from a container", "connect", from_container=True, target=1.03),
    "kube.packets.connect-no-vip": Workload("connect() without a VIP", "connect", uses_vip=False),
    "kube.packets.round-trip": Workload("round trip on an open connection", "round-trip"),
    "kube.packets.end": Workload("CPU to delete a conntrack entry", "end"),
    "kube.packets.end-no-vip": Workload("CPU to delete a conntrack entry without a VIP", "end", uses_vip=False),
}


def measure(bench: Any, topology: Topology, proxies: list[Proxy], workload: Workload) -> list[list[float]]:
    """Returns the microseconds of each run, for each proxy."""
    destination = vip_of(SERVICE) if workload.uses_vip else (BACKEND_HOSTS[0], backend_port(SERVICE))
    paths = [word for node in (proxy.node for proxy in proxies)
             for word in (node.host.path, (node.container if workload.from_container else node.host).path, *destination)]
    listener = topology.listeners[SERVICE]
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", ACCEPT_SECONDS, 0))
    command = ["taskset", "-c", min(os.sched_getaffinity(0)), bench.build_dir / "tests/flow_load", workload.measurement, listener.fileno(),
               TURNS[workload.measurement], *paths]
    runs = [run(*command, pass_fds=[listener.fileno()], check=True).stdout.split() for _ in range(max(1, round(bench.rounds * RUNS * bench.seconds)))]
    return [[float(text) for text in series] for series in zip(*runs)]
