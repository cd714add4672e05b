"""Requests to a HAProxy, for bench/run edge."""
import asyncio
import multiprocessing
import random
import socket
import time
from multiprocessing.connection import Connection

from edge_cluster import host_of

CLIENTS = 50
LIMIT = 10.0  # seconds that a client waits


def request_text(host: str, post: bool = False, keep: bool = True) -> bytes:
    lines = [("POST" if post else "GET") + " / HTTP/1.1", f"Host: {host}", "Content-Length: 3" if post else "Accept: */*"]
    if not keep:
        lines.append("Connection: close")
    return ("\r\n".join(lines) + "\r\n\r\n" + ("x=1" if post else "")).encode()


class Clients:
    """Half of them keep their connection, a tenth of the requests are POST, and none is sent twice."""

    def __init__(self, port: int, apps: int, rate: int) -> None:
        self.port, self.apps, self.pause = port, apps, CLIENTS / rate
        self.asked, self.failed, self.ended = 0, list[str](), False

    async def run(self, there: Connection) -> None:
        clients = [asyncio.create_task(self.client(keep=number % 2 == 0)) for number in range(CLIENTS)]
        while not there.poll():
            await asyncio.sleep(0.05)
        self.ended = True
        await asyncio.gather(*clients)
        there.send((self.asked, self.failed))

    async def client(self, keep: bool) -> None:
        await asyncio.sleep(random.random() * self.pause)
        begun, turn = time.monotonic(), 0
        reader = writer = None
        while not self.ended:
            self.asked += 1
            try:
                async with asyncio.timeout(LIMIT):
                    if writer is None:
                        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
                    writer.write(request_text(host_of(random.randrange(self.apps)), random.random() < 0.1, keep))
                    head = await reader.readuntil(b"\r\n\r\n")
                    await reader.readexactly(int(head.lower().partition(b"content-length: ")[2].split(b"\r")[0] or 0))
                fault = "" if head.split()[1] == b"200" else head.split(b"\r")[0].decode()
            except (OSError, asyncio.IncompleteReadError, TimeoutError) as error:
                fault = repr(error)
            if fault:
                self.failed.append(fault)
            if writer is not None and (fault or not keep):
                writer.close()
                writer = None
            turn += 1
            await asyncio.sleep(max(0.0, begun + turn * self.pause - time.monotonic()))


def work(port: int, apps: int, rate: int, there: Connection) -> None:
    asyncio.run(Clients(port, apps, rate).run(there))


class Load:
    """Clients in a process of their own, until end(). Not forked: it would keep the instances' ports open."""

    def __init__(self, port: int, apps: int, rate: int) -> None:
        context = multiprocessing.get_context("spawn")
        self.here, there = context.Pipe()
        self.process = context.Process(target=work, args=(port, apps, rate, there), daemon=True)
        self.process.start()

    def end(self) -> tuple[int, list[str]]:
        """How many requests there were, and what became of those that failed."""
        self.here.send("end")
        if not self.here.poll(60):
            raise RuntimeError("the clients did not stop within 60 s")
        found: tuple[int, list[str]] = self.here.recv()
        self.process.join()
        return found


def ask(server: socket.socket, app: int) -> bytes:
    """The instance that answers."""
    server.sendall(request_text(host_of(app)))
    return server.recv(65536).rpartition(b"\r\n\r\n")[2]


def connect(port: int) -> socket.socket:
    server = socket.create_connection(("127.0.0.1", port), timeout=LIMIT)
    server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return server


def answers(port: int, app: int, instance: int) -> bool:
    """Whether that instance gets any of some requests to the app."""
    with connect(port) as server:
        return str(instance).encode() in [ask(server, app) for _ in range(10)]


def first_answer(port: int, app: int, instance: int) -> float:
    """Seconds until a request to the app is answered by that instance."""
    begun = time.monotonic()
    wanted = str(instance).encode()
    with connect(port) as server:
        while time.monotonic() - begun < LIMIT:
            if ask(server, app) == wanted:
                return time.monotonic() - begun
            time.sleep(0.001)
    return LIMIT
