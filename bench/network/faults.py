"""Measures container traffic on three nodes during faults, and prints JSON.

Usage, in bench/: python3 -m network.faults MUSTER MUSTER-CNI (daemons KILLS | mtu)

`daemons` runs a stream, new connections and container launches while daemons are killed and upgraded. `mtu` measures how long it takes
to detect a reduced path MTU, and to finish a transfer over that path.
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

from network.containers import PORT, Container, running_cluster, wait_until_converged

UPGRADES = 3
TRANSFER_BYTES = 1 << 20
REDUCED_MTU = 1350
LIMIT = 60.0


class Load:
    """Calls a function repeatedly in a thread until end() is called."""

    def __init__(self, action: Callable[[], None]) -> None:
        self.action = action
        self.ended = False
        self.error: Exception | None = None
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self) -> None:
        # Real-time priority keeps scheduling delays out of the measurements. Child processes do not inherit it.
        os.sched_setscheduler(0, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(10))
        try:
            while not self.ended:
                self.action()
        except Exception as error:  # pylint: disable=broad-except
            self.error = error

    def end(self) -> None:
        self.ended = True
        self.thread.join()
        if self.error is not None:
            raise self.error


def connect(ends: list[Container]) -> tuple[socket.socket, socket.socket]:
    """Connects the first container to the second, and returns both sockets."""
    with ends[0].sandbox.entered():
        client = socket.create_connection((ends[1].address, PORT), 1)
    return client, ends[1].server.accept()[0]


class Counters:
    def __init__(self) -> None:
        self.pause = 0.0
        self.connects = self.failed_connects = self.launches = self.failed_launches = 0


def start_loads(cluster: Any, counters: Counters) -> list[Load]:
    streamed, dialled = [[Container(node, f"{kind}{node.number}") for node in cluster.nodes[:2]] for kind in "sd"]
    if not all(one.call("ADD") for one in streamed + dialled):
        raise RuntimeError("a container was not attached")
    client, server = connect(streamed)

    def stream() -> None:
        begun = time.monotonic()
        server.sendall(b"x" * 100)
        client.recv(100, socket.MSG_WAITALL)
        counters.pause = max(counters.pause, time.monotonic() - begun)
        time.sleep(0.002)

    def dial() -> None:
        counters.connects += 1
        try:
            for end in connect(dialled):
                end.close()
        except OSError:
            counters.failed_connects += 1
        time.sleep(0.01)

    def launch() -> None:
        counters.launches += 1
        container = Container(cluster.nodes[counters.launches % len(cluster.nodes)], f"l{counters.launches}")
        good = container.call("ADD")
        counters.failed_launches += not (container.end() and good)
        time.sleep(0.05)

    return [Load(stream), Load(dial), Load(launch)]


def daemons(cluster: Any, kills: int) -> dict[str, Any]:
    counters = Counters()
    running = start_loads(cluster, counters)
    for _ in range(kills):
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
    wait_until_converged(cluster)
    for load in running:
        load.end()
    return {"pause_ms": counters.pause * 1000, "connects": counters.connects, "failed_connects": counters.failed_connects,
            "launches": counters.launches, "failed_launches": counters.failed_launches}


def mtu(cluster: Any) -> dict[str, Any]:
    one, two = cluster.nodes[:2]
    ends = [Container(node, f"m{node.number}") for node in (one, two)]
    if not all(end.call("ADD") for end in ends):
        raise RuntimeError("a container was not attached")
    client, server = connect(ends)
    client.settimeout(LIMIT)
    begun = time.monotonic()
    one.ip("link set eth0 gso_max_segs 1")  # otherwise the bridge sees several segments as one large packet
    cluster.switch.sh("nft 'table bridge narrow { chain forward { type filter hook forward priority filter; "
                      f"ip saddr {one.address} ip daddr {two.address} meta length > {REDUCED_MTU} drop; }}; }}'")
    server.settimeout(LIMIT)
    completed: list[float] = []

    def receive() -> None:
        left = TRANSFER_BYTES
        while left > 0:
            got = len(server.recv(left))
            if got == 0:
                return
            left -= got
        completed.append(time.monotonic() - begun)

    # The transfer is timed separately, because TCP's backoff can delay it to twice the detection time.
    transfer = [threading.Thread(target=client.sendall, args=(b"x" * TRANSFER_BYTES,)), threading.Thread(target=receive)]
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
    if not completed:
        raise RuntimeError("the transfer did not complete")
    return {"found_s": found, "transferred_s": completed[0]}


def main() -> None:
    with running_cluster(3) as cluster:
        print(json.dumps(daemons(cluster, int(sys.argv[4])) if sys.argv[3] == "daemons" else mtu(cluster)))


if __name__ == "__main__":
    main()
