"""Measures the time from a successful Marathon health check to the instance's first response through the ingress."""
import json
import pathlib
import statistics
import sys
import tempfile
from typing import Any

import verdict
from edge import cluster_faults
from marathon import health_propagation
from testkit.debug_cluster import DebugCluster

ROWS = ["edge.first-marathon"]
NODES, INSTANCES, TURNS = 3, 4, 35

# Runs on the edge node. Repeatedly makes all instances but one unhealthy and healthy again, and prints the delays from
# Marathon's health events to the first responses. A task is healthy while its file exists.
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
def responding_task():
    server.request("GET", "/", headers={"Host": host})
    return uuid.search(server.getresponse().read().decode())[0]
time.sleep(1)
times, tasks = [], sorted(pathlib.Path(files).iterdir())
for turn in range(int(turns)):
    failing = [task for task in tasks if task != tasks[turn % len(tasks)]]
    for task in failing:
        task.unlink()
    for task in failing:
        while events.get(timeout=30)[1]:
            pass
    time.sleep(0.5)
    if {responding_task() for _ in range(20)} != {uuid.search(tasks[turn % len(tasks)].name)[0]}:
        sys.exit("an unhealthy instance received a request")
    for task in failing:
        task.touch()
    healthy, responded, end = {}, {}, time.monotonic() + 30
    while len(healthy) < len(failing) or len(responded) < len(failing) + 1:
        if time.monotonic() > end:
            sys.exit("a healthy instance received no request")
        responded.setdefault(responding_task(), time.monotonic())
        while not events.empty():
            task, _, at = events.get()
            healthy[task] = at
        time.sleep(0.001)
    times += [responded[task] - at for task, at in healthy.items()]
print(json.dumps(times))
"""


def run(bench: Any, row: Any) -> list[Any]:
    with tempfile.TemporaryDirectory(prefix="muster-health.") as files:
        app = health_propagation.checked_app(files) | {"instances": INSTANCES, "labels": cluster_faults.web()["labels"]}
        with DebugCluster(bench.build_dir, [app], nodes=NODES, config=cluster_faults.CONFIG) as cluster:
            cluster.settle()
            directory, sockets = cluster_faults.FILES, cluster_faults.SOCKETS
            cluster.on(1, "sh", "-c", f"mkdir -p {sockets}; until [ -e {directory}/haproxy.cfg ]; do sleep 0.1; done")
            haproxy = cluster.spawn(1, "haproxy", "-W", "-S", f"{sockets}/master.sock", "-f", f"{directory}/haproxy.cfg", "-f", f"{directory}/backends")
            try:
                cluster_faults.await_instances(cluster, INSTANCES)
                cluster_faults.await_response(cluster)
                output = cluster.on(1, sys.executable, "-c", WATCH, cluster.address(1), health_propagation.MARATHON.removeprefix("http://"), cluster_faults.HOST,
                                  str(pathlib.Path(files)), str(bench.size(TURNS, 1)))
            finally:
                haproxy.terminate()
                haproxy.wait(30)
    times = json.loads(output)
    p99 = sorted(times)[int(len(times) * 0.99) - 1]
    return [row(ROWS[0], "healthy in Marathon to first response, p99", f"{p99 * 1000:.0f} ms", "-", p99 * 1000,
                samples=[seconds * 1000 for seconds in times], quantile=verdict.P99, details=f"p50 {statistics.median(times) * 1000:.0f} ms")]
