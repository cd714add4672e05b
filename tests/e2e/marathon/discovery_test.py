"""Without marathon.urls, the daemons find stub Marathons through the webui_url of their frameworks."""

import contextlib
import json
import ssl
import time

import pytest

from testkit import MUSTER, line_mentions, mentions, mesos, run, wait_until
from testkit.certificates import self_signed
from testkit.daemon import Daemon
from testkit.loopback import Master, Nodes
from testkit.skips import require_release
from testkit.web import Handler, Server, request

CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
mesos.mode = "poll"
mesos.poll_interval = "1s"
control.socket = ""
lb.enabled = false
state.directory = "{state}"
"""
TASKS = GOOD, FAILING = [f"web.instance-a61fc20a-03cb-11f2-aec7-4ee8bc0803d{digit}._app.1" for digit in "01"]
RESULTS, NO_RESULTS = {GOOD: "healthy", FAILING: "pending"}, dict.fromkeys(TASKS, "unchecked")
SECRET = "private-text"
MAX_SILENCE_SECONDS = 60  # ResultExpiry::kMaxSilence


class MarathonHandler(Handler):
    def do_GET(self):
        path, marathon = self.path.split("?")[0], self.server
        marathon.requests.append(path)
        marathon.authorizations.add(self.headers.get("Authorization"))
        if status := marathon.statuses.get(path, marathon.statuses.get("*")):
            self.respond(status, SECRET, {"Location": f"{marathon.url}/{SECRET}/v2/events"})
        elif path == "/v2/info":
            self.respond(200, {"frameworkId": marathon.framework, "version": "1.11.26", "elected": True})
        else:
            self.respond(200, {"apps": [marathon.web_app(), {"id": "/idle", "instances": 0}]})


class Marathon(Server):
    """Runs /web, and redirects the requests for its event stream. `statuses` has the error statuses by path."""

    def __init__(self, framework=mesos.FRAMEWORK_ID, statuses=None, tls=None):
        self.framework, self.statuses, self.tls = framework, {"/v2/events": 302} | (statuses or {}), tls
        self.failing, self.requests, self.authorizations = {FAILING}, [], set()
        super().__init__(("127.0.0.1", 0), MarathonHandler)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"

    def get_request(self):
        connection, address = super().get_request()
        return self.tls.wrap_socket(connection, server_side=True) if self.tls else connection, address

    def web_app(self):
        def result(task):
            return {"alive": task not in self.failing, "lastFailureCause": "503 Service Unavailable",
                    "lastFailure" if task in self.failing else "lastSuccess": "2026-01-01T00:01:00.000Z"}

        return {"id": "/web", "instances": 2, "healthChecks": [{"protocol": "HTTP"}],
                "tasks": [{"id": task, "state": "TASK_RUNNING", "healthCheckResults": [result(task)]} for task in TASKS]}


class MarathonMaster(Master):
    def __init__(self, webui_url):
        self.webui_url = webui_url
        super().__init__(5050, "main")
        self.tasks = {GOOD: 31000, FAILING: 31001}

    def state(self):
        state = super().state()
        state["frameworks"][0]["webui_url"] = self.webui_url
        return state


@pytest.fixture
def stack(module_namespaces):
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def marathon(stack):
    return stack.enter_context(Marathon())


@pytest.fixture
def master(stack, marathon):
    return stack.enter_context(MarathonMaster(marathon.url))


@pytest.fixture
def daemon(stack, directory):
    return stack.enter_context(Daemon(directory))


def start(daemon, config=""):
    daemon.start(CONFIG.format(state=daemon.state_directory) + config)


def health(daemon):
    return {task["id"]: task["health"] for task in daemon.get("/v1/tasks")}


def wait_for_health(expected, *daemons, **options):
    __tracebackhide__ = True
    wait_until(lambda: all(health(daemon) == expected for daemon in daemons), f"the tasks are {expected}",
               detail=lambda: [health(daemon) for daemon in daemons], **options)


def errors(daemon):
    return [server["last_error"] for server in daemon.get("/v1/status")["marathon"]["servers"] if server["last_error"]]


def test_results_follow_the_leader_and_expire_after_a_minute_without_a_response(stack, marathon, master, daemon):
    start(daemon)
    wait_for_health(RESULTS, daemon)
    reason, = (task["health_reason"] for task in daemon.get("/v1/tasks") if task["id"] == FAILING)
    assert mentions(reason, "Marathon", 503)
    assert line_mentions(run(MUSTER, "status").stdout, "marathon", "1 unhealthy")
    assert not any(SECRET in path for path in marathon.requests), "the redirect was followed"

    leader = stack.enter_context(Marathon())
    leader.failing, marathon.statuses["*"], master.webui_url = {GOOD}, 503, leader.url
    swapped = {GOOD: "pending", FAILING: "healthy"}
    wait_for_health(swapped, daemon)

    leader.statuses["*"] = 503
    outage_start = time.monotonic()
    wait_until(lambda: errors(daemon))
    assert health(daemon) == swapped
    wait_for_health(NO_RESULTS, daemon, timeout=2 * MAX_SILENCE_SECONDS)
    assert time.monotonic() - outage_start > MAX_SILENCE_SECONDS / 2
    assert run(MUSTER, "status", "--wait", 30).returncode == 0


def test_unusable_servers_change_no_task_and_are_no_problem(stack, directory, daemon):
    (directory / "server.pem").write_text(self_signed("127.0.0.1", name_type="IP").pem)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(directory / "server.pem")
    servers = {str(status): Marathon(str(status), {"/v2/info": status}) for status in (302, 401, 403, 404, 500)}
    servers |= {"impostor": Marathon(SECRET), "tls": Marathon("tls", tls=tls), "other": Marathon("other")}
    urls = {name: stack.enter_context(server).url for name, server in servers.items()}
    urls |= {"closed": "http://127.0.0.1:1", "userinfo": servers["other"].url.replace("//", f"//user:{SECRET}@")}
    frameworks = [mesos.framework([mesos.task("job-1" if name == "other" else FAILING, framework_id=name)], id=name, webui_url=url)
                  for name, url in urls.items()]
    stack.enter_context(mesos.StubMaster(mesos.state([mesos.agent("10.1.0.1")]) | {"frameworks": frameworks}))
    (directory / "password").write_text("mesos-password")
    (directory / "password").chmod(0o600)
    start(daemon, f'mesos.username = "muster"\nmesos.password_file = "{directory}/password"\n')

    wait_until(lambda: len(errors(daemon)) == len(urls) - 1, detail=lambda: errors(daemon))
    assert all("marathon.urls" in error for error in errors(daemon))
    done = run(MUSTER, "status", "--wait", 30)
    assert done.returncode == 0, done
    assert line_mentions(run(MUSTER, "status").stdout, "marathon", 401, "marathon.username", "marathon.ca_file", "marathon.urls")
    assert {task["health"] for task in daemon.get("/v1/tasks")} == {"unchecked"}
    assert SECRET not in json.dumps(daemon.get("/v1/status")) + daemon.log()
    for name, server in servers.items():
        assert server.requests == ([] if name in ("tls", "other") else ["/v2/info"]) and server.authorizations <= {None}, name


def test_loopback_url_is_skipped_if_the_master_is_remote(stack, marathon, daemon):
    stack.enter_context(mesos.StubMaster(mesos.state([mesos.agent("10.1.0.1")], [mesos.task(GOOD)], "10.1.0.9:5050", webui_url=marathon.url)))
    start(daemon)
    error, = wait_until(lambda: errors(daemon))
    assert mentions(error, "loopback", "marathon.urls") and marathon.requests == []


def test_empty_urls_disable_the_discovery(marathon, master, daemon):
    start(daemon, "marathon.urls = []\n")
    wait_for_health(NO_RESULTS, daemon)
    time.sleep(2)  # the discovery runs once a second
    assert marathon.requests == [] and daemon.get("/v1/status")["marathon"]["servers"] == []


def test_publisher_shares_results_until_a_member_has_urls(stack, directory, marathon, master):
    nodes = Nodes(directory, stack)
    nodes.start(1, master, [1, 2])
    nodes.start(2, master, [1, 2], observer="no")
    publisher, follower = nodes.daemons.values()
    wait_for_health(RESULTS, publisher, follower)
    status = nodes.status(2)["marathon"]
    assert not status["wanted"] and not status["asks"] and status["marathons"] and marathon.url not in json.dumps(status)

    nodes.start(3, master, [1], observer="no", extra=f'[marathon]\nurls = ["{marathon.url}"]\n')
    configured = {GOOD: "healthy", FAILING: "unhealthy"}
    wait_for_health(configured, publisher, follower)
    nodes.stop(3)
    wait_until(lambda: nodes.status(1)["gossip"]["members_alive"] == 2)
    time.sleep(2)  # the discovery runs once a second
    assert nodes.status(1)["marathon"]["servers"] == [] and health(publisher) == configured


def test_no_node_learns_app_definitions_and_the_last_release_ignores_the_results(stack, directory, master):
    nodes = Nodes(directory, stack)
    nodes.start(1, master, [])
    wait_for_health(RESULTS, nodes.daemons[1])
    nodes.start(2, master, [1], program=require_release() / "muster")
    nodes.start(3, master, [1], observer="no")
    wait_for_health(RESULTS, nodes.daemons[3])
    time.sleep(12)  # without a watcher, results expire after Checks::kGrace
    # If it kept the results, its ingress would also conclude that all apps were deleted.
    wait_for_health(NO_RESULTS, nodes.daemons[2])
    assert health(nodes.daemons[3]) == RESULTS
    for node in nodes.daemons:
        assert request(f"http://127.0.0.{node}:61421/v1/diagnosis/app?app=/idle")[0] == 404
