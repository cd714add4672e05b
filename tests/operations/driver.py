"""Runs a muster-dev cluster, and applies the operations' actions to its hosts, Mesos and daemons."""

import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from testkit.cluster import Cluster
from testkit.netns import Namespace
from testkit.waiting import NoResponse, poll, wait_until

from .definitions import definition, health_file
from .ingress import PROTECTED_APP, STREAM_APP, Ingress
from .installation import Installation, node_address
from .marathon import MASTER_ADDRESS, STANDBY_ADDRESS, Marathon, call
from .model import EDGE_NODE, App, Placement, State

Json = dict[str, Any]

POLL_INTERVAL = 0.4  # seconds
READY_TIMEOUT = 20   # seconds that an operator waits for a restarted daemon

# Ends the HAProxy master that owns the node's socket. Its workers exit with it.
KILL_HAPROXY = """
import os, signal, socket, struct
master = socket.socket(socket.AF_UNIX)
if master.connect_ex("/run/muster-dev/master.sock") == 0:
    os.kill(struct.unpack("3i", master.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0], signal.SIGTERM)
"""

SANITIZER_REPORT = re.compile(r"^SUMMARY: \w+Sanitizer: .*", re.MULTILINE)

# Removes what a reboot removes from the kernel. Protocol 109 marks muster's routes.
RESET_KERNEL = "nft flush ruleset; conntrack -F; ip route flush table all proto 109; ip neighbour flush all"


@dataclasses.dataclass(frozen=True)
class Binaries:
    """`tested` runs on all nodes. A rollback installs `previous`."""

    tested: pathlib.Path
    previous: pathlib.Path


@contextlib.contextmanager
def network_of(pid: int) -> Iterator[Namespace]:
    """Returns a process's network namespace, which stays usable after the process has exited."""
    with open(f"/proc/{pid}/ns/net") as file:
        yield Namespace(f"/proc/{os.getpid()}/fd/{file.fileno()}")


