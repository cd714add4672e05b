"""A cluster of this build and the last release converges, and neither version rejects a message of the other."""

import contextlib
import secrets

import pytest

from testkit import mesos, wait_until
from testkit.loopback import Nodes
from testkit.namespaces import ip
from testkit.programs import MUSTER
from testkit.skips import require_release

PUBLISHER, FOLLOWER, JOINER = 11, 12, 13
LARGE_SHARD_TASKS = 100  # too many for a datagram, so a node must download the shard
SENT_DATAGRAMS = 'muster_gossip_datagrams_total{direction="sent"}'
SYNC_BYTES = "muster_gossip_sync_bytes_total"
REJECTIONS = [
    *(f'muster_gossip_events_total{{kind="{kind}"}}' for kind in ("malformed", "unknown_kind", "invalid_delta", "write_refused")),
    *(f'muster_gossip_datagrams_dropped_total{{kind="{kind}"}}' for kind in ("malformed", "wrong_version", "wrong_cluster", "wrong_key")),
]

pytestmark = pytest.mark.parametrize("publisher", ["old_publisher", "new_publisher"])


@pytest.fixture
def programs(publisher):
    """Returns each node's binary. The follower's version differs from that of the other two nodes."""
    old = require_release() / "muster"
    first, second = (old, MUSTER) if publisher == "old_publisher" else (MUSTER, old)
    return {PUBLISHER: first, FOLLOWER: second, JOINER: first}


@pytest.fixture
def nodes(programs, namespaces, directory):
    with contextlib.ExitStack() as stack:
        yield Nodes(directory, stack)


@pytest.fixture
def master(nodes):
    return nodes.master(5050, "production")


@pytest.fixture
def start(nodes, master, programs):
    """Returns a function that starts a node. Only PUBLISHER has masters, so the other nodes depend on gossip."""
    def start_node(node, seed=PUBLISHER, mesos_options=""):
        # Without seeds, the publisher does not wait for other candidates.
        own_master, seeds = (master, ()) if node == PUBLISHER else (None, (seed,))
        nodes.start(node, own_master, seeds, program=programs[node], mesos_options=mesos_options)

    return start_node


class LocalAgent(mesos.StubMaster):
    """One of the master's two Mesos agents. It reports `tasks`, which the master does not list."""

    def __init__(self, master, number):
        self.id, self.host = master.agent_ids[number], f"10.1.0.{number + 1}"
        self.tasks = {}  # the host port of each task
        self.completed = []
        self.mesos_options = f'source = "agent"\nagent = "http://{self.host}:5051"'
        ip(f"address add {self.host}/32 dev lo")
        super().__init__(self.document, (self.host, 5051))

    def document(self):
        running = [mesos.task(name, [mesos.port(port, "/web:80")], self.host, slave_id=self.id) for name, port in self.tasks.items()]
        completed = [mesos.task(name, state="TASK_KILLED", slave_id=self.id) for name in self.completed]
        executor = {"id": "web", "tasks": running, "completed_tasks": completed}
        return {"id": self.id, "pid": f"slave(1)@{self.host}:5051", "hostname": self.host, "version": "1.11.0", "start_time": 1.0,
                "frameworks": [{"id": mesos.FRAMEWORK_ID, "name": "marathon", "checkpoint": True, "executors": [executor]}]}


def many_tasks(app, first_port):
    return {f"{app}.{secrets.token_hex(16)}": first_port + number for number in range(LARGE_SHARD_TASKS)}


def assert_no_rejections(nodes):
    # A daemon updates its gossip metrics once a second. A change shows that they include all earlier messages.
    sent = {node: daemon.metric(SENT_DATAGRAMS) for node, daemon in nodes.daemons.items()}
    for node, daemon in nodes.daemons.items():
        daemon.wait_until(lambda: daemon.metric(SENT_DATAGRAMS) != sent[node], f"node {node} has updated its metrics")
        assert {series: daemon.metric(series) for series in REJECTIONS} == dict.fromkeys(REJECTIONS, 0), f"node {node} has rejected a message"
        assert "old_release" not in [problem["kind"] for problem in daemon.get("/v1/status")["problems"]]
    assert [node for node in nodes.daemons if nodes.publishes(node)] == [PUBLISHER]


def test_small_updates_reach_all_nodes(nodes, master, start):
    master.tasks = {"web.0": 31000, "web.1": 31001}
    start(PUBLISHER)
    start(FOLLOWER)
    start(JOINER, seed=FOLLOWER)  # the other version relays the publisher's member record
    nodes.wait_for_tasks(master, *nodes.daemons)

    master.tasks, master.completed = {"web.0": 31000, "web.2": 31002, "db.b": 31000}, ["web.1"]
    nodes.wait_for_tasks(master, *nodes.daemons)
    assert_no_rejections(nodes)


def test_late_joiner_downloads_a_large_shard(nodes, master, start):
    master.tasks = many_tasks("web", 31000)
    start(PUBLISHER)
    nodes.wait_for_tasks(master, PUBLISHER)
    start(FOLLOWER)  # its only peer has the other version
    nodes.wait_for_tasks(master, FOLLOWER)

    # The follower now requests one shard instead of all.
    master.tasks = master.tasks | many_tasks("api", 32000)
    nodes.wait_for_tasks(master, PUBLISHER, FOLLOWER)
    assert_no_rejections(nodes)
    assert nodes.daemons[FOLLOWER].metric(SYNC_BYTES) > sum(map(len, master.tasks)), "the follower has not downloaded the tasks"


def test_local_reports_reach_all_nodes(nodes, master, start):
    agents = {node: nodes.stack.enter_context(LocalAgent(master, number)) for number, node in enumerate((PUBLISHER, FOLLOWER))}

    def wait_for_reports():
        expected = {task for agent in agents.values() for task in agent.tasks}
        wait_until(lambda: all(nodes.tasks(node) == expected for node in nodes.daemons), "all nodes have the tasks of both agents",
                   detail=lambda: {node: nodes.tasks(node) ^ expected for node in nodes.daemons})

    for node, agent in agents.items():
        agent.tasks = {f"web.{node}-first": 31000} | many_tasks("web", 32000)
        start(node, mesos_options=agent.mesos_options)
    wait_for_reports()

    for node, agent in agents.items():
        ended = f"web.{node}-first"
        agent.tasks = {task: port for task, port in agent.tasks.items() if task != ended} | {f"web.{node}-second": 31001}
        agent.completed = [ended]
    wait_for_reports()
    assert_no_rejections(nodes)
