#!/usr/bin/env python3
"""One daemon with a scripted Mesos master and Marathon: `muster wait`, the API's filters, and a slow Marathon.

The Marathon is behind a buffering proxy with a path prefix, and its account cannot read /v2/info.

Usage: marathon_wait_test.py MUSTER
"""

import http.server
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
import uuid

from harness import LIMIT, check_duration, mentions, require_namespaces, require_programs

MUSTER = os.path.abspath(sys.argv[1])
PREFIX = "/service/marathon"
OLD_UUID = "01cffedd-61b2-11e6-9ba0-70b3d5800001"  # from 2016
tasks = {"marathon": [], "team": []}  # by framework
apps = {}
marathon_responds = threading.Event()
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what, flush=True)
    if not holds:
        failures.append(what)
        print(detail, flush=True)


def until(what, condition):
    end = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > end:
            sys.exit(f"FAILED  {what}")
        time.sleep(0.1)
    check(what, True)


def launch(task_id, name, *vips, framework="marathon"):
    """Adds a running task with one port for each VIP label."""
    first = 31000 + 10 * sum(map(len, tasks.values()))
    ports = [{"number": first + i, "protocol": "tcp", "labels": {"labels": [{"key": f"VIP_{i}", "value": vip}]}} for i, vip in enumerate(vips)]
    tasks[framework].append({"id": task_id, "name": name, "framework_id": f"id-{framework}", "slave_id": "S0", "state": "TASK_RUNNING",
                             "resources": {"ports": f"[{first}-{first + 1}]"}, "statuses": [{"state": "TASK_RUNNING", "timestamp": time.time()}],
                             "discovery": {"name": name, "visibility": "FRAMEWORK", "ports": {"ports": ports}}})
    return task_id


def new_id(app, container="_app"):
    return f"{app}.instance-{uuid.uuid1()}.{container}.1"


def marathon_task(task_id, *results):
    return {"id": task_id, "state": "TASK_RUNNING", "healthCheckResults": list(results)}


