"""Old state does not revive ended tasks, and clusters that share a gossip key do not merge."""

import contextlib
import secrets
import shutil
import signal

import pytest

from testkit import mentions, mesos, wait_until
from testkit.daemon import Daemon
from testkit.namespaces import private_namespaces
from testkit.web import Handler, Server

CONFIG = """
[node]
address = "127.0.0.{node}"
[mesos]
masters = ["http://{master}"]
poll_interval = "1s"
[gossip]
listen = "127.0.0.{node}:61420"
join = {join}
key_file = "{key}"
[metrics]
listen = "127.0.0.{node}:61421"
[control]
socket = ""
[state]
directory = "{state}"
[dns]
enabled = false
[lb]
enabled = false
"""


class Master(Server):
    """A master with one agent, which refuses subscriptions."""

    def __init__(self, port, origin, lists_agents=True):
        self.address, self.agent_id = f"127.0.0.1:{port}", f"{origin}-S0"
        self.tasks = {}  # the host port of each task
        self.completed = []
        self.recovering = False
        master = self

        class MasterHandler(Handler):
            def do_GET(self):
                self.respond(200, master.state())

            def do_POST(self):
                if b"GET_AGENTS" not in self.read_body() or not lists_agents:
                    return self.respond(403)
                info = {"id": {"value": master.agent_id}, "hostname": "10.1.0.1"}
                self.respond(200, {"type": "GET_AGENTS", "get_agents": {"agents": [{"agent_info": info}]}})

        super().__init__(("127.0.0.1", port), MasterHandler)

    def state(self):
        running = self.tasks
        tasks = [mesos.task(name, [mesos.port(port, f"/{name.partition('.')[0]}:80")], "10.1.0.1", slave_id=self.agent_id)
                 for name, port in running.items()]
        completed = [mesos.task(name, state="TASK_KILLED", slave_id=self.agent_id) for name in self.completed if name not in running]
        state = mesos.state([mesos.agent("10.1.0.1", id=self.agent_id)], tasks, self.address, completed_tasks=completed)
        return state | {"recovered_slaves": [mesos.agent("10.1.0.2", 9)] if self.recovering else []}


class Nodes:
    """Daemons at 127.0.0.N that share one gossip key."""

    def __init__(self, directory, stack):
        self.directory, self.stack, self.daemons = directory, stack, {}
        self.key = directory / "gossip.key"
        self.key.write_text(secrets.token_hex(32))
        self.key.chmod(0o600)

    def master(self, *arguments, **options):
        return self.stack.enter_context(contextlib.closing(Master(*arguments, **options)))

    def start(self, node, master, join):
        if node not in self.daemons:
            self.daemons[node] = self.stack.enter_context(Daemon(self.directory / str(node), api=f"http://127.0.0.{node}:61421"))
        daemon = self.daemons[node]
        daemon.start(CONFIG.format(node=node, master=master.address, join=[f"127.0.0.{peer}:61420" for peer in join], key=self.key,
                                   state=daemon.state_directory))

    def stop(self, node):
        self.daemons[node].stop()

    def tasks(self, node):
        return {task["id"] for task in self.daemons[node].get("/v1/tasks")}

    def status(self, node):
        return self.daemons[node].get("/v1/status")

    def publishes(self, node):
        return self.status(node).get("gossip", {}).get("role") == "publisher"

    def wait_for_tasks(self, master, *nodes):
        wait_until(lambda: all(self.tasks(node) == set(master.tasks) for node in nodes), f"nodes {nodes} have the master's tasks",
                   detail=lambda: {node: self.tasks(node) for node in nodes})

    @contextlib.contextmanager
    def frozen(self, *nodes):
        for node in nodes:
            self.daemons[node].process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for node in nodes:
                self.daemons[node].process.send_signal(signal.SIGCONT)


@pytest.fixture
def nodes(tmp_path):
    with private_namespaces("net"), contextlib.ExitStack() as stack:
        yield Nodes(tmp_path, stack)


@pytest.mark.parametrize("recovering", [False, True], ids=["recovered_master", "recovering_master"])
def test_node_with_old_state_revives_no_task(nodes, recovering):
    everyone, others, away = (11, 12, 13), (11, 12), 13
    master = nodes.master(5050, "production")
    master.tasks = {f"web.{number}": 31000 + number for number in range(13)}
    for node in everyone:
        nodes.start(node, master, everyone)
    nodes.wait_for_tasks(master, *everyone)
    nodes.stop(away)
    master.completed = [f"web.{number}" for number in range(1, 13)]
    master.tasks = {"web.0": 31000}
    nodes.wait_for_tasks(master, *others)
    master.completed = []  # as after a failover
    master.tasks |= {f"api.{number}": 31000 + number for number in range(1, 3)}
    nodes.wait_for_tasks(master, *others)
    master.recovering = recovering

    with nodes.frozen(*others):
        nodes.start(away, master, everyone)
        wait_until(lambda: nodes.publishes(away) and "api.1" in nodes.tasks(away), "the returning node publishes on its own")
        wait_until(lambda: not nodes.tasks(away) & {"web.1", "web.2"}, "it drops the tasks whose ports are reused")

    def has_merged():
        for node in others:
            assert nodes.tasks(node) == set(master.tasks), f"node {node} has revived or lost tasks"
        return nodes.tasks(away) == set(master.tasks) and sum(map(nodes.publishes, everyone)) == 1

    wait_until(has_merged, "the nodes have one publisher and the master's tasks")


@pytest.mark.parametrize("keeps_state, lists_agents", [(False, True), (True, True), (True, False)],
                         ids=["without_state", "with_state", "agent_list_denied"])
def test_node_that_moves_to_another_cluster_does_not_merge_them(nodes, keeps_state, lists_agents):
    production, staging = nodes.master(5050, "production", lists_agents), nodes.master(5051, "staging", lists_agents)
    production.tasks, staging.tasks = {"web.production": 31000}, {"web.staging": 32000}
    moved = 13
    for node in (11, 12, moved):
        nodes.start(node, production, (11, 12, moved))
    nodes.start(21, staging, (21,))
    nodes.wait_for_tasks(production, 11, 12, moved)
    nodes.wait_for_tasks(staging, 21)
    if keeps_state:
        wait_until((nodes.daemons[moved].state_directory / "state").exists, "the state is saved")

    nodes.daemons[moved].kill()
    if not keeps_state:
        shutil.rmtree(nodes.daemons[moved].state_directory)
        nodes.daemons[moved].state_directory.mkdir()
    nodes.start(moved, staging, (21,))

    def reports_conflict():
        for node, master in ((11, production), (12, production), (21, staging)):
            assert nodes.tasks(node) == set(master.tasks), f"node {node} has the tasks of the other cluster"
        texts = [problem["text"] for problem in nodes.status(moved).get("problems", []) if problem["kind"] == "cluster_conflict"]
        return texts and mentions(texts[0], production.address, staging.address) and nodes.tasks(moved) == set(staging.tasks)

    wait_until(reports_conflict, "the moved node serves staging, and reports that production contacts it")
    assert nodes.daemons[moved].metric('muster_problem{kind="cluster_conflict"}') == 1
