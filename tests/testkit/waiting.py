"""Polling with a deadline."""

import contextlib
import time
from collections.abc import Callable
from typing import TypeVar

LIMIT = 90  # seconds to wait for any condition, on a machine that is busy with other tests

T = TypeVar("T")


class WaitTimeout(AssertionError):
    """A condition did not become true in time."""


class NoResponse(AssertionError):
    """A daemon's API is unreachable or still loading."""


def poll(condition: Callable[[], T], timeout: float = LIMIT, interval: float = 0.1) -> T:
    """Calls `condition` until its result is true or the timeout expires. Returns the last result.

    A daemon that does not respond may be starting, so NoResponse is raised only by the last call.
    """
    deadline = time.monotonic() + timeout
    while time.monotonic() < deadline:
        with contextlib.suppress(NoResponse):
            if result := condition():
                return result
        time.sleep(interval)
    return condition()


def seconds_until(condition: Callable[[], object], timeout: float = LIMIT, interval: float = 0.1) -> float | None:
    """Returns the time until `condition` was true, or None after the timeout."""
    began = time.monotonic()
    return time.monotonic() - began if poll(condition, timeout, interval) else None


def wait_until(condition: Callable[[], T], what: str = "", *, detail: Callable[[], object] | None = None,
               timeout: float = LIMIT, interval: float = 0.1) -> T:
    """Returns the first true result of `condition`, or raises WaitTimeout with `what` and the result of `detail`."""
    __tracebackhide__ = True
    message = f"timed out after {timeout:g} s" + (f" waiting until {what}" if what else "")
    try:
        if result := poll(condition, timeout, interval):
            return result
    except NoResponse as error:
        raise WaitTimeout(f"{message}: {error}") from None
    raise WaitTimeout(message + (f"\n{detail()}" if detail else ""))
