"""Many blocking queries on one daemon."""

import concurrent.futures
import contextlib
import http.client
import json
import time

import pytest

from testkit import LIMIT, MUSTER, check_duration, mesos, run
from testkit.daemon import Daemon

APPS = [f"app{number}" for number in range(200)]
TASKS_PER_APP = 10
CONFIG = """
mesos.masters = ["http://127.0.0.1:5050"]
mesos.poll_interval = "1s"
node.address = "127.0.0.1"
dns.listen = "127.0.0.1:53"
dns.upstreams = []
state.directory = ""
control.socket = ""
lb.enabled = false
"""


def master_state(tasks_per_app):
    tasks = [mesos.task(f"{app}.{number}") for app in APPS for number in range(tasks_per_app)]
    return json.dumps(mesos.state([mesos.agent("10.0.0.11")], tasks)).encode()


def send(path):
    connection = http.client.HTTPConnection("127.0.0.1", 61421, timeout=LIMIT)
    connection.request("GET", path)
    return connection


def receive(connection):
    """Returns the index, the body and the time of arrival."""
    with contextlib.closing(connection):
        response = connection.getresponse()
        return response.getheader("Muster-Index"), response.read().decode(), time.monotonic()


@pytest.mark.timed
def test_200_queries_for_different_apps_return_together(namespaces, directory):
    with mesos.StubMaster(master_state(TASKS_PER_APP)) as master, Daemon(directory) as daemon:
        daemon.start(CONFIG)
        daemon.wait_until(lambda: daemon.get(f"/v1/tasks?app={APPS[-1]}"), "the daemon has the tasks")
        started = time.monotonic()
        indexes = [receive(send(f"/v1/tasks?app={app}"))[0] for app in APPS]
        plain_seconds = time.monotonic() - started
        connections = [send(f"/v1/tasks?app={app}&index={index}&wait={LIMIT}s") for app, index in zip(APPS, indexes)]
        daemon.wait_until(lambda: daemon.metric("muster_http_waiting") == len(APPS), "all queries block")
        with concurrent.futures.ThreadPoolExecutor(len(APPS)) as pool:
            pending = [pool.submit(receive, connection) for connection in connections]
            master.state = master_state(TASKS_PER_APP + 1)
            responses = [one.result() for one in pending]

        for app, (_, body, _) in zip(APPS, responses):
            assert [task["name"] for task in json.loads(body)] == [app] * (TASKS_PER_APP + 1)
        arrivals = [arrival for _, _, arrival in responses]
        # Building the lists takes as long as for plain queries. Taking turns at each 100 ms poll would take 20 s.
        check_duration("the last response follows the first", max(arrivals) - min(arrivals), 3 * plain_seconds)


def test_commands_work_beside_more_watches_than_the_limit(namespaces, directory):
    limit, path = 256, f"/v1/tasks?app={APPS[0]}"
    with mesos.StubMaster(master_state(1)) as master, Daemon(directory) as daemon:
        daemon.start(CONFIG)
        daemon.wait_until(lambda: daemon.get(path), "the daemon has the tasks")
        watch = f"{path}&index={receive(send(path))[0]}&wait=5m"
        watches = []
        while len(watches) < limit:  # in steps, because the server takes only 64 new connections at a time
            watches += [send(watch) for _ in range(32)]
            daemon.wait_until(lambda: daemon.metric("muster_http_waiting") == len(watches), "the queries block")
        with contextlib.ExitStack() as refused:
            for _ in range(100):
                response = refused.enter_context(contextlib.closing(send(watch))).getresponse()
                assert (response.status, response.getheader("Retry-After")) == (503, "1") and response.read()
            for command in (["apps"], ["apps", f"/{APPS[0]}"], ["calls"]):
                done = run(MUSTER, *command, "--address", "127.0.0.1:61421")
                assert "server busy" not in done.stdout + done.stderr
            assert APPS[0] in run(MUSTER, "apps", "--address", "127.0.0.1:61421").stdout

        master.state = master_state(2)
        assert [len(json.loads(receive(one)[1])) for one in watches] == [2] * limit
