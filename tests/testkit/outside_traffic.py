"""TCP servers, and clients that keep connections open and open new ones. Each side runs in one background thread.

A server first sends a line with its name and the client's address. It then echoes lines, except for two commands: `get N` sends N
bytes and closes, and `push` makes it send empty lines periodically.
"""

import asyncio
import collections
import contextlib
import socket
import threading
from collections.abc import Coroutine
from typing import Any, TypeVar

from .netns import Namespace, address_family
from .waiting import LIMIT, poll, wait_until

MESSAGE_INTERVAL, CONNECT_INTERVAL = 0.5, 0.05  # seconds
NEW_CONNECTION_TIMEOUT = 30  # seconds; allows for a busy machine

T = TypeVar("T")


class EventLoop:
    """A context manager that runs asyncio in a thread, and cancels all coroutines on exit."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._tasks: set[asyncio.Task[Any]] = set()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()

    def __enter__(self: T) -> T:
        return self

    def __exit__(self, *_: Any) -> None:
        async def cancel_all() -> None:
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        self._call(cancel_all())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def _call(self, coroutine: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result()

    def _spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        def start() -> None:
            task = self._loop.create_task(coroutine)
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

        self._loop.call_soon_threadsafe(start)


class Servers(EventLoop):
    def serve(self, host: Namespace, port: int, name: str) -> None:
        """Listens on all addresses of both families, until the context ends."""
        with host.entered():
            has_ipv6 = socket.has_dualstack_ipv6()
            listener = socket.create_server(("", port), family=socket.AF_INET6 if has_ipv6 else socket.AF_INET, dualstack_ipv6=has_ipv6,
                                            backlog=1024)
        listener.setblocking(False)
        self._spawn(self._accept(listener, name))

    async def _accept(self, listener: socket.socket, name: str) -> None:
        with listener:
            while True:
                accepted, (source, *_) = await self._loop.sock_accept(listener)
                self._spawn(self._respond(accepted, f"{name} {source.removeprefix('::ffff:')}\n"))

    async def _respond(self, accepted: socket.socket, greeting: str) -> None:
        reader, writer = await asyncio.open_connection(sock=accepted)
        with contextlib.closing(writer), contextlib.suppress(OSError):
            writer.write(greeting.encode())
            while line := await reader.readline():
                if line.startswith(b"get "):
                    writer.write(bytes(int(line[4:])))
                    await writer.drain()
                    return
                if line == b"push\n":
                    self._spawn(self._push(writer))
                else:
                    writer.write(line)

    @staticmethod
    async def _push(writer: asyncio.StreamWriter) -> None:
        while not writer.is_closing():
            writer.write(b"\n")
            await asyncio.sleep(MESSAGE_INTERVAL)


class Connection:
    """An open connection. `source` is the address that the task sees, and `error` is empty until the connection breaks."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, greeting: bytes) -> None:
        self.reader, self.writer = reader, writer
        self.task, self.source = greeting.decode().split()
        self.error = ""
        self.sent_round = self.echoed_round = 0


