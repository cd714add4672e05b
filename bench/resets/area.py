"""Measures the resets of dead connections: how soon waiting clients notice a lost host, and what task churn costs.

Recovery: a host process and a container each keep 100 idle VIP connections to a task whose host is cut off. The time runs from the
master's report until the last client has its reset. Another task ends just before, so that the report misses a round.

Cost: two dual-stack tasks end per second, while conntrack holds unrelated established connections. The figure is the daemon's CPU
time, minus its CPU time under the same churn with `lb.reset_dead_connections = false`.
"""
import contextlib
import itertools
import socket
import statistics
import time
from typing import Any

from one_daemon import process_cpu_seconds
from testkit import mesos, wait_until
from testkit.connections import Connection, close_silently, has_ended
from testkit.overlay import Node
from testkit.policy import PolicyOverlay, policy_config, task_document

Row: Any = None  # set by bench/run
CHURN_ROWS = {"resets.churn": (20_000, 1), "resets.churn-large": (200_000, 2)}  # tracked connections, and the target in percent
ROWS = ["resets.recovery", *CHURN_ROWS]
LB = 'driver = "nft"\n'
VIP = ("11.0.0.1", 80)
POOL_SIZE, RECOVERY_SECONDS = 100, 20
CHURN_INTERVAL, CHURN_SECONDS = 0.5, 120

task_numbers = itertools.count()


def start_and_end_a_task(overlay: PolicyOverlay) -> None:
    number = next(task_numbers)
    discovery = {"visibility": "FRAMEWORK", "ports": {"ports": [mesos.port(1024 + number)]}}
    overlay.master.start_task(task_document(f"churn.{number}", 1, ["9.0.1.200", "fd01:b::1:0:0:200"], {}, discovery=discovery))
    time.sleep(CHURN_INTERVAL)
    overlay.master.end_task(f"churn.{number}")


def recovery_seconds() -> float:
    with PolicyOverlay(3, policy_config(""), LB) as overlay, contextlib.ExitStack() as stack:
        node, spare, dead = overlay.nodes
        server = overlay.launch(dead, "db", vip="%s:%d" % VIP)
        wait_until(lambda: node.connects(*VIP), "the VIP works")
        clients = [stack.enter_context(contextlib.closing(Connection.open(namespace, VIP, server.sockets[0]))).client
                   for namespace in [node, overlay.launch(node, "client")] * POOL_SIZE]
        overlay.launch(spare, "db", vip="%s:%d" % VIP)
        overlay.switch.ip(f"link set port{dead.number} nomaster")
        wait_until(lambda: any(task["host_down"] for task in node.get("/v1/tasks")), "gossip notices the dead host")
        start_and_end_a_task(overlay)
        time.sleep(2)
        began = time.monotonic()
        overlay.master.end_task(server.task_id, "TASK_UNREACHABLE")
        wait_until(lambda: all(map(has_ended, clients)), "the clients are reset")
        elapsed = time.monotonic() - began
    return elapsed


def fill_conntrack(node: Node, count: int) -> None:
    with node.entered(), socket.create_server(("", 7000)) as listener:
        for number in range(count):
            close_silently(socket.create_connection((socket.inet_ntoa((0x7F010000 + number).to_bytes(4, "big")), 7000), 5))
            close_silently(listener.accept()[0])
    if (tracked := int(node.sh("cat /proc/sys/net/netfilter/nf_conntrack_count"))) < count:
        raise RuntimeError(f"conntrack holds only {tracked} of {count} connections; raise net.netfilter.nf_conntrack_max")


def churn_percent(overlay: PolicyOverlay, is_enabled: bool, seconds: float) -> float:
    node = overlay.nodes[0]
    node.configure(overlay.config, f"{LB}reset_dead_connections = {str(is_enabled).lower()}")
    node.reload()
    began, before = time.monotonic(), process_cpu_seconds(node.process.pid)
    while time.monotonic() - began < seconds:
        start_and_end_a_task(overlay)
    return 100 * (process_cpu_seconds(node.process.pid) - before) / (time.monotonic() - began)


def measure_churn(bench: Any, name: str) -> Any:
    connections, target = CHURN_ROWS[name]
    with PolicyOverlay(1, policy_config(""), LB) as overlay:
        fill_conntrack(overlay.nodes[0], bench.size(connections, 100))
        off, on = (churn_percent(overlay, is_enabled, bench.size(CHURN_SECONDS, 1)) for is_enabled in (False, True))
    return Row(name, f"additional CPU under task churn, {connections:,} tracked connections", f"{on - off:.2f} %", f"{target} %", on - off, target,
               details=f"{on:.2f} % in total, {off:.2f} % without the resets")


def run(bench: Any) -> list[Any]:
    bench.build("muster", "muster-cni")
    rows = []
    if bench.only in "resets.recovery":
        samples = [recovery_seconds() for _ in range(bench.rounds)]
        median = statistics.median(samples)
        rows.append(Row("resets.recovery", "Mesos's report of a lost host until its waiting clients are reset", f"{median:.1f} s",
                        f"{RECOVERY_SECONDS} s", median, RECOVERY_SECONDS, samples=samples))
    return rows + [measure_churn(bench, name) for name in CHURN_ROWS if bench.only in name]
