"""The control thread's longest pause while a tenth of the apps refuse their clients.

A pause is the CPU time that the thread uses while a request for /healthz waits. Unlike the response time, it excludes the time
in which other programs have the CPU. Meanwhile, another client polls the status, the list of apps and the diagnosis.
"""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import socket
import time
import urllib.error
from collections.abc import Iterator
from typing import Any

from growth.node import Node, app_task, running_node, update_event
from one_daemon import HTTP

OUTAGES = {"growth.outage.tasks": "have no task", "growth.outage.ports": "have a closed port"}
TARGET_MILLISECONDS = 20
CONNECTIONS_PER_SECOND = 120
OUTAGE_SECONDS = 60  # the daemon reports some failures only after 30 s
REQUEST_GAP_SECONDS = 0.002
POLL_GAP_SECONDS = 0.4


@contextlib.contextmanager
def prioritized(node: Node) -> Iterator[None]:
    """Keeps other programs from starving the control thread, whose work would then pile up.

    This thread in turn preempts the control thread on one CPU, so that work after a response does not count as a pause.
    """
    cpus, own_priority = os.sched_getaffinity(0), os.getpriority(os.PRIO_PROCESS, 0)
    try:
        for thread, priority in ((0, -15), (node.daemon.process.pid, -10)):
            os.sched_setaffinity(thread, {min(cpus)})
            with contextlib.suppress(PermissionError):  # containers often lack CAP_SYS_NICE
                os.setpriority(os.PRIO_PROCESS, thread, priority)
        yield
    finally:
        os.sched_setaffinity(0, cpus)
        os.setpriority(os.PRIO_PROCESS, 0, own_priority)


def pauses(node: Node, addresses: list[str], seconds: float) -> Iterator[float]:
    """Connects to the VIPs in turn, and yields the pause of each request in seconds."""
    began, connections, targets = time.monotonic(), 0, itertools.cycle(addresses)
    with contextlib.closing(http.client.HTTPConnection(HTTP.removeprefix("http://"), timeout=600)) as api:
        while (elapsed := time.monotonic() - began) < seconds:
            while connections < elapsed * CONNECTIONS_PER_SECOND:
                with socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as client:
                    client.connect_ex((next(targets), 80))
                connections += 1
            api.request("GET", "/healthz")
            before = node.control_thread_seconds()
            api.getresponse().read()
            yield node.control_thread_seconds() - before
            time.sleep(REQUEST_GAP_SECONDS)


def poll(node: Node, app: int, seconds: float) -> dict[str, float]:
    """Sends the requests of an operator who investigates `app`. Returns the control thread's most CPU seconds during each."""
    costs = dict.fromkeys(["/v1/status", "/v1/apps", f"/v1/diagnosis/app?app=/app{app}&probe=true",
                           f"/v1/diagnosis/vips?vip=app{app}.marathon:80", "/v1/diagnosis/app?app=/unknown"], 0.0)
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        for path in costs:
            before = node.control_thread_seconds()
            try:
                node.daemon.get(path, 600)
            except urllib.error.HTTPError as error:
                if error.code != 404 or "/app?" not in path:  # without Marathon, an app without tasks is unknown too
                    raise
            costs[path] = max(costs[path], node.control_thread_seconds() - before)
            time.sleep(POLL_GAP_SECONDS)
    return costs


def measure(bench: Any, row: Any, name: str) -> Any:
    apps = bench.size(5_000, 200)
    failing = range(apps - apps // 10, apps)  # nothing listens on the ports of these apps
    with running_node(bench, apps, backends=1) as node, node.namespace.entered():
        addresses = [node.vip_address(f"app{app}") for app in failing]
        if name == "growth.outage.tasks":
            for app in failing:
                node.master.publish(update_event(app_task(app, apps), "TASK_FAILED"))
            node.wait_for_backends(apps - len(failing))
        time.sleep(bench.size(10, 0))  # the daemon saves and verifies its new state
        seconds = bench.size(OUTAGE_SECONDS, 1)
        with prioritized(node), concurrent.futures.ThreadPoolExecutor(1) as pool:
            polling = pool.submit(poll, node, failing[0], seconds)
            longest = sorted(pauses(node, addresses, seconds), reverse=True)[:20]
        noticed = sum(bool(app["health"]["facts"]) for app in json.loads(node.daemon.get("/v1/apps", 600)))
    bench.note(f"{name}: {noticed} apps have failures; the longest pauses in ms: {' '.join(f'{pause * 1000:.0f}' for pause in longest)}")
    costs = ", ".join(f"{path} {cost * 1000:.1f}" for path, cost in polling.result().items())
    bench.note(f"{name}: the most CPU time during a request in ms, over all its slices: {costs}")
    if not noticed and not bench.short:
        raise RuntimeError("the daemon has not noticed the outage")
    milliseconds = longest[0] * 1000
    return row(name, f"longest pause while 500 of 5,000 apps {OUTAGES[name]}", f"{milliseconds:.1f} ms",
               f"{TARGET_MILLISECONDS} ms", milliseconds / TARGET_MILLISECONDS, 1)
