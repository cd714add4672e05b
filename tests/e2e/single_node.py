"""One daemon in private network and mount namespaces, with a stub Mesos master and a stub name server.

For scripts that are called with MUSTER; run() is their main function.
"""

import contextlib
import http.server
import json
import os
import pathlib
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request

from harness import LIMIT, require_namespaces, require_programs

MUSTER = os.path.abspath(sys.argv[1])
NODE, NAME_SERVER, SERVER_A, SERVER_B = "10.2.0.1", "10.2.0.53", "10.2.0.11", "10.2.0.12"
BASE_CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
mesos.mode = "poll"
metrics.listen = "127.0.0.1:61421"
dns.listen = "127.0.0.1:5353"
lb.namespace_folders = []
control.socket = ""
"""


def master_state(vip_labels=()):
    """Returns a /state document with one task that has these VIP labels."""
    leader = {"id": "m1", "pid": "master@127.0.0.1:5050", "port": 5050, "hostname": "127.0.0.1"}
    labels = [{"key": f"VIP_{index}", "value": value} for index, value in enumerate(vip_labels)]
    task = {"id": "web.1", "name": "web", "framework_id": "F0", "slave_id": "S0", "state": "TASK_RUNNING", "statuses": [],
            "discovery": {"name": "web", "ports": {"ports": [{"number": 31000, "protocol": "tcp", "labels": {"labels": labels}}]}}}
    return {**leader, "leader": leader["pid"], "leader_info": leader, "recovered_slaves": [],
            "slaves": [{"id": "S0", "hostname": NODE, "pid": f"slave(1)@{NODE}:5051"}],
            "frameworks": [{"id": "F0", "name": "marathon", "hostname": "h", "pid": "scheduler-1@10.9.0.8:15101", "tasks": [task]}]}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.server.body.encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class NameServer:
    """Serves `addresses` with a TTL of `ttl` seconds, and SERVFAIL for all other names."""

    def __init__(self):
        self.addresses, self.ttl = {}, 1
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((NAME_SERVER, 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            query, client = self.socket.recvfrom(512)
            labels, end = [], 12
            while query[end]:
                labels.append(query[end + 1:end + 1 + query[end]].decode())
                end += 1 + query[end]
            address = self.addresses.get(".".join(labels))
            answer = b""
            if address and query[end + 1:end + 3] == b"\0\1":
                answer = struct.pack("!HHHIH", 0xC00C, 1, 1, self.ttl, 4) + socket.inet_aton(address)
            header = query[:2] + struct.pack("!HHHHH", 0x8180 if address else 0x8182, 1, bool(answer), 0, 0)
            self.socket.sendto(header + query[12:end + 5] + answer, client)


def fetch(url):
    """Returns the response body, or None after any failure."""
    with contextlib.suppress(OSError), urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=3) as response:
        return response.read().decode()
    return None


def api(path):
    return json.loads(fetch(f"http://127.0.0.1:61421{path}") or "null")


class SingleNodeTest(unittest.TestCase):
    name_server = None

    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)
        self.config, self.log = self.directory / "muster.toml", self.directory / "log"
        (self.directory / "state").mkdir()
        self.name_server.addresses.clear()
        self.daemon = None
        self.addCleanup(self.stop_daemon)

    def serve(self, address, port, body):
        server = http.server.ThreadingHTTPServer((address, port), Handler)
        server.body = body
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)

    def start_master(self, vip_labels=()):
        self.serve("127.0.0.1", 5050, json.dumps(master_state(vip_labels)))

    def write_config(self, text):
        self.config.write_text(f'{BASE_CONFIG}state.directory = "{self.directory}/state"\n{text}')

    def start_daemon(self, text):
        self.write_config(text)
        with self.log.open("a") as log:
            self.daemon = subprocess.Popen([MUSTER, "agent", "--config", self.config], stderr=log)
        self.wait_until(lambda: api("/v1/status"))

    def stop_daemon(self):
        if self.daemon:
            self.daemon.terminate()
            self.assertEqual(self.daemon.wait(LIMIT), 0, self.log.read_text())

    def reload(self, text):
        self.write_config(text)
        self.daemon.send_signal(signal.SIGHUP)

    def wait_until(self, condition):
        deadline = time.monotonic() + LIMIT
        while not (result := condition()):
            self.assertIsNone(self.daemon.poll(), self.log.read_text())
            self.assertLess(time.monotonic(), deadline, self.log.read_text()[-4000:])
            time.sleep(0.1)
        return result


def run(*other_name_servers):
    if os.environ.get("MUSTER_SINGLE_NODE") != "1":
        require_namespaces()
        require_programs("ip", "dig")
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv], {**os.environ, "MUSTER_SINGLE_NODE": "1"})
    commands = ["link set lo up", "link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up",
                *(f"address add {address}/24 dev eth0" for address in (NODE, NAME_SERVER, SERVER_A, SERVER_B))]
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)
    with tempfile.NamedTemporaryFile("w") as resolv_conf:
        resolv_conf.write("".join(f"nameserver {address}\n" for address in (NAME_SERVER, *other_name_servers)))
        resolv_conf.flush()
        subprocess.run(["mount", "--bind", resolv_conf.name, "/etc/resolv.conf"], check=True)
        SingleNodeTest.name_server = NameServer()
        unittest.main(argv=[sys.argv[0], *sys.argv[2:]], verbosity=2)
