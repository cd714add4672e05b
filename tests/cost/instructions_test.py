"""Counts the instructions of frequent operations with callgrind. System calls and the kernel's work are not included."""

import functools
import pathlib
import platform
import re
import tempfile

import pytest

from testkit import BUILD, find_program, require_programs, run, skip
from testkit.budgets import check_budget, has_budgets, is_recording

require_programs("valgrind")

PROGRAM = BUILD / "tests/cost_workloads"
CLUSTER_WORKLOADS = ["dns_a", "dns_srv", "dns_nxdomain", "task_update"]  # their input depends on the number of tasks
WORKLOADS = [*CLUSTER_WORKLOADS, "dns_cached_1", "dns_cached_4", "dns_cached_28", "marathon_time"]
FEW_TASKS, MANY_TASKS = 60, 600
TOLERANCE = 0.1  # covers patch releases of the toolchain, and glibc's choice of string functions for the CPU
MAX_GROWTH = 1.3  # for ten times the tasks; ordered maps grow logarithmically


@functools.cache
def instructions(tasks):
    """Returns the instructions per operation of each workload."""
    counts = {}
    with tempfile.TemporaryDirectory() as directory:
        result = run("valgrind", "--tool=callgrind", "--zero-before=run_measured", "--dump-after=run_measured",
                     f"--callgrind-out-file={directory}/profile", PROGRAM, tasks, check=True, timeout=400)
        for number, line in enumerate(result.stdout.splitlines(), 1):
            workload, operations = line.split()
            profile = pathlib.Path(directory, f"profile.{number}").read_text()
            counts[workload] = int(re.search(r"^summary: (\d+)", profile, re.MULTILINE)[1]) // int(operations)
    return counts


@pytest.mark.parametrize("workload", WORKLOADS)
def test_instructions_match_the_budget(workload):
    toolchain = run(PROGRAM, "toolchain", check=True).stdout.strip()
    section = f"instructions: {BUILD.resolve().name}, {platform.machine()}, {toolchain}"
    if not has_budgets(section) and not is_recording():
        skip(f"no budgets are recorded for {section}")
    if BUILD.name == "quick" and not find_program("mold"):
        skip("the budgets of the preset quick assume mold, without which it optimizes no templates")
    check_budget(section, workload, instructions(FEW_TASKS)[workload], TOLERANCE)


@pytest.mark.parametrize("workload", CLUSTER_WORKLOADS)
def test_instructions_do_not_grow_with_the_cluster(workload):
    assert instructions(MANY_TASKS)[workload] <= MAX_GROWTH * instructions(FEW_TASKS)[workload]
