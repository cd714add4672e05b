"""An upgrade and a rollback change the kernel rules without disturbing the traffic."""

import concurrent.futures
import contextlib
import re
import socket
import threading

from testkit import LIMIT, MUSTER, mesos, require_programs, sh, wait_until
from testkit.single_node import SERVER_A, single_node
from testkit.skips import require_release

BACKEND = (SERVER_A, 31000)
VIPS = [("11.0.0.1", 80), ("198.51.100.1", 81)]  # inside and outside the VIP range
CONFIG = 'lb.driver = "nft"\n'


def connect(vip, listener):
    """Returns both ends of a connection through the VIP."""
    return socket.create_connection(vip, LIMIT), listener.accept()[0]


def assert_carries_data(client, server):
    for sender, receiver in ((client, server), (server, client)):
        sender.send(b"x")
        receiver.settimeout(LIMIT)
        assert receiver.recv(1) == b"x"


def connect_until(stop, listener):
    while not stop.wait(0.005):
        for vip in VIPS:
            client, server = connect(vip, listener)
            with client, server:
                assert_carries_data(client, server)


def table_handle():
    return re.search(r"table ip muster \{ # handle (\d+)", sh("nft -a list table ip muster"))[1]


def test_connections_to_vips_survive_an_upgrade_and_a_rollback(directory):
    released = require_release() / "muster"
    require_programs("nft")
    task = mesos.task("web.1", [mesos.port(BACKEND[1], *(f"{address}:{port}" for address, port in VIPS))], statuses=[mesos.status(SERVER_A)])
    with single_node(directory) as node, mesos.StubMaster(mesos.state([mesos.agent(SERVER_A)], [task])), contextlib.ExitStack() as stack:
        def switch_to(program):
            node.stop()
            node.command[0] = str(program)
            node.start(CONFIG)
            node.wait_for_reconciliation()
            node.wait_until(lambda: node.get("/v1/status")["lb"]["backends"] == len(VIPS), "the daemon serves both VIPs")

        sh("ip route add default dev eth0")
        listener = stack.enter_context(socket.create_server(BACKEND))
        listener.settimeout(LIMIT)
        switch_to(released)
        wait_until(lambda: sh("ip route show 11.0.0.0/8"), "the VIP range has a route")
        connections = [[stack.enter_context(end) for end in connect(vip, listener)] for vip in VIPS]
        stop = threading.Event()
        load = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1)).submit(connect_until, stop, listener)
        stack.callback(stop.set)
        for program in (MUSTER, released, MUSTER):
            before = table_handle()
            switch_to(program)
            if program == MUSTER:
                assert table_handle() == before, "an upgrade keeps the table, and with it the counters and the affinity"
            for connection in connections:
                assert_carries_data(*connection)
        stop.set()
        load.result()
