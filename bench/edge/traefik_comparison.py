"""Compares the ingress with Traefik, which routes the same apps to the same instances: bench/run edge --only edge.traefik

Traefik has no Mesos or Marathon provider. It receives its configuration through its REST provider, with the default throttling of
two seconds turned off. Its times therefore exclude discovery, while muster's start at the master's event.
"""
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import socket
import statistics
import subprocess
import time
from collections.abc import Callable
from typing import Any

import verdict
from edge.clients import TIMEOUT_SECONDS, connect, receives_requests, request_text, time_to_first_response
from edge.haproxy import Proxy, cpu_seconds
from edge.mock_cluster import EdgeCluster, endpoint_of, host_of
from testkit import wait_until
from testkit.web import request

ROWS = ["edge.traefik-request", "edge.traefik-change"]
NOT_INSTALLED = "traefik is not on PATH and MUSTER_TRAEFIK does not name it; install it with: micromamba create -y -p DIRECTORY -c conda-forge traefik"
TARGET = 1.0
HTTP_PORT, API_PORT = 8090, 8091
CLIENTS = 16
TURNS, REQUESTS_PER_TURN = 10, 25  # turns per round, and requests per client multiplied by --seconds
CHANGES = 4  # per round
IDLE_SECONDS = 0.2  # a proxy is idle if it uses less than 5% of a core for this long
INSTANCES = """defaults
  mode http
  timeout client 30s
frontend instances
{binds}  http-request return status 200 content-type text/plain lf-string <%[dst]:%[dst_port]>
"""


def find_program() -> str | None:
    return shutil.which(os.environ.get("MUSTER_TRAEFIK") or "traefik")


def configuration(running: dict[int, list[int]]) -> bytes:
    """Returns Traefik's dynamic configuration, with a router and a service for each app."""
    routers = {f"app{app}": {"entryPoints": ["web"], "rule": f"Host(`{host_of(app)}`)", "service": f"app{app}"} for app in running}
    services = {f"app{app}": {"loadBalancer": {"servers": [{"url": "http://%s:%d" % endpoint_of(number)} for number in numbers]}}
                for app, numbers in running.items()}
    return json.dumps({"http": {"routers": routers, "services": services}}).encode()


class Traefik:
    """Listens in the caller's network namespace."""

    def __init__(self, program: str, directory: pathlib.Path) -> None:
        self.log = directory / "traefik.log"
        config = directory / "traefik.yml"
        config.write_text(json.dumps({
            "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
            "entryPoints": {"web": {"address": f"127.0.0.1:{HTTP_PORT}"}, "traefik": {"address": f"127.0.0.1:{API_PORT}"}},
            "ping": {"entryPoint": "traefik"},
            "providers": {"providersThrottleDuration": "0s", "rest": {"insecure": True}}}))
        with self.log.open("wb") as log:
            self.process = subprocess.Popen([program, f"--configFile={config}"], stdout=log, stderr=log)

    def wait_for(self, url: str, host: str = "localhost") -> None:
        wait_until(lambda: request(url, {"Host": host})[0] == 200, f"Traefik serves {url}", detail=lambda: self.log.read_text()[-2000:])

    def configure(self, document: bytes) -> None:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", API_PORT, timeout=60)) as connection:
            connection.request("PUT", "/api/providers/rest", document)
            response = connection.getresponse()
            body = response.read()
        if response.status != 200:
            raise RuntimeError(f"Traefik rejected its configuration with status {response.status}: {body[:500]!r}")

    def total_cpu_seconds(self) -> float:
        return cpu_seconds(self.process.pid)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


def wait_until_idle(proxy: Any) -> None:
    def is_idle() -> bool:
        before = proxy.total_cpu_seconds()
        time.sleep(IDLE_SECONDS)
        return bool(proxy.total_cpu_seconds() - before < IDLE_SECONDS * 0.05)

    wait_until(is_idle, "the proxy is idle", interval=0)


def read_instance(client: socket.socket) -> str:
    """Reads one response, and returns the address and port of the instance that sent it."""
    response = b""
    while not response.endswith(b">"):
        data = client.recv(4096)
        response += data
        if not data or not b"HTTP/1.1 200".startswith(response[:12]):
            raise RuntimeError(f"the proxy did not respond with status 200: {response!r}")
    return response.rpartition(b"<")[2][:-1].decode()


def send_requests(clients: list[socket.socket], app: int, instances: set[str], count: int) -> None:
    """Sends `count` requests from each client, and checks that exactly the app's instances respond."""
    text, seen = request_text(host_of(app)), set[str]()
    for _ in range(count):
        for client in clients:
            client.sendall(text)
        seen.update(read_instance(client) for client in clients)
    if seen != instances:
        raise RuntimeError(f"the responses came from {sorted(seen)}, not from {sorted(instances)}")


