"""`muster-dev --edge` as the README shows it, and the lifetime of a Marathon app's route."""

import json

from testkit import SOURCE, require_programs, wait_until
from testkit.cluster import Cluster

require_programs("haproxy")


def test_route_lasts_until_marathon_deletes_the_app():
    site = json.loads((SOURCE / "examples/ingress.json").read_text())
    api = site | {"id": "/api", "instances": 1, "labels": site["labels"] | {"HAPROXY_0_PATH": "/api"}}
    with Cluster([site, api], nodes=1, options=["--edge", "--marathon"]) as cluster:
        def get(path):
            return cluster.output(1, "curl", "-s", "-H", "Host: www.example.org", f"http://10.66.0.1{path}")

        wait_until(lambda: "task site." in get("/") and "task api." in get("/api"), "both apps are served")
        cluster.dev("scale", "/api", 0)
        wait_until(lambda: any(app["standby"] and not app["instances"] for app in cluster.get(1, "/v1/edge")["apps"]), "the app is suspended")
        assert "503" in get("/api")
        cluster.dev("remove", "/api")
        wait_until(lambda: "task site." in get("/api"), "the other app has the path")
