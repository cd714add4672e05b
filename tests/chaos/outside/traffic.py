"""The servers and clients of the soak test. They share one thread and one record per connection."""

import asyncio
import collections
import contextlib
import errno
import itertools
import queue
import random
import socket
import struct
import time

from testkit.netns import Namespace, address_family
from testkit.outside_traffic import MESSAGE_INTERVAL, EventLoop

from .records import NEVER, Connection, Role, Route, Task

TICK_SECONDS = 0.25
RECORDED_PAUSE_SECONDS = 2
GIVE_UP_SECONDS = 40  # without progress; twice the time in which a daemon resets a dead task's clients
TIMEOUT, RESET = "timeout", "reset"
RESET_ERRORS = errno.ECONNRESET, errno.EPIPE, errno.ENOTCONN, errno.ECONNABORTED  # the last is for a socket that its daemon has destroyed

TCP_FIN_WAIT2 = 5
SYN_TIMEOUT_SECONDS = 1
FIRST_PORT = 10_000  # below the kernel's ephemeral ports
RESPONSE_BYTES = {Role.REQUEST: 100, Role.LATE_READER: 60_000}
LATE_READER_BUFFER_BYTES, SERVER_SEND_BUFFER_BYTES = 8_000, 200_000
CONCURRENT_SAMPLES = 10

REQUEST_INTERVAL = 0.15  # seconds
SECONDS = {Role.SENDER: (3, 25), Role.RECEIVER: (3, 25), Role.LATE_READER: (2, 12)}  # the range of Connection.seconds
OUTSIDE_CLIENTS = {Role.SENDER: 10, Role.RECEIVER: 5, Role.LATE_READER: 5}  # concurrent connections of each route
INSIDE_CLIENTS = {Role.SENDER: 2, Role.RECEIVER: 1}


def abort_on_close(connected: socket.socket) -> None:
    connected.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def describe_error(error: OSError) -> str:
    return RESET if error.errno in RESET_ERRORS else repr(error)


