"""Runs an operation, which is a URL path or a `muster` command line, alone or many times in parallel."""
import contextlib
import dataclasses
import http.client
import math
import os
import re
import shlex
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from growth.change_probe import ChangeProbe
from growth.operations import FOUND_A_PROBLEM, children_cpu_seconds
from growth.shaped_node import ShapedNode
from one_daemon import HTTP

ADDRESS = HTTP.removeprefix("http://")
TIMEOUT_SECONDS = 600
# The daemon delays these if they follow each other too closely. Its periodic work during that delay would count as their cost.
RATE_LIMITED = re.compile(r"^(?!.*unknown).*(/v1/arrived|/v1/connections|probe=true|muster (wait|trace|drained) )")
RATE_LIMIT_SECONDS = 0.5
CONTROL_COMMANDS = ("drain", "undrain", "reload")  # they find the control socket in the configuration


@dataclasses.dataclass
class Outcome:
    output_bytes: int
    daemon_seconds: float  # CPU time
    command_seconds: float = 0
    error: str = ""  # empty after a success


@dataclasses.dataclass
class Burst:
    delay_seconds: float  # the longest delay of a backend change, in the control thread's CPU time
    resting_megabytes: float
    peak_megabytes: float
    daemon_seconds: float


def command_words(bench: Any, node: ShapedNode, line: str) -> list[str]:
    config = str(node.daemon.directory / "muster.toml")
    words = line.replace("CONFIG", config).split()[1:]
    return [str(bench.build_dir / "muster"), *words, *(["--config", config] if words[0] in CONTROL_COMMANDS else []),
            *([] if words[0] == "reload" else ["--address", ADDRESS])]


def connect(node: ShapedNode, address: str = ADDRESS) -> http.client.HTTPConnection:
    """Sends a first request, because the daemon closes an unused connection after a few seconds."""
    connection = http.client.HTTPConnection(address, timeout=TIMEOUT_SECONDS)
    with node.namespace.entered():
        get(connection, "/healthz")
    return connection


def get(connection: http.client.HTTPConnection, path: str) -> tuple[int, bytes]:
    connection.request("GET", path)
    response = connection.getresponse()
    return response.status, response.read()


def run_request(node: ShapedNode, path: str) -> Outcome:
    """The cost excludes the connection."""
    responses = []
    node.wait_until_idle()
    with contextlib.closing(connect(node)) as connection:
        seconds = node.cpu_seconds(lambda: responses.append(get(connection, path)))
    status, body = responses[0]
    return Outcome(len(body), seconds, error="" if status == 200 else f"status {status}: {body[:200]!r}")


def run_command(bench: Any, node: ShapedNode, line: str) -> Outcome:
    results, before = [], children_cpu_seconds()
    with node.namespace.entered():
        seconds = node.cpu_seconds(lambda: results.append(subprocess.run(command_words(bench, node, line), capture_output=True, timeout=TIMEOUT_SECONDS)))
    done = results[0]
    return Outcome(len(done.stdout), seconds, children_cpu_seconds() - before,
                   "" if done.returncode in (0, FOUND_A_PROBLEM) else f"exit status {done.returncode}: {done.stderr[:200]!r}")


def run_once(bench: Any, node: ShapedNode, operation: str) -> Outcome:
    is_limited = RATE_LIMITED.search(operation) is not None
    if is_limited:
        time.sleep(max(0, node.rate_limited_until - time.monotonic()))
    outcome = run_request(node, operation) if operation.startswith("/") else run_command(bench, node, operation)
    if is_limited:
        node.rate_limited_until = time.monotonic() + RATE_LIMIT_SECONDS
    return outcome


def stop_clients(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def parallel_clients(bench: Any, node: ShapedNode, operation: str, clients: int, repeats: int = 1) -> Iterator[subprocess.Popen[bytes]]:
    """Yields a process that exits after the last client. Clients that still run on exit are killed. `repeats` applies to requests."""
    if operation.startswith("/"):
        command = ["curl", "--silent", "--parallel", "--parallel-immediate", "--parallel-max", str(clients), *[HTTP + operation] * (clients * repeats)]
    else:
        command = ["sh", "-c", f"{shlex.join(command_words(bench, node, operation))} & " * clients + "wait"]
    with node.namespace.entered():
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, process_group=0)
    try:
        yield process
    finally:
        stop_clients(process)
        process.wait()


@contextlib.contextmanager
def change_probe(node: ShapedNode) -> Iterator[ChangeProbe]:
    with node.namespace.entered(), contextlib.closing(ChangeProbe(node, node.master.stream_thread)) as probe:
        yield probe


def run_burst(bench: Any, node: ShapedNode, probe: ChangeProbe, operation: str, clients: int, max_cpu_seconds: float = math.inf,
              max_seconds: float = math.inf) -> Burst:
    """The remaining clients leave after `max_seconds`, or once the daemon has used `max_cpu_seconds`."""
    resting, before, deadline = node.reset_peak_memory(), node.daemon.cpu_seconds(), time.monotonic() + max_seconds
    with parallel_clients(bench, node, operation, clients) as process:
        def is_finished() -> bool:
            """The probe continues until the daemon has handled the requests of the clients that left."""
            if node.daemon.cpu_seconds() - before > max_cpu_seconds or time.monotonic() > deadline:
                stop_clients(process)
            return process.poll() is not None and not node.is_running()

        delays = probe.delays(is_finished)
    node.wait_until_idle()
    return Burst(max(delays), resting, node.peak_megabytes(), node.daemon.cpu_seconds() - before)
