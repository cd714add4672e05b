"""With muster-netns, a daemon without CAP_SYS_ADMIN serves VIPs in a container that bypasses the node through macvlan."""

import contextlib
import os
import pathlib
import re
import socket
import socketserver
import struct
import tempfile
import threading
import time

import pytest

from testkit import MUSTER, check_duration, mentions, mesos, program, require_namespaces, require_programs, run, sh, skip, wait_until
from testkit.daemon import Daemon
from testkit.logs import watch_log
from testkit.namespaces import ip, private_namespaces
from testkit.netns import NamedNamespace
from testkit.programs import background

VIP = ("11.0.0.1", 80)
BACKENDS = [f"10.2.0.{number}" for number in range(1, 5)]
NOBODY = 65534
CAP_SYS_ADMIN = 21
CAPABILITIES = "-all,+net_admin,+net_bind_service"
UNPRIVILEGED = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", f"--bounding-set={CAPABILITIES}",
                f"--inh-caps={CAPABILITIES}", f"--ambient-caps={CAPABILITIES}"]
ENVIRONMENT = {"ASAN_OPTIONS": "detect_leaks=0"}  # the leak checker needs ptrace


class BackendServer(socketserver.TCPServer):
    """Sends each client the address to which it connected."""

    request_queue_size = 512

    def finish_request(self, request, client_address):
        with contextlib.suppress(OSError):
            request.sendall(request.getsockname()[0].encode())


class Node:
    """The caller's network namespace, with a daemon and muster-netns. The backends and the container have their own."""

    def __init__(self, cleanup):
        self.directory = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="muster-test.")))
        self.directory.chmod(0o755)
        self.registrations, self.socket_path = self.directory / "l4lb", self.directory / "netns.sock"
        self.backends = BACKENDS[:1]
        self.create_network(cleanup)
        cleanup.enter_context(mesos.StubMaster(self.mesos_state))

        self.listener = cleanup.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
        self.listener.bind(str(self.socket_path))
        self.socket_path.chmod(0o660)
        os.chown(self.socket_path, 0, NOBODY)
        self.listener.listen()
        cleanup.enter_context(watch_log("muster-netns log", self.directory / "netns.log"))
        self.helpers = cleanup.enter_context(contextlib.ExitStack())
        self.start_helper()

        self.daemon = cleanup.enter_context(Daemon(self.directory, wrapper=UNPRIVILEGED))
        os.chown(self.daemon.state_directory, NOBODY, NOBODY)
        cleanup.enter_context(watch_log("muster status", lambda: run(MUSTER, "status").stdout))
        self.start_daemon()
        self.daemon.wait_until(lambda: re.search(r"^ready +yes", run(MUSTER, "status").stdout, re.M), "the daemon is ready")

    def create_network(self, cleanup):
        backend_host, self.container = NamedNamespace(), NamedNamespace()
        cleanup.callback(backend_host.remove)
        cleanup.callback(self.container.remove)
        ip(f"link add b0 up type veth peer name eth0 netns {backend_host.name}", "address add 10.2.0.254/24 dev b0",
           f"link add peer0 type veth peer name eth9 netns {self.container.name}")
        backend_host.ip("link set lo up", "link set eth0 up", *(f"address add {address}/24 dev eth0" for address in BACKENDS))
        if (done := run(*"ip link add mv0 link b0 type macvlan mode bridge".split())).returncode != 0:
            skip(f"the kernel does not support macvlan: {done.stderr.strip()}")
        ip(f"link set mv0 netns {self.container.name} name eth0")
        self.container.ip("link set lo up", "address add 10.2.0.9/24 dev eth0", "link set eth0 up")
        with backend_host.entered():
            server = cleanup.enter_context(BackendServer(("", 8080), None))
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        cleanup.callback(server.shutdown)

    def mesos_state(self):
        return mesos.state([mesos.agent(address, number) for number, address in enumerate(BACKENDS)],
                           [mesos.task(f"web.{BACKENDS.index(address)}", [mesos.port(8080, "11.0.0.1:80")], address, BACKENDS.index(address))
                            for address in self.backends])

    def start_helper(self):
        """Starts muster-netns as systemd does: with the socket as descriptor 3, and with only two capabilities."""
        script = f'LISTEN_PID=$$ LISTEN_FDS=1 exec "$0" "$1" 3<&{self.listener.fileno()}'
        with (self.directory / "netns.log").open("a") as log:
            self.helper = self.helpers.enter_context(background(
                "setpriv", "--bounding-set=-all,+net_admin,+sys_admin", "bash", "-c", script, program("muster-netns"), self.registrations,
                pass_fds=[self.listener.fileno()], env=os.environ | ENVIRONMENT, stdout=log, stderr=log))

    def start_daemon(self):
        self.daemon.start(f"""
mesos = {{masters = ["http://127.0.0.1:5050"], mode = "poll", poll_interval = "1s"}}
lb = {{driver = "nft", namespace_folders = ["{self.registrations}"], namespace_helper = "{self.socket_path}"}}
dns.enabled = false
state.directory = "{self.daemon.state_directory}"
control.socket = ""
""", env=os.environ | ENVIRONMENT)

    def register(self, name, namespace_path):
        self.registrations.mkdir(exist_ok=True)
        (self.directory / name).write_text(f"{namespace_path}\n")
        (self.directory / name).rename(self.registrations / name)

    def register_container(self):
        self.register("c1", self.container.path)
        wait_until(lambda: self.backend_behind_vip() == BACKENDS[0], "the container reaches the VIP")

    def connect_to_vip(self):
        with self.container.open_socket(timeout=10) as client:
            client.connect(VIP)
            return client.recv(64).decode()

    def backend_behind_vip(self):
        with contextlib.suppress(OSError):
            return self.connect_to_vip()
        return None

    def namespaces(self):
        """Returns `lb.namespaces` of the daemon's status, or {} if the daemon is unreachable."""
        return self.daemon.get("/v1/status").get("lb", {}).get("namespaces") or {}

    def wait_for_served(self, count):
        wait_until(lambda: self.namespaces().get("served") == count, f"the daemon serves {count} namespaces")

    def rejection(self, name):
        """Returns the reason why the daemon rejects a registration, or None."""
        return next((one["why"] for one in self.namespaces().get("not_served", []) if one["where"].endswith(name)), None)

    def status_line(self):
        return next((line for line in run(MUSTER, "status").stdout.splitlines() if line.startswith("namespaces ")), "")


