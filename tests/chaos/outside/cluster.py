"""The site of the soak test, with its apps and their tasks. Its methods carry out changes, but select none."""

import contextlib
import itertools
import pathlib
from collections.abc import Callable, Iterator, Sequence

from testkit import wait_until
from testkit.mesos import Json
from testkit.netns import Namespace
from testkit.outside import CLIENT6, FIRST_HOST_PORT, Site
from testkit.overlay import Node
from testkit.policy import task_document
from testkit.routing import CLIENT, PRIVATE_PREFIX

from .records import NEVER, App, History, Outage, Route, Task
from .traffic import Traffic

RELAYING_NODES = (1, 2, 3, 4)
UNRELIABLE_NODES = (1, 2, 3)
INSIDE_CLIENT_NODE = 4
PLAIN_NODE = 5  # has no lb.direct_return, so a task on it makes its VIP masquerade
# A reset needs two retransmissions, 5 s apart, at the same last node. A change of the ranking can replace that node. Without this limit,
# the intervals double, and a sender has only two such pairs before it gives up.
MAX_RETRANSMISSION_MILLISECONDS = 6_000


class SoakCluster:
    """`programs` has each node's daemon."""

    def __init__(self, site: Site, traffic: Traffic, muster: pathlib.Path, has_ipv6: bool) -> None:
        self.site, self.traffic = site, traffic
        # A deployment of "small" usually leaves a node without any task of that app.
        self.apps = [App("large", True, 6), App("small", True, 2, is_dual_stack=has_ipv6), App("masqueraded", False, 4)]
        self.programs = {node.number: muster for node in site.nodes}
        self.tasks: list[Task] = []  # without those that are being killed
        self.killing: list[Task] = []
        self._exited: list[Task] = []  # on nodes that have not been lost since
        self.lost_node: int | None = None
        self.history = History()
        self.entry_nodes: dict[App, Sequence[int]] = {}
        self.routes: dict[Route, Namespace] = {}
        self._ports = itertools.count(FIRST_HOST_PORT)

    def start(self) -> None:
        self.site.configure(self.node(PLAIN_NODE), self.site.lb.replace("direct_return = true", ""))
        for number in UNRELIABLE_NODES:
            path = self.node(number).config_path
            path.write_text(path.read_text().replace("[mesos]", '[mesos]\nobserver = "no"'))
        with contextlib.suppress(FileNotFoundError):  # before Linux 6.15
            self.site.client.sysctl("net.ipv4.tcp_rto_max_ms", MAX_RETRANSMISSION_MILLISECONDS)
        self.site.start(self.programs[1])
        for app, number in itertools.product(self.apps, (1, 2)):
            self.launch(app, number)
        for app in self.apps:
            vip = self.site.wait_for_backends(app.name, 2)
            self.routes[Route(app, CLIENT, vip, is_outside=True)] = self.site.client
            if app.is_dual_stack:
                self.wait_for_backends(app)
                vip6 = self.site.vip(self.node(1), app.name, is_ipv6=True)["address"].rpartition(":")[0].strip("[]")
                self.routes[Route(app, CLIENT6, vip6, is_outside=True)] = self.site.client
            if app.has_direct_return:
                inside = self.node(INSIDE_CLIENT_NODE)
                self.routes[Route(app, inside.address, vip, is_outside=False)] = inside
            self.set_entry_nodes(app, (3,))
            self.wait_for_mode(app)
        self.site.wait_until_healthy()

    def node(self, number: int) -> Node:
        return self.site.nodes[number - 1]

    def live(self, numbers: Sequence[int] = (*RELAYING_NODES, PLAIN_NODE)) -> list[int]:
        return [number for number in numbers if number != self.lost_node]

    def tasks_of(self, app: App) -> list[Task]:
        return [task for task in self.tasks if task.app is app]

    def serving(self, app: App) -> list[Task]:
        return [task for task in self.tasks_of(app) if not task.is_drained]

    def is_direct(self, app: App) -> bool:
        return app.has_direct_return and not any(task.app is app and task.node == PLAIN_NODE for task in self.tasks + self.killing)

    # The daemons' reports. The test uses them to pace the changes, and compares them with the clients' results.

    def _wait_for_vips(self, app: App, numbers: Sequence[int], what: str, holds: Callable[[list[Json]], bool]) -> None:
        for number in self.live(numbers):
            def report(node: Node = self.node(number)) -> list[Json]:
                return [vip for vip in node.get("/v1/vips") if vip["vip"].startswith(f"{app.name}.") and (app.is_dual_stack or "[" not in vip["address"])]

            wait_until(lambda: holds(report()), f"{what} on node {number}", detail=report)

    def wait_for_backends(self, app: App) -> None:
        """Waits until every node's kernel uses exactly the serving tasks."""
        expected = {(address, task.port) for task in self.serving(app) for address in task.addresses}

        def has_backends(vips: list[Json]) -> bool:
            backends = [one for vip in vips for one in vip["backend"]]
            usable = {(one["ip"], one["port"]) for one in backends if one["state"] in ("in", "standby")}
            return usable == expected and not any(one["pending"] for one in backends)

        self._wait_for_vips(app, self.live(), f"{app.name} has the backends {sorted(expected)}", has_backends)

    def wait_for_mode(self, app: App) -> None:
        if app.has_direct_return:
            is_direct = self.is_direct(app)
            self._wait_for_vips(app, RELAYING_NODES, f"{app.name} {'is direct' if is_direct else 'masquerades'}",
                                lambda vips: {vip.get("direct_return", {}).get("mode") == "direct" for vip in vips} == {is_direct})

    # Tasks

    def launch(self, app: App, number: int) -> Task:
        if number == PLAIN_NODE and self.is_direct(app):
            app.fallbacks.append((self.traffic.now(), NEVER))
        node, port, policy = self.node(number), next(self._ports), "direct_return" if app.has_direct_return else ""
        task = Task(f"{app.name}.{port}", app, number, (node.address,), port)
        if app.is_dual_stack:
            container = self.site.add_container(node, PRIVATE_PREFIX)  # it outlives the task, as its responses must
            task.addresses = container.address, container.address6
            self.traffic.start_task(task, container)
            self.site.report(task_document(task.id, number, list(task.addresses), {}), port, policy)
        else:
            self.traffic.start_task(task, node)
            self.site.report_host_task(node, app.name, port, policy)
        self.tasks.append(task)
        return task

    def start_killing(self, task: Task) -> None:
        self.tasks.remove(task)
        self.killing.append(task)
        self.site.master.start_killing(task.id)

    def finish_killing(self, task: Task) -> None:
        """The task's grace period lasts until no node sends it new connections."""
        app = task.app
        self.wait_for_backends(app)
        self.traffic.stop_task(task)
        self.site.master.end_task(task.id)
        self.killing.remove(task)
        self._exited.append(task)
        if task.node == PLAIN_NODE and self.is_direct(app):
            self.wait_for_mode(app)
            app.fallbacks[-1] = app.fallbacks[-1][0], self.traffic.now()

    def set_drained(self, task: Task, is_drained: bool) -> None:
        """Repeats the command, which fails during an election."""
        node = self.node(PLAIN_NODE)
        command = self.programs[PLAIN_NODE], "drain" if is_drained else "undrain", task.id, "--socket", node.directory / "control"
        wait_until(lambda: node.run(*command).returncode == 0, f"{task.id} is {command[1]}ed", detail=lambda: node.run(*command).stderr, interval=0.5)
        task.is_drained = is_drained

    # Nodes

    def set_entry_nodes(self, app: App, numbers: Sequence[int]) -> None:
        """Each app has its own route, so that masqueraded connections can outlast the changes for the other apps."""
        began_at = self.traffic.now()
        app.entry_changes.append((began_at, NEVER))
        for vip in {route.vip for route in self.routes if route.app is app}:
            gateways = [f"fd71::{number}" if ":" in vip else self.node(number).address for number in numbers]
            self.site.router.ip(f"route replace {vip} " + " ".join(f"nexthop via {gateway}" for gateway in gateways))
        app.entry_changes[-1] = began_at, self.traffic.now()
        self.entry_nodes[app] = numbers

    def restart_daemon(self, number: int, has_crashed: bool) -> None:
        """Waits until the new daemon has written its ranking, which needs a publisher."""
        node, began_at = self.node(number), self.traffic.now()
        self.history.restarts.append((began_at, NEVER))
        if has_crashed:
            node.kill()
        self.site.restart(node, self.programs[number])
        wait_until(lambda: not any("direct return" in text for text in node.get("/v1/status")["waiting_for"]), f"node {number} has written its ranking")
        self.history.restarts[-1] = began_at, self.traffic.now()

    @contextlib.contextmanager
    def _outage(self, number: int) -> Iterator[None]:
        """Disconnects a node, after the router has withdrawn it. The outage lasts until the context ends."""
        for app, numbers in self.entry_nodes.items():
            if number in numbers:
                self.set_entry_nodes(app, [other for other in numbers if other != number] or [INSIDE_CLIENT_NODE])
        began_at = self.traffic.now()
        self.history.outages.append(Outage(number, (began_at, NEVER)))
        self.site.router.ip(f"link set port{number} down")
        yield
        for app in self.apps:
            self.wait_for_backends(app)
        self.history.outages[-1] = Outage(number, (began_at, self.traffic.now()))

    @contextlib.contextmanager
    def partitioned(self, number: int) -> Iterator[None]:
        with self._outage(number):
            yield
            self.site.router.ip(f"link set port{number} up")

    @contextlib.contextmanager
    def losing_node(self, number: int) -> Iterator[None]:
        """The node dies on entry, and Mesos reports its tasks on exit."""
        lost = [task for task in self.tasks + self.killing if task.node == number]
        self.tasks, self.killing = ([task for task in tasks if task not in lost] for tasks in (self.tasks, self.killing))
        self.lost_node = number
        with self._outage(number):
            lost_at = self.history.outages[-1].period[0]
            for task in [task for task in self._exited if task.node == number]:  # their last responses are lost too
                task.lost_at = task.reported_lost_at = lost_at
                self._exited.remove(task)
            self.node(number).kill()
            for task in lost:
                task.lost_at = lost_at
                self.traffic.stop_task(task)
            yield
            for task in lost:
                task.reported_lost_at = self.traffic.now()
                self.site.master.end_task(task.id, "TASK_UNREACHABLE")

    def reboot_lost_node(self) -> None:
        assert self.lost_node
        node, self.lost_node = self.node(self.lost_node), None
        self.site.power_off(node)
        self.site.router.ip(f"link set port{node.number} up")
        self.site.restart(node, self.programs[node.number])
        for app in self.apps:
            self.wait_for_backends(app)
            self.wait_for_mode(app)
