"""Builds the documents of a Mesos master's /state endpoint, and serves them. For the event stream, see mesos_stream."""

from collections.abc import Callable, Iterable
from typing import Any

from .web import Handler, Server

CLUSTER_ID = "5c1b4e7e-0000-4000-8000-000000000001"
FRAMEWORK_ID = f"{CLUSTER_ID}-0000"

Json = dict[str, Any]


def labels(pairs: dict[str, str]) -> list[Json]:
    return [{"key": key, "value": value} for key, value in pairs.items()]


def agent_id(number: int) -> str:
    return f"{CLUSTER_ID}-S{number}"


def agent(address: str, number: int = 0, **fields: Any) -> Json:
    return {"id": agent_id(number), "hostname": address, "port": 5051, "pid": f"slave(1)@{address}:5051", "active": True,
            "attributes": {}, "resources": {}, **fields}


def port(number: int, *vips: str, **fields: Any) -> Json:
    """Returns a port of a task's DiscoveryInfo, with the labels VIP_0, VIP_1 and so on."""
    return {"number": number, "name": "http", "protocol": "tcp",
            "labels": {"labels": labels({f"VIP_{index}": vip for index, vip in enumerate(vips)})}, **fields}


def status(address: str | None = None, **fields: Any) -> Json:
    """Returns the status of a running task whose container has this address."""
    protocol = "IPv6" if address and ":" in address else "IPv4"
    container = {"container_status": {"network_infos": [{"ip_addresses": [{"protocol": protocol, "ip_address": address}]}]}}
    return {"state": "TASK_RUNNING", "timestamp": 1.0, **(container if address else {}), **fields}


def task(task_id: str, ports: Iterable[Json] = (), address: str | None = None, agent: int = 0, **fields: Any) -> Json:
    """Returns a running task on the agent with this number. Its app is the part of `task_id` before the last dot."""
    name, ports = fields.get("name", task_id.rpartition(".")[0]), list(ports)
    ranges = ", ".join(f"{one['number']}-{one['number']}" for one in ports)
    return {"id": task_id, "name": name, "framework_id": FRAMEWORK_ID, "executor_id": "", "slave_id": agent_id(agent),
            "state": "TASK_RUNNING", "role": "*",
            "resources": {"cpus": 0.1, "mem": 32.0, "disk": 0.0, **({"ports": f"[{ranges}]"} if ports else {})},
            "statuses": [status(address)], "discovery": {"visibility": "FRAMEWORK", "name": name, "ports": {"ports": ports}}, **fields}


def framework(tasks: Iterable[Json] = (), **fields: Any) -> Json:
    return {"id": FRAMEWORK_ID, "name": "marathon", "hostname": "marathon.mesos", "active": True, "connected": True,
            "recovered": False, "tasks": list(tasks), "unreachable_tasks": [], "completed_tasks": [], **fields}


def state(agents: Iterable[Json] = (), tasks: Iterable[Json] = (), master: str = "127.0.0.1:5050", **framework_fields: Any) -> Json:
    """Returns the state of a leading master with one framework, named marathon unless `framework_fields` override it."""
    host, _, master_port = master.partition(":")
    leader = {"id": CLUSTER_ID, "pid": f"master@{master}", "port": int(master_port), "hostname": host}
    return {**leader, "version": "1.11.0", "leader": leader["pid"], "leader_info": leader, "slaves": list(agents),
            "recovered_slaves": [], "orphan_tasks": [], "unregistered_frameworks": [],
            "frameworks": [framework(tasks, **framework_fields)], "completed_frameworks": []}


class StubMaster(Server):
    """A leader that responds to GET requests with `state`, a document or a function that returns one. Refuses subscriptions."""

    def __init__(self, state: Json | bytes | Callable[[], Json | bytes], address: tuple[str, int] = ("127.0.0.1", 5050)) -> None:
        self.state = state
        master = self

        class StateHandler(Handler):
            def do_GET(self) -> None:
                if self.path == "/redirect":
                    self.respond(307, headers={"Location": f"//{self.headers['Host']}"})
                    return
                self.respond(200, master.state() if callable(master.state) else master.state)

            def do_POST(self) -> None:
                self.read_body()
                self.respond(403)

        super().__init__(address, StateHandler)