@contextlib.contextmanager
def running_node():
    require_namespaces()
    require_programs("ip", "nft", "setpriv")
    with private_namespaces("net"), contextlib.ExitStack() as cleanup:
        yield Node(cleanup)


@pytest.fixture
def node():
    with running_node() as node:
        yield node


class Load:
    """Connects to the VIP repeatedly in a thread, while the context is open."""

    def __init__(self, node):
        self.successes, self.errors = 0, []
        self.stop, self.thread = threading.Event(), threading.Thread(target=self.run, args=(node,))

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()

    def run(self, node):
        while not self.stop.wait(0.002):
            try:
                self.successes += bool(node.connect_to_vip())
            except OSError as error:
                self.errors.append(repr(error))

    def wait_for_more(self):
        target = self.successes + 50
        wait_until(lambda: self.successes > target, "more connections succeed", detail=lambda: self.errors[:5])


def test_container_is_served_once_it_is_registered_in_a_new_directory(node):
    assert node.backend_behind_vip() is None
    node.register_container()
    wait_until(lambda: node.namespaces().get("served") == 1 and mentions(node.status_line(), 1), "the status counts the namespace")
    wait_until(lambda: node.daemon.metric('muster_lb_namespaces{state="served"}') == 1, "the metrics count the namespace")


def test_invalid_registration_is_reported_and_counted(node):
    node.register_container()
    node.register("junk", "/dev/null")
    wait_until(lambda: (reason := node.rejection("junk")) and mentions(node.status_line(), "junk", reason), "the status shows the reason")
    wait_until(lambda: node.daemon.metric('muster_lb_namespace_refusals_total{reason="not_a_namespace"}') == 1, "the metrics count the file")


