"""Direct routes and BGP on a testkit overlay: paths, a switch that checks source addresses, a router and BIRD."""

import contextlib
import pathlib
import re
import socket
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from typing import Any

from . import mesos
from .logs import watch_log
from .overlay import Container, Host, Node, Overlay, network_config
from .programs import MUSTER, SOURCE, find_program
from .waiting import LIMIT, wait_until

ROUTER = "10.71.0.254"
CLIENT = "192.0.2.2"  # a machine outside the cluster
NODE_AS, ROUTER_AS = 64513, 64512
PRIVATE_RANGE, PRIVATE_PREFIX, VIP_RANGE = "10.128.0.0/16", "10.128.", "10.200.0.0/16"
MASTER_CONFIG = f'[mesos]\nmasters = ["http://{ROUTER}:5050"]\n'  # see router_master()
BGP_CONFIG = f'[bgp]\npeers = ["{ROUTER}"]\n'


def direct_config(mode: str = "segment", subnet: str = "9.0.0.0/8") -> str:
    """Returns the configuration of one network with direct routing. Append further keys of the network to it."""
    return f'[network]\ndirect = "{mode}"\n' + network_config(subnet)


def path(node: Node, peer: Node) -> dict[str, str]:
    """Returns the path from `node` to the containers of `peer`, as the API reports it."""
    return dict(node.members().get(peer.address, {}).get("path", {}))


def interface_to(node: Node, address: str) -> str:
    """Returns the interface through which the kernel sends to an address, or an empty string."""
    return node.run("ip", "route", "get", address).stdout.partition(" dev ")[2].partition(" ")[0]


def wait_for_path(node: Node, peer: Node, reason: str) -> dict[str, str]:
    """Waits until the API reports the reason and the kernel uses the corresponding interface."""
    __tracebackhide__ = True
    interface = "eth0" if reason == "verified" else "muster0"

    def is_in_effect() -> dict[str, str]:
        found = path(node, peer)
        subnets = node.subnets().get(peer.address)
        return found if subnets and found.get("reason") == reason and interface_to(node, subnets[0].replace(".0/24", ".1")) == interface else {}

    return wait_until(is_in_effect, f"the path from node {node.number} to node {peer.number} is {reason}", detail=lambda: path(node, peer))


def wait_for_direct_paths(*nodes: Node) -> None:
    __tracebackhide__ = True
    for node in nodes:
        for peer in nodes:
            if peer is not node:
                wait_for_path(node, peer, "verified")


@contextlib.contextmanager
def switch_dropping(overlay: Overlay, match: str = "ip saddr != 10.71.0.0/24") -> Iterator[None]:
    """Makes the switch drop the packets that match. By default it checks source addresses, as cloud networks do."""
    # With br_netfilter, packets would skip a chain of priority 0.
    overlay.switch.sh(f"nft 'table bridge check {{ chain forward {{ type filter hook forward priority -200; {match} drop; }}; }}'")
    try:
        yield
    finally:
        overlay.switch.sh("nft delete table bridge check")


class Stream:
    """A context manager that sends data back and forth over one TCP connection. On exit, it raises the connection's error, if any."""

    def __init__(self, client: Host, server: Container, port: int = 7000) -> None:
        self.round_trips = 0
        self._error: OSError | None = None
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._client = client.open_socket(timeout=LIMIT)
        with server.listen(port) as listener:
            self._client.connect((server.address, port))
            self._server = listener.accept()[0]
        self._server.settimeout(LIMIT)

    def __enter__(self) -> "Stream":
        self._thread.start()
        return self

    def __exit__(self, *_: Any) -> None:
        self._stop.set()
        self._thread.join()
        self._client.close()
        self._server.close()
        if self._error:
            raise self._error

    def _run(self) -> None:
        try:
            while not self._stop.is_set():
                for sender, receiver in ((self._client, self._server), (self._server, self._client)):
                    missing = 4000  # several full-sized packets
                    sender.sendall(bytes(missing))
                    while missing:
                        data = receiver.recv(missing)
                        if not data:
                            raise ConnectionError("the connection was closed")
                        missing -= len(data)
                self.round_trips += 1
                time.sleep(0.02)
        except OSError as error:
            self._error = error

    def wait_for_progress(self) -> None:
        before = self.round_trips
        wait_until(lambda: self._error or self.round_trips > before + 1, "the stream continues", interval=0.02)
        if self._error:
            raise self._error


