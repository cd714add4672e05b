"""Benchmarks with ten edge nodes: requests to Marathon, a partitioned host, and a daemon outage of one minute."""
import json
import statistics
import subprocess
import sys
import threading
import time
from typing import Any

from marathon import health_propagation
from testkit import wait_until
from testkit.cluster import app as make_app
from testkit.debug_cluster import DebugCluster

ROWS = ["edge.asks", "edge.dead-host", "edge.away", "edge.dead-host-failed"]
EDGES, PARTITIONED_NODE, OUTAGE_SECONDS = 10, 5, 60
OUTAGE_CLIENTS = 8
PARTITION_CLIENTS = 40  # with few clients, HAProxy has an idle connection to the partitioned host only by chance
HOST, FILES, SOCKETS = "www.example.org", "/run/muster-dev/edge", "/run/muster-dev/haproxy"
CONFIG = f"""[marathon]
urls = ["{health_propagation.MARATHON}"]
[edge]
groups = ["external"]
directory = "{FILES}"
sockets = "{SOCKETS}"
"""

# Runs on the edge node. Prints when HAProxy's session counter last increased for each address.
WATCH_BACKEND = """
import csv, json, socket, sys, time
seen, last, end = {}, {}, time.time() + float(sys.argv[3])
while time.time() < end:
    with socket.socket(socket.AF_UNIX) as client:
        client.connect(sys.argv[1])
        client.sendall(f"show stat {sys.argv[2]} 4 -1\\n".encode())
        client.shutdown(socket.SHUT_WR)
        text = b"".join(iter(lambda: client.recv(65536), b"")).decode()
    now = time.time()
    for row in csv.DictReader(text.lstrip("# ").splitlines()):
        address = row["addr"].rpartition(":")[0]
        if seen.get(row["svname"], 0) != int(row["stot"]):
            last[address] = now
        seen[row["svname"]] = int(row["stot"])
    time.sleep(0.01)
print(json.dumps(last))
"""

# Runs on another node. Sends requests from several threads, without retries, until its standard input is closed.
CLIENT = """
import http.client, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
sent, failed = [], []
def send_requests():
    server = None
    while not ended.is_set():
        server = server or http.client.HTTPConnection(sys.argv[1], 80, timeout=60)
        sent.append(1)
        try:
            server.request("GET", "/", headers={"Host": sys.argv[2]})
            response = server.getresponse()
            response.read()
            if response.status != 200:
                failed.append(response.status)
        except Exception as error:
            failed.append(repr(error))
            server = None
        time.sleep(0.02)
threads = [threading.Thread(target=send_requests) for _ in range(int(sys.argv[3]))]
for thread in threads: thread.start()
for thread in threads: thread.join()
print(len(sent), len(failed), *failed[:5])
"""


def web() -> dict[str, Any]:
    app = make_app("/web", EDGES)
    app["labels"] = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST}
    return app


