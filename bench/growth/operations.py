"""The operations whose growth is measured: all HTTP routes, all commands that read state, and all kinds of task change.

The routes come from docs/openapi.yaml, which a test compares with the daemon, and the commands from `muster --help`. One that is
missing from the tables below runs without arguments, and the benchmark fails if that is an error.
"""
import dataclasses
import pathlib
import re
import resource
import statistics
import subprocess
from collections.abc import Callable, Iterator

import yaml  # type: ignore[import]

from growth.node import ROUTE_INTERVAL, Json, Node, start_events, update_event
from testkit import SOURCE, mesos
from testkit.mesos_stream import value
from testkit.web import request

ROUTE_URLS = {
    "/v1/vips": ["", "?vip=app7.marathon:80", "?vip=app7", "?since=0", "?since=0&first=10"],
    "/v1/tasks": ["", "?app=app7", "?vip=app7.marathon:80", "?id=app7.7", "?node=10.77.0.8"],
    "/v1/apps": ["", "?nodes=all", "?name=app7"],
    "/v1/calls": ["", "?app=app7"],
    "/v1/diagnosis/app": ["?app=app7"],
    "/v1/diagnosis/vips": ["?vip=app7.marathon:80"],
    "/v1/records": ["?limit=100", "?contains=app7.marathon"],
    "/v1/edge": ["", "?host=app10.example.org&port=80&path=/"],
    "/v1/arrived": ["?app=app7"],
    "/v1/connections": ["?app=app7", "?vip=app7.marathon:80", "?task=app7.7"],
    "/v1/policy/verdicts": ["?from=app7&to=10.77.0.9:31000"],
}
PATH_PARAMETERS = {"host": "app7.marathon.mesos", "service": "_app7._tcp.marathon.mesos", "file": "page.js"}
EXPECTED_STATUS = {"/v1/hosts/{host}/ports": 501}

COMMAND_ARGUMENTS = {
    "vip": ["app7"],
    "tasks": ["", "app7"],
    "records": ["", "app7.marathon"],
    "top": ["--count 1 --rows 10 --interval 1"],
    "calls": ["", "app7"],
    "trace": ["app7", "/app7", "app7.marathon:80"],
    "resolve": ["app7.marathon.mesos"],
    "debug": ["--config CONFIG --output -"],
    "wait": ["app7 --timeout 1s"],
    "drained": ["app7.7 --timeout 1s"],
    "compare": ["http://127.0.0.1:61421"],
}
# These commands change something, or read only the host and its files.
OTHER_COMMANDS = {"agent", "check", "check-config", "reload", "cleanup", "resolv", "docker", "network", "keys", "drain", "undrain", "import",
                  "help", "version"}
FOUND_A_PROBLEM = 3  # an exit status
TIMEOUT_SECONDS = 120


@dataclasses.dataclass
class Cost:
    cpu_seconds: float
    output_bytes: int = 1


@dataclasses.dataclass
class Exemption:
    """An operation that may scan the whole cluster. Its figures have their own row, without a target."""
    row: str
    label: str
    reason: str


EXEMPT = {
    "muster top --count 1 --rows 10 --interval 1": Exemption("growth.commands.top", "`muster top`", "it ranks all VIPs"),
    "muster debug --config CONFIG --output -": Exemption("growth.commands.debug", "`muster debug`", "it lists the whole state, and then truncates it"),
    "muster compare http://127.0.0.1:61421": Exemption("growth.commands.compare", "`muster compare`", "it compares all VIPs and names"),
    "muster connectivity": Exemption("growth.commands.connectivity", "`muster connectivity`", "it selects the ports to probe from all backends"),
    "an agent leaves": Exemption("growth.changes.agent-leaves", "an agent leaves", "it is rare, and must find tasks whose last update was missed"),
}


def documented_routes() -> dict[str, Json]:
    """Returns the daemon's routes by path. Routes that name other servers belong to HAProxy."""
    routes = yaml.safe_load((SOURCE / "docs/openapi.yaml").read_text())["paths"]
    return {path: route["get"] for path, route in routes.items() if "servers" not in route}


def route_urls() -> Iterator[tuple[str, int]]:
    """Yields each URL with its expected status."""
    for path in documented_routes():
        for query in ROUTE_URLS.get(path, [""]):
            yield path.format(**PATH_PARAMETERS) + query, EXPECTED_STATUS.get(path, 200)