def cpu_per_request(bench: Any, cluster: EdgeCluster, proxies: dict[int, Any], directory: pathlib.Path) -> list[list[float]]:
    """Returns each round's CPU microseconds per request, for each proxy.

    The CPU time is read once per round, so that it includes garbage collection between the turns.
    """
    app = len(cluster.running) - 2  # its instances are not started by the cluster
    instances = {"%s:%d" % endpoint_of(number) for number in cluster.running[app]}
    config = directory / "instances.cfg"
    config.write_text(INSTANCES.format(binds="".join(f"  bind {instance}\n" for instance in instances)))
    count = max(1, int(REQUESTS_PER_TURN * bench.seconds))
    costs: list[list[float]] = [[] for _ in proxies]
    with contextlib.closing(Proxy(directory, ["-f", str(config)])), contextlib.ExitStack() as cleanup:
        groups = [[cleanup.enter_context(connect(port)) for _ in range(CLIENTS)] for port in proxies]
        for clients in groups:
            send_requests(clients, app, instances, REQUESTS_PER_TURN)
        for _ in range(bench.rounds):
            before = [proxy.total_cpu_seconds() for proxy in proxies.values()]
            for turn in range(TURNS):
                for clients in groups if turn % 2 else reversed(groups):
                    send_requests(clients, app, instances, count)
            for series, proxy, used in zip(costs, proxies.values(), before):
                series.append((proxy.total_cpu_seconds() - used) / (TURNS * count * CLIENTS) * 1e6)
    return costs


def milliseconds_to_serve(port: int, app: int, instance: int, announce: Callable[[], None]) -> float:
    """Returns the time from the start of `announce` to the instance's first response through the proxy."""
    if receives_requests(port, app, instance):
        raise RuntimeError(f"the proxy on port {port} used an instance before it was announced")
    start = time.monotonic()
    announce()
    if time_to_first_response(port, app, instance) >= TIMEOUT_SECONDS:
        raise RuntimeError(f"the proxy on port {port} did not use a new instance within {TIMEOUT_SECONDS:g} s")
    return (time.monotonic() - start) * 1000


def change_times(bench: Any, cluster: EdgeCluster, daemon: Any, port: int, traefik: Traefik) -> list[list[float]]:
    """Announces each new instance first to muster and then to Traefik. Returns the milliseconds of both."""
    own, peer = [], []
    for turn in range(bench.size(bench.rounds * CHANGES, 2)):
        app = turn % cluster.live
        instance = cluster.add(app, checked=True)
        document = configuration(cluster.running)
        wait_until_idle(traefik)
        own.append(milliseconds_to_serve(port, app, instance, lambda: cluster.report_healthy(app, instance)))
        wait_until_idle(daemon)
        peer.append(milliseconds_to_serve(HTTP_PORT, app, instance, lambda: traefik.configure(document)))
        cluster.stop(app)
    return [own, peer]


def run(bench: Any, row: Any, cluster: EdgeCluster, daemon: Any, port: int, directory: pathlib.Path) -> list[Any]:
    """Measures the selected rows. `daemon` is the running edge node, which serves `cluster` on `port`."""
    if not any(bench.only in name for name in ROWS):
        return []
    program = find_program()
    if program is None:
        bench.skip([name for name in ROWS if bench.only in name], NOT_INSTALLED)
        return []

    def ratio_row(name: str, description: str, unit: str, series: list[list[float]]) -> Any:
        ratios = verdict.ratios(*series)
        return row(name, description, *(f"{statistics.median(values):.1f} {unit}" for values in series), statistics.median(ratios), TARGET,
                   baseline="Traefik", samples=ratios)

    rows = []
    with contextlib.closing(Traefik(program, directory)) as traefik:
        traefik.wait_for(f"http://127.0.0.1:{API_PORT}/ping")
        traefik.configure(configuration(cluster.running))
        traefik.wait_for(f"http://127.0.0.1:{HTTP_PORT}/", host_of(0))
        wait_until_idle(traefik)
        if bench.only in ROWS[0]:
            costs = cpu_per_request(bench, cluster, {port: daemon, HTTP_PORT: traefik}, directory)
            rows.append(ratio_row(ROWS[0], "CPU per request of muster and HAProxy, versus Traefik", "µs", costs))
        if bench.only in ROWS[1]:
            rows.append(ratio_row(ROWS[1], "announcement of an instance to its first response", "ms", change_times(bench, cluster, daemon, port, traefik)))
    return rows
