"""Skips for missing prerequisites, in pytest and in plain scripts."""

import functools
import os
import pathlib
import sys
from typing import NoReturn

from .programs import find_program, run
from .releases import find_release, missing_release_reason

SKIP_STATUS = 77


def skip(reason: str) -> NoReturn:
    """Skips the current case, fixture or module in pytest. In a script, exits; call it before the first check."""
    if pytest := sys.modules.get("pytest"):
        pytest.skip(reason, allow_module_level=True)
    print(f"SKIPPED: {reason}", flush=True)
    sys.exit(SKIP_STATUS)


def require_programs(*names: str) -> None:
    missing = [name for name in names if not find_program(name)]
    if missing:
        skip(f"not installed: {', '.join(missing)}")


@functools.cache  # creating and removing a namespace is slow
def require_namespaces() -> None:
    if os.geteuid() != 0:
        skip("root is required to create network namespaces")
    probe = run("unshare", "--net", "--mount", "true")
    if probe.returncode != 0:
        skip(f"cannot create namespaces: {probe.stderr.strip()}")


def require_ipv6() -> None:
    if not os.path.exists("/proc/net/if_inet6"):
        skip("the kernel has no IPv6 support")


def require_release() -> pathlib.Path:
    """Returns the directory with the programs of the last release."""
    return find_release() or skip(missing_release_reason())
