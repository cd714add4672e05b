"""Open-loop clients and queueing backends, on real TCP connections in one event loop.

Arrivals are a Poisson process, and service times are exponential. Each connection carries one request, which contains its service time.
A backend's workers wait for that time instead of computing. They skip requests whose client times out in the queue.
Latency counts from the scheduled arrival, and a failed request counts with the full timeout.
"""
import collections
import contextlib
import dataclasses
import functools
import heapq
import itertools
import random
import resource
import select
import socket
import struct
import time
from collections.abc import Callable, Iterator, Sequence

from testkit.namespaces import join_namespaces, restoring_namespaces
from testkit.netns import Namespace

WORKERS = 4  # per backend
MEAN_SERVICE_SECONDS = 0.05
TIMEOUT_SECONDS = 2.0
SERVICE_TIME = struct.Struct("d")

Action = Callable[[], None]
Slowdown = Callable[[float], float]  # the factor on the service times of each service's first backend, at a time of the run


@dataclasses.dataclass(slots=True)
class Request:
    arrival: float  # in seconds after the start of the run
    service_seconds: float
    client: Namespace
    destination: tuple[str, int]
    start_delay: float = 0  # grows if the machine is overloaded
    latency: float = TIMEOUT_SECONDS

    @property
    def failed(self) -> bool:
        return self.latency >= TIMEOUT_SECONDS


def arrivals(generator: random.Random, rate: float, start: float, end: float) -> Iterator[tuple[float, float]]:
    """Yields the arrival time and the service time of each request."""
    while (start := start + generator.expovariate(rate)) < end:
        yield start, generator.expovariate(1 / MEAN_SERVICE_SECONDS)


class EventLoop:
    """Replaces asyncio, whose transports and tasks would add CPU time to every connection."""

    def __init__(self) -> None:
        self._poller = select.epoll()
        self._watched: dict[int, tuple[socket.socket, Action]] = {}
        self._timers: list[tuple[float, int, Action]] = []
        self._sequence = itertools.count()
        self._start = time.monotonic()

    def now(self) -> float:
        return time.monotonic() - self._start

    def call_at(self, when: float, action: Action) -> None:
        heapq.heappush(self._timers, (when, next(self._sequence), action))

    def watch(self, connection: socket.socket, events: int, handler: Callable[[socket.socket], None]) -> None:
        """Takes ownership of the socket, and closes it if the handler raises a connection error."""
        if connection.fileno() in self._watched:
            self._poller.modify(connection, events)
        else:
            self._poller.register(connection, events)
        self._watched[connection.fileno()] = connection, functools.partial(handler, connection)

    def drop(self, connection: socket.socket) -> None:
        self._watched.pop(connection.fileno(), None)
        connection.close()

    def run_until(self, end: float) -> None:
        """Polls at least once, so that open connections progress even if the caller is behind its schedule."""
        while True:
            while self._timers and self._timers[0][0] <= self.now():
                heapq.heappop(self._timers)[2]()
            wakeup = min(end, self._timers[0][0]) if self._timers else end
            for descriptor, _ in self._poller.poll(max(0, wakeup - self.now())):
                connection, action = self._watched[descriptor]
                try:
                    action()
                except ConnectionError:
                    self.drop(connection)
            if self.now() >= end:
                return

    def close(self) -> None:
        for connection, _ in self._watched.values():
            connection.close()
        self._poller.close()


class Service:
    """The backends behind one listener. The last byte of the local address identifies a backend for all client nodes."""

    def __init__(self, loop: EventLoop, slowdown: Slowdown) -> None:
        self._loop = loop
        self._slowdown = slowdown
        self._busy_until: dict[str, list[float]] = collections.defaultdict(lambda: [0.0] * WORKERS)  # a heap per backend

    def accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(BlockingIOError):
            while True:
                self._loop.watch(listener.accept()[0], select.EPOLLIN, self._enqueue)

    def _enqueue(self, connection: socket.socket) -> None:
        message = connection.recv(SERVICE_TIME.size)
        if not message:
            self._loop.drop(connection)
            return
        backend = connection.getsockname()[0].rpartition(".")[2]
        workers, now = self._busy_until[backend], self._loop.now()
        start = max(now, workers[0])
        if start < now + TIMEOUT_SECONDS:
            end = start + SERVICE_TIME.unpack(message)[0] * (self._slowdown(start) if backend == "1" else 1)
            heapq.heapreplace(workers, end)
            self._loop.call_at(end, lambda: self._respond(connection))

    def _respond(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError):  # the client may have timed out
            connection.send(b"!", socket.MSG_MORE)  # in one packet with the FIN
        self._loop.drop(connection)


def start_request(loop: EventLoop, request: Request) -> None:
    def send(connection: socket.socket) -> None:
        connection.send(SERVICE_TIME.pack(request.service_seconds))
        loop.watch(connection, select.EPOLLIN, receive)

    def receive(connection: socket.socket) -> None:
        if connection.recv(1):
            request.latency = min(TIMEOUT_SECONDS, loop.now() - request.arrival)
        else:  # the server closes first, so that no client port stays in TIME_WAIT
            loop.drop(connection)

    request.start_delay = loop.now() - request.arrival
    client = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        client.connect(request.destination)
    loop.watch(client, select.EPOLLOUT, send)
    loop.call_at(request.arrival + TIMEOUT_SECONDS, lambda: loop.drop(client))


def play(requests: Sequence[Request], backends: Namespace, slowdown: Slowdown = lambda _: 1,
         actions: Sequence[tuple[float, Action]] = ()) -> None:
    """Sends and serves the requests, which are in chronological order, and records their latencies. Calls each action at its time."""
    _, max_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
    with restoring_namespaces("net"), contextlib.ExitStack() as stack:
        clients = {client: stack.enter_context(open(client.path)).fileno() for client in {request.client for request in requests}}
        listeners = [backends.listen(port) for port in {request.destination[1] for request in requests}]
        loop = stack.enter_context(contextlib.closing(EventLoop()))
        for listener in listeners:
            listener.setblocking(False)
            loop.watch(listener, select.EPOLLIN, Service(loop, slowdown).accept)
        for when, action in actions:
            loop.call_at(when, action)
        for request in requests:
            loop.run_until(request.arrival)
            join_namespaces({"net": clients[request.client]})
            start_request(loop, request)
        loop.run_until(loop.now() + TIMEOUT_SECONDS)
