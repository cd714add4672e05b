"""The client for a daemon's HTTP API. Every call fails if the daemon does not respond, so that no test reads a dead daemon as healthy."""

import contextlib
import json
from collections.abc import Callable
from typing import Any

from .text import metric_value
from .waiting import NoResponse
from .web import request

API = "http://127.0.0.1:61421"

Response = tuple[int | None, str]  # the status and the body, or None and the error


class Api:
    """`send` takes a path and sends a GET request. `name` identifies the daemon in errors."""

    def __init__(self, name: str, send: Callable[[str], Response]) -> None:
        self._name, self._send = name, send

    @classmethod
    def direct(cls, url: str = API, name: str = "the daemon",
               enter: Callable[[], contextlib.AbstractContextManager[Any]] = contextlib.nullcontext) -> "Api":
        """Returns a client that connects from this process, inside the context that `enter` returns."""
        def send(path: str) -> Response:
            try:
                with enter():
                    return request(url + path)
            except ConnectionError as error:  # the daemon's cluster has stopped
                return None, repr(error)

        return cls(name, send)

    @classmethod
    def with_curl(cls, name: str, run: Callable[..., Any]) -> "Api":
        """Returns a client for a daemon on another host. `run` runs a command there, and returns a CompletedProcess with text."""
        def send(path: str) -> Response:
            done = run("curl", "--silent", "--show-error", "--max-time", "10", "--write-out", "\n%{http_code}", f"http://localhost:61421{path}")
            if done.returncode != 0:
                return None, done.stderr.strip()
            body, _, status = done.stdout.rpartition("\n")
            return int(status), body

        return cls(name, send)

    def text(self, path: str) -> str:
        """Returns the body. Raises NoResponse if the daemon is unreachable or still loading, and AssertionError for any other error."""
        __tracebackhide__ = True
        status, body = self._send(path)
        if status is None or status == 503:
            raise NoResponse(f"{self._name} did not serve {path}: {body.strip()}")
        assert status == 200, f"{self._name} responded to {path} with status {status}: {body.strip()}"
        return body

    def get(self, path: str) -> Any:
        __tracebackhide__ = True
        return json.loads(self.text(path))

    def responds(self) -> bool:
        return self._send("/v1/status")[0] == 200

    def problems(self) -> dict[str, str]:
        """Returns the problem texts of /v1/status by kind. Several texts of one kind are joined by line breaks."""
        problems = self.get("/v1/status")["problems"]
        return {kind: "\n".join(one["text"] for one in problems if one["kind"] == kind) for kind in (one["kind"] for one in problems)}

    def metric(self, series: str) -> float | None:
        """Returns the value of a series, given with its labels, or None if the series is absent."""
        return metric_value(self.text("/metrics"), series)
