"""First connections to new containers from sixty nodes, as JSON: network_sixty.py MUSTER MUSTER-CNI reach|join COUNT

`reach`: so many containers, each dialled from all nodes the moment that its ADD returns. `join`: so many new nodes, each from
its daemon's start until all others have reached its first container.
"""
import json
import select
import socket
import struct
import sys
import time
from typing import Any

from network_inside import PORT, Container, running_cluster

NODES = 60
LIMIT = 10.0  # seconds for a connection
AGAIN = 0.1  # seconds until a new node is dialled once more
TOTAL_RETRANS = 100  # where tcp_info has it


def sockets_of(all_nodes: list[Any]) -> list[socket.socket]:
    made = []
    for node in all_nodes:
        with node.entered():
            made.append(socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK))
    return made


def dial(clients: list[socket.socket], address: str, limit: float) -> list[bool]:
    """Of each, whether its first SYN was answered."""
    end = time.monotonic() + limit
    for client in clients:
        client.connect_ex((address, PORT))
    waiting = {client.fileno() for client in clients}
    answers = select.poll()
    for number in waiting:
        answers.register(number, select.POLLOUT)
    while waiting and time.monotonic() < end:
        for number, _ in answers.poll(100):
            answers.unregister(number)
            waiting.discard(number)
    good = []
    for client in clients:
        info = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TOTAL_RETRANS + 4)
        repeated = struct.unpack_from("I", info, TOTAL_RETRANS)[0]
        refused = client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        good.append(client.fileno() not in waiting and refused == 0 and repeated == 0)
        client.close()
    return good


def reach(cluster: Any, count: int) -> dict[str, Any]:
    failed = 0
    for i in range(count):
        container = Container(cluster.nodes[i * 7 % NODES], f"c{i}")
        clients = sockets_of(cluster.nodes)
        if not container.call("ADD"):
            raise RuntimeError("a container was not attached")
        failed += dial(clients, container.address, LIMIT).count(False)
        container.end()
    return {"connects": count * NODES, "failed": failed}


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
            good = dial(sockets_of(others), container.address, AGAIN)
            others = [other for other, fine in zip(others, good) if not fine]
        reached.append(time.monotonic() - begun)
        container.end()
    return {"attached": attached, "reached": reached}


def main() -> None:
    with running_cluster(NODES) as cluster:
        print(json.dumps({"reach": reach, "join": join}[sys.argv[3]](cluster, int(sys.argv[4]))))


if __name__ == "__main__":
    main()
