"""Runs a CNI plugin as the Mesos agent does, on a node without a daemon."""

import contextlib
import json
import os
import pathlib
import select
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from .logs import watch_log
from .namespaces import FLAGS, libc_call, private_namespaces, restoring_namespaces
from .netns import Namespace, address_family
from .programs import program, sh
from .skips import require_ipv6, require_namespaces, require_programs
from .waiting import LIMIT, wait_until

MS_BIND, MS_REC, MNT_DETACH = 4096, 16384, 2  # linux/mount.h

PLUGIN = program("muster-cni")
NETWORK: dict[str, Any] = {"name": "dcos", "cluster": "9.0.0.0/8", "subnets": ["9.0.5.0/24"], "mtu": 1450}
DUAL_STACK = {**NETWORK, "cluster6": "fd01:b::/64", "subnet6": "fd01:b:0:0:5::/80"}

Json = dict[str, Any]
Ports = Iterable[tuple[int, int, str]]  # host port, container port, protocol


def host_link(address: str) -> str:
    """Returns the name of the node's interface to the container with this IPv4 address."""
    return "mu" + socket.inet_aton(address).hex()


@contextlib.contextmanager
def node_namespaces() -> Iterator[None]:
    """Enters private namespaces that forward packets and have their own interfaces in /sys."""
    with private_namespaces():
        cgroups = os.open("/sys/fs/cgroup", os.O_RDONLY | os.O_DIRECTORY)
        libc_call("mount", b"sysfs", b"/sys", b"sysfs", 0, None)
        libc_call("mount", f"/proc/self/fd/{cgroups}".encode(), b"/sys/fs/cgroup", None, MS_BIND | MS_REC, None)
        os.close(cgroups)
        for setting in ("net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding"):
            Namespace().sysctl(setting, 1)
        yield


class Container(Namespace):
    """An empty network namespace that is bound to a file, as Mesos creates it."""

    def __init__(self, directory: pathlib.Path, container_id: str) -> None:
        super().__init__(str(directory / container_id))
        self.id = container_id
        pathlib.Path(self.path).touch()
        with restoring_namespaces("net"):
            libc_call("unshare", FLAGS["net"])
            libc_call("mount", b"/proc/thread-self/ns/net", self.path.encode(), None, MS_BIND, None)

    def remove(self) -> None:
        """Ends the container without a DEL. The kernel removes its interfaces later."""
        with contextlib.suppress(OSError):
            libc_call("umount2", self.path.encode(), MNT_DETACH)
        with contextlib.suppress(OSError):
            os.unlink(self.path)


class Result(NamedTuple):
    status: int
    output: Json
    seconds: float


