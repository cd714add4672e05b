"""Compares the kernel's verdicts for random labels with an independent model. MUSTER_SEED repeats a run."""

import ipaddress
import os
import random
import select
import socket
from typing import NamedTuple

import pytest

from testkit import LIMIT, require_ipv6, wait_until
from testkit.netns import address_family
from testkit.policy import ALLOWED, MASTER, REFUSED, DUAL_STACK_NETWORK, PolicyOverlay, Task, connect_tcp, policy_config

SEED = int(os.environ.get("MUSTER_SEED") or random.randrange(1 << 32))
ROUNDS, CONTAINERS, REPLACED_PER_ROUND = int(os.environ.get("MUSTER_POLICY_ROUNDS", 4)), 8, 4
GROUPS = ["a", "b", "a.b", "c-1"]
PORTS = [80, 255, 256, 8080]  # 255 and 256 differ in both bytes
PORT_RANGES = [(80, 80), (255, 255), (81, 256), (256, 8080), (1, 65535)]
RANGES = ["9.0.1.0/24", "9.0.2.0/29", "9.0.0.0/22", "10.71.0.250", "0.0.0.0/0", "fd01:b:0:0:2::/80", "fd01:b::/64"]
ALWAYS = "9.0.3.4/31"


class Entry(NamedTuple):
    source: str
    protocol: str = ""
    ports: tuple[int, int] = (0, 0)

    def __str__(self):
        if not self.protocol:
            return self.source
        first, last = self.ports
        return (f"[{self.source}]" if ":" in self.source else self.source) + f":{first}" + (f"-{last}" if last != first else "") + f"/{self.protocol}"


class Party(NamedTuple):
    """A container, a node's process or an outside host."""

    host: object
    addresses: list[str]
    group: str = ""
    entries: tuple[Entry, ...] = ()
    audit: bool = False


def in_range(address, text):
    return ipaddress.ip_address(address) in ipaddress.ip_network(text)


def model_allows(overlay, caller, source, server, protocol, port):
    if not server.group or server.audit or caller.host is server.host.node or caller.group == server.group or in_range(source, ALWAYS):
        return True
    names = {"*", caller.group}
    sources = [source]
    if caller.host in overlay.nodes:
        names.add("@nodes")
        sources = [*caller.addresses, caller.host.address]
    return any((entry.source in names or entry.source in RANGES and any(in_range(address, entry.source) for address in sources))
               and (not entry.protocol or entry.protocol == protocol and entry.ports[0] <= port <= entry.ports[1])
               for entry in server.entries)


def launch_random(overlay, rng):
    def random_entry():
        source = rng.choice(rng.choice([GROUPS + ["unused"], GROUPS, RANGES, ["@nodes", "@edge", "*"]]))
        return Entry(source, rng.choice(["tcp", "udp"]), rng.choice(PORT_RANGES)) if rng.random() < 0.7 else Entry(source)

    group = rng.choice(GROUPS * 2 + [""])
    entries = tuple(random_entry() for _ in range(rng.randrange(5) if group else 0))
    audit = bool(group) and rng.random() < 0.1
    task = overlay.launch(rng.choice(overlay.nodes), "app", group, ", ".join([*map(str, entries), *["audit"] * audit]))
    task.serve(*PORTS[1:])
    for port in PORTS:
        task.sockets.append(task.open_socket(socket.SOCK_DGRAM, socket.AF_INET6))
        task.sockets[-1].bind(("", port))
    return Party(task, task.addresses(), group, entries, audit)


def send_udp(caller, server: Task, address, port):
    receiver = server.sockets[len(PORTS) + PORTS.index(port)]
    with caller.open_socket(socket.SOCK_DGRAM, address_family(address)) as client:
        client.connect((address, port))
        # The kernel limits the rate of ICMP errors, so the datagram is repeated until there is a result.
        for _ in range(LIMIT * 10):
            token = os.urandom(8)
            try:
                client.send(token)
            except ConnectionRefusedError:  # the error for the previous datagram arrived after the wait
                return REFUSED
            while ready := select.select([receiver, client], [], [], 0.1)[0]:
                if client in ready:
                    return REFUSED
                if receiver.recv(8) == token:
                    return ALLOWED
    return "no result"


def mismatches(overlay, callers, servers, rng):
    for server in servers:
        for caller in callers:
            for source, address in zip(caller.addresses, server.addresses):
                for protocol in ("tcp", "udp"):
                    port = rng.choice(PORTS)
                    if caller is server:
                        continue
                    expected = ALLOWED if model_allows(overlay, caller, source, server, protocol, port) else REFUSED
                    seen = connect_tcp(caller.host, address, port) if protocol == "tcp" else send_udp(caller.host, server.host, address, port)
                    yield expected, None if seen == expected else f"{source} ({caller.group}) to {address}:{port}/{protocol} {server.host.labels}: {seen}"


def wait_for_range_sets(node, overlay):
    """The daemon fills the node sets of new address ranges no later than it applies the next task label."""
    marker = overlay.attach(node, "marker")
    overlay.announce(marker, labels={"labels": [{"key": "MUSTER_GROUP", "value": "marker"}]})
    wait_until(lambda: f"{marker.address} : goto" in node.ruleset(), "the marker is protected")
    overlay.end(marker)


@pytest.fixture
def overlay():
    require_ipv6()
    with PolicyOverlay(3, policy_config(extra=f'always = ["{ALWAYS}"]', network=f'{DUAL_STACK_NETWORK}allow_from = ["{MASTER}"]\n')) as overlay:
        overlay.switch.ip(*(f"route add 9.0.{node.number}.0/24 via {node.address}" for node in overlay.nodes))
        yield overlay


def test_kernel_agrees_with_the_model(overlay):
    print(f"MUSTER_SEED={SEED}")
    rng = random.Random(SEED)
    hosts = [Party(node, [f"9.0.{node.number}.1", f"fd01:b:0:0:{node.number}::1"]) for node in overlay.nodes] + [Party(overlay.switch, [MASTER])]
    containers, verdicts = [], set()
    for _ in range(ROUNDS):
        containers += [launch_random(overlay, rng) for _ in range(CONTAINERS - len(containers))]
        overlay.wait_until_known(*(party.host for party in containers))
        for node in overlay.nodes:
            wait_until(lambda: all(f"9.0.{peer.number}.1" in node.sh("nft list set ip muster_policy nodes") for peer in overlay.nodes), "all nodes are known")
            wait_for_range_sets(node, overlay)
        results = list(mismatches(overlay, containers + hosts, containers, rng))
        assert [text for _, text in results if text] == [], f"MUSTER_SEED={SEED}"
        verdicts |= {expected for expected, _ in results}
        for party in rng.sample(containers, REPLACED_PER_ROUND):
            containers.remove(party)
            overlay.end(party.host)
        if rng.random() < 0.5:
            overlay.restart(rng.choice(overlay.nodes))
    assert verdicts == {ALLOWED, REFUSED}
