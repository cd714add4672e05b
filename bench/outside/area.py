"""Compares an outside client's download through direct return with the same download through masquerading.

One entry node routes two VIPs, whose tasks are on another node. One thread owns both ends of each connection. On a path of veth devices,
the kernel delivers a packet in the sending thread, so its CPU time covers the task, both nodes, two routers and the client. The two
connections take short turns.

By default, the kernel passes up to 64 kB as one packet. The rows for bytes and for 1,500-byte packets turn that off, which raises the
share of acknowledgments. The bytes are those that the entry node's interface receives and sends.
"""
import contextlib
import json
import socket
import statistics
import time
from typing import Any

import verdict
from testkit import LIMIT
from testkit.outside import DIRECT_RETURN, Site
from testkit.overlay import Node

Row: Any = None  # set by bench/run
ROWS = ["outside.bytes", "outside.cpu", "outside.cpu-packets"]
MAX_BYTE_RATIO = 0.1
TURNS_PER_ROUND, TURN_BYTES = 20, 8 << 20
BUFFER = bytes(64 << 10)
TCP_CONGESTION = 13  # linux/tcp.h


class Download:
    """A connection from the client to a new app on node 2, with the cost of each turn."""

    def __init__(self, site: Site, stack: contextlib.ExitStack, app: str, policy: str) -> None:
        self._entry_node, task_node = site.nodes
        self.nanoseconds_per_kb: list[float] = []
        self.entry_bytes_per_kb: list[float] = []
        listener = stack.enter_context(task_node.listen(0))
        listener.setsockopt(socket.IPPROTO_TCP, TCP_CONGESTION, b"reno")  # BBR would send from a timer, outside this thread
        listener.settimeout(LIMIT)
        site.report_host_task(task_node, app, listener.getsockname()[1], policy)
        address = site.wait_for_backends(app, 1)
        if policy:
            site.wait_for_mode(app)
        self._client = stack.enter_context(site.client.open_socket(timeout=LIMIT))
        self._client.connect((address, 80))
        self._client.sendall(b"?")
        while True:  # skips the daemon's probes, which send nothing
            self._server = stack.enter_context(listener.accept()[0])
            with contextlib.suppress(ConnectionResetError):
                if self._server.recv(1):
                    break
        for end in (self._client, self._server):
            end.setblocking(False)

    def transfer(self) -> None:
        unsent = missing = TURN_BYTES
        received, deadline = bytearray(4 * len(BUFFER)), time.monotonic() + LIMIT
        while missing:
            with contextlib.suppress(BlockingIOError):
                unsent -= self._server.send(memoryview(BUFFER)[:unsent]) if unsent else 0
            with contextlib.suppress(BlockingIOError):
                missing -= self._client.recv_into(received)
            if time.monotonic() > deadline:
                raise TimeoutError("the download stalled")

    def measure_turn(self) -> None:
        bytes_before, began = interface_bytes(self._entry_node), time.thread_time_ns()
        self.transfer()
        self.nanoseconds_per_kb.append((time.thread_time_ns() - began) * 1000 / TURN_BYTES)
        self.entry_bytes_per_kb.append((interface_bytes(self._entry_node) - bytes_before) * 1000 / TURN_BYTES)


def interface_bytes(node: Node) -> int:
    counters = json.loads(node.sh("ip -json -statistics link show eth0"))[0]["stats64"]
    return int(counters["rx"]["bytes"] + counters["tx"]["bytes"])


def measure(bench: Any, has_offloads: bool) -> tuple[Download, Download]:
    """Returns the downloads through direct return and through masquerading."""
    with Site(2, DIRECT_RETURN) as site, contextlib.ExitStack() as stack:
        if not has_offloads:
            site.nodes[1].ip("link set eth0 gso_max_segs 1")
        site.start()
        site.route_through(site.nodes[0])
        downloads = Download(site, stack, "direct", "direct_return"), Download(site, stack, "masqueraded", "")
        for download in downloads:
            download.transfer()  # leaves slow start
        for turn in range(bench.rounds * bench.size(TURNS_PER_ROUND, 1)):
            for download in downloads[::1 if turn % 2 else -1]:
                download.measure_turn()
    return downloads


def paired_row(name: str, figure: str, unit: str, direct: list[float], masqueraded: list[float], target: float | None = None) -> Any:
    samples = verdict.ratios(direct, masqueraded)
    return Row(name, figure, f"{statistics.median(direct):.0f} {unit}", f"{statistics.median(masqueraded):.0f} {unit}", statistics.median(samples),
               target, baseline="Masquerading", samples=samples)


def run(bench: Any) -> list[Any]:
    bench.build("muster")
    direct, masqueraded = measure(bench, has_offloads=True)
    rows = [paired_row("outside.cpu", "CPU per kB of a download with direct return", "ns", direct.nanoseconds_per_kb, masqueraded.nanoseconds_per_kb)]
    direct, masqueraded = measure(bench, has_offloads=False)
    rows += [paired_row("outside.cpu-packets", "the same in 1,500-byte packets", "ns", direct.nanoseconds_per_kb, masqueraded.nanoseconds_per_kb),
             paired_row("outside.bytes", "traffic of the entry node per kB of a download with direct return", "B", direct.entry_bytes_per_kb,
                        masqueraded.entry_bytes_per_kb, MAX_BYTE_RATIO)]
    return [row for row in rows if bench.only in row.id]
