"""Clusters that follow the installation pages of the manual, and the pages' verification commands."""

import base64
import contextlib
import json
import pathlib
import re
import shlex
import struct
import subprocess
import tomllib
import types
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .certificates import self_signed
from .cluster import NODE_CONFIG, Cluster, app
from .logs import watch_log
from .mesos_masters import ZooKeeper, ZooKeeperHandler, with_length
from .netns import Namespace
from .programs import MUSTER, SOURCE, find_program, run
from .skips import require_programs
from .upstreams import Upstream
from .waiting import wait_until

FILES = "/run/muster-dev"  # each node's equivalent of /etc/muster
SERVERS = "10.66.0.254"  # the switch, which runs the servers outside the cluster and acts as a client
PASSWORD, TOKEN = "secret", "a-token"
WAIT_SECONDS = "2"  # replaces the pages' timeout; callers repeat the commands instead

Settings = dict[str, Any]  # by dotted key


def flatten(table: Mapping[str, Any], prefix: str = "") -> Settings:
    settings: Settings = {}
    for key, value in table.items():
        settings |= flatten(value, f"{prefix}{key}.") if isinstance(value, dict) else {prefix + key: value}
    return settings


def code_blocks(page: str, language: str) -> list[str]:
    return re.findall(f"```{language}\n(.*?)```", (SOURCE / "docs" / page).read_text(), re.S)


def parse_settings(config: str) -> Settings:
    """Returns a documented configuration, with the cluster's paths and node addresses."""
    return flatten(tomllib.loads(re.sub(r"10\.0\.0\.1(\d)", r"10.66.0.\1", config).replace("/etc/muster", FILES)))


class Installation:
    """The configuration and files of each node. A test edits them after stop(), and then calls start()."""

    def __init__(self, cluster: Cluster, page: str) -> None:
        self.cluster, self.page = cluster, page
        self.switch = Namespace(f"/proc/{run('pgrep', '--parent', cluster.process.pid, check=True).stdout.strip()}/ns/net")
        self.keeps_state = False
        self.correct_settings = {node: flatten(tomllib.loads(cluster.output(node, "cat", NODE_CONFIG))) for node in cluster.nodes}
        self.correct_files = {node: {"gossip.key": cluster.output(node, "cat", f"{FILES}/gossip.key"), "resolv.conf": "nameserver 127.0.0.1\n"}
                              for node in cluster.nodes}
        self.settings: dict[int, Settings] = {}
        self.files: dict[int, dict[str, str]] = {}
        self.undo = contextlib.ExitStack()
        self.after_faults: list[Callable[[], object]] = []  # start() calls these first

    def stop(self) -> None:
        """Kills the daemons, and undoes all faults."""
        for node in self.cluster.nodes:
            self.cluster.dev("kill-agent", node, check=False)
        self.undo.close()
        self.settings = {node: dict(settings) for node, settings in self.correct_settings.items()}
        self.files = {node: dict(files) for node, files in self.correct_files.items()}

    def start(self) -> None:
        while self.after_faults:
            self.after_faults.pop()()
        for node in self.cluster.nodes:
            config = "".join(f"{key} = {json.dumps(value)}\n" for key, value in self.settings[node].items() if value is not None)
            script = ["umask 077", f"cd {FILES}", *([] if self.keeps_state else ["rm -rf state"])]
            for name, text in {**self.files[node], "muster.toml": config}.items():
                # Each node has a private /etc/resolv.conf, but only if the host has that file.
                target = "| dd of=/etc/resolv.conf conv=nocreat" if name == "resolv.conf" else f">{name}"
                script.append(f"printf %s {shlex.quote(text)} {target}")
            self.cluster.run(node, "sh", "-ec", "\n".join(script), check=True)

        def has_started(node: int) -> bool:
            self.cluster.dev("start-agent", node, check=False)  # fails while the killed daemon's sockets are open
            return "muster" in self.cluster.output(node, "ss", "-Hltnp", "sport = 61421")

        wait_until(lambda: all([has_started(node) for node in self.cluster.nodes]), "the daemons listen")

    def block(self, node: int, match: str, verdict: str, hook: str = "input") -> None:
        """Adds a firewall rule until the next stop()."""
        self.cluster.run(node, "nft", f"table inet fault {{ chain {hook} {{ type filter hook {hook} priority 0; {match} {verdict}; }}; }}", check=True)
        self.undo.callback(self.cluster.run, node, "nft", "delete table inet fault")

    def commands(self) -> list[list[str]]:
        """Returns the arguments of the page's `muster` commands, except for the one that edits the host's files."""
        lines = [line for block in code_blocks(self.page, "sh") for line in block.splitlines() if line.startswith("muster ")]
        return [shlex.split(line, comments=True)[1:] for line in lines if "resolv install" not in line]

    def muster(self, node: int, *arguments: str) -> subprocess.CompletedProcess[str]:
        words = [*arguments[:-1], WAIT_SECONDS] if "--wait" in arguments else list(arguments)
        return self.cluster.muster(node, *words, *(["--config", NODE_CONFIG] if words[0] in ("check", "resolv") else []))

    def first_failure(self, node: int) -> str:
        """Runs the page's commands until one fails. Returns that command and its complaints, or an empty string."""
        for command in self.commands():
            done = self.muster(node, *command)
            if done.returncode != 0:
                # The other output lists settings and addresses whether or not they work.
                output = re.sub(r"^  (good|unused) .*\n", "", done.stderr or done.stdout, flags=re.M)
                return f"$ muster {' '.join(command)}\n{output}"
        return ""

    def wait_until_verified(self) -> None:
        __tracebackhide__ = True
        for node in self.cluster.nodes:
            wait_until(lambda: not self.first_failure(node), f"node {node} passes every check", detail=lambda: self.first_failure(node))

    def connect_as_client(self, node: int, port: int) -> subprocess.CompletedProcess[str]:
        """Runs the page's command for the hosts of clients."""
        line, = (line for block in code_blocks(self.page, "sh") for line in block.splitlines() if "NODE/PORT" in line)
        line = line.replace("NODE", f"10.66.0.{node}").replace("PORT", str(port))
        return self.switch.run("sh", "-c", line)


