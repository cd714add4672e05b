"""Compares muster with Unbound as the node's DNS cache, through the system resolver: bench/run dns --only dns.resolver

Both caches run on one node that has muster's rules for 1,000 VIPs. The rules enable connection tracking, from which muster exempts
its own queries. A lookup is one getaddrinfo() call, which sends an A and an AAAA query from a new socket.
"""
import contextlib
import dataclasses
import ipaddress
import os
import pathlib
import socket
import statistics
import struct
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import Any

import verdict
from edge.haproxy import cpu_seconds
from one_daemon import READY, Daemon, Namespace
from testkit import wait_until
from testkit.mesos_stream import StreamingMaster
from testkit.namespaces import private_namespaces

ROWS = ["dns.resolver", "dns.resolver-total"]
TARGET = 1.0
SERVER_CPU, CLIENT_CPU = 0, 1
NAMES = 1_000
TURNS, LOOKUPS_PER_TURN = 10, 1_000  # turns per round, and lookups multiplied by --seconds
TTL = 3600
TYPE_A, TYPE_AAAA = 1, 28
UNBOUND_CONFIG = """server:
  interface: 127.0.0.2
  num-threads: 1
  module-config: "iterator"
  do-not-query-localhost: no
  msg-cache-size: 16m
  rrset-cache-size: 16m
  username: ""
  chroot: ""
  pidfile: ""
  directory: "{directory}"
  use-syslog: no
  verbosity: 0
forward-zone:
  name: "."
  forward-addr: {upstream}
"""


class Upstream(threading.Thread):
    """A name server at which hN.bench.example has an IPv4 and an IPv6 address.

    Each cache has its own upstream with different addresses, so the result of a lookup identifies the cache.
    """

    def __init__(self, number: int) -> None:
        super().__init__(daemon=True)
        self.number, self.address, self.queries = number, f"127.0.1.{number}", 0
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((self.address, 53))
        self.start()

    def addresses_of(self, host: int) -> dict[int, str]:
        """Returns the host's addresses by record type."""
        return {TYPE_A: f"172.{16 + self.number}.{host // 250}.{host % 250 + 1}", TYPE_AAAA: f"fd00:{self.number}::{host + 1}"}

    def respond(self, query: bytes) -> bytes:
        question = query[12:query.index(b"\0", 12) + 5]
        label, kind = question[1:1 + question[0]].lower(), int.from_bytes(question[-4:-2], "big")
        record = b""
        if label.startswith(b"h") and label[1:].isdigit() and kind in (TYPE_A, TYPE_AAAA):
            self.queries += 1
            data = ipaddress.ip_address(self.addresses_of(int(label[1:]))[kind]).packed
            record = b"\xc0\x0c" + struct.pack(">HHIH", kind, 1, TTL, len(data)) + data
        return query[:2] + struct.pack(">5H", 0x8180, 1, bool(record), 0, 0) + question + record

    def run(self) -> None:
        while True:
            query, client = self.socket.recvfrom(4096)
            self.socket.sendto(self.respond(query), client)


@dataclasses.dataclass
class Cache:
    """`server` and `total` hold each turn's CPU microseconds per lookup, without and with the client."""
    address: str
    pid: int
    upstream: Upstream
    server: list[float] = dataclasses.field(default_factory=list)
    total: list[float] = dataclasses.field(default_factory=list)


def look_up(cache: Cache, resolv_conf: pathlib.Path, hosts: list[int]) -> tuple[float, float]:
    """Returns the CPU microseconds per lookup of the cache and of the client."""
    resolv_conf.write_text(f"nameserver {cache.address}\n")  # glibc reloads the file when it changes
    names = [f"h{host}.bench.example".encode() for host in hosts]
    server_before, client_before = cpu_seconds(cache.pid), time.thread_time()
    results = [socket.getaddrinfo(name, None, type=socket.SOCK_STREAM) for name in names]
    client, server = time.thread_time() - client_before, cpu_seconds(cache.pid) - server_before
    for host, result in zip(hosts, results):
        if {entry[4][0] for entry in result} != set(cache.upstream.addresses_of(host).values()):
            raise RuntimeError(f"the cache at {cache.address} returned a wrong result for host {host}: {result}")
    return server / len(hosts) * 1e6, client / len(hosts) * 1e6


