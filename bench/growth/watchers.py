"""Clients with one blocking query each, and the delay until they learn of a change."""
import contextlib
import http.client
import selectors
import time
from collections.abc import Callable, Iterator

from growth import clients
from growth.node import update_event
from growth.shape import QUERIED_APP, Cluster, Task
from growth.shaped_node import ShapedNode

WATCHERS = 200
CHANGE_SECONDS = 0.25  # from one change to the next


class Watchers:
    """Watches one app per client. `url` returns an app's blocking query without the index, and `change` changes some tasks."""

    def __init__(self, cluster: Cluster, connect: Callable[[], http.client.HTTPConnection], url: Callable[[int], str], index_header: str,
                 change: Callable[[list[Task]], None]) -> None:
        self._connect, self._url, self._index_header, self._change = connect, url, index_header, change
        apps = [app for app in range(len(cluster.apps)) if app != QUERIED_APP]
        self._unchanged = {app: list(cluster.apps[app]) for app in apps[::max(1, len(apps) // WATCHERS)][:WATCHERS]}
        self._selector = selectors.DefaultSelector()
        self._bodies: dict[int, bytes] = {}

    @contextlib.contextmanager
    def waiting(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for app in self._unchanged:
                connection = stack.enter_context(contextlib.closing(self._connect()))
                connection.request("GET", self._url(app))
                self._read_and_repeat(app, connection)
                assert connection.sock is not None
                self._selector.register(connection.sock, selectors.EVENT_READ, (app, connection))
                stack.callback(self._selector.unregister, connection.sock)
            time.sleep(CHANGE_SECONDS)  # the server reads the last queries
            yield

    def _read_and_repeat(self, app: int, connection: http.client.HTTPConnection) -> bool:
        """Returns true if the list has changed."""
        response = connection.getresponse()
        previous, self._bodies[app] = self._bodies.get(app), response.read()
        if response.status != 200:
            raise RuntimeError(f"{self._url(app)} returned {response.status}: {self._bodies[app][:200]!r}")
        connection.request("GET", f"{self._url(app)}&index={response.headers[self._index_header]}")
        return previous != self._bodies[app]

    def delays(self, changes: int, apps_per_change: int = 1) -> list[float]:
        """Changes one task of each affected app, at a fixed rate. Returns the seconds until the last client of each change has a response."""
        apps = sorted(self._unchanged, key=lambda app: -len(self._unchanged[app]))
        groups = [apps[number * apps_per_change:(number + 1) * apps_per_change] for number in range(changes)]
        pending: dict[int, int] = {}  # the change of each app
        sent: list[float] = []
        delays = [0.0] * changes
        while len(sent) < changes or pending:
            now = time.monotonic()
            due = sent[-1] + (CHANGE_SECONDS if len(sent) < changes else clients.TIMEOUT_SECONDS) if sent else now
            if now >= due:
                if len(sent) == changes:
                    raise RuntimeError(f"{len(pending)} blocking queries have missed their change")
                group = groups[len(sent)]
                pending |= dict.fromkeys(group, len(sent))
                sent.append(now)
                self._change([self._unchanged[app].pop() for app in group])
                continue
            ready = self._selector.select(due - now)
            now = time.monotonic()
            for key, _ in ready:
                app, connection = key.data
                if self._read_and_repeat(app, connection) and app in pending:
                    change = pending.pop(app)
                    delays[change] = now - sent[change]
        return delays


def muster_watchers(node: ShapedNode) -> Watchers:
    """A change is the start of a task's shutdown."""
    def change(tasks: list[Task]) -> None:
        for task in tasks:
            node.master.publish(update_event(node.cluster.mesos_task(task), "TASK_KILLING"))

    return Watchers(node.cluster, lambda: clients.connect(node), lambda app: f"/v1/tasks?app=app{app}&wait=10m", "Muster-Index", change)
