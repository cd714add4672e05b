"""least_connections and canaries, from the labels to client traffic and the commands."""

import collections
import contextlib
import json
import select
import socket

import pytest

from testkit import MUSTER, mesos, require_programs, run, sh
from testkit.single_node import NODE, single_node

require_programs("nft")

VIP = ("11.0.0.1", 80)
MAIN, OTHER, THIRD = 31000, 31001, 31002


def task(task_id, port, protocol="tcp", **labels):
    return mesos.task(task_id, [mesos.port(port, protocol=protocol, labels={"labels": mesos.labels({"VIP_0": "11.0.0.1:80", **labels})})])


def master(*tasks):
    return mesos.StubMaster(mesos.state([mesos.agent(NODE)], tasks, hostname=NODE))


class Site:
    """One daemon, and a listener for each task."""

    def __init__(self, node, stack):
        self.node, self.stack, self.held = node, stack, []
        self.listeners = [stack.enter_context(socket.create_server((NODE, port))) for port in (MAIN, OTHER, THIRD)]

    def start(self, config=""):
        self.node.start('lb.driver = "nft"\n' + config)
        self.node.wait_until(lambda: self.backends() and not any(row["pending"] for row in self.backends()) and sh("ip route show proto 109"))

    def backends(self):
        return [row for vip in self.node.get("/v1/vips") if vip["protocol"] == "tcp" for row in vip["backend"]]

    def accept(self, client):
        """Skips the connections of the daemon's probes."""
        while True:
            server, peer = select.select(self.listeners, [], [], 60)[0][0].accept()
            if peer == client.getsockname():
                return server
            server.close()

    def connect(self, count, hanging=None):
        """Returns the number of connections that each port received. Those to the port `hanging` stay open."""
        counts = collections.Counter()
        for _ in range(count):
            client = socket.create_connection(VIP, timeout=60)
            server = self.accept(client)
            port = server.getsockname()[1]
            counts[port] += 1
            if port == hanging:
                self.held.append((self.stack.enter_context(client), self.stack.enter_context(server)))
            else:
                client.close()
                server.close()
        return counts

    def hang_main_until_avoided(self):
        self.connect(60, hanging=MAIN)
        self.node.wait_until(lambda: self.connect(5, hanging=MAIN) and self.backends()[0]["share"] < 0.05, "the hanging task loses its share")


@pytest.fixture
def site(directory):
    with single_node(directory) as node, contextlib.ExitStack() as stack:
        yield Site(node, stack)


def test_default_algorithm_avoids_a_hanging_task_quietly_and_after_a_crash(site):
    with master(task("web.1", MAIN), task("web.2", OTHER), task("echo.1", THIRD, "udp")):
        site.start('lb.algorithm = "least_connections"\n')
        changes, logged = site.node.get("/v1/changes"), site.node.log().count("lb: ")
        site.hang_main_until_avoided()
        assert site.backends()[0]["open_connections"] > 10
        assert len(site.node.get("/v1/changes")) == len(changes) and site.node.log().count("lb: ") == logged
        shown = run(MUSTER, "vip", "11.0.0.1:80/tcp", check=True).stdout
        assert "least_connections" in shown and "SHARE" in shown and "OPEN" in shown
        udp, = json.loads(run(MUSTER, "vip", "11.0.0.1:80/udp", "--json").stdout)
        assert udp["policy"] == "random" and udp["policy_note"]
        site.hang_main_until_avoided()
        site.node.kill()
        assert 0 < site.connect(1500)[MAIN] < 300


def test_static_vip_takes_the_policy_and_a_label_overrides_the_default(site):
    with master(task("web.1", MAIN, VIP_0_POLICY="random")):
        site.start('lb.algorithm = "least_connections"\n')
        assert "open_connections" not in sh("nft list ruleset")
        site.node.stop()
        site.start('[[vip]]\nname = "db:5432"\nbackends = ["10.2.0.11:80"]\npolicy = "least_connections"\n')
        site.node.wait_until(lambda: ". 5432" in sh("nft list set ip muster counted_vips", check=False))


@pytest.mark.parametrize("has_saved_state", [True, False])
def test_canary_keeps_its_share_after_a_restart_without_mesos(site, has_saved_state):
    with master(task("web.1", MAIN, VIP_0_POLICY="round_robin"), task("next.1", OTHER, VIP_0_CANARY_PERCENT="10"),
                task("next.2", THIRD, VIP_0_CANARY_PERCENT="10")):
        site.start()
        assert [row["share"] for row in site.backends()] == pytest.approx([0.9, 0.05, 0.05])
        assert site.node.get("/v1/vips")[0]["policy"] == "random"
        site.node.stop()
    sh("nft flush ruleset" if has_saved_state else f"rm -r {site.node.state_directory}/*")
    site.node.start('lb.driver = "nft"\n')
    site.node.wait_until(lambda: site.node.metric("muster_lb_vips"))
    assert 415 < site.connect(500)[MAIN] < 485


def test_canary_stays_a_standby_until_its_last_old_task_has_stopped(site):
    instance = "next.instance-42b1b490-0777-11f2-826c-5b84132b974%d._app.1"
    with master(task("web.1", MAIN), task(instance % 1, OTHER, VIP_0_CANARY_PERCENT="0"), task(instance % 2, THIRD, VIP_0_CANARY_PERCENT="100")):
        site.start()
        assert site.connect(50) == {MAIN: 50}
        assert run(MUSTER, "vip", "11.0.0.1:80").stdout.count("a canary label") == 2


@pytest.mark.parametrize("label", [{"VIP_0_CANARY_PERCENT": "ten"}, {"VIP_0_CANARY": "5"}], ids=["value", "key"])
def test_invalid_canary_is_reported_and_serves_only_without_the_main_app(site, label):
    with master(task("web.1", MAIN), task("next.1", OTHER, **label)):
        site.start()
        assert site.connect(50) == {MAIN: 50}
        assert "VIP_0_CANARY_PERCENT" in run(MUSTER, "trace", "/next").stdout
        site.listeners.pop(0).close()
        assert site.connect(10) == {OTHER: 10}
