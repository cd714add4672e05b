"""Clients that call the VIP of /web from each node in turn. Each request has its own DNS lookup and connection, and is not retried."""
import asyncio
import concurrent.futures
import contextlib
import http.client
import itertools
import threading
from collections.abc import Mapping

from operations.dns import resolve_address
from testkit.netns import Namespace

VIP_NAME = "web.marathon.l4lb.thisdcos.directory"
SOURCE_PORTS = range(10_000, 30_000)  # identifies the clients' packets: tasks and the kernel's ephemeral range use higher ports
REQUEST_INTERVAL = 0.05  # seconds, for the whole cluster
REQUEST_TIMEOUT = 4  # seconds; TCP repeats an unanswered SYN after 1 and 3 s


class Clients:
    """A context manager that sends the requests from one thread."""

    def __init__(self, networks: Mapping[int, Namespace]) -> None:
        self.requests = 0
        self.failures: list[str] = []
        self._networks = networks
        self._stopping = threading.Event()

    def __enter__(self) -> "Clients":
        self._pool = concurrent.futures.ThreadPoolExecutor(1)
        self._thread = self._pool.submit(self._send_requests)
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._pool.shutdown()
        self._thread.result()

    def _send_requests(self) -> None:
        with asyncio.Runner() as runner:
            for node, port in zip(itertools.cycle(self._networks), itertools.cycle(SOURCE_PORTS)):
                self.requests += 1
                try:
                    with self._networks[node].entered():
                        get(runner.run(asyncio.wait_for(resolve_address(VIP_NAME), REQUEST_TIMEOUT)), port)
                except (OSError, http.client.HTTPException) as error:
                    self.failures.append(f"node {node}: {error!r}")
                if self._stopping.wait(REQUEST_INTERVAL):
                    return


def get(address: str, source_port: int) -> None:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=REQUEST_TIMEOUT, source_address=("", source_port))) as connection:
        connection.request("GET", "/", headers={"Connection": "close"})
        response = connection.getresponse()
        response.read()
    if response.status != 200:
        raise OSError(f"status {response.status}")
