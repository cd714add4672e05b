"""Measures first connections to new containers from many nodes, and prints JSON.

Usage, in bench/: python3 -m network.first_connections MUSTER MUSTER-CNI reach|join COUNT NODES

`reach` starts COUNT containers, and connects to each from all nodes as soon as its ADD returns. `join` adds COUNT nodes, and measures
the time from each daemon's start until all other nodes have reached its first container.
"""
import json
import select
import socket
import struct
import sys
import time
from typing import Any

from network.containers import PORT, Container, running_cluster

LIMIT = 10.0  # connection timeout in seconds
RETRY_SECONDS = 0.1  # seconds between attempts to reach a new node
TOTAL_RETRANS = 100  # the offset of tcpi_total_retrans in struct tcp_info


def sockets_of(all_nodes: list[Any]) -> list[socket.socket]:
    sockets = []
    for node in all_nodes:
        with node.entered():
            sockets.append(socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
    return sockets


def dial(clients: list[socket.socket], address: str, limit: float) -> list[bool]:
    """Connects all clients. Returns, for each, whether it succeeded without a retransmission."""
    end = time.monotonic() + limit
    for client in clients:
        client.connect_ex((address, PORT))
    waiting = {client.fileno() for client in clients}
    poller = select.poll()
    for number in waiting:
        poller.register(number, select.POLLOUT)
    while waiting and time.monotonic() < end:
        for number, _ in poller.poll(100):
            poller.unregister(number)
            waiting.discard(number)
    succeeded = []
    for client in clients:
        info = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TOTAL_RETRANS + 4)
        retransmissions = struct.unpack_from("I", info, TOTAL_RETRANS)[0]
        refused = client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        succeeded.append(client.fileno() not in waiting and refused == 0 and retransmissions == 0)
        client.close()
    return succeeded


def reach(cluster: Any, count: int) -> dict[str, Any]:
    failed = 0
    for i in range(count):
        container = Container(cluster.nodes[i * 7 % len(cluster.nodes)], f"c{i}")
        clients = sockets_of(cluster.nodes)
        if not container.call("ADD"):
            raise RuntimeError("a container was not attached")
        failed += dial(clients, container.address, LIMIT).count(False)
        container.end()
    return {"connects": count * len(cluster.nodes), "failed": failed}


def join(cluster: Any, count: int) -> dict[str, Any]:
    attached, reached = [], []
    for i in range(count):
        others = list(cluster.nodes)
        node = cluster.add_node(start=False)
        container = Container(node, f"j{i}")
        begun = time.monotonic()
        node.start(sys.argv[1])
        while not container.call("ADD"):
            pass
        attached.append(time.monotonic() - begun)
        while others:
            succeeded = dial(sockets_of(others), container.address, RETRY_SECONDS)
            others = [other for other, ok in zip(others, succeeded) if not ok]
        reached.append(time.monotonic() - begun)
        container.end()
    return {"attached": attached, "reached": reached}


def main() -> None:
    with running_cluster(int(sys.argv[5])) as cluster:
        print(json.dumps({"reach": reach, "join": join}[sys.argv[3]](cluster, int(sys.argv[4]))))


if __name__ == "__main__":
    main()
