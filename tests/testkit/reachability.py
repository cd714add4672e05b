"""Two nodes with every kind of container, and a concurrent probe of all paths between them."""

import collections
import concurrent.futures
import contextlib
import json
import pathlib
import resource
import selectors
import socket
import time
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from . import mesos
from .cni import Plugin
from .docker import PORT, SETTINGS, Engine, Responder, engine_path
from .netns import Namespace
from .overlay import UPSTREAM, Node, Overlay, network_config
from .waiting import wait_until

PROTOCOLS = ("tcp", "udp")
DOCKER_NETWORKS = {"bridge": "bridge", "second": "second", "internal": "internal", "overlay": "dcos"}  # by kind of member
OVERLAY_KINDS = ("overlay", "mesos")
CONFIG = f'[mesos]\nmasters = ["http://{UPSTREAM}:5050"]\nmode = "poll"\npoll_interval = "1s"\n{network_config()}docker = true\n'


class DockerSetup(NamedTuple):
    suite: str
    icc: bool
    proxy: bool


class Member(NamedTuple):
    """A caller and target. It responds with its name."""
    name: str
    kind: str  # host, outside, mesos, or a key of DOCKER_NETWORKS
    node: int  # 0 for the outside host
    namespace: Namespace
    address: str
    host_port: int = 0


class Path(NamedTuple):
    caller: Member
    target: Member
    by: str  # address, port or VIP
    protocol: str
    destination: tuple[str, int]

    def __str__(self) -> str:
        return f"{self.caller.name} to {self.target.name} by {self.by}/{self.protocol}"


def probe(paths: Iterable[Path], timeout: float = 1.5) -> set[Path]:
    """Returns the paths on which the target responds. It waits until nothing has arrived for `timeout` seconds."""
    by_caller = collections.defaultdict(list)
    for path in paths:
        by_caller[path.caller].append(path)
    responded = set()
    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        for caller, own in by_caller.items():
            with caller.namespace.entered():
                for path in own:
                    kind = socket.SOCK_DGRAM if path.protocol == "udp" else socket.SOCK_STREAM
                    client = stack.enter_context(socket.socket(type=kind | socket.SOCK_NONBLOCK))
                    selector.register(client, selectors.EVENT_READ, (client, path))
                    with contextlib.suppress(OSError):  # TCP's connect() raises an error while it is in progress
                        client.connect(path.destination)
                        client.send(b"?")
            time.sleep(0.005)  # lets the servers' threads empty their queues
        while selector.get_map() and (events := selector.select(timeout)):
            for client, path in (key.data for key, _ in events):
                selector.unregister(client)
                with contextlib.suppress(OSError):
                    if client.recv(64).decode() == path.target.name:
                        responded.add(path)
    return responded