class Servers(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path = self.path.split("?")[0]
        if self.server.server_port == 5050:
            master = {"id": "M", "pid": "master@127.0.0.1:5050", "port": 5050, "hostname": "127.0.0.1"}
            agent = {"id": "S0", "hostname": "10.2.0.1", "port": 5051, "pid": "slave(1)@10.2.0.1:5051", "active": True}
            frameworks = [{"id": f"id-{name}", "name": name, "active": True, "tasks": running} for name, running in tasks.items()]
            self.respond(200, {**master, "version": "1.11.0", "leader": master["pid"], "leader_info": master, "slaves": [agent], "frameworks": frameworks})
        elif path == PREFIX + "/v2/events":
            self.send_response(200)
            self.end_headers()
            self.rfile.read(1)  # the proxy forwards nothing until the client disconnects
        elif path == PREFIX + "/v2/apps":
            marathon_responds.wait()
            self.respond(200, {"apps": [{"id": name, **app} for name, app in list(apps.items())]})
        elif path.removeprefix(PREFIX + "/v2/apps") in apps:
            marathon_responds.wait()
            name = path.removeprefix(PREFIX + "/v2/apps")
            self.respond(200, {"app": {"id": name, **apps[name]}})
        else:
            self.respond(403, {"message": "Not Authorized to perform this action!"})

    def respond(self, status, document):
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def get(path):
    try:
        with urllib.request.urlopen("http://127.0.0.1:61421" + path, timeout=30) as response:
            return json.load(response)
    except OSError:
        return {}


def muster(*arguments):
    done = subprocess.run([MUSTER, *arguments, "--address", "127.0.0.1:61421"], capture_output=True, text=True, timeout=LIMIT, check=False)
    return done.returncode, done.stdout + done.stderr


def expect_wait(what, expected, *arguments, identifiers=()):
    for _ in range(5):  # on a busy machine, the daemon can miss a short timeout
        status, output = muster("wait", *arguments, "--timeout", "30" if expected == 0 else "2")
        if status == 0 or (status == expected and mentions(output, *identifiers)):
            break
    check(f"muster wait: {what}", status == expected and mentions(output, *identifiers), f"  {status} {output}")


def health(task_id):
    return next((task["health"] for task in get(f"/v1/tasks?id={task_id}")), None)


def populate():
    web = launch(new_id("web"), "web", "/web:80", "/admin:81")
    passed = {"alive": True, "firstSuccess": "2020-01-01T00:00:00Z", "lastSuccess": "2020-01-01T00:00:00Z"}
    apps["/web"] = {"instances": 3, "healthChecks": [{"protocol": "HTTP"}], "tasks": [marathon_task(web, passed)]}
    apps["/db"] = {"instances": 1}
    launch(f"db.instance-{OLD_UUID}._app.1", "db")
    launch(f"data_redis.{OLD_UUID}.4", "redis.data")
    launch(new_id("typo"), "typo", "/typo")
    launch(new_id("api"), "api")
    launch(f"shop.instance-{OLD_UUID}.api.1", "api")
    launch(new_id("cart"), "cart")
    launch(f"cart.instance-{OLD_UUID}._app.1", "cart", framework="team")


def deployments():
    recently = str(int(time.time()) - 3600)
    expect_wait("Marathon expects three instances", 3, "web", identifiers=[3])
    expect_wait("--instances takes precedence", 0, "web", "--instances", "1")
    expect_wait("an instance with a volume is old", 3, "db", "--since", recently)
    next(task for task in tasks["marathon"] if task["name"] == "db")["id"] = f"db.instance-{OLD_UUID}._app.2"
    expect_wait("its next task is new", 0, "db", "--since", recently)
    expect_wait("a task ID from before Marathon 1.8", 0, "/data/redis")
    expect_wait("an invalid label", 3, "typo", identifiers=["/typo"])
    expect_wait("a pod's container has the app's name", 0, "api", "--since", recently)
    expect_wait("two frameworks have the app", 3, "cart", "--since", recently, identifiers=["--framework"])
    expect_wait("one framework is selected", 0, "cart", "--since", recently, "--framework", "marathon")


def filters():
    for app in ("/web", "Web", "web/"):
        check(f"app={app}", len(get(f"/v1/tasks?app={app}")) == 1 and len(get(f"/v1/connections?app={app}")["backends"]) == 2)
    address = get("/v1/vips?vip=web.marathon:80")[0]["address"]
    for vip in ("Web.marathon:80", "web", "/web:80/tcp", address):
        found = [get(f"/v1/vips?vip={vip}"), get(f"/v1/vips?since=0&vip={vip}")["vips"], get(f"/v1/tasks?vip={vip}"), get(f"/v1/connections?vip={vip}")["backends"]]
        check(f"vip={vip} selects one VIP, task and port", [len(one) for one in found] == [1, 1, 1, 1], found)


def slow_marathon():
    marathon_responds.clear()
    task = launch(new_id("web"), "web", "/web:80")
    apps["/web"]["tasks"].append(marathon_task(task))
    until("Mesos reports a new task", lambda: health(task))
    check("it waits although Marathon has not responded", health(task) == "pending", health(task))
    apps["/web"]["tasks"][-1] = marathon_task(task, {"alive": True, "lastSuccess": "2020-01-01T00:01:00Z"})
    marathon_responds.set()
    until("it is healthy after its first check", lambda: health(task) == "healthy")


def silent_daemon(daemon):
    daemon.send_signal(signal.SIGSTOP)
    began = time.monotonic()
    status, output = muster("wait", "web", "--timeout", "1")
    check_duration(check, "muster wait keeps its timeout", time.monotonic() - began, 2.5)
    check("muster wait: a silent daemon is a failure", status == 1, output)


def main():
    require_namespaces()
    require_programs("ip")
    if len(sys.argv) == 2:
        os.execvp("unshare", ["unshare", "--net", sys.executable, "-B", *sys.argv, "inside"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    populate()
    marathon_responds.set()
    for port in (5050, 80):
        threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", port), Servers).serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as directory:
        config = pathlib.Path(directory, "muster.toml")
        config.write_text('mesos.masters = "http://127.0.0.1:5050"\nmesos.mode = "poll"\nmesos.poll_interval = "1s"\nstate.directory = ""\n'
                          f'control.socket = ""\nlb.enabled = false\nmarathon.urls = ["http://127.0.0.1{PREFIX}/"]\n')
        daemon = subprocess.Popen([MUSTER, "agent", "--config", config])
        try:
            until("the daemon polls Marathon", lambda: any(one["polling_reason"] for one in get("/v1/status").get("marathon", {}).get("marathons", [])))
            check("muster status reports the fallback", mentions(muster("status")[1], "/v2/events"), muster("status"))
            deployments()
            filters()
            slow_marathon()
            silent_daemon(daemon)
        finally:
            daemon.kill()
            daemon.wait(LIMIT)
    print(f"{len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
