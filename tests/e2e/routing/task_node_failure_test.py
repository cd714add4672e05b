"""Outside clients lose only their connections to a dead node's tasks. Node 1 is the entry node, and nodes 2 and 3 run tasks."""

import contextlib
import socket
import struct
import time

import pytest

from testkit import LIMIT, wait_until
from testkit.outside import DIRECT_RETURN, MASQUERADING, Site, filter_rules
from testkit.outside_traffic import Clients
from testkit.relay import App
from testkit.routing import CLIENT, VIP_RANGE

DROP_INCOMING_SYNS = f"ip saddr {VIP_RANGE} tcp flags & (syn | ack) == syn drop"  # as a NAT gateway does


def launch_and_wait_for_traffic(site, node, address, policy):
    """Returns the ID of a new task. The API shows a task before the entry node relays to it."""
    task = site.launch(node, "web", policy)
    with Clients(site.client, address) as clients:
        clients.start_connecting()
        wait_until(lambda: task in clients.new_tasks, "the new task receives connections")
        assert clients.stop_connecting() == []
    return task


def disconnect(site, node):
    """Unlike Site.power_off(), this leaves the node's tasks and connections unaware of the failure."""
    site.router.ip(f"link set port{node.number} down")
    node.kill()


@pytest.mark.parametrize("lb, policy", [(DIRECT_RETURN, "direct_return"), (MASQUERADING, "")], ids=["direct_return", "masquerading"])
def test_connections_to_other_nodes_continue(lb, policy):
    """With direct return, the dead node has been relaying a share of the older connections."""
    with Site(3, lb) as site:
        entry, survivor, dead = site.nodes
        site.start()
        site.route_through(entry)
        surviving_task = site.launch(survivor, "web", policy)
        address = site.wait_for_backends("web", 1)
        if policy:
            site.wait_for_mode("web")
        with Clients(site.client, address) as older, Clients(site.client, address) as newer:
            older.open(24, 6)
            launch_and_wait_for_traffic(site, dead, address, policy)
            disconnect(site, dead)
            newer.start_connecting()
            assert older.broken() == []
            assert set(newer.wait_for_new_connections()) == {surviving_task}
            assert newer.stop_connecting() == []


@contextlib.contextmanager
def two_tasks(lb, policy):
    """Yields an app with a task on node 2 and one on node 3."""
    with Site(3, lb) as site:
        site.start()
        site.route_through(site.nodes[0])
        app = App(site)
        app.launch(2, 3, policy=policy)
        if policy:
            app.wait_for_kernels()
        yield app


def tcp_state(client):
    """Returns the retransmission timeout in seconds, and the number of retransmissions (struct tcp_info)."""
    info = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 104)
    return struct.unpack_from("I", info, 8)[0] / 1e6, struct.unpack_from("I", info, 100)[0]


@contextlib.contextmanager
def retransmitting_clients(app):
    """Partitions node 3. Yields clients of its task, whose retransmissions are over 5 s apart by then."""
    entry, _, dead = app.site.nodes
    with contextlib.ExitStack() as stack:
        clients = []
        while len(clients) < 5:
            client = stack.enter_context(app.site.client.open_socket(timeout=LIMIT))
            client.connect((app.address, 80))
            if client.recv(100).startswith(app.tasks[1].encode()):
                clients.append(client)
        app.site.router.ip(f"link set port{dead.number} down")
        wait_until(lambda: dead not in app.next_nodes(entry), "the node is last in the ranking")
        for client in clients:
            client.sendall(b"1\n")
        wait_until(lambda: all(tcp_state(client)[0] > 5.5 for client in clients), "the clients have backed off", interval=0.1)
        yield clients


def test_direct_return_resets_the_first_retransmission_after_the_report():
    with two_tasks(DIRECT_RETURN, "direct_return") as app, retransmitting_clients(app) as clients:
        assert [client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) for client in clients] == [0] * len(clients)
        app.end(app.tasks[1])
        wait_until(lambda: not app.next_nodes(app.site.nodes[1], "following_"), "the node has left the ranking")
        for client, before in [(client, tcp_state(client)[1]) for client in clients]:
            with pytest.raises(ConnectionResetError):
                client.recv(100)
            assert tcp_state(client)[1] <= before + 1


def test_partition_that_ends_before_the_report_resets_nothing():
    with two_tasks(DIRECT_RETURN, "direct_return") as app, retransmitting_clients(app) as clients:
        _, survivor, dead = app.site.nodes
        assert CLIENT in app.listing(survivor, "set", "orphan_segments")
        app.site.router.ip(f"link set port{dead.number} up")
        assert [client.recv(100) for client in clients] == [b"1\n"] * len(clients)
        wait_until(lambda: "elements" not in app.listing(survivor, "set", "down_"), "the node is back in its tier")
        assert CLIENT not in app.listing(survivor, "set", "orphan_segments")


def test_direct_return_resets_senders_while_the_app_scales():
    """The report comes early, because the reset waits for retransmissions, whose interval doubles."""
    with two_tasks(DIRECT_RETURN, "direct_return") as app, Clients(app.site.client, app.address) as clients:
        dead_task = app.tasks[1]
        clients.open(40, 0)
        doomed = clients.tasks()[dead_task]
        assert 0 < doomed < 40
        disconnect(app.site, app.hosts[dead_task])
        app.end(dead_task)

        def scale_and_count_errors():
            app.site.launch(app.site.nodes[1], app.name, "direct_return")
            return sum(bool(one.error) for one in clients.connections) >= doomed

        wait_until(scale_and_count_errors, "the senders are reset", interval=2)
        assert clients.broken() == [(dead_task, "reset")] * doomed


