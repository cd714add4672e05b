"""Measures the daemon's start with 10,000 apps: with a host each, and with a path each on one host."""
import contextlib
import pathlib
import subprocess
import tempfile
import time
import urllib.request
from typing import Any

from edge.haproxy import Proxy, memory_megabytes
from edge.mock_cluster import EdgeCluster, edge_task, host_of
from one_daemon import Daemon, Namespace

ROWS = ["edge.start-hosts", "edge.start-paths", "edge.healthz-hosts", "edge.healthz-paths"]
APPS = 10_000
HTTP = 8080
TIMEOUT_SECONDS = 180


def app_task(app: int, one_host: bool) -> dict[str, Any]:
    task = edge_task(app, app)
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host_of(0 if one_host else app)}
    if one_host:
        labels["HAPROXY_0_PATH"] = f"/app{app}/"
    task["labels"] = {"labels": [{"key": key, "value": text} for key, text in labels.items()]}
    return task


def serves_first_app() -> bool:
    request = urllib.request.Request(f"http://127.0.0.1:{HTTP}/app0/", headers={"Host": host_of(0)})
    with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=5) as response:
        return bool(response.read() == b"0")
    return False


def slowest_health_check(daemon: Daemon, until: pathlib.Path | float) -> float:
    """Polls /healthz until a file exists or a time has passed. Returns the longest wait in seconds."""
    slowest = 0.0
    while not (until.exists() if isinstance(until, pathlib.Path) else time.monotonic() > until):
        if time.monotonic() - daemon.begun > TIMEOUT_SECONDS:
            raise RuntimeError("the daemon did not write HAProxy's configuration")
        start = time.monotonic()
        daemon.get("/healthz", TIMEOUT_SECONDS)
        slowest = max(slowest, time.monotonic() - start)
        time.sleep(0.02)
    return slowest


def measure_start(bench: Any, directory: pathlib.Path) -> tuple[float, float]:
    """Returns the daemon's CPU time and its slowest health check, until it has adopted the started HAProxy."""
    files = directory / "edge"
    daemon = Daemon(bench.build_dir / "muster", directory,
                    f'[edge]\ngroups = ["external"]\nhttp_port = {HTTP}\ndirectory = "{files}"\nsockets = "{directory}"\n')
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(daemon.end)
        daemon.until("/healthz")
        slowest = slowest_health_check(daemon, files / "haproxy.cfg")
        proxy = Proxy(directory, ["-f", str(files / "haproxy.cfg"), "-f", str(files / "backends")])
        cleanup.callback(proxy.close)
        slowest = max(slowest, slowest_health_check(daemon, time.monotonic() + bench.size(5, 2)))
        if not serves_first_app():
            raise RuntimeError("HAProxy does not serve the apps")
        bench.note(f"HAProxy: {proxy.total_cpu_seconds():.1f} s of CPU, {memory_megabytes(proxy.worker() or 0):.0f} MB")
        cpu = daemon.cpu_seconds()
    return cpu, slowest


def run(bench: Any, row: Any) -> list[Any]:
    rows = []
    for layout, description in {"hosts": "a host each", "paths": "paths on one host"}.items():
        if not any(bench.only in name for name in ROWS if name.endswith(layout)):
            continue
        with tempfile.TemporaryDirectory(prefix="muster-edge.") as name, Namespace():
            subprocess.run(["ip", "route", "add", "local", "10.77.0.0/16", "dev", "lo"], check=True)
            tasks = [app_task(app, layout == "paths") for app in range(bench.size(APPS, 100))]
            with contextlib.closing(EdgeCluster(("127.0.0.1", 5050), 1, 1, tasks)):
                cpu, wait = measure_start(bench, pathlib.Path(name))
        rows += [row(f"edge.start-{layout}", f"daemon CPU for a start with {APPS:,} apps, {description}", f"{cpu:.2f} s", "-", cpu),
                 row(f"edge.healthz-{layout}", "slowest /healthz during that start", f"{wait * 1000:.0f} ms", "-", wait * 1000)]
    return rows
