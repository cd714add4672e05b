"""The ingress's HAProxy process: repeated requests, its file descriptor limit, and an upgrade of muster while it runs."""

import concurrent.futures
import contextlib
import http.client
import os
import socket
import struct
import threading
import time

import pytest

from testkit import MUSTER, require_programs, run, wait_until
from testkit.daemon import Daemon
from testkit.logs import watch_log
from testkit.mesos_stream import StreamingMaster, task
from testkit.programs import background
from testkit.skips import require_release
from testkit.web import Handler, Server, request

pytestmark = pytest.mark.usefixtures("namespaces")

INSTANCE_PORT = 31000  # of tasks 0 to 99; nothing listens on the ports of later tasks
BACKEND_FILES = 256


def app_task(app, number, **labels):
    """Returns a task of the app that serves APP.test. `labels` omit the prefix HAPROXY_0_."""
    result = task(number, 1)
    result["name"] = result["discovery"]["name"] = app
    result["task_id"] = result["statuses"][0]["task_id"] = {"value": f"{app}.{number}"}
    result["discovery"]["ports"]["ports"][0]["labels"] = {"labels": []}
    pairs = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": f"{app}.test"} | {f"HAPROXY_0_{key}": text for key, text in labels.items()}
    result["labels"] = {"labels": [{"key": key, "value": text} for key, text in pairs.items()]}
    return result


def get(app):
    """Returns the status, and the number of the task that responded."""
    return request("http://127.0.0.1/", {"Host": f"{app}.test"})


class Instance(Handler):
    """Responds with its task's number. /close/N and /reset/N end the connection instead, for the first N deliveries."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.path != "/":
            self.server.deliveries += 1
            _, failure, count = self.path.split("/")
            if self.server.deliveries <= int(count):
                time.sleep(self.server.delay)
                self.close_connection = True
                if failure == "reset":
                    self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                    os.close(self.connection.detach())
                return
        self.respond(200, str(int(self.connection.getsockname()[0].split(".")[3]) - 1))

    do_POST = do_GET


class Node:
    """An edge node with a mock Mesos master."""

    def __init__(self, directory, cleanup):
        self.directory, self.files, self.cleanup = directory, directory / "edge", cleanup
        self.additions = directory / "edge.d"
        self.additions.mkdir()
        self.instances = cleanup.enter_context(Server(("0.0.0.0", INSTANCE_PORT), Instance))
        self.master = self.daemon = None

    def start(self, tasks, muster=MUSTER):
        self.master = self.cleanup.enter_context(StreamingMaster(("127.0.0.1", 5050), tasks))
        self.start_daemon(muster)
        self.daemon.wait_until((self.files / "haproxy.cfg").exists, "the daemon writes HAProxy's configuration")
        log = self.cleanup.enter_context((self.directory / "haproxy.log").open("wb"))
        self.cleanup.enter_context(watch_log("HAProxy log", self.directory / "haproxy.log"))
        self.cleanup.enter_context(background("prlimit", "--nofile=4096", "haproxy", "-W", "-S", self.directory / "master.sock",
                                              "-f", self.files / "haproxy.cfg", "-f", self.files / "backends", stdout=log, stderr=log))
        self.daemon.wait_until(lambda: self.haproxy().get("answers"), "the daemon connects to HAProxy")

    def start_daemon(self, muster):
        self.daemon = self.cleanup.enter_context(Daemon(self.directory, muster=muster))
        self.daemon.start(
            f'[node]\naddress = "10.77.0.1"\n[mesos]\nmasters = ["http://127.0.0.1:5050"]\n[dns]\nenabled = false\n[lb]\nenabled = false\n'
            f'[control]\nsocket = ""\n[state]\ndirectory = "{self.daemon.state_directory}"\n[edge]\ngroups = ["external"]\n'
            f'directory = "{self.files}"\nsockets = "{self.directory}"\nadditions = "{self.additions}"\n'
            f'certificates = "{self.directory}/certs"\n')

    def haproxy(self):
        return self.daemon.get("/v1/edge").get("haproxy", {})

    def process_info(self, name):
        """Returns a number from HAProxy's `show info`."""
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(str(self.directory / "stats.sock"))
            client.sendall(b"show info\n")
            with client.makefile() as response:
                return next(int(line.split()[1]) for line in response if line.startswith(f"{name}:"))