class Plugin:
    """A plugin with the configuration of one network. It gets only the environment and the `args` that Mesos passes."""

    def __init__(self, program: object, config: Json, labels: dict[str, str] | None = None) -> None:
        self.program, self.config, self.labels = str(program), config, {"group": "shop"} if labels is None else labels

    def with_config(self, **changes: Any) -> "Plugin":
        return Plugin(self.program, {**self.config, **changes}, self.labels)

    def environment(self, command: str, container: Any, interface: str = "eth0", sandbox: str | None = None) -> dict[str, str]:
        """`sandbox` replaces the path of the container's namespace; an empty string omits it."""
        path = container.path if sandbox is None else sandbox
        return {"CNI_COMMAND": command, "CNI_CONTAINERID": container.id, "CNI_IFNAME": interface,
                "CNI_PATH": str(pathlib.Path(self.program).parent), "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
                **({"CNI_NETNS": path} if path else {})}

    def input(self, ports: Ports = ()) -> str:
        info = {"name": self.config["name"], "labels": {"labels": [{"key": key, "value": value} for key, value in self.labels.items()]}}
        if ports:
            info["port_mappings"] = [{"host_port": host_port, "container_port": container_port, "protocol": protocol}
                                     for host_port, container_port, protocol in ports]
        return json.dumps({**self.config, "args": {"org.apache.mesos": {"network_info": info}}})

    def start(self, command: str, container: Any, ports: Ports = (), **options: Any) -> subprocess.Popen[str]:
        process: Any = subprocess.Popen([self.program], env=self.environment(command, container, **options), text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        with contextlib.suppress(BrokenPipeError):
            process.stdin.write(self.input(ports))
            process.stdin.close()
        process.stdin = None  # otherwise communicate() flushes the closed pipe
        return process

    def call(self, command: str, container: Any, ports: Ports = (), **options: Any) -> Result:
        start = time.perf_counter()
        process = self.start(command, container, ports, **options)
        output, errors = process.communicate(timeout=LIMIT)
        seconds = time.perf_counter() - start
        return Result(process.returncode, json.loads(output) if output.strip() else {"stderr": errors}, seconds)

    def succeed(self, command: str, container: Any, ports: Ports = (), **options: Any) -> Json:
        """Asserts that the command succeeds, and returns its output."""
        result = self.call(command, container, ports, **options)
        assert result.status == 0, f"{command} failed: {result.output}"
        return result.output

    def add(self, container: Any, ports: Ports = (), **options: Any) -> str:
        """Attaches a container and returns its IPv4 address."""
        return self.succeed("ADD", container, ports, **options)["ip4"]["ip"].split("/")[0]


class Node(Namespace):
    """A context manager for the directory that a daemon shares with the plugin. The node is the caller's namespace."""

    def __init__(self, program: object = PLUGIN, **network: Any) -> None:
        super().__init__()
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="muster-cni."))
        self.sandboxes = self.directory / "sandboxes"
        self.sandboxes.mkdir()
        self.plugin = Plugin(program, {"name": "dcos", "type": "muster-cni", "folder": str(self.directory)})
        self.containers: list[Container] = []
        self.set_networks({**NETWORK, **network})

    def __enter__(self) -> "Node":
        return self

    def __exit__(self, *_: object) -> None:
        for container in self.containers:
            container.remove()
        shutil.rmtree(self.directory, ignore_errors=True)

    def set_networks(self, *networks: Json) -> None:
        """Replaces node.json atomically, as the daemon does."""
        (self.directory / "node.json.new").write_text(json.dumps({"version": 1, "networks": networks}))
        (self.directory / "node.json.new").rename(self.directory / "node.json")

    def container(self, container_id: str = "") -> Container:
        """Returns a new container that is not attached yet."""
        container = Container(self.sandboxes, container_id or f"c-{len(self.containers)}")
        self.containers.append(container)
        return container

    def wait_for_no_links(self) -> None:
        wait_until(lambda: not any(name.startswith("mu") for name in os.listdir("/sys/class/net")),
                   "the containers' interfaces are gone", detail=lambda: os.listdir("/sys/class/net"), interval=0.02)

    def assert_clean(self) -> None:
        """Asserts that no container has left an interface, a file or a host port."""
        self.wait_for_no_links()
        assert not os.listdir(self.directory / "containers")
        for entry in json.loads(sh("nft -j list ruleset"))["nftables"]:
            elements = entry.get("map") or entry.get("set") or {}
            assert elements.get("table") != "muster_net" or not elements.get("elem"), elements


@contextlib.contextmanager
def private_node(**network: Any) -> Iterator[Node]:
    """Yields a node in private namespaces, and shows its routes and rules after a failure."""
    require_namespaces()
    require_ipv6()
    require_programs("ip", "nft", "nsenter")
    with node_namespaces(), Node(**network) as node, watch_log("rules and routes", lambda: sh("nft list ruleset; ip route; ip -6 route")):
        yield node


class Connection(NamedTuple):
    """A TCP connection as the server sees it."""

    source: str
    segment_size: int


def connect(client: Namespace, address: str, port: int, server: Namespace, source: str = "", timeout: float = 30) -> Connection | None:
    """Connects to an address that should lead to port 80 of `server`.

    Returns None if the connection is refused or arrives elsewhere. Raises TimeoutError if its packets are dropped.
    """
    family = address_family(address)
    with server.listen(80, family) as listener, client.open_socket(family=family, timeout=timeout) as caller:
        if source:
            caller.bind((source, 0))
        try:
            caller.connect((address, port))
        except ConnectionRefusedError:
            return None
        if not select.select([listener], [], [], timeout)[0]:
            return None
        accepted, peer = listener.accept()
        with accepted:
            accepted.sendall(b"!")
            assert caller.recv(1) == b"!"
            return Connection(peer[0], accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG))
