"""The results file that `run` and `soak` write, and that `publish` reads.

It is a JSON object with one member for each scenario, and the member "soak". Running a scenario again replaces its member.
"""
import json
import os
import pathlib
import platform
import re
import subprocess

SOAK = "soak"


def describe_build(build):
    """Returns the daemon's version and, for a CMake build directory, the name of its preset."""
    version = subprocess.run([build / "muster", "--version"], capture_output=True, text=True, check=True).stdout.strip()
    return f"{version}, `{build.resolve().name}` build" if (build / "CMakeCache.txt").exists() else version


def describe_machine():
    processor = re.search(r"^model name\s*: (.*)$", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    kernel = re.match(r"\d+\.\d+", platform.release())[0]
    return f"Linux {kernel} and {len(os.sched_getaffinity(0))} cores ({processor[1] if processor else platform.machine()})"


def scenario_result(outcome, skip_reason, seconds):
    """Converts an entry of Matrix.done. `outcome` is a Round, or None if the scenario was skipped before it started."""
    if skip_reason:
        return {"skipped": skip_reason, "seconds": seconds}
    return {"failures": outcome.red, "counts": outcome.counts, "figures": outcome.figures, "seconds": seconds}


def load(path):
    return json.loads(path.read_text())


def save(path, build, name, result):
    """Adds one result to the file, with the build and the machine that produced it."""
    results = load(path) if path.exists() else {}
    results[name] = result | {"build": describe_build(build), "machine": describe_machine(), "load": os.getloadavg()[0]}
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(results, indent=1) + "\n")
