"""The cost of least_connections under load, on idle VIPs, and on a node that does not use it.

Under load, two nodes receive the same requests in turn. One uses least_connections for all VIPs, and the other random.
A node without the policy is compared with the last release.
"""
import collections
import dataclasses
import json
import random
import statistics
import time
from typing import Any

import verdict
from balancing import traffic
from balancing.nodes import FIRST_PORT, LEAST_CONNECTIONS, RANDOM, Node, Testbed, lb_area, vip_address
from idle.usage import wakeups
from lb.peer_comparison import TURN_SECONDS, TURNS
from one_daemon import MISSING_RELEASE, RELEASE_BASELINE, released_program

CPU, MEMORY, CONNECT, IDLE = "balancing.cpu", "balancing.memory", "balancing.connect", "balancing.idle"
UNUSED_RULES, UNUSED_WAKEUPS = "balancing.unused-rules", "balancing.unused-wakeups"
BUSY_VIPS, IDLE_VIPS = 100, 10_000
CONNECTIONS_PER_SECOND = 1000
BUSY_SECONDS, IDLE_SECONDS = 20, 10  # multiplied by --seconds
SETTLE_SECONDS = 3  # for the work that follows a start
MAX_CPU_PERCENT, MAX_MEGABYTES, MAX_CONNECT_RATIO = 2, 5, 1.1
MAX_WAKEUPS_PER_SECOND = 0.5  # identical daemons differ slightly, while sampling would add at least 1


def services(count: int, policy: str, first_port: int = FIRST_PORT) -> dict[int, str]:
    return dict.fromkeys(range(first_port, first_port + count), policy)


@dataclasses.dataclass(frozen=True)
class Usage:
    cpu_percent: float
    megabytes: float
    updates_per_second: float
    failed_connections: int


def usage_under_load(bench: Any, policy: str) -> Usage:
    start, seconds, rate = bench.size((SETTLE_SECONDS, BUSY_SECONDS * bench.seconds, CONNECTIONS_PER_SECOND), (0, 1, 100))
    generator = random.Random(1)
    policies = services(BUSY_VIPS, policy)
    vips = [(vip_address(port), port) for port in policies]
    with Testbed(bench.build_dir) as testbed:
        node = testbed.add_node(policies)
        requests = [traffic.Request(*times, node.namespace, generator.choice(vips)) for times in traffic.arrivals(generator, rate, 0, start + seconds)]
        readings = []

        def read_counters() -> None:
            readings.append((node.daemon.cpu_seconds(), node.ruleset_generation()))

        traffic.play(requests, testbed.backends, actions=[(start, read_counters), (start + seconds, read_counters)])
        megabytes = node.daemon.memory_megabytes()
    cores, updates = ((after - before) / seconds for before, after in zip(*readings))
    return Usage(100 * cores, megabytes, updates, sum(request.failed for request in requests))


def measure_load(bench: Any, row: Any) -> list[Any]:
    own, peer = (usage_under_load(bench, policy) for policy in (LEAST_CONNECTIONS, RANDOM))
    cpu, memory = own.cpu_percent - peer.cpu_percent, own.megabytes - peer.megabytes
    failed = own.failed_connections + peer.failed_connections
    failure = f"{failed:,} connections failed" if failed else ""
    workload = f"{CONNECTIONS_PER_SECOND:,} connections per second, {BUSY_VIPS} VIPs"
    return [row(CPU, f"additional CPU, {workload}", f"{cpu:.2f} %", f"{MAX_CPU_PERCENT} %", cpu, MAX_CPU_PERCENT, failure=failure,
                details=f"{own.cpu_percent:.2f} % in total, random {peer.cpu_percent:.2f} %; {own.updates_per_second:.1f} kernel updates per second"),
            row(MEMORY, f"additional memory, {workload}", f"{memory:.1f} MB", f"{MAX_MEGABYTES} MB", memory, MAX_MEGABYTES, failure=failure,
                details=f"{own.megabytes:.1f} MB in total, random {peer.megabytes:.1f} MB")]