def start_muster(bench: Any, directory: pathlib.Path, cleanup: contextlib.ExitStack) -> Cache:
    upstream = Upstream(1)
    cleanup.callback(StreamingMaster(("127.0.0.1", 5050), bench.size(4_000, 400), bench.size(1_000, 100)).close)
    daemon = Daemon(bench.build_dir / "muster", directory, '[lb]\ndriver = "nft"\n', upstreams=[upstream.address],
                    dns="bypass_conntrack = true")
    cleanup.callback(daemon.end)
    daemon.until(READY)
    wait_until(lambda: b"\nmuster_dns_untracked_addresses 1" in daemon.get("/metrics"), "muster's queries bypass connection tracking")
    wait_until((directory / "state/state").exists, "the state is saved")
    subprocess.run(["nft", "list", "table", "ip", "muster"], check=True, stdout=subprocess.DEVNULL)
    return Cache("127.0.0.1", daemon.process.pid, upstream)


def start_unbound(directory: pathlib.Path, cleanup: contextlib.ExitStack) -> Cache:
    upstream = Upstream(2)
    config = directory / "unbound.conf"
    config.write_text(UNBOUND_CONFIG.format(directory=directory, upstream=upstream.address))
    process = cleanup.enter_context(subprocess.Popen(["unbound", "-d", "-c", config]))
    cleanup.callback(process.terminate)
    wait_until(lambda: subprocess.check_output(["ss", "-Hlun", "src", "127.0.0.2:53"]), "Unbound listens")
    return Cache("127.0.0.2", process.pid, upstream)


@contextlib.contextmanager
def client_environment(resolv_conf: pathlib.Path) -> Iterator[None]:
    """Pins this thread, and replaces its /etc/resolv.conf in a private mount namespace."""
    resolv_conf.touch()
    cpus = os.sched_getaffinity(0)
    with private_namespaces("mnt"):
        subprocess.run(["mount", "--bind", resolv_conf, "/etc/resolv.conf"], check=True)
        os.sched_setaffinity(0, {CLIENT_CPU})
        try:
            yield
        finally:
            os.sched_setaffinity(0, cpus)


def measure(bench: Any, caches: list[Cache], resolv_conf: pathlib.Path) -> None:
    names = bench.size(NAMES, 100)
    for cache in caches:
        subprocess.run(["taskset", "-apc", str(SERVER_CPU), str(cache.pid)], check=True, stdout=subprocess.DEVNULL)
        look_up(cache, resolv_conf, list(range(names)))
    forwarded = [cache.upstream.queries for cache in caches]
    hosts = [number % names for number in range(max(1, int(LOOKUPS_PER_TURN * bench.seconds)))]
    for turn in range(bench.size(bench.rounds * TURNS, 2)):
        for cache in caches if turn % 2 else reversed(caches):
            server, client = look_up(cache, resolv_conf, hosts)
            cache.server.append(server)
            cache.total.append(server + client)
    if forwarded != [cache.upstream.queries for cache in caches]:
        raise RuntimeError("a cache forwarded a query that it had already resolved")


def run(bench: Any, row: Any) -> list[Any]:
    if not any(bench.only in name for name in ROWS):
        return []
    bench.build("muster")
    with tempfile.TemporaryDirectory(prefix="muster-resolver.") as name, Namespace(), contextlib.ExitStack() as cleanup:
        directory = pathlib.Path(name)
        muster, unbound = start_muster(bench, directory, cleanup), start_unbound(directory, cleanup)
        with client_environment(directory / "resolv.conf"):
            measure(bench, [muster, unbound], directory / "resolv.conf")

    def ratio_row(name: str, description: str, own: list[float], peer: list[float], target: float | None) -> Any:
        ratios = verdict.ratios(own, peer)
        return row(name, f"cached getaddrinfo(), {description}", f"{statistics.median(own):.1f} µs", f"{statistics.median(peer):.1f} µs",
                   statistics.median(ratios), target, baseline="Unbound", samples=ratios)

    return [ratio_row(ROWS[0], "CPU of the cache", muster.server, unbound.server, TARGET),
            ratio_row(ROWS[1], "CPU of the cache and the client", muster.total, unbound.total, None)]
