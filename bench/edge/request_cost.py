"""Compares the cost of a request through muster's HAProxy with static configurations for one app.

The proxies are measured in short turns of alternating order, so that other load on the machine affects all of them equally.
"""
import contextlib
import os
import pathlib
import socket
import statistics
import time
from collections.abc import Iterator

from edge.clients import request_text
from edge.haproxy import Proxy, cpu_seconds
from edge.mock_cluster import endpoint_of, host_of

CLIENTS, REQUESTS_PER_TURN, TURNS, PAIRS = 16, 8, 6, 50
LATENCY_SAMPLES_PER_TURN = 100

# Routes one host, and sets the same headers as muster.
BASELINE = """defaults
  mode http
  timeout connect 3s
  timeout client 30s
  timeout server 30s
frontend f
  bind 127.0.0.1:{port}
  use_backend b if {{ req.hdr(host) -i {host} }}
backend b
  option forwardfor
  http-request set-header X-Forwarded-Port %[dst_port]
  http-request set-header X-Forwarded-Proto https if {{ ssl_fc }}
"""
# muster's retry settings; see edge/core/config_text.cpp.
RETRIES = """  option redispatch 1
  retries 10
  retry-on conn-failure empty-response
  http-request disable-l7-retry unless METH_GET
  tcp-response inspect-delay 1d
  tcp-response content accept if !{ var(txn.sent) -m found } { bool(1),set-var(txn.sent) -m found }
  tcp-response content reject unless { status -m found }
"""
INSTANCES = """defaults
  mode http
  timeout client 30s
frontend f
{binds}  http-request return status 200 content-type text/plain string x
"""


class ClientGroup:
    """Concurrent clients, each with a keep-alive connection."""

    def __init__(self, proxy: Proxy, port: int, host: str) -> None:
        worker = proxy.worker()
        if worker is None:
            raise RuntimeError("HAProxy is not running")
        self.worker, self.text = worker, request_text(host)
        self.clients = [socket.create_connection(("127.0.0.1", port), timeout=30) for _ in range(CLIENTS)]
        for client in self.clients:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def cpu_for_requests(self, count: int) -> float:
        """Sends `count` requests from each client. Returns HAProxy's CPU time in seconds."""
        before = cpu_seconds(self.worker)
        for _ in range(count):
            for client in self.clients:
                client.sendall(self.text)
            for client in self.clients:
                if not client.recv(4096).startswith(b"HTTP/1.1 200"):
                    raise RuntimeError("HAProxy did not respond with status 200")
        return cpu_seconds(self.worker) - before

    def latencies(self, count: int) -> list[float]:
        """Returns the latencies of one client's requests, in seconds, while the other clients are idle."""
        client, out = self.clients[0], []
        for _ in range(count):
            start = time.perf_counter()
            client.sendall(self.text)
            if not client.recv(4096).startswith(b"HTTP/1.1 200"):
                raise RuntimeError("HAProxy did not respond with status 200")
            out.append(time.perf_counter() - start)
        return out


@contextlib.contextmanager
def baselines(directory: pathlib.Path, app: int, numbers: list[int]) -> Iterator[list[tuple[Proxy, int]]]:
    """Starts the app's instances. Yields two static proxies and their ports: with muster's retry settings, and without."""
    endpoints = [endpoint_of(number) for number in numbers]
    servers = "".join(f"  server s{n} {address}:{port}\n" for n, (address, port) in enumerate(endpoints))
    texts = {0: INSTANCES.format(binds="".join(f"  bind {address}:{port}\n" for address, port in endpoints))}
    for port, retries in {8082: RETRIES, 8083: ""}.items():
        texts[port] = BASELINE.format(port=port, host=host_of(app)) + retries + servers
    started = []
    try:
        for port, text in texts.items():
            proxy_directory = directory / f"baseline-{port}"
            proxy_directory.mkdir(exist_ok=True)
            (proxy_directory / "cfg").write_text(text)
            started.append((Proxy(proxy_directory, ["-f", str(proxy_directory / "cfg")]), port))
        yield started[1:]
    finally:
        for proxy, _ in started:
            proxy.close()


@contextlib.contextmanager
def client_groups(proxies: list[tuple[Proxy, int]], app: int) -> Iterator[list[ClientGroup]]:
    """Yields clients for each proxy, and pins all proxies to one CPU, because each CPU of a VM has its own speed."""
    groups = [ClientGroup(proxy, port, host_of(app)) for proxy, port in proxies]
    threads = [int(path.name) for group in groups for path in pathlib.Path(f"/proc/{group.worker}/task").iterdir()]
    cpus = os.sched_getaffinity(0)
    try:
        for thread in threads:
            os.sched_setaffinity(thread, {min(cpus)})
        os.sched_setaffinity(0, {max(cpus)})
        yield groups
    finally:
        for thread in (0, *threads):
            os.sched_setaffinity(thread, cpus)


def compare_cpu(edge: tuple[Proxy, int], directory: pathlib.Path, app: int, numbers: list[int]) -> tuple[list[float], list[float]]:
    """Returns the ratios of the ingress's CPU time to that of the baseline with retries, and without."""
    with baselines(directory, app, numbers) as static, client_groups([edge, *static], app) as groups:
        for group in groups:
            group.cpu_for_requests(50)
        ratios: list[list[float]] = [[], []]
        for _ in range(PAIRS):
            costs = dict.fromkeys(groups, 0.0)
            for turn in range(TURNS):
                for group in groups if turn % 2 else reversed(groups):
                    costs[group] += group.cpu_for_requests(REQUESTS_PER_TURN)
            ours, *theirs = costs.values()
            for series, cost in zip(ratios, theirs):
                series.append(ours / cost)
    return ratios[0], ratios[1]


def compare_latency(edge: tuple[Proxy, int], directory: pathlib.Path, app: int, numbers: list[int]) -> tuple[list[float], list[float]]:
    """Returns the ratios of the ingress's p50 and p99 latency to those of the baseline with retries."""
    with baselines(directory, app, numbers) as static, client_groups([edge, static[0]], app) as groups:
        ratios: list[tuple[float, float]] = []
        for _ in range(PAIRS + 1):
            samples: dict[ClientGroup, list[float]] = {group: [] for group in groups}
            for turn in range(TURNS):
                for group in groups if turn % 2 else reversed(groups):
                    samples[group] += group.latencies(LATENCY_SAMPLES_PER_TURN)
            ours, theirs = (sorted(samples[group]) for group in groups)
            ratios.append((statistics.median(ours) / statistics.median(theirs), ours[len(ours) * 99 // 100] / theirs[len(theirs) * 99 // 100]))
    return [ratio[0] for ratio in ratios[1:]], [ratio[1] for ratio in ratios[1:]]  # the first pair is a warm-up
