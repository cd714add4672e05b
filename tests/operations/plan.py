"""An operation consists of steps. Each step has an action, and the model's state after that action."""

import dataclasses
from collections.abc import Callable
from typing import Any

from .driver import Driver
from .model import App, Layout, Path, Release, State, initial_state

# Settling times in seconds, from the end of a step's action. An idle machine needs a fraction of them.
APP_SETTLING = 20.0      # after a change of an app, or of the firewall or daemon of a node
CLUSTER_SETTLING = 45.0  # after a change of hosts, agents, masters or Marathon; a daemon may distrust a new master for 15 s

ALL_PATHS = frozenset(Path)
INGRESS_PATHS = frozenset({Path.INGRESS})
DNS_PATHS = frozenset({Path.VIP_NAME, Path.TASK_NAME})

Action = Callable[[Driver], None]


class NotApplicable(Exception):
    """The operation makes no sense in the current state, like the deletion of an app that does not exist."""


@dataclasses.dataclass(frozen=True)
class Operation:
    name: str
    arguments: tuple[str, ...] = ()

    def __str__(self) -> str:
        return ":".join((self.name, *self.arguments))


@dataclasses.dataclass(frozen=True)
class Step:
    history: tuple[Operation, ...]  # ends with the operation to which the step belongs
    name: str
    actions: tuple[Action, ...]
    state: State
    settling: float
    may_interrupt: frozenset[Path]  # on other paths, an app that stays healthy must also respond during the step
    lossless: frozenset[Path] = frozenset()  # these paths are under load, and must not lose one request to such an app

    @property
    def operation(self) -> Operation:
        return self.history[-1] if self.history else Operation("start")

    def __str__(self) -> str:
        return f"{self.operation}: {self.name}"


class Plan:
    """Collects the steps of a sequence. An operation changes `state`, and then adds the step that has this effect."""

    def __init__(self, layout: Layout) -> None:
        self.state = initial_state(layout)
        self.history: tuple[Operation, ...] = ()
        self.steps = [Step((), "start the cluster", (), self.state, CLUSTER_SETTLING, ALL_PATHS)]
        self._last_release = max(app.release.number for app in self.state.apps)

    def step(self, name: str, *actions: Action, settling: float = APP_SETTLING, may_interrupt: frozenset[Path] = frozenset(),
             lossless: frozenset[Path] = frozenset()) -> None:
        self.steps.append(Step(self.history, name, actions, self.state, settling, may_interrupt, lossless - may_interrupt))

    def change(self, **fields: Any) -> None:
        self.state = dataclasses.replace(self.state, **fields)

    def next_release(self, base: Release, **fields: Any) -> Release:
        self._last_release += 1
        return dataclasses.replace(base, number=self._last_release, **fields)

    def apps_of(self, service: str) -> list[App]:
        """Returns a service's apps. The last one is current, and the one before it is the idle half of a blue-green pair."""
        return [app for app in self.state.apps if app.service == service]

    def current_app(self, service: str) -> App:
        if not self.apps_of(service):
            raise NotApplicable(f"{service} has no app")
        return self.apps_of(service)[-1]

    def running_app(self, service: str) -> App:
        app = self.current_app(service)
        if app.instances == 0:
            raise NotApplicable(f"{app.id} is suspended")
        return app

    def add_app(self, app: App) -> None:
        """Makes the app its service's current one."""
        self.remove_app(app)
        self.change(apps=(*self.state.apps, app))

    def update_app(self, app: App, **fields: Any) -> App:
        updated = dataclasses.replace(app, **fields)
        self.change(apps=tuple(updated if other.id == app.id else other for other in self.state.apps))
        return updated

    def remove_app(self, app: App) -> None:
        self.change(apps=tuple(other for other in self.state.apps if other.id != app.id))


@dataclasses.dataclass(frozen=True)
class OperationKind:
    """`add_steps` takes a plan, and one argument from each of `choices`. The choice NODE stands for every node."""

    add_steps: Callable[..., None]
    choices: tuple[tuple[str, ...], ...] = ()
    needs_baseline: bool = False


NODE = ("NODE",)
