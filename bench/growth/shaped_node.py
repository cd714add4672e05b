"""A daemon that follows a cluster of some shape, with stubs for the Mesos master and Marathon."""
import contextlib
import json
import os
import pathlib
import queue
import re
import resource
import selectors
import socket
import threading
import time
from collections.abc import Iterator
from typing import Any

from growth import change_probe
from growth.node import ALL_FEATURES, MASTER, START_SECONDS, BaseNode, running_haproxy, starting_node
from growth.shape import QUERIED_APP, Cluster, Shape, Task
from testkit import mesos, netns, wait_until
from testkit.mesos_stream import StreamingMaster
from testkit.web import Handler, Server

MARATHON = ("127.0.0.1", 8080)
MARATHON_HEARTBEAT_SECONDS = 10
ACCEPT_SECONDS = 0.1
QUIET_SECONDS, QUIET_SHARE = 0.5, 0.1  # the start has ended once the daemon uses less of a core for this long
MEMORY_CHECK_SECONDS, MEMORY_TOLERANCE = 0.4, 1.1


def cluster_size(bench: Any) -> int:
    """Returns the number of backends."""
    return int(os.environ.get("MUSTER_BACKENDS") or bench.size(100_000, 2_000))


class ClusterMaster(StreamingMaster):
    def __init__(self, cluster: Cluster) -> None:
        self.state = cluster.first_event(change_probe.tasks())
        self.stream_thread = 0
        super().__init__(MASTER, [])

    def subscribe(self, events: queue.SimpleQueue[bytes]) -> bytes:
        super().subscribe(events)
        self.stream_thread = threading.get_native_id()
        return self.state


class StubMarathon(Server):
    """Serves apps that never change."""

    def __init__(self, apps: dict[str, str]) -> None:
        documents = {"/v2/info": json.dumps({"frameworkId": mesos.FRAMEWORK_ID, "version": "1.11.30", "elected": True}).encode(),
                     "/v2/queue": b'{"queue": []}', "/v2/apps": f'{{"apps": [{",".join(apps.values())}]}}'.encode()}
        documents |= {f"/v2/apps{app}": f'{{"app": {document}}}'.encode() for app, document in apps.items()}

        class MarathonHandler(Handler):
            def do_GET(self) -> None:
                path = self.path.partition("?")[0]
                if path == "/v2/events":
                    self.stream_events()
                elif path in documents:
                    self.respond(200, documents[path], {"Content-Type": "application/json"})
                else:
                    self.respond(404, {"message": f"App '{path}' does not exist"})

            def stream_events(self) -> None:
                self.send_response(200)
                self.send_header("Content-Type", "text/event-stream")
                self.end_headers()
                self.wfile.write(b'event: event_stream_attached\r\ndata: {"eventType": "event_stream_attached"}\r\n\r\n')
                while True:
                    time.sleep(MARATHON_HEARTBEAT_SECONDS)
                    self.wfile.write(b"\r\n")

        super().__init__(MARATHON, MarathonHandler)


@contextlib.contextmanager
def accepting_connections(ports: range) -> Iterator[None]:
    """Closes each connection. The daemon would report a local task that does not accept them as frozen."""
    stopped = threading.Event()
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for port in ports:
            listener = stack.enter_context(socket.create_server(("", port), backlog=4096))
            listener.setblocking(False)
            selector.register(listener, selectors.EVENT_READ, listener)

        def accept() -> None:
            while not stopped.wait(ACCEPT_SECONDS):
                for key, _ in selector.select(0):
                    with contextlib.suppress(BlockingIOError):
                        while True:
                            key.data.accept()[0].close()

        thread = threading.Thread(target=accept)
        thread.start()
        stack.callback(thread.join)
        stack.callback(stopped.set)
        yield


class ShapedNode(BaseNode):
    master: ClusterMaster

    def __init__(self, base: BaseNode, cluster: Cluster) -> None:
        super().__init__(base.daemon, base.master, base.namespace)
        self.cluster = cluster
        self.queried_task: Task = cluster.apps[QUERIED_APP][0]
        self.rate_limited_until = 0.0  # see clients.run_once()
        self._resting_megabytes = 0.0

    def wait_until_started(self) -> None:
        def checked_tasks() -> int:
            return sum(one["checked_tasks"] for one in json.loads(self.daemon.get("/v1/status", 60))["marathon"]["marathons"])

        def is_quiet() -> bool:
            before = self.daemon.cpu_seconds()
            time.sleep(QUIET_SECONDS)
            return self.daemon.cpu_seconds() - before < QUIET_SECONDS * QUIET_SHARE and not self.is_running()

        self.wait_for_backends(self.cluster.backends + 1)  # the probe's VIP has one healthy backend
        if self.cluster.shape.marathon:
            expected = sum(self.cluster.framework_of(task.app) == 0 for task in self.cluster.tasks())
            wait_until(lambda: checked_tasks() == expected, f"Marathon checks {expected} tasks", detail=checked_tasks, timeout=START_SECONDS)
        wait_until(is_quiet, "the daemon is idle", timeout=START_SECONDS)

    def _megabytes(self, field: str) -> float:
        status = pathlib.Path(f"/proc/{self.daemon.process.pid}/status").read_text()
        return int(re.findall(rf"^{field}:\s+(\d+)", status, re.M)[0]) * 1024 / 1e6

    def reset_peak_memory(self) -> float:
        """Returns the resident megabytes, after the allocator has released the memory of earlier requests."""
        current = self._megabytes("VmRSS")
        while current > self._resting_megabytes * MEMORY_TOLERANCE:
            time.sleep(MEMORY_CHECK_SECONDS)
            previous, current = current, self._megabytes("VmRSS")
            if current > previous * 0.995:
                self._resting_megabytes = current
        self._resting_megabytes = min(self._resting_megabytes, current)
        pathlib.Path(f"/proc/{self.daemon.process.pid}/clear_refs").write_text("5")
        return current

    def peak_megabytes(self) -> float:
        return self._megabytes("VmHWM")


@contextlib.contextmanager
def running_cluster(bench: Any, shape: Shape, all_features: bool = False) -> Iterator[ShapedNode]:
    """With `all_features`, the node also has gossip, an overlay network and the ingress. Network policy needs that."""
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))  # for one socket per host port
    cluster = Cluster(shape)
    sections = f"[marathon]\nurls = {json.dumps([f'http://{MARATHON[0]}:{MARATHON[1]}'] if shape.marathon else [])}\n"
    if all_features:
        sections += ALL_FEATURES if shape.policy else ALL_FEATURES.replace('"enforce"', '"off"')
    with contextlib.ExitStack() as stack:
        def start_stubs() -> ClusterMaster:
            netns.Namespace().sysctl("net.ipv4.ip_forward", 1)
            stack.enter_context(accepting_connections(cluster.host_ports))
            if shape.marathon:
                stack.enter_context(StubMarathon(cluster.marathon_apps()))
            return ClusterMaster(cluster)

        node = ShapedNode(stack.enter_context(starting_node(bench, start_stubs, [], sections)), cluster)
        with node.namespace.entered():
            node.wait_until_started()
            if all_features:
                stack.enter_context(running_haproxy(node))
                node.wait_until_started()
        yield node