@contextlib.contextmanager
def basic_installation(apps: list[dict[str, Any]], **options: Any) -> Iterator[Installation]:
    """Three nodes after "Install a cluster". Each start is the nodes' first."""
    require_programs("ss")
    with Cluster(apps, discovery=True, **options) as cluster:
        installation = Installation(cluster, "basics/cluster.md")
        settings, = map(parse_settings, code_blocks(installation.page, "toml"))
        for node in cluster.nodes:
            installation.correct_settings[node] |= settings | {"mesos.masters": ["http://10.66.0.250:5050"]}
        yield installation


class AuthenticatingHandler(ZooKeeperHandler):
    """Responds with NoAuth until the client has sent the digest credentials."""

    ADD_AUTH, NO_AUTH = 100, -102

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            self.read_frame()
            self.wfile.write(with_length(struct.pack("!iiq", 0, 10_000, 1) + with_length(bytes(16)) + b"\0"))
            is_authenticated = False
            while frame := self.read_frame():
                xid, operation = struct.unpack_from("!ii", frame)
                is_authenticated |= operation == self.ADD_AUTH and frame.endswith(f"muster:{PASSWORD}".encode())
                error = self.NO_AUTH if operation in (self.GET_DATA, self.GET_CHILDREN) and not is_authenticated else 0
                self.wfile.write(with_length(struct.pack("!iqi", xid, 1, error) + (b"" if error else self.result(operation, frame))))


def proxy_config(directory: pathlib.Path) -> str:
    """Returns an HAProxy configuration that adds TLS and authentication to the emulated servers."""
    basic = base64.b64encode(f"muster:{PASSWORD}".encode()).decode()
    config = "global\n  maxconn 200\n  nbthread 1\ndefaults\n  timeout connect 30s\n  timeout client 1h\n  timeout server 1h\n"
    for port, server in ((5050, "10.66.0.250:5050"), (8080, "10.66.0.250:8080"), (5051, "10.66.0.1:5051")):
        config += f"""listen port{port}
  mode http
  bind {SERVERS}:{port} ssl crt {directory}/server.pem ca-file {directory}/client.pem verify required
  http-request return status 401 unless {{ path /redirect /version }} || {{ req.fhdr(authorization) "Basic {basic}" "Bearer {TOKEN}" }}
  http-response replace-header Location (.*)10.66.0.250(.*) \\1{SERVERS}\\2
  server emulator {server}
"""
    return config + f"listen dns\n  bind {SERVERS}:853 ssl crt {directory}/server.pem\n  server upstream {SERVERS}:53\n"


