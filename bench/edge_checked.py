"""An edge, and an app whose health checks Marathon runs itself: from Marathon's verdict to the first answer."""
import json
import pathlib
import statistics
import sys
import tempfile
from typing import Any

import edge_ten
import marathon_sixty
import sixty

ROWS = ["edge.first-marathon"]
NODES, INSTANCES, TURNS = 3, 4, 35

# On the edge: makes all instances but one ill and well again, in turns, and prints how long after Marathon's
# event that one is healthy the edge first has it answer. A task is well while its file is there.
WATCH = """
import http.client, json, pathlib, queue, re, sys, threading, time
edge, marathon, host, files, turns = sys.argv[1:]
events = queue.Queue()
uuid = re.compile("[0-9a-f]{8}-[0-9a-f-]{27}")
def listen():
    server = http.client.HTTPConnection(marathon, timeout=600)
    server.request("GET", "/v2/events", headers={"Accept": "text/event-stream"})
    for line in server.getresponse():
        if line.startswith(b"data:"):
            event = json.loads(line[5:])
            if event["eventType"] == "health_status_changed_event":
                events.put((uuid.search(event["instanceId"])[0], event["alive"], time.monotonic()))
threading.Thread(target=listen, daemon=True).start()
server = http.client.HTTPConnection(edge, 80, timeout=30)
def ask():
    server.request("GET", "/", headers={"Host": host})
    return uuid.search(server.getresponse().read().decode())[0]
time.sleep(1)
times, tasks = [], sorted(pathlib.Path(files).iterdir())
for turn in range(int(turns)):
    ill = [task for task in tasks if task != tasks[turn % len(tasks)]]
    for task in ill:
        task.unlink()
    for task in ill:
        while events.get(timeout=30)[1]:
            pass
    time.sleep(0.5)
    if {ask() for _ in range(20)} != {uuid.search(tasks[turn % len(tasks)].name)[0]}:
        sys.exit("an unhealthy instance received a request")
    for task in ill:
        task.touch()
    healthy, answered, end = {}, {}, time.monotonic() + 30
    while len(healthy) < len(ill) or len(answered) < len(ill) + 1:
        if time.monotonic() > end:
            sys.exit("a healthy instance received no request")
        answered.setdefault(ask(), time.monotonic())
        while not events.empty():
            task, _, at = events.get()
            healthy[task] = at
        time.sleep(0.001)
    times += [answered[task] - at for task, at in healthy.items()]
print(json.dumps(times))
"""


def run(bench: Any, row: Any) -> list[Any]:
    bench.build("muster", "muster-dev")
    with tempfile.TemporaryDirectory(prefix="muster-health.") as files:
        app = marathon_sixty.checked(files) | {"instances": INSTANCES, "labels": edge_ten.web()["labels"]}
        with sixty.Cluster(bench.build_dir, [app], nodes=NODES, config=edge_ten.CONFIG) as cluster:
            cluster.settle()
            folder, sockets = edge_ten.FILES, edge_ten.SOCKETS
            cluster.on(1, "sh", "-c", f"mkdir -p {sockets}; until [ -e {folder}/haproxy.cfg ]; do sleep 0.1; done")
            haproxy = cluster.spawn(1, "haproxy", "-W", "-S", f"{sockets}/master.sock", "-f", f"{folder}/haproxy.cfg", "-f", f"{folder}/backends")
            try:
                edge_ten.await_instances(cluster, INSTANCES)
                edge_ten.await_answer(cluster)
                said = cluster.on(1, sys.executable, "-c", WATCH, cluster.address(1), marathon_sixty.MARATHON.removeprefix("http://"), edge_ten.HOST,
                                  str(pathlib.Path(files)), str(TURNS))
            finally:
                haproxy.terminate()
                haproxy.wait(30)
    times = sorted(json.loads(said))
    p99 = times[int(len(times) * 0.99) - 1]
    return [row(ROWS[0], "healthy in Marathon to first response, p50 / p99", f"{statistics.median(times) * 1000:.0f} / {p99 * 1000:.0f} ms",
                "200 ms", p99 * 1000, 200)]
