"""A daemon with its own streaming master and network namespace, and the CPU time that it needs for some work."""
import contextlib
import itertools
import json
import pathlib
import re
import socket
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from edge.haproxy import Proxy
from one_daemon import HTTP, READY, Daemon, Namespace
from testkit import mesos, netns, wait_until
from testkit.mesos_stream import StreamingMaster, task, value
from testkit.namespaces import ip
from testkit.threads import read_thread_files
from testkit.web import fetch

MASTER = ("127.0.0.1", 5050)
BACKENDS = 10
ROUTE_INTERVAL = 10  # every tenth app has an ingress route
USED_VIPS = 50  # the first apps, whose backends accept connections
CHANGES_PER_SECOND = 20
IDLE_CHECK_SECONDS = 0.002
START_SECONDS = 600
NO_LB = "[lb]\nenabled = false\n"
EDGE = """[edge]
groups = ["external"]
directory = "DIRECTORY/edge"
sockets = "DIRECTORY"
certificates = "DIRECTORY/certificates"
additions = "DIRECTORY/edge.d"
"""
ALL_FEATURES = """[gossip]
insecure = true
[network.dcos]
subnet = "9.0.0.0/8"
[policy]
mode = "enforce"
""" + EDGE

Json = dict[str, Any]


def routed_task(number: int, vips: int, protocol: str = "tcp") -> Json:
    """Returns task `number` of app `number % vips`, which has an ingress route."""
    result = task(number, vips)
    result["discovery"]["ports"]["ports"][0]["protocol"] = protocol
    result["labels"] = {"labels": mesos.labels({"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": f"{result['name']}.example.org"})}
    return result


def app_task(number: int, vips: int, protocol: str = "tcp") -> Json:
    """Like routed_task(), but only some apps have an ingress route."""
    result = routed_task(number, vips, protocol)
    if number % vips % ROUTE_INTERVAL != 0:
        del result["labels"]
    return result


def start_events(new: Json) -> list[Json]:
    return [{"type": "TASK_ADDED", "task_added": {"task": new | {"state": "TASK_STAGING", "statuses": []}}}, update_event(new, "TASK_RUNNING")]


def update_event(known: Json, state: str, **fields: object) -> Json:
    status = known["statuses"][0] | {"state": state, "timestamp": time.time()} | fields
    return {"type": "TASK_UPDATED", "task_updated": {"framework_id": value(mesos.FRAMEWORK_ID), "status": status, "state": state}}


class BaseNode:
    """Requests and commands work only inside `namespace.entered()`."""

    def __init__(self, daemon: Daemon, master: StreamingMaster, namespace: netns.Namespace) -> None:
        self.daemon, self.master, self.namespace = daemon, master, namespace
        self.haproxy: Proxy | None = None  # see running_haproxy()

    def lb_status(self) -> Json:
        return dict(json.loads(fetch(HTTP + "/v1/status") or "{}").get("lb", {}))

    def wait_for_backends(self, count: int) -> None:
        wait_until(lambda: self.lb_status().get("backends") == count, f"the kernel has {count} backends", timeout=START_SECONDS,
                   detail=lambda: (self.daemon.directory / "log").read_text()[-2000:])

    def vip_address(self, app: str) -> str:
        return str(json.loads(self.daemon.get(f"/v1/vips?vip={app}.marathon", 60))[0]["address"].partition(":")[0])

    def is_running(self) -> bool:
        """Returns true if a thread runs or waits for a CPU."""
        return any(stat.rpartition(") ")[2].startswith("R") for stat in read_thread_files(self.daemon.process.pid, "stat"))

    def wait_until_idle(self) -> None:
        idle_checks = 0
        while idle_checks < 2:
            time.sleep(IDLE_CHECK_SECONDS)
            idle_checks = 0 if self.is_running() else idle_checks + 1

    def cpu_seconds(self, work: Callable[[], object]) -> float:
        """Returns the CPU time of all the daemon's threads, from the start of `work` until the daemon is idle again."""
        self.wait_until_idle()
        before = self.daemon.cpu_seconds()
        work()
        self.wait_until_idle()
        return self.daemon.cpu_seconds() - before

    def control_thread_seconds(self) -> float:
        return int(pathlib.Path(f"/proc/{self.daemon.process.pid}/schedstat").read_text().split()[0]) / 1e9


