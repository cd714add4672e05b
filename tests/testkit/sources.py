"""The platform outside Mesos: a DNS server that lists backends, the backends, and clients that count their responses."""

import collections
import contextlib
import itertools
import pathlib
import selectors
import signal
import socket
import socketserver
import struct
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import dns.exception
import dns.message
import dns.query

from .logs import watch_log
from .netns import Namespace, address_family
from .programs import background, find_program
from .waiting import wait_until

Endpoint = tuple[str, int]
Enter = Callable[[], contextlib.AbstractContextManager[Any]]  # moves the calling thread into a network namespace

FAILED = "failed"

_udp_ports = itertools.cycle(range(10_000, 30_000))


def service_records(name: str, endpoints: Iterable[Endpoint], priority: int = 0) -> list[str]:
    """Returns the records of a headless Kubernetes service: one SRV record and one target for each endpoint."""
    records = []
    for address, port in endpoints:
        target = f"{address.replace('.', '-').replace(':', '-')}.{name.rpartition('_tcp.')[2]}."
        records += [f"{name}. SRV {priority} 1 {port} {target}", f"{target} {'AAAA' if ':' in address else 'A'} {address}"]
    return records


class ZoneServer:
    """Knot DNS with one zone. It starts in the network namespace of `enter`."""

    def __init__(self, directory: pathlib.Path, address: str, zone: str, ttl: int, enter: Enter = contextlib.nullcontext) -> None:
        self.address, self._zone, self._ttl, self._enter = address, zone, ttl, enter
        self._directory, self._serial = directory / f"knot-{address}", 0
        self._directory.mkdir(exist_ok=True)
        self._running = contextlib.ExitStack()
        self._process: Any = None
        (self._directory / "knot.conf").write_text(
            f"server:\n  rundir: {self._directory}\n  listen: {address}@53\n  udp-workers: 1\n  tcp-workers: 1\n  background-workers: 1\n"
            f"database:\n  storage: {self._directory}\n"
            f"zone:\n  - domain: {zone}\n    file: {self._directory}/zone\n    journal-content: none\n    zonefile-sync: -1\n")
        self.set_records([])

    def __enter__(self) -> "ZoneServer":
        self.start()
        return self

    def __exit__(self, *error: Any) -> None:
        self._running.__exit__(*error)

    def start(self) -> None:
        if self._process:
            return
        log = self._running.enter_context((self._directory / "log").open("a"))
        self._running.enter_context(watch_log("Knot's log", self._directory / "log"))
        with self._enter():
            self._process = self._running.enter_context(
                background(find_program("knotd"), "-c", self._directory / "knot.conf", stdout=log, stderr=log))
        self._wait_for_serial()

    def stop(self) -> None:
        self._running.close()
        self._process = None

    def set_records(self, records: Iterable[str]) -> None:
        """Replaces all records in one step, and returns when the server responds with them."""
        self._serial += 1
        head = [f"$TTL {self._ttl}", f"{self._zone}. SOA ns.invalid. root.invalid. {self._serial} 60 60 600 {self._ttl}",
                f"{self._zone}. NS ns.invalid."]
        (self._directory / "zone.new").write_text("\n".join([*head, *records, ""]))
        (self._directory / "zone.new").rename(self._directory / "zone")
        if self._process:
            self._process.send_signal(signal.SIGHUP)
            self._wait_for_serial()

    def _wait_for_serial(self) -> None:
        def is_current() -> bool:
            with self._enter(), contextlib.suppress(OSError, dns.exception.DNSException):
                response = dns.query.udp(dns.message.make_query(self._zone, "SOA"), self.address, timeout=1)
                return any(records[0].serial == self._serial for records in response.answer)
            return False

        wait_until(is_current, f"Knot serves version {self._serial} of {self._zone}", interval=0.01)


