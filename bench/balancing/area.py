"""Compares the policy least_connections with HAProxy's leastconn and with the policy random: bench/run balancing

Each client node is a network namespace with a real daemon and the nft driver. A veth pair connects it to the backends' namespace.
latency.py describes the scenarios with slow backends, cost.py those for resource usage, and traffic.py the clients and backends.

The onset of each fault is counted, so the figures include the time that the policy needs to react. They improve with a longer
measurement (--seconds). Each scenario runs once; --rounds affects only connect().
"""
from typing import Any

from balancing import cost, latency

Row: Any = None  # set by bench/run
MEASUREMENTS = latency.MEASUREMENTS | cost.MEASUREMENTS
ROWS = [name for names in MEASUREMENTS for name in names]


def run(bench: Any) -> list[Any]:
    rows = []
    for names, measure in MEASUREMENTS.items():
        if selected := [name for name in names if bench.only in name]:
            bench.build("muster", "lb_bench")
            bench.install_peers()
            bench.note(f"measuring {', '.join(selected)}")
            rows += [row for row in measure(bench, Row) if row.id in selected]
    return rows
