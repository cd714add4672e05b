"""A cluster of daemons on loopback addresses, and its stub master. Use them in a private network namespace."""

import contextlib
import json
import secrets
import signal
import tempfile
import threading

from . import mesos
from .daemon import Daemon
from .programs import MUSTER, run
from .waiting import wait_until
from .web import Handler, Server

CONFIG = """
[node]
address = "127.0.0.{node}"
[mesos]
{mesos}
poll_interval = "1s"
[gossip]
listen = "127.0.0.{node}:61420"
join = {join}
key_file = "{key}"
[metrics]
listen = "127.0.0.{node}:61421"
[control]
socket = "{socket}"
[state]
directory = "{state}"
[dns]
enabled = false
[lb]
enabled = false
"""


class Master(Server):
    """A master that refuses subscriptions. A task whose ID ends in `.b` runs on the second of its two agents."""

    def __init__(self, port, name, answers_calls=True):
        self.address, self.id = f"127.0.0.1:{port}", name
        self.agent_ids = [f"{name}-S0", f"{name}-S1"]
        self.tasks = {}  # the host port of each task
        self.completed = []
        self.recovering = False  # the second agent has not reregistered
        self.pause = threading.Lock()  # delays the responses while a test holds it
        master = self

        class MasterHandler(Handler):
            def parse_request(self):
                with master.pause:
                    return super().parse_request()

            def do_GET(self):
                self.respond(200, master.state())

            def do_POST(self):
                call = json.loads(self.read_body())["type"]
                agents = [{"agent_info": {"id": {"value": agent}, "hostname": "10.1.0.1"}} for agent in master.agent_ids]
                info = {"id": master.id, "pid": f"master@{master.address}"}
                bodies = {"GET_AGENTS": {"agents": agents}, "GET_MASTER": {"master_info": info}}
                if call not in bodies or not answers_calls:
                    return self.respond(403)
                self.respond(200, {"type": call, call.lower(): bodies[call]})

        super().__init__(("127.0.0.1", port), MasterHandler)

    def state(self):
        running = self.tasks
        agents = [mesos.agent(f"10.1.0.{number + 1}", id=agent) for number, agent in enumerate(self.agent_ids)]
        registered = agents[:1] if self.recovering else agents
        tasks = [mesos.task(name, [mesos.port(port, f"/{name.partition('.')[0]}:80")], agent["hostname"], slave_id=agent["id"])
                 for name, port in running.items() if (agent := agents[name.endswith(".b")]) in registered]
        completed = [mesos.task(name, state="TASK_KILLED", slave_id=agents[0]["id"]) for name in self.completed if name not in running]
        state = mesos.state(registered, tasks, self.address, completed_tasks=completed)
        return state | {"id": self.id, "recovered_slaves": agents[len(registered):]}

    def fail_over(self):
        self.id += "+"

    def replace_agents(self, tasks):
        self.fail_over()
        self.agent_ids, self.tasks = [f"{self.id}-S0", f"{self.id}-S1"], tasks


class Nodes:
    """Daemons at 127.0.0.N that share one gossip key."""

    def __init__(self, directory, stack):
        self.directory, self.stack, self.daemons = directory, stack, {}
        self.sockets = stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp"))  # a socket's path must be short
        self.key = directory / "gossip.key"
        self.key.write_text(secrets.token_hex(32))
        self.key.chmod(0o600)

    def master(self, *arguments, **options):
        return self.stack.enter_context(contextlib.closing(Master(*arguments, **options)))

    def start(self, node, master, join, observer="auto", program=MUSTER, listed_first=(), mesos_options="", extra=""):
        """`master` is None for a node without masters, and follows the addresses `listed_first`. `join` has node numbers or host names.

        `mesos_options` has further lines for the section [mesos], and `extra` has further sections.
        """
        if node not in self.daemons:
            self.daemons[node] = self.stack.enter_context(Daemon(self.directory / str(node), api=f"http://127.0.0.{node}:61421"))
        daemon = self.daemons[node]
        daemon.command[0] = str(program)
        urls = [f"http://{address}" for address in (*listed_first, master.address)] if master else []
        section = f'masters = {urls}\nobserver = "{observer}"' if master else ""
        section += f"\n{mesos_options}"
        seeds = [f"{peer}:61420" if isinstance(peer, str) else f"127.0.0.{peer}:61420" for peer in join]
        daemon.start(CONFIG.format(node=node, mesos=section, join=seeds, key=self.key, state=daemon.state_directory, socket=f"{self.sockets}/{node}") + extra)

    def stop(self, node):
        self.daemons[node].stop()

    def tasks(self, node):
        return {task["id"] for task in self.daemons[node].get("/v1/tasks")}

    def status(self, node):
        return self.daemons[node].get("/v1/status")

    def conflict(self, node):
        return next((problem["text"] for problem in self.status(node)["problems"] if problem["kind"] == "cluster_conflict"), "")

    def drain(self, node, task):
        return run(MUSTER, "drain", "--json", "--socket", f"{self.sockets}/{node}", task)

    def drained(self, node):
        return {task["id"] for task in self.daemons[node].get("/v1/tasks") if task["reason"] == "drained"}

    def wait_for_files(self, node, *names):
        wait_until(lambda: all((self.daemons[node].state_directory / name).exists() for name in names), f"node {node} has saved {names}")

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