class ScriptedNameServer(contextlib.ExitStack):
    """Responds over UDP and TCP with `respond(query, is_tcp)`, which returns bytes, or None to stay silent."""

    def __init__(self, address: str, respond: Callable[[dns.message.Message, bool], bytes | None]) -> None:
        super().__init__()
        self.respond = respond
        owner = self

        class DatagramHandler(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                if response := owner.respond(dns.message.from_wire(self.request[0]), False):
                    self.request[1].sendto(response, self.client_address)

        class StreamHandler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(ConnectionError):
                    while size := self.rfile.read(2):
                        if response := owner.respond(dns.message.from_wire(self.rfile.read(struct.unpack("!H", size)[0])), True):
                            self.wfile.write(struct.pack("!H", len(response)) + response)

        class StreamServer(socketserver.ThreadingTCPServer):
            daemon_threads = allow_reuse_address = True

        for server in (socketserver.UDPServer((address, 53), DatagramHandler), StreamServer((address, 53), StreamHandler)):
            self.enter_context(server)
            self.callback(server.shutdown)
            threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()


class Backends:
    """Servers that respond to HTTP requests and to datagrams with "outside ADDRESS PORT". Their addresses must be local."""

    def __init__(self, namespace: Namespace) -> None:
        self._namespace, self._selector, self._lock = namespace, selectors.DefaultSelector(), threading.Lock()
        self._listeners: dict[Endpoint, list[socket.socket]] = {}
        self._is_running = True
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def __enter__(self) -> "Backends":
        return self

    def __exit__(self, *_: object) -> None:
        self._is_running = False
        self._thread.join()
        for key in list(self._selector.get_map().values()):
            key.data[0].close()
        self._selector.close()

    def listen(self, endpoints: Iterable[Endpoint]) -> None:
        """Listens on exactly these endpoints. The others then refuse connections."""
        wanted = set(endpoints)
        with self._lock, self._namespace.entered():
            for endpoint in set(self._listeners) - wanted:
                for listener in self._listeners.pop(endpoint):
                    self._selector.unregister(listener)
                    listener.close()
            for endpoint in wanted - set(self._listeners):
                stream = socket.create_server(endpoint, family=address_family(endpoint[0]), backlog=256)
                datagrams = socket.socket(address_family(endpoint[0]), socket.SOCK_DGRAM)
                datagrams.bind(endpoint)
                self._listeners[endpoint] = [stream, datagrams]
                self._watch(stream, self._accept)
                self._watch(datagrams, self._echo)

    def _watch(self, one: socket.socket, handler: Callable[[socket.socket], None]) -> None:
        one.setblocking(False)
        self._selector.register(one, selectors.EVENT_READ, (one, handler))

    def _serve(self) -> None:
        while self._is_running:
            for key, _ in self._selector.select(0.05):
                with self._lock, contextlib.suppress(OSError):
                    key.data[1](key.data[0])

    def _accept(self, listener: socket.socket) -> None:
        self._watch(listener.accept()[0], self._respond)

    def _respond(self, connection: socket.socket) -> None:
        self._selector.unregister(connection)
        with connection:
            if connection.recv(65536):
                body = self._identity(connection)
                connection.send(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    def _echo(self, datagrams: socket.socket) -> None:
        datagrams.sendto(self._identity(datagrams), datagrams.recvfrom(2048)[1])

    @staticmethod
    def _identity(one: socket.socket) -> bytes:
        return "outside {} {}".format(*one.getsockname()).encode()


def request_once(endpoint: Endpoint, host: str = "", udp: bool = False, timeout: float = 30) -> str:
    """Sends a request over a new connection or flow. Returns the body, or a text that starts with FAILED."""
    try:
        with socket.socket(address_family(endpoint[0]), socket.SOCK_DGRAM if udp else socket.SOCK_STREAM) as client:
            client.settimeout(timeout)
            if udp:  # a reused port would continue an earlier flow
                client.bind(("", next(_udp_ports)))
            client.connect(endpoint)
            client.sendall(f"GET / HTTP/1.1\r\nHost: {host or 'vip'}\r\nConnection: close\r\n\r\n".encode())
            if udp:
                return client.recv(2048).decode()
            head, _, body = b"".join(iter(lambda: client.recv(65536), b"")).decode().partition("\r\n\r\n")
    except OSError as error:
        return f"{FAILED}: {error!r}"
    return body.strip() if head[9:12] == "200" else f"{FAILED}: status {head[9:12]}"


class Responses(collections.Counter[str]):
    """The number of responses with each text."""

    def endpoints(self) -> set[Endpoint]:
        """Returns the outside backends that have responded."""
        return {(text.split()[1], int(text.split()[2])) for text in self if text.startswith("outside")}

    def failures(self) -> dict[str, int]:
        return {text: count for text, count in self.items() if text.startswith(FAILED)}

    def percent(self, prefix: str = "outside") -> float:
        """Returns the share of the responses that start with `prefix`. Raises if a request has failed."""
        assert not self.failures(), self
        return 100 * sum(count for text, count in self.items() if text.startswith(prefix)) / self.total()


def send_requests(count: int, endpoint: Endpoint, **options: Any) -> Responses:
    return Responses(request_once(endpoint, **options) for _ in range(count))


@contextlib.contextmanager
def steady_client(enter: Enter, endpoint: Endpoint, per_second: int = 20, **options: Any) -> Iterator[Responses]:
    """Sends requests until the context closes. Each has its own thread, so that a slow one does not delay the next."""
    responses, lock, is_done = Responses(), threading.Lock(), threading.Event()

    def send() -> None:
        text = request_once(endpoint, **options)
        with lock:
            responses[text] += 1

    def run() -> None:
        pending = []
        while not is_done.is_set():
            pending.append(threading.Thread(target=send, daemon=True))
            pending[-1].start()
            time.sleep(1 / per_second)
        for thread in pending:
            thread.join()

    with enter():
        client = threading.Thread(target=run, daemon=True)
        client.start()
    try:
        yield responses
    finally:
        is_done.set()
        client.join()