def make_router(overlay: Overlay) -> Host:
    """Turns the switch into a router with one segment per node, and returns a client behind it. Call it before the daemons start."""
    router, client = overlay.switch, overlay.add_host()
    router.sysctl("net.ipv4.ip_forward", 1)
    router.sysctl("net.ipv4.fib_multipath_hash_policy", 1)  # spreads the connections of one client
    for node in overlay.nodes:
        port = f"port{node.number}"
        router.ip(f"link set {port} nomaster", f"address add {ROUTER} peer {node.address} dev {port}")
        node.ip(f"route add 10.71.0.0/25 via {ROUTER}", f"route add default via {ROUTER}")
    router.ip("link set lo up", f"link add client up type veth peer name eth0 netns {client.name}", "address add 192.0.2.1/24 dev client")
    client.ip("link set eth0 up", f"address add {CLIENT}/24 dev eth0", "route add default via 192.0.2.1")
    return client


def router_master(overlay: Overlay) -> contextlib.AbstractContextManager[object]:
    """Runs a Mesos master without tasks on the router. A node announces VIPs only once it has a cluster state."""
    agents = [mesos.agent(node.address, node.number) for node in overlay.nodes]
    with overlay.switch.entered():
        return contextlib.closing(mesos.StubMaster(mesos.state(agents, master=f"{ROUTER}:5050"), (ROUTER, 5050)))


def documented_file(name: str) -> str:
    """Returns a file of examples/bgp. Its name and contents have the addresses of the testkit."""
    return (SOURCE / "examples/bgp" / name.replace("10.71.0.", "10.0.0.")).read_text().replace("10.0.0.", "10.71.0.")


Bird = contextlib.AbstractContextManager[subprocess.Popen[Any]]


@contextlib.contextmanager
def bird(host: Host, directory: pathlib.Path, config: str, *options: str) -> Iterator[subprocess.Popen[Any]]:
    """Runs BIRD with its files in `directory`. The control socket is `bird.ctl`."""
    log_path, config_path = directory / "bird.log", directory / "bird.conf"
    config_path.write_text("log stderr all;\n" + config.replace("log syslog all;", ""))
    with log_path.open("ab") as log, watch_log(f"log of BIRD in {directory.name}", log_path):
        with host.background(find_program("bird"), "-f", "-c", config_path, "-s", directory / "bird.ctl", *options,
                             stdout=log, stderr=log) as process:
            yield process


def birdc(host: Host, directory: pathlib.Path, command: str) -> str:
    return host.run(find_program("birdc"), "-s", directory / "bird.ctl", command).stdout


def next_hops(router: Host, prefix: str) -> list[str]:
    """Returns the addresses to which the router sends a range."""
    return sorted(re.findall(r"via (?:inet6 )?(\S+)", router.sh(f"ip -{6 if ':' in prefix else 4} route show {prefix}")))


def router_bird(overlay: Overlay, own_as: int = ROUTER_AS, neighbors: Sequence[str] = ()) -> Bird:
    """Runs BIRD on the router. It installs the routes that the `neighbors`, by default the nodes, announce."""
    config = f"router id {ROUTER}; protocol device {{}}\n"
    for channel in ("ipv4", "ipv6"):
        config += f"protocol kernel {{ merge paths on; {channel} {{ export all; }}; }}\n"
    for neighbor in neighbors or [node.address for node in overlay.nodes]:
        config += (f"protocol bgp {{ local as {own_as}; neighbor {neighbor} as {NODE_AS}; direct; passive; error wait time 1, 2; "
                   "ipv4 { import all; export none; }; ipv6 { import all; export none; }; }\n")
    return bird(overlay.switch, overlay.directory, config)


def node_bird(node: Node, *options: object, peer_as: int = ROUTER_AS, muster: object = MUSTER) -> Bird:
    """Runs BIRD on a node, with the configuration that `muster network bird` prints."""
    done = node.run(muster, "network", "bird", "--config", node.config_path, "--as", NODE_AS, "--peer", ROUTER, "--peer-as", peer_as, *options,
                    check=True)
    return bird(node, node.directory, done.stdout)


def vip_address(node: Node, name: str) -> str:
    """Returns the address of a static VIP, or an empty string if the node does not resolve it yet."""
    done = node.run("dig", "+short", "+tries=1", "@127.0.0.1", f"{name}.external.l4lb.thisdcos.directory")
    return done.stdout.strip() if done.returncode == 0 else ""


def connect_through(client: Host, address: str, port: int, listeners: list[socket.socket]) -> str | None:
    """Connects to a VIP whose backends are the non-blocking `listeners`. Returns the source that the backend saw, or None."""
    with client.open_socket(timeout=3) as connection:
        if connection.connect_ex((address, port)) != 0:
            return None
        deadline = time.monotonic() + 3
        while time.monotonic() < deadline:
            for listener in listeners:
                with contextlib.suppress(BlockingIOError):
                    accepted, (source, _) = listener.accept()
                    accepted.close()
                    return str(source)
    return None
