"""Ten edges: what they ask Marathon, when a host that is cut off gets no more requests, and a muster that is away for a minute."""
import json
import statistics
import subprocess
import sys
import threading
import time
from typing import Any

import marathon_sixty
import sixty

ROWS = ["edge.asks", "edge.dead-host", "edge.away", "edge.dead-host-failed"]
EDGES, CUT, AWAY_SECONDS = 10, 5, 60
HOST, FILES, SOCKETS = "www.example.org", "/run/muster-dev/edge", "/run/muster-dev/haproxy"
CONFIG = f"""[marathon]
urls = ["{marathon_sixty.MARATHON}"]
[edge]
groups = ["external"]
directory = "{FILES}"
sockets = "{SOCKETS}"
"""

# On the edge: when HAProxy has begun a connection or a request to which address, by its own count.
WATCH = """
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

# On another node: asks until its standard input ends, from eight threads, and never twice.
CLIENT = """
import http.client, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
asked, failed = [], []
def ask():
    server = None
    while not ended.is_set():
        server = server or http.client.HTTPConnection(sys.argv[1], 80, timeout=60)
        asked.append(1)
        try:
            server.request("GET", "/", headers={"Host": sys.argv[2]})
            answer = server.getresponse()
            answer.read()
            if answer.status != 200:
                failed.append(answer.status)
        except Exception as error:
            failed.append(repr(error))
            server = None
        time.sleep(0.02)
threads = [threading.Thread(target=ask) for _ in range(8)]
for thread in threads: thread.start()
for thread in threads: thread.join()
print(len(asked), len(failed), *failed[:5])
"""


def web() -> dict[str, Any]:
    app = sixty.web(EDGES)
    app["labels"] = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST}
    return app


class Load:
    """Requests from node 2, until end()."""

    def __init__(self, cluster: Any) -> None:
        self.process = subprocess.Popen([cluster.dev, "exec", "--name", cluster.name, "2", "--", sys.executable, "-c", CLIENT, cluster.address(1), HOST],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def end(self) -> tuple[int, int, str]:
        """How many there were, and how many failed, and how."""
        said = self.process.communicate(timeout=120)[0]
        asked, failed, *how = said.split(maxsplit=2)
        return int(asked), int(failed), "".join(how)


def served(cluster: Any) -> dict[str, Any]:
    """What muster says of the app; a daemon that has just been started says nothing."""
    text = cluster.on(1, "sh", "-c", "curl -sf http://localhost:61421/v1/edge || true")
    apps = json.loads(text)["apps"] if text else []
    return dict(apps[0]) if apps else {"instances": [], "backend": ""}


def await_instances(cluster: Any, count: int) -> float:
    begun = time.monotonic()
    while time.monotonic() - begun < 60:
        if sum(one["state"] == "in" for one in served(cluster)["instances"]) == count:
            return time.monotonic() - begun
        time.sleep(0.1)
    raise RuntimeError(f"the edge node did not report {count} instances within 60 s")


def await_answer(cluster: Any) -> None:
    """muster steers HAProxy once it knows what Marathon says."""
    begun = time.monotonic()
    while time.monotonic() - begun < 120:
        code = cluster.on(2, "sh", "-c", f"curl -s -m 5 -o /dev/null -w '%{{http_code}}' -H 'Host: {HOST}' http://{cluster.address(1)}/ || true")
        if code == "200" and served(cluster)["backend"]:
            return
        time.sleep(0.2)
    raise RuntimeError("the edge node did not respond within 120 s")


def asks(cluster: Any, changes: int) -> tuple[int, float]:
    """How many nodes have asked Marathon, and how often for a change."""
    before = marathon_sixty.questions(cluster)
    for turn in range(changes):
        cluster("scale", "/web", EDGES - 1 if turn % 2 == 0 else EDGES)
        time.sleep(3)
    after = marathon_sixty.questions(cluster)
    asked = [after[node] - before[node] for node in after if after[node] > before[node]]
    return len(asked), sum(asked) / changes


def last_request(cluster: Any) -> float:
    """Seconds from a host's cut to the last request that HAProxy sends there."""
    found: list[str] = []
    watch = threading.Thread(target=lambda: found.append(cluster.on(1, sys.executable, "-c", WATCH, f"{SOCKETS}/stats.sock", served(cluster)["backend"], "6")))
    watch.start()
    time.sleep(2)
    at = time.time()
    cluster("cut", CUT)
    watch.join()
    cluster("heal", CUT)
    await_instances(cluster, EDGES)
    return float(json.loads(found[0]).get(cluster.address(CUT), at)) - at


def away(cluster: Any, bench: Any) -> tuple[int, int, float]:
    """Requests and failures while muster is killed and instances come and go, and how long it then takes to be right."""
    load = Load(cluster)
    time.sleep(1)
    cluster("kill-agent", 1)
    for turn in range(AWAY_SECONDS // 10):
        time.sleep(5)
        cluster("scale", "/web", EDGES // 2)
        time.sleep(5)
        cluster("scale", "/web", EDGES + turn % 2)
    cluster("start-agent", 1)
    right = await_instances(cluster, EDGES + 1)
    time.sleep(2)
    asked, failed, how = load.end()
    if how:
        bench.note(f"failures during the daemon outage: {how}")
    return asked, failed, right


def run(bench: Any, row: Any) -> list[Any]:
    bench.build("muster", "muster-dev")
    rows = []
    with sixty.Cluster(bench.build_dir, [web()], nodes=EDGES, config=CONFIG) as cluster:
        cluster.settle()
        cluster.on(1, "sh", "-c", f"mkdir -p {SOCKETS}; until [ -e {FILES}/haproxy.cfg ]; do sleep 0.1; done")
        haproxy = cluster.spawn(1, "haproxy", "-W", "-S", f"{SOCKETS}/master.sock", "-f", f"{FILES}/haproxy.cfg", "-f", f"{FILES}/backends")
        try:
            await_instances(cluster, EDGES)
            await_answer(cluster)
            if bench.only in ROWS[0]:
                nodes, questions = asks(cluster, 2 * bench.rounds)
                rows.append(row(ROWS[0], f"edge nodes querying Marathon, out of ten; requests per changed app ({2 * bench.rounds} changes)",
                                f"{nodes}; {questions:.1f}", "1", max(nodes, questions), 1))
            if bench.only in ROWS[3]:
                load = Load(cluster)
                last = sorted(last_request(cluster) for _ in range(bench.rounds))
                asked, failed, how = load.end()
                if how:
                    bench.note(f"failures during the partitions: {how}")
                rows += [row(ROWS[1], "last request sent to a partitioned host, median / max",
                             f"{statistics.median(last):.2f} / {last[-1]:.2f} s", "1 s", last[-1], 1),
                         row(ROWS[3], f"failed requests during the partitions, out of {asked:,}", str(failed), "0", failed, 0)]
            if bench.only in ROWS[2]:
                asked, failed, right = away(cluster, bench)
                rows.append(row(ROWS[2], f"failed requests while the app scales during a {AWAY_SECONDS} s daemon outage, out of {asked:,}; "
                                "time to resynchronize", f"{failed}; {right:.1f} s", "0", failed, 0))
        finally:
            haproxy.terminate()
            haproxy.wait(30)
    return rows
