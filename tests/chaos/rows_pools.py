"""Faults that affect clients with connection pools, which keep idle connections and wait without a timeout."""
import contextlib
import http.client
import time

from feature_cluster import SHOP_VIP, FeatureCluster
from matrix import row
from rows_process import down
from testkit.connections import has_ended

POOL_SIZE = 60  # a pool misses one of four tasks once in 30 million runs
RESET_SECONDS = 20


def responding_task(connection):
    connection.request("GET", "/")
    with connection.getresponse() as response:
        response.read()
        return response.getheader("X-Task-Id")


@row("host-dead-pools", "Partition a host under idle pooled connections, and let Mesos mark it unreachable", cluster=FeatureCluster, spoils=True,
     holds="the connections to that host end within 20 s of the report; no other connection breaks")
def host_dead_pools(r):
    dead = 4
    lost_tasks = {task["task"] for task in r.room.ps()["tasks"] if task["node"] == f"node{dead}"}
    with contextlib.ExitStack() as stack:
        to_dead, to_live = [], []
        for node, name in ((1, SHOP_VIP), (2, SHOP_VIP.replace("shop", "web"))):
            address = r.room.sh(node, f"getent ahostsv4 {name}").split()[0]
            with r.room.container("/front", node).entered():
                for _ in range(POOL_SIZE):
                    connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(address, timeout=15)))
                    (to_dead if responding_task(connection) in lost_tasks else to_live).append(connection)
        r.hold("the pools use the host", to_dead)
        r.room("cut", dead)
        r.until("all nodes report host_down", down(r.room, dead, "host_down"))
        time.sleep(10)
        r.hold("no connection ends before the report", not any(has_ended(one.sock) for one in to_dead))
        r.room.fault({"fault": "agent", "act": "unreachable", "node": dead})
        seconds = r.until("the connections to the host end", lambda: all(has_ended(one.sock) for one in to_dead), RESET_SECONDS)
        r.figure(f"{len(to_dead)} connections reset in {seconds:.1f} s")
        r.hold("the other connections work", all(map(responding_task, to_live)))
