"""The client for muster-dev's control socket (dev/control.hpp). Tests poll through it, because a process per poll costs 17 ms of CPU."""

import contextlib
import json
import os
import socket
from collections.abc import Iterator
from typing import Any

from .waiting import LIMIT

MAX_DESCRIPTORS = 8


@contextlib.contextmanager
def call(cluster: str, **request: object) -> Iterator[tuple[dict[str, Any], list[int]]]:
    """Yields the response and its file descriptors, which are closed on exit. Raises OSError if the request fails."""
    with contextlib.ExitStack() as stack:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(f"\0muster-dev-{cluster}")  # with a timeout, this would fail while the server's backlog is full
            connection.settimeout(LIMIT)
            connection.sendall(json.dumps(request).encode() + b"\n")
            first_byte, descriptors, _, _ = socket.recv_fds(connection, 1, MAX_DESCRIPTORS)
            for descriptor in descriptors:
                stack.callback(os.close, descriptor)
            with connection.makefile("rb") as stream:
                line = first_byte + stream.readline()
        if not line.endswith(b"\n"):
            raise ConnectionResetError(f"the cluster {cluster} closed its control connection")
        body = json.loads(line)
        if "error" in body:
            raise OSError(f"the cluster {cluster} rejected {request}: {body['error']}")
        yield body, descriptors
