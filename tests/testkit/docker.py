"""Real Docker engines on the nodes of an Overlay. Each has private mount and PID namespaces, and so its own settings, data and socket.

The engines are unpacked Debian packages, which are never installed: see tests/docker/unpack-docker.
"""

import contextlib
import json
import os
import pathlib
import select
import shutil
import socket
import subprocess
import threading
from typing import Any

from .cni import PLUGIN
from .logs import watch_log
from .netns import Namespace
from .overlay import UPSTREAM, Node
from .programs import MUSTER, SOURCE, find_program, run, sh
from .skips import require_programs, skip
from .waiting import LIMIT, wait_until

PORT = 8080  # of every container's server
IP_PKTINFO = 8  # linux/in.h
SETTINGS = "/etc/docker/daemon.json"
# The plugin calls of Clusterd's Docker executor for one task, as recorded with Docker 20.10.24.
CLUSTERD_CALLS = SOURCE / "tests/fixtures/clusterd-docker/cni-calls.json"
# The kernel reaps the orphans of an init process that ignores SIGCHLD.
INIT = "import signal; signal.signal(signal.SIGCHLD, signal.SIG_IGN); print(flush=True); signal.pause()"


def engine_path(suite: str) -> str:
    """Returns the PATH that selects the engine of a Debian suite. All engines use the runc of this machine's suite."""
    base = SOURCE / "build/firewalls"
    directory = base if suite == "native" else SOURCE / f"build/docker-{suite}"
    if not (directory / "usr/sbin/dockerd").exists() or not (base / "usr/sbin/runc").exists():
        skip(f"Docker is not unpacked: run tests/docker/unpack-docker {suite}")
    return ":".join(f"{root}/usr/{name}" for root in (directory, base, "") for name in ("sbin", "bin"))


def request(client: Namespace, protocol: str, address: str, port: int, timeout: float = 1) -> str:
    """Returns the name of the container that responds, or the error."""
    with client.open_socket(socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM, timeout=timeout) as connection:
        try:
            connection.connect((address, port))
            if protocol == "udp":
                connection.send(b"?")
            return connection.recv(64).decode()
        except OSError as error:
            return f"error: {error}"


class Responder:
    """A thread that responds with a name on PORT, over TCP and UDP."""

    def __init__(self, namespace: Namespace, name: str) -> None:
        self.name = name
        self._listener, self._datagrams = namespace.listen(PORT), namespace.open_socket(socket.SOCK_DGRAM)
        self._datagrams.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
        self._datagrams.bind(("", PORT))
        self._stop, self._stopped = socket.socketpair()
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        with self._listener, self._datagrams, self._stopped:
            while self._stopped not in (ready := select.select([self._listener, self._datagrams, self._stopped], [], [])[0]):
                with contextlib.suppress(OSError):
                    if self._datagrams in ready:
                        # A node has several addresses, and must respond from the one that the client used.
                        _, [(level, kind, info)], _, client = self._datagrams.recvmsg(64, 64)
                        self._datagrams.sendmsg([self.name.encode()], [(level, kind, bytes(4) + info[4:])], 0, client)
                    else:
                        with self._listener.accept()[0] as peer:
                            peer.sendall(self.name.encode())

    def close(self) -> None:
        self._stop.close()
        self._thread.join(LIMIT)


class DockerContainer(Namespace):
    """A running container with a Responder."""

    def __init__(self, engine: "Engine", name: str) -> None:
        self._description = json.loads(engine.docker("inspect", name))[0]
        settings = self._description["NetworkSettings"]
        super().__init__(str(engine.file(settings["SandboxKey"].replace("/var/run/", "/run/"))))
        self.engine, self.name = engine, name
        self.address: str = settings["Networks"].popitem()[1]["IPAddress"]
        self._responder = Responder(self, name)

    def fetch(self, host: str, port: int = 80) -> str:
        """Connects from a process in the container, which uses the container's resolver. Returns its output."""
        done = self.engine.run("docker", "exec", self.name, "/busybox", "nc", "-w", 2, host, port, stdin=subprocess.DEVNULL)
        return done.stdout + done.stderr

    def replay_clusterd_call(self, step: str) -> subprocess.CompletedProcess[str]:
        """Calls muster-cni as Clusterd's Docker executor does. `step` is a key of CLUSTERD_CALLS."""
        call = json.loads(CLUSTERD_CALLS.read_text())[step]
        environment = {**call["environment"], "CNI_CONTAINERID": self._description["Id"],
                       "CNI_NETNS": f"/proc/{self._description['State']['Pid']}/ns/net"}
        config = {**json.loads(call["stdin"]), "folder": str(self.engine.node.node_file_path.parent)}
        return self.engine.run("env", *(f"{name}={value}" for name, value in environment.items()), PLUGIN, input=json.dumps(config))

    def close(self) -> None:
        self._responder.close()

    def remove(self) -> None:
        self.close()
        self.engine.docker("rm", "--force", self.name)


