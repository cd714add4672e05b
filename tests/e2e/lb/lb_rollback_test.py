"""An upgrade and a rollback keep the connections of a large and a small VIP, and need no repair of the rules."""

import contextlib
import socket
import socketserver
import threading

import pytest

from testkit import MUSTER, mesos, require_programs, sh
from testkit.single_node import SERVER_A, single_node
from testkit.skips import require_release

LARGE_VIP, SMALL_VIP = ("11.0.0.1", 80), ("11.0.0.2", 80)
BACKENDS = 65


class EchoHandler(socketserver.BaseRequestHandler):
    def handle(self):
        while data := self.request.recv(1):
            self.request.sendall(data)


def echoes(connection):
    connection.sendall(b"x")
    return connection.recv(1) == b"x"


@contextlib.contextmanager
def echo_server():
    with socketserver.ThreadingTCPServer(("", 31000), EchoHandler) as server:
        server.daemon_threads = True
        server.socket.listen(1024)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield
        server.shutdown()


@contextlib.contextmanager
def new_connections():
    """Connects to both VIPs until the block ends, and then checks that no connection has failed."""
    stopping, errors = threading.Event(), []

    def connect():
        while not stopping.wait(0.005):
            for vip in (LARGE_VIP, SMALL_VIP):
                try:
                    socket.create_connection(vip, timeout=60).close()
                except OSError as error:
                    errors.append((vip, error))

    thread = threading.Thread(target=connect)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
    assert errors == []


def test_connections_survive_an_upgrade_and_a_rollback(directory):
    released = require_release() / "muster"
    require_programs("nft")
    tasks = [mesos.task(f"large.{number}", [mesos.port(31000, "11.0.0.1:80")], agent=number) for number in range(BACKENDS)]
    tasks.append(mesos.task("small.0", [mesos.port(31000, "11.0.0.2:80")]))
    addresses = [SERVER_A, *(f"10.3.0.{number}" for number in range(1, BACKENDS))]
    state = mesos.state([mesos.agent(address, number) for number, address in enumerate(addresses)], tasks, hostname=SERVER_A)
    with single_node(directory) as node, mesos.StubMaster(state), echo_server(), contextlib.ExitStack() as stack:
        sh("ip route add local 10.3.0.0/24 dev lo")
        connections = []

        def run_until_programmed(program):
            node.command[0] = str(program)
            node.start('lb.driver = "nft"\n')
            node.wait_for_reconciliation()
            node.wait_until(lambda: f"11.0.0.1 . 80 : 0:{BACKENDS:x}" in sh("nft list map ip muster vips_tcp", check=False)
                            and sh("ip route show proto 109"), f"the large VIP has {BACKENDS} slots")
            node.wait_until(lambda: node.get("/v1/status")["lb"]["vips"] == 2, "both VIPs are programmed")
            connections.extend(stack.enter_context(socket.create_connection(vip, timeout=60)) for vip in (LARGE_VIP, SMALL_VIP))
            assert all(map(echoes, connections))
            node.stop()

        run_until_programmed(released)
        with new_connections():
            run_until_programmed(MUSTER)
            run_until_programmed(released)


@pytest.mark.parametrize("conntrack_events", [0, 1])
def test_optional_rules_need_no_repair_after_a_rollback_or_an_upgrade(directory, conntrack_events):
    """A new table has no masquerading hook, and its rules depend on the sysctl."""
    released = require_release() / "muster"
    require_programs("nft")
    tasks = [mesos.task(f"app{number}.0", [mesos.port(31000, "%s:%d" % vip)]) for number, vip in enumerate((LARGE_VIP, SMALL_VIP))]
    state = mesos.state([mesos.agent(SERVER_A)], tasks, hostname=SERVER_A)
    with single_node(directory) as node, mesos.StubMaster(state), echo_server(), contextlib.ExitStack() as stack:
        sh(f"sysctl -qw net.netfilter.nf_conntrack_events={conntrack_events}")
        connections, table_handles = [], set()

        def list_table_after_running(program):
            node.command[0] = str(program)
            node.start('lb.driver = "nft"\n')
            node.wait_for_reconciliation()
            node.wait_until(lambda: node.get("/v1/status")["lb"]["vips"] == 2 and sh("ip route show proto 109"), "both VIPs are programmed")
            connections.append(stack.enter_context(socket.create_connection(SMALL_VIP, timeout=60)))
            assert all(map(echoes, connections))
            assert node.metric("muster_lb_reconcile_repairs_total") == node.metric("muster_lb_foreign_changes_total") == 0
            node.stop()
            listing = sh("nft --handle list table ip muster")
            table_handles.add(listing.splitlines()[0])
            return listing

        assert "chain postrouting" not in list_table_after_running(MUSTER)
        with new_connections():
            assert "chain postrouting" not in list_table_after_running(released)
            assert ("chain first_response" in list_table_after_running(MUSTER)) == (conntrack_events == 0)
        assert len(table_handles) == 1