class Clients(EventLoop):
    """The clients of one address and port."""

    def __init__(self, host: Namespace, address: str, port: int = 80) -> None:
        super().__init__()
        self._host, self._server = host, (address, port)
        self._round, self._pending, self._is_connecting = 0, 0, False
        self.connections: list[Connection] = []
        self.new_tasks: list[str] = []  # the task of each successful new connection, in order
        self.new_errors: list[str] = []
        self.slowest_seconds = 0.0  # of the successful new connections

    # Open connections

    def open(self, senders: int = 80, receivers: int = 20, idle: int = 0) -> None:
        """Opens connections. Senders send periodically, receivers acknowledge data, and idle ones are silent. All send during broken()."""
        async def open_one(role: str) -> None:
            connection = await asyncio.wait_for(self._connect(), LIMIT)
            self.connections.append(connection)
            self._spawn(self._read(connection))
            self._spawn(self._write(connection, role))

        async def open_all() -> None:
            await asyncio.gather(*map(open_one, ["sender"] * senders + ["receiver"] * receivers + ["idle"] * idle))

        self._call(open_all())

    def broken(self, timeout: float = LIMIT) -> list[tuple[str, str]]:
        """Makes a round trip on each open connection. Returns the task and the error of each that fails; the error can be "hangs"."""
        self._round += 1

        def unfinished() -> list[Connection]:
            return [one for one in self.connections if not one.error and one.echoed_round < self._round]

        poll(lambda: not unfinished(), timeout)
        return [(one.task, "hangs") for one in unfinished()] + [(one.task, one.error) for one in self.connections if one.error]

    def tasks(self) -> collections.Counter[str]:
        return collections.Counter(one.task for one in self.connections)

    def sources(self) -> set[str]:
        return {one.source for one in self.connections}

    async def _connect(self) -> Connection:
        client = self._host.open_socket(family=address_family(self._server[0]), timeout=0)
        with contextlib.ExitStack() as on_failure:
            on_failure.enter_context(client)
            await self._loop.sock_connect(client, self._server)
            reader, writer = await asyncio.open_connection(sock=client)
            on_failure.callback(writer.close)
            if not (greeting := await reader.readline()):
                raise ConnectionError("the server closed the connection")
            on_failure.pop_all()
        return Connection(reader, writer, greeting)

    @staticmethod
    async def _read(connection: Connection) -> None:
        with contextlib.closing(connection.writer):
            try:
                while line := await connection.reader.readline():
                    if line.strip():
                        connection.echoed_round = int(line)
                connection.error = "closed"
            except OSError as error:
                connection.error = "reset" if isinstance(error, (ConnectionResetError, BrokenPipeError)) else repr(error)

    async def _write(self, connection: Connection, role: str) -> None:
        if role == "receiver":
            connection.writer.write(b"push\n")
        while not connection.writer.is_closing():
            if role == "sender" or connection.sent_round < self._round:
                connection.sent_round = self._round
                connection.writer.write(b"%d\n" % self._round)
            await asyncio.sleep(MESSAGE_INTERVAL)

    # New connections

    def start_connecting(self) -> None:
        """Opens and closes connections periodically, without retries."""
        async def connect_periodically() -> None:
            while self._is_connecting:
                self._pending += 1
                self._spawn(self._connect_once())
                await asyncio.sleep(CONNECT_INTERVAL)

        self._is_connecting = True
        self._spawn(connect_periodically())

    def wait_for_new_connections(self, count: int = 20) -> list[str]:
        """Waits for `count` further successful connections, and returns their tasks."""
        __tracebackhide__ = True
        before = len(self.new_tasks)
        wait_until(lambda: len(self.new_tasks) >= before + count, "new connections succeed", detail=lambda: self.new_errors[-5:])
        return self.new_tasks[before:]

    def stop_connecting(self) -> list[str]:
        """Waits for the attempts in progress, and returns all errors."""
        self._is_connecting = False
        self._call(asyncio.sleep(0))
        wait_until(lambda: self._pending == 0, "all connection attempts have ended")
        return self.new_errors

    async def _connect_once(self) -> None:
        began = self._loop.time()
        try:
            connection = await asyncio.wait_for(self._connect(), NEW_CONNECTION_TIMEOUT)
            connection.writer.close()
            self.new_tasks.append(connection.task)
            self.slowest_seconds = max(self.slowest_seconds, self._loop.time() - began)
        except (OSError, asyncio.TimeoutError) as error:
            self.new_errors.append(repr(error))
        finally:
            self._pending -= 1

    # Downloads

    def download(self, count: int, size: int, timeout: float = LIMIT) -> int:
        """Runs concurrent downloads of `size` bytes, and returns how many have finished in time."""
        async def download_one() -> bool:
            connection = await self._connect()
            with contextlib.closing(connection.writer):
                connection.writer.write(b"get %d\n" % size)
                return len(await connection.reader.read()) == size

        async def download_all() -> int:
            results = await asyncio.gather(*(asyncio.wait_for(download_one(), timeout) for _ in range(count)), return_exceptions=True)
            return sum(result is True for result in results)

        return self._call(download_all())
