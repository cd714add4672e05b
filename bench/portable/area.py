"""Compares the static and dynamic builds of the same source: size, startup CPU, and CPU per DNS query.

Both daemons run at the same time and receive short, alternating bursts of queries, so background load affects them equally.
"""
import pathlib
import resource
import statistics
import subprocess
import tempfile
from typing import Any

import verdict
from one_daemon import Namespace, process_cpu_seconds
from testkit import wait_until
from testkit.mesos_stream import StreamingMaster
from testkit.web import fetch

ROWS = ["portable.size", "portable.start", "portable.dns"]
Row: Any = None  # set by bench/run
SERVER_CPU, LOAD_CPU = 0, 1
BURSTS = 6  # bursts per round


def stripped_megabytes(program: pathlib.Path, directory: str) -> float:
    out = pathlib.Path(directory, "stripped")
    subprocess.run(["strip", "-o", out, program], check=True)
    return out.stat().st_size / 1e6


def start_milliseconds(program: pathlib.Path) -> float:
    """Returns the mean CPU time of 50 starts."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    for _ in range(50):
        subprocess.run([program, "--version"], check=True, capture_output=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) / 50 * 1000


class Server:
    """A daemon that serves only DNS, on the given port."""

    def __init__(self, program: pathlib.Path, port: int, config: pathlib.Path) -> None:
        self.at, self.http = f"127.0.0.1:{port}", f"127.0.0.1:{port + 1000}"
        off = ["gossip.enabled=false", "lb.enabled=false", 'control.socket=""', 'state.directory=""']
        settings = [f"dns.listen={self.at}", f"metrics.listen={self.http}", *off]
        self.process = subprocess.Popen(["taskset", "-c", str(SERVER_CPU), program, "agent", "--config", config, *(word for setting in settings for word in ("--set", setting))],
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.costs: list[float] = []

    def wait(self) -> None:
        wait_until(lambda: fetch(f"http://{self.http}/readyz") is not None, f"{self.at} is ready")

    def cpu_seconds(self) -> float:
        return process_cpu_seconds(self.process.pid)

    def measure(self, load: pathlib.Path, queries: pathlib.Path, seconds: float) -> None:
        before = self.cpu_seconds()
        output = subprocess.run(["taskset", "-c", str(LOAD_CPU), load, "udp", self.at, queries, str(seconds)], check=True, capture_output=True, text=True).stdout.split()
        self.costs.append((self.cpu_seconds() - before) / int(output[1]) * 1e6)

    def end(self) -> None:
        self.process.terminate()
        self.process.wait()


def run(bench: Any) -> list[Any]:
    bench.build("muster", "dns_bench_load")
    dynamic, static = bench.build_dir / "muster", bench.build_dir.parent / "portable/muster"
    if not static.exists():
        bench.skip(ROWS, "the static binary is not built; run deploy/portable")
        return []
    with tempfile.TemporaryDirectory(prefix="muster-portable.") as directory, Namespace():
        size = stripped_megabytes(static, directory)
        starts = {program: start_milliseconds(program) for program in (dynamic, static)}
        queries, config = pathlib.Path(directory, "queries"), pathlib.Path(directory, "muster.toml")
        queries.write_text("".join(f"app{i}.marathon.mesos A\n" for i in range(500)))
        config.write_text('[node]\naddress = "10.77.0.1"\n[mesos]\nmasters = ["http://127.0.0.1:5050"]\n[dns]\nupstreams = []\n')
        master = StreamingMaster(("127.0.0.1", 5050), 1_000, 500)
        servers = [Server(dynamic, 5301, config), Server(static, 5302, config)]
        try:
            for server in servers:
                server.wait()
            for turn in range(bench.rounds * BURSTS):
                for server in servers if turn % 2 else reversed(servers):
                    server.measure(bench.build_dir / "tests/dns_bench_load", queries, bench.seconds / 4)
        finally:
            for server in servers:
                server.end()
            master.close()
    dynamic_cost, static_cost = (statistics.median(server.costs) for server in servers)
    ratios = verdict.ratios(servers[1].costs, servers[0].costs)
    bench.note(f"lowest CPU per query in {len(servers[0].costs)} runs: dynamic {min(servers[0].costs):.2f}, static {min(servers[1].costs):.2f} µs")
    return [
        Row("portable.size", "size of the stripped static binary", f"{size:.1f} MB", "-", size),
        Row("portable.start", "startup CPU (--version), static versus dynamic", f"{starts[static]:.1f} ms", f"{starts[dynamic]:.1f} ms", starts[static] / starts[dynamic],
            baseline="Dynamic"),
        Row("portable.dns", "CPU per DNS query, static versus dynamic", f"{static_cost:.2f} µs", f"{dynamic_cost:.2f} µs", statistics.median(ratios),
            baseline="Dynamic", samples=ratios),
    ]
