"""Runs Debian's HAProxy on a node of a muster-dev cluster, as the unit muster-edge does."""

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from typing import Any

from .cluster import Cluster
from .logs import watch_log
from .programs import find_program
from .waiting import wait_until

FILES, SOCKETS = "/run/muster-dev/edge", "/run/muster-dev/haproxy"  # for edge.directory and edge.sockets
EDGE_CONFIG = f'[edge]\ngroups = ["external"]\ndirectory = "{FILES}"\nsockets = "{SOCKETS}"\n'


def haproxy_command(files: object, sockets: object) -> list[object]:
    return [find_program("haproxy"), "-W", "-S", f"{sockets}/master.sock", "-f", f"{files}/haproxy.cfg", "-f", f"{files}/backends"]


def master_command(sockets: object, command: str) -> str:
    """Returns the response of HAProxy's master process, or an empty string while it is starting or reloading."""
    with socket.socket(socket.AF_UNIX) as client, contextlib.suppress(OSError):
        client.settimeout(30)
        client.connect(f"{sockets}/master.sock")
        client.sendall(f"{command}\n".encode())
        client.shutdown(socket.SHUT_WR)
        return b"".join(iter(lambda: client.recv(4096), b"")).decode()
    return ""


@contextlib.contextmanager
def haproxy(cluster: Cluster, node: int = 1) -> Iterator[subprocess.Popen[Any]]:
    """Starts HAProxy once the daemon has written its configuration, and shows its log after a failure."""
    wait_until(lambda: cluster.output(node, "ls", f"{FILES}/haproxy.cfg"), "the daemon writes HAProxy's configuration")
    cluster.run(node, "mkdir", "-p", SOCKETS, check=True)
    log_path = cluster.directory / f"haproxy{node}.log"
    with log_path.open("a") as log, watch_log(f"HAProxy log of node {node}", log_path):
        with cluster.background(node, *haproxy_command(FILES, SOCKETS), stdout=log, stderr=log) as process:
            yield process
