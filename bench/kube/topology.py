"""The network of the comparison with kube-proxy: several nodes, each with a container, and one namespace with all backends.

    container --- node --- backends and API server

Both proxies serve the same VIPs with the same backends. The backends' namespace has no rules, and no route to any other network.
"""
import contextlib
import dataclasses
import resource
import socket

from testkit.netns import NamedNamespace

VIP_RANGE, VIP_PORT = "11.0.0.0/16", 80
API_ADDRESS = "10.99.0.100"
BACKEND_HOSTS = [f"10.99.0.{number}" for number in range(1, 5)]
SPARE_HOST = "10.99.0.5"  # has the backend that a change adds
FIRST_BACKEND_PORT = 10_000
CONNECT_SECONDS = 0.005  # the handshake completes within connect(), unless a rule drops the SYN


def vip_of(service: int) -> tuple[str, int]:
    return f"11.0.{1 + service // 250}.{1 + service % 250}", VIP_PORT


def backend_port(service: int) -> int:
    return FIRST_BACKEND_PORT + service


@dataclasses.dataclass
class Node:
    name: str
    address: str
    container_address: str
    host: NamedNamespace
    container: NamedNamespace


class Topology:
    def __init__(self, cleanup: contextlib.ExitStack, services: int) -> None:
        self.cleanup, self.services = cleanup, services
        self.nodes: list[Node] = []
        self.backends = self.create_namespace()
        # A connection that no rule has translated arrives here, and is refused immediately.
        self.backends.ip(*(f"address add {address}/32 dev lo" for address in (*BACKEND_HOSTS, SPARE_HOST, API_ADDRESS)),
                         f"route add local {VIP_RANGE} dev lo")
        self.backends.sysctl("net.ipv4.tcp_max_tw_buckets", 0)  # sockets in TIME_WAIT would slow later connections
        hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
        self.listeners = [cleanup.enter_context(self.backends.listen(backend_port(service))) for service in range(services)]

    def create_namespace(self) -> NamedNamespace:
        namespace = NamedNamespace()
        self.cleanup.callback(namespace.remove)
        namespace.ip("link set lo up")
        return namespace

    def add_node(self, conntrack_events: bool) -> Node:
        number = len(self.nodes) + 1
        name, uplink, inner = f"node{number}", f"10.{number}.0", f"10.{number}.1"
        node = Node(name, f"{uplink}.2", f"{inner}.2", self.create_namespace(), self.create_namespace())
        node.host.ip(f"link add uplink type veth peer name {name} netns {self.backends.name}",
                     f"link add container type veth peer name eth0 netns {node.container.name}",
                     f"address add {node.address}/24 dev uplink", f"address add {inner}.1/24 dev container",
                     "link set uplink up", "link set container up", f"route add default via {uplink}.1")
        node.container.ip(f"address add {node.container_address}/24 dev eth0", "link set eth0 up", f"route add default via {inner}.1")
        self.backends.ip(f"address add {uplink}.1/24 dev {name}", f"link set {name} up", f"route add {inner}.0/24 via {node.address}")
        node.host.sysctl("net.ipv4.ip_forward", 1)
        if not conntrack_events:
            node.host.sysctl("net.netfilter.nf_conntrack_events", 0)
        self.nodes.append(node)
        return node

    def backend_reached(self, service: int) -> str | None:
        """Connects to the service from the caller's namespace. Returns the backend's address, or None if the connection fails."""
        with socket.socket() as client:
            client.settimeout(CONNECT_SECONDS)
            if client.connect_ex(vip_of(service)) != 0:
                return None
            while True:
                server, source = self.listeners[service].accept()
                with server:
                    if source[1] == client.getsockname()[1]:  # otherwise, it is an earlier connection
                        return str(server.getsockname()[0])
