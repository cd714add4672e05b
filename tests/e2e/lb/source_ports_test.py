"""Each way to run out of source ports is reported, and a busy node with ports to spare is not."""

import contextlib
import errno
import pathlib
import socket

import pytest

from testkit import MUSTER, run
from testkit.netns import address_family
from testkit.single_node import SERVER_A, single_node

FIRST, COUNT = 40_000, 200
RATIO = 'muster_lb_limit_used_ratio{limit="ports"}'


def set_sysctl(name, value):
    pathlib.Path("/proc/sys/net/ipv4", name).write_text(value)


@pytest.fixture
def sockets():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def node(directory):
    with single_node(directory) as node:
        set_sysctl("ip_local_port_range", f"{FIRST} {FIRST + COUNT - 1}")
        set_sysctl("tcp_max_tw_buckets", "0")  # the test's own requests keep no ports
        node.start_master(["198.51.100.9:80"])
        node.start()
        node.wait_for_reconciliation()
        yield node


def bind_free_ports(sockets, kind):
    """Binds each port by its number, so that the ports that become free later can be taken by another call."""
    for port in range(FIRST, FIRST + COUNT):
        one = socket.socket(socket.AF_INET, kind)
        try:
            one.bind(("", port))
            sockets.enter_context(one)
        except OSError:
            one.close()


def connect_until_exhausted(sockets, port):
    sockets.enter_context(socket.create_server((SERVER_A, port), backlog=COUNT))
    with pytest.raises(OSError) as raised:
        while True:
            sockets.enter_context(socket.create_connection((SERVER_A, port)))
    assert raised.value.errno == errno.EADDRNOTAVAIL


def read_limits_now():
    """The daemon reads the limits when it reconciles the kernel: every 30 s, or after a change to its table."""
    run("nft", "add chain ip muster foreign", check=True)


def status(*options):
    return run(MUSTER, "status", "--address", "127.0.0.1:61421", *options)


def test_leaked_udp_sockets_are_reported_until_they_are_closed(node, sockets):
    bind_free_ports(sockets, socket.SOCK_DGRAM)
    read_limits_now()
    node.wait_until(lambda: bind_free_ports(sockets, socket.SOCK_DGRAM) or "UDP source ports" in node.api.problems().get("ports", ""))
    assert status().returncode == 3
    sockets.close()
    read_limits_now()
    node.wait_until(lambda: "ports" not in node.api.problems(), "the problem ends")


def test_bound_tcp_sockets_are_logged_and_explained_by_the_commands(node, sockets):
    bind_free_ports(sockets, socket.SOCK_STREAM)
    read_limits_now()
    node.wait_until(lambda: bind_free_ports(sockets, socket.SOCK_STREAM) or "TCP source ports" in node.log())
    node.wait_until(lambda: bind_free_ports(sockets, socket.SOCK_STREAM) or "no free TCP source port" in status().stderr)


def test_destination_is_named_if_its_client_binds_before_it_connects(node, sockets):
    sockets.enter_context(socket.create_server((SERVER_A, 8000), backlog=COUNT))
    for port in range(FIRST, FIRST + COUNT):
        with contextlib.suppress(OSError):  # the daemon has a few of the ports
            sockets.enter_context(socket.create_connection((SERVER_A, 8000), source_address=("", port)))
    bind_free_ports(sockets, socket.SOCK_STREAM)
    read_limits_now()
    node.wait_until(lambda: f"source ports for connections to {SERVER_A}:8000" in node.log(), "the destination is named")


def test_reserved_ports_do_not_count_as_free_and_the_gate_still_passes(node, sockets):
    set_sysctl("ip_local_reserved_ports", f"{FIRST}-{FIRST + COUNT // 3}")
    connect_until_exhausted(sockets, 8000)
    read_limits_now()
    node.wait_until(lambda: f"{SERVER_A}:8000" in node.api.problems().get("ports", ""), "the destination is named")
    assert status("--wait", "60s").returncode == 0


def test_connections_that_use_every_port_for_different_destinations_raise_no_alarm(node, sockets):
    destinations = range(8000, 8004)
    for port in destinations:
        sockets.enter_context(socket.create_server((SERVER_A, port), backlog=COUNT))

    def lacks_port_to_bind():
        with socket.socket() as one:
            try:
                one.bind(("", 0))
                return False
            except OSError:
                return True

    # A narrow range directs each connection to one source port, without the exclusive use that bind() would claim.
    for number in range(COUNT):
        set_sysctl("ip_local_port_range", f"{FIRST + number} {FIRST + number}")
        with contextlib.suppress(OSError):
            sockets.enter_context(socket.create_connection((SERVER_A, destinations[number % len(destinations)])))
    set_sysctl("ip_local_port_range", f"{FIRST} {FIRST + COUNT - 1}")
    assert lacks_port_to_bind()
    read_limits_now()
    node.wait_until(lambda: 0.2 < (node.metric(RATIO) or 0) < 0.3, "the busiest destination uses a quarter of the ports")
    node.wait_until(lambda: "ports" not in node.api.problems())


@pytest.mark.parametrize("address", [SERVER_A, f"::ffff:{SERVER_A}"])
def test_ratio_is_exact_from_one_percent_on(node, sockets, address):
    """The connections stay unanswered, so that each has only one socket on this node."""
    ports, used = 20_000, 200
    set_sysctl("ip_local_port_range", f"{FIRST} {FIRST + ports - 1}")
    run("nft", "table inet silent { chain out { type filter hook output priority 0; tcp dport 8000 drop; }; }", check=True)
    for _ in range(used):
        client = sockets.enter_context(socket.socket(address_family(address)))
        client.setblocking(False)
        assert client.connect_ex((address, 8000)) == errno.EINPROGRESS
    read_limits_now()
    node.wait_until(lambda: node.metric(RATIO) == pytest.approx(used / ports), "the ratio is 1%")
