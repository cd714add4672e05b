"""Clients with direct return reuse their ports on node 3, while node 2 still has the earlier connections. Node 1 is the entry node."""

import collections
import contextlib
import itertools
import re
import select
import socket
import time

import pytest

from testkit import LIMIT, require_programs, wait_until
from testkit.netns import address_family
from testkit.outside import CLIENT6, CONTAINER_PORT, DUAL_STACK_DIRECT_RETURN, DUAL_STACK_OVERLAY_CONFIG, Site
from testkit.relay import App
from testkit.routing import CLIENT, PRIVATE_PREFIX
from testkit.skips import require_ipv6

require_programs("conntrack")

TCP_REPAIR, TCP_REPAIR_QUEUE, TCP_QUEUE_SEQ, TCP_SEND_QUEUE = 19, 20, 21, 2
# Conntrack ignores a segment below both windows. The tasks choose the other sequence number, so that applies to half of the ports.
OLD_SEQUENCE, NEW_SEQUENCE = 2 << 28, 1 << 28
PORTS_PER_ENDING = 16
# The sides that send a FIN, in order. The client then forgets the connection, as a NAT gateway does.
ENDINGS = [(), ("client",), ("server",), ("client", "server"), ("server", "client")]
CLIENT_PORTS, TASK_PORTS = itertools.count(20000), itertools.count(9000)


@pytest.fixture(scope="module")
def site():
    require_ipv6()
    with Site(3, DUAL_STACK_DIRECT_RETURN, DUAL_STACK_OVERLAY_CONFIG) as site:
        site.add_ipv6()
        site.start()
        site.route_through(site.nodes[0])
        yield site


class Scenario:
    """The test itself serves the task on node 2."""

    def __init__(self, site, stack, is_ipv6):
        self.site, self.stack, self.old_node = site, stack, site.nodes[1]
        self.app = stack.enter_context(App(site, is_ipv6))
        self.old_node.wait_for_subnet(PRIVATE_PREFIX)
        container = site.add_container(self.old_node, PRIVATE_PREFIX)
        with container.entered():
            self.listener = stack.enter_context(socket.create_server(("", CONTAINER_PORT), family=socket.AF_INET6, dualstack_ipv6=True))
        self.listener.settimeout(LIMIT)
        self.app.report(2, CONTAINER_PORT, "tcp", [container.address, container.address6])
        self.app.wait_for_kernels()

    def connect(self, port, sequence):
        client = self.stack.enter_context(self.site.client.open_socket(family=address_family(self.app.address), timeout=LIMIT))
        for option, value in (TCP_REPAIR, 1), (TCP_REPAIR_QUEUE, TCP_SEND_QUEUE), (TCP_QUEUE_SEQ, sequence), (TCP_REPAIR, 0):
            client.setsockopt(socket.IPPROTO_TCP, option, value)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        client.bind(("", port))
        client.connect((self.app.address, 80))
        return client

    def accept_client(self):
        """Returns None for a daemon's probe."""
        accepted, (source, *_) = self.listener.accept()
        self.stack.enter_context(accepted).settimeout(LIMIT)
        return accepted if source.removeprefix("::ffff:") in (CLIENT, CLIENT6) else None

    def accept(self):
        return wait_until(self.accept_client, "the task accepts the client")

    def leave_entry(self, ending):
        """Returns the port of a connection to node 2 that the client has forgotten."""
        port = next(CLIENT_PORTS)
        sockets = {"client": self.connect(port, OLD_SEQUENCE), "server": self.accept()}
        for _ in range(8):  # a port in TIME_WAIT overrides NEW_SEQUENCE, and continues 64 kB later, which must be inside the window
            sockets["client"].sendall(bytes(25_000))
            remaining = 25_000
            while remaining:
                remaining -= len(sockets["server"].recv(remaining))
        for side in ending:
            sockets[side].shutdown(socket.SHUT_WR)
            assert sockets["server" if side == "client" else "client"].recv(1) == b""
        for one in sockets.values():  # a later segment would make the client's host reset the connection
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        sockets["client"].setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
        sockets["client"].close()
        return port

    def add_tasks(self, number, count):
        node = self.site.nodes[number - 1]
        node.wait_for_subnet(PRIVATE_PREFIX)
        container = self.site.add_container(node, PRIVATE_PREFIX)
        for port in itertools.islice(TASK_PORTS, count):
            self.site.servers.serve(container, port, "task")
            self.app.report(number, port, "tcp", [container.address, container.address6])
        self.app.wait_for_kernels()

    def first_hops(self):
        return collections.Counter(re.findall(r" : ([\da-f.:]{7,})", self.app.listing(self.site.nodes[0], "map", "first_")))

    def reuse(self, ports):
        """Returns the new connections to node 3. Node 2 has then overtaken it for most of them."""
        self.add_tasks(3, 4)
        hop = wait_until(lambda: next((hop for hop, count in self.first_hops().items() if 3100 < count < 3500), None), "node 3 has 80% of the buckets")
        clients = []
        for port in ports:
            client = self.connect(port, NEW_SEQUENCE)
            while client not in select.select([client, self.listener], [], [], LIMIT)[0]:
                if self.accept_client():
                    break
            else:
                assert client.recv(100).startswith(b"task")
                clients.append(client)
        self.add_tasks(2, 8)
        wait_until(lambda: self.first_hops()[hop] < 1400, "node 3 has 31% of the buckets", detail=self.first_hops)
        assert len(clients) > len(ports) / 2
        return clients


