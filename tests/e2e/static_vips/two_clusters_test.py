"""Two clusters are each other's standby, with the sample of the guide. East is a muster-dev cluster, and west is one daemon."""

import contextlib
import time

import pytest

from testkit import mesos, require_programs, wait_until
from testkit.api import Api
from testkit.cluster import Cluster, app
from testkit.daemon import Daemon
from testkit.namespaces import private_namespaces
from testkit.programs import run
from testkit.second_platform import declare, guide_samples, outside_backends, platform, vip_endpoint, wait_for_share
from testkit.sources import FAILED, Backends, request_once, send_requests, steady_client

require_programs("conntrack")

WEST, WEST_TASK = "10.88.0.1", ("10.88.0.1", 31000)
SETTINGS, _, ENTRY = guide_samples()[1].rpartition("\n\n")
WEB = app(cmd="exec muster-dev serve --http $PORT0 --linger 3")
WEB["portDefinitions"][0]["name"] = "http"


def mirrored(text):
    return text.replace("west", "WEST").replace("east", "west").replace("WEST", "east").replace(WEST, "10.66.0.1")


class Clusters:
    def __init__(self, directory, stack):
        self.east = stack.enter_context(Cluster([WEB], config=SETTINGS))
        self.host = stack.enter_context(platform(self.east))
        self.servers = stack.enter_context(Backends(self.host))
        self.servers.listen({WEST_TASK})
        self.west_task = mesos.task("web.1", [mesos.port(WEST_TASK[1], "/web:80")])
        self.west = stack.enter_context(Daemon(directory))
        self.west.api = Api.direct(enter=self.host.entered)
        (directory / "resolv.conf").write_text(f"nameserver {WEST}\n")
        settings = mirrored(SETTINGS).replace("[dns]", f'[dns]\nlisten = "{WEST}:53"\nupstreams = []')
        with self.host.entered(), private_namespaces("mnt"):
            run("mount", "--bind", directory / "resolv.conf", "/etc/resolv.conf", check=True)
            stack.enter_context(mesos.StubMaster(lambda: mesos.state([mesos.agent(WEST)], [self.west_task])))
            self.west.start(f'node.address = "{WEST}"\nmesos = {{masters = "http://127.0.0.1:5050", mode = "poll", poll_interval = "1s"}}\n'
                            f'state.directory = "{self.west.state_directory}"\nlb.namespace_folders = []\ncontrol.socket = ""\n'
                            f"{settings}\n{mirrored(ENTRY)}")
        declare(self.east, ENTRY)
        wait_until(lambda: all(outside_backends(self.east, node) == {WEST_TASK} for node in self.east.nodes), "east has west's task as a standby")
        wait_until(lambda: len(self.west_backends()) == 4, "west has east's tasks as standbys")
        self.vip = vip_endpoint(self.east)

    def west_backends(self):
        return [backend for vip in self.west.get("/v1/vips") for backend in vip["backend"]]


@pytest.fixture
def clusters(directory):
    with contextlib.ExitStack() as stack:
        yield Clusters(directory, stack)


def test_other_cluster_serves_while_the_app_is_scaled_to_zero(clusters):
    east = clusters.east
    with steady_client(lambda: east.entered(2), clusters.vip) as responses:
        for instances, percent in ((3, 0), (0, 100), (3, 0)):
            east.dev("scale", "/web", instances)
            wait_until(lambda: len(east.get(2, "/v1/tasks?app=/web")) == instances)
            wait_for_share(east, percent)
            with east.entered(2):
                wait_until(lambda: send_requests(30, clusters.vip).percent() == percent, f"west gets {percent} %")
    assert not responses.failures()


def test_mutual_standbys_without_tasks_refuse_and_form_no_loop(clusters):
    east = clusters.east
    east.dev("scale", "/web", 0)
    clusters.west_task = clusters.west_task | {"state": "TASK_KILLED"}
    clusters.servers.listen(set())
    wait_until(lambda: not east.tasks("/web") and {task["reason"] for task in east.get(2, "/v1/tasks")} == {"no_records"}
               and {task["reason"] for task in clusters.west.get("/v1/tasks")} == {"no_records"}, "both have only last resorts")
    # Neither cluster lists the other's backends as its own.
    assert outside_backends(east, 2) == {WEST_TASK} and all(row["ip"].startswith("10.66.0.") for row in clusters.west_backends())
    began = time.monotonic()
    with east.entered(2):
        response = request_once(clusters.vip, timeout=5)
    assert response.startswith(FAILED) and "Refused" in response, (response, time.monotonic() - began)
    for node in east.nodes:  # the connection did not come back from west
        assert "src=" not in east.output(node, "conntrack", "-L", "-p", "tcp", "--orig-src", WEST, "--orig-dst", clusters.vip[0])
    assert "src=" not in clusters.host.run("conntrack", "-L", "--orig-dst", clusters.vip[0]).stdout
