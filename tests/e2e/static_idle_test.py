"""The CPU cost of static VIPs in an idle daemon."""

import pathlib
import time

from testkit.single_node import single_node

VIPS, BACKENDS = 1000, 20
WINDOW_SECONDS = 15  # three polls of the master
MAX_CPU_SHARE = 0.01


def cpu_seconds(pid):
    return sum(int(thread.read_text().split()[0]) for thread in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def measure_cpu_share(pid):
    before = cpu_seconds(pid)
    time.sleep(WINDOW_SECONDS)
    share = (cpu_seconds(pid) - before) / WINDOW_SECONDS
    print(f"{share:.2%} of a core", flush=True)
    return share


def test_20000_static_backends_use_under_one_percent_of_a_core(directory):
    entries = [f'[[vip]]\nname = "db{vip}:80"\nbackends = {[f"10.{100 + vip // 250}.{vip % 250}.{host + 1}:80" for host in range(BACKENDS)]}\n'
               for vip in range(VIPS)]
    with single_node(directory) as node:
        node.start_master()
        node.start('gossip.listen = "127.0.0.1:61420"\n' + "".join(entries))
        node.wait_until(lambda: sum(len(vip["backend"]) for vip in node.get("/v1/vips")) == VIPS * BACKENDS, interval=2)
        node.wait_until(lambda: measure_cpu_share(node.process.pid) < MAX_CPU_SHARE)
