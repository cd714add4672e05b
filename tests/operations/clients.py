"""Clients that call every app throughout a run. Each network namespace has one thread, and each request a new connection."""

import asyncio
import concurrent.futures
import ctypes
import os
import random
import re
import socket
import threading
import time
from collections.abc import Mapping, Sequence

from testkit.netns import Namespace

from . import dns
from .definitions import host_name, task_name, vip_address, vip_name
from .installation import node_address
from .model import Path, Probe, Responder
from .verdict import Result

# Seconds between the requests or bursts of one probe. There is only one client of the ingress, so it can be faster.
NODE_INTERVAL = 1.0
INGRESS_INTERVAL = 0.15
LOAD_INTERVAL = 0.01  # for the probes under load
REQUEST_TIMEOUT = 4  # seconds; TCP repeats an unanswered SYN after 1 and 3 s
TARGET_TIMEOUT = 1   # seconds until a client tries the next SRV record

NOBODY = 65534
IDENTITY = re.compile(rb"^text (\S+) (\S+) (\d+) (\S+)$", re.MULTILINE)


async def get(address: str, port: int, host: str) -> Responder:
    loop = asyncio.get_running_loop()
    with socket.socket() as client:
        client.setblocking(False)
        await loop.sock_connect(client, (address, port))
        await loop.sock_sendall(client, f"GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode())
        response = b""
        while data := await loop.sock_recv(client, 4096):
            response += data
    identity = IDENTITY.search(response)
    if not identity:
        raise OSError(response.partition(b"\r\n")[0].decode(errors="replace") or "empty response")
    service, app_id, release, port_name = (word.decode() for word in identity.groups())
    return Responder(service, app_id, int(release), port_name)


async def get_by_task_name(probe: Probe) -> Responder:
    """Tries the SRV records in random order, as RFC 2782 prescribes. They may include tasks that start or stop."""
    async def get_from(target: str, port: int) -> Responder:
        return await get(await dns.resolve_address(target), port, host_name(probe.service))

    records = await dns.resolve_service(task_name(probe.app_id))
    random.shuffle(records)
    for record in records[:-1]:
        try:
            return await asyncio.wait_for(get_from(*record), TARGET_TIMEOUT)
        except (OSError, asyncio.TimeoutError):
            continue
    return await get_from(*records[-1])


async def request(probe: Probe) -> Responder:
    if probe.path is Path.TASK_NAME:
        return await get_by_task_name(probe)
    if probe.path is Path.VIP_NAME:
        address = await dns.resolve_address(vip_name(probe.service))
    else:
        address = vip_address(probe.service) if probe.path is Path.VIP else node_address(probe.node)
    return await get(address, 80, host_name(probe.service))


class Clients:
    """A context manager that repeats the requests in `probes`, and collects their results."""

    def __init__(self, nodes: Mapping[int, Namespace], outside: Namespace) -> None:
        self.probes: Sequence[Probe] = ()
        self.bursts: Mapping[Probe, int] = {}  # these probes send this many requests without a pause
        self.loaded: frozenset[Probe] = frozenset()  # these probes send requests continuously
        self._networks: dict[int | None, Namespace] = {None: outside, **{node: network for node, network in nodes.items()}}
        self._results: list[Result] = []
        self._lock = threading.Lock()
        self._stopping = False

    def __enter__(self) -> "Clients":
        self._pool = concurrent.futures.ThreadPoolExecutor(len(self._networks))
        self._threads = [self._pool.submit(self._run_thread, node) for node in self._networks]
        return self

    def __exit__(self, *error: object) -> None:
        self._stopping = True
        self._pool.shutdown()

    def take_results(self) -> list[Result]:
        """Returns the results since the last call. Raises the error of a client that has failed."""
        for thread in self._threads:
            if thread.done():
                thread.result()
        with self._lock:
            results, self._results = self._results, []
        return results

    def _run_thread(self, node: int | None) -> None:
        with self._networks[node].entered():
            # Firewalls then treat this thread's sockets like those of an app, and not like those of the daemon.
            ctypes.CDLL(None).setfsuid(NOBODY)
            try:
                asyncio.run(self._repeat_requests(node))
            finally:
                ctypes.CDLL(None).setfsuid(os.geteuid())

    async def _repeat_requests(self, node: int | None) -> None:
        pending: dict[Probe, asyncio.Task[None]] = {}
        while not self._stopping:
            for probe in [probe for probe, task in pending.items() if task.done()]:
                pending.pop(probe).result()
            for probe in self.probes:
                if probe not in pending and node == (None if probe.path is Path.INGRESS else probe.node):
                    requests = self._record_load(probe) if probe in self.loaded else self._record_burst(probe, self.bursts.get(probe, 1))
                    pending[probe] = asyncio.create_task(requests)
            await asyncio.sleep(INGRESS_INTERVAL if node is None else NODE_INTERVAL)

    async def _record_load(self, probe: Probe) -> None:
        while probe in self.loaded and not self._stopping:
            await self._record_request(probe)
            await asyncio.sleep(LOAD_INTERVAL)

    async def _record_burst(self, probe: Probe, size: int) -> None:
        """Sends one request at a time, and stops at the first failure."""
        for _ in range(size):
            if (await self._record_request(probe)).responder is None:
                break

    async def _record_request(self, probe: Probe) -> Result:
        began = time.monotonic()
        try:
            result = Result(probe, began, await asyncio.wait_for(request(probe), REQUEST_TIMEOUT))
        except asyncio.TimeoutError:
            result = Result(probe, began, None, "timeout")
        except OSError as error:
            result = Result(probe, began, None, os.strerror(error.errno) if error.errno else str(error))
        with self._lock:
            self._results.append(result)
        return result
