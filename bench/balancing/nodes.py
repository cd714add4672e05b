"""Runs daemons and HAProxy on the nodes of lb_area.py. A service is a port on all backend hosts, with a VIP that has the same port."""
import contextlib
import dataclasses
import importlib
import json
import pathlib
import signal
import socket
import struct
import subprocess
import tempfile
from collections.abc import Mapping
from typing import Any

from lb.daemon_rules import STARTUP_SECONDS
from one_daemon import READY, Daemon
from testkit import mesos, wait_until
from testkit.namespaces import restoring_namespaces
from testkit.netns import Namespace

lb_area: Any = importlib.import_module("lb_area")  # it has no type annotations

LEAST_CONNECTIONS, RANDOM = "least_connections", "random"
BACKENDS = 5
FIRST_PORT = 10_000
NETLINK_NETFILTER, NFT_MSG_NEWGEN, NFT_MSG_GETGEN, NLM_F_REQUEST = 12, 0xA0F, 0xA10, 1  # the types include the nftables subsystem

HAPROXY_CONFIG = """global
  nbthread 1
  maxconn 2000
listen service
  bind 127.0.0.1:{port}
  mode tcp
  balance leastconn
  timeout connect 5s
  timeout client 30s
  timeout server 30s
"""


def vip_address(port: int) -> str:
    return f"11.0.{port // 250}.{port % 250 + 1}"


def master_state(hosts: list[str], policies: Mapping[int, str]) -> mesos.Json:
    tasks = []
    for port, policy in policies.items():
        labels = {"VIP_0": f"{vip_address(port)}:{port}"} | ({} if policy == RANDOM else {"VIP_0_POLICY": policy})
        ports = [mesos.port(port, labels={"labels": mesos.labels(labels)})]
        tasks += [mesos.task(f"app{port}.{agent}", ports, agent=agent) for agent in range(len(hosts))]
    return mesos.state([mesos.agent(host, number) for number, host in enumerate(hosts)], tasks)


@dataclasses.dataclass
class Node:
    name: str
    namespace: Namespace
    backend_hosts: list[str]
    daemon: Daemon

    def ruleset_generation(self) -> int:
        """Returns the kernel's count of nftables transactions."""
        with self.namespace.open_socket(socket.SOCK_RAW, socket.AF_NETLINK, NETLINK_NETFILTER, timeout=10) as netlink:
            request = struct.Struct("=IHH12x")  # nlmsghdr and nfgenmsg
            netlink.send(request.pack(request.size, NFT_MSG_GETGEN, NLM_F_REQUEST))
            reply = netlink.recv(4096)
        if request.unpack_from(reply)[1] != NFT_MSG_NEWGEN:
            raise RuntimeError(f"cannot read the nftables generation: {reply.hex()}")
        return int(struct.unpack_from("!4xI", reply, request.size)[0])  # the first attribute is NFTA_GEN_ID


class Testbed(contextlib.ExitStack):
    """The backends' namespace and any number of client nodes."""

    def __init__(self, build: pathlib.Path) -> None:
        super().__init__()
        self.build = build
        self.lab = lb_area.Lab(build / "tests/lb_bench")
        self.backends = self._namespace("backends")

    def __enter__(self) -> "Testbed":
        self.enter_context(restoring_namespaces("mnt"))  # the lab enters a new one
        self.enter_context(self.lab)
        return self

    def _namespace(self, name: str) -> Namespace:
        return Namespace(f"/run/netns/{self.lab.prefix}{name}")

    def add_node(self, policies: Mapping[int, str], backends: int = BACKENDS, program: pathlib.Path | None = None) -> Node:
        """Starts a daemon with one VIP for each port in `policies`, and waits until the kernel has them."""
        number = len(self.lab.nodes)
        name = f"client{number}"
        self.lab.node(name)
        namespace, network = self._namespace(name), self.lab.network(name)
        namespace.sysctl("net.netfilter.nf_conntrack_tcp_timeout_time_wait", 120)  # the kernel's default, which the lab lowers
        hosts = [f"{network}{host + 1}" for host in range(backends)]
        self.backends.ip(*(f"address replace {host}/24 dev n{number}" for host in hosts))
        directory = self.enter_context(tempfile.TemporaryDirectory(prefix="muster-balancing."))
        with namespace.entered():
            self.enter_context(mesos.StubMaster(json.dumps(master_state(hosts, policies)).encode()))
            daemon = Daemon(program or self.build / "muster", directory, '[lb]\ndriver = "nft"\n[control]\nsocket = ""\n',
                            'mode = "poll"\npoll_interval = "1h"', address=f"{network}254")
            self.callback(daemon.end, signal.SIGKILL)
            daemon.until(READY, STARTUP_SECONDS)
            wait_until(lambda: json.loads(daemon.get("/v1/status", STARTUP_SECONDS))["lb"]["backends"] == backends * len(policies),
                       "the kernel has all backends", timeout=STARTUP_SECONDS)
            if LEAST_CONNECTIONS in policies.values() and f'"{LEAST_CONNECTIONS}"'.encode() not in daemon.get("/v1/vips", STARTUP_SECONDS):
                raise RuntimeError(f"no VIP has the policy {LEAST_CONNECTIONS}. Rebuild {self.build / 'muster'}.")
        return Node(name, namespace, hosts, daemon)

    def add_haproxy(self, node: Node, port: int) -> None:
        """Balances a service on the node's loopback address."""
        config = node.daemon.directory / "haproxy.cfg"
        config.write_text(HAPROXY_CONFIG.format(port=port) + "".join(f"  server {host} {host}:{port}\n" for host in node.backend_hosts))
        # HAProxy stays in this session, like the daemons, because the scheduler divides the CPU between sessions.
        process = self.enter_context(subprocess.Popen(node.namespace.command("haproxy", "-db", "-f", config)))
        self.callback(process.kill)
        wait_until(lambda: node.namespace.sh(f"ss -Hltn sport = {port}"), "HAProxy listens")
