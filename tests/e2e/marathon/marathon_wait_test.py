"""One daemon with a scripted Mesos master and Marathon: `muster wait`, the API's filters, and a slow Marathon.

The Marathon is behind a buffering proxy with a path prefix, and its account cannot read /v2/info.
"""

import signal
import threading
import time
import uuid

import pytest

from testkit import MUSTER, check_duration, mentions, mesos, run
from testkit.daemon import Daemon
from testkit.web import Handler, Server

PREFIX = "/service/marathon"
OLD_UUID = "01cffedd-61b2-11e6-9ba0-70b3d5800001"  # from 2016
AN_HOUR_AGO = int(time.time()) - 3600
CONFIG = f"""
mesos.masters = "http://127.0.0.1:5050"
mesos.mode = "poll"
mesos.poll_interval = "1s"
marathon.urls = ["http://127.0.0.1{PREFIX}/"]
state.directory = ""
control.socket = ""
lb.enabled = false
"""


class MarathonHandler(Handler):
    def do_GET(self):
        path, apps = self.path.split("?")[0], self.server.apps
        app_id = path.removeprefix(PREFIX + "/v2/apps")
        if path == PREFIX + "/v2/events":
            self.send_response(200)
            self.end_headers()
            self.rfile.read(1)  # the proxy forwards nothing until the client disconnects
        elif app_id == "":
            self.server.responds.wait()
            self.respond(200, {"apps": [{"id": name, **app} for name, app in apps.items()]})
        elif app_id in apps:
            self.server.responds.wait()
            self.respond(200, {"app": {"id": app_id, **apps[app_id]}})
        else:
            self.respond(403, {"message": "Not Authorized to perform this action!"})


class Schedulers(Server):
    """A stub Marathon, and the Mesos tasks of the frameworks marathon and team. Responses wait until `responds` is set."""

    def __init__(self):
        self.apps, self.tasks = {}, {"marathon": [], "team": []}
        self.responds = threading.Event()
        self.responds.set()
        super().__init__(("127.0.0.1", 80), MarathonHandler)

    def launch(self, task_id, name, *vips, framework="marathon"):
        """Adds a running task with one port for each VIP label, and returns it."""
        first = 31000 + 10 * sum(map(len, self.tasks.values()))
        ports = [mesos.port(first + index, name=f"port{index}", labels={"labels": mesos.labels({f"VIP_{index}": vip})})
                 for index, vip in enumerate(vips)]
        task = mesos.task(task_id, ports, name=name, framework_id=f"id-{framework}", resources={"ports": f"[{first}-{first + 1}]"},
                          statuses=[mesos.status(timestamp=time.time())])
        self.tasks[framework].append(task)
        return task

    def master_state(self):
        frameworks = [mesos.framework(tasks, id=f"id-{name}", name=name) for name, tasks in self.tasks.items()]
        return {**mesos.state([mesos.agent("10.2.0.1")]), "frameworks": frameworks}


def new_id(app):
    return f"{app}.instance-{uuid.uuid1()}._app.1"


def marathon_task(task, *health_results):
    return {"id": task["id"], "state": "TASK_RUNNING", "healthCheckResults": list(health_results)}


@pytest.fixture(scope="module")
def schedulers(module_namespaces):
    with Schedulers() as schedulers:
        web = schedulers.launch(new_id("web"), "web", "/web:80", "/admin:81")
        passed = {"alive": True, "firstSuccess": "2020-01-01T00:00:00Z", "lastSuccess": "2020-01-01T00:00:00Z"}
        schedulers.apps["/web"] = {"instances": 3, "healthChecks": [{"protocol": "HTTP"}], "tasks": [marathon_task(web, passed)]}
        schedulers.apps["/db"] = {"instances": 1}
        schedulers.launch(f"db.instance-{OLD_UUID}._app.1", "db")
        schedulers.launch(f"data_redis.{OLD_UUID}.4", "redis.data")
        schedulers.launch(new_id("typo"), "typo", "/typo")
        schedulers.launch(new_id("api"), "api")
        schedulers.launch(f"shop.instance-{OLD_UUID}.api.1", "api")
        schedulers.launch(new_id("cart"), "cart")
        schedulers.launch(f"cart.instance-{OLD_UUID}._app.1", "cart", framework="team")
        yield schedulers


