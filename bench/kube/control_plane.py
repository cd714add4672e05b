"""Measures the cost of a proxy's start, of a change and of idling. Each function returns its samples by benchmark name."""
import time
from typing import Any

from kube.proxies import Proxy
from kube.topology import BACKEND_HOSTS, SPARE_HOST, Topology
from testkit import LIMIT, wait_until

TIMED_CHANGES = 3  # per round
CHANGE_SECONDS = 1  # between two changes; at this rate, kube-proxy's default settings would not merge changes either
CHANGED_SERVICES = 2  # per round; each gains a backend and loses it again
IDLE_SECONDS = 60  # both proxies have a job that runs every 30 s
PAUSE_SHARE = 0.02  # of the time waited; a client that never paused would compete with the proxy for the CPU
ATTEMPTS = 10  # between two pauses; each has one chance in five to reach the new backend
PROOF_OF_REMOVAL = 100  # connections in a row that reach other backends

Samples = dict[str, list[float]]


def wait_for_backend(proxy: Proxy, topology: Topology, service: int, hosts: list[str], began: float, attempts: int) -> bool:
    """Connects until one of the hosts accepts. Returns true if that needed more than the first `attempts`."""
    has_waited = False
    while not any(topology.backend_reached(service) in hosts for _ in range(attempts)):
        has_waited, waited = True, time.monotonic() - began
        if waited > LIMIT:
            raise RuntimeError(f"service {service} does not reach {hosts} on {proxy.node.name}:\n{proxy.log()}")
        time.sleep(waited * PAUSE_SHARE)
    return has_waited


def cold_start(proxy: Proxy, topology: Topology) -> Samples:
    """Starts without rules or saved state. The time ends when the last service starts to work, and the CPU time when the proxy is idle."""
    proxy.reset()
    with proxy.node.host.entered():
        began = finished = time.monotonic()
        proxy.start()
        for service in reversed(range(topology.services)):
            if wait_for_backend(proxy, topology, service, BACKEND_HOSTS, began, attempts=1):
                finished = time.monotonic()
    proxy.wait_until_idle()
    return {"kube.start.time": [finished - began], "kube.start.cpu": [proxy.cpu_seconds()]}


def wait_for_removal(proxy: Proxy, topology: Topology, service: int) -> None:
    proxy.wait_until_idle()
    wait_until(lambda: all(topology.backend_reached(service) in BACKEND_HOSTS for _ in range(PROOF_OF_REMOVAL)),
               "the removed backend gets no connections", detail=proxy.log)


def change_time(proxy: Proxy, topology: Topology) -> Samples:
    """Measures from the announcement of a backend until it accepts a connection to the VIP."""
    milliseconds = []
    for service in range(1, 1 + TIMED_CHANGES):
        with proxy.node.host.entered():
            proxy.set_spare_backend(service, True)
            began = time.monotonic()
            wait_for_backend(proxy, topology, service, [SPARE_HOST], began, ATTEMPTS)
            milliseconds.append((time.monotonic() - began) * 1000)
            proxy.wait_until_idle()
            proxy.set_spare_backend(service, False)
            wait_for_removal(proxy, topology, service)
    return {"kube.change.time": milliseconds}


def change_cpu(bench: Any, proxies: list[Proxy]) -> list[Samples]:
    """The proxies get each change in turn. The CPU time covers the whole period, so it includes deferred work and periodic jobs."""
    changes = [(service, present) for service in range(1, 1 + CHANGED_SERVICES) for present in (True, False)]
    for proxy in proxies:
        proxy.node.host.sh("conntrack -F")  # kube-proxy reads all entries after each change
    before = [proxy.cpu_seconds() for proxy in proxies]
    for change in changes:
        deadline = time.monotonic() + bench.size(CHANGE_SECONDS, 0)
        for proxy in proxies:
            proxy.set_spare_backend(*change)
            proxy.wait_until_idle()
        time.sleep(max(0, deadline - time.monotonic()))
    return [{"kube.change.cpu": [(proxy.cpu_seconds() - used) / len(changes) * 1000]} for proxy, used in zip(proxies, before)]


def idle_cost(bench: Any, proxies: list[Proxy]) -> list[Samples]:
    """All proxies idle at the same time, without traffic or scrapes."""
    for proxy in proxies:
        proxy.node.host.sh("conntrack -F")
    before = [proxy.cpu_seconds() for proxy in proxies]
    began = time.monotonic()
    time.sleep(bench.size(IDLE_SECONDS, 0))
    wait_until(lambda: all(proxy.cpu_seconds() > used for proxy, used in zip(proxies, before)), "each proxy has run")  # for --short
    seconds = time.monotonic() - began
    return [{"kube.idle.cpu": [(proxy.cpu_seconds() - used) / seconds * 100], "kube.idle.memory": [proxy.megabytes("VmRSS")],
             "kube.idle.anonymous-memory": [proxy.megabytes("RssAnon")]} for proxy, used in zip(proxies, before)]
