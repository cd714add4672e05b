"""An overlay with network policy. A stub master reports the containers as tasks, so a test controls every step of a launch."""

import contextlib
import itertools
import os
import queue
import select
import socket
import struct
import threading
from collections.abc import Iterator
from typing import Any

from .cni import PLUGIN, Json, Plugin, Ports, host_link
from .mesos import FRAMEWORK_ID, agent_id, labels, port
from .mesos_stream import StreamingMaster, subscribed, value
from .netns import Namespace, address_family
from .overlay import UPSTREAM, Container, Node, Overlay, network_config
from .programs import MUSTER
from .waiting import LIMIT, wait_until

MASTER = UPSTREAM
ALLOWED, REFUSED, DROPPED = "allowed", "refused", "dropped"
DUAL_STACK_NETWORK = network_config() + 'subnet6 = "fd01:b::/64"\n'


def policy_config(mode: str = "enforce", extra: str = "", network: str = DUAL_STACK_NETWORK) -> str:
    """Returns a node's configuration. `extra` continues the [policy] section, and `mode=""` omits it."""
    return f'[mesos]\nmasters = ["http://{MASTER}:5050"]\n{network}' + (f'[policy]\nmode = "{mode}"\n{extra}\n' if mode else "")


def policy_labels(group: str = "", allow: str = "") -> dict[str, str]:
    return {key: text for key, text in (("MUSTER_GROUP", group), ("MUSTER_ALLOW", allow)) if text}


def connect_tcp(client: Namespace, address: str, number: int, timeout: float = 10, source_port: int = 0) -> str:
    """Returns ALLOWED, REFUSED or DROPPED. The server must listen, so that only policy can refuse."""
    with client.open_socket(family=address_family(address), timeout=timeout) as caller:
        caller.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        caller.bind(("", source_port))
        try:
            caller.connect((address, number))
        except ConnectionRefusedError:
            return REFUSED
        except TimeoutError:
            return DROPPED
    return ALLOWED


def exchange_udp(client: Namespace, receiver: socket.socket, address: str, number: int) -> str:
    """Returns ALLOWED if `receiver` gets a datagram and its response arrives, else REFUSED or DROPPED."""
    token = os.urandom(8)
    with client.open_socket(socket.SOCK_DGRAM, address_family(address)) as caller:
        caller.connect((address, number))
        # The kernel limits the rate of ICMP errors, so the datagram is repeated until there is a result.
        for _ in range(LIMIT):
            try:
                caller.send(token)
                while ready := select.select([receiver, caller], [], [], 0.1)[0]:
                    if caller in ready:
                        caller.recv(8)
                        return ALLOWED
                    receiver.sendto(*receiver.recvfrom(8))
            except ConnectionRefusedError:
                return REFUSED
    return DROPPED