def measure_connect(bench: Any, row: Any) -> list[Any]:
    """Times consecutive connections to one of the VIPs. The node with random has no counting rules."""
    vip = f"{vip_address(lb_area.PORT)}:{lb_area.PORT}"
    pairs = []
    with Testbed(bench.build_dir) as testbed:
        targets = [(testbed.add_node(services(BUSY_VIPS, policy, lb_area.PORT)).name, vip) for policy in (LEAST_CONNECTIONS, RANDOM)]
        for turn in range(bench.size(bench.rounds * TURNS, 1)):
            order = 1 if turn % 2 else -1
            pairs.append([result["p50_us"] for result in testbed.lab.dial(TURN_SECONDS * bench.seconds, targets[::order])][::order])
    own, peer = zip(*pairs)
    ratios = verdict.ratios(own, peer)
    return [row(CONNECT, f"connect() p50, {BUSY_VIPS} VIPs", f"{statistics.median(own):.2f} µs", f"{statistics.median(peer):.2f} µs",
                statistics.median(ratios), MAX_CONNECT_RATIO, baseline=RANDOM, samples=ratios)]


def measure_idle(bench: Any, row: Any) -> list[Any]:
    vips, seconds = bench.size((IDLE_VIPS, IDLE_SECONDS * bench.seconds), (100, 1))
    with Testbed(bench.build_dir) as testbed:
        node = testbed.add_node(services(vips, LEAST_CONNECTIONS), backends=2)
        time.sleep(bench.size(SETTLE_SECONDS, 1))
        before = node.ruleset_generation()
        time.sleep(seconds)
        updates = node.ruleset_generation() - before
    return [row(IDLE, f"kernel updates in {seconds:g} s, {vips:,} idle VIPs", str(updates), "0", updates, 0)]


def rules_by_chain(node: Node) -> collections.Counter[tuple[str, str, str]]:
    rules = [entry["rule"] for entry in json.loads(node.namespace.sh("nft --json --terse list ruleset"))["nftables"] if "rule" in entry]
    return collections.Counter((rule["family"], rule["table"], rule["chain"]) for rule in rules)


def measure_unused(bench: Any, row: Any) -> list[Any]:
    """A third node uses the policy, to show that the measurement detects its rules and wakeups."""
    release = released_program()
    if not release:
        bench.skip([UNUSED_RULES, UNUSED_WAKEUPS], MISSING_RELEASE)
        return []
    seconds = bench.size(IDLE_SECONDS * bench.seconds, 1)
    with Testbed(bench.build_dir) as testbed:
        nodes = [testbed.add_node(services(1, policy), program=program)
                 for policy, program in ((RANDOM, release), (RANDOM, None), (LEAST_CONNECTIONS, None))]
        time.sleep(bench.size(SETTLE_SECONDS, 0))
        before = [wakeups(node.daemon.process.pid) for node in nodes]
        time.sleep(seconds)
        released_rate, unused_rate, used_rate = ((wakeups(node.daemon.process.pid) - count) / seconds for node, count in zip(nodes, before))
        released_rules, unused_rules, used_rules = map(rules_by_chain, nodes)
    rules, rate = (unused_rules - released_rules).total(), unused_rate - released_rate
    return [row(UNUSED_RULES, "additional rules without the policy", str(rules), "0", rules, 0,
                details=f"{unused_rules.total()} in total, {RELEASE_BASELINE} {released_rules.total()}, with the policy {used_rules.total()}"),
            row(UNUSED_WAKEUPS, "additional wakeups without the policy", f"{rate:.1f}/s", f"{MAX_WAKEUPS_PER_SECOND}/s", rate, MAX_WAKEUPS_PER_SECOND,
                details=f"{unused_rate:.1f}/s in total, {RELEASE_BASELINE} {released_rate:.1f}/s, with the policy {used_rate:.1f}/s")]


MEASUREMENTS = {(CPU, MEMORY): measure_load, (CONNECT,): measure_connect, (IDLE,): measure_idle, (UNUSED_RULES, UNUSED_WAKEUPS): measure_unused}
