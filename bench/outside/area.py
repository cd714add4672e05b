"""Compares an outside client's download through direct return with the same download through masquerading.

One entry node routes two VIPs, whose tasks are on another node. One thread owns both ends of each connection. On a path of veth devices,
the kernel delivers a packet in the sending thread, so its CPU time covers the task, both nodes, two routers and the client. The two
connections take short turns.

By default, the kernel passes up to 64 kB as one packet. The rows for bytes and for 1,500-byte packets turn that off, which raises the
share of acknowledgments. The bytes are those that the entry node's interface receives and sends.

Two further rows use 1,500-byte packets. One compares direct return with that of the last release, on a second site. The other compares
IPv6 with IPv4, for a task in an overlay container, because a task on the host network has no IPv6 address.
"""
import contextlib
import json
import socket
import statistics
import time
from typing import Any

import one_daemon
import verdict
from testkit import LIMIT, MUSTER
from testkit.outside import DIRECT_RETURN, DUAL_STACK_DIRECT_RETURN, DUAL_STACK_OVERLAY_CONFIG, Site
from testkit.overlay import Node
from testkit.relay import App
from testkit.routing import PRIVATE_PREFIX

Row: Any = None  # set by bench/run
ROWS = ["outside.bytes", "outside.cpu", "outside.cpu-packets", "outside.cpu-release", "outside.cpu-ipv6"]
MAX_BYTE_RATIO, MAX_RELEASE_RATIO = 0.1, 1.03
TURNS_PER_ROUND, TURN_BYTES = 20, 8 << 20
BUFFER = bytes(64 << 10)
TCP_CONGESTION = 13  # linux/tcp.h


class Download:
    """A connection from the client to the VIP `address`, whose task has `listener`, with the cost of each turn."""

    def __init__(self, site: Site, stack: contextlib.ExitStack, listener: socket.socket, address: str) -> None:
        self._entry_node = site.nodes[0]
        self.nanoseconds_per_kb: list[float] = []
        self.entry_bytes_per_kb: list[float] = []
        listener.setsockopt(socket.IPPROTO_TCP, TCP_CONGESTION, b"reno")  # BBR would send from a timer, outside this thread
        listener.settimeout(LIMIT)
        self._client = stack.enter_context(site.client.open_socket(family=listener.family, timeout=LIMIT))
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


def start_site(stack: contextlib.ExitStack, has_offloads: bool, muster: object = MUSTER) -> Site:
    site = Site(2, DIRECT_RETURN, muster=muster)
    stack.enter_context(site)
    if not has_offloads:
        site.nodes[1].ip("link set eth0 gso_max_segs 1")
    site.start()
    site.route_through(site.nodes[0])
    return site


def download_from_host_task(site: Site, stack: contextlib.ExitStack, policy: str) -> Download:
    app, listener = App(site), stack.enter_context(site.nodes[1].listen(0))
    site.report_host_task(site.nodes[1], app.name, listener.getsockname()[1], policy)
    address = site.wait_for_backends(app.name, 1)
    if policy:
        site.wait_for_mode(app.name)
    return Download(site, stack, listener, address)


def take_turns(bench: Any, *downloads: Download) -> tuple[Download, ...]:
    for download in downloads:
        download.transfer()  # leaves slow start
    for turn in range(bench.rounds * bench.size(TURNS_PER_ROUND, 1)):
        for download in downloads[::1 if turn % 2 else -1]:
            download.measure_turn()
    return downloads


def compare_with_masquerading(bench: Any, has_offloads: bool) -> tuple[Download, ...]:
    with contextlib.ExitStack() as stack:
        site = start_site(stack, has_offloads)
        downloads = take_turns(bench, *(download_from_host_task(site, stack, policy) for policy in ("direct_return", "")))
    return downloads


def compare_with_release(bench: Any, released: object) -> tuple[Download, ...]:
    with contextlib.ExitStack() as stack:
        sites = [start_site(stack, False, muster) for muster in (MUSTER, released)]
        downloads = take_turns(bench, *(download_from_host_task(site, stack, "direct_return") for site in sites))
    return downloads


def compare_ipv6_with_ipv4(bench: Any) -> tuple[Download, ...]:
    site = Site(2, DUAL_STACK_DIRECT_RETURN, DUAL_STACK_OVERLAY_CONFIG)
    with site, contextlib.ExitStack() as stack:
        site.add_ipv6()
        site.start()
        site.route_through(site.nodes[0])
        container = site.add_container(site.nodes[1], PRIVATE_PREFIX)
        container.ip("link set eth0 gso_max_segs 1")
        downloads = []
        for family, address in ((socket.AF_INET6, container.address6), (socket.AF_INET, container.address)):
            app, listener = App(site, family == socket.AF_INET6), stack.enter_context(container.listen(0, family))
            app.report(2, listener.getsockname()[1], "tcp", [address])
            app.wait_for_kernels()
            downloads.append(Download(site, stack, listener, app.address))
        take_turns(bench, *downloads)
    return tuple(downloads)


def paired_row(name: str, figure: str, unit: str, own: list[float], other: list[float], target: float | None = None, baseline: str = "Masquerading") -> Any:
    samples = verdict.ratios(own, other)
    return Row(name, figure, f"{statistics.median(own):.0f} {unit}", f"{statistics.median(other):.0f} {unit}", statistics.median(samples),
               target, baseline=baseline, samples=samples)


def cpu_row(name: str, figure: str, downloads: tuple[Download, ...], **options: Any) -> Any:
    return paired_row(name, figure, "ns", downloads[0].nanoseconds_per_kb, downloads[1].nanoseconds_per_kb, **options)


def run(bench: Any) -> list[Any]:
    bench.build("muster", "muster-cni")
    wanted, rows = {name for name in ROWS if bench.only in name}, []
    if "outside.cpu" in wanted:
        rows.append(cpu_row("outside.cpu", "CPU per kB of a download with direct return", compare_with_masquerading(bench, has_offloads=True)))
    if wanted & {"outside.cpu-packets", "outside.bytes"}:
        direct, masqueraded = compare_with_masquerading(bench, has_offloads=False)
        rows += [cpu_row("outside.cpu-packets", "the same in 1,500-byte packets", (direct, masqueraded)),
                 paired_row("outside.bytes", "traffic of the entry node per kB of a download with direct return", "B", direct.entry_bytes_per_kb,
                            masqueraded.entry_bytes_per_kb, MAX_BYTE_RATIO)]
    if "outside.cpu-ipv6" in wanted:
        rows.append(cpu_row("outside.cpu-ipv6", "CPU per kB of a download from a container over IPv6", compare_ipv6_with_ipv4(bench), baseline="IPv4"))
    if "outside.cpu-release" in wanted:
        if released := one_daemon.released_program():
            rows.append(cpu_row("outside.cpu-release", "CPU per kB with direct return, in 1,500-byte packets", compare_with_release(bench, released),
                                target=MAX_RELEASE_RATIO, baseline=one_daemon.RELEASE_BASELINE))
        else:
            bench.skip(["outside.cpu-release"], one_daemon.MISSING_RELEASE)
    return [row for row in rows if row.id in wanted]
