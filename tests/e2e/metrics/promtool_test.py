"""promtool accepts the daemon's metrics and the dashboard's queries."""

import json
import re

import pytest

from testkit import SOURCE, require_programs, run
from testkit.cluster import Cluster


@pytest.fixture(autouse=True)
def promtool():
    require_programs("promtool")


def test_metrics_follow_the_prometheus_conventions():
    with Cluster(json.loads((SOURCE / "examples" / name).read_text()) for name in ("web.json", "echo-udp.json")) as cluster:
        cluster.wait_for_backends(3)
        metrics = cluster.scrape(1)
    assert "muster_lb_vips" in metrics
    assert run("promtool", "check", "metrics", input=metrics, check=True).stderr == ""


def test_every_dashboard_query_can_be_parsed(directory):
    dashboard = json.loads((SOURCE / "deploy/grafana-dashboard.json").read_text())
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel.get("targets", [])]
    assert queries
    rules = [{"record": f"panel:query{number}", "expr": re.sub(r"\$__\w+", "5m", query).replace("$job", "muster").replace("$instance", ".*")}
             for number, query in enumerate(queries)]
    (directory / "rules.yml").write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
    run("promtool", "check", "rules", directory / "rules.yml", check=True)
