"""A slow, lossy or narrow link between some nodes of a muster-dev cluster and the rest. It needs no netem, which some kernels lack."""

import collections
import contextlib
import fcntl
import os
import pathlib
import random
import select
import socket
import struct
import threading
import time
from collections.abc import Collection, Iterator

from .cluster import Json, app
from .netns import Namespace

TUN_DEVICE = "/dev/net/tun"
TUNSETIFF, IFF_TAP, IFF_NO_PI = 0x400454CA, 0x0002, 0x1000  # linux/if_tun.h
ETHERNET_HEADER = 14
UDP_VIP = ("10.200.0.1", 7)


def switch_of(daemon_pid: int) -> Namespace:
    """Returns the network namespace of the cluster's switch, in which the daemons' parent process runs."""
    parent = pathlib.Path(f"/proc/{daemon_pid}/stat").read_text().rpartition(")")[2].split()[1]
    if os.path.samefile(f"/proc/{parent}/ns/net", "/proc/self/ns/net"):
        raise RuntimeError("cannot find the network namespace of the cluster's switch")
    return Namespace(f"/proc/{parent}/ns/net")


@contextlib.contextmanager
def separate_site(switch: Namespace, nodes: Collection[int]) -> Iterator[None]:
    """Moves the nodes to a second bridge, where they reach only each other."""
    switch.ip("link add site up type bridge", *(f"link set p{node} master site" for node in nodes))
    try:
        yield
    finally:
        switch.ip(*(f"link set p{node} master br0" for node in nodes), "link del site")


@contextlib.contextmanager
def wan_link(switch: Namespace, nodes: Collection[int], *, round_trip: float = 0, loss: float = 0, mtu: int = 1500) -> Iterator[None]:
    """Connects the nodes through a link that silently drops larger packets. `round_trip` is in seconds, and `loss` is per direction."""
    stopped = threading.Event()

    def forward(near: int, far: int) -> None:
        in_flight: collections.deque[tuple[float, int, bytes]] = collections.deque()
        while not stopped.is_set():
            timeout = max(in_flight[0][0] - time.monotonic(), 0) if in_flight else 0.1
            for source in select.select([near, far], [], [], timeout)[0]:
                frame = os.read(source, 65536)
                if len(frame) - ETHERNET_HEADER <= mtu and random.random() >= loss:
                    in_flight.append((time.monotonic() + round_trip / 2, far if source == near else near, frame))
            while in_flight and in_flight[0][0] <= time.monotonic():
                os.write(*in_flight.popleft()[1:])

    with contextlib.ExitStack() as stack:
        with switch.entered():
            taps = [stack.enter_context(open(TUN_DEVICE, "r+b", buffering=0)).fileno() for _ in range(2)]
            for tap, name in zip(taps, (b"near", b"far")):
                fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH22x", name, IFF_TAP | IFF_NO_PI))
        # A bridge takes the lowest MAC address of its ports, and that of br0 must not change.
        switch.ip("link set near address fe:ff:ff:ff:ff:ff master br0 up", "link set far up")
        thread = threading.Thread(target=forward, args=taps)
        thread.start()
        stack.callback(thread.join)
        stack.callback(stopped.set)
        with separate_site(switch, nodes):
            switch.ip("link set far master site")
            yield


def udp_echo_app(instances: int) -> Json:
    """Returns an app behind UDP_VIP. Outlier detection does not cover UDP, so only gossip can remove its unreachable backends."""
    return app("/echo", instances, cmd="exec muster-dev serve --udp $PORT0",
               portDefinitions=[{"port": 0, "protocol": "udp", "labels": {"VIP_0": "{}:{}".format(*UDP_VIP)}}])


def lost_udp_requests(node: Namespace, count: int, timeout: float = 2) -> int:
    """Sends each request to UDP_VIP as a new flow, and returns how many got no response."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(node.open_socket(socket.SOCK_DGRAM)) for _ in range(count)]
        for client in clients:
            client.sendto(b"ping", UDP_VIP)
        deadline = time.monotonic() + timeout
        return sum(not select.select([client], [], [], max(deadline - time.monotonic(), 0))[0] for client in clients)


def large_record_app() -> Json:
    """Returns the app /large, without instances. The record of one task exceeds a datagram, so it can only be replicated over TCP."""
    labels = {"VIP_0": "/large:80"} | {f"VIP_{number}": f"/alias{number}-{'x' * 50}:80" for number in range(1, 8)}
    ports = [{"port": 0, "labels": {key: value + "0" * number for key, value in labels.items()}} for number in range(3)]
    return app("/large", 0, portDefinitions=ports)