@contextlib.contextmanager
def run_servers(installation: Installation) -> Iterator[dict[str, str]]:
    """Runs secured servers on the switch. Yields the files with which a node can use them."""
    directory = installation.cluster.directory
    server, client = self_signed(SERVERS, name_type="IP"), self_signed("node")
    (directory / "server.pem").write_text(server.pem)
    (directory / "client.pem").write_text(client.certificate)
    (directory / "proxy.cfg").write_text(proxy_config(directory))
    with contextlib.ExitStack() as stack:
        log = stack.enter_context((directory / "proxy.log").open("w"))
        stack.enter_context(watch_log("log of the TLS proxy", directory / "proxy.log"))
        stack.enter_context(installation.switch.background(find_program("haproxy"), "-f", directory / "proxy.cfg", stdout=log, stderr=log))
        with installation.switch.entered():
            stack.enter_context(Upstream(SERVERS, {}))
            zookeeper = ZooKeeper(SERVERS)
        stack.callback(zookeeper.close)
        zookeeper.RequestHandlerClass = AuthenticatingHandler
        master: Any = types.SimpleNamespace(address=SERVERS, hostname=SERVERS)
        zookeeper.register([master])
        wait_until(lambda: installation.switch.connects(SERVERS, 853), "the TLS proxy listens")
        yield {"ca.pem": server.certificate, "client.pem": client.certificate, "client.key": client.key, "password": PASSWORD,
               "marathon-password": PASSWORD, "token": TOKEN, "zk-auth": f"muster:{PASSWORD}"}


def container_app(name: str, network: dict[str, Any], **port: Any) -> dict[str, Any]:
    """Returns an app with one container on each node."""
    return {"id": f"/{name}", "cmd": "exec muster-dev serve --http 80", "instances": 3, "networks": [network],
            "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": f"/{name}:80"}, **port}]}}


@contextlib.contextmanager
def production_installation() -> Iterator[Installation]:
    """The production checklist's cluster, with an overlay network. Nodes 1 and 2 are observers, and node 1 is an edge node.

    Each start is a restart, which keeps the saved state.
    """
    require_programs("haproxy", "openssl", "ss")
    apps = [app(labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "www.example.org"}),
            container_app("overlay", {"mode": "container", "name": "dcos"}), container_app("bridge", {"mode": "container/bridge"}, hostPort=0)]
    with Cluster(apps, options=["--edge", "--marathon"]) as cluster:
        installation = Installation(cluster, "guides/production.md")
        installation.keeps_state = True
        keys = {node: run(MUSTER, "keys", "new", check=True).stdout for node in (1, 2)}
        common = {"gossip.publishers": [run(MUSTER, "keys", "public", input=key, check=True).stdout.strip() for key in keys.values()],
                  "dns.upstreams": [SERVERS]}
        observer, other = (parse_settings((SOURCE / f"examples/production/{role}.toml").read_text()) for role in ("observer", "node"))
        observer |= {"mesos.masters": [f"https://{SERVERS}:5050"], "marathon.urls": [f"https://{SERVERS}:8080"]}
        for section in ("mesos", "marathon"):
            observer |= {f"{section}.cert_file": f"{FILES}/client.pem", f"{section}.key_file": f"{FILES}/client.key"}
        other |= {"mesos.masters": None, "marathon.urls": None}
        with run_servers(installation) as files:
            for node in cluster.nodes:
                installation.correct_settings[node] |= (observer if node in keys else other) | common
                installation.correct_files[node] |= files | ({"signing.key": keys[node]} if node in keys else {})
            yield installation
