"""Helpers that all end-to-end tests share: skips, time limits, and assertions that do not depend on wording."""

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from typing import NoReturn

SKIP_STATUS = 77
LIMIT = 90  # seconds to wait for any condition, on a machine that is busy with other tests


class WaitFailed(Exception):
    """A wait timed out. The test stops, because later steps depend on the condition."""


def skip(reason: str) -> NoReturn:
    """Skips the test. Call it before the first check, and only for a missing prerequisite."""
    print(f"SKIPPED: {reason}", flush=True)
    sys.exit(SKIP_STATUS)


def find_program(name: str) -> str | None:
    return shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin:/sbin")


def require_programs(*names: str) -> None:
    missing = [name for name in names if not find_program(name)]
    if missing:
        skip(f"not installed: {', '.join(missing)}")


def require_namespaces() -> None:
    if os.geteuid() != 0:
        skip("root is required to create network namespaces")
    probe = subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True, text=True, timeout=LIMIT, check=False)
    if probe.returncode != 0:
        skip(f"cannot create namespaces: {probe.stderr.strip()}")


def require_ipv6() -> None:
    if not os.path.exists("/proc/net/if_inet6"):
        skip("the kernel has no IPv6 support")


def check_duration(check: Callable[[str, bool], None], what: str, seconds: float, limit: float) -> None:
    """Enforces a time limit with the caller's `check` if MUSTER_TIMING=1. Otherwise only prints the measurement."""
    description = f"{what} (took {seconds:.2f} s, limit {limit:.2f} s)"
    if os.environ.get("MUSTER_TIMING") == "1":
        check(description, seconds < limit)
    else:
        print(f"untimed {description}", flush=True)


def mentions(text: str, *identifiers: object) -> bool:
    """Returns true if the text contains each identifier as a whole token: 10.0.0.2 does not match 10.0.0.25."""
    return all(re.search(rf"(?<!\w)(?<!\d\.){re.escape(str(one))}(?!\w|\.\d)", text) for one in identifiers)


def line_mentions(text: str, *identifiers: object) -> bool:
    """Returns true if a single line contains all identifiers."""
    return any(mentions(line, *identifiers) for line in text.splitlines())


def metric_value(metrics: str, series: str) -> float | None:
    """Returns the value of a series, given with its labels, or None if the series is absent."""
    found = re.search(rf"^{re.escape(series)} (\S+)$", metrics, re.M)
    return float(found[1]) if found else None


def has_step(trace: dict, step: str, good: bool | None, *identifiers: object) -> bool:
    """Returns true if `muster trace --json` reported the step with this result and these identifiers."""
    return any(one["step"] == step and one["good"] is good and mentions(one["what"], *identifiers) for one in trace.get("steps", []))
