"""A mock cluster for the ingress benchmarks: a Mesos master whose apps have marathon-lb labels, and their instances."""
import asyncio
import contextlib
import pathlib
import sys
import threading
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))
from testkit.mesos import FRAMEWORK_ID  # noqa: E402
from testkit.mesos_stream import StreamingMaster, task, value  # noqa: E402

GRACE_SECONDS = 1.0  # from SIGTERM to exit, as docs/guides/deployments.md advises


def host_of(app: int) -> str:
    return f"app{app}.example.org"


def edge_task(number: int, app: int, version: int = 0) -> dict[str, Any]:
    """Returns task `number` of an app that has a virtual host.

    Each later version is a separate app in the same deployment group.
    """
    out = task(number, 1)
    name = f"app{app}" + (f"-v{version}" if version else "")
    out["name"] = out["discovery"]["name"] = name
    out["task_id"] = out["statuses"][0]["task_id"] = value(f"{name}.{number}")
    out["discovery"]["ports"]["ports"][0]["labels"] = {"labels": []}
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host_of(app), "HAPROXY_DEPLOYMENT_GROUP": f"app{app}",
              "HAPROXY_DEPLOYMENT_STARTED_AT": f"2026-01-01T00:00:{version:02}", "HAPROXY_DEPLOYMENT_TARGET_INSTANCES": "4"}
    out["labels"] = {"labels": [{"key": key, "value": text} for key, text in labels.items()]}
    return out


def endpoint_of(number: int) -> tuple[str, int]:
    """Returns the address and port that task() assigns."""
    return f"10.77.0.{number % 100 + 1}", 31000 + number // 100 % 1000


class Instance:
    """A small web server that responds with its number."""

    def __init__(self, number: int) -> None:
        self.number, self.open = number, set[asyncio.StreamWriter]()

    async def start(self) -> None:
        self.server = await asyncio.start_server(self.serve, *endpoint_of(self.number))

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.open.add(writer)
        with contextlib.suppress(OSError, asyncio.IncompleteReadError):
            while True:
                headers = (await reader.readuntil(b"\r\n\r\n")).lower()
                if b"content-length: " in headers:
                    await reader.readexactly(int(headers.split(b"content-length: ")[1].split(b"\r")[0]))
                text = str(self.number).encode()
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))
        self.open.discard(writer)
        writer.close()

    def terminate(self) -> None:
        self.server.close()
        for writer in list(self.open):
            writer.close()


class EdgeCluster:
    """Has `apps` apps with four tasks each. The instances of the first `live` apps listen, on a separate thread."""

    def __init__(self, address: tuple[str, int], apps: int, live: int, tasks: list[dict[str, Any]] | None = None) -> None:
        """If given, `tasks` replaces the master's initial state."""
        self.live = live
        self.next = apps * 4
        self.version: dict[int, int] = {}  # by instance number; the default is 0
        self.running: dict[int, list[int]] = {app: [app + apps * i for i in range(4)] for app in range(apps)}
        self.master = StreamingMaster(address, tasks or [edge_task(number, app) for app, numbers in self.running.items() for number in numbers])
        self.instances: dict[int, Instance] = {}
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        for app in range(live):
            for number in self.running[app]:
                self._start(number)

    def _start(self, number: int) -> None:
        self.instances[number] = Instance(number)
        asyncio.run_coroutine_threadsafe(self.instances[number].start(), self.loop).result(10)

    def _terminate(self, number: int) -> None:
        if number in self.instances:
            self.loop.call_soon_threadsafe(self.instances.pop(number).terminate)

    def _publish_state(self, app: int, number: int, state: str, **fields: object) -> None:
        status = edge_task(number, app, self.version.get(number, 0))["statuses"][0] | {"state": state, "timestamp": 2e9 + self.next} | fields
        self.master.publish({"type": "TASK_UPDATED", "task_updated": {"framework_id": value(FRAMEWORK_ID), "status": status, "state": state}})

    def add(self, app: int, listens: bool = True, version: int | None = None, checked: bool = False) -> int:
        """Starts an instance and returns its number. `version` defaults to that of the app's newest instance.

        With `checked`, the task has a Mesos health check that has no result yet.
        """
        number, self.next = self.next, self.next + 1
        self.version[number] = self.version.get(self.running[app][-1], 0) if version is None else version
        if listens:
            self._start(number)
        self.running[app].append(number)
        new = edge_task(number, app, self.version[number])
        new["state"], new["statuses"] = "TASK_STAGING", []
        if checked:
            new["health_check"] = {"type": "HTTP", "http": {"port": endpoint_of(number)[1], "path": "/"}}
        self.master.publish({"type": "TASK_ADDED", "task_added": {"task": new}})
        self._publish_state(app, number, "TASK_RUNNING")
        return number

    def report_healthy(self, app: int, number: int) -> None:
        """Publishes the successful result of the task's first health check."""
        self._publish_state(app, number, "TASK_RUNNING", healthy=True, reason="REASON_TASK_HEALTH_CHECK_STATUS_UPDATED", timestamp=2e9 + self.next + 0.5)

    def replace(self, app: int) -> None:
        """Performs a blue-green deployment: starts all instances of the next version, then stops the old ones."""
        old = len(self.running[app])
        version = self.version.get(self.running[app][-1], 0) + 1
        for _ in range(old):
            self.add(app, version=version)
        for _ in range(old):
            self.stop(app)

    def stop(self, app: int) -> None:
        """Stops the oldest instance gracefully."""
        number = self.running[app].pop(0)
        self._publish_state(app, number, "TASK_KILLING")

        def terminate() -> None:
            self._terminate(number)
            self._publish_state(app, number, "TASK_KILLED")
        threading.Timer(GRACE_SECONDS, terminate).start()

    def crash(self, app: int) -> None:
        """Terminates the oldest instance immediately. Mesos reports the failure 50 ms later."""
        number = self.running[app].pop(0)
        self._terminate(number)
        threading.Timer(0.05, self._publish_state, (app, number, "TASK_FAILED")).start()

    async def _cancel_connections(self) -> None:
        for connection in asyncio.all_tasks() - {asyncio.current_task()}:
            connection.cancel()

    def close(self) -> None:
        asyncio.run_coroutine_threadsafe(self._cancel_connections(), self.loop).result(10)
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.master.close()