@pytest.mark.parametrize("receivers, gateway_rule", [(20, ""), (0, DROP_INCOMING_SYNS)], ids=["reachable", "behind NAT"])
def test_masqueraded_clients_are_reset_after_the_report(receivers, gateway_rule):
    with two_tasks(MASQUERADING, "") as app, filter_rules(app.site.distant_router, "forward", gateway_rule), \
            Clients(app.site.client, app.address) as clients:
        entry, dead_task = app.site.nodes[0], app.tasks[1]
        clients.open(40 - receivers, receivers)
        doomed = clients.tasks()[dead_task]
        assert 0 < doomed < 40
        disconnect(app.site, app.hosts[dead_task])
        wait_until(lambda: sum(one["state"] == "in" for one in app.vip(entry)["backend"]) == 1, "the entry node avoids the dead node")
        assert not any(one.error for one in clients.connections)
        app.end(dead_task)
        wait_until(lambda: sum(bool(one.error) for one in clients.connections) >= doomed, "the clients are reset, although some send nothing")
        assert clients.broken() == [(dead_task, "reset")] * doomed


def test_masqueraded_clients_are_reset_although_the_daemon_restarts_after_the_report():
    with two_tasks(MASQUERADING, "") as app, Clients(app.site.client, app.address) as clients:
        entry, dead_task = app.site.nodes[0], app.tasks[1]
        clients.open(20, 20)
        doomed = clients.tasks()[dead_task]
        disconnect(app.site, app.hosts[dead_task])
        wait_until(lambda: sum(one["state"] == "in" for one in app.vip(entry)["backend"]) == 1, "the entry node avoids the dead node")
        app.end(dead_task)
        app.settle()
        for _ in range(2):  # a clean stop saves the state without the task
            app.site.restart(entry)
        wait_until(lambda: sum(bool(one.error) for one in clients.connections) >= doomed, "the clients are reset")
        assert clients.broken() == [(dead_task, "reset")] * doomed
        wait_until(lambda: not list(entry.directory.rglob("departed-tasks")), "the daemon has forgotten the task")


def test_senders_behind_nat_keep_their_connections_to_an_ended_task_that_responds():
    """The task's node also has these connections in conntrack, but must leave them to the entry node."""
    with two_tasks(MASQUERADING, "") as app, filter_rules(app.site.distant_router, "forward", DROP_INCOMING_SYNS), \
            Clients(app.site.client, app.address) as clients:
        entry, _, node = app.site.nodes
        port = app.tasks[1].partition(".")[2]
        clients.open(40, 0)
        is_syn = "tcp flags & (syn | ack) == syn"
        with filter_rules(node, "input", f"tcp dport {port} {is_syn} drop"), filter_rules(entry, "input", f"tcp sport {port} {is_syn} counter"):
            app.end(app.tasks[1])
            wait_until(lambda: "muster_wake" in entry.sh("nft list tables"), "the entry node tests the connections", interval=0.2)
            wait_until(lambda: "muster_wake" not in entry.sh("nft list tables"), "the test has ended")
            assert "packets 0 " in entry.sh("nft list table inet test")
            assert clients.broken() == []


@pytest.mark.parametrize("lb, policy", [(DIRECT_RETURN, "direct_return"), (MASQUERADING, "")], ids=["direct_return", "masquerading"])
def test_exit_of_a_task_leaves_the_clients_of_its_last_responses_alone(lb, policy):
    """A test of these connections would replace their window updates, which stalls them until the server's next probe."""
    port, size, is_syn = 32000, 60_000, "tcp flags & (syn | ack) == syn"
    with Site(2, lb) as site, contextlib.ExitStack() as stack:
        entry, node = site.nodes
        site.start()
        site.route_through(entry)
        with node.listen(port) as listener:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 * size)
            site.report_host_task(node, "web", port, policy)
            address = site.wait_for_backends("web", 1)
            if policy:
                site.wait_for_mode("web")
            clients = [stack.enter_context(site.client.open_socket(timeout=LIMIT)) for _ in range(10)]
            for client in clients:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8000)
                client.connect((address, 80))
                with listener.accept()[0] as server:
                    server.sendall(bytes(size))
            site.launch(node, "web", policy)
            site.wait_for_backends("web", 2)
        stack.enter_context(filter_rules(site.distant_router, "forward", f"ip saddr {VIP_RANGE} {is_syn} counter drop"))
        stack.enter_context(filter_rules(node, "input", f"tcp dport {port} {is_syn} counter"))
        site.master.end_task(f"web.{port}")
        wait_until(lambda: "packets 0 " not in node.sh("nft list table inet test"), "a daemon probes the task", interval=0.1)
        for client in clients:
            time.sleep(0.2)  # a test would begin during these reads
            assert len(stack.enter_context(client.makefile("rb")).read()) == size
        assert "packets 0 " in site.distant_router.sh("nft list table inet test")
