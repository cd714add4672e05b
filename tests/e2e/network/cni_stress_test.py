"""muster-cni neither leaks nor duplicates addresses when calls run concurrently or are killed."""

import concurrent.futures
import json
import os
import pathlib
import random
import socket
import threading
import time

import pytest

from testkit import LIMIT
from testkit.cni import DUAL_STACK, NETWORK, connect, private_node

CONCURRENT_CONTAINERS = 40
KILL_TEST_CONTAINERS = int(os.environ.get("MUSTER_CNI_CONTAINERS", 160))  # `bench/run network` uses more
IPV6_CONTAINERS = 100
WORKERS = 8
FIRST_HOST_PORT = 20000
RTF_LOCAL = 0x80000000  # linux/ipv6_route.h


@pytest.fixture
def node():
    with private_node() as node:
        yield node


def address_in(output):
    return json.loads(output)["ip4"]["ip"].split("/")[0]


def successful_outputs(processes):
    outputs = [process.communicate(timeout=LIMIT)[0] for process in processes]
    assert not [output for process, output in zip(processes, outputs) if process.returncode != 0]
    return outputs


def test_concurrent_containers_get_distinct_addresses(node):
    node.set_networks({**NETWORK, "subnets": ["9.0.5.0/24", "9.0.6.0/24"]})
    containers = [node.container() for _ in range(CONCURRENT_CONTAINERS)]
    calls = [node.plugin.start("ADD", container, [(FIRST_HOST_PORT + number, 80, "tcp")]) for number, container in enumerate(containers)]
    addresses = [address_in(output) for output in successful_outputs(calls)]
    assert len(set(addresses)) == len(containers)
    assert connect(containers[0], addresses[-1], 80, containers[-1])
    assert connect(containers[1], "9.0.5.1", FIRST_HOST_PORT + len(containers) - 1, containers[-1])
    successful_outputs([node.plugin.start("DEL", container) for container in containers])
    node.assert_clean()


def test_ipv6_address_is_usable_when_add_returns(node):
    """The kernel adds the local route asynchronously, and later when other calls compete for its lock."""
    node.set_networks(DUAL_STACK)

    def has_local_route_after_add(container):
        address = node.plugin.succeed("ADD", container)["ip6"]["ip"].split("/")[0]
        with container.entered():
            routes = [line.split() for line in pathlib.Path("/proc/thread-self/net/ipv6_route").read_text().splitlines()]
        destination = socket.inet_pton(socket.AF_INET6, address).hex()
        return any(route[0] == destination and int(route[8], 16) & RTF_LOCAL for route in routes)

    containers = [node.container() for _ in range(IPV6_CONTAINERS)]
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
        assert list(pool.map(has_local_route_after_add, containers)).count(False) == 0


class Leases:
    """The addresses that running containers have."""

    def __init__(self):
        self.owners, self.lock = {}, threading.Lock()

    def hold(self, address, container, seconds):
        with self.lock:
            assert address not in self.owners, f"{address} was given to {container.id} and {self.owners[address]}"
            self.owners[address] = container.id
        time.sleep(seconds)  # gives other workers the chance to get the same address
        with self.lock:
            del self.owners[address]


class UnreliableRuntime:
    """Starts and stops containers, and kills plugins and containers at random moments."""

    def __init__(self, node, leases, number, seed):
        self.node, self.leases, self.number = node, leases, number
        self.random = random.Random(seed * WORKERS + number)
        self.typical_call_seconds = 0.05
        self.kills = 0

    def kill_soon(self, process):
        time.sleep(self.random.random() * self.typical_call_seconds)
        if process.poll() is None:
            self.kills += 1
            process.kill()

    def add(self, container, ports):
        start = time.perf_counter()
        process = self.node.plugin.start("ADD", container, ports)
        if self.random.random() < 0.4:
            self.kill_soon(process)
        output = process.communicate(timeout=LIMIT)[0]
        assert process.returncode <= 0, output  # negative: killed
        if process.returncode == 0:
            self.typical_call_seconds = 0.9 * self.typical_call_seconds + 0.1 * (time.perf_counter() - start)
            self.leases.hold(address_in(output), container, self.random.random() * 0.05)

    def delete(self, container, ports):
        """Returns true if the namespace can be reused."""
        if self.random.random() < 0.1:
            return False  # the runtime crashed, and never calls DEL
        namespace_is_known = True
        if self.random.random() < 0.3:
            process = self.node.plugin.start("DEL", container, ports)
            self.kill_soon(process)
            process.communicate(timeout=LIMIT)
            namespace_is_known = self.random.random() >= 0.2
        self.node.plugin.succeed("DEL", container, ports, sandbox=container.path if namespace_is_known else "")
        return namespace_is_known

    def run(self, count):
        container = None
        for index in range(count):
            container_id = f"w{self.number}-{index}"
            container = container or self.node.container(container_id)  # creating a namespace is the slowest step
            container.id = container_id
            # The kernel removes a dead container later, so its host port is not requested again immediately.
            ports = [(FIRST_HOST_PORT + 1000 * self.number + index % 1000, 80, "tcp")] if self.random.random() < 0.5 else []
            self.add(container, ports)
            if not self.delete(container, ports):
                container.remove()
                container = None


def test_killed_plugins_neither_leak_nor_duplicate_addresses(node):
    seed = int(os.environ.get("MUSTER_SEED", time.time_ns() % 1_000_000))
    print(f"MUSTER_SEED={seed}")
    leases = Leases()
    runtimes = [UnreliableRuntime(node, leases, number, seed) for number in range(WORKERS)]
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
        list(pool.map(lambda runtime: runtime.run(KILL_TEST_CONTAINERS // WORKERS), runtimes))
    node.wait_for_no_links()

    node.set_networks({**NETWORK, "subnets": ["9.0.5.0/27"]})
    usable = 29
    addresses = {node.plugin.add(node.container(f"last-{number}"), [(FIRST_HOST_PORT + number, 80, "tcp")]) for number in range(usable)}
    assert len(addresses) == usable
    print(f"{KILL_TEST_CONTAINERS} containers, {sum(runtime.kills for runtime in runtimes)} plugins killed")
