"""Every node learns of crash loops and failing routes, also with signed records and in a cluster with the last release."""

import contextlib
import json
import subprocess
import time

import pytest

from testkit import require_programs, run, wait_until
from testkit.cluster import NODE_CONFIG, Cluster, app
from testkit.programs import MUSTER
from testkit.skips import require_release

require_programs("haproxy")

EDGE, WORKER, PUBLISHER = 1, 2, 3
FAILING = {"/orders": "crash_loop", "/api": "route_errors"}

# Only the publisher observes Mesos, and only it has a signing key.
LAUNCHER = """#!/bin/sh
read -r node </proc/sys/kernel/hostname
sed -f {directory}/$node.sed {config} >{config}.edited
exec {directory}/$node agent --config {config}.edited
"""


class MixedCluster(Cluster):
    """`programs` has the nodes that start with another daemon than the tested one."""

    def __init__(self, directory, is_signed, programs):
        self.files = directory
        secret = run(MUSTER, "keys", "new", check=True).stdout
        public = run(MUSTER, "keys", "public", input=secret, check=True).stdout.strip()
        (directory / "signing.key").touch(0o600)
        (directory / "signing.key").write_text(secret)
        for node in (EDGE, WORKER, PUBLISHER):
            edits = [f'/^.gossip]/a publishers = ["{public}"]'] if is_signed else []
            if node != PUBLISHER:
                edits.append('/^.mesos]/a observer = "no"')
            elif is_signed:
                edits.append(f'/^.gossip]/a signing_key_file = "{directory}/signing.key"')
            (directory / f"node{node}.sed").write_text("\n".join(edits) + "\n")
            (directory / f"node{node}").symlink_to(programs.get(node, MUSTER))
        (directory / "muster").write_text(LAUNCHER.format(directory=directory, config=NODE_CONFIG))
        (directory / "muster").chmod(0o755)
        api = app("/api", 1, cmd=f"exec muster-dev serve --http $PORT0 --health-file {directory}/repaired",
                  labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "api.example.org"})
        super().__init__([api], options=["--edge"], daemon=directory / "muster")

    def marathon(self, *arguments, path=""):
        self.run(WORKER, "curl", "-sf", *arguments, f"http://10.66.0.250:8080/v2/apps{path}", check=True)

    @contextlib.contextmanager
    def crash_loop(self):
        self.marathon("-d", json.dumps(app("/orders", 1, cmd="false", backoffSeconds=2, backoffFactor=1)))
        yield
        self.marathon("-X", "DELETE", path="/orders")

    def client(self):
        """Its requests to /api fail until the file `repaired` exists."""
        return self.background(WORKER, "curl", "-s", "--rate", "5/s", "-H", "Host: api.example.org", "http://10.66.0.1/health#[1-9999]",
                               stdout=subprocess.DEVNULL)

    def wait_for_failing(self, expected, nodes=(EDGE, WORKER, PUBLISHER)):
        def failing():
            return [{row["id"]: row["health"]["status"]["reason"] for row in self.get(node, "/v1/status")["apps"]["failing"]} for node in nodes]

        wait_until(lambda: failing() == [expected] * len(nodes), f"nodes {nodes} report {expected}", detail=failing, interval=0.5)

    def has_only_heartbeats(self):
        """Returns true if no node receives a packet that is large enough for a fact, for longer than the interval between two samples."""
        for node in self.nodes:
            self.run(node, "nft", "table ip watch; delete table ip watch; table ip watch { chain input { type filter hook input priority 0; "
                     "th dport 61420 meta length > 200 counter; }; }", check=True)
        time.sleep(7)
        return all("packets 0 " in self.output(node, "nft", "list table ip watch") for node in self.nodes)

    def assert_no_record_was_rejected(self):
        for node in self.nodes:
            assert "skipped" not in self.log(node) and "muster_cluster_problems_total{" not in self.scrape(node)
            assert self.metric(node, 'muster_gossip_events_total{kind="write_refused"}') == 0
            wait_until(lambda: self.lacks_problem(node, "gossip") and self.lacks_problem(node, "state_old"))


@pytest.fixture(params=[False, True], ids=["plain", "signed"])
def is_signed(request):
    return request.param


def test_facts_reach_all_nodes_without_polling(directory, is_signed):
    with MixedCluster(directory, is_signed, {}) as cluster:
        def records():
            return cluster.metric(WORKER, "muster_gossip_records")

        cluster.wait_for_backends(1, "api")
        wait_until(cluster.has_only_heartbeats, "the cluster is idle")
        before = records()
        with cluster.client():
            cluster.wait_for_failing({"/api": "route_errors"})
            wait_until(lambda: records() > before, "the fact is a record")
            with cluster.crash_loop():
                cluster.restart_daemons(WORKER)
                cluster.wait_for_failing(FAILING)
                (directory / "repaired").touch()
                cluster.wait_for_failing({"/orders": "crash_loop"})
        wait_until(cluster.has_only_heartbeats, "the unchanged facts cause no traffic")
        cluster.assert_no_record_was_rejected()


@pytest.mark.parametrize("old_node", [PUBLISHER, EDGE], ids=["old_publisher", "old_edge"])
def test_release_exchanges_facts_with_this_one(directory, is_signed, old_node):
    old = require_release() / "muster"
    with MixedCluster(directory, is_signed, {old_node: old}) as cluster, cluster.client(), cluster.crash_loop():
        cluster.wait_for_failing(FAILING)
        (directory / "repaired").touch()
        cluster.wait_for_failing({"/orders": "crash_loop"})
        cluster.assert_no_record_was_rejected()
