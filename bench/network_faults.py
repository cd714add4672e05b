"""Containers of three nodes while something goes wrong, as JSON: network_faults.py MUSTER MUSTER-CNI daemons|mtu

`daemons`: a stream, new connections and new containers while daemons are killed, upgraded, and killed all at once. `mtu`: how
long a path with a smaller MTU than its interfaces have stays unknown, and a transfer over it unfinished.
"""
import json
import os
import random
import shutil
import socket
import sys
import threading
import time
from typing import Any, Callable

from network_inside import PORT, Container, running_cluster, settled

KILLS = 20
UPGRADES = 3
TRANSFER = 1 << 20
NARROW = 1350
LIMIT = 60.0


class Load:
    """Repeats something in a thread of its own until it is ended."""

    def __init__(self, once: Callable[[], None]) -> None:
        self.once = once
        self.ended = False
        self.error: Exception | None = None
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self) -> None:
        # What sleeps here is to wake in time, whatever else runs; what is started here has to wait as usual.
        os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(10))
        try:
            while not self.ended:
                self.once()
        except Exception as error:  # pylint: disable=broad-except
            self.error = error

    def end(self) -> None:
        self.ended = True
        self.thread.join()
        if self.error is not None:
            raise self.error


def connect(ends: list[Container]) -> tuple[socket.socket, socket.socket]:
    """From the first to the second: both sockets."""
    with ends[0].made.entered():
        client = socket.create_connection((ends[1].address, PORT), 1)
    return client, ends[1].server.accept()[0]


class Seen:
    def __init__(self) -> None:
        self.pause = 0.0
        self.connects = self.failed_connects = self.launches = self.failed_launches = 0


def loads(cluster: Any, seen: Seen) -> list[Load]:
    streamed, dialled = [[Container(node, f"{kind}{node.number}") for node in cluster.nodes[:2]] for kind in "sd"]
    if not all(one.call("ADD") for one in streamed + dialled):
        raise RuntimeError("a container was not attached")
    client, server = connect(streamed)

    def stream() -> None:
        begun = time.monotonic()
        server.sendall(b"x" * 100)
        client.recv(100, socket.MSG_WAITALL)
        seen.pause = max(seen.pause, time.monotonic() - begun)
        time.sleep(0.002)

    def dial() -> None:
        seen.connects += 1
        try:
            for end in connect(dialled):
                end.close()
        except OSError:
            seen.failed_connects += 1
        time.sleep(0.01)

    def launch() -> None:
        seen.launches += 1
        container = Container(cluster.nodes[seen.launches % len(cluster.nodes)], f"l{seen.launches}")
        good = container.call("ADD")
        seen.failed_launches += not (container.end() and good)
        time.sleep(0.05)

    return [Load(stream), Load(dial), Load(launch)]


def daemons(cluster: Any) -> dict[str, Any]:
    seen = Seen()
    running = loads(cluster, seen)
    for _ in range(KILLS):
        node = random.choice(cluster.nodes)
        node.kill()
        time.sleep(random.random() * 0.3)
        node.start(sys.argv[1])
        time.sleep(random.random() * 0.5)
    newer = f"{cluster.directory}/muster"
    shutil.copy(sys.argv[1], newer)
    for node in cluster.nodes[:UPGRADES]:
        node.stop()
        node.start(newer)
        time.sleep(0.5)
    for node in cluster.nodes:
        node.kill()
    time.sleep(1)
    for node in cluster.nodes:
        node.start(sys.argv[1])
    settled(cluster)
    for load in running:
        load.end()
    return {"pause_ms": seen.pause * 1000, "connects": seen.connects, "failed_connects": seen.failed_connects,
            "launches": seen.launches, "failed_launches": seen.failed_launches}


def mtu(cluster: Any) -> dict[str, Any]:
    one, two = cluster.nodes[:2]
    ends = [Container(node, f"m{node.number}") for node in (one, two)]
    if not all(end.call("ADD") for end in ends):
        raise RuntimeError("a container was not attached")
    client, server = connect(ends)
    client.settimeout(LIMIT)
    begun = time.monotonic()
    one.ip("link set eth0 gso_max_segs 1")  # as of a real interface: else several segments pass the bridge as one large packet
    cluster.switch.sh("nft 'table bridge narrow { chain forward { type filter hook forward priority 0; "
                      f"ip saddr {one.address} ip daddr {two.address} meta length > {NARROW} drop; }}; }}'")
    server.settimeout(LIMIT)
    whole: list[float] = []

    def receive() -> None:
        left = TRANSFER
        while left > 0:
            got = len(server.recv(left))
            if got == 0:
                return
            left -= got
        whole.append(time.monotonic() - begun)

    # Beside the transfer, which goes on only when TCP next tries again: up to twice as late.
    transfer = [threading.Thread(target=client.sendall, args=(b"x" * TRANSFER,)), threading.Thread(target=receive)]
    for end in transfer:
        end.start()
    found = 0.0
    while found == 0:
        if any(node["full_sized"] is False for network in one.get().get("networks", []) for node in network["nodes"]):
            found = time.monotonic() - begun
        if time.monotonic() > begun + LIMIT:
            raise RuntimeError(json.dumps(one.get()))
        time.sleep(0.05)
    for end in transfer:
        end.join()
    if not whole:
        raise RuntimeError("the transfer did not complete")
    return {"found_s": found, "transferred_s": whole[0]}


def main() -> None:
    with running_cluster(3) as cluster:
        print(json.dumps({"daemons": daemons, "mtu": mtu}[sys.argv[3]](cluster)))


if __name__ == "__main__":
    main()
