"""Helpers and fixtures for the end-to-end tests, the fault tests and the benchmarks. See tests/README.md.

This package does not import pytest, so that plain scripts can use it. The pytest hooks are in tests/conftest.py.
"""

from .checks import check_duration
from .programs import BUILD, DEV, MUSTER, SOURCE, find_program, program, run, sh
from .skips import require_ipv6, require_namespaces, require_programs, skip
from .text import has_step, line_mentions, mentions, metric_value
from .waiting import LIMIT, NoResponse, WaitTimeout, poll, wait_until

__all__ = [
    "BUILD", "DEV", "LIMIT", "MUSTER", "NoResponse", "SOURCE", "WaitTimeout", "check_duration", "find_program", "has_step", "line_mentions",
    "mentions", "metric_value", "poll", "program", "require_ipv6", "require_namespaces", "require_programs", "run", "sh", "skip",
    "wait_until",
]