class Engine:
    """A context manager for the namespaces of one engine. Leaving it ends all of their processes."""

    def __init__(self, node: Node, suite: str) -> None:
        require_programs("busybox", "iptables-nft")
        self.node, self.path = node, engine_path(suite)
        self._cgroup = f"muster-docker-{node.name}"
        self._cleanup = contextlib.ExitStack()
        self._dockerd: Any = None
        self._init = 0

    def __enter__(self) -> "Engine":
        script = "mount -t tmpfs test /run\n" + "".join(
            f"mkdir -p /run/layers{at}/upper /run/layers{at}/work\n"
            f"mount -t overlay -o lowerdir={at},upperdir=/run/layers{at}/upper,workdir=/run/layers{at}/work test {at}\n"
            for at in ("/etc", "/opt", "/var"))
        script += f"""rm -rf /etc/docker /etc/containerd /etc/resolv.conf
mkdir /etc/docker
printf 'nameserver 127.0.0.1\\nnameserver {UPSTREAM}\\n' >/etc/resolv.conf
for name in iptables ip6tables; do ln -sf /usr/sbin/$name-nft /etc/alternatives/$name; done
exec /usr/bin/python3 -c '{INIT}'"""
        with self._cleanup:
            self._cleanup.callback(self._remove_cgroups)
            parent = self._cleanup.enter_context(subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "nsenter", f"--net={self.node.path}", "unshare", "--mount", "--propagation", "private",
                 "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", script], stdout=subprocess.PIPE))
            assert parent.stdout and parent.stdout.readline(), "cannot create the engine's namespaces"
            self._init = int(sh(f"ps -o pid= --ppid {parent.pid}"))
            self._cleanup.callback(lambda: self._dockerd and self._dockerd.wait(LIMIT))
            self._cleanup.callback(os.kill, self._init, 9)
            self._cleanup.enter_context(watch_log(f"Docker on node {self.node.number}", self.node.directory / "docker.log"))
            cleanup = self._cleanup.pop_all()
        self._cleanup = cleanup
        return self

    def __exit__(self, *error: Any) -> None:
        self._cleanup.__exit__(*error)

    def _remove_cgroups(self) -> None:
        root = pathlib.Path("/sys/fs/cgroup")
        for parent in [*root.glob(self._cgroup), *root.glob(f"*/{self._cgroup}")]:
            for directory in sorted(parent.glob("**/"), reverse=True):
                directory.rmdir()

    def file(self, path: str) -> pathlib.Path:
        """Returns the path at which the test can access one of the engine's files."""
        return pathlib.Path(f"/proc/{self._init}/root{path}")

    def command(self, *command: object) -> list[str]:
        return ["nsenter", "-t", str(self._init), "-m", "-p", "-n", "env", "-i", f"PATH={self.path}", *map(str, command)]

    def run(self, *command: object, **options: Any) -> subprocess.CompletedProcess[str]:
        return run(*self.command(*command), **options)

    def docker(self, *arguments: object) -> str:
        return self.run("docker", *arguments, check=True).stdout.strip()

    def muster(self, *arguments: object) -> subprocess.CompletedProcess[str]:
        """Runs a command that takes the node's configuration."""
        return self.run(MUSTER, *arguments, "--config", self.node.config_path)

    def start(self, *options: str) -> None:
        """Starts dockerd without waiting for it."""
        with (self.node.directory / "docker.log").open("ab") as log:
            self._dockerd = subprocess.Popen(
                self.command("dockerd", "--data-root", "/run/docker-data", "--storage-driver", "vfs", "--cgroup-parent", f"/{self._cgroup}",
                             "--exec-opt", "native.cgroupdriver=cgroupfs", "--live-restore", *options),
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_until_ready(self) -> None:
        wait_until(lambda: self._dockerd.poll() is not None or self.run("docker", "ps").returncode == 0, "Docker responds", interval=0.25)
        assert self._dockerd.poll() is None, "dockerd has exited"

    def stop(self) -> None:
        self.run("sh", "-c", "kill $(cat /run/docker.pid)", check=True)
        self._dockerd.wait(LIMIT)

    def restart(self, *options: str) -> None:
        self.stop()
        self.start(*options)
        self.wait_until_ready()

    def import_image(self) -> None:
        """Imports this machine's busybox and its libraries."""
        tree, busybox = self.node.directory / "image", str(find_program("busybox"))
        tree.mkdir()
        shutil.copy(busybox, tree)
        for library in (word for word in run("ldd", busybox).stdout.split() if word.startswith("/")):
            (tree / library[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, tree / library[1:])
        self.run("sh", "-c", f"tar -C {tree} -c . | docker import - busybox", check=True)

    def launch(self, name: str, network: str = "bridge", host_port: int = 0) -> DockerContainer:
        published = [f"--publish={host_port}:{PORT}/{protocol}" for protocol in ("tcp", "udp") if host_port]
        self.docker("run", "--detach", "--pull=never", "--name", name, "--network", network, *published, "busybox", "/busybox", "sleep", "1d")
        container = DockerContainer(self, name)
        self._cleanup.callback(container.close)
        return container
