#!/usr/bin/env python3
"""An idle daemon with 20,000 static backends uses under 1 % of a core. Usage: static_idle_test.py MUSTER"""

import pathlib
import time

from single_node import SingleNodeTest, api, run

VIPS, BACKENDS = 1000, 20
WINDOW_SECONDS = 15  # three polls of the master
MAX_CPU_SHARE = 0.01


class StaticIdleTest(SingleNodeTest):
    def cpu_seconds(self):
        return sum(int(thread.read_text().split()[0]) for thread in pathlib.Path(f"/proc/{self.daemon.pid}/task").glob("*/schedstat")) / 1e9

    def is_idle(self):
        before = self.cpu_seconds()
        time.sleep(WINDOW_SECONDS)
        share = (self.cpu_seconds() - before) / WINDOW_SECONDS
        print(f"{share:.2%} of a core", flush=True)
        return share < MAX_CPU_SHARE

    def test_idle_cost(self):
        entries = [f'[[vip]]\nname = "db{vip}:80"\nbackends = {[f"10.{100 + vip // 250}.{vip % 250}.{host + 1}:80" for host in range(BACKENDS)]}\n'
                   for vip in range(VIPS)]
        self.start_master()
        self.start_daemon('gossip.listen = "127.0.0.1:61420"\n' + "".join(entries))
        self.wait_until(lambda: sum(len(vip["backend"]) for vip in api("/v1/vips") or []) == VIPS * BACKENDS or time.sleep(2))
        self.wait_until(self.is_idle)


run()