class TaskMaster(StreamingMaster):
    """Keeps its state up to date for later subscribers."""

    def __init__(self, agent_addresses: list[str]) -> None:
        self._agent_addresses, self._lock = agent_addresses, threading.Lock()
        self._tasks: dict[str, Json] = {}
        super().__init__((MASTER, 5050), [])

    def subscribe(self, events: queue.SimpleQueue[bytes]) -> bytes:
        with self._lock:
            self.subscribers.append(events)
            return subscribed(list(self._tasks.values()), self._agent_addresses)

    def stage_task(self, task: Json) -> None:
        """Reports the task as Mesos does before its container exists."""
        with self._lock:
            self._tasks[task["task_id"]["value"]] = staging = {**task, "state": "TASK_STAGING", "statuses": []}
            self.publish({"type": "TASK_ADDED", "task_added": {"task": staging}})

    def start_task(self, task: Json) -> None:
        with self._lock:
            self._tasks[task["task_id"]["value"]] = task
            self.publish({"type": "TASK_ADDED", "task_added": {"task": {**task, "state": "TASK_STAGING", "statuses": []}}})
            self._publish_status(task["statuses"][0])

    def start_killing(self, task_id: str) -> None:
        with self._lock:
            task = self._tasks[task_id]
            task["state"] = task["statuses"][0]["state"] = "TASK_KILLING"
            self._publish_status({**task["statuses"][0], "timestamp": 1.5})

    def end_task(self, task_id: str, state: str = "TASK_KILLED") -> None:
        with self._lock:
            task = self._tasks.pop(task_id)
            status = task["statuses"][0] if task["statuses"] else {key: task[key] for key in ("task_id", "agent_id")}
            self._publish_status({**status, "state": state, "timestamp": 2.0})

    def omit_task(self, task_id: str) -> None:
        """Sends a new snapshot without the task, and no status update."""
        with self._lock:
            del self._tasks[task_id]
            self._publish_snapshot()

    def add_agents(self, addresses: list[str], tasks: list[Json]) -> None:
        """Sends a new snapshot with further agents, whose numbers follow the existing ones, and their tasks."""
        with self._lock:
            self._agent_addresses += addresses
            self._tasks |= {task["task_id"]["value"]: task for task in tasks}
            self._publish_snapshot()

    def _publish_snapshot(self) -> None:
        for events in self.subscribers:
            events.put(subscribed(list(self._tasks.values()), self._agent_addresses))

    def _publish_status(self, status: Json) -> None:
        self.publish({"type": "TASK_UPDATED", "task_updated": {"framework_id": value(FRAMEWORK_ID), "status": status, "state": status["state"]}})


def task_document(task_id: str, node: int, addresses: list[str], network_labels: dict[str, str], ports: Ports = (), **fields: Any) -> Json:
    """Returns a running task in the network dcos. Its app is the part of `task_id` before the dot."""
    ids = {"task_id": value(task_id), "agent_id": value(agent_id(node - 1))}
    attached = {"name": "dcos", "ip_addresses": [{"ip_address": address} for address in addresses]}
    mappings = [{"host_port": outside, "container_port": inside, "protocol": protocol} for outside, inside, protocol in ports]
    return {"name": task_id.partition(".")[0], **ids, "framework_id": value(FRAMEWORK_ID), "state": "TASK_RUNNING", "resources": [],
            "container": {"type": "MESOS", "network_infos": [{"name": "dcos", "labels": {"labels": labels(network_labels)}, "port_mappings": mappings}]},
            "statuses": [{**ids, "state": "TASK_RUNNING", "timestamp": 1.0, "container_status": {"network_infos": [attached]}}], **fields}


class Task(Container):
    """A container with policy labels."""

    def __init__(self, node: Node, task_id: str, network_labels: dict[str, str]) -> None:
        super().__init__(node)
        self.task_id, self.labels = task_id, network_labels
        self.plugin = Plugin(PLUGIN, {"name": "dcos", "type": "muster-cni", "folder": str(node.node_file_path.parent)}, network_labels)
        self.sockets: list[socket.socket] = []
        self.add_seconds = 0.0
        self.ports: Ports = ()

    def call(self, command: str, ports: Ports = ()) -> Json:
        with self.node.entered():
            result = self.plugin.call(command, self, ports)
        if "ip4" in result.output:
            self.address, self.address6 = (result.output.get(key, {}).get("ip", "").split("/")[0] for key in ("ip4", "ip6"))
            self.gateway, self.link, self.add_seconds = result.output["ip4"]["gateway"], host_link(self.address), result.seconds
        return result.output

    def addresses(self) -> list[str]:
        return [address for address in (self.address, self.address6) if address]

    def serve(self, *ports: int) -> None:
        """Listens on TCP ports in both families. The kernel completes the first few thousand handshakes without accept()."""
        with self.entered():
            self.sockets += [socket.create_server(("", number), family=socket.AF_INET6, dualstack_ipv6=True, backlog=4096) for number in ports]

    def serve_udp(self, number: int) -> socket.socket:
        """Returns a socket that receives in both families."""
        self.sockets.append(self.open_socket(socket.SOCK_DGRAM, socket.AF_INET6))
        self.sockets[-1].bind(("", number))
        return self.sockets[-1]

    def remove(self) -> None:
        for one in self.sockets:
            one.close()
        super().remove()


