#!/usr/bin/env python3
"""200 blocking queries, each for a different app, return together: many_waiters_test.py MUSTER

The test runs in a separate network namespace, with a minimal Mesos master that the daemon polls.
"""

import concurrent.futures
import http.client
import http.server
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

from harness import LIMIT, WaitFailed, check_duration, metric_value, require_namespaces, require_programs

MUSTER = os.path.abspath(sys.argv[1])
APPS = [f"app{number}" for number in range(200)]
TASKS_PER_APP = 10
CONFIG = """[mesos]
masters = ["http://127.0.0.1:5050"]
poll_interval = "1s"
[node]
address = "127.0.0.1"
[dns]
listen = "127.0.0.1:53"
upstreams = []
[state]
directory = ""
[control]
socket = ""
[lb]
enabled = false
"""
failures = []


def check(what, holds):
    print(("ok      " if holds else "FAILED  ") + what, flush=True)
    if not holds:
        failures.append(what)


def mesos_state(tasks_per_app):
    tasks = [{"id": f"{app}.{number}", "name": app, "framework_id": "F", "slave_id": "S", "state": "TASK_RUNNING", "statuses": []}
             for app in APPS for number in range(tasks_per_app)]
    return json.dumps({
        "version": "1.11.0", "id": "M", "pid": "master@127.0.0.1:5050", "leader": "master@127.0.0.1:5050",
        "leader_info": {"id": "M", "pid": "master@127.0.0.1:5050", "port": 5050, "hostname": "127.0.0.1"},
        "slaves": [{"id": "S", "hostname": "10.0.0.11", "port": 5051, "pid": "slave(1)@10.0.0.11:5051", "active": True}],
        "frameworks": [{"id": "F", "name": "marathon", "active": True, "tasks": tasks}]}).encode()


class Master(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    state = mesos_state(TASKS_PER_APP)

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.respond(200, Master.state)

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.respond(403, b"")

    def log_message(self, *_):
        pass


def send(path):
    connection = http.client.HTTPConnection("127.0.0.1", 61421, timeout=LIMIT)
    connection.request("GET", path)
    return connection


def receive(connection):
    """Returns the index, the body and the time of arrival."""
    response = connection.getresponse()
    result = response.getheader("Muster-Index"), response.read().decode(), time.monotonic()
    connection.close()
    return result


def wait_for(what, condition):
    deadline = time.monotonic() + LIMIT
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except OSError:
            pass
        time.sleep(0.1)
    raise WaitFailed(what)


def walk():
    wait_for("the daemon has the tasks", lambda: f"{APPS[-1]}.0" in receive(send(f"/v1/tasks?app={APPS[-1]}"))[1])
    connections = []
    for app in APPS:
        index = receive(send(f"/v1/tasks?app={app}"))[0]
        connections.append(send(f"/v1/tasks?app={app}&index={index}&wait={LIMIT}s"))
    wait_for("all queries block", lambda: metric_value(receive(send("/metrics"))[1], "muster_http_waiting") == len(APPS))
    with concurrent.futures.ThreadPoolExecutor(len(APPS)) as pool:
        pending = [pool.submit(receive, connection) for connection in connections]
        Master.state = mesos_state(TASKS_PER_APP + 1)
        responses = [one.result() for one in pending]
    check("each client receives the new list for its app",
          all([task["name"] for task in json.loads(body)] == [app] * (TASKS_PER_APP + 1) for app, (_, body, _) in zip(APPS, responses)))
    arrivals = [arrival for _, _, arrival in responses]
    check_duration(check, "the last response follows the first", max(arrivals) - min(arrivals), 0.5)


def main():
    if len(sys.argv) == 2:
        require_namespaces()
        require_programs("ip")
        return subprocess.run(["unshare", "-n", sys.executable, "-B", __file__, MUSTER, "inside"], check=False).returncode
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", 5050), Master).serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as directory:
        config = pathlib.Path(directory, "muster.toml")
        config.write_text(CONFIG)
        daemon = subprocess.Popen([MUSTER, "agent", "--config", config])
        try:
            walk()
        finally:
            daemon.terminate()
            daemon.wait(LIMIT)
    return 1 if failures else 0


sys.exit(main())
