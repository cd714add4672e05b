"""A real Prometheus that evaluates deploy/alerts.yml on a muster-dev cluster."""

import contextlib
import json
import re
import subprocess
import urllib.parse
from collections.abc import Iterator

from .cluster import Cluster, Json
from .programs import SOURCE, find_program
from .waiting import wait_until
from .web import request

METRICS_CONFIG = '[metrics]\nlisten = "0.0.0.0:61421"\n'
ADDRESS = "127.0.0.1:9190"  # on node 1; the default port is the ingress's health port
JOB = "some name"


def shortened_rules(speedup: int) -> str:
    """Returns the rules with every range, offset and wait divided by `speedup`."""
    seconds = {"m": 60, "h": 3600, "d": 86400}
    return re.sub(r"(\[|for: |offset )(\d+)([mhd])", lambda found: f"{found[1]}{max(1, int(found[2]) * seconds[found[3]] // speedup)}s",
                  (SOURCE / "deploy/alerts.yml").read_text())


def query(cluster: Cluster, expression: str) -> Json:
    """Raises if Prometheus does not respond, which must not count as "no alerts"."""
    with cluster.entered(1):
        status, text = request(f"http://{ADDRESS}/api/v1/query?{urllib.parse.urlencode({'query': expression})}", timeout=20)
    assert status, f"Prometheus does not respond: {text}"
    return dict(json.loads(text))


def query_rows(cluster: Cluster, expression: str) -> list[Json]:
    return list(query(cluster, expression)["data"]["result"])


@contextlib.contextmanager
def prometheus(cluster: Cluster, speedup: int, scrape_seconds: int = 1) -> Iterator[None]:
    """Runs Prometheus on node 1, and waits until it scrapes every node. The cluster needs METRICS_CONFIG."""
    files = cluster.directory
    (files / "alerts.yml").write_text(shortened_rules(speedup))
    (files / "prometheus.yml").write_text(json.dumps({
        "global": {"scrape_interval": f"{scrape_seconds}s", "evaluation_interval": f"{scrape_seconds}s",
                   "scrape_timeout": f"{min(scrape_seconds, 10)}s"},
        "rule_files": [str(files / "alerts.yml")],
        "scrape_configs": [{"job_name": JOB, "static_configs": [{"targets": [f"10.66.0.{node}:61421" for node in cluster.nodes]}]}]}))
    with cluster.background(1, find_program("prometheus"), f"--config.file={files}/prometheus.yml", f"--storage.tsdb.path={files}/data",
                            f"--web.listen-address={ADDRESS}", "--log.level=error", stdin=subprocess.DEVNULL):
        with cluster.entered(1):
            wait_until(lambda: request(f"http://{ADDRESS}/-/ready")[0] == 200, "Prometheus is ready")
        wait_until(lambda: len(query_rows(cluster, "up == 1")) == len(cluster.nodes), "every node is scraped")
        yield
