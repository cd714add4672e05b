"""Polling with a deadline."""

import contextlib
import os
import sys
import time
from collections.abc import Callable
from typing import TypeVar

LIMIT = 90  # seconds to wait for any condition, on a machine that is busy with other tests
INTERVAL = 0.1  # seconds between two calls of a condition
BACKOFF_FRACTION, MAX_INTERVAL = 1 / 8, 1  # with backoff, the interval grows to this fraction of the time waited, up to a second

T = TypeVar("T")


class WaitTimeout(AssertionError):
    """A condition did not become true in time."""


class NoResponse(AssertionError):
    """A daemon's API is unreachable or still loading."""


def backoff_interval(waited: float) -> float:
    """Returns the next interval of a wait. Benchmarks and the timing stage measure their waits, so they do not back off."""
    if "pytest" not in sys.modules or os.environ.get("MUSTER_TIMING") == "1":
        return INTERVAL
    return min(max(waited * BACKOFF_FRACTION, INTERVAL), MAX_INTERVAL)


def poll(condition: Callable[[], T], timeout: float = LIMIT, interval: float | None = INTERVAL) -> T:
    """Calls `condition` until its result is true or the timeout expires. Returns the last result. An interval of None backs off.

    A daemon that does not respond may be starting, so NoResponse is raised only by the last call.
    """
    began = time.monotonic()
    while time.monotonic() - began < timeout:
        with contextlib.suppress(NoResponse):
            if result := condition():
                return result
        waited = time.monotonic() - began
        time.sleep(interval if interval is not None else max(0, min(backoff_interval(waited), timeout - waited)))
    return condition()


def seconds_until(condition: Callable[[], object], timeout: float = LIMIT, interval: float = INTERVAL) -> float | None:
    """Returns the time until `condition` was true, or None after the timeout."""
    began = time.monotonic()
    return time.monotonic() - began if poll(condition, timeout, interval) else None


def wait_until(condition: Callable[[], T], what: str = "", *, detail: Callable[[], object] | None = None,
               timeout: float = LIMIT, interval: float | None = None) -> T:
    """Returns the first true result of `condition`, or raises WaitTimeout with `what` and the result of `detail`.

    The calls become less frequent during a long wait. Pass `interval` if the condition also checks an invariant, or holds only briefly.
    """
    __tracebackhide__ = True
    message = f"timed out after {timeout:g} s" + (f" waiting until {what}" if what else "")
    try:
        if result := poll(condition, timeout, interval):
            return result
    except NoResponse as error:
        raise WaitTimeout(f"{message}: {error}") from None
    raise WaitTimeout(message + (f"\n{detail()}" if detail else ""))
