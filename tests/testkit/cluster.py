"""A muster-dev cluster: an emulated Mesos master and Marathon, and nodes that each run a daemon in their own namespaces."""

import contextlib
import itertools
import json
import os
import pathlib
import re
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from . import dev_control
from .api import Api
from .logs import watch_log
from .namespaces import join_namespaces, restoring_namespaces
from .netns import Namespace
from .programs import BUILD, background, run
from .skips import require_namespaces, require_programs
from .text import mentions
from .waiting import LIMIT, NoResponse, wait_until

WEB_URL = "http://web.marathon.l4lb.thisdcos.directory/"
NODE_CONFIG = "/run/muster-dev/muster.toml"  # each node has a private /run
NODE_NAMESPACES = ("pid_for_children", "net", "mnt", "uts")  # in the order in which muster-dev sends their descriptors
PROXY_VARIABLES = ("http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY")

Json = dict[str, Any]

_cluster_numbers = itertools.count()


def app(app_id: str = "/web", instances: int = 3, **fields: Any) -> Json:
    """Returns the definition of an app behind the VIP APP_ID:80. Its tasks respond to HTTP requests with their ID."""
    return {"id": app_id, "cmd": "exec muster-dev serve --http $PORT0", "instances": instances,
            "portDefinitions": [{"port": 0, "labels": {"VIP_0": f"{app_id}:80"}}], **fields}


WEB_APP = app(healthChecks=[{"protocol": "MESOS_HTTP", "path": "/health", "delaySeconds": 0, "gracePeriodSeconds": 60,
                             "intervalSeconds": 1, "timeoutSeconds": 20}])


