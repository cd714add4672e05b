"""One edge node in private network and mount namespaces: a daemon, a real HAProxy, and a mock Mesos master."""

import contextlib
import http.client
import http.server
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time

from harness import LIMIT, WaitFailed, find_program, require_namespaces, require_programs

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "bench"))
from streaming_master import CLUSTER, StreamingMaster, task, value

MUSTER = os.path.abspath(sys.argv[1])
API_PORT = 61421
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what + ("" if holds else f"\n  {detail}"), flush=True)
    if not holds:
        failures.append(what)


def until(what, condition, seconds=LIMIT):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            check(what, False)
            raise WaitFailed(what)
        time.sleep(0.2)
    check(what, True)


def request(host, path="/", port=80, timeout=20):
    """Returns the status and body of a GET on loopback, or (None, the error)."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)) as connection:
        try:
            connection.request("GET", path, headers={"Host": host})
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return None, repr(error)


def is_listening(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def app_task(name, number, **labels):
    """Returns task `number` of an app. `labels` omit the prefix HAPROXY_0_; VHOST defaults to NAME.test."""
    result = task(number, 1)
    result["name"] = result["discovery"]["name"] = name
    result["task_id"] = result["statuses"][0]["task_id"] = value(f"{name}.{number}")
    result["discovery"]["ports"]["ports"][0]["labels"] = {"labels": []}
    pairs = {"HAPROXY_GROUP": "external"} | {f"HAPROXY_0_{key}": text for key, text in ({"VHOST": f"{name}.test"} | labels).items()}
    result["labels"] = {"labels": [{"key": key, "value": text} for key, text in pairs.items()]}
    return result


class Instance(http.server.BaseHTTPRequestHandler):
    """Responds with the number of the task that owns the requested address."""

    def do_GET(self):
        address, port = self.connection.getsockname()
        body = str((port - 31000) * 100 + int(address.split(".")[3]) - 1).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def serve_instances(port):
    server = http.server.ThreadingHTTPServer(("0.0.0.0", port), Instance)
    threading.Thread(target=server.serve_forever, daemon=True).start()


class Node:
    def __init__(self, directory, tasks):
        self.directory = directory
        self.files, self.additions = directory / "disk/edge", directory / "edge.d"
        self.additions.mkdir()
        self.files.parent.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m", "none", self.files.parent], check=True)
        (directory / "muster.toml").write_text(
            f'[node]\naddress = "10.77.0.1"\n[mesos]\nmasters = ["http://127.0.0.1:5050"]\n[dns]\nenabled = false\n[lb]\nenabled = false\n'
            f'[control]\nsocket = ""\n[state]\ndirectory = "{directory}"\n[edge]\ngroups = ["external"]\ndirectory = "{self.files}"\n'
            f'sockets = "{directory}"\nadditions = "{self.additions}"\ncertificates = "{directory}/certs"\n')
        self.log = open(directory / "log", "ab")
        self.master = StreamingMaster(("127.0.0.1", 5050), tasks)
        self.daemon = self.haproxy = None

    def start_daemon(self):
        self.daemon = subprocess.Popen([MUSTER, "agent", "--config", self.directory / "muster.toml"], stdout=self.log, stderr=self.log)

    def stop_daemon(self):
        if self.daemon:
            self.daemon.terminate()
            self.daemon.wait(LIMIT)

    def start_haproxy(self):
        """Starts HAProxy as its unit does, but with a low file descriptor limit that it cannot raise."""
        until("the daemon writes HAProxy's configuration", (self.files / "haproxy.cfg").exists)
        self.spawn_haproxy()

    def spawn_haproxy(self):
        self.haproxy = subprocess.Popen(
            ["prlimit", "--nofile=4096", "setpriv", "--bounding-set=-sys_resource", find_program("haproxy"), "-W",
             "-S", self.directory / "master.sock", "-f", self.files / "haproxy.cfg", "-f", self.files / "backends"],
            stdout=self.log, stderr=self.log, start_new_session=True)

    def stop_haproxy(self):
        if self.haproxy and self.haproxy.poll() is None:
            self.haproxy.send_signal(signal.SIGTERM)
            self.haproxy.wait(LIMIT)

    def failed_reloads(self):
        """Returns the master process's count of failed reloads, or None while it is reloading."""
        with socket.socket(socket.AF_UNIX) as client, contextlib.suppress(OSError, IndexError):
            client.settimeout(20)
            client.connect(str(self.directory / "master.sock"))
            client.sendall(b"show proc\n")
            client.shutdown(socket.SHUT_WR)
            return int(b"".join(iter(lambda: client.recv(4096), b"")).split(b"[failed: ")[1].split(b"]")[0])
        return None

    def add(self, new_task):
        until_subscribed = time.monotonic() + LIMIT
        while not self.master.subscribers and time.monotonic() < until_subscribed:
            time.sleep(0.1)
        self.master.say({"type": "TASK_ADDED", "task_added": {"task": new_task}})

    def kill(self, old_task):
        status = old_task["statuses"][0] | {"state": "TASK_KILLED", "timestamp": 2e9}
        self.master.say({"type": "TASK_UPDATED", "task_updated": {"framework_id": value(f"{CLUSTER}-0000"), "status": status, "state": "TASK_KILLED"}})

    def api(self, path="/v1/edge"):
        status, body = request("localhost", path, API_PORT)
        return json.loads(body) if status == 200 else {}

    def reported(self):
        """Returns the names of the apps and files that have a problem."""
        return {one["app"] or one["label"] for one in self.api().get("problems", [])}

    def is_settled(self):
        state = self.api()
        haproxy = state.get("haproxy", {})
        return (haproxy.get("answers") and not haproxy["wants_reload"] and not haproxy["last_error"]
                and not any(app["waits_for_reload"] for app in state["apps"]))

    def close(self):
        self.stop_daemon()
        self.stop_haproxy()
        self.master.close()
        subprocess.run(["umount", "--lazy", self.files.parent], check=False)
        if failures:
            print((self.directory / "log").read_text(errors="replace")[-5000:])


@contextlib.contextmanager
def edge_node(tasks):
    with tempfile.TemporaryDirectory(prefix="muster-edge.") as name:
        node = Node(pathlib.Path(name), tasks)
        try:
            yield node
        finally:
            node.close()


def run(test):
    """Runs `test` in new namespaces, where tasks 0 to 99 respond to HTTP requests, and exits."""
    if sys.argv[-1] != "inside":
        require_namespaces()
        require_programs("haproxy", "ip", "prlimit", "setpriv")
        sys.exit(subprocess.run(["unshare", "--net", "--mount", sys.executable, "-B", *sys.argv, "inside"], check=False).returncode)
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", "10.77.0.1/16", "dev", "lo"], check=True)
    serve_instances(31000)
    with contextlib.suppress(WaitFailed):
        test()
    sys.exit(1 if failures else 0)