@pytest.fixture(scope="module")
def daemon(schedulers, module_directory):
    with mesos.StubMaster(schedulers.master_state), Daemon(module_directory) as daemon:
        daemon.start(CONFIG)
        daemon.wait_until(lambda: any(one["polling_reason"] for one in daemon.get("/v1/status").get("marathon", {}).get("marathons", [])),
                          "the daemon polls Marathon")
        yield daemon


def muster(*arguments):
    done = run(MUSTER, *arguments, "--address", "127.0.0.1:61421")
    return done.returncode, done.stdout + done.stderr


def expect_wait(arguments, expected_status, *identifiers):
    for _ in range(5):  # on a busy machine, the daemon can miss a short timeout
        status, output = muster("wait", *arguments, "--timeout", 30 if expected_status == 0 else 2)
        if status == 0 or (status == expected_status and mentions(output, *identifiers)):
            break
    assert status == expected_status and mentions(output, *identifiers), output


def test_status_command_reports_the_fallback_to_polling(daemon):
    assert mentions(muster("status")[1], "/v2/events")


# The arguments of `muster wait`, its exit status, and identifiers in its output.
WAITS = {
    "marathon_expects_three_instances": (["web"], 3, 3),
    "instances_option_takes_precedence": (["web", "--instances", 1], 0),
    "task_id_from_before_marathon_1_8": (["/data/redis"], 0),
    "invalid_label": (["typo"], 3, "/typo"),
    "pod_container_has_the_apps_name": (["api", "--since", AN_HOUR_AGO], 0),
    "two_frameworks_have_the_app": (["cart", "--since", AN_HOUR_AGO], 3, "--framework"),
    "one_framework_is_selected": (["cart", "--since", AN_HOUR_AGO, "--framework", "marathon"], 0),
}


@pytest.mark.parametrize("name", WAITS)
def test_wait_command(daemon, name):
    expect_wait(*WAITS[name])


def test_next_task_of_an_old_instance_with_a_volume_counts_as_new(daemon, schedulers):
    expect_wait(["db", "--since", AN_HOUR_AGO], 3)
    next(task for task in schedulers.tasks["marathon"] if task["name"] == "db")["id"] = f"db.instance-{OLD_UUID}._app.2"
    expect_wait(["db", "--since", AN_HOUR_AGO], 0)


@pytest.mark.parametrize("app", ["/web", "Web", "web/"])
def test_app_filter_accepts_each_form_of_a_name(daemon, app):
    assert len(daemon.get(f"/v1/tasks?app={app}")) == 1
    assert len(daemon.get(f"/v1/connections?app={app}")["backends"]) == 2


@pytest.mark.parametrize("vip", ["Web.marathon:80", "web", "/web:80/tcp", "address"])
def test_vip_filter_selects_one_vip_task_and_port(daemon, vip):
    if vip == "address":
        vip = daemon.get("/v1/vips?vip=web.marathon:80")[0]["address"]
    assert len(daemon.get(f"/v1/vips?vip={vip}")) == 1
    assert len(daemon.get(f"/v1/vips?since=0&vip={vip}")["vips"]) == 1
    assert len(daemon.get(f"/v1/tasks?vip={vip}")) == 1
    assert len(daemon.get(f"/v1/connections?vip={vip}")["backends"]) == 1


def test_new_task_is_pending_until_a_slow_marathon_reports_its_health(daemon, schedulers):
    def health():
        return next((one["health"] for one in daemon.get(f"/v1/tasks?id={task['id']}")), None)

    marathon_tasks = schedulers.apps["/web"]["tasks"]
    schedulers.responds.clear()
    task = schedulers.launch(new_id("web"), "web", "/web:80")
    marathon_tasks.append(marathon_task(task))
    try:
        assert daemon.wait_until(health, "Mesos reports the task") == "pending"
        marathon_tasks[-1] = marathon_task(task, {"alive": True, "lastSuccess": "2020-01-01T00:01:00Z"})
        schedulers.responds.set()
        daemon.wait_until(lambda: health() == "healthy", "the task is healthy")
    finally:
        schedulers.responds.set()
        marathon_tasks.pop()
        task["state"] = "TASK_KILLED"
        daemon.wait_until(lambda: health() is None, "the task is removed")


@pytest.mark.timed
def test_wait_command_fails_in_time_if_the_daemon_does_not_respond(daemon):
    daemon.process.send_signal(signal.SIGSTOP)
    try:
        began = time.monotonic()
        status, output = muster("wait", "web", "--timeout", 1)
        check_duration("muster wait keeps its timeout", time.monotonic() - began, 2.5)
    finally:
        daemon.process.send_signal(signal.SIGCONT)
    assert status == 1, output