class Cluster:
    """A context manager that starts the cluster, waits until it is ready, and shows its logs after a failure.

    Node N has the address 10.66.0.N. `options` are for muster-dev, and `config` is TOML for every daemon.
    The daemons know only Mesos, unless `discovery` lets them find Marathon as in production, or `options` has --marathon.
    """

    def __init__(self, apps: Iterable[Json] = (WEB_APP,), *, nodes: int = 3, options: Sequence[object] = (), config: str = "",
                 build: pathlib.Path = BUILD, daemon: object = None, start_timeout: int = LIMIT, discovery: bool = False) -> None:
        self.name = f"test{os.getpid()}x{next(_cluster_numbers)}"
        self.nodes = tuple(range(1, nodes + 1))
        self.dev_path, self.muster_path = str(build / "muster-dev"), str(build / "muster")
        self._apps, self._config, self._start_timeout = list(apps), config, start_timeout
        self._options = ["--nodes", nodes, "--muster", daemon or self.muster_path, *options]
        if not discovery and build == BUILD:  # another build may be of a release without this option
            self._options.append("--no-webui-url")

    def __enter__(self) -> "Cluster":
        require_namespaces()
        require_programs("curl", "ip", "nft")
        with contextlib.ExitStack() as stack:
            self.directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="muster-test.")))
            self.log_path = self.directory / "muster-dev.log"
            log = stack.enter_context(self.log_path.open("w"))
            self.process = subprocess.Popen([self.dev_path, "--name", self.name, *map(str, self._options), *self._write_files()],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            stack.callback(self._stop)
            stack.enter_context(watch_log("muster-dev log", self.log_path))
            for node in self.nodes[:5]:  # more would bury the failure
                stack.enter_context(watch_log(f"log of node {node}", lambda node=node: self.log(node)))  # type: ignore[misc]
                stack.enter_context(watch_log(f"status of node {node}", lambda node=node: self.get(node, "/v1/status")))  # type: ignore[misc]
            self.dev("wait", "--seconds", self._start_timeout, timeout=self._start_timeout + 30)
            self._cleanup = stack.pop_all()
        return self

    def __exit__(self, *error: Any) -> None:
        self._cleanup.__exit__(*error)

    def _write_files(self) -> list[str]:
        """Writes the configuration and the app definitions. Returns the arguments that pass them to muster-dev."""
        arguments = []
        if self._config:
            (self.directory / "extra.toml").write_text(self._config)
            arguments += ["--extra-config", str(self.directory / "extra.toml")]
        for number, definition in enumerate(self._apps):
            (self.directory / f"app{number}.json").write_text(json.dumps(definition))
            arguments.append(str(self.directory / f"app{number}.json"))
        return arguments

    def _stop(self) -> None:
        self.process.terminate()
        try:
            self.process.wait(LIMIT)
        finally:
            self.process.kill()

    # Commands

    def dev(self, command: str, *arguments: object, check: bool = True, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs a muster-dev command, such as `scale` or `kill-agent`. A failure raises unless `check` is false."""
        return run(self.dev_path, command, "--name", self.name, *arguments, check=check, **options)

    def command(self, node: int, *command: object) -> list[str]:
        """Returns the command line that runs a command on a node."""
        return [self.dev_path, "exec", "--name", self.name, str(node), "--", *map(str, command)]

    def run(self, node: int, *command: object, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs a command on a node. Raises OSError if the cluster has stopped or the program cannot start.

        This thread enters the node itself, because starting `muster-dev exec` costs more than most commands.
        """
        with dev_control.call(self.name, command="exec", node=node, container=False) as (body, descriptors):
            environment = {**options.pop("env", os.environ), "PATH": body["path"]}
            for name in PROXY_VARIABLES:
                environment.pop(name, None)
            with restoring_namespaces(*NODE_NAMESPACES):
                join_namespaces(dict(zip(NODE_NAMESPACES, descriptors)), os.getcwd())
                return run(*command, env=environment, **options)

    def output(self, node: int, *command: object) -> str:
        """Returns the standard output of a command on a node, whatever its exit status."""
        return self.run(node, *command).stdout

    def sh(self, node: int, script: str) -> str:
        return self.output(node, "sh", "-c", script)

    def background(self, node: int, *command: object, **options: Any) -> contextlib.AbstractContextManager[subprocess.Popen[Any]]:
        """Runs a command on a node until the context closes. `options` are those of Popen."""
        return background(*self.command(node, *command), **options)

    def http_client(self, node: int, per_second: int, *urls: str, host: str = "") -> contextlib.AbstractContextManager[subprocess.Popen[Any]]:
        """Requests the URLs in turn, each over a new connection, until the context closes."""
        headers = ["-H", "Connection: close", *(["-H", f"Host: {host}"] if host else [])]
        # curl takes 15 ms of CPU to start, so each process sends many requests.
        return self.background(node, "sh", "-c", 'while sleep 0.1; do curl -s -m 2 "$@"; done', "sh", "--rate", f"{per_second}/s",
                               *headers, *urls * 20, stdout=subprocess.DEVNULL)

    def muster(self, node: int, *arguments: object) -> subprocess.CompletedProcess[str]:
        return self.run(node, self.muster_path, *arguments)

    def muster_json(self, node: int, *arguments: object) -> tuple[int, Any]:
        """Returns the exit status and the output of `muster ARGUMENTS --json`. The output is {} if the command printed none."""
        done = self.muster(node, *arguments, "--json")
        if not done.stdout:
            self.get(node, "/v1/version")  # raises NoResponse if that is the cause
        return done.returncode, json.loads(done.stdout or "{}")

    def start_daemons(self, *nodes: int) -> None:
        """Starts the daemons that are not running, and waits until they respond."""
        def responds(node: int) -> bool:
            # A start fails while the sockets of a killed daemon are still open, and has no effect on a running daemon.
            self.dev("start-agent", node, check=False)
            return self.api(node).responds()

        wait_until(lambda: all([responds(node) for node in nodes]), f"the daemons of nodes {nodes} respond")

    def daemon_pid(self, node: int) -> int:
        """Returns the process ID in the caller's PID namespace."""
        with self.entered(node):
            listener = re.search(r"pid=(\d+)", run("ss", "-Hltnp", "sport = :61421").stdout)
        assert listener, f"no daemon runs on node {node}"
        return int(listener[1])

    def reload_daemon(self, node: int) -> None:
        os.kill(self.daemon_pid(node), signal.SIGHUP)

    def restart_daemons(self, *nodes: int) -> None:
        """Kills all of these daemons before it starts them again."""
        for node in nodes:
            self.dev("kill-agent", node)
        self.start_daemons(*nodes)

    def scale_web(self, count: int) -> None:
        """Scales /web, and waits until every node has exactly these tasks and uses them as backends."""
        __tracebackhide__ = True
        self.dev("scale", "/web", count)
        wait_until(lambda: all(len(self.get(node, "/v1/tasks?app=web")) == count for node in self.nodes), f"/web has {count} tasks")
        self.wait_for_backends(count)

    # Observations

    def log(self, node: int) -> str:
        """Returns the log of all daemons that the node has run, or an empty string if there is none."""
        with contextlib.suppress(OSError), dev_control.call(self.name, command="logs", which=str(node)) as (_, [log]):
            with open(log, errors="replace", closefd=False) as file:
                return file.read()
        return ""

    def listing(self) -> Json:
        """Returns the output of `muster-dev ps --json`."""
        with dev_control.call(self.name, command="ps") as (body, _):
            return body

    @contextlib.contextmanager
    def entered(self, node: int) -> Iterator[None]:
        """Moves the calling thread into the node's network namespace."""
        with dev_control.call(self.name, command="exec", node=node, container=False) as (_, [_, network, _, _]):
            with Namespace(f"/proc/self/fd/{network}").entered():
                yield

    def api(self, node: int) -> Api:
        return Api.direct(name=f"the daemon of node {node}", enter=lambda: self.entered(node))

    def get(self, node: int, path: str) -> Any:
        return self.api(node).get(path)

    def scrape(self, node: int) -> str:
        return self.api(node).text("/metrics")

    def metric(self, node: int, series: str) -> float | None:
        return self.api(node).metric(series)

    def problems(self, node: int) -> dict[str, str]:
        return self.api(node).problems()

    def has_problem(self, node: int, kind: str, *identifiers: object, command: Sequence[str] = ("status",)) -> bool:
        """Returns true if the node has this problem, its text contains the identifiers, and `muster COMMAND` prints that text."""
        texts = [one["text"] for one in self.get(node, "/v1/status")["problems"] if one["kind"] == kind]
        return any(mentions(text, *identifiers) and text in self.muster(node, *command).stdout for text in texts)

    def lacks_problem(self, node: int, kind: str) -> bool:
        return kind not in self.problems(node)

    def tasks(self, app_id: str) -> list[Json]:
        """Returns an app's tasks according to muster-dev, independently of any daemon."""
        return [task for task in self.listing()["tasks"] if task["app"] == app_id]

    def task_states(self, app_id: str) -> list[str]:
        return [task["state"] for task in self.tasks(app_id)]

    def backends(self, node: int, name: str = "web") -> int:
        """Returns the number of active backends of a named VIP."""
        vips = self.get(node, "/v1/vips")
        return sum(backend["weight"] > 0 for vip in vips if vip["vip"].startswith(f"{name}.") for backend in vip["backend"])

    def publisher(self) -> int | None:
        """Returns the publisher among the daemons that respond."""
        for node in self.nodes:
            with contextlib.suppress(NoResponse):
                if self.get(node, "/v1/status").get("gossip", {}).get("role") == "publisher":
                    return node
        return None

    def wait_for_backends(self, count: int, name: str = "web", nodes: Sequence[int] = ()) -> None:
        """Waits until a named VIP has this many active backends on the given nodes, by default on all."""
        __tracebackhide__ = True
        nodes = nodes or self.nodes
        wait_until(lambda: all(self.backends(node, name) == count for node in nodes), f"{name} has {count} backends on nodes {nodes}",
                   detail=lambda: {node: self.backends(node, name) for node in nodes})

    def wait_keeping_backends(self, count: int, condition: Callable[[], object], what: str, nodes: Sequence[int] = ()) -> None:
        """Waits for the condition, and fails if a node has fewer than `count` backends of /web in the meantime."""
        def has_backends() -> bool:
            for node in nodes or self.nodes:
                try:
                    assert self.backends(node) >= count, f"node {node} lost a backend before {what}"
                except NoResponse as error:  # wait_until() would retry
                    raise AssertionError(error) from None
            return True

        wait_until(lambda: has_backends() and condition(), what, interval=0.1)
        has_backends()

    def wait_for_members(self) -> None:
        """Waits until every node sees all nodes alive, and one of them is the publisher."""
        __tracebackhide__ = True
        wait_until(lambda: all(self.get(node, "/v1/status").get("gossip", {}).get("members_alive") == len(self.nodes) for node in self.nodes)
                   and self.publisher(), "all nodes are alive and a publisher is elected")

    # Faults

    def inject_faults(self, address: str, *steps: object, via: int = 1) -> None:
        """Sets the faults of the emulated master or agent at HOST:PORT; dev/README.md lists the steps. Node `via` sends them."""
        response = self.output(via, "curl", "-s", "-m", "10", "-d", json.dumps(steps), f"http://{address}/dev/faults")
        assert response == "done", f"{address} rejected the faults {steps}: {response}"

    @contextlib.contextmanager
    def daemon_killed(self, *nodes: int) -> Iterator[None]:
        """Kills the daemons of these nodes, and starts them again on exit."""
        for node in nodes:
            self.dev("kill-agent", node)
        try:
            yield
        finally:
            for node in nodes:
                self.dev("start-agent", node, check=False)

    @contextlib.contextmanager
    def disconnected(self, node: int) -> Iterator[None]:
        self.dev("cut", node)
        try:
            yield
        finally:
            self.dev("heal", node)

    @contextlib.contextmanager
    def master_stopped(self) -> Iterator[None]:
        self.dev("master", "kill")
        try:
            yield
        finally:
            self.dev("master", "start")
