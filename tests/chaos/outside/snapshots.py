"""Logs the kernel state of failing connections."""

import contextlib
import threading
from collections.abc import Callable, Iterator

from .cluster import SoakCluster
from .invariants import is_stall
from .records import Connection

MAX_SNAPSHOTS = 20  # each starts a dozen processes
WATCH_INTERVAL = 1  # seconds


class Snapshots:
    def __init__(self, cluster: SoakCluster, log: Callable[[str], None]) -> None:
        self._cluster, self._log = cluster, log
        self._taken: set[Connection] = set()

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Takes snapshots of stalls while they last. That needs a thread, because a change can take longer."""
        traffic, stopped = self._cluster.traffic, threading.Event()

        def watch() -> None:
            while not stopped.wait(WATCH_INTERVAL):
                for connection in traffic.open_connections():
                    if is_stall(connection, (connection.progress_at, traffic.now()), self._cluster.history):
                        self.take(connection)

        thread = threading.Thread(target=watch)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()

    def take(self, connection: Connection) -> None:
        if connection in self._taken or len(self._taken) >= MAX_SNAPSHOTS:
            return
        self._taken.add(connection)
        route, port = connection.route, connection.port
        lines = [f"kernel state of: {connection}"]
        lines += [f"client: {line}" for line in self._cluster.routes[route].run("ss", "-Htaniom", f"sport = :{port}").stdout.splitlines()]
        for node in self._cluster.site.nodes:
            output = node.run("sh", "-c", f"conntrack -L -p tcp -d {route.vip} --sport {port}; ss -Htniom dport = :{port}").stdout
            lines += [f"node {node.number}: {line}" for line in output.splitlines()]
        self._log("\n    ".join(lines))
