"""Measures the time and memory that the load balancer needs for each container namespace that bypasses the node."""
import os
import re
import statistics
import subprocess
from typing import Any

Row: Any = None  # set by bench/run
SIZES = (1_000, 10_000)  # VIPs, with four backends each
NAMESPACE_COUNTS = (0, 1, 50)
# For each row: the key in the program's output, the unit, and the description.
SIZE_ROWS = {
    "connect": ("connect_ms", "ms", "from a namespace's registration to its first connection"),
    "counts": ("read_counts_ms", "ms", "CPU to read a namespace's counters"),
    "read": ("read_table_ms", "ms", "CPU to read a namespace's table"),
    "memory": ("daemon_kib", "KiB", "daemon memory per namespace"),
    "kernel": ("kernel_kib", "KiB", "kernel memory per namespace"),
}
CHANGE_ROWS = {
    "change": ("cpu_ms", "ms", "CPU per backend change"),
    "pause": ("pause_ms", "ms", "longest pause of the control thread after a change"),
}
ROWS = ([f"namespaces.{name}-{vips}vips" for vips in SIZES for name in SIZE_ROWS]
        + [f"namespaces.{name}-{count}" for count in NAMESPACE_COUNTS for name in CHANGE_ROWS])


def measure(bench: Any, case: str, vips: int) -> dict[str, float]:
    """Returns the medians of one case. Each round has a new process, because memory is measured as growth."""
    command = [bench.build_dir / "tests" / "lb_namespace_bench", f"--test-case={case}"]
    environment = os.environ | {"MUSTER_BENCH_VIPS": str(bench.size(vips, 100))}
    rounds = []
    for _ in range(bench.rounds):
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"lb_namespace_bench failed:\n{done.stdout}{done.stderr}")
        rounds.append({key: float(value) for key, value in re.findall(r"^result (\w+) (\S+)$", done.stdout, re.M)})
    return {key: statistics.median(result[key] for result in rounds) for key in rounds[0]}


def row(name: str, description: str, value: float, unit: str) -> Any:
    return Row(f"namespaces.{name}", description, f"{value:,.2f} {unit}", "-", value)


def run(bench: Any) -> list[Any]:
    bench.build("lb_namespace_bench")
    rows = []
    for vips in SIZES:
        medians = measure(bench, "size", vips)
        rows += [row(f"{name}-{vips}vips", f"{text}, {vips:,} VIPs", medians[key], unit) for name, (key, unit, text) in SIZE_ROWS.items()]
    medians = measure(bench, "changes", SIZES[0])
    rows += [row(f"{name}-{count}", f"{text}, {count} namespaces", medians[f"{key}_{count}"], unit)
             for count in NAMESPACE_COUNTS for name, (key, unit, text) in CHANGE_ROWS.items()]
    return [one for one in rows if bench.only in one.id]
