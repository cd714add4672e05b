"""Compares the HTTP API with Consul's: bench/run consul

Both know the same 100,000 instances on 1,000 nodes: apps of ten, and one app of 8,000. Each instance has a passing health check,
which muster gets from Marathon. Consul is a single server that the client queries directly, so no agent or replication adds to its cost.

A cost is the server's CPU time per request on a persistent connection, without compression. The servers take turns. Where Consul has
several routes, the cheapest counts, even if it omits the health. The median omits most of Consul's garbage collections.

For the blocking queries, 200 clients watch one app each. A delay lasts from the master's event or the start of Consul's transaction
until the client has a response. MUSTER_BACKENDS sets another number of instances.
"""
import contextlib
import dataclasses
import itertools
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

import verdict
from consul import server
from consul.server import Consul
from growth import clients
from growth.shape import QUERIED_APP, Cluster, Shape, Task, agent_address
from growth.shaped_node import ShapedNode, cluster_size, running_cluster
from growth.watchers import WATCHERS, Watchers, muster_watchers
from testkit.mesos import Json

Row: Any = None  # set by bench/run
TARGET = 0.5
LARGE_APP_SHARE = 0.08
SCATTER = 7_919  # a prime; successive requests ask for unrelated apps and nodes
CHANGES_PER_ROUND = 8


@dataclasses.dataclass
class Request:
    description: str
    muster: str
    consul: list[str]
    batch: int  # requests per turn
    turns: int  # per round
    target: float | None = TARGET


REQUESTS = {
    "consul.empty": Request("an empty request", "/healthz", ["/v1/status/leader"], 200, 3, None),
    "consul.app": Request("one app of ten tasks", "/v1/tasks?app=app{app}", ["/v1/catalog/service/app{app}", "/v1/health/service/app{app}"], 100, 3),
    "consul.node": Request("the tasks of one node", "/v1/tasks?node={address}", ["/v1/catalog/node/{node}", "/v1/catalog/node-services/{node}"], 30, 3),
    "consul.large-app": Request("one app of 8,000 tasks", f"/v1/tasks?app=app{QUERIED_APP}",
                                [f"/v1/catalog/service/app{QUERIED_APP}", f"/v1/health/service/app{QUERIED_APP}"], 1, 3),
    "consul.all": Request("all tasks", "/v1/tasks", ["/v1/internal/ui/nodes"], 1, 1),
}
BLOCKING, BLOCKING_ALL = "consul.blocking", "consul.blocking-all"
ROWS = [*REQUESTS, BLOCKING, BLOCKING_ALL]


def catalog(cluster: Cluster) -> Iterator[Json]:
    yield from (server.set_node(agent, agent_address(agent)) for agent in range(cluster.agents))
    yield from (server.set_instance(task.agent, f"app{task.app}", task.id, task.ports[0]) for task in cluster.tasks())
    yield from (server.set_check(task.agent, task.id, "passing") for task in cluster.tasks())


def request_cost(node: ShapedNode, address: str, cpu_seconds: Callable[[], float], paths: list[str]) -> tuple[float, int]:
    """Returns the CPU milliseconds per request, and the bytes of the last response."""
    with contextlib.closing(clients.connect(node, address)) as connection:
        node.wait_until_idle()
        before = cpu_seconds()
        for path in paths:
            status, body = clients.get(connection, path)
            if status != 200:
                raise RuntimeError(f"{path} returned {status}: {body[:200]!r}")
        node.wait_until_idle()
        return (cpu_seconds() - before) / len(paths) * 1000, len(body)


def paired_row(name: str, description: str, consul: Consul, own: list[float], other: list[float], target: float | None, details: str) -> Any:
    ratios = verdict.ratios(own, other)
    return Row(name, description, f"{statistics.median(own):,.3f} ms", f"{statistics.median(other):,.3f} ms", statistics.median(ratios), target,
               baseline=consul.name, samples=ratios, details=details)


def compare_request(bench: Any, name: str, node: ShapedNode, consul: Consul) -> Any:
    request, cluster, numbers = REQUESTS[name], node.cluster, itertools.count(step=SCATTER)
    small_apps = [app for app in range(len(cluster.apps)) if app != QUERIED_APP]
    costs: dict[str, list[float]] = {template: [] for template in (request.muster, *request.consul)}
    sizes = {}
    for _ in range(1 + bench.size(bench.rounds * request.turns, 1)):  # the first turn builds indexes, and does not count
        names = [{"app": small_apps[number % len(small_apps)], "address": agent_address(number % cluster.agents), "node": server.node_name(number % cluster.agents)}
                 for number in itertools.islice(numbers, request.batch)]
        for template, taken in costs.items():
            address, cpu_seconds = (clients.ADDRESS, node.daemon.cpu_seconds) if template == request.muster else (server.ADDRESS, consul.cpu_seconds)
            milliseconds, sizes[template] = request_cost(node, address, cpu_seconds, [template.format(**one) for one in names])
            taken.append(milliseconds)
    cheapest = min(request.consul, key=lambda template: statistics.median(costs[template][1:]))
    return paired_row(name, f"CPU for {request.description}", consul, costs[request.muster][1:], costs[cheapest][1:], request.target,
                      f"{sizes[request.muster]:,} bytes; Consul: {sizes[cheapest]:,} bytes from {cheapest}")


def compare_blocking(bench: Any, node: ShapedNode, consul: Consul) -> list[Any]:
    def fail_checks(tasks: list[Task]) -> None:
        with node.namespace.entered():
            consul.write(server.set_check(task.agent, task.id, "critical") for task in tasks)

    both = [muster_watchers(node), Watchers(node.cluster, lambda: clients.connect(node, server.ADDRESS),
                                            lambda app: f"/v1/health/service/app{app}?wait=10m", "X-Consul-Index", fail_checks)]
    single: list[list[float]] = [[], []]
    together: list[list[float]] = [[], []]
    for number in range(bench.rounds):
        for watchers, own_single, own_together in zip(both, single, together):
            with watchers.waiting():
                own_single += [delay * 1000 for delay in watchers.delays(bench.size(CHANGES_PER_ROUND, 2))]
                if number < verdict.BATCHES:  # each round uses up one of an app's ten tasks
                    own_together.append(watchers.delays(1, WATCHERS)[0] * 1000)
    return [paired_row(BLOCKING, "delay of one of 200 blocking queries, at four changes per second", consul, single[0], single[1], TARGET,
                       f"at most {max(single[0]):,.1f} ms; Consul: {max(single[1]):,.1f} ms"),
            paired_row(BLOCKING_ALL, "delay of the last of 200 blocking queries whose apps change together", consul, together[0], together[1], TARGET, "")]


def run(bench: Any) -> list[Any]:
    selected = [name for name in ROWS if bench.only in name]
    program = server.find_consul()
    if not (program and selected):
        bench.skip(selected, server.NOT_INSTALLED)
        return []
    bench.build("muster")
    size = cluster_size(bench)
    with contextlib.ExitStack() as stack:
        node = stack.enter_context(running_cluster(bench, Shape(size, queried_tasks=int(size * LARGE_APP_SHARE), marathon=True)))
        with node.namespace.entered():
            began = time.monotonic()
            consul = stack.enter_context(server.running_consul(program))
            consul.write(catalog(node.cluster))
            bench.note(f"{consul.name} was filled in {time.monotonic() - began:.0f} s")
        rows = [compare_request(bench, name, node, consul) for name in REQUESTS if name in selected]
        rows += compare_blocking(bench, node, consul) if {BLOCKING, BLOCKING_ALL} & set(selected) else []
    return rows