@pytest.fixture
def stack():
    with contextlib.ExitStack() as stack:
        yield stack


def echo(clients):
    for client in clients:
        client.sendall(b"1\n")
    for client in clients:
        client.settimeout(25)  # less than any timeout of the old entries
        assert client.recv(100) == b"1\n"


@pytest.mark.parametrize("is_ipv6", [False, True])
def test_new_connection_passes_an_old_entry_in_any_state(site, stack, is_ipv6):
    scenario = Scenario(site, stack, is_ipv6)
    ports = [scenario.leave_entry(ending) for ending in ENDINGS for _ in range(PORTS_PER_ENDING)]
    clients = scenario.reuse(ports)
    entries = scenario.old_node.sh(f"conntrack -L -p tcp -d {scenario.app.address}")
    assert set(re.findall(r" \d+ ([A-Z_]+) src", entries)) >= {"ESTABLISHED", "CLOSE_WAIT", "TIME_WAIT"}
    echo(clients)


def test_busy_connection_survives_when_the_old_entry_looks_refreshed(site, stack):
    scenario = Scenario(site, stack, is_ipv6=False)
    clients = scenario.reuse([scenario.leave_entry(("client", "server")) for _ in range(4 * PORTS_PER_ENDING)])
    echo(clients)
    scenario.old_node.sh(f"conntrack -U -d {scenario.app.address} --timeout 61")  # SYN_RECV has 60 s; -p tcp would make the entries liberal
    end = time.monotonic() + 2
    while time.monotonic() < end:
        echo(clients)


def test_closed_socket_resets_its_own_client_from_a_reused_port(site, stack):
    """The last node would reset the client too, so the test requires that no segment reaches it."""
    scenario, port = Scenario(site, stack, is_ipv6=False), next(CLIENT_PORTS)
    scenario.old_node.sh(f"nft add element ip muster_return reused_ports '{{ {CLIENT} . {port} }}'")
    client = scenario.connect(port, OLD_SEQUENCE)
    scenario.accept().close()
    assert client.recv(1) == b""
    client.sendall(b"1\n")
    wait_until(lambda: client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR), "the client is reset")
    assert f" . {port} . " not in scenario.app.listing(scenario.old_node, "set", "orphan_segments")


def test_connections_continue_with_other_conntrack_timeouts(site, stack):
    """The load balancer's timeout policy keeps the former values, until it is deleted."""
    app, node = stack.enter_context(App(site)), site.nodes[2]
    app.launch(3)
    clients = stack.enter_context(app.clients())
    stack.callback(node.sh, "nft delete table ip muster")  # the daemon then creates a policy with the original values
    for name, seconds in ("established", 4000), ("unacknowledged", 250), ("time_wait", 0):
        setting = f"net.netfilter.nf_conntrack_tcp_timeout_{name}"
        stack.callback(node.sysctl, setting, node.sh(f"sysctl -n {setting}").strip())
        node.sysctl(setting, seconds)
    site.restart(node)
    wait_until(lambda: "4m10s" in app.listing(node, "set", "refreshed"), "the daemon has read the timeouts")
    assert clients.broken() == []
    node.sh("nft delete table ip muster")
    assert clients.broken() == []
    wait_until(lambda: site.client.connects(app.address, 80), "new connections work")
    with site.client.open_socket(timeout=LIMIT) as client:
        client.connect((app.address, 80))
        client.shutdown(socket.SHUT_WR)
        while client.recv(100):
            pass
        port = client.getsockname()[1]
    wait_until(lambda: not node.sh(f"ss -Htn state last-ack dport = :{port}"), "the last ACK has arrived", timeout=20)
