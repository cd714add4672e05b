"""One daemon with two stub Marathons: each has its own reachability."""

from testkit import mesos
from testkit.daemon import Daemon
from testkit.web import Handler, Server

CONFIG = """
mesos.masters = "http://127.0.0.1:5050"
mesos.mode = "poll"
marathon.urls = {urls}
control.socket = ""
lb.enabled = false
"""


class MarathonHandler(Handler):
    def do_GET(self):
        path = self.path.split("?")[0]
        if not self.server.has_leader:
            self.respond(503, {})
        elif path == "/v2/info":
            self.respond(200, {"frameworkId": self.server.framework, "version": "1.11.26"})
        elif path == "/v2/apps":
            self.respond(200, {"apps": [{"id": "/web"}]})
        else:
            self.respond(405, {})


class Marathon(Server):
    def __init__(self, port, framework):
        self.framework, self.has_leader = framework, True
        super().__init__(("127.0.0.1", port), MarathonHandler)


def test_outage_of_one_marathon_shows_in_its_own_series(module_namespaces, directory):
    def reachability():
        return [daemon.metric(f'muster_marathon_reachable{{framework_id="{name}"}}') for name in ("main", "team")]

    with Marathon(8080, "main"), Marathon(8081, "team") as team, mesos.StubMaster(lambda: mesos.state([])), Daemon(directory) as daemon:
        daemon.start(CONFIG.format(urls=["http://127.0.0.1:8080", "http://127.0.0.1:8081"]) + f'state.directory = "{daemon.state_directory}"')
        daemon.wait_until(lambda: reachability() == [1, 1], "both Marathons are reachable")
        team.has_leader = False
        daemon.wait_until(lambda: reachability() == [1, 0], "one Marathon is unreachable")
        team.has_leader = True
        daemon.wait_until(lambda: reachability() == [1, 1], "it is reachable again")

        team.framework = "reinstalled"
        team.has_leader = False
        daemon.wait_until(lambda: reachability() == [1, 0], "the old Marathon has stopped")
        team.has_leader = True
        daemon.wait_until(lambda: reachability() == [1, None], "the framework that no URL serves is forgotten")
