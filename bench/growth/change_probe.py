"""Measures the delay of backend changes in the control thread's CPU time, which excludes the time in which other programs have the CPU.

The probe's VIP has three tasks, and their health checks pass in turn. A change lasts from the master's event until a connection
reaches the healthy task.
"""
import contextlib
import os
import socket
import struct
import time
from collections.abc import Callable, Iterator

from growth.node import BaseNode, update_event
from testkit import LIMIT, mesos
from testkit.mesos import Json
from testkit.mesos_stream import task, value

APP = "probe"
PORTS = [19_000, 19_001, 19_002]
POLL_SECONDS = 0.005
# The next change follows once the control thread has worked this long, so a stall is measured as shorter by about this time at most.
GAP_CPU_SECONDS = 0.01
MAX_GAP_SECONDS = 0.5
RESET_ON_CLOSE = struct.pack("ii", 1, 0)  # leaves no connection in TIME_WAIT


def tasks() -> list[Json]:
    documents = [task(number, 1) for number in range(len(PORTS))]
    for document, port in zip(documents, PORTS):
        document |= {"name": APP, "task_id": value(f"{APP}.{port}"), "resources": []}
        document["statuses"][0] |= {"task_id": document["task_id"], "healthy": port == PORTS[0]}
        document["discovery"] |= {"name": APP, "ports": {"ports": [mesos.port(port, f"/{APP}:80")]}}
    return documents


@contextlib.contextmanager
def realtime_priority(*threads: int) -> Iterator[None]:
    """Without it, the control thread's work would count as a delay while these threads wait for a CPU. 0 is the calling thread."""
    try:
        with contextlib.suppress(PermissionError):  # containers often lack CAP_SYS_NICE
            for thread in threads:
                os.sched_setscheduler(thread, os.SCHED_FIFO | os.SCHED_RESET_ON_FORK, os.sched_param(1))
        yield
    finally:
        with contextlib.suppress(PermissionError):
            for thread in threads:
                os.sched_setscheduler(thread, os.SCHED_OTHER, os.sched_param(0))


class ChangeProbe:
    """Create and use it inside the node's namespace. `stream_thread` sends the master's events."""

    def __init__(self, node: BaseNode, stream_thread: int) -> None:
        self._node, self._stream_thread, self._tasks, self._healthy = node, stream_thread, tasks(), 0
        self._vip = (node.vip_address(APP), 80)
        self._listeners = [socket.create_server(("", port), backlog=128) for port in PORTS]
        for listener in self._listeners:
            listener.setblocking(False)

    def close(self) -> None:
        for listener in self._listeners:
            listener.close()

    def _reaches_healthy_task(self) -> bool:
        with socket.create_connection(self._vip, timeout=LIMIT) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
            own_port = client.getsockname()[1]
        reached = None
        for index, listener in enumerate(self._listeners):
            with contextlib.suppress(BlockingIOError):
                while True:  # the daemon's own probes connect too
                    connection, (_, port) = listener.accept()
                    connection.close()
                    reached = index if port == own_port else reached
        return reached == self._healthy

    def _change_delay(self) -> float:
        previous, self._healthy = self._healthy, (self._healthy + 1) % len(PORTS)
        before, deadline = self._node.control_thread_seconds(), time.monotonic() + 10 * LIMIT
        for index in (self._healthy, previous):
            self._node.master.publish(update_event(self._tasks[index], "TASK_RUNNING", healthy=index == self._healthy))
        while time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)
            if self._reaches_healthy_task():
                return self._node.control_thread_seconds() - before
        raise RuntimeError("the daemon has not applied a backend change")

    def _wait_for_work(self, is_finished: Callable[[], bool]) -> bool:
        """Returns false if the measurement has finished."""
        cpu_deadline, deadline = self._node.control_thread_seconds() + GAP_CPU_SECONDS, time.monotonic() + MAX_GAP_SECONDS
        while not is_finished():
            if self._node.control_thread_seconds() > cpu_deadline or time.monotonic() > deadline:
                return True
            time.sleep(POLL_SECONDS)
        return False

    def delays(self, is_finished: Callable[[], bool]) -> list[float]:
        """Changes the backend at least once, and then until `is_finished`. Returns the seconds of each change."""
        with realtime_priority(0, self._stream_thread):
            delays = [self._change_delay()]
            while self._wait_for_work(is_finished):
                delays.append(self._change_delay())
        return delays
