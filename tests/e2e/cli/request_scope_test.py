"""`muster trace`, `calls` and `policy` read only the apps and VIPs that they show."""

import json
import signal

import pytest

from testkit import mesos, require_programs
from testkit.daemon import Daemon
from testkit.mesos_stream import StreamingMaster, task, value
from testkit.programs import MUSTER, run
from testkit.single_node import single_node
from testkit.text import has_step
from testkit.web import Handler, Server, request

require_programs("nft")

UUID = "0a1b2c3d-0000-11ee-8000-000000000000"
NAMES = {"blue_db": "db.blue", "v1.api": "v1.api", "a.b": "a.b", "b_a": "a.b"}  # by the prefix of the task ID
APPS = len(NAMES) + 2


def named_task(number, prefix, name):
    result = task(number, APPS) | {"name": name, "task_id": value(f"{prefix}.instance-{UUID}._app.1")}
    result["discovery"]["name"] = name
    return result


class CachingProxy(Server):
    """Records the requested paths. It replays known responses, so that commands work while the daemon is stopped."""

    def __init__(self):
        self.paths, self.responses = paths, responses = [], {}

        class ProxyHandler(Handler):
            def do_GET(self):
                paths.append(self.path)
                if self.path not in responses:
                    responses[self.path] = request(f"http://127.0.0.1:61421{self.path}")
                self.respond(*responses[self.path])

        super().__init__(("127.0.0.1", 61431), ProxyHandler)

    def muster(self, *words):
        return run(MUSTER, *words, "--address", "127.0.0.1:61431").stdout


@pytest.fixture(scope="module")
def node(module_directory):
    tasks = [task(number, APPS) for number in (0, 1, APPS)] + [named_task(number, *names) for number, names in enumerate(NAMES.items(), 2)]
    tasks[-1]["discovery"]["ports"]["ports"] = [mesos.port(31000, "/app1.marathon:81")]
    with single_node(module_directory) as node, StreamingMaster(("127.0.0.1", 5050), tasks):
        run("ip", "route", "add", "local", "10.77.0.0/16", "dev", "lo", check=True)
        Daemon.start(node, node.full_config("").replace('mesos.mode = "poll"', "dns.enabled = false"))
        node.wait_until(lambda: node.get("/v1/status")["lb"]["backends"] == len(tasks))
        yield node


@pytest.fixture
def proxy(node):
    with CachingProxy() as proxy:
        yield proxy


@pytest.mark.parametrize("names, ids", [("db.blue", ["/blue/db"]), ("v1.api,app0", ["/app0", "/v1.api"]), ("a.b", ["/a.b", "/b/a"]), ("blue.db", [])])
def test_apps_by_name(node, names, ids):
    assert [app["id"] for app in node.get(f"/v1/apps?name={names}")] == ids


@pytest.mark.parametrize("command, expected", [("calls db.blue", "to /blue/db"), ("calls a.b", "to a.b"), ("calls", "VIP"), ("policy", "is off"),
                                               ("trace 10.77.0.2:31000", "app1.1")])
def test_command_downloads_no_complete_list(proxy, command, expected):
    assert expected in proxy.muster(*command.split())
    assert not {"/v1/apps", "/v1/vips", "/v1/tasks"} & set(proxy.paths)


@pytest.mark.parametrize("command", ["top --count 1", "vip ap0", "trace ap0"])
def test_command_downloads_no_backends(proxy, command):
    result = run(MUSTER, *command.split(), "--address", "127.0.0.1:61431")
    assert "app0.marathon:80" in result.stdout + result.stderr
    assert "/v1/vips" not in proxy.paths


def test_trace_finds_a_short_name_that_is_also_a_full_name(proxy):
    assert "app1.marathon.marathon:81/tcp is declared" in proxy.muster("trace", "app1.marathon:81")


@pytest.mark.parametrize("others", [[f"app-{number}" for number in range(1500)], ["a,b"], ["a\tb"]], ids=["many", "comma", "tab"])
def test_other_names_do_not_prevent_app_ids(proxy, others):
    proxy.responses["/v1/policy"] = 200, json.dumps({"unprotected": [*others, "db.blue"]})
    assert "/blue/db" in proxy.muster("policy")


@pytest.mark.parametrize("damage, is_good", [
    ("delete element ip muster slots_tcp { VIP . 80 . 0 }", False),
    ("add element ip muster slots_tcp { VIP . 80 . 99 : 10.9.9.9 . 1 }", False),
    ("delete element ip muster vips_tcp { VIP . 80 }", False),
    ("flush map ip muster classes_tcp", False),
    ("delete table ip6 muster", False),
    ("add element ip muster vips_tcp { 11.9.9.9 . 80 : 0 }", True),  # an invalid selector of another VIP
])
def test_trace_checks_the_kernel_state_of_its_vip(node, proxy, damage, is_good):
    def trace():
        return json.loads(proxy.muster("trace", "app0", "--json"))

    def is_intact():
        proxy.responses.clear()
        return has_step(trace(), "kernel", True)

    node.wait_until(is_intact)
    address = node.get("/v1/vips?vip=app0")[0]["address"].partition(":")[0]
    node.process.send_signal(signal.SIGSTOP)
    try:
        run("nft", damage.replace("VIP", address), check=True)
        assert has_step(trace(), "kernel", is_good)
    finally:
        node.process.send_signal(signal.SIGCONT)
