"""muster and kube-proxy behind one interface. Each runs on its own node."""
import abc
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import time
from typing import Any

from growth.node import update_event
from kube.api_server import ApiServer
from kube.topology import BACKEND_HOSTS, SPARE_HOST, Node, backend_port, vip_of
from one_daemon import Daemon, process_cpu_seconds
from testkit import mesos, run, wait_until
from testkit.mesos_stream import StreamingMaster, task

IDLE_SECONDS, IDLE_CPU_SHARE = 0.1, 0.05
REMOTE_AGENTS = [*BACKEND_HOSTS, SPARE_HOST]


class Proxy(abc.ABC):
    process: subprocess.Popen[bytes] | None = None

    def __init__(self, node: Node, directory: pathlib.Path) -> None:
        self.node = node
        self.directory = directory / node.name
        self.directory.mkdir()

    @abc.abstractmethod
    def start(self) -> None:
        """Starts the process in the caller's namespace, which must be the node's."""

    @abc.abstractmethod
    def set_spare_backend(self, service: int, present: bool) -> None:
        """Announces that the service has gained or lost its backend on SPARE_HOST."""

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def reset(self) -> None:
        """Stops the process, and deletes its rules and files."""
        self.stop()
        self.node.host.sh("nft flush ruleset; conntrack -F")
        shutil.rmtree(self.directory)
        self.directory.mkdir()

    def log(self) -> str:
        return (self.directory / "log").read_text()[-2000:]

    def proc_file(self, name: str) -> pathlib.Path:
        assert self.process
        return pathlib.Path(f"/proc/{self.process.pid}/{name}")

    def cpu_seconds(self) -> float:
        """Includes the child processes that have exited. The kernel reports their time in ticks of 10 ms."""
        assert self.process
        user, system = self.proc_file("stat").read_text().rpartition(")")[2].split()[13:15]
        return process_cpu_seconds(self.process.pid) + (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def megabytes(self, field: str) -> float:
        """Returns a field of /proc/PID/status, which excludes child processes."""
        return int(re.findall(rf"^{field}:\s+(\d+) kB", self.proc_file("status").read_text(), re.M)[0]) * 1024 / 1e6

    def has_children(self) -> bool:
        return any(path.read_text() for path in self.proc_file("task").glob("*/children"))

    def wait_until_idle(self) -> None:
        def is_idle() -> bool:
            before = self.cpu_seconds()
            time.sleep(IDLE_SECONDS)
            with contextlib.suppress(OSError):  # a thread has exited
                return not self.has_children() and self.cpu_seconds() - before < IDLE_SECONDS * IDLE_CPU_SHARE
            return False

        wait_until(is_idle, "the proxy is idle", interval=0, detail=self.log)


def mesos_task(service: int, host: str, generation: int = 0) -> dict[str, Any]:
    return task_on_agent(service, REMOTE_AGENTS.index(host), host, generation)


def local_container_task(service: int, node: Node) -> dict[str, Any]:
    """A backend in the node's own container gives muster's table its masquerading hook, as on any agent that serves containers."""
    result = task_on_agent(service, len(REMOTE_AGENTS), node.container_address)
    result["discovery"]["ports"]["ports"][0]["labels"]["labels"].append({"key": "network-scope", "value": "container"})
    return result


def task_on_agent(service: int, agent: int, address: str, generation: int = 0) -> dict[str, Any]:
    ids = {"task_id": {"value": f"app{service}.{agent}-{generation}"}, "agent_id": {"value": mesos.agent_id(agent)}}
    ports = [mesos.port(backend_port(service), "%s:%d" % vip_of(service))]
    return task(0, 1) | ids | {"name": f"app{service}", "resources": [], "statuses": [mesos.status(address, **ids)],
                               "discovery": {"visibility": "FRAMEWORK", "name": f"app{service}", "ports": {"ports": ports}}}


class Muster(Proxy):
    """The daemon follows an emulated master's event stream. It uses the default settings and the `nft` driver, and also serves DNS."""

    def __init__(self, cleanup: contextlib.ExitStack, program: pathlib.Path, node: Node, directory: pathlib.Path, services: int) -> None:
        super().__init__(node, directory)
        self.program = program
        self.generation = 0  # Mesos never reuses a task ID
        tasks = [mesos_task(service, host) for service in range(services) for host in BACKEND_HOSTS]
        tasks.append(local_container_task(services, node))  # an additional service, which gets no connections
        cleanup.enter_context(node.container.listen(backend_port(services)))
        with node.host.entered():
            self.master = StreamingMaster(("127.0.0.1", 5050), tasks, agent_addresses=[*REMOTE_AGENTS, node.address])
        cleanup.callback(self.master.close)
        cleanup.callback(self.stop)

    def start(self) -> None:
        self.master.subscribers.clear()
        daemon = Daemon(self.program, self.directory, '[lb]\ndriver = "nft"\n[control]\nsocket = ""\n', address=self.node.address)
        daemon.log.close()
        self.process = daemon.process

    def wait_for_masquerading_hook(self) -> None:
        wait_until(lambda: "chain postrouting" in self.node.host.sh("nft list chains ip"), "the node has its masquerading hook", detail=self.log)

    def set_spare_backend(self, service: int, present: bool) -> None:
        self.generation += present
        spare = mesos_task(service, SPARE_HOST, self.generation)
        self.master.publish({"type": "TASK_ADDED", "task_added": {"task": spare}} if present else update_event(spare, "TASK_KILLED"))


class KubeProxy(Proxy):
    """kube-proxy in nftables mode. It runs the program `nft` for each change."""

    def __init__(self, cleanup: contextlib.ExitStack, program: pathlib.Path, nft: pathlib.Path, api: ApiServer, node: Node,
                 directory: pathlib.Path) -> None:
        super().__init__(node, directory)
        self.program, self.nft, self.api = program, nft, api
        self.kubeconfig = api.register(node)
        version, nft_version = (re.findall(r"v([\d.]+)", run(one, "--version", check=True).stdout)[0] for one in (program, nft))
        self.name = f"kube-proxy {version}, nft {nft_version}"
        cleanup.callback(self.stop)

    def start(self) -> None:
        options = [f"--kubeconfig={self.kubeconfig}", f"--hostname-override={self.node.name}", "--proxy-mode=nftables",
                   "--iptables-min-sync-period=0",  # also applies to nftables; the default delays a change by up to a second
                   # Without these options, kube-proxy changes its OOM score and the machine's conntrack settings.
                   f"--oom-score-adj={pathlib.Path('/proc/self/oom_score_adj').read_text().strip()}", "--conntrack-max-per-core=0",
                   "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0"]
        with (self.directory / "log").open("ab") as log:
            self.process = subprocess.Popen([str(self.program), *options], stdout=log, stderr=log,
                                            env=os.environ | {"PATH": f"{self.nft.parent}:{os.environ['PATH']}"})

    def set_spare_backend(self, service: int, present: bool) -> None:
        self.api.set_backends(service, [*BACKEND_HOSTS, SPARE_HOST] if present else BACKEND_HOSTS)
