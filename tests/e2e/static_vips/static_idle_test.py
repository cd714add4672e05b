"""The CPU cost of static VIPs in an idle daemon, between two reconciliations. `bench/run lb` measures a reconciliation."""

import time

from testkit.single_node import single_node
from testkit.threads import thread_cpu_seconds

VIPS, BACKENDS = 1000, 20
WINDOW_SECONDS = 15  # three polls of the master, and half of the reconciliation interval
MAX_CPU_SHARE = 0.01


def measure_cpu_share(pid):
    before = thread_cpu_seconds(pid)
    time.sleep(WINDOW_SECONDS)
    share = (thread_cpu_seconds(pid) - before) / WINDOW_SECONDS
    print(f"{share:.2%} of a core", flush=True)
    return share


def has_just_reconciled(node):
    """Ignores the reconciliation at startup, which precedes the VIPs."""
    status = node.get("/v1/status")
    age = status["lb"]["last_reconcile_seconds"]
    return age <= 5 and status["uptime_seconds"] - age > 25


def test_20000_static_backends_use_under_one_percent_of_a_core(directory):
    entries = [f'[[vip]]\nname = "db{vip}:80"\nbackends = {[f"10.{100 + vip // 250}.{vip % 250}.{host + 1}:80" for host in range(BACKENDS)]}\n'
               for vip in range(VIPS)]
    with single_node(directory) as node:
        node.start_master()
        node.start('gossip.listen = "127.0.0.1:61420"\n' + "".join(entries))
        node.wait_until(lambda: node.get("/v1/status")["lb"]["backends"] == VIPS * BACKENDS, "the kernel has all backends", interval=1)
        node.wait_until(lambda: node.get("/v1/status")["ready"], "the startup has ended", interval=1)
        node.wait_until(lambda: has_just_reconciled(node), "a reconciliation has ended", interval=1)
        assert measure_cpu_share(node.process.pid) < MAX_CPU_SHARE