def parent_of(pid: int) -> int:
    return int(pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def node_of(task: Json) -> int:
    return int(task["node"].removeprefix("node"))


def has_expected_tasks(app: App, tasks: list[Json], state: State) -> bool:
    running = [task for task in tasks if task["state"] == "RUNNING"]
    if app.pending_release:
        return len(running) > app.instances
    if not len(tasks) == len(running) == (app.instances if state.has_agents else 0):
        return False
    return not app.healthy or all(task["health"] == "healthy" for task in running if node_of(task) not in state.hosts_off)


class Driver:
    """A context manager for a cluster in the model's initial state. It never queries a daemon for tasks."""

    def __init__(self, state: State, binaries: Binaries) -> None:
        self._initial_state, self._layout, self._binaries = state, state.layout, binaries
        self._firewalls: dict[int, list[str]] = {node: [] for node in state.layout.nodes}
        self._daemons_started_at = time.monotonic()

    def __enter__(self) -> "Driver":
        with contextlib.ExitStack() as stack:
            directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="muster-operations.")))
            self._installation = Installation(directory, self._layout, self._binaries.tested)
            for app in self._initial_state.apps:
                health_file(directory, app.release).touch()
            self._cluster = stack.enter_context(Cluster([definition(directory, app) for app in self._initial_state.apps],
                                                        nodes=len(self._layout.nodes), options=["--edge"], daemon=self._installation.launcher))
            self._daemons_started_at = time.monotonic()
            self.networks = {node: stack.enter_context(network_of(self._daemon(node)["pid"])) for node in self._layout.nodes}
            # The daemons' parent runs in the namespace of the cluster's switch, which no operation disconnects.
            self.outside = stack.enter_context(network_of(parent_of(self._daemon(1)["pid"])))
            if os.path.samefile(self.outside.path, "/proc/self/ns/net"):
                raise RuntimeError("cannot find the network namespace of the cluster's switch")
            self.marathon = Marathon(self.outside, directory)
            self.ingress = stack.enter_context(contextlib.closing(Ingress(self._cluster, self.outside, directory)))
            self._cleanup = stack.pop_all()
        return self

    def __exit__(self, *error: Any) -> None:
        self._cleanup.__exit__(*error)

    # Observations

    def _listing(self) -> Json:
        return self._cluster.listing()

    def _daemon(self, node: int) -> Json:
        return dict(self._listing()["nodes"][node - 1])

    def _tasks(self) -> list[Json]:
        return [task for task in self._listing()["tasks"] if task["task"]]

    def _wait(self, condition: Callable[[], object], what: str) -> None:
        wait_until(condition, what, detail=lambda: self._cluster.dev("ps").stdout, interval=POLL_INTERVAL)

    def wait_for_tasks(self, state: State) -> Placement:
        """Waits until Marathon has carried out the step, as far as the step lets it. Returns where the tasks run."""
        is_blocked = state.stopping_apps or any(app.pending_release or not app.healthy for app in state.apps)

        def is_done() -> bool:
            deployments = self.marathon.deployments()
            if deployments is None or (deployments and not is_blocked):
                return False
            tasks = [task for task in self._tasks() if task["app"] not in state.stopping_apps or task["state"] == "RUNNING"]
            return ({task["app"] for task in tasks} <= {STREAM_APP, PROTECTED_APP, *(app.id for app in state.apps)} and
                    all(has_expected_tasks(app, [task for task in tasks if task["app"] == app.id], state) for app in state.apps))

        self._wait(is_done, "Marathon runs the expected tasks")
        tasks = self._tasks()
        return {app.id: frozenset(node_of(task) for task in tasks if task["app"] == app.id) for app in state.apps}

    def crashed_daemons(self, state: State) -> dict[int, str]:
        """Returns how each daemon ended that should be running. A sanitizer's report counts too, even from a daemon that was stopping."""
        daemons = dict(zip(self._layout.nodes, self._listing()["nodes"]))
        crashes = {node: daemon["muster"] for node, daemon in daemons.items() if state.has_daemon(node) and not daemon["pid"]}
        return crashes | {node: report[0] for node in daemons if (report := SANITIZER_REPORT.search(self._cluster.log(node)))}

    def problems(self, node: int) -> frozenset[str]:
        """Returns the kinds of problem that a daemon reports. They explain a failure, but never decide whether there is one."""
        try:
            return frozenset(self._cluster.problems(node))
        except NoResponse:
            return frozenset({"no response"})

    def save_logs(self, directory: pathlib.Path) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        shutil.copy(self._cluster.log_path, directory)
        for node in self._layout.nodes:
            (directory / f"node{node}.log").write_text(self._cluster.log(node))

    # Daemons

    def stop_daemons(self, nodes: Iterable[int]) -> None:
        for node in nodes:
            if pid := self._daemon(node)["pid"]:
                os.kill(pid, signal.SIGTERM)
            self._wait(lambda: not self._daemon(node)["pid"], f"the daemon of node {node} has exited")

    def start_daemons(self, nodes: Iterable[int]) -> None:
        for node in nodes:
            self._cluster.dev("start-agent", node)
        self._daemons_started_at = time.monotonic()

    def restart_daemons(self, nodes: Iterable[int]) -> None:
        """Restarts one daemon at a time, as docs/guides/operations.md describes. The clients reveal a daemon that does not become ready."""
        for node in nodes:
            self.stop_daemons([node])
            self.start_daemons([node])
            poll(lambda: self._daemon(node)["ready"], READY_TIMEOUT, POLL_INTERVAL)

    def install(self, nodes: Sequence[int], baseline: bool) -> None:
        for node in nodes:
            self._installation.select_binary(node, self._binaries.previous if baseline else self._binaries.tested)
        self.restart_daemons(nodes)

    def wait_for_uptime(self, seconds: float) -> None:
        time.sleep(max(0, self._daemons_started_at + seconds - time.monotonic()))

    # Mesos and Marathon

    def stop_master(self) -> None:
        self._cluster.dev("master", "kill")

    def start_master(self) -> None:
        self._cluster.dev("master", "start")
        self._wait(lambda: self._listing()["master"] in ("agents coming back", "leading"), "the master leads")

    def fail_over_master(self) -> None:
        def leader() -> str | None:
            with contextlib.suppress(OSError):
                return str(json.loads(call(self.outside, (MASTER_ADDRESS, 5050), "GET", "/state"))["id"])
            return None  # the master at this address is a standby

        previous = leader()
        self._cluster.dev("master", "failover")
        self._wait(lambda: leader() != previous, "the other master leads")

    def wait_for_agents(self) -> None:
        self._wait(lambda: self._listing()["master"] == "leading", "all agents have reregistered")

    def restart_marathon(self) -> None:
        self._cluster.dev("marathon", "restart")

    def _change_agents(self, nodes: Iterable[int], *acts: str) -> None:
        faults = [{"fault": "agent", "act": act, "node": node} for node in nodes for act in acts]
        try:
            call(self.outside, (MASTER_ADDRESS, 5050), "POST", "/dev/faults", faults)
        except ConnectionRefusedError:  # this master is stopped, and both accept faults
            call(self.outside, (STANDBY_ADDRESS, 5050), "POST", "/dev/faults", faults)

    def stop_agents(self, nodes: Iterable[int]) -> None:
        self._change_agents(nodes, "stop")

    def start_agents(self, nodes: Iterable[int]) -> None:
        """An agent that was removed registers with a new ID."""
        self._change_agents(nodes, "start")

    def remove_agents(self, nodes: Sequence[int]) -> None:
        """Shuts the agents down, which unregisters them and ends their tasks."""
        self._change_agents(nodes, "stop", "remove")
        self._kill_tasks(nodes)

    def _kill_tasks(self, nodes: Sequence[int]) -> None:
        """The agents must be stopped, so that no replacement starts on these nodes."""
        def kill_remaining() -> bool:
            tasks = [task for task in self._tasks() if node_of(task) in nodes]
            for task in tasks:
                self._cluster.dev("kill", task["task"], "--signal", "KILL", check=False)  # fails if the task has just ended
            return not tasks

        self._wait(kill_remaining, f"nodes {list(nodes)} have no tasks")

    # Hosts

    def sh(self, node: int, script: str) -> None:
        self.networks[node].sh(script)

    def load_firewall(self, nodes: Iterable[int], script: str) -> None:
        for node in nodes:
            self._firewalls[node].append(script)
            self.sh(node, script)

    def power_off(self, nodes: Sequence[int]) -> None:
        """The tasks end only in power_on(), because Mesos must not learn of their end before the host is back."""
        for node in nodes:
            self._cluster.dev("cut", node)
        for node in nodes:
            self._cluster.dev("kill-agent", node, check=False)  # fails if the daemon has crashed, which is reported separately
        self._wait(lambda: not any(self._daemon(node)["pid"] for node in nodes), "the daemons have exited")

    def power_on(self, nodes: Sequence[int], keep_state: bool = True) -> None:
        self._kill_tasks(nodes)
        for node in nodes:
            if not keep_state:
                shutil.rmtree(self._installation.state_directory(node))
                self._installation.state_directory(node).mkdir()
            if node == EDGE_NODE:
                self._restart_haproxy(keep_state)
            for script in (RESET_KERNEL, *self._firewalls[node]):
                self.sh(node, script)
            self._cluster.dev("heal", node)
        self.start_daemons(nodes)

    def _restart_haproxy(self, keep_state: bool) -> None:
        """muster-dev starts HAProxy again as soon as it has a configuration."""
        if not keep_state:
            self._cluster.run(EDGE_NODE, "rm", "-r", "/run/muster-dev/edge", check=True)
        self._cluster.run(EDGE_NODE, sys.executable, "-c", KILL_HAPROXY, check=True)

    @contextlib.contextmanager
    def workers_partitioned(self) -> Iterator[None]:
        """Separates the workers from the observers and masters."""
        rack = ", ".join([*map(node_address, self._layout.observers), MASTER_ADDRESS, STANDBY_ADDRESS])
        for node in self._layout.workers:
            self.sh(node, f"""nft 'table ip partition {{
                chain input {{ type filter hook prerouting priority raw; ip saddr {{ {rack} }} drop; }}
                chain output {{ type filter hook postrouting priority 300; ip daddr {{ {rack} }} drop; }}; }}'""")
        yield
        for node in self._layout.workers:
            self.sh(node, "nft delete table ip partition")