def route_cost(node: Node, url: str, expected_status: int) -> Cost:
    responses = []
    seconds = node.cpu_seconds(lambda: responses.append(request(f"http://127.0.0.1:61421{url}", timeout=TIMEOUT_SECONDS)))
    status, body = responses[0]
    if status != expected_status:
        raise RuntimeError(f"{url} returned {status}: {body[:200]}. Add its parameters to ROUTE_URLS.")
    return Cost(seconds, len(body))


def command_lines(muster: pathlib.Path) -> Iterator[str]:
    usage = subprocess.run([muster, "--help"], capture_output=True, text=True, check=True).stdout
    for name in re.findall(r"^  ([a-z][a-z-]*)  ", usage, re.M):
        for arguments in [] if name in OTHER_COMMANDS else COMMAND_ARGUMENTS.get(name, [""]):
            yield f"{name} {arguments}".rstrip()


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def command_cost(node: Node, muster: pathlib.Path, line: str) -> Cost:
    """Includes the CPU time of both the command and the daemon."""
    words = line.replace("CONFIG", str(node.daemon.directory / "muster.toml")).split()
    results = []
    before = children_cpu_seconds()
    seconds = node.cpu_seconds(lambda: results.append(
        subprocess.run([str(muster), *words, "--address", "127.0.0.1:61421"], capture_output=True, timeout=TIMEOUT_SECONDS)))
    if results[0].returncode not in (0, FOUND_A_PROBLEM):
        raise RuntimeError(f"muster {line} failed: {results[0].stderr[:200]!r}. Add it to COMMAND_ARGUMENTS or OTHER_COMMANDS.")
    return Cost(seconds + children_cpu_seconds() - before, len(results[0].stdout))


def as_new_app(task: Json, protocol: str) -> Json:
    """Gives the task a new VIP."""
    port = task["discovery"]["ports"]["ports"][0]
    port.update(mesos.port(port["number"], f"/new{task['task_id']['value'].rpartition('.')[2]}:80", protocol=protocol))
    return task


def agent_events(number: int) -> tuple[Json, Json]:
    """Returns the events that add and remove a Mesos agent."""
    address, agent_id = f"10.77.9.{number + 1}", value(mesos.agent_id(1000 + number))
    agent = {"agent_info": {"hostname": address, "port": 5051, "id": agent_id}, "active": True, "pid": f"slave(1)@{address}:5051"}
    return {"type": "AGENT_ADDED", "agent_added": {"agent": agent}}, {"type": "AGENT_REMOVED", "agent_removed": {"agent_id": agent_id}}


def change_costs(node: Node, count: int, is_selected: Callable[[str], bool]) -> dict[str, Cost]:
    """Takes `count` tasks through each kind of change, and leaves the cluster as it was."""
    costs = {}

    def measure(kind: str, changes: list[list[Json]], extra_backends: int) -> None:
        if is_selected(kind):
            costs[kind] = Cost(statistics.median(node.change_seconds(changes)))
        else:  # later changes depend on this one
            node.change_seconds([[event for events in changes for event in events]])
        node.wait_for_backends(node.tasks + extra_backends)

    tasks = [node.new_task(number * ROUTE_INTERVAL) for number in range(count)]  # their apps have ingress routes
    measure("a task starts", [start_events(task) for task in tasks], count)
    measure("a health check fails", [[update_event(task, "TASK_RUNNING", healthy=False)] for task in tasks], 0)
    measure("a health check passes", [[update_event(task, "TASK_RUNNING", healthy=True)] for task in tasks], count)
    measure("a task drains", [[update_event(task, "TASK_KILLING")] for task in tasks], 0)
    measure("a task ends", [[update_event(task, "TASK_KILLED")] for task in tasks], 0)
    for protocol in ("tcp", "udp"):
        tasks = [as_new_app(node.new_task(1), protocol) for _ in range(count)]
        measure(f"a {protocol.upper()} VIP appears", [start_events(task) for task in tasks], count)
        measure(f"a {protocol.upper()} VIP disappears", [[update_event(task, "TASK_FAILED")] for task in tasks], 0)
    agents = [agent_events(number) for number in range(count)]
    measure("an agent joins", [[added] for added, _ in agents], 0)
    measure("an agent leaves", [[removed] for _, removed in agents], 0)
    return costs
