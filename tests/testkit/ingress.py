"""One edge node without muster-dev: a daemon, a real HAProxy and a stub Mesos master, in private namespaces."""

import contextlib
import http.client
import pathlib
import socket
import tempfile
from collections.abc import Iterator
from typing import Any

from .daemon import Daemon
from .haproxy import haproxy_command, master_command
from .logs import watch_log
from .mesos import FRAMEWORK_ID, Json, labels
from .mesos_stream import AGENTS, StreamingMaster, task, value
from .namespaces import ip, private_namespaces
from .programs import MUSTER, background, program, run
from .skips import require_namespaces, require_programs
from .waiting import wait_until
from .web import Handler, Server

INSTANCE_PORT = 31000  # of tasks 0 to 99; each further hundred has the next port
SYSTEM_CERTIFICATES = pathlib.Path("/etc/ssl/certs")
STREAM_CONFIG = """
node.address = "10.77.0.1"
mesos.masters = ["http://127.0.0.1:5050"]
dns.enabled = false
lb.enabled = false
"""


def request(host: str, path: str = "/", port: int = 80) -> tuple[int | None, str]:
    """Sends a GET request to HAProxy on loopback. Returns the status and the body, or None and the error."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=20)) as connection:
        try:
            connection.request("GET", path, headers={"Host": host})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return None, repr(error)


def ingress_labels(**port_labels: str) -> dict[str, str]:
    """Returns an app's marathon-lb labels. `port_labels` omit the prefix HAPROXY_0_."""
    return {"HAPROXY_GROUP": "external"} | {f"HAPROXY_0_{key}": text for key, text in port_labels.items()}


def app_task(app: str, number: int, **port_labels: str) -> Json:
    """Returns task `number` of an app, for the event stream. VHOST defaults to APP.test."""
    result = task(number, 1)
    result["name"] = result["discovery"]["name"] = app
    result["task_id"] = result["statuses"][0]["task_id"] = value(f"{app}.{number}")
    result["discovery"]["ports"]["ports"][0]["labels"] = {"labels": []}
    result["labels"] = {"labels": labels(ingress_labels(**{"VHOST": f"{app}.test"} | port_labels))}
    return result


class Instance(Handler):
    """Responds with the number of the task that owns the requested address and port."""

    def task_number(self) -> int:
        address, port = self.connection.getsockname()
        return (port - INSTANCE_PORT) * AGENTS + int(address.split(".")[3]) - 1

    def do_GET(self) -> None:
        self.respond(200, str(self.task_number()))


