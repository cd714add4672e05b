"""One daemon in private namespaces, with a stub name server and an optional stub Mesos master."""

import contextlib
import pathlib
import socket
import socketserver
import struct
import threading
from collections.abc import Iterable, Iterator
from typing import Any

from . import mesos
from .daemon import Daemon
from .namespaces import ip, private_namespaces
from .programs import run
from .skips import require_namespaces, require_programs

NODE, NAME_SERVER, SERVER_A, SERVER_B = "10.2.0.1", "10.2.0.53", "10.2.0.11", "10.2.0.12"
SCHEDULER = "10.9.0.8:15101"
BASE_CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
mesos.mode = "poll"
metrics.listen = "127.0.0.1:61421"
dns.listen = "127.0.0.1:5353"
lb.namespace_folders = []
control.socket = ""
"""


class QueryHandler(socketserver.BaseRequestHandler):
    server: "NameServer"

    def handle(self) -> None:
        query, server_socket = self.request
        labels, end = [], 12
        while query[end]:
            labels.append(query[end + 1:end + 1 + query[end]].decode())
            end += 1 + query[end]
        address = self.server.addresses.get(".".join(labels))
        answer = b""
        if address and query[end + 1:end + 3] == b"\0\1":
            answer = struct.pack("!HHHIH", 0xC00C, 1, 1, 1, 4) + socket.inet_aton(address)
        header = query[:2] + struct.pack("!HHHHH", 0x8180 if address else 0x8182, 1, bool(answer), 0, 0)
        server_socket.sendto(header + query[12:end + 5] + answer, self.client_address)


class NameServer(socketserver.UDPServer):
    """Serves `addresses` with a TTL of one second, and SERVFAIL for all other names."""

    def __init__(self) -> None:
        super().__init__((NAME_SERVER, 53), QueryHandler)
        self.addresses: dict[str, str] = {}
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class SingleNode(Daemon):
    """A daemon whose configuration extends BASE_CONFIG."""

    name_server: NameServer

    def full_config(self, config: str) -> str:
        return f'{BASE_CONFIG}state.directory = "{self.state_directory}"\n{config}'

    def start(self, config: str | None = None, *arguments: str, **options: Any) -> None:
        """Starts the daemon, and waits until it responds."""
        super().start(self.full_config(config or ""), *arguments, **options)
        self.wait_until(lambda: self.get("/v1/status"), "the daemon responds")

    def reload(self, config: str) -> None:
        super().reload(self.full_config(config))

    def wait_for_reconciliation(self) -> None:
        """Waits until this run of the daemon has reconciled the kernel. The rules alone may be those of an earlier run."""
        def has_reconciled() -> bool:
            status = self.get("/v1/status")
            return status["ready"] and status["lb"]["healthy"] and status["lb"].get("last_reconcile_seconds") is not None

        self.wait_until(has_reconciled, "the daemon has reconciled the kernel")

    def start_master(self, vips: Iterable[str] = ()) -> None:
        """Starts a master with one task that has these VIP labels."""
        task = mesos.task("web.1", [mesos.port(31000, *vips)], statuses=[])
        state = mesos.state([mesos.agent(NODE)], [task], hostname="h", pid=f"scheduler-1@{SCHEDULER}")
        self._cleanup.enter_context(mesos.StubMaster(state))


@contextlib.contextmanager
def single_node(directory: pathlib.Path, *other_name_servers: str) -> Iterator[SingleNode]:
    """Enters new namespaces with the addresses above. The daemon is not started yet."""
    require_namespaces()
    require_programs("ip")
    with private_namespaces():
        ip("link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up",
           *(f"address add {address}/24 dev eth0" for address in (NODE, NAME_SERVER, SERVER_A, SERVER_B)))
        resolv_conf = directory / "resolv.conf"
        resolv_conf.write_text("".join(f"nameserver {address}\n" for address in (NAME_SERVER, *other_name_servers)))
        run("mount", "--bind", resolv_conf, "/etc/resolv.conf", check=True)
        node = SingleNode(directory)
        with NameServer() as node.name_server, node:
            yield node