@pytest.fixture
def node(namespaces, directory):
    require_programs("haproxy", "prlimit")
    run("ip", "address", "add", "10.77.0.1/16", "dev", "lo", check=True)
    with contextlib.ExitStack() as cleanup:
        yield Node(directory, cleanup)


def send(node, method, path, reuse):
    """Returns the status, or None for a closed connection, and the number of deliveries to instances."""
    node.instances.deliveries = 0
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", timeout=20)) as client:
        for _ in range(8 if reuse else 0):  # leaves an idle connection to each instance
            client.request("GET", "/", headers={"Host": "web.test"})
            client.getresponse().read()
        client.request(method, path, headers={"Host": "web.test"})
        try:
            status = client.getresponse().status
        except ConnectionError:
            status = None
    return status, node.instances.deliveries


@pytest.mark.parametrize("labels", [{}, {"BACKEND_HEAD": "backend {backend}\n  timeout server 1m\n"}], ids=["pooled", "dedicated"])
def test_only_a_get_is_repeated_and_only_once(node, labels):
    # Four instances respond, and three refuse connections.
    node.start([app_task("web", number, **labels) for number in (0, 1, 2, 3, 100, 101, 102)])
    for node.instances.delay in (0, 0.05):
        for failure in ("close", "reset"):
            for reuse in (False, True):
                assert send(node, "GET", f"/{failure}/1", reuse) == (200, 2)
                assert send(node, "GET", f"/{failure}/99", reuse) == (None, 2)
                assert send(node, "POST", f"/{failure}/1", reuse) in ((502, 1), (None, 1))


def test_descriptor_cap_is_not_a_minimum(node):
    node.start([app_task("web", 0)])
    assert "  fd-hard-limit 1048576\n" in (node.files / "haproxy.cfg").read_text()
    assert node.process_info("Ulimit-n") <= 4096
    assert get("web") == (200, "0")


def test_operator_can_lower_the_descriptor_cap(node):
    (node.additions / "global.cfg").write_text("fd-hard-limit 2000\n")
    node.start([app_task("web", 0)])
    assert 1000 < node.process_info("Ulimit-n") <= 2000


@pytest.mark.parametrize(("line", "name", "expected"), [("maxconn 500", "Maxconn", 500), ("ulimit-n 3000", "Ulimit-n", 3000)])
def test_explicit_limit_replaces_the_descriptor_cap(node, line, name, expected):
    (node.additions / "global.cfg").write_text(line + "\n")
    node.start([app_task("web", 0)])
    assert "fd-hard-limit" not in (node.files / "haproxy.cfg").read_text()
    assert node.process_info(name) == expected


def request_until(stopped, apps):
    """Requests all apps in turn. Returns the number of requests and the wrong responses."""
    count, wrong = 0, []
    while not stopped.wait(0.01):
        number = count % apps
        count += 1
        if (response := get(f"app{number}")) != (200, str(number)):
            wrong.append((number, response))
    return count, wrong


def test_upgrade_from_one_file_per_backend_fails_no_request(node):
    released = require_release("54002c6") / "muster"
    apps = 90
    tasks = [app_task(f"app{number}", number, **({"BALANCE": "source"} if number % 10 == 0 else {})) for number in range(apps)]
    tasks += [app_task(f"idle{number}", number) for number in range(100, 400)]
    node.start(tasks, released)
    old_files, old_pid = set(os.listdir(node.files / "backends")), node.haproxy()["pid"]
    assert len(old_files) > BACKEND_FILES

    def has_reloaded():
        haproxy = node.haproxy()
        return haproxy.get("answers") and haproxy["pid"] != old_pid and not haproxy["wants_reload"]

    stopped = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        load = pool.submit(request_until, stopped, apps)
        try:
            node.daemon.stop()
            node.start_daemon(MUSTER)
            node.daemon.wait_until(has_reloaded, "HAProxy loads the new version's files", detail=node.haproxy)
            node.master.publish({"type": "TASK_ADDED", "task_added": {"task": app_task("new", 99)}})
            wait_until(lambda: get("new") == (200, "99"), "a new app is served")
        finally:
            stopped.set()
    count, wrong = load.result()
    assert count > 0 and wrong == []
    new_files = set(os.listdir(node.files / "backends"))
    assert len(new_files) <= BACKEND_FILES and new_files.isdisjoint(old_files)
    assert not node.haproxy()["last_error"]
    assert [get(f"app{number}") for number in range(apps)] == [(200, str(number)) for number in range(apps)]
