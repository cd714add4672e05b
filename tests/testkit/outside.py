"""A site for the tests of outside clients: nodes on one segment, their router, a distant router, and a client behind it.

    client 192.0.2.2 -- distant router -- router 10.71.0.254 -- nodes 10.71.0.N

The router is also the switch, and runs a stub Mesos master. Each app has the VIP APP:80, and its tasks run outside_traffic's server.
"""

import contextlib
import itertools
import json
import pathlib
import re
import signal
import subprocess
from collections.abc import Iterator
from typing import Any

from .logs import watch_log
from .mesos import Json, labels
from .outside_traffic import Clients, Servers
from .overlay import Host, Node, Overlay, network_config
from .policy import MASTER, TaskMaster, task_document
from .programs import MUSTER, SOURCE, find_program
from .routing import CLIENT, PRIVATE_PREFIX, PRIVATE_RANGE, ROUTER, VIP_RANGE, bird, documented_file, next_hops, node_bird
from .waiting import LIMIT, wait_until

CLIENTS = "192.0.2.0/24"
MASQUERADING = f'vip_range_v4 = "{VIP_RANGE}"\noutside = ["{CLIENTS}"]\n'  # keys of [lb]
DIRECT_RETURN = MASQUERADING + "direct_return = true\n"
OVERLAY_CONFIG = network_config(PRIVATE_RANGE)
# These need Site.add_ipv6(). A Mesos agent has one address, so only overlay containers are IPv6 backends.
CLIENT6, CLIENTS6, VIP_RANGE6 = "2001:db8::2", "2001:db8::/64", "fd01:c::/64"
DUAL_STACK_DIRECT_RETURN = DIRECT_RETURN.replace(f'"{CLIENTS}"', f'"{CLIENTS}", "{CLIENTS6}"')
DUAL_STACK_OVERLAY_CONFIG = OVERLAY_CONFIG + 'subnet6 = "fd01:b::/64"\n'
FLOATING_VIP_GATEWAY, FLOATING_INGRESS = "10.71.0.100", "10.71.0.101"  # as in examples/keepalived
CONTAINER_PORT, FIRST_HOST_PORT = 8080, 31000

# A packet from a local namespace carries its socket's hash, which policy 1 would use. Policy 3 computes it from these fields.
HASH_FIELDS = 0x37  # addresses, protocol and ports