class Node(BaseNode):
    """A node whose apps all have one VIP and the same number of tasks."""

    def __init__(self, base: BaseNode, vips: int, backends: int) -> None:
        super().__init__(base.daemon, base.master, base.namespace)
        self.vips, self.tasks = vips, vips * backends
        self.next_task = self.tasks

    def new_task(self, app: int, protocol: str = "tcp") -> Json:
        """Returns a task of this app that the master has not announced yet."""
        self.next_task += 1 + (app - self.next_task - 1) % self.vips
        return app_task(self.next_task, self.vips, protocol)

    def used_addresses(self) -> list[tuple[str, int]]:
        return [(self.vip_address(f"app{app}"), 80) for app in range(min(USED_VIPS, self.vips))]

    def change_seconds(self, changes: list[list[Json]]) -> list[float]:
        """Publishes the events of each change at a fixed rate, and returns the CPU time from each change to the next.

        Periodic jobs run in a minority of these intervals. The median is therefore the cost of a change alone, and the mean includes the jobs.
        """
        self.wait_until_idle()
        readings = [self.daemon.cpu_seconds()]
        for events in changes:
            for event in events:
                self.master.publish(event)
            time.sleep(1 / CHANGES_PER_SECOND)
            self.wait_until_idle()
            readings.append(self.daemon.cpu_seconds())
        return [after - before for before, after in itertools.pairwise(readings)]


@contextlib.contextmanager
def starting_node(bench: Any, start_master: Callable[[], StreamingMaster], ports: Iterable[int], sections: str, dns: str = "") -> Iterator[BaseNode]:
    """Does not wait for the daemon. All addresses in 10.77.0.0/16 accept connections on `ports`.

    `sections` are added to the configuration, with DIRECTORY replaced by a temporary directory. `dns` has more keys for [dns].
    """
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="muster-growth."))
        with Namespace():
            ip("route add local 10.77.0.0/16 dev lo")
            # Otherwise, `muster trace` waits seconds for the system resolver, and the daemon's periodic work counts as its cost.
            for server in set(re.findall(r"^nameserver\s+(10\.[\d.]+)", pathlib.Path("/etc/resolv.conf").read_text(), re.M)):
                ip(f"route add unreachable {server}")
            handle = stack.enter_context(open(netns.CURRENT_PATH))
            for port in ports:
                stack.enter_context(socket.create_server(("", port), backlog=4096))
            master = stack.enter_context(contextlib.closing(start_master()))
            config = f'[control]\nsocket = "DIRECTORY/control.sock"\n{sections}'.replace("DIRECTORY", directory)
            daemon = Daemon(bench.build_dir / "muster", directory, config, dns=dns)
            stack.callback(daemon.end)
        yield BaseNode(daemon, master, netns.Namespace(f"/proc/self/fd/{handle.fileno()}"))


@contextlib.contextmanager
def running_node(bench: Any, vips: int, backends: int = BACKENDS, protocol: str = "tcp", sections: str = "", dns: str = "",
                 make_task: Callable[[int, int, str], Json] = app_task) -> Iterator[Node]:
    """See starting_node() for `sections` and `dns`."""
    tasks = [make_task(number, vips, protocol) for number in range(vips * backends)]
    ports = {one["discovery"]["ports"]["ports"][0]["number"] for number, one in enumerate(tasks) if number % vips < USED_VIPS}
    with starting_node(bench, lambda: StreamingMaster(MASTER, tasks), ports, sections, dns) as base:
        tasks.clear()
        node = Node(base, vips, backends)
        with node.namespace.entered():
            if NO_LB in sections:
                node.daemon.until(READY, START_SECONDS)
            else:
                node.wait_for_backends(node.tasks)
        yield node


@contextlib.contextmanager
def running_haproxy(node: BaseNode) -> Iterator[None]:
    """The node's configuration must contain EDGE."""
    edge = node.daemon.directory / "edge"
    wait_until((edge / "haproxy.cfg").exists, "the daemon has written HAProxy's configuration")
    with node.namespace.entered():
        node.haproxy = Proxy(node.daemon.directory, ["-f", str(edge / "haproxy.cfg"), "-f", str(edge / "backends")])
    with contextlib.closing(node.haproxy):
        yield
