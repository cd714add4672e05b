"""Time limits, and named checks for the scripts that do not run in pytest."""

import os
import sys
from typing import NoReturn

failures: list[str] = []
time_limits: list[str] = []  # the subjects of check_duration(), for conftest.py


class TimeLimitExceeded(AssertionError):
    """An operation succeeded, but too slowly."""


def check(what: str, holds: object, detail: object = "") -> bool:
    """Prints and records the result of a check, and returns it. In pytest, use `assert` instead."""
    print(f"ok      {what}" if holds else f"FAILED  {what}\n  {str(detail)[-4000:]}", flush=True)
    if not holds:
        failures.append(what)
    return bool(holds)


def finish() -> NoReturn:
    """Lists the failed checks, and exits with status 1 if there were any."""
    print(f"{len(failures)} failed" + "".join(f"\n  {what}" for what in failures), flush=True)
    sys.exit(1 if failures else 0)


def check_duration(what: str, seconds: float, limit: float) -> None:
    """Prints a measured duration. If MUSTER_TIMING=1, also asserts that it is below the limit."""
    __tracebackhide__ = True
    time_limits.append(what)
    description = f"{what} (took {seconds:.2f} s, limit {limit:.2f} s)"
    print(description, flush=True)
    if seconds >= limit and os.environ.get("MUSTER_TIMING") == "1":
        raise TimeLimitExceeded(description)
