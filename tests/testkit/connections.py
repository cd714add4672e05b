"""TCP connections of which a test holds both ends."""

import dataclasses
import select
import socket

from .netns import Namespace, address_family
from .waiting import LIMIT

TCP_REPAIR = 19  # linux/tcp.h


def close_silently(end: socket.socket) -> None:
    """Closes a socket without a FIN or a reset, as a power failure does."""
    end.setsockopt(socket.SOL_TCP, TCP_REPAIR, 1)
    end.close()


def has_ended(client: socket.socket) -> bool:
    """Returns true after a reset or a FIN. It sends nothing, like a client that waits for a response."""
    events = select.poll()
    events.register(client, select.POLLRDHUP)
    return bool(events.poll(0))


@dataclasses.dataclass
class Connection:
    client: socket.socket
    server: socket.socket

    @classmethod
    def open(cls, namespace: Namespace, destination: tuple[str, int], listener: socket.socket, source_port: int = 0) -> "Connection":
        client = namespace.open_socket(family=address_family(destination[0]), timeout=LIMIT)
        if source_port:
            client.bind(("", source_port))
        client.connect(destination)
        client.sendall(b"x")
        listener.settimeout(LIMIT)
        while True:  # the daemon's probes send no data
            server = listener.accept()[0]
            server.settimeout(LIMIT)
            try:
                if server.recv(1):
                    return cls(client, server)
            except ConnectionResetError:
                pass
            server.close()

    def works(self) -> bool:
        try:
            return all(sender.send(b"x") and receiver.recv(1) == b"x" for sender, receiver in ((self.client, self.server), (self.server, self.client)))
        except ConnectionError:
            return False

    def close(self) -> None:
        self.client.close()
        self.server.close()
