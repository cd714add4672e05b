"""The model: which instances may respond to a client, and whether one must.

It knows what the operators did and where the tasks run. It uses nothing that a daemon reports.
"""

import dataclasses
import enum
from collections.abc import Mapping
from typing import NamedTuple

SERVICES = ("shop", "api", "blog")
PUBLIC_PORT = "http"  # the only port that has a VIP and a host name
EDGE_NODE = 1

Placement = Mapping[str, frozenset[int]]  # for each app ID, the nodes that run its tasks


class Path(enum.Enum):
    """The ways in which a client reaches an app."""

    VIP = "VIP address"
    VIP_NAME = "VIP name"
    TASK_NAME = "task name"
    INGRESS = "ingress"


@dataclasses.dataclass(frozen=True)
class Layout:
    """The roles of docs/guides/production.md. The workers have no access to Mesos, and are the majority."""

    observer_count: int
    has_overlay: bool = False  # the service `shop` runs on an overlay network

    @property
    def nodes(self) -> range:
        return range(1, 2 * self.observer_count + 2)

    @property
    def workers(self) -> range:
        return self.nodes[:-self.observer_count]

    @property
    def observers(self) -> range:
        return self.nodes[-self.observer_count:]


@dataclasses.dataclass(frozen=True)
class Release:
    number: int  # unique in a sequence
    ports: tuple[str, ...] = (PUBLIC_PORT,)
    check: str = "mesos"
    is_on_overlay: bool = False
    broken_path: Path | None = None  # a wrong label makes the VIP name or the ingress fail


@dataclasses.dataclass(frozen=True)
class App:
    """A Marathon app. All apps of one service have the same VIP and host name."""

    id: str
    service: str
    release: Release
    instances: int = 2
    healthy: bool = True
    pending_release: Release | None = None  # is being deployed, and its tasks are not healthy


@dataclasses.dataclass(frozen=True)
class State:
    layout: Layout
    apps: tuple[App, ...] = ()
    stopping_apps: frozenset[str] = frozenset()  # Marathon is stopping their tasks, which have not exited yet
    hosts_off: frozenset[int] = frozenset()
    daemons_stopped: frozenset[int] = frozenset()
    has_agents: bool = True

    def has_daemon(self, node: int) -> bool:
        return node not in self.hosts_off | self.daemons_stopped


class Probe(NamedTuple):
    """A request that a client repeats. The client of the ingress is outside the cluster, and `node` is the edge node."""

    node: int
    path: Path
    service: str
    app_id: str = ""  # only for task names, which belong to one app


class Responder(NamedTuple):
    """The identity that a task states in its response."""

    service: str
    app_id: str
    release: int
    port: str


@dataclasses.dataclass(frozen=True)
class Expectation:
    required: bool  # requests must succeed
    allowed: frozenset[Responder] | None  # None allows every release of the service

    def accepts(self, responder: Responder | None) -> bool:
        """`responder` is None for a failed request."""
        if responder is None:
            return not self.required
        return self.allowed is None or responder in self.allowed


def initial_state(layout: Layout) -> State:
    return State(layout, (App("/shop-blue", "shop", Release(1, is_on_overlay=layout.has_overlay)),
                          App("/api-blue", "api", Release(2, check="marathon"))))


def probes(state: State) -> list[Probe]:
    """Returns the requests to make. They include the services without an app, for which nothing may respond."""
    found = [Probe(EDGE_NODE, Path.INGRESS, service) for service in SERVICES]
    for node in state.layout.nodes:
        found += [Probe(node, path, service) for path in (Path.VIP, Path.VIP_NAME) for service in SERVICES]
        found += [Probe(node, Path.TASK_NAME, app.service, app.id) for app in state.apps]
    return [probe for probe in found if probe.node not in state.hosts_off]


def is_misrouted(probe: Probe, responder: Responder) -> bool:
    """Returns true for a response that is wrong in every state, and so needs no settling time."""
    return responder.port != PUBLIC_PORT or responder.service != probe.service or probe.app_id not in ("", responder.app_id)


def expect(state: State, placement: Placement, probe: Probe) -> Expectation:
    """Returns what the probe must observe after the settling time."""
    if not state.has_daemon(probe.node):
        return Expectation(required=False, allowed=None)
    required, allowed = False, set()
    for app in state.apps:
        if app.service != probe.service or probe.app_id not in ("", app.id) or app.instances == 0:
            continue
        is_reachable = bool(placement.get(app.id, frozenset()) - state.hosts_off)
        required = required or (app.healthy and is_reachable and probe.path is not app.release.broken_path)
        releases = [app.release] if app.healthy else []
        if probe.path is Path.TASK_NAME:  # by default, DNS also lists unhealthy tasks
            releases = [app.release, app.pending_release or app.release]
        allowed |= {Responder(app.service, app.id, release.number, PUBLIC_PORT) for release in releases}
    return Expectation(required, frozenset(allowed))
