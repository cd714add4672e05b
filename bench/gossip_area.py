"""Gossip in simulation, on virtual time: what gossip_sim_bench prints, as rows. The figures do not
depend on the machine, only the time it takes does; `--rounds` is the number of deaths and, times
five, of changes per figure (20 is what the limits are for).

The limits bound how time and traffic grow with the cluster.
"""
import concurrent.futures
import os
import re
import subprocess
import time

# The parts run in parallel, the slowest first.
PARTS = ["hour-200-30", "hour-200-10", "big", "change", "death", "third", "idle", "restart", "stalls"]
LINE = re.compile(r"^(\S+)\s{2,}(\S.*?)\s{2,}(-?[0-9.]+) (\S*)\s+([0-9.]+)\s+(passed|FAILED)$")
HOUR_SECONDS = 3600
SIZES = (300, 1000)
ROWS = ([f"gossip.{part}-{nodes}-{loss}" for part in ("death", "change") for nodes in SIZES
         for loss in (0, 10, 30)] +
        [f"gossip.third-{nodes}-{loss}" for nodes in SIZES for loss in (0, 30)] +
        [f"gossip.{part}-{nodes}-0" for part in ("idle", "restart") for nodes in SIZES] +
        ["gossip.stalls-60", "gossip.hour-200-30", "gossip.hour-200-10", "gossip.big"])
# The simulator prints several figures under one name. These endings of a description select a separate benchmark name.
VARIANTS = {"median": "median", "false positives": "false", "with headers": "bytes", "healthy node": "packets", "max of 3": "death"}

BIG_OCTETS = 22e9  # 10,000 nodes that all know each other


def available():
    with open("/proc/meminfo") as info:
        return next(int(line.split()[1]) * 1024 for line in info if line.startswith("MemAvailable:"))


def row_id(name, figure):
    """Returns, for example, gossip.death-median-300-0. The size of `big` depends on the memory, so its name has none."""
    part, _, size = name.partition("-")
    variant = next((variant for ending, variant in VARIANTS.items() if figure.endswith(ending)), "")
    return "gossip." + "-".join(filter(None, (part, variant, "" if part == "big" else size)))


def simulate(bench, part):
    nodes = bench.size(10000 if available() >= BIG_OCTETS else 5000, 300)
    only = bench.only.removeprefix("gossip.")
    if part.startswith("hour"):
        only = part
    elif bench.short and not only:
        only = f"-{SIZES[0]}-"
    begun = time.time()
    out = subprocess.run([bench.build_dir / "tests" / "gossip_sim_bench", "--runs", str(bench.rounds), "--nodes", str(nodes),
                          "--seconds", str(bench.size(HOUR_SECONDS, 5)), "--only", only, part.partition("-")[0]],
                         check=True, capture_output=True, text=True).stdout
    bench.note(f"{part}: {time.time() - begun:.0f} s")
    rows = []
    for found in filter(None, map(LINE.match, out.splitlines())):
        name, figure, value, unit, bar, _ = found.groups()
        shown = f"{float(value):,g} {unit}".strip()
        rows.append(Row(row_id(name, figure), figure, shown, f"{bar} {unit}".strip(), float(value), float(bar),
                        details=f"{nodes:,} nodes" if part == "big" else ""))
    return rows


def run(bench):
    bench.build("gossip_sim_bench")
    if bench.short and not bench.only:
        bench.skip([row for row in ROWS if f"-{SIZES[1]}-" in row], "a short run simulates only the smaller cluster")
    parts = [part for part in PARTS if any(bench.only in row for row in ROWS if row.startswith(f"gossip.{part}"))]
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return [row for rows in pool.map(lambda part: simulate(bench, part), parts) for row in rows]
