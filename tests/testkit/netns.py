"""Network namespaces in which a test runs commands and opens sockets."""

import contextlib
import itertools
import os
import pathlib
import socket
import subprocess
from collections.abc import Iterator
from typing import Any

from .namespaces import join_namespaces, restoring_namespaces
from .programs import background, run

CURRENT_PATH = "/proc/thread-self/ns/net"

_numbers = itertools.count()


def address_family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


class Namespace:
    """An existing network namespace, identified by a file."""

    def __init__(self, path: str = CURRENT_PATH) -> None:
        self.path = path

    def command(self, *command: object) -> list[str]:
        """Returns the command line that runs a command in the namespace."""
        return ["nsenter", f"--net={self.path}", *map(str, command)]

    def run(self, *command: object, **options: Any) -> subprocess.CompletedProcess[str]:
        return run(*self.command(*command), **options)

    def sh(self, script: str) -> str:
        """Runs a shell script and returns its output. The first failed command raises an error."""
        return self.run("sh", "-ec", script, check=True).stdout

    def ip(self, *commands: str) -> str:
        """Runs `ip` commands in one batch and returns their output."""
        with self.entered():
            return run("ip", "-batch", "-", input="\n".join(commands), check=True).stdout

    def background(self, *command: object, **options: Any) -> contextlib.AbstractContextManager[subprocess.Popen[Any]]:
        return background(*self.command(*command), **options)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Moves the calling thread into the namespace. Sockets, threads and processes that it creates there stay in it."""
        with restoring_namespaces("net"), open(self.path) as target:
            join_namespaces({"net": target.fileno()})
            yield

    def sysctl(self, name: str, value: object) -> None:
        with self.entered():
            pathlib.Path("/proc/sys", name.replace(".", "/")).write_text(str(value))

    def listen(self, port: int, family: int = socket.AF_INET) -> socket.socket:
        """Returns a TCP socket that listens on all addresses. The kernel completes handshakes without accept()."""
        with self.entered():
            return socket.create_server(("", port), family=family, backlog=1024)

    def open_socket(self, kind: int = socket.SOCK_STREAM, family: int = socket.AF_INET, protocol: int = 0,
                    timeout: float | None = None) -> socket.socket:
        """Returns a new socket. It keeps the namespace alive until it is closed."""
        with self.entered():
            created = socket.socket(family, kind, protocol)
        created.settimeout(timeout)
        return created

    def connects(self, address: str, port: int) -> bool:
        """Returns true if a TCP connection is established within a second."""
        with self.open_socket(family=address_family(address), timeout=1) as client:
            return client.connect_ex((address, port)) == 0


class NamedNamespace(Namespace):
    """A new namespace with a unique name for `ip netns`. Its commands see its own interfaces in /sys."""

    def __init__(self) -> None:
        self.name = f"mt{os.getpid()}x{next(_numbers)}"
        super().__init__(f"/run/netns/{self.name}")
        run("ip", "netns", "add", self.name, check=True)

    def command(self, *command: object) -> list[str]:
        return ["ip", "netns", "exec", self.name, *map(str, command)]

    def remove(self) -> None:
        """Deletes the namespace, unless it is already gone."""
        run("ip", "netns", "del", self.name)
