"""HTTP clients for the ingress benchmarks."""
import asyncio
import multiprocessing
import random
import socket
import time
from multiprocessing.connection import Connection

from edge.mock_cluster import host_of

CLIENTS = 50
TIMEOUT_SECONDS = 10.0


def request_text(host: str, post: bool = False, keep_alive: bool = True) -> bytes:
    lines = [("POST" if post else "GET") + " / HTTP/1.1", f"Host: {host}", "Content-Length: 3" if post else "Accept: */*"]
    if not keep_alive:
        lines.append("Connection: close")
    return ("\r\n".join(lines) + "\r\n\r\n" + ("x=1" if post else "")).encode()


class Clients:
    """Half of the clients use keep-alive, and a tenth of the requests are POST. No client retries."""

    def __init__(self, port: int, apps: int, rate: int) -> None:
        self.port, self.apps, self.interval = port, apps, CLIENTS / rate
        self.sent, self.failed, self.stopped = 0, list[str](), False

    async def run(self, child_pipe: Connection) -> None:
        clients = [asyncio.create_task(self.client(keep_alive=number % 2 == 0)) for number in range(CLIENTS)]
        while not child_pipe.poll():
            await asyncio.sleep(0.05)
        self.stopped = True
        await asyncio.gather(*clients)
        child_pipe.send((self.sent, self.failed))

    async def client(self, keep_alive: bool) -> None:
        await asyncio.sleep(random.random() * self.interval)
        start, turn = time.monotonic(), 0
        reader = writer = None
        while not self.stopped:
            self.sent += 1
            post = random.random() < 0.1
            try:
                async with asyncio.timeout(TIMEOUT_SECONDS):
                    if writer is None:
                        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
                    writer.write(request_text(host_of(random.randrange(self.apps)), post, keep_alive))
                    head = await reader.readuntil(b"\r\n\r\n")
                    await reader.readexactly(int(head.lower().partition(b"content-length: ")[2].split(b"\r")[0] or 0))
                error_text = "" if head.split()[1] == b"200" else head.split(b"\r")[0].decode()
            except (OSError, asyncio.IncompleteReadError, TimeoutError) as error:
                error_text = repr(error)
            if error_text:
                self.failed.append(("POST: " if post else "GET: ") + error_text)
            if writer is not None and (error_text or not keep_alive):
                writer.close()
                writer = None
            turn += 1
            await asyncio.sleep(max(0.0, start + turn * self.interval - time.monotonic()))


def run_clients(port: int, apps: int, rate: int, child_pipe: Connection) -> None:
    asyncio.run(Clients(port, apps, rate).run(child_pipe))


class Load:
    """Runs Clients in a separate process until stop(). A forked process would keep the instances' ports open."""

    def __init__(self, port: int, apps: int, rate: int) -> None:
        context = multiprocessing.get_context("spawn")
        self.parent_pipe, child_pipe = context.Pipe()
        self.process = context.Process(target=run_clients, args=(port, apps, rate, child_pipe), daemon=True)
        self.process.start()

    def stop(self) -> tuple[int, list[str]]:
        """Returns the number of requests, and a description of each failure."""
        self.parent_pipe.send("end")
        if not self.parent_pipe.poll(60):
            raise RuntimeError("the clients did not stop within 60 s")
        result: tuple[int, list[str]] = self.parent_pipe.recv()
        self.process.join()
        return result


def responding_instance(connection: socket.socket, app: int) -> bytes:
    """Sends a request, and returns the number of the instance that responded."""
    connection.sendall(request_text(host_of(app)))
    return connection.recv(65536).rpartition(b"\r\n\r\n")[2]


def connect(port: int) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_SECONDS)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def receives_requests(port: int, app: int, instance: int) -> bool:
    """Returns true if the instance receives any of ten requests to the app."""
    with connect(port) as connection:
        return str(instance).encode() in [responding_instance(connection, app) for _ in range(10)]


def time_to_first_response(port: int, app: int, instance: int) -> float:
    """Returns the seconds until the instance responds to a request to the app."""
    start = time.monotonic()
    wanted = str(instance).encode()
    with connect(port) as connection:
        while time.monotonic() - start < TIMEOUT_SECONDS:
            if responding_instance(connection, app) == wanted:
                return time.monotonic() - start
            time.sleep(0.001)
    return TIMEOUT_SECONDS