class EdgeNode:
    """A context manager that enters private namespaces and prepares the directories. It starts no process by itself.

    `config` has the settings other than those of [edge], [state] and [control], as dotted keys. `edge_config` adds to [edge].
    """

    def __init__(self, config: str = STREAM_CONFIG, edge_config: str = "") -> None:
        self._config, self._edge_config = config, edge_config
        self.haproxy: Any = None
        self.master: Any = None

    def __enter__(self) -> "EdgeNode":
        require_namespaces()
        require_programs("haproxy", "ip", "prlimit", "setpriv")
        with contextlib.ExitStack() as stack:
            self.directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="muster-test.")))
            stack.enter_context(private_namespaces())
            self.disk, self.additions, self.certificate_sources = (self.directory / name for name in ("disk", "edge.d", "sources"))
            for path in (self.disk, self.additions, self.certificate_sources):
                path.mkdir()
            self.files = self.disk / "edge"
            run("mount", "-t", "tmpfs", "-o", "size=32m", "none", self.disk, check=True)  # small enough for a test to fill
            stack.callback(run, "umount", "--lazy", self.disk)
            if SYSTEM_CERTIFICATES.is_dir():  # HAProxy would spend most of each start and check on loading them
                run("mount", "-t", "tmpfs", "none", SYSTEM_CERTIFICATES, check=True)
            self._servers = stack.enter_context(contextlib.ExitStack())
            stack.enter_context(watch_log("HAProxy log", self._haproxy_log))
            self._haproxy = stack.enter_context(contextlib.ExitStack())
            self.daemon = stack.enter_context(Daemon(self.directory))
            stack.enter_context(watch_log("ingress state", self.state))
            self._write_config()
            self._cleanup = stack.pop_all()
        return self

    def __exit__(self, *error: Any) -> None:
        self._cleanup.__exit__(*error)

    def _write_config(self) -> None:
        self.daemon.config_path.write_text(f"""{self._config}
control.socket = ""
state.directory = "{self.daemon.state_directory}"
[edge]
groups = ["external"]
directory = "{self.files}"
sockets = "{self.directory}"
additions = "{self.additions}"
certificates = "{self.directory}/certs"
{self._edge_config}
""")

    def _haproxy_log(self) -> str:
        lines = (self.directory / "haproxy.log").read_text(errors="replace").splitlines()
        return "\n".join(line for line in lines if "cumulated conns" not in line)  # each reload logs one for every backend

    def own(self, server: Any) -> Any:
        """Closes a stub server after the daemon and HAProxy have stopped."""
        return self._servers.enter_context(server)

    def install_certificates(self) -> None:
        """Runs muster-edge-certs on `certificate_sources`."""
        run(program("muster-edge-certs"), self.certificate_sources, self.directory / "certs", self.directory / "master.sock", check=True)

    # Processes

    def start(self, muster: object = MUSTER) -> None:
        """Starts the daemon and then HAProxy."""
        self.start_daemon(muster)
        self.start_haproxy()

    def start_daemon(self, muster: object = MUSTER) -> None:
        """Starts the daemon. The streaming master sends it only the initial tasks, not those that were added since."""
        if self.master:
            self.master.subscribers.clear()
        self.daemon.command[0] = str(muster)
        self.daemon.start()

    def start_haproxy(self) -> None:
        """Starts HAProxy as its unit does, but with a low file descriptor limit that it cannot raise."""
        wait_until((self.files / "haproxy.cfg").exists, "the daemon writes HAProxy's configuration")
        with (self.directory / "haproxy.log").open("ab") as log:
            self.haproxy = self._haproxy.enter_context(background(
                "prlimit", "--nofile=4096", "setpriv", "--bounding-set=-sys_resource", *haproxy_command(self.files, self.directory),
                stdout=log, stderr=log))

    def restart_haproxy_without_daemon(self) -> None:
        self.daemon.stop()
        self._haproxy.close()
        # The master can exit before its workers have closed their ports.
        wait_until(lambda: not is_listening(80), "HAProxy's workers exit")
        self.start_haproxy()

    # Observations

    def muster(self, *arguments: object) -> str:
        """Returns the standard output and the errors of a client command."""
        done = run(MUSTER, *arguments, "--address", "127.0.0.1:61421")
        return done.stdout + done.stderr

    def state(self) -> Json:
        return self.daemon.get("/v1/edge")

    def haproxy_state(self) -> Json:
        return self.state().get("haproxy", {})

    def reported(self) -> set[str]:
        """Returns the names of the apps and files that have a problem."""
        return {one["app"] or one["label"] for one in self.state().get("problems", [])}

    def is_settled(self) -> bool:
        """Returns true if HAProxy runs the current configuration, so that every app is either served or excluded."""
        state = self.state()
        haproxy = state.get("haproxy", {})
        return bool(haproxy.get("answers") and not haproxy["wants_reload"] and not haproxy["last_error"]
                    and not any(app["waits_for_reload"] for app in state["apps"]))

    def assert_no_failed_reloads(self) -> None:
        __tracebackhide__ = True
        processes = wait_until(lambda: "[failed: " in (text := master_command(self.directory, "show proc")) and text, "HAProxy responds")
        assert "[failed: 0]" in str(processes), processes

    # The event stream

    def stream(self, tasks: list[Json], instance: type[Handler] = Instance) -> Server:
        """Starts a master with these tasks. Returns the server that responds for tasks 0 to 99."""
        ip("address add 10.77.0.1/16 dev lo")
        self.master = self.own(StreamingMaster(("127.0.0.1", 5050), tasks))
        return self.own(Server(("0.0.0.0", INSTANCE_PORT), instance))

    def add_task(self, new_task: Json) -> None:
        wait_until(lambda: self.master.subscribers, "the daemon subscribes")
        self.master.publish({"type": "TASK_ADDED", "task_added": {"task": new_task}})

    def kill_task(self, old_task: Json) -> None:
        status = old_task["statuses"][0] | {"state": "TASK_KILLED", "timestamp": 2e9}
        self.master.publish({"type": "TASK_UPDATED",
                             "task_updated": {"framework_id": value(FRAMEWORK_ID), "status": status, "state": "TASK_KILLED"}})


def wait_for_app(host: str, path: str = "/") -> None:
    __tracebackhide__ = True
    wait_until(lambda: request(host, path)[0] == 200, f"{host}{path} is served", interval=0.2)


def is_listening(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def edge_node(*tasks: Json) -> Iterator[EdgeNode]:
    """Yields a node whose master has these tasks."""
    with EdgeNode() as node:
        node.stream(list(tasks))
        yield node
