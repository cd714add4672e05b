"""One Consul server in the current network namespace, whose catalog is filled through transactions."""
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import uuid
from collections.abc import Iterable, Iterator
from typing import Any

from one_daemon import process_cpu_seconds
from testkit import run, wait_until
from testkit.mesos import Json
from testkit.web import fetch

ADDRESS, DNS_PORT = "127.0.0.1:8500", 8600
MAX_OPERATIONS = 64  # Consul's limit for a transaction
NOT_INSTALLED = "Consul is not installed; put `consul` (from conda-forge) on PATH, or set MUSTER_CONSUL"
# Development mode would indent every response. The limit of connections would refuse some of the blocking queries.
CONFIG = {"server": True, "bootstrap": True, "bind_addr": "127.0.0.1", "node_name": "server", "log_level": "err", "disable_update_check": True,
          "disable_coordinates": True, "performance": {"raft_multiplier": 1}, "limits": {"http_max_conns_per_client": 1_000}}


def find_consul() -> str | None:
    return shutil.which(os.environ.get("MUSTER_CONSUL") or "consul")


def node_name(number: int) -> str:
    return f"agent{number}"


def set_node(number: int, address: str) -> Json:
    return {"Node": {"Verb": "set", "Node": {"ID": str(uuid.UUID(int=number + 1)), "Node": node_name(number), "Address": address}}}


def set_check(node: int, instance: str, status: str) -> Json:
    return {"Check": {"Verb": "set", "Check": {"Node": node_name(node), "CheckID": instance, "Name": "tcp", "ServiceID": instance, "Status": status}}}


def set_instance(node: int, service: str, instance: str, port: int, address: str = "") -> Json:
    return {"Service": {"Verb": "set", "Node": node_name(node), "Service": {"ID": instance, "Service": service, "Port": port, "Address": address}}}


class Consul:
    def __init__(self, program: str, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.name = " ".join(run(program, "version", check=True).stdout.split()[:2]).replace(" v", " ")

    def cpu_seconds(self) -> float:
        return process_cpu_seconds(self.process.pid)

    def write(self, operations: Iterable[Json]) -> None:
        remaining = iter(operations)
        with contextlib.closing(http.client.HTTPConnection(ADDRESS, timeout=600)) as connection:
            while transaction := list(itertools.islice(remaining, MAX_OPERATIONS)):
                connection.request("PUT", "/v1/txn", json.dumps(transaction).encode())
                response = connection.getresponse()
                body = response.read()
                if response.status != 200:
                    raise RuntimeError(f"Consul refused a transaction with status {response.status}: {body[:300]!r}")


@contextlib.contextmanager
def running_consul(program: str, settings: dict[str, Any] | None = None, prefix: Iterable[str] = ()) -> Iterator[Consul]:
    """Uses Consul's default ports, so enter a private network namespace first. Its data is in memory, so that no write waits for a disk."""
    with tempfile.TemporaryDirectory(prefix="muster-consul.", dir="/dev/shm") as directory:
        config = pathlib.Path(directory, "consul.json")
        config.write_text(json.dumps(CONFIG | {"data_dir": f"{directory}/data"} | (settings or {})))
        with subprocess.Popen([*prefix, program, "agent", "-config-file", config], stdout=subprocess.DEVNULL) as process:
            try:
                wait_until(lambda: process.poll() is not None or '"server"' in (fetch(f"http://{ADDRESS}/v1/catalog/nodes") or ""), "Consul has a leader")
                if process.poll() is not None:
                    raise RuntimeError(f"Consul exited with status {process.returncode}")
                yield Consul(program, process)
            finally:
                process.kill()