class Traffic(EventLoop):
    """Each route's clients take their ports in turn from `port_count` ports. Closed connections appear in `finished`."""

    def __init__(self, seed: int, port_count: int) -> None:
        super().__init__()
        self.finished: queue.SimpleQueue[Connection] = queue.SimpleQueue()
        self._rng, self._port_count = random.Random(seed), port_count
        self._clock = 0.0, time.monotonic()
        self._numbers = itertools.count()
        self._open: dict[int, tuple[Connection, asyncio.Timeout]] = {}
        self._listeners: dict[Task, socket.socket] = {}
        self._handlers: dict[Task, set[asyncio.Task[None]]] = collections.defaultdict(set)
        self._is_running = True
        self._spawn(self._tick())

    def now(self) -> float:
        """Returns the seconds since the start, without the periods in which a busy machine did not run this thread."""
        seconds, ticked_at = self._clock
        return seconds + min(time.monotonic() - ticked_at, 2 * TICK_SECONDS)

    def open_connections(self) -> list[Connection]:
        return [connection for connection, _ in self._open.copy().values()]

    async def _tick(self) -> None:
        while True:
            await asyncio.sleep(TICK_SECONDS)
            self._clock = self.now(), time.monotonic()
            for connection, timeout in self._open.values():
                if self._clock[0] - connection.progress_at > GIVE_UP_SECONDS and timeout.when() is None:
                    timeout.reschedule(0)

    def _record_progress(self, connection: Connection) -> None:
        now = self.now()
        if now - connection.progress_at > RECORDED_PAUSE_SECONDS:
            connection.pauses.append((connection.progress_at, now))
        connection.progress_at = now

    # Servers

    def start_task(self, task: Task, host: Namespace) -> None:
        with host.entered():
            listener = socket.create_server(("", task.port), family=socket.AF_INET6, dualstack_ipv6=True, backlog=1024)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SERVER_SEND_BUFFER_BYTES)
        listener.setblocking(False)
        self._listeners[task] = listener
        self._loop.call_soon_threadsafe(self._loop.add_reader, listener, self._accept, task)

    def stop_task(self, task: Task) -> None:
        """Stops listening, completes the accepted requests, and closes the streams. A lost task discards its connections instead."""
        async def stop() -> None:
            task.stopped_at = self.now()
            self._accept(task)
            with self._listeners.pop(task) as listener:
                self._loop.remove_reader(listener)
            handlers = self._handlers.pop(task, set())
            if task.lost_at != NEVER:
                for handler in handlers:
                    handler.cancel()
            if handlers:
                await asyncio.wait(handlers, timeout=4 * MESSAGE_INTERVAL)

        self._call(stop())

    def _accept(self, task: Task) -> None:
        with contextlib.suppress(BlockingIOError):
            while True:
                accepted, (source, *_) = self._listeners[task].accept()
                accepted.setblocking(False)
                handler = self._loop.create_task(self._serve(task, accepted, source.removeprefix("::ffff:")))
                self._handlers[task].add(handler)
                handler.add_done_callback(self._handlers[task].discard)

    async def _serve(self, task: Task, accepted: socket.socket, source: str) -> None:
        with accepted, contextlib.suppress(OSError):
            try:
                async with asyncio.timeout(GIVE_UP_SECONDS):
                    request = await self._loop.sock_recv(accepted, 4096)
                number = int(request.partition(b"\n")[0] or -1)  # a daemon's probe sends nothing
                if number in self._open:
                    connection = self._open[number][0]
                    connection.task, connection.source = task, source
                    self._record_progress(connection)
                    await self._respond(task, accepted, connection)
            except asyncio.CancelledError:
                abort_on_close(accepted)
                raise

    async def _respond(self, task: Task, accepted: socket.socket, connection: Connection) -> None:
        def is_wanted() -> bool:
            return task.stopped_at == NEVER and connection.ended_at == NEVER

        if connection.role is Role.SENDER:
            while is_wanted():
                await asyncio.sleep(MESSAGE_INTERVAL)
                with contextlib.suppress(BlockingIOError):
                    if not accepted.recv(4096):
                        return
                    self._record_progress(connection)
        elif connection.role is Role.RECEIVER:
            while is_wanted() and self.now() < connection.began_at + connection.seconds:
                connection.written_bytes += accepted.send(b".")
                await asyncio.sleep(MESSAGE_INTERVAL)
        else:
            connection.written_bytes = RESPONSE_BYTES[connection.role]
            await self._loop.sock_sendall(accepted, bytes(connection.written_bytes))

    # Clients

    def start_clients(self, host: Namespace, route: Route) -> None:
        unused_ports = itertools.count(FIRST_PORT)
        ports = collections.deque(itertools.islice(unused_ports, self._port_count))

        async def connect(role: Role, seconds: float = 0) -> None:
            if ports:
                port = ports.popleft()
                connection = await self._connect(host, Connection(route, role, port, self.now(), seconds))
                # An entry node that has missed the end of a masqueraded connection would send the port's next one to the same task.
                is_lost = connection.is_masqueraded() and connection.task is not None and connection.task.lost_at != NEVER and not connection.error
                # So would a node that has only seen the first SYN.
                is_retired = is_lost or connection.has_repeated_syn or connection.has_moved(self.now())
                ports.append(next(unused_ports) if is_retired else port)

        async def connect_in_turn(role: Role) -> None:
            while self._is_running:
                await connect(role, self._rng.uniform(*SECONDS[role]))
                await asyncio.sleep(TICK_SECONDS)

        async def request_periodically() -> None:
            """Does not wait for responses, so that a hanging request hides no later failure."""
            while self._is_running:
                self._spawn(connect(Role.REQUEST))
                await asyncio.sleep(REQUEST_INTERVAL if route.is_outside else 2 * REQUEST_INTERVAL)

        self._spawn(request_periodically())
        for role, count in (OUTSIDE_CLIENTS if route.is_outside else INSIDE_CLIENTS).items():
            for _ in range(count):
                self._spawn(connect_in_turn(role))

    def stop_clients(self) -> None:
        """Opens no further connection, and ends the streams in an orderly way."""
        self._is_running = False
        self._call(asyncio.sleep(0))
        for connection in self.open_connections():
            connection.seconds = 0

    def sample(self, host: Namespace, route: Route, count: int) -> list[Connection]:
        """Makes `count` requests from ports that the kernel selects."""
        connections: list[Connection] = []

        async def request_in_turn() -> None:
            while len(connections) < count:
                connections.append(Connection(route, Role.REQUEST, 0, self.now()))
                if (await self._connect(host, connections[-1])).error == TIMEOUT:
                    return

        async def request_all() -> None:
            await asyncio.gather(*(request_in_turn() for _ in range(CONCURRENT_SAMPLES)))

        self._call(request_all())
        return connections

    async def _connect(self, host: Namespace, connection: Connection) -> Connection:
        """Runs a connection to its end."""
        number, connection.progress_at = next(self._numbers), connection.began_at
        with host.open_socket(family=address_family(connection.route.vip), timeout=0) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if connection.role is Role.LATE_READER:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, LATE_READER_BUFFER_BYTES)
            if connection.port:
                client.bind(("", connection.port))
            try:
                async with asyncio.timeout(None) as timeout:
                    self._open[number] = connection, timeout
                    connect_began = time.monotonic()
                    try:
                        await self._loop.sock_connect(client, (connection.route.vip, 80))
                    finally:
                        connection.has_repeated_syn = time.monotonic() - connect_began >= SYN_TIMEOUT_SECONDS
                        connection.port = client.getsockname()[1]
                    connection.is_established = True
                    client.send(b"%d\n" % number)
                    await (self._send if connection.role is Role.SENDER else self._receive)(client, connection)
            except OSError as error:
                if error.errno == errno.EADDRNOTAVAIL:  # the port's previous connection is still closing
                    del self._open[number]
                    return connection
                connection.error = TIMEOUT if isinstance(error, TimeoutError) else describe_error(error)
                connection.is_half_closed = client.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == TCP_FIN_WAIT2
                abort_on_close(client)
        self._record_progress(connection)
        connection.ended_at = self.now()
        self.finished.put(connection)
        del self._open[number]
        return connection

    async def _send(self, client: socket.socket, connection: Connection) -> None:
        def is_done() -> bool:
            """A stalled sender continues, so that the verdict covers the whole stall."""
            now, task = self.now(), connection.task
            return now > connection.began_at + connection.seconds and now - connection.progress_at < RECORDED_PAUSE_SECONDS and bool(task) and task.lost_at == NEVER

        while not is_done():
            await asyncio.sleep(MESSAGE_INTERVAL)
            with contextlib.suppress(BlockingIOError):
                if not client.recv(1):
                    return
            client.send(b".")
        client.shutdown(socket.SHUT_WR)
        await self._loop.sock_recv(client, 1)

    async def _receive(self, client: socket.socket, connection: Connection) -> None:
        if connection.role is Role.LATE_READER:
            while self.now() < connection.began_at + connection.seconds:
                await asyncio.sleep(MESSAGE_INTERVAL)
                connection.progress_at = self.now()
        while chunk := await self._loop.sock_recv(client, 65536):
            connection.received_bytes += len(chunk)
            self._record_progress(connection)
