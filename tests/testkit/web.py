"""A minimal HTTP client and stub servers."""

import contextlib
import http.client
import http.server
import json
import sys
import threading
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

_opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def request(url: str, headers: dict[str, str] | None = None, timeout: float = 10) -> tuple[int | None, str]:
    """Sends a GET request. Returns the status and the body, or None and the error if there is no response."""
    try:
        with _opener.open(urllib.request.Request(url, headers=headers or {}), timeout=timeout) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return None, repr(error)


def fetch(url: str, timeout: float = 10) -> str | None:
    """Returns the body of a response with status 200, or None."""
    status, body = request(url, timeout=timeout)
    return body if status == 200 else None


class Handler(http.server.BaseHTTPRequestHandler):
    """The base class for stub servers."""

    def parse_request(self) -> bool:
        """Rejects a Host header with a path, as nginx does."""
        if not super().parse_request():
            return False
        if "/" in self.headers.get("Host", ""):
            self.send_error(400, "invalid Host header")
            return False
        return True

    def respond(self, status: int, body: object = b"", headers: dict[str, str] | None = None) -> None:
        """Sends bytes and strings as they are, and any other body as JSON."""
        self.send_response(status)
        if not isinstance(body, (bytes, str)):
            body = json.dumps(body)
            self.send_header("Content-Type", "application/json")
        data = body.encode() if isinstance(body, str) else body
        for name, value in {"Content-Length": str(len(data)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def read_body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("Content-Length", 0)))

    def log_message(self, *_: Any) -> None:
        pass


class Server(http.server.ThreadingHTTPServer):
    """Serves in a background thread from construction until close()."""

    request_queue_size = 128

    def __init__(self, address: tuple[str, int], handler: type[http.server.BaseHTTPRequestHandler]) -> None:
        super().__init__(address, handler)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def server_bind(self) -> None:
        # HTTPServer's version looks up the host name, which can take seconds in a namespace without DNS.
        super(http.server.HTTPServer, self).server_bind()
        self.server_port = self.server_address[1]

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):  # tests kill clients on purpose
            super().handle_error(request, client_address)

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def __exit__(self, *_: object) -> None:
        self.close()


@contextlib.contextmanager
def serve_text(address: str, port: int, body: str) -> Iterator[Server]:
    """Responds to every GET request with `body`."""
    class TextHandler(Handler):
        def do_GET(self) -> None:
            self.respond(200, body)

    with Server((address, port), TextHandler) as server:
        yield server
