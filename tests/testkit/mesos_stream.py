"""Builds the events of the Mesos operator API, and streams them to subscribers."""

import json
import queue
from collections.abc import Iterable

from .mesos import FRAMEWORK_ID, Json, agent_id, port, status
from .web import Handler, Server

HEARTBEAT_SECONDS = 15
AGENTS = 100


def value(text: str) -> dict[str, str]:
    return {"value": text}


def task(number: int, vips: int) -> Json:
    """Returns task `number` of app `number % vips`. Each app has one VIP, and the tasks are spread over all agents."""
    app, agent = f"app{number % vips}", number % AGENTS
    host_port = 31000 + number // AGENTS % 1000
    ids = {"task_id": value(f"{app}.{number}"), "agent_id": value(agent_id(agent))}
    return {
        "name": app, **ids, "framework_id": value(FRAMEWORK_ID), "state": "TASK_RUNNING",
        "resources": [
            {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}},
            {"name": "mem", "type": "SCALAR", "scalar": {"value": 32.0}},
            {"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": host_port, "end": host_port}]}}],
        "statuses": [status(f"10.77.{number // 100_000}.{agent + 1}", **ids, source="SOURCE_EXECUTOR", timestamp=1.0 + number)],
        "discovery": {"visibility": "FRAMEWORK", "name": app, "ports": {"ports": [port(host_port, f"/{app}:80")]}},
    }


def subscribed(tasks: list[Json], agent_addresses: Iterable[str] = ()) -> bytes:
    """Returns the first event of a stream, which contains the complete state."""
    addresses = list(agent_addresses) or [f"10.77.0.{number + 1}" for number in range(AGENTS)]
    agents = [{
        "agent_info": {"hostname": address, "port": 5051, "id": value(agent_id(number)), "resources": []},
        "active": True, "deactivated": False, "version": "1.11.0", "pid": f"slave(1)@{address}:5051",
        "registered_time": {"nanoseconds": 1}} for number, address in enumerate(addresses)]
    framework = {
        "framework_info": {"user": "root", "name": "marathon", "id": value(FRAMEWORK_ID), "hostname": "marathon.mesos"},
        "active": True, "connected": True, "recovered": False, "registered_time": {"nanoseconds": 1}}
    state = {
        "get_tasks": {"tasks": tasks, "unreachable_tasks": [], "completed_tasks": []},
        "get_executors": {"executors": []},
        "get_frameworks": {"frameworks": [framework], "completed_frameworks": []},
        "get_agents": {"agents": agents, "recovered_agents": []}}
    event = {"type": "SUBSCRIBED", "subscribed": {"get_state": state, "heartbeat_interval_seconds": HEARTBEAT_SECONDS}}
    return json.dumps(event).encode()


class StreamingMaster(Server):
    """Streams the state, then heartbeats and published events. `tasks` is a list, or a count for task().

    With a `leader_id`, the master identifies itself, as the nodes of a gossip cluster request.
    """

    def __init__(self, address: tuple[str, int], tasks: int | list[Json], vips: int = 1, agent_addresses: Iterable[str] = (),
                 leader_id: str = "") -> None:
        self._first_event = subscribed([task(number, vips) for number in range(tasks)] if isinstance(tasks, int) else tasks, agent_addresses)
        leader = {"id": leader_id, "hostname": address[0], "port": address[1], "pid": f"master@{address[0]}:{address[1]}",
                  "address": {"ip": address[0], "port": address[1]}}
        self.state_bytes = len(self._first_event)
        master = self
        self.subscribers: list[queue.SimpleQueue[bytes]] = []

        class StreamHandler(Handler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                call = json.loads(self.read_body())["type"]
                if call == "GET_MASTER" and leader_id:
                    self.respond(200, {"type": call, "get_master": {"master_info": leader}})
                    return
                if call != "SUBSCRIBE":
                    self.send_error(501)
                    return
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Transfer-Encoding", "chunked")
                self.end_headers()
                events: queue.SimpleQueue[bytes] = queue.SimpleQueue()
                self.send_event(master.subscribe(events))
                while True:
                    try:
                        self.send_event(events.get(timeout=HEARTBEAT_SECONDS))
                    except queue.Empty:
                        self.send_event(b'{"type":"HEARTBEAT"}')

            def do_GET(self) -> None:
                self.send_error(404)

            def send_event(self, event: bytes) -> None:
                record = b"%d\n" % len(event) + event
                self.wfile.write(b"%x\r\n" % len(record) + record + b"\r\n")

        super().__init__(address, StreamHandler)

    def subscribe(self, events: queue.SimpleQueue[bytes]) -> bytes:
        """Registers a subscriber's queue, and returns the first event of its stream."""
        self.subscribers.append(events)
        return self._first_event

    def publish(self, event: Json) -> None:
        text = json.dumps(event).encode()
        for events in self.subscribers:
            events.put(text)
