"""A stub Mesos master whose ACLs can hide all frameworks and tasks."""

import json
import queue
import uuid

from .mesos import Json
from .mesos_stream import HEARTBEAT_SECONDS
from .web import Handler, Server

HEARTBEAT = {"type": "HEARTBEAT"}


class AclHandler(Handler):
    protocol_version = "HTTP/1.1"
    server: "AclMaster"

    def do_GET(self) -> None:
        master = self.server
        if self.path == "/redirect":
            self.respond(307, headers={"Location": f"//{master.endpoint}"})
        elif self.path == "/state-summary":
            self.respond(master.summary_status, master.summary() if master.summary_status == 200 else "")
        else:
            self.respond(404)

    def do_POST(self) -> None:
        master = self.server
        call = json.loads(self.read_body())["type"]
        if call == "SUBSCRIBE":
            self.send_stream()
        elif call == "GET_MASTER":
            self.respond(200, {"get_master": {"master_info": {"id": master.id, "pid": f"master@{master.endpoint}"}}})
        else:
            self.respond(200, {"type": call, call.lower(): master.visible_state()[call.lower()]})

    def send_stream(self) -> None:
        self.send_response(200)
        self.send_header("Transfer-Encoding", "chunked")
        self.end_headers()
        self.close_connection = True
        events: queue.SimpleQueue[Json | None] = queue.SimpleQueue()
        events.put(HEARTBEAT)
        self.server.streams.append(events)
        event: Json | None = {"type": "SUBSCRIBED", "subscribed": {"get_state": self.server.visible_state()}}
        while event:
            text = json.dumps(event).encode()
            record = b"%d\n" % len(text) + text
            self.wfile.write(b"%x\r\n" % len(record) + record + b"\r\n")
            try:
                event = events.get(timeout=HEARTBEAT_SECONDS)
            except queue.Empty:
                event = HEARTBEAT


class AclMaster(Server):
    """Streams `state`, the content of a GET_STATE response. As in Mesos, no ACL filters /state-summary's used resources."""

    def __init__(self, state: Json, address: tuple[str, int] = ("127.0.0.1", 5050), view_tasks: bool = True) -> None:
        self.tasks: list[Json] = state["get_tasks"]["tasks"]
        self.frameworks: list[Json] = state["get_frameworks"]["frameworks"]
        self.registered: list[Json] = state["get_agents"]["agents"]
        self.recovered: list[Json] = []  # the agents that have not reregistered
        self.view_tasks, self.view_roles = view_tasks, False
        self.view_frameworks = False  # view_tasks implies it
        self.other_tenants_cpus = 0.0  # used on each agent by frameworks that are never visible
        self.summary_status = 200
        self.is_summary_anonymous = False  # as with only --authenticate_http_readwrite; it then lists no framework
        self.id, self.endpoint = str(uuid.uuid4()), "%s:%d" % address
        self.streams: list[queue.SimpleQueue[Json | None]] = []  # one for each subscription since the last failover
        super().__init__(address, AclHandler)

    def tasks_on(self, agent: Json) -> list[Json]:
        return [task for task in self.tasks if task["agent_id"] == agent["agent_info"]["id"]]

    def tasks_of(self, framework: Json) -> list[Json]:
        return [task for agent in self.registered for task in self.tasks_on(agent) if task["framework_id"] == framework["framework_info"]["id"]]

    def visible_frameworks(self) -> list[Json]:
        return self.frameworks if self.view_tasks or self.view_frameworks else []

    def visible_agent(self, agent: Json) -> Json:
        cpus = {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}
        return {**agent, "allocated_resources": [cpus] if self.view_roles and self.tasks_on(agent) else []}

    def visible_state(self) -> Json:
        return {"get_tasks": {"tasks": [task for agent in self.registered for task in self.tasks_on(agent) if self.view_tasks]},
                "get_executors": {},
                "get_frameworks": {"frameworks": self.visible_frameworks()},
                "get_agents": {"agents": [self.visible_agent(agent) for agent in self.registered],
                               "recovered_agents": [agent["agent_info"] for agent in self.recovered]}}

    def summary(self) -> Json:
        def agent_entry(agent: Json) -> Json:
            tasks = self.tasks_on(agent)
            ids = {task["framework_id"]["value"] for task in tasks} | ({"other-tenant"} if self.other_tenants_cpus else set())
            return {"used_resources": {"cpus": 0.1 * len(tasks) + self.other_tenants_cpus, "mem": 0.0}, "framework_ids": sorted(ids)}

        frameworks = [] if self.is_summary_anonymous else self.visible_frameworks()
        return {"slaves": [agent_entry(agent) for agent in self.registered],
                "frameworks": [{"id": framework["framework_info"]["id"]["value"],
                                "used_resources": {"cpus": 0.1 * len(self.tasks_of(framework)), "mem": 0.0}} for framework in frameworks]}

    def publish(self, event: Json | None) -> None:
        """None closes the streams."""
        for events in self.streams:
            events.put(event)

    def announce(self, task: Json) -> None:
        if self.view_tasks:
            self.publish({"type": "TASK_ADDED", "task_added": {"task": task}})

    def launch(self, task: Json) -> None:
        self.tasks.append(task)
        self.announce(task)

    def fail_over(self) -> None:
        """Closes the streams, and waits for all agents."""
        self.id = str(uuid.uuid4())
        self.recovered, self.registered = self.registered + self.recovered, []
        streams, self.streams = self.streams, []
        for events in streams:
            events.put(None)

    def reregister(self, missing: int = 0) -> None:
        """Lets all agents but the last `missing` return."""
        while len(self.recovered) > missing:
            agent = self.recovered[0]
            self.recovered, self.registered = self.recovered[1:], self.registered + [agent]
            self.publish({"type": "AGENT_ADDED", "agent_added": {"agent": self.visible_agent(agent)}})
            for task in self.tasks_on(agent):
                self.announce(task)

    def close(self) -> None:
        super().close()
        self.publish(None)
