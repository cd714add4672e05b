"""Measures the cost of following Marathon: loading all apps, updating one app, and processing a burst of events."""
import json
import statistics
import subprocess
from typing import Any

from marathon import health_propagation

Row: Any = None  # set by bench/run
ROWS = ["marathon.apps", "marathon.app", "marathon.burst", "marathon.verdict", "marathon.asks", "marathon.faults"]


def run(bench: Any) -> list[Any]:
    bench.build("marathon_apps_bench")
    program = bench.build_dir / "marathon" / "marathon_apps_bench"
    rounds = [json.loads(subprocess.run([str(program), "1000"], check=True, capture_output=True, text=True).stdout)
              for _ in range(bench.rounds)]
    samples = {key: [result[key] for result in rounds] for key in rounds[0]}
    medians = {key: statistics.median(values) for key, values in samples.items()}
    return [
        Row("marathon.apps", f"CPU to load 1,000 four-instance apps ({medians['octets'] / 1e6:.1f} MB)",
            f"{medians['cpu_s'] * 1000:.1f} ms", "-", medians["cpu_s"], samples=samples["cpu_s"]),
        Row("marathon.app", "CPU per changed app", f"{medians['one_app_us']:.0f} us", "-",
            medians["one_app_us"], samples=samples["one_app_us"]),
        Row("marathon.burst", "CPU for a burst of 100,000 events", f"{medians['burst_cpu_s'] * 1000:.0f} ms", "-",
            medians["burst_cpu_s"], samples=samples["burst_cpu_s"]),
        *health_propagation.run(bench, Row),
    ]
