"""Measures Marathon support on 60 nodes: health propagation latency, request load, and client failures during Marathon faults."""
import json
import pathlib
import statistics
import subprocess
import tempfile
import time
from typing import Any

import verdict
from testkit.cluster import app as make_app
from testkit.debug_cluster import BENCHMARK_NODES, KERNEL_UPDATED, DebugCluster, parse_timestamp

MARATHON = "http://10.66.0.250:8080"
NOT_SEEN = 9.9  # seconds recorded for a kernel that was not updated
FAULTS: tuple[tuple[str, ...], ...] = (("restart",), ("failover",), ("away", "6"), ("refuse", "503"), ("start",), ("refuse", "401"), ("start",),
                                       ("refuse", "silent"), ("start",))


def checked_app(files: str) -> dict[str, Any]:
    """Returns an app with a Marathon HTTP health check. A task is healthy while its file in `files` exists."""
    app: dict[str, Any] = make_app("/web", 4)
    app["cmd"] = f"touch {files}/$MESOS_TASK_ID; exec muster-dev serve --http $PORT0 --health-file {files}/$MESOS_TASK_ID"
    app["healthChecks"] = [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20,
                            "maxConsecutiveFailures": 0}]
    return app


def health_change_times(events: pathlib.Path) -> list[float]:
    """Returns the timestamps of Marathon's health change events."""
    found = []
    for line in events.read_text().splitlines():
        if line.startswith("data:"):
            event = json.loads(line[5:])
            if event["eventType"] == "health_status_changed_event":
                found.append(parse_timestamp(event["timestamp"]))
    return found


def request_counts(cluster: Any) -> dict[int, float]:
    """Returns the number of requests that each node has sent to Marathon."""
    requests = {}
    for node in range(1, cluster.nodes + 1):
        text = cluster.on(node, "curl", "-s", "http://localhost:61421/metrics")
        requests[node] = sum(float(line.split()[-1]) for line in text.splitlines() if line.startswith("muster_marathon_requests_total"))
    return requests


def propagation_delays(cluster: Any, events: pathlib.Path, task: pathlib.Path, healthy: bool) -> list[float]:
    """Changes one task's health. Returns, for each node, the seconds from Marathon's event to the kernel update."""
    known = len(health_change_times(events))
    if healthy:
        task.touch()
    else:
        task.unlink()
    while len(health_change_times(events)) == known:
        time.sleep(0.05)
    at = health_change_times(events)[known]
    time.sleep(2)
    seen = cluster.when(KERNEL_UPDATED, at)
    return list(seen.values()) + [NOT_SEEN] * (cluster.nodes - len(seen))


def run(bench: Any, row: Any) -> list[Any]:
    bench.build("muster", "muster-dev")
    with tempfile.TemporaryDirectory(prefix="muster-health.") as files, tempfile.TemporaryDirectory() as directory, \
            DebugCluster(bench.build_dir, [checked_app(files)], nodes=bench.size(BENCHMARK_NODES, 4),
                         config=f'[marathon]\nurls = ["{MARATHON}"]\n') as cluster:
        cluster.settle()
        time.sleep(5)
        events = pathlib.Path(directory) / "events"
        with events.open("w") as out:
            stream = subprocess.Popen([cluster.dev, "exec", "--name", cluster.name, "1", "--", "curl", "-sN", "-H", "Accept: text/event-stream",
                                       MARATHON + "/v2/events"], stdout=out)
        time.sleep(1)
        task = min(pathlib.Path(files).iterdir())
        before = request_counts(cluster)
        times = [delay for healthy in (False, True) * bench.rounds for delay in propagation_delays(cluster, events, task, healthy)]
        after = request_counts(cluster)
        stream.terminate()
        stream.wait()
        clients = [subprocess.Popen([cluster.dev, "exec", "--name", cluster.name, str(node), "--", cluster.dev, "load", "--json", "--rate", "100",
                                     "--seconds", bench.size("60", "10"), "--url", "http://web.marathon.l4lb.thisdcos.directory/"], stdout=subprocess.PIPE, text=True)
                   for node in (2, cluster.nodes // 2 + 1, cluster.nodes)]
        for fault in FAULTS:
            cluster("marathon", *fault)
            time.sleep(bench.size(6, 1))
        reports = [json.loads(client.communicate()[0]) for client in clients]
    samples = times.copy()
    times.sort()
    p99 = times[min(len(times) - 1, int(len(times) * 0.99))]
    requests = {node: after[node] - before[node] for node in after if after[node] > before[node]}
    changes = 2 * bench.rounds
    failed, sent = (sum(report[key] for report in reports) for key in ("failed", "sent"))
    return [
        row("marathon.verdict", "Marathon health check result to the kernels of 60 nodes, p99", f"{p99:.3f} s", "-", p99,
            samples=samples, quantile=verdict.P99, details=f"p50 {statistics.median(times):.3f} s, max {times[-1]:.3f} s",
            failure="a kernel was not updated" if NOT_SEEN in times else ""),
        row("marathon.asks", "nodes querying Marathon", str(len(requests)), "1", len(requests), 1,
            details=f"{sum(requests.values()) / changes:.1f} requests per changed app"),
        row("marathon.faults", "failed connections during a minute of Marathon restarts, failovers, errors and timeouts",
            f"{failed} of {sent:,}", "0", failed, 0),
    ]
