"""An overlay network without Mesos: nodes in network namespaces on one switch, each with a daemon, and their containers.

Node N has the address 10.71.0.N. With the default configuration, its subnet is 9.0.N.0/24.
"""

import contextlib
import json
import pathlib
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from typing import Any, TypeVar

from . import mesos
from .api import Api
from .cni import PLUGIN, Json, Plugin, host_link
from .logs import watch_log
from .netns import NamedNamespace, address_family
from .programs import MUSTER
from .skips import require_namespaces, require_programs
from .text import mentions
from .waiting import LIMIT, wait_until

UPSTREAM = "10.71.0.250"  # the nodes' DNS upstream; a test can add this address to the switch
TUNNEL_PORT = 64000
DISCARD_PORT = 9  # closed everywhere, so the kernel responds to a probe
IP_MTU_DISCOVER, IP_PMTUDISC_PROBE = 10, 3  # linux/in.h
IP_AND_UDP_HEADER_BYTES = 28

# muster-cni gives the node's end of each link this address. The daemon would replace any other, and so outdate the container's ARP entry.
NODE_MAC = "02:6d:75:73:74:72"


def network_config(subnet: str = "9.0.0.0/8", name: str = "dcos") -> str:
    """Returns a configuration section. Append further keys to it."""
    return f'[network.{name}]\nsubnet = "{subnet}"\n'


NETWORK_CONFIG = network_config()


def dns_query(name: str) -> bytes:
    """Returns a query for the IPv4 addresses of a name."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return bytes.fromhex("000701000001000000000000") + labels + b"\0\0\1\0\1"


class Host(NamedNamespace):
    """A namespace that sends probes and responds to them."""

    def __init__(self) -> None:
        super().__init__()
        self.sysctl("net.ipv4.icmp_ratemask", 0)  # a rate limit would drop the responses to consecutive probes

    def reaches(self, address: str, port: int = DISCARD_PORT) -> bool:
        """Returns true if a TCP connection is accepted or refused within a second."""
        with self.open_socket(family=address_family(address), timeout=1) as client:
            try:
                client.connect((address, port))
            except OSError as error:
                return isinstance(error, ConnectionRefusedError)
        return True

    def delivers(self, address: str, size: int = 100) -> bool:
        """Returns true if a UDP packet of this total size arrives unfragmented, regardless of the route's MTU."""
        with self.open_socket(socket.SOCK_DGRAM, timeout=0.3) as probe:
            probe.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE)
            for _ in range(3):
                try:
                    probe.connect((address, DISCARD_PORT))
                    probe.send(bytes(size - IP_AND_UDP_HEADER_BYTES))
                    probe.recv(1)
                except OSError as error:
                    if isinstance(error, ConnectionRefusedError):
                        return True
        return False

    def ruleset(self) -> str:
        """Returns the nftables ruleset without its counters."""
        return self.sh("nft --stateless list ruleset")


