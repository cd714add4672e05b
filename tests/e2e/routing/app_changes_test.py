"""Outside clients with direct return, while an app scales, deploys or falls back. Node 1 is the entry node."""

import contextlib
import socket

import pytest

from testkit import LIMIT, wait_until
from testkit.outside import DIRECT_RETURN, MASQUERADING, Site
from testkit.outside_traffic import Clients
from testkit.relay import App, new_sources
from testkit.routing import CLIENT, ROUTER

RESPONSE_BYTES = 60_000


@pytest.fixture(scope="module")
def site():
    with Site(4, DIRECT_RETURN) as site:
        site.start()
        yield site


@pytest.fixture
def app(site):
    site.route_through(site.nodes[0])
    with App(site) as app:
        yield app


def connect_from(app, port):
    client = app.site.client.open_socket(timeout=LIMIT)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    client.bind(("", port))
    client.connect((app.address, 80))
    return client


def count_bytes(client):
    return sum(map(len, iter(lambda: client.recv(65536), b"")))


def shares(app, count=150):
    with Clients(app.site.client, app.address) as clients:
        clients.open(0, 0, count)
        return clients.tasks(), clients.sources()


def test_connection_from_a_reused_port_passes_the_node_of_the_earlier_one(site, app):
    ports = range(30000, 30060)
    app.launch(2)
    app.wait_for_kernels()
    for port in ports:
        with connect_from(app, port) as client:
            client.sendall(b"get 1\n")
            count_bytes(client)
    app.launch(3, 3, 3, 3)
    app.wait_for_kernels()
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect_from(app, port)) for port in ports]
        for client in clients:
            client.recv(100)
        before = app.listing(site.nodes[0], "map", "first_")
        for task in app.tasks[2:]:
            site.set_drained(task)
        wait_until(lambda: app.listing(site.nodes[0], "map", "first_") != before, "node 2 has moved ahead in some buckets")
        for client in clients:
            client.settimeout(20)  # node 2 remembers the earlier connections for two minutes
            client.sendall(b"1\n")
            assert client.recv(100) == b"1\n"


@pytest.mark.parametrize("change", ["deployment", "deployment and restart", "deletion"])
def test_last_responses_of_an_ended_task_arrive(site, app, change):
    entry, old = site.nodes[:2]
    with contextlib.ExitStack() as stack:
        listener = stack.enter_context(old.listen(0))
        listener.settimeout(LIMIT)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2 * RESPONSE_BYTES)
        app.report(2, listener.getsockname()[1], "tcp")
        app.wait_for_kernels()
        clients = [stack.enter_context(site.client.open_socket(timeout=LIMIT)) for _ in range(10)]
        for client in clients:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)
            client.connect((app.address, 80))
            while True:  # skips the daemons' probes
                accepted, (source, _) = listener.accept()
                with accepted:
                    if source == CLIENT:
                        accepted.sendall(bytes(RESPONSE_BYTES))
                        break
        listener.close()
        if change == "deletion":
            app.end(app.tasks[0])
            for node in site.nodes:
                wait_until(lambda: not app.vip(node) and not app.is_in(node, "direct_b"), "the VIP is gone")  # noqa: B023
            with site.client.open_socket(timeout=LIMIT) as client, pytest.raises(ConnectionRefusedError):
                client.connect((app.address, 80))
        else:
            app.launch(3)
            app.end(app.tasks[0])
            app.settle()
            app.wait_for_kernels()
            if "restart" in change:
                for node in (entry, old, site.nodes[2]):
                    site.restart(node)
                app.wait_for_mode("direct")
            assert shares(app, 30) == ({app.tasks[0]: 30}, {CLIENT})
        assert [count_bytes(client) for client in clients] == [RESPONSE_BYTES] * len(clients)


def test_scaling_down_breaks_no_connection_while_the_entry_nodes_daemon_is_down(site, app):
    """The entry node keeps sending a share of the packets to the node that has lost its task."""
    app.launch(3)
    with app.clients() as clients:
        app.launch(2)
        app.wait_for_kernels()
        site.nodes[0].kill()
        try:
            app.end(app.tasks[1])
            wait_until(lambda: not app.is_in(site.nodes[1], "served"), "node 2 has no task")
            assert clients.broken() == []
        finally:
            site.start()


@pytest.mark.parametrize("cause", ["task_node_cannot_relay", "disabled"])
def test_fallback_to_masquerading_uses_all_tasks(site, app, cause):
    entry, node = site.nodes[0], site.nodes[2]
    app.launch(1, 2, 3)
    try:
        if cause == "disabled":
            site.configure(entry, MASQUERADING)
            site.restart(entry)
        else:
            node.ip("route del default")
        app.wait_for_mode(cause, [entry])
        app.settle()
        tasks, _ = shares(app)
        assert min(tasks[task] for task in app.tasks) >= 20, tasks  # five standard deviations below the mean
    finally:
        node.ip(f"route replace default via {ROUTER}")
        if cause == "disabled":
            site.configure(entry)
            site.restart(entry)
    app.wait_for_mode("direct")
    app.settle()
    app.wait_for_kernels()
    assert shares(app)[1] == {CLIENT}


@pytest.mark.parametrize("change", ["drain", "end"])
def test_standby_keeps_direct_return_in_effect(site, app, change):
    app.launch(2, 3)
    app.launch(3, 3, 3, 3, 3, 3, 4, canary_percent=0)
    main, standby = app.tasks[:2], app.tasks[2:]
    with app.clients(serving=main) as clients:
        tasks, sources = shares(app)
        assert set(tasks) == set(main) and min(tasks.values()) >= 42 and sources == {CLIENT}  # the standby adds no weight
        site.route_through(site.nodes[1])
        assert clients.broken() == []
    for task in main:
        (site.set_drained if change == "drain" else app.end)(task)
    wait_until(lambda: set(shares(app, 30)[0]) <= set(standby), "the standby serves")
    app.wait_for_kernels(standby)
    assert new_sources(site.client, app.address) == {CLIENT}


def test_vip_entry_as_standby_causes_masquerading_only_while_it_serves(site, app):
    entry = site.nodes[0]
    site.servers.serve(site.router, 5400, "external")
    app.launch(2)
    with app.clients() as clients:
        site.configure(entry, config=f'[[vip]]\nname = "{app.name}:80"\nframework = "marathon"\nbackends = ["{ROUTER}:5400"]\ncanary_percent = 0\n')
        entry.reload()
        try:
            site.wait_for_backends(app.name, 2)
            assert app.mode(entry) == "direct" and shares(app, 20) == ({app.tasks[0]: 20}, {CLIENT})
            site.set_drained(app.tasks[0])
            app.wait_for_mode("static_vip")
            assert shares(app, 20) == ({"external": 20}, {entry.address})
            site.set_drained(app.tasks[0], False)
            app.wait_for_mode("direct")
            app.wait_for_kernels()
            assert shares(app, 20) == ({app.tasks[0]: 20}, {CLIENT})
            assert clients.broken() == []
            app.end(app.tasks[0])
            wait_until(lambda: shares(app, 5) == ({"external": 5}, {entry.address}), "the standby serves an app without tasks")
        finally:
            site.configure(entry)
            entry.reload()
