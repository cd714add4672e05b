"""The verdict on apps without tasks, with a stub Marathon that has a launch queue."""

from testkit import wait_until
from testkit.cluster import Cluster, app
from testkit.web import Handler, Server

ADDRESS = ("10.66.0.1", 8081)
# /web depends on /db, which gets no offers.
APPS = [{"id": name, "instances": 1, "tasks": [], "deployments": [{"id": "group"}]} for name in ("/db", "/web")]
RESPONSES = {"/v2/info": {"frameworkId": "stub", "version": "1.11.26", "elected": True, "leader": "10.66.0.1:8081"},
             "/v2/apps": {"apps": APPS}, "/v2/queue": {"queue": [{"app": APPS[0]}]},
             **{f"/v2/apps{one['id']}": {"app": one} for one in APPS}}


class Marathon(Handler):
    def do_GET(self):
        body = RESPONSES.get(self.path.partition("?")[0])
        self.respond(200 if body else 404, body or "")


def test_only_the_queued_app_has_failed_even_after_marathon_stops():
    def records():
        return {row["id"]: row["health"] for row in cluster.get(1, "/v1/apps") if row["id"] != "/other"}

    def states():
        return {name: health["status"]["state"] for name, health in records().items()}

    expected = {"/db": "failed", "/web": "inactive"}
    with Cluster([app("/other", 1)], nodes=1, config='[marathon]\nurls = ["http://10.66.0.1:8081"]\n') as cluster:
        with cluster.entered(1):
            marathon = Server(ADDRESS, Marathon)
        try:
            wait_until(lambda: states() == expected, detail=records, interval=1)
            assert cluster.muster(1, "trace", "/web").returncode == 0
        finally:
            marathon.close()
        age = records()["/db"]["since_seconds"]
        wait_until(lambda: records()["/db"]["since_seconds"] > age + 15, interval=1)  # a poll and a sample
        assert states() == expected
