"""What happened to tasks and connections. All times are on Traffic's clock."""

import dataclasses
import enum
import math
from collections.abc import Iterable

NEVER = math.inf

Period = tuple[float, float]


def overlaps(periods: Iterable[Period], start: float, end: float) -> bool:
    return any(first <= end and start <= last for first, last in periods)


class Role(enum.Enum):
    REQUEST = "request"  # reads a short response, after which the server closes
    SENDER = "sender"  # only sends, and closes first
    RECEIVER = "receiver"  # only receives
    LATE_READER = "late reader"  # leaves a response in the server's kernel for a while


@dataclasses.dataclass(eq=False)
class App:
    name: str
    has_direct_return: bool
    max_tasks: int
    is_dual_stack: bool = False  # its tasks are overlay containers, because a Mesos agent has only one address
    entry_changes: list[Period] = dataclasses.field(default_factory=list)
    fallbacks: list[Period] = dataclasses.field(default_factory=list)  # while a task is on a node without lb.direct_return


@dataclasses.dataclass(eq=False)
class Task:
    id: str
    app: App
    node: int
    addresses: tuple[str, ...] = ()
    port: int = 0
    is_drained: bool = False
    stopped_at: float = NEVER
    lost_at: float = NEVER
    reported_lost_at: float = NEVER


@dataclasses.dataclass(frozen=True)
class Outage:
    """A node is unreachable, and Mesos has not reported that."""
    node: int
    period: Period


@dataclasses.dataclass
class History:
    outages: list[Outage] = dataclasses.field(default_factory=list)
    restarts: list[Period] = dataclasses.field(default_factory=list)  # while a node's ranking was frozen


@dataclasses.dataclass(frozen=True)
class Route:
    """One client's way to one VIP address."""
    app: App
    client: str
    vip: str
    is_outside: bool


@dataclasses.dataclass(eq=False)
class Connection:
    """The client and the server write to the same record. `task` and `source` are set when the server has read the request."""
    route: Route
    role: Role
    port: int
    began_at: float
    seconds: float = 0  # for which a stream lasts, or a late reader waits
    is_established: bool = False
    has_repeated_syn: bool = False
    task: Task | None = None
    source: str = ""
    progress_at: float = 0
    pauses: list[Period] = dataclasses.field(default_factory=list)  # only the unusually long ones
    written_bytes: int = 0
    received_bytes: int = 0
    is_half_closed: bool = False  # at the error, the server had acknowledged the client's FIN
    error: str = ""
    ended_at: float = NEVER

    def is_masqueraded(self) -> bool:
        """Returns true if an entry node may have the connection's state."""
        route = self.route
        if not route.is_outside or not route.app.has_direct_return:
            return route.is_outside
        return self.source != route.client if self.task else overlaps(route.app.fallbacks, self.began_at, self.began_at)

    def moved_at(self) -> float:
        """Returns the time from which a change of the entry nodes may have broken the connection, as the manual allows."""
        changes = self.route.app.entry_changes if self.is_masqueraded() else []
        return min((first for first, last in changes if last >= self.began_at), default=NEVER)

    def has_moved(self, until: float) -> bool:
        return self.moved_at() <= until

    def __str__(self) -> str:
        server = f"{self.task.id} on node {self.task.node}, which saw {self.source}" if self.task else "no task"
        pauses = "".join(f", paused from {start:.1f} to {end:.1f}" for start, end in self.pauses)
        return (f"{self.role.value} from {self.route.client} port {self.port} to {self.route.app.name} ({self.route.vip}), {server}: began at "
                f"{self.began_at:.1f}{pauses}, ended at {self.ended_at:.1f} with {self.error or 'no error'}, "
                f"received {self.received_bytes} of {self.written_bytes} bytes")
