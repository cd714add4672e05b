"""The workloads of area.py.

Each is a context manager that sets up the programs in a given directory, in namespaces of their own. It yields a function that takes one
sample of each figure.
"""
import contextlib
import itertools
import json
import pathlib
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from edge import area as edge_area
from edge.mock_cluster import EdgeCluster, host_of
from edge.request_cost import CLIENTS, ClientGroup
from one_daemon import READY, Daemon, Namespace
from policy.measure import TURN_MS, connect_seconds
from scale import area as scale_area
from testkit import cni, netns, policy, routing, run, wait_until
from testkit.mesos import FRAMEWORK_ID
from testkit.mesos_stream import StreamingMaster, task, value
from testkit.overlay import NETWORK_CONFIG, Node

Sampler = Callable[[], dict[str, float]]

MASTER = ("127.0.0.1", 5050)
TASKS, VIPS, LARGE_TASKS = 10_000, 1_000, 100_000
SERVER_CPU, LOAD_CPU = 0, 1
UPDATES, UPDATE_INTERVAL = 5, 0.01  # per sample; the pause keeps the daemon from batching them
INSTANCE_CHANGES, REQUESTS_PER_CLIENT, CONNECTS = 6, 10, 100  # per sample
CHANGE_SETTLE_SECONDS = 0.2
NAMESPACE_TEARDOWN_SECONDS = 0.1
OVERLAY_CONFIGS = {"tunnel": policy.policy_config("", network=NETWORK_CONFIG), "direct": policy.policy_config("", network=routing.direct_config()),
                   "policy": policy.policy_config(network=NETWORK_CONFIG)}


@contextlib.contextmanager
def node() -> Iterator[tuple[netns.Namespace, pathlib.Path]]:
    """Enters a new network namespace. Yields that namespace, so that a sampler can return to it, and a directory for a daemon."""
    with Namespace(), open(netns.CURRENT_PATH) as handle, tempfile.TemporaryDirectory(prefix="muster-release.") as directory:
        yield netns.Namespace(f"/proc/self/fd/{handle.fileno()}"), pathlib.Path(directory)


@contextlib.contextmanager
def settled_daemon(bench: Any, programs: pathlib.Path, directory: pathlib.Path) -> Iterator[tuple[Daemon, StreamingMaster]]:
    with contextlib.closing(StreamingMaster(MASTER, bench.size(TASKS, VIPS), VIPS)) as master:
        daemon = Daemon(programs / "muster", directory)
        try:
            daemon.until(READY)
            scale_area.settle(daemon)
            yield daemon, master
        finally:
            daemon.end()


def cpu_microseconds(cpu_seconds: Callable[[], float], work: Callable[[], int]) -> float:
    """Returns the CPU time per operation. `work` returns its number of operations."""
    before = cpu_seconds()
    operations = work()
    return (cpu_seconds() - before) / operations * 1e6


@contextlib.contextmanager
def busy_daemon(bench: Any, programs: pathlib.Path) -> Iterator[Sampler]:
    with node() as (namespace, directory), settled_daemon(bench, programs, directory) as (daemon, master):
        run("taskset", "-apc", SERVER_CPU, daemon.process.pid, check=True)
        queries = directory / "queries"
        queries.write_text("".join(f"app{number}.marathon.mesos A\n" for number in range(VIPS)))
        numbers = itertools.count(TASKS)

        def query() -> int:
            load = run("taskset", "-c", LOAD_CPU, bench.build_dir / "tests/dns_bench_load", "udp", "127.0.0.1:53", queries, bench.seconds / 20, check=True)
            words = load.stdout.split()
            return int(words[words.index("answered") + 1])

        def add_tasks() -> int:
            for number in itertools.islice(numbers, UPDATES):
                added = task(number, VIPS)
                master.publish({"type": "TASK_ADDED", "task_added": {"task": added | {"state": "TASK_STAGING", "statuses": []}}})
                master.publish({"type": "TASK_UPDATED",
                                "task_updated": {"framework_id": value(FRAMEWORK_ID), "status": added["statuses"][0], "state": "TASK_RUNNING"}})
                time.sleep(UPDATE_INTERVAL)
            return UPDATES

        def backends() -> int:
            return int(json.loads(daemon.get("/v1/status"))["lb"]["backends"])

        def sample() -> dict[str, float]:
            with namespace.entered():
                expected = backends() + UPDATES
                figures = {"dns": cpu_microseconds(daemon.cpu_seconds, query), "update": cpu_microseconds(daemon.cpu_seconds, add_tasks)}
                wait_until(lambda: backends() == expected, "the kernel has the new tasks")
            return figures

        yield sample


@contextlib.contextmanager
def large_start(bench: Any, programs: pathlib.Path) -> Iterator[Sampler]:
    def sample() -> dict[str, float]:
        cost = scale_area.cost(str(programs / "muster"), bench.size(LARGE_TASKS, VIPS))
        return {"cpu": cost.cpu, "dns": cost.disk * 1000}

    yield sample