class Site:
    """Each node has two containers of each kind, of which one publishes its port. The switch is the outside host."""

    def __init__(self, overlay: Overlay, setups: Iterable[DockerSetup], cleanup: contextlib.ExitStack) -> None:
        self.overlay, self._cleanup = overlay, cleanup
        self.setups = dict(enumerate(setups, 1))
        self.engines = [cleanup.enter_context(Engine(node, self.setups[node.number].suite)) for node in overlay.nodes]
        self.members: list[Member] = []

    def vips(self) -> dict[Member, str]:
        return {one: f"11.9.0.{number}" for number, one in enumerate(self.members, 1) if one.host_port or one.kind in OVERLAY_KINDS}

    def state(self) -> Any:
        agents = [mesos.agent(node.address, node.number) for node in self.overlay.nodes]
        return mesos.state(agents, [task_of(*entry) for entry in self.vips().items()], master=f"{UPSTREAM}:5050")

    def paths(self) -> set[Path]:
        targets = [(one, "address", (one.address, PORT)) for one in self.members]
        targets += [(one, "port", (f"10.71.0.{one.node}", one.host_port)) for one in self.members if one.host_port]
        targets += [(one, "VIP", (vip, 80)) for one, vip in self.vips().items()]
        return {Path(caller, target, by, protocol, destination) for caller in self.members for target, by, destination in targets
                for protocol in PROTOCOLS if (caller, by) != (target, "address")}

    def run_daemons(self, programs: pathlib.Path) -> None:
        for node in self.overlay.nodes:
            node.configure(CONFIG + "[docker]\nenabled = true\n", 'driver = "nft"\nnamespace_folders = []')
            node.restart(muster=programs / "muster")
        self.overlay.wait_for_convergence()
        self.wait_for_vips()
        if self.members:
            wait_until(lambda: all("muster:" in engine.run("iptables", "-S").stdout for engine in self.engines),
                       "the daemons have updated Docker's chains")

    def wait_for_vips(self) -> None:
        for node in self.overlay.nodes:
            wait_until(lambda: sum(bool(vip["backend"]) for vip in node.get("/v1/vips")) == len(PROTOCOLS) * len(self.vips()),
                       f"node {node.number} has all VIPs", interval=0.25)

    def set_forward_policy(self, policy: str) -> None:
        """Docker sets DROP if it has to enable forwarding itself."""
        for engine in self.engines:
            engine.run("iptables", "-P", "FORWARD", policy, check=True)

    def populate(self, programs: pathlib.Path) -> None:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            members: list[Member] = sum(pool.map(lambda engine: self._start_docker(engine, programs), self.engines), [])
        others = [Member("outside", "outside", 0, self.overlay.switch, UPSTREAM)]
        for node in self.overlay.nodes:
            others += [Member(f"host{node.number}", "host", node.number, node, node.address, PORT),
                       self._attach(node, programs, 0), self._attach(node, programs, 31100)]
        for one in others:
            self._cleanup.callback(Responder(one.namespace, one.name).close)
        self.members = members + others
        self.wait_for_vips()

    def _start_docker(self, engine: Engine, programs: pathlib.Path) -> list[Member]:
        node, setup = engine.node, self.setups[engine.node.number]
        prefix = f"172.2{node.number}"
        engine.file(SETTINGS).write_text(json.dumps({"icc": setup.icc, "userland-proxy": setup.proxy, "bip": f"{prefix}.0.1/24"}))
        engine.start()
        engine.wait_until_ready()
        engine.import_image()
        icc = f"--opt=com.docker.network.bridge.enable_icc={json.dumps(setup.icc)}"
        engine.docker("network", "create", icc, f"--subnet={prefix}.1.0/24", "second")
        engine.docker("network", "create", icc, f"--subnet={prefix}.2.0/24", "--internal", "internal")
        engine.run(programs / "muster", "docker", "sync", "--config", node.config_path, check=True)
        self.overlay.switch.ip(*(f"route add {subnet} via {node.address}" for subnet in (f"{prefix}.0.0/16", f"9.0.{node.number}.0/24")))
        members = []
        for published, (kind, network) in enumerate(DOCKER_NETWORKS.items(), 31000):
            for host_port in (0, published):
                container = engine.launch(member_name(kind, node, host_port), network, host_port)
                members.append(Member(container.name, kind, node.number, container, container.address, host_port))
        return members

    def _attach(self, node: Node, programs: pathlib.Path, host_port: int) -> Member:
        container = self.overlay.add_unattached_container(node)
        plugin = Plugin(programs / "muster-cni", {"name": "dcos", "type": "muster-cni", "folder": str(node.node_file_path.parent)})
        with node.entered():
            output = plugin.call("ADD", container, [(host_port, PORT, protocol) for protocol in PROTOCOLS if host_port]).output
        return Member(member_name("mesos", node, host_port), "mesos", node.number, container, output["ip4"]["ip"].partition("/")[0], host_port)


def member_name(kind: str, node: Node, host_port: int) -> str:
    return f"{kind}{node.number}" + ("-published" if host_port else "")


def task_of(member: Member, vip: str) -> Any:
    ports = [mesos.port(member.host_port or PORT, f"{vip}:80", name=one, protocol=one) for one in PROTOCOLS]
    mappings = [{"host_port": member.host_port, "container_port": PORT, "protocol": one} for one in PROTOCOLS if member.host_port]
    fields: dict[str, Any] = {} if member.host_port else {"resources": {}}
    if member.kind == "mesos":
        fields["container"] = {"type": "MESOS", "network_infos": [{"name": "dcos", "port_mappings": mappings}]}
    elif member.kind == "bridge":
        fields["container"] = {"type": "DOCKER", "docker": {"network": "BRIDGE", "port_mappings": mappings}}
    elif member.kind != "host":
        fields["container"] = {"type": "DOCKER", "docker": {"network": "USER", "port_mappings": mappings},
                               "network_infos": [{"name": DOCKER_NETWORKS[member.kind]}]}
    return mesos.task(f"{member.name}.1", ports, member.address, member.node, **fields)


@contextlib.contextmanager
def reachability_site(setups: list[DockerSetup], programs: pathlib.Path) -> Iterator[Site]:
    """`setups` has one entry for each node. `programs` is the directory of muster and muster-cni."""
    for setup in setups:
        engine_path(setup.suite)  # skips before anything starts
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))  # each path needs a socket
    with Overlay(len(setups), CONFIG, start=False) as overlay, contextlib.ExitStack() as cleanup:
        site = Site(overlay, setups, cleanup)
        overlay.switch.ip(f"address add {UPSTREAM}/24 dev br0")
        overlay.switch.sysctl("net.ipv4.ip_forward", 0)
        with overlay.switch.entered():
            cleanup.enter_context(mesos.StubMaster(site.state, (UPSTREAM, 5050)))
        for node in overlay.nodes:
            node.ip(f"route add default via {UPSTREAM}")
        site.run_daemons(programs)
        site.populate(programs)
        yield site