class PolicyOverlay(Overlay):
    """A context manager. `config` comes from policy_config(), and `lb` has the keys of every node's [lb] section."""

    def __init__(self, nodes: int, config: str = policy_config(), lb: str = "enabled = false") -> None:
        super().__init__(nodes, config, start=False)
        self.lb = lb
        self._task_numbers = itertools.count()
        self._running: list[Task] = []

    def __enter__(self) -> "PolicyOverlay":
        super().__enter__()
        try:
            self.switch.ip(f"address add {MASTER}/24 dev br0")
            with self.switch.entered():
                self.master = TaskMaster([node.address for node in self.nodes])
            self._cleanup.callback(self.master.close)
            for node in self.nodes:
                node.sysctl("net.ipv6.conf.all.forwarding", 1)
                node.sysctl("net.ipv6.icmp.ratelimit", 0)
                node.configure(self.config, self.lb)
            self.start()
            self.wait_for_convergence()
            wait_until(lambda: all(node.get("/v1/status").get("ready") for node in self.nodes), "all nodes are ready")
        except BaseException as error:
            self.__exit__(type(error), error, error.__traceback__)
            raise
        return self

    def reconfigure(self, node: Node, config: str) -> None:
        node.configure(config, self.lb)
        node.reload()

    def restart(self, node: Node, muster: object = MUSTER) -> None:
        node.restart(muster=muster)
        wait_until(lambda: node.get("/v1/status").get("ready"), f"node {node.number} is ready")

    def prepare(self, node: Node, app: str, network_labels: dict[str, str]) -> Task:
        """Returns a container that is not attached yet."""
        return self._own(Task(node, f"{app}.{next(self._task_numbers)}", network_labels))

    def attach(self, node: Node, app: str, group: str = "", allow: str = "", ports: Ports = ()) -> Task:
        """Attaches a container that listens on port 80, without reporting it to the master."""
        task = self.prepare(node, app, policy_labels(group, allow))
        task.serve(80)
        task.ports = ports
        output = task.call("ADD", ports)
        assert task.address, f"ADD failed: {output}"
        self._running.append(task)
        return task

    def announce(self, task: Task, vip: str = "", **fields: Any) -> None:
        """Reports the container as a running task. `vip` is a label for port 80."""
        if vip:
            fields["discovery"] = {"visibility": "FRAMEWORK", "ports": {"ports": [port(80, vip)]}}
        self.master.start_task(task_document(task.task_id, task.node.number, task.addresses(), task.labels, task.ports, **fields))

    def launch(self, node: Node, app: str, group: str = "", allow: str = "", ports: Ports = (), vip: str = "") -> Task:
        task = self.attach(node, app, group, allow, ports)
        self.announce(task, vip)
        return task

    def end(self, task: Task) -> None:
        task.call("DEL")
        task.remove()
        self._running.remove(task)
        with contextlib.suppress(KeyError):  # it was never announced, or has already ended
            self.master.end_task(task.task_id)

    def wait_until_known(self, *tasks: Task) -> None:
        """Waits until the kernel of every node that has policy rules knows these containers."""
        __tracebackhide__ = True
        for node in self.nodes:
            def knows_all(node: Node = node) -> bool:
                known = node.run("nft", "list", "set", "ip", "muster_policy", "known").stdout.replace(",", " ").split()
                return all(task.address in known for task in tasks)

            if node.process and '"policy_mode"' in node.node_file_path.read_text():
                wait_until(knows_all, f"node {node.number} knows the containers")

    @contextlib.contextmanager
    def temporary_tasks(self) -> Iterator[None]:
        """Ends the containers that were attached within the context."""
        before = list(self._running)
        try:
            yield
        finally:
            for task in [task for task in self._running if task not in before]:
                self.end(task)