def test_no_connection_fails_while_backends_change_and_processes_are_killed(node):
    def programmed_backends():
        return set(re.findall(r"10\.2\.0\.\d+", node.container.run("nft", "list", "map", "ip", "muster", "slots_tcp").stdout))

    node.register_container()
    with Load(node) as load:
        load.wait_for_more()
        for numbers in ((1, 2), (2, 3, 4), (3,), (1, 3)):
            node.backends = [f"10.2.0.{number}" for number in numbers]
            wait_until(lambda: programmed_backends() == set(node.backends), f"the container has the backends {node.backends}")

        node.daemon.kill()
        load.wait_for_more()
        node.start_daemon()
        node.wait_for_served(1)
        load.wait_for_more()

        node.helper.kill()
        node.helper.wait()
        node.listener.listen(0)
        node.wait_for_served(1)
        load.wait_for_more()
        node.start_helper()
        wait_until(lambda: node.namespaces().get("error") == "", "muster-netns responds again")
    assert load.errors == [] and load.successes > 200


def test_rules_that_the_container_flushes_are_restored(node):
    node.register_container()
    node.container.sh("nft flush ruleset")
    wait_until(node.backend_behind_vip, "the container reaches the VIP again")


@pytest.mark.timed
def test_namespace_is_released_when_its_registration_is_deleted(node):
    node.register_container()
    node.wait_for_served(1)
    assert "peer0" in sh("ip link")
    (node.registrations / "c1").unlink()
    node.container.remove()
    start = time.monotonic()
    wait_until(lambda: "peer0" not in sh("ip link"), "the kernel removes the container's interfaces", interval=0.01)
    check_duration("releasing the namespace", time.monotonic() - start, 1)
    node.wait_for_served(0)


def helper_request(kind, directory_index=0, name=b"", version=1):
    return struct.pack("<BBH", version, kind, directory_index) + name


class TestPrivilegeSeparation:
    OPEN = 1  # the kind of request that returns sockets
    INVALID_REQUESTS = {
        "parent_directory": helper_request(OPEN, 0, b"../c1"),
        "absolute_path": helper_request(OPEN, 0, b"{container}"),
        "unknown_directory": helper_request(OPEN, 9, b"c1"),
        "empty_name": helper_request(OPEN),
        "long_name": helper_request(OPEN, 0, b"a" * 256),
        "null_byte": helper_request(OPEN, 0, b"c1\0"),
        "unknown_kind": helper_request(7),
        "unknown_version": helper_request(0, version=2),
        "too_short": b"x",
        "too_long": b"x" * 4000,
    }

    @pytest.fixture(scope="class")
    def node(self):
        with running_node() as node:
            node.register_container()
            yield node

    @staticmethod
    def connect(node):
        client = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        client.settimeout(10)
        client.connect(str(node.socket_path))
        return client

    def send(self, node, request):
        """Returns the response of muster-netns, and the number of descriptors that came with it."""
        with self.connect(node) as client:
            client.send(request)
            response, descriptors, _, _ = socket.recv_fds(client, 8192, 250)
        for descriptor in descriptors:
            os.close(descriptor)
        return response, len(descriptors)

    def test_daemon_is_not_root_and_lacks_cap_sys_admin(self, node):
        process = pathlib.Path(f"/proc/{node.daemon.process.pid}")
        effective = int(re.search(r"CapEff:\s+(\w+)", (process / "status").read_text())[1], 16)
        assert not effective >> CAP_SYS_ADMIN & 1
        assert process.stat().st_uid == NOBODY

    @pytest.mark.parametrize("defect", INVALID_REQUESTS)
    def test_helper_rejects_an_invalid_request(self, node, defect):
        response, descriptors = self.send(node, self.INVALID_REQUESTS[defect].replace(b"{container}", node.container.path.encode()))
        assert (response[:2], descriptors) == (b"\x02\x01", 0)

    def test_helper_returns_sockets_only_for_a_registered_namespace(self, node):
        response, descriptors = self.send(node, helper_request(self.OPEN, 0, b"c1"))
        assert (response[1], descriptors) == (0, 6)
        response, descriptors = self.send(node, helper_request(self.OPEN, 0, b"none"))
        assert (response[1], descriptors) == (4, 0)

    def test_idle_client_does_not_block_the_helper(self, node):
        with self.connect(node):
            node.register("junk", "/dev/null")
            wait_until(lambda: node.rejection("junk") and node.namespaces().get("error") == "", "the daemon gets a response")