@contextlib.contextmanager
def ingress(bench: Any, programs: pathlib.Path) -> Iterator[tuple[EdgeCluster, edge_area.EdgeDaemon]]:
    with node() as (_, directory), contextlib.ExitStack() as stack:
        subprocess.run(["ip", "route", "add", "local", "10.77.0.0/16", "dev", "lo"], check=True)
        cluster = stack.enter_context(contextlib.closing(EdgeCluster(MASTER, bench.size(edge_area.APPS, 2 * edge_area.LIVE), edge_area.LIVE)))
        daemon = stack.enter_context(contextlib.closing(edge_area.EdgeDaemon(str(programs / "muster"), directory)))
        time.sleep(bench.size(edge_area.SETTLE_SECONDS, 2))
        for pid in (daemon.process.pid, daemon.proxy.worker()):
            run("taskset", "-apc", SERVER_CPU, pid, check=True)
        yield cluster, daemon


@contextlib.contextmanager
def ingress_changes(bench: Any, programs: pathlib.Path) -> Iterator[Sampler]:
    """A sample is all CPU time of the daemon and HAProxy in half a second with six changes, so it includes their periodic work."""
    with ingress(bench, programs) as (cluster, daemon):
        def change_instances() -> int:
            edge_area.change_instances(cluster, INSTANCE_CHANGES, CHANGE_SETTLE_SECONDS)
            return INSTANCE_CHANGES

        yield lambda: {"change": cpu_microseconds(daemon.total_cpu_seconds, change_instances)}


@contextlib.contextmanager
def ingress_requests(bench: Any, programs: pathlib.Path) -> Iterator[Sampler]:
    with ingress(bench, programs) as (_, daemon):
        clients = ClientGroup(daemon.proxy, edge_area.HTTP, host_of(0))
        yield lambda: {"request": clients.cpu_for_requests(REQUESTS_PER_CLIENT) / (REQUESTS_PER_CLIENT * CLIENTS) * 1e6}


def create_udp_flows(count: int) -> None:
    """Fills conntrack with flows over loopback. Closed ports answer with ICMP errors, which do not end the flows."""
    run("nft", "table ip flows { chain output { type filter hook output priority 0; ct state new accept; }; }", check=True)
    run("sysctl", "-qw", "net.netfilter.nf_conntrack_udp_timeout=3600", check=True)
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        for number in range(count):
            sender.sendto(b"", (f"127.1.{number // 250 % 250}.{1 + number % 250}", 9000 + number // 62_500))
    if (tracked := int(pathlib.Path("/proc/sys/net/netfilter/nf_conntrack_count").read_text())) < count:
        raise RuntimeError(f"conntrack holds only {tracked} of {count} flows; raise net.netfilter.nf_conntrack_max")


@contextlib.contextmanager
def plugin(bench: Any, programs: pathlib.Path, udp_flows: int = 0) -> Iterator[Sampler]:
    with node() as (namespace, _), cni.Node(programs / "muster-cni") as files:
        if udp_flows:
            create_udp_flows(bench.size(udp_flows, 1000))

        def sample() -> dict[str, float]:
            container = files.container()
            with namespace.entered():
                results = {command.lower(): files.plugin.call(command, container, [(8080, 80, "tcp")]) for command in ("ADD", "DEL")}
                wait_until(lambda: ": mu" not in run("ip", "link", check=True).stdout, "the plugin's child process has deleted the link")
            container.remove()
            time.sleep(NAMESPACE_TEARDOWN_SECONDS)
            if failed := [result.output for result in results.values() if result.status != 0]:
                raise RuntimeError(f"{programs}/muster-cni failed: {failed}")
            return {key: result.seconds * 1000 for key, result in results.items()}

        yield sample


class ReleaseOverlay(policy.PolicyOverlay):
    """Two nodes that run the daemon, with its load balancer, and the plugin in the directory `programs`."""

    def __init__(self, programs: pathlib.Path, config: str) -> None:
        super().__init__(2, config, lb='driver = "nft"')
        self.programs = programs

    def start(self, muster: object = None) -> None:
        super().start(muster or self.programs / "muster")

    def prepare(self, node: Node, app: str, network_labels: dict[str, str]) -> policy.Task:
        prepared = super().prepare(node, app, network_labels)
        prepared.plugin.program = str(self.programs / "muster-cni")
        return prepared


@contextlib.contextmanager
def overlay(bench: Any, programs: pathlib.Path, path: str) -> Iterator[Sampler]:
    with ReleaseOverlay(programs, OVERLAY_CONFIGS[path]) as cluster:
        # A label would turn policy on, even without a [policy] section.
        server_labels, client_labels = (("db", "web"), ("web",)) if path == "policy" else ((), ())
        server, client = cluster.launch(cluster.nodes[0], "db", *server_labels), cluster.launch(cluster.nodes[1], "web", *client_labels)
        cluster.wait_until_known(server, client)
        if path == "direct":
            routing.wait_for_direct_paths(*cluster.nodes)

        def sample() -> dict[str, float]:
            load = run(bench.build_dir / "tests/network_load", server.path, client.path, server.address, TURN_MS, check=True)
            with client.entered():
                seconds = [connect_seconds(server) for _ in range(CONNECTS)]
            if None in seconds:
                raise RuntimeError(f"a connection between containers was refused with the programs in {programs}")
            traffic = json.loads(load.stdout)
            return {"cpu": traffic["cpu_ns_per_kb"], "latency": traffic["p50_us"], "connect": statistics.median(filter(None, seconds)) * 1e6}

        yield sample