class Node(Host):
    """A node and its daemon. `directory` contains the configuration, the log and the state."""

    def __init__(self, switch: Host, directory: pathlib.Path, number: int, config: str) -> None:
        super().__init__()
        self.number, self.address, self.directory = number, f"10.71.0.{number}", directory
        self.config_path, self.log_path, self.node_file_path = directory / "muster.toml", directory / "log", directory / "network/node.json"
        self.process: Any = None
        directory.mkdir()
        self.ip(f"link add eth0 up type veth peer name port{number} netns {switch.name}", "link set lo up",
                f"address add {self.address}/24 dev eth0")
        switch.ip(f"link set port{number} master br0 up")
        self.sysctl("net.ipv4.ip_forward", 1)
        self.configure(config)

    def configure(self, config: str, lb: str = "enabled = false", upstreams: str = f'"{UPSTREAM}"') -> None:
        """Writes the configuration file: the common settings, the keys of [lb], and the sections in `config`."""
        self.config_path.write_text(f"""
state.directory = "{self.directory}"
control.socket = ""
dns.listen = "127.0.0.1"
dns.upstreams = {upstreams}
node.address = "{self.address}"
[lb]
{lb}
[gossip]
join = ["10.71.0.1", "10.71.0.2"]
insecure = true
{config}
""")

    def start(self, muster: object = MUSTER) -> None:
        """Starts the daemon without waiting for it."""
        with self.log_path.open("ab") as log:
            self.process = subprocess.Popen(self.command(muster, "agent", "--config", self.config_path),
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def reload(self, config: str | None = None) -> None:
        if config is not None:
            self.configure(config)
        self.process.send_signal(signal.SIGHUP)

    def stop(self) -> None:
        """Stops the daemon if it runs. Raises an error if it has crashed or ignores SIGTERM."""
        if self.process:
            self.process.terminate()
            try:
                status = self.process.wait(30)
                assert -status not in (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE), f"the daemon crashed: {status}"
            finally:
                self.kill()

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait(LIMIT)
            self.process = None

    def restart(self, config: str | None = None, muster: object = MUSTER) -> None:
        self.stop()
        if config is not None:
            self.configure(config)
        self.start(muster)

    def muster(self, command: str) -> subprocess.CompletedProcess[str]:
        """Runs a command of the client against this node."""
        return self.run(MUSTER, command, *(["--config", self.config_path] if command in ("check", "cleanup") else []))

    def log(self) -> str:
        return self.log_path.read_text(errors="replace")

    @property
    def api(self) -> Api:
        return Api.direct(name=f"the daemon of node {self.number}", enter=self.entered)

    def get(self, path: str = "/v1/networks") -> Any:
        return self.api.get(path)

    def works(self) -> bool:
        return bool(self.get().get("works"))

    def members(self, network: str = "dcos") -> dict[str, Json]:
        """Returns this node's view of the network's nodes, by address."""
        return {node["address"]: node for one in self.get().get("networks", []) if one["name"] == network for node in one["nodes"]}

    def subnets(self, network: str = "dcos") -> dict[str, list[str]]:
        """Returns this node's view of the allocated subnets, by node address."""
        return {address: node["subnets"] for address, node in self.members(network).items() if node["subnets"]}

    def node_file(self) -> Json:
        """Returns the first network in node.json, or {}."""
        try:
            return json.loads(self.node_file_path.read_text())["networks"][0]
        except (OSError, ValueError, IndexError):
            return {}

    def wait_for_subnet(self, prefix: str = "9.0.") -> None:
        """Waits until containers can be attached to a subnet that starts with `prefix`."""
        __tracebackhide__ = True
        wait_until(lambda: (self.node_file().get("subnets") or [""])[0].startswith(prefix) and self.works(),
                   f"node {self.number} has a subnet in {prefix}")

    def wait_for_problem(self, *identifiers: object) -> str:
        """Waits for a network problem that mentions all identifiers, and returns its text."""
        __tracebackhide__ = True
        return wait_until(lambda: next((text for text in self.get().get("problems", []) if mentions(text, *identifiers)), ""),
                          f"node {self.number} reports a problem with {identifiers}")

    def wait_for_no_problems(self) -> None:
        __tracebackhide__ = True
        wait_until(lambda: self.get().get("problems") == [], f"node {self.number} has no network problems")


class Container(Host):
    """A container of a node. `link` is the node's interface to it. Overlay has methods that create attached containers."""

    def __init__(self, node: Node) -> None:
        super().__init__()
        self.node, self.id = node, self.name
        self.address = self.address6 = self.gateway = self.link = ""

    def call_plugin(self, command: str, host_port: int | None = None, plugin: object = PLUGIN) -> Json:
        """Runs muster-cni as the Mesos agent does, and returns its result or error. `host_port` maps to port 80."""
        config = {"name": "dcos", "type": "muster-cni", "folder": str(self.node.node_file_path.parent)}
        with self.node.entered():
            output = Plugin(plugin, config).call(command, self, [(host_port, 80, "tcp")] if host_port else []).output
        if "ip4" in output:
            self.address, self.address6 = (output.get(key, {}).get("ip", "").split("/")[0] for key in ("ip4", "ip6"))
            self.gateway, self.link = output["ip4"]["gateway"], host_link(self.address)
        return output

    def attach_by_hand(self, address: str) -> None:
        """Creates the interfaces and routes that muster-cni would, but no file and no packet rules."""
        self.address, self.gateway, self.link = address, address.rsplit(".", 1)[0] + ".1", host_link(address)
        mtu = json.loads(self.node.sh("ip -json link show muster0"))[0]["mtu"]
        self.node.ip(f"link add {self.link} address {NODE_MAC} mtu {mtu} type veth peer name eth0 mtu {mtu} netns {self.name}",
                     f"address add {self.gateway}/32 dev {self.link}", f"link set {self.link} up",
                     f"route add {address}/32 dev {self.link} src {self.gateway}")
        self.ip("link set lo up", f"address add {address}/32 dev eth0", "link set eth0 up", f"route add {self.gateway} dev eth0",
                f"route add default via {self.gateway}")

    def query(self, name: str, timeout: float = 1) -> bytes | None:
        """Sends a DNS query to the node over UDP, and returns the response."""
        with self.open_socket(socket.SOCK_DGRAM, timeout=timeout) as client, contextlib.suppress(OSError):
            client.connect((self.gateway, 53))
            client.send(dns_query(name))
            return client.recv(512)
        return None

    def has_dns(self) -> bool:
        return self.query("leader.mesos") is not None

    def exit(self) -> None:
        """Ends the container without a DEL, and deletes its interface.

        The kernel would delete it too, but asynchronously and without a time limit.
        """
        self.node.ip(f"link del {self.link}")
        self.remove()


HostType = TypeVar("HostType", bound=Host)


class Overlay:
    """A context manager that creates the switch and the nodes, shows their logs after a failure, and removes everything.

    The switch's namespace has the bridge br0. It can also act as a machine that is not a node.
    """

    def __init__(self, nodes: int, config: str = NETWORK_CONFIG, *, start: bool = True) -> None:
        self.config = config
        self.nodes: list[Node] = []
        self._count, self._start = nodes, start
        self._cleanup = contextlib.ExitStack()

    def __enter__(self) -> "Overlay":
        require_namespaces()
        require_programs("ip", "nft")
        with self._cleanup:
            self.directory = pathlib.Path(self._cleanup.enter_context(tempfile.TemporaryDirectory(prefix="muster-test.")))
            self.switch = self.add_host()
            self.switch.ip("link add br0 up type bridge")
            for _ in range(self._count):
                self.add_node(start=False)
            if self._start:
                self.start()
            cleanup = self._cleanup.pop_all()
        self._cleanup = cleanup
        return self

    def __exit__(self, *error: Any) -> None:
        self._cleanup.__exit__(*error)

    def _own(self, host: HostType) -> HostType:
        self._cleanup.callback(host.remove)
        return host

    def add_host(self) -> Host:
        """Returns a new namespace without interfaces."""
        return self._own(Host())

    def add_node(self, config: str | None = None, *, start: bool = True, muster: object = MUSTER) -> Node:
        number = len(self.nodes) + 1
        node = self._own(Node(self.switch, self.directory / str(number), number, self.config if config is None else config))
        self.nodes.append(node)
        self._cleanup.callback(node.stop)
        if number <= 5:  # more logs would bury the failure
            self._cleanup.enter_context(watch_log(f"networks and routes of node {number}", lambda: f"{node.get()}\n{node.ip('route')}"))
            self._cleanup.enter_context(watch_log(f"log of node {number}", node.log_path))
        if start:
            node.start(muster)
        return node

    def start(self, muster: object = MUSTER) -> None:
        """Starts the daemons that are not running."""
        for node in self.nodes:
            if not node.process:
                node.start(muster)

    def add_unattached_container(self, node: Node) -> Container:
        return self._own(Container(node))

    def add_container(self, node: Node, prefix: str = "9.0.", host_port: int | None = None, plugin: object = PLUGIN) -> Container:
        """Waits until the node has a subnet that starts with `prefix`, and attaches a container with muster-cni."""
        node.wait_for_subnet(prefix)
        container = self.add_unattached_container(node)
        output = container.call_plugin("ADD", host_port, plugin)
        assert container.address, f"ADD failed: {output}"
        return container

    def add_static_container(self, node: Node, address: str = "") -> Container:
        """Attaches a container without muster-cni, so that only the daemon creates rules. The default address is 9.0.N.5."""
        container = self.add_unattached_container(node)
        container.attach_by_hand(address or f"9.0.{node.number}.5")
        return container

    def has_converged(self, nodes: Iterable[Node] = ()) -> bool:
        """Returns true if the nodes, by default all, have the same view, a subnet each, and a working tunnel."""
        nodes = list(nodes) or self.nodes
        subnets = nodes[0].subnets()
        return len(subnets) == len(nodes) and all(node.subnets() == subnets and node.works() for node in nodes)

    def wait_for_convergence(self, nodes: Iterable[Node] = ()) -> None:
        __tracebackhide__ = True
        wait_until(lambda: self.has_converged(nodes), "the nodes agree on their subnets, and their tunnels work")


@contextlib.contextmanager
def serving_overlay(*lb_settings: str, config: str = NETWORK_CONFIG, start: bool = True) -> Iterator[Overlay]:
    """Yields one node for each text of [lb] keys. The nodes have a stub master, so `muster status --wait` can pass."""
    config += '[mesos]\nmasters = "http://127.0.0.1:5050"\n'
    with Overlay(len(lb_settings), start=False) as overlay, contextlib.ExitStack() as masters:
        for node, lb in zip(overlay.nodes, lb_settings):
            node.ip(f"route add default via {UPSTREAM}")
            node.configure(config, lb=f"namespace_folders = []\n{lb}", upstreams="[]")
            with node.entered():
                masters.enter_context(mesos.StubMaster(mesos.state([mesos.agent(one.address) for one in overlay.nodes[:1]])))
        if start:
            overlay.start()
            if "[network." in config:
                overlay.wait_for_convergence()
        yield overlay


def gate_fails(node: Node, *causes: object) -> str:
    """Waits until `muster status --wait` names the causes, and returns its errors. It must not pass in the meantime."""
    __tracebackhide__ = True

    def reasons() -> str:
        done = node.run(MUSTER, "status", "--wait", 1)
        assert done.returncode != 0, done.stdout
        return done.stderr if mentions(done.stderr, *causes) else ""

    return wait_until(reasons, f"the gate names {causes}", interval=0.1, detail=lambda: node.get("/v1/status")["waiting_for"])