class Site(Overlay):
    """A context manager. `lb` has the keys of [lb], and `config` further sections. The daemons start with start()."""

    def __init__(self, nodes: int, lb: str = MASQUERADING, config: str = "", muster: object = MUSTER) -> None:
        super().__init__(nodes, f'[mesos]\nmasters = ["http://{MASTER}:5050"]\n{config}', start=False)
        self.lb, self.muster = lb, muster
        self._has_ipv6 = False
        self._host_ports = itertools.count(FIRST_HOST_PORT)
        self._announcers: dict[Node, tuple[subprocess.Popen[Any], contextlib.ExitStack]] = {}

    def __enter__(self) -> "Site":
        super().__enter__()
        with contextlib.ExitStack() as on_failure:
            on_failure.push(super().__exit__)
            self._add_routers()
            with self.router.entered():
                self.master = TaskMaster([node.address for node in self.nodes])
            self._cleanup.callback(self.master.close)
            self.servers = self._cleanup.enter_context(Servers())
            self._cleanup.enter_context(watch_log("routes of the router", lambda: self.router.ip("route")))
            for node in self.nodes:
                node.ip(f"route add default via {ROUTER}")
                self.configure(node)
                self._cleanup.callback(self.stop_announcing, node)
            on_failure.pop_all()
        return self

    def _add_routers(self) -> None:
        self.router, self.distant_router, self.client = self.switch, self.add_host(), self.add_host()
        self.router.ip("link set lo up", "link set br0 address 02:00:00:00:00:fe", f"address add {ROUTER}/24 dev br0",
                       f"address add {MASTER}/24 dev br0", f"link add wan up type veth peer name wan netns {self.distant_router.name}",
                       "address add 198.51.100.1/24 dev wan", f"route add {CLIENTS} via 198.51.100.2")
        self.distant_router.ip("link set wan up", "address add 198.51.100.2/24 dev wan", "route add default via 198.51.100.1",
                               f"link add lan up type veth peer name eth0 netns {self.client.name}", "address add 192.0.2.1/24 dev lan")
        self.client.ip("link set eth0 up", f"address add {CLIENT}/24 dev eth0", "route add default via 192.0.2.1")
        for router in (self.router, self.distant_router):
            router.sysctl("net.ipv4.ip_forward", 1)
        try:
            self.router.sysctl("net.ipv4.fib_multipath_hash_fields", HASH_FIELDS)
            self.router.sysctl("net.ipv4.fib_multipath_hash_policy", 3)
        except OSError:  # before Linux 5.14
            self.router.sysctl("net.ipv4.fib_multipath_hash_policy", 1)

    def add_ipv6(self) -> None:
        """Gives node N the address fd71::N, and connects it with CLIENT6. Call it before start()."""
        self._has_ipv6 = True
        for host in (self.router, self.distant_router, *self.nodes):
            host.sysctl("net.ipv6.conf.all.forwarding", 1)
        self.router.ip("address add fd71::fe/64 dev br0 nodad", "address add 2001:db8:1::1/64 dev wan nodad", "route add ::/0 via 2001:db8:1::2")
        self.distant_router.ip("address add 2001:db8:1::2/64 dev wan nodad", "address add 2001:db8::1/64 dev lan nodad", "route add ::/0 via 2001:db8:1::1")
        self.client.ip(f"address add {CLIENT6}/64 dev eth0 nodad", "route add ::/0 via 2001:db8::1")
        for node in self.nodes:
            node.ip(f"address add fd71::{node.number}/64 dev eth0 nodad", "route add ::/0 via fd71::fe")

    # Daemons

    def configure(self, node: Node, lb: str | None = None, config: str = "") -> None:
        """Writes a node's configuration, with a control socket. `config` adds sections."""
        node.configure(self.config + config, self.lb if lb is None else lb)
        node.config_path.write_text(node.config_path.read_text().replace('control.socket = ""', f'control.socket = "{node.directory}/control"'))

    def start(self, muster: object = None) -> None:
        """Starts the daemons that are not running, and waits until all are ready."""
        super().start(muster or self.muster)
        for node in self.nodes:
            self.wait_until_ready(node)

    def restart(self, node: Node, muster: object = None) -> None:
        node.restart(muster=muster or self.muster)
        self.wait_until_ready(node)

    @staticmethod
    def wait_until_ready(node: Node) -> None:
        __tracebackhide__ = True
        wait_until(lambda: node.get("/v1/status")["ready"], f"node {node.number} is ready")

    def wait_until_healthy(self) -> None:
        """Waits until `muster status` succeeds on every node."""
        __tracebackhide__ = True
        for node in self.nodes:
            wait_until(lambda: node.run(self.muster, "status").returncode == 0, f"node {node.number} has no problems",  # noqa: B023
                       detail=lambda: node.run(self.muster, "status").stdout)  # noqa: B023

    def power_off(self, node: Node) -> None:
        """Disconnects a node without notice, and discards its kernel state. Its tasks keep running."""
        self.router.ip(f"link set port{node.number} down")
        node.kill()
        self.stop_announcing(node)
        node.run(self.muster, "cleanup", "--config", node.config_path, check=True)
        node.sh("conntrack -F")

    def power_on(self, node: Node) -> None:
        self.router.ip(f"link set port{node.number} up")
        node.start(self.muster)

    # Tasks

    def launch(self, node: Node, app: str, policy: str = "", network: str = "host", **fields: Any) -> str:
        """Starts a task, reports it to the master with further `fields`, and returns its ID. `network` is host, bridge or overlay."""
        host_port = next(self._host_ports)
        task_id = f"{app}.{host_port}"
        if network == "host":
            self.servers.serve(node, host_port, task_id)
            self.report_host_task(node, app, host_port, policy, **fields)
        elif network == "bridge":
            container, address = self.add_bridge_container(node, host_port)
            self.servers.serve(container, CONTAINER_PORT, task_id)
            task = task_document(task_id, node.number, [address], {}, [(host_port, CONTAINER_PORT, "tcp")], **fields)
            task["container"]["network_infos"][0]["name"] = task["statuses"][0]["container_status"]["network_infos"][0]["name"] = "mesos-bridge"
            self.report(task, host_port, policy)
        else:
            container = self.add_container(node, PRIVATE_PREFIX)
            self.servers.serve(container, CONTAINER_PORT, task_id)
            self.report(task_document(task_id, node.number, [one for one in (container.address, container.address6) if one], {}, **fields), CONTAINER_PORT, policy)
        return task_id

    def report_host_task(self, node: Node, app: str, port: int, policy: str = "", canary_percent: int | None = None, **fields: Any) -> None:
        """Reports a task on the host's network, without starting a server."""
        task = task_document(f"{app}.{port}", node.number, [node.address], {}, **fields)
        del task["container"], task["statuses"][0]["container_status"]["network_infos"][0]["name"]
        self.report(task, port, policy, canary_percent)

    def report(self, task: Json, port: int, policy: str, canary_percent: int | None = None) -> None:
        port_labels = {"VIP_0": f"/{task['name']}:80"} | ({"VIP_0_POLICY": policy} if policy else {})
        if canary_percent is not None:
            port_labels["VIP_0_CANARY_PERCENT"] = str(canary_percent)
        ports = [{"number": port, "name": "http", "protocol": "tcp", "labels": {"labels": labels(port_labels)}}]
        self.master.start_task(task | {"discovery": {"visibility": "FRAMEWORK", "name": task["name"], "ports": {"ports": ports}}})

    def add_bridge_container(self, node: Node, host_port: int) -> tuple[Host, str]:
        """Returns a container and its address. As with Docker, its bridge masquerades, and `host_port` maps to CONTAINER_PORT."""
        container, number = self.add_host(), host_port - FIRST_HOST_PORT
        bridge, gateway, address = f"bridge{number}", f"172.17.{number}.1", f"172.17.{number}.2"
        node.ip(f"link add {bridge} up type bridge", f"address add {gateway}/24 dev {bridge}",
                f"link add veth{number} master {bridge} up type veth peer name eth0 netns {container.name}")
        container.ip("link set eth0 up", f"address add {address}/24 dev eth0", f"route add default via {gateway}")
        host_port_rule = f"fib daddr type local tcp dport {host_port} dnat to {address}:{CONTAINER_PORT}"
        node.run("nft", "-f", "-", check=True, input=f"""table ip {bridge} {{
            chain prerouting {{ type nat hook prerouting priority -100; {host_port_rule}; }}
            chain output {{ type nat hook output priority -100; {host_port_rule}; }}
            chain postrouting {{ type nat hook postrouting priority 100; ip saddr {address} oifname != {bridge} masquerade; }}
        }}""")
        return container, address

    def set_drained(self, task_id: str, is_drained: bool = True) -> None:
        node = self.nodes[-1]
        node.run(self.muster, "drain" if is_drained else "undrain", task_id, "--socket", node.directory / "control", check=True)

    @staticmethod
    def vip(node: Node, app: str, is_ipv6: bool = False) -> Json:
        """Returns a node's view of an app's VIP, or {}."""
        return next((one for one in node.get("/v1/vips") if one["vip"].startswith(f"{app}.") and ("[" in one["address"]) == is_ipv6), {})

    def wait_for_backends(self, app: str, count: int) -> str:
        """Waits until every running daemon has this number of usable backends. Returns the VIP's address."""
        __tracebackhide__ = True

        def common_address() -> str:
            vips = [self.vip(node, app) for node in self.nodes if node.process]
            is_settled = all(vip and vip["address"] == vips[0]["address"] and sum(one["state"] in ("in", "standby") for one in vip["backend"]) == count
                             for vip in vips)
            return str(vips[0]["address"]).partition(":")[0] if is_settled else ""

        return wait_until(common_address, f"{app} has {count} backends", detail=lambda: json.dumps(self.nodes[0].get("/v1/vips")))

    def wait_for_mode(self, app: str, mode: str = "direct") -> None:
        """Waits until every running daemon reports this return path for new connections."""
        __tracebackhide__ = True

        def reports() -> list[Json]:
            return [self.vip(node, app).get("direct_return", {}) for node in self.nodes if node.process]

        wait_until(lambda: all(one.get("mode") == mode for one in reports()), f"{app} has the mode {mode}", detail=reports)

    @contextlib.contextmanager
    def traffic(self, address: str, port: int = 80) -> Iterator[Clients]:
        """Yields clients with 100 open connections and a stream of new ones."""
        with Clients(self.client, address, port) as clients:
            clients.open()
            clients.start_connecting()
            yield clients

    @contextlib.contextmanager
    def distant_mtu(self, mtu: int) -> Iterator[None]:
        """Lowers the MTU of the distant router's route. The client's interface keeps 1,500 bytes, and so its MSS is too large."""
        clients = [CLIENT, CLIENT6] if self._has_ipv6 else [CLIENT]
        self.distant_router.ip(*(f"route add {client} dev lan mtu lock {mtu}" for client in clients))
        try:
            yield
        finally:
            self.distant_router.ip(*(f"route del {client}" for client in clients))
            for node in self.nodes:
                node.ip("route flush cache")

    # Routes to the VIP range

    def route_through(self, *nodes: Node) -> None:
        """Sets a static route."""
        self.router.ip(f"route replace {VIP_RANGE} " + " ".join(f"nexthop via {node.address}" for node in nodes))
        if self._has_ipv6:
            self.router.ip(f"route replace {VIP_RANGE6} " + " ".join(f"nexthop via fd71::{node.number}" for node in nodes))

    def router_bird(self, hold_seconds: int = 30) -> contextlib.AbstractContextManager[object]:
        """Runs the manual's BIRD router. Shorter timers speed up the detection of a dead node, and its return."""
        timers = f"hold time {hold_seconds}; error wait time 1, 2;"
        return bird(self.router, self.directory, documented_file("router-bird.conf").replace("local as", f"{timers} local as"))

    def start_bird(self, node: Node) -> None:
        stack = contextlib.ExitStack()
        self._announcers[node] = stack.enter_context(node_bird(node, "--vips", muster=self.muster)), stack

    def start_keepalived(self, node: Node, example: str = "vips.conf") -> None:
        """Runs a file of examples/keepalived. Lower node numbers have higher priorities."""
        stack = contextlib.ExitStack()
        self._announcers[node] = stack.enter_context(keepalived(node, node.directory, example, priority=200 - node.number)), stack

    def stop_announcing(self, node: Node) -> None:
        """Stops a node's BIRD or keepalived, if it runs."""
        if node in self._announcers:
            process, stack = self._announcers.pop(node)
            with stack:
                process.send_signal(signal.SIGTERM)
                process.wait(LIMIT)

    def wait_for_entry_nodes(self, *nodes: Node) -> None:
        """Waits until the router sends the VIP range to exactly these nodes."""
        __tracebackhide__ = True
        wait_until(lambda: next_hops(self.router, VIP_RANGE) == sorted(node.address for node in nodes),
                   f"the router uses nodes {[node.number for node in nodes]}")

    def set_bgp_entry_nodes(self, *nodes: Node) -> None:
        """Runs BIRD on exactly these nodes. New ones announce before the others stop."""
        __tracebackhide__ = True
        for node in nodes:
            if node not in self._announcers:
                self.start_bird(node)
        self.wait_for_entry_nodes(*self._announcers)
        for node in set(self._announcers) - set(nodes):
            self.stop_announcing(node)
        self.wait_for_entry_nodes(*nodes)

    def owners(self, address: str) -> list[Node]:
        """Returns the nodes that have a floating address."""
        return [node for node in self.nodes if node.ip(f"address show to {address}")]


@contextlib.contextmanager
def keepalived(host: Host, directory: pathlib.Path, example: str, priority: int) -> Iterator[subprocess.Popen[Any]]:
    """Runs keepalived with an example file, in which only the network and the priority are replaced."""
    config_path, log_path = directory / "keepalived.conf", directory / "keepalived.log"
    config = (SOURCE / "examples/keepalived" / example).read_text().replace("10.0.0.", "10.71.0.")
    config_path.write_text(re.sub(r"priority \d+", f"priority {priority}", config))
    with log_path.open("ab") as log, watch_log(f"log of keepalived in {directory.name}", log_path):
        with host.background(find_program("keepalived"), "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", config_path,
                             "--pid", directory / "keepalived.pid", "--vrrp_pid", directory / "vrrp.pid", stdout=log, stderr=log) as process:
            yield process


@contextlib.contextmanager
def filter_rules(host: Host, hook: str, rules: str, declarations: str = "") -> Iterator[None]:
    """Adds nftables rules for both address families."""
    host.run("nft", "-f", "-", check=True, input=f"table inet test {{ {declarations}\n chain rules {{ type filter hook {hook} priority 0\n{rules}\n}}\n}}")
    try:
        yield
    finally:
        host.sh("nft delete table inet test")
