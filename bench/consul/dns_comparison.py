"""Compares the CPU time per DNS query with Consul's, for the same 10,000 apps of four instances. It is part of bench/run dns.

Consul is a single server, pinned to one core like the other servers. Its instances have no health checks, which would add to its cost.
"""
import itertools
import statistics
from typing import Any

import verdict
from consul import server
from testkit.namespaces import private_namespaces

QUERIES = {"dns.a-consul": ("A, 4 addresses", "app{}.marathon.mesos A", "app{}.service.consul A"),
           "dns.srv-consul": ("SRV, 4 targets", "_app{}._tcp.marathon.mesos SRV", "app{}.service.consul SRV")}
ROWS = list(QUERIES)
INSTANCES = 4
TARGET = 0.5
TURNS = 2  # per round; a turn must outlast one of Consul's garbage collections


class DnsPeer:
    """Has the members that the area's load() uses."""

    def __init__(self, consul: server.Consul) -> None:
        self.name, self.port, self.cpu_seconds = consul.name, server.DNS_PORT, consul.cpu_seconds


def run(area: Any, row: Any, apps: list[int], cpu: int) -> list[Any]:
    """`apps` are the numbers of all apps, in the order of the queries. The servers run on `cpu`."""
    bench, program, rows = area.bench, server.find_consul(), []
    selected = [name for name in ROWS if bench.only in name]
    if not (program and selected):
        bench.skip(selected, server.NOT_INSTALLED)
        return []
    with private_namespaces("net"), area.muster(len(apps)) as muster, \
            server.running_consul(program, {"dns_config": {"udp_answer_limit": INSTANCES}}, ["taskset", "-c", str(cpu)]) as consul:
        consul.write(server.set_node(node, f"10.0.0.{node + 1}") for node in range(INSTANCES))
        consul.write(server.set_instance(node, f"app{app}", f"app{app}.{node}", 8080, f"9.{app >> 8}.{app & 255}.{node * 50}")
                     for app, node in itertools.product(apps, range(INSTANCES)))
        for name in selected:
            description, *queries = QUERIES[name]
            loads = [(peer, area.queries(f"{name}.{peer.port}", map(query.format, apps))) for peer, query in zip((muster, DnsPeer(consul)), queries)]
            turns = [[area.load(peer, "udp", file, bench.size(bench.seconds, 0.5)) for peer, file in loads]
                     for _ in range(1 + bench.size(bench.rounds * TURNS, 1))][1:]  # the first turn warms up
            if any(figures["nxdomain"] for turn in turns for figures in turn):
                raise RuntimeError(f"{name}: a server does not know the apps")
            # The queries that are pending at the end of a turn count as answered, because Consul may have worked on them.
            own, other = ([figures["cpu"] * figures["answered"] / figures["sent"] for figures in taken] for taken in zip(*turns))
            ratios = verdict.ratios(own, other)
            rows.append(row(name, f"{description}, CPU per query", f"{statistics.median(own):.2f} us", f"{statistics.median(other):.2f} us",
                            statistics.median(ratios), TARGET, baseline=consul.name, samples=ratios))
    return rows