class Load:
    """Sends requests from node 2 until stop()."""

    def __init__(self, cluster: Any, clients: int) -> None:
        self.process = subprocess.Popen([cluster.dev, "exec", "--name", cluster.name, "2", "--", sys.executable, "-c", CLIENT, cluster.address(1), HOST,
                                         str(clients)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def stop(self) -> tuple[int, int, str]:
        """Returns the number of requests, the number of failures, and the first errors."""
        output = self.process.communicate(timeout=120)[0]
        sent, failed, *details = output.split(maxsplit=2)
        return int(sent), int(failed), "".join(details)


def app_state(cluster: Any) -> dict[str, Any]:
    """Returns the app's entry in /v1/edge, or an empty one while the daemon starts."""
    text = cluster.on(1, "sh", "-c", "curl -sf http://localhost:61421/v1/edge || true")
    apps = json.loads(text)["apps"] if text else []
    return dict(apps[0]) if apps else {"instances": [], "backend": ""}


def await_instances(cluster: Any, count: int) -> float:
    start = time.monotonic()
    wait_until(lambda: sum(one["state"] == "in" for one in app_state(cluster)["instances"]) == count,
               f"the edge node reports {count} instances", timeout=60)
    return time.monotonic() - start


def await_response(cluster: Any) -> None:
    """Waits until the app is served, which requires the daemon to have read Marathon's apps."""
    curl = f"curl -s -m 5 -o /dev/null -w '%{{http_code}}' -H 'Host: {HOST}' http://{cluster.address(1)}/ || true"
    wait_until(lambda: cluster.on(2, "sh", "-c", curl) == "200" and app_state(cluster)["backend"], "the edge node responds", timeout=120, interval=0.2)


def marathon_requests(cluster: Any, changes: int) -> tuple[int, float]:
    """Returns the number of nodes that queried Marathon, and the requests per change."""
    before = health_propagation.request_counts(cluster)
    for turn in range(changes):
        cluster("scale", "/web", EDGES - 1 if turn % 2 == 0 else EDGES)
        time.sleep(3)
    after = health_propagation.request_counts(cluster)
    counts = [after[node] - before[node] for node in after if after[node] > before[node]]
    return len(counts), sum(counts) / changes


def last_request(cluster: Any) -> float:
    """Partitions a host, and returns the seconds until HAProxy's last request to it."""
    found: list[str] = []
    watch = threading.Thread(target=lambda: found.append(cluster.on(1, sys.executable, "-c", WATCH_BACKEND, f"{SOCKETS}/stats.sock", app_state(cluster)["backend"], "6")))
    watch.start()
    time.sleep(2)
    at = time.time()
    cluster("cut", PARTITIONED_NODE)
    watch.join()
    cluster("heal", PARTITIONED_NODE)
    await_instances(cluster, EDGES)
    return float(json.loads(found[0]).get(cluster.address(PARTITIONED_NODE), at)) - at


def daemon_outage(cluster: Any, bench: Any) -> tuple[int, int, float]:
    """Scales the app while the daemon is down. Returns the requests, the failures, and the seconds to resynchronize."""
    load = Load(cluster, OUTAGE_CLIENTS)
    time.sleep(1)
    cluster("kill-agent", 1)
    turns, pause = bench.size((OUTAGE_SECONDS // 10, 5), (2, 1))
    for turn in range(turns):
        time.sleep(pause)
        cluster("scale", "/web", EDGES // 2)
        time.sleep(pause)
        cluster("scale", "/web", EDGES + turn % 2)
    cluster("start-agent", 1)
    resync_seconds = await_instances(cluster, EDGES + 1)
    time.sleep(2)
    sent, failed, details = load.stop()
    if details:
        bench.note(f"failures during the daemon outage: {details}")
    return sent, failed, resync_seconds


def run(bench: Any, row: Any) -> list[Any]:
    rows = []
    with DebugCluster(bench.build_dir, [web()], nodes=EDGES, config=CONFIG) as cluster:
        cluster.settle()
        cluster.on(1, "sh", "-c", f"mkdir -p {SOCKETS}; until [ -e {FILES}/haproxy.cfg ]; do sleep 0.1; done")
        haproxy = cluster.spawn(1, "haproxy", "-W", "-S", f"{SOCKETS}/master.sock", "-f", f"{FILES}/haproxy.cfg", "-f", f"{FILES}/backends")
        try:
            await_instances(cluster, EDGES)
            await_response(cluster)
            if bench.only in ROWS[0]:
                nodes, requests = marathon_requests(cluster, 2 * bench.rounds)
                rows.append(row(ROWS[0], "edge nodes querying Marathon, out of ten", str(nodes), "1", nodes, 1,
                                details=f"{requests:.1f} requests per changed app"))
            if bench.only in ROWS[3]:
                load = Load(cluster, PARTITION_CLIENTS)
                last = sorted(last_request(cluster) for _ in range(bench.rounds))
                sent, failed, details = load.stop()
                if details:
                    bench.note(f"failures during the partitions: {details}")
                rows += [row(ROWS[1], "last request sent to a partitioned host, max", f"{last[-1]:.2f} s", "-", last[-1],
                             details=f"median {statistics.median(last):.2f} s"),
                         row(ROWS[3], "failed requests during the partitions", f"{failed} of {sent:,}", "-", failed)]
            if bench.only in ROWS[2]:
                sent, failed, resync_seconds = daemon_outage(cluster, bench)
                rows.append(row(ROWS[2], f"failed requests while the app scales during a {OUTAGE_SECONDS} s daemon outage",
                                f"{failed} of {sent:,}", "0", failed, 0, details=f"resynchronized in {resync_seconds:.1f} s"))
        finally:
            haproxy.terminate()
            haproxy.wait(30)
    return rows
