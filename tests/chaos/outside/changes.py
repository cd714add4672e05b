"""Selects ordinary changes. Their sequence depends only on the seed, and not on the machine's speed."""

import pathlib
import random
import time
from collections.abc import Callable, Collection, Sequence

from testkit import wait_until

from .cluster import PLAIN_NODE, RELAYING_NODES, UNRELIABLE_NODES, SoakCluster
from .records import App, Role, Task

# The number of changes of each kind in a round. A round takes about 45 s, so a short run has every kind too.
ROUND = {"scale": 8, "deploy": 3, "drain": 5, "undrain": 5, "restart": 2, "crash": 4, "entry": 4, "fallback": 1, "partition": 1, "loss": 1}
MEAN_PAUSE_SECONDS, MAX_PAUSE_SECONDS = 0.7, 2
MAX_GRACE_STEPS = 6
LOSS_STEPS = 25  # about as long as a lost node's senders can need for their reset
FALLBACK_STEPS = 8
OUTAGE_SECONDS = 1, 3


class Changes:
    """Every app keeps a serving task. With several `programs`, each restart of a daemon switches to the other one."""

    def __init__(self, cluster: SoakCluster, seed: int, kinds: Collection[str], programs: Sequence[pathlib.Path], log: Callable[[str], None]) -> None:
        self._cluster, self._rng, self._programs, self._log = cluster, random.Random(seed), programs, log
        self._round = [kind for kind, count in ROUND.items() if kind in kinds for _ in range(count)]
        self._remaining: list[str] = []
        self._scheduled: list[tuple[int, Callable[[], None]]] = []
        self._changed_node = RELAYING_NODES[0]
        self.steps = 0

    def step(self) -> None:
        self.steps += 1
        self._remaining = self._remaining or self._rng.sample(self._round, len(self._round))
        getattr(self, f"_{self._remaining.pop()}")()
        self._run_scheduled(self.steps)
        time.sleep(min(self._rng.expovariate(1 / MEAN_PAUSE_SECONDS), MAX_PAUSE_SECONDS))

    def finish(self) -> None:
        self._run_scheduled(self.steps + LOSS_STEPS)

    def _schedule(self, steps: int, action: Callable[[], None]) -> None:
        self._scheduled.append((self.steps + steps, action))

    def _run_scheduled(self, step: int) -> None:
        while due := next((entry for entry in self._scheduled if entry[0] <= step), None):
            self._scheduled.remove(due)
            due[1]()

    # Tasks

    def _launch(self, app: App, numbers: Sequence[int] = RELAYING_NODES) -> Task:
        task = self._cluster.launch(app, self._rng.choice(self._cluster.live(numbers)))
        self._log(f"launched {task.id} on node {task.node}")
        self._changed_node = task.node
        return task

    def _keep_serving(self, app: App, leaving: Collection[Task], numbers: Sequence[int] = RELAYING_NODES) -> None:
        """Ensures that all nodes use a task that is not leaving."""
        if all(task in leaving for task in self._cluster.serving(app)):
            self._launch(app, numbers)
        self._cluster.wait_for_backends(app)

    def _kill(self, task: Task) -> None:
        def finish() -> None:
            if task in self._cluster.killing:  # unless its node was lost
                self._cluster.finish_killing(task)
                self._log(f"{task.id} has exited")

        self._log(f"killing {task.id} on node {task.node}")
        self._cluster.start_killing(task)
        self._schedule(self._rng.randint(0, MAX_GRACE_STEPS), finish)

    def _remove(self, app: App, tasks: Sequence[Task]) -> None:
        if tasks:
            self._keep_serving(app, tasks)
        for task in tasks:
            self._kill(task)

    def _scale(self) -> None:
        app = self._rng.choice(self._cluster.apps)
        tasks, count = self._cluster.tasks_of(app), self._rng.randint(1, app.max_tasks)
        for _ in range(count - len(tasks)):
            self._launch(app)
        self._remove(app, self._rng.sample(tasks, max(0, len(tasks) - count)))

    def _deploy(self) -> None:
        app = self._rng.choice(self._cluster.apps)
        old_tasks = self._cluster.tasks_of(app)
        for _ in old_tasks[:app.max_tasks]:
            self._launch(app)
        self._remove(app, old_tasks)

    def _fallback(self) -> None:
        app = self._rng.choice(self._cluster.apps)
        task = self._launch(app, [PLAIN_NODE])
        self._schedule(FALLBACK_STEPS, lambda: self._remove(app, [task] if task in self._cluster.tasks else []))

    def _drain(self) -> None:
        task = self._rng.choice([task for task in self._cluster.tasks if not task.is_drained])
        self._keep_serving(task.app, [task])
        self._set_drained(task, True)

    def _undrain(self) -> None:
        if drained := [task for task in self._cluster.tasks if task.is_drained]:
            self._set_drained(self._rng.choice(drained), False)

    def _set_drained(self, task: Task, is_drained: bool) -> None:
        self._log(f"{'draining' if is_drained else 'undraining'} {task.id} on node {task.node}")
        self._cluster.set_drained(task, is_drained)
        self._changed_node = task.node

    # Nodes

    def _restart(self, has_crashed: bool = False) -> None:
        """Prefers the node of the last change, whose saved state is the most likely to be outdated."""
        cluster = self._cluster
        number = self._rng.choice(cluster.live([*RELAYING_NODES, PLAIN_NODE, *[self._changed_node] * 4]))
        cluster.programs[number] = self._programs[self._programs.index(cluster.programs[number]) - 1]
        self._log(f"{'crashing' if has_crashed else 'restarting'} the daemon of node {number}, and starting {cluster.programs[number]}")
        cluster.restart_daemon(number, has_crashed)

    def _crash(self) -> None:
        self._restart(has_crashed=True)

    def _entry(self) -> None:
        numbers = sorted(self._rng.sample(self._cluster.live(RELAYING_NODES), self._rng.randint(1, 3)))
        # The change breaks masqueraded connections, which then test nothing else.
        apps = [app for app in self._cluster.apps if app.has_direct_return or self._rng.random() < 0.2]
        self._log(f"routing {', '.join(app.name for app in apps)} through nodes {numbers}")
        for app in apps:
            self._cluster.set_entry_nodes(app, numbers)

    def _select_failing_node(self) -> int:
        """Prefers the node with the most apps."""
        candidates = self._cluster.live(self._rng.sample(UNRELIABLE_NODES, len(UNRELIABLE_NODES)))
        number = max(candidates, key=lambda number: len({task.app for task in self._cluster.tasks if task.node == number}))
        for app in self._cluster.apps:
            self._keep_serving(app, [task for task in self._cluster.tasks if task.node == number], [other for other in RELAYING_NODES if other != number])
        return number

    def _partition(self) -> None:
        number = self._select_failing_node()
        self._log(f"disconnecting node {number}")
        with self._cluster.partitioned(number):
            time.sleep(self._rng.uniform(*OUTAGE_SECONDS))
            self._log(f"reconnecting node {number}")

    def _loss(self) -> None:
        if not self._cluster.lost_node:
            number = self._select_failing_node()
            self._log(f"losing node {number}")
            with self._cluster.losing_node(number):
                time.sleep(self._rng.uniform(*OUTAGE_SECONDS))
                self._log(f"reporting the loss of node {number}")
            self._schedule(LOSS_STEPS, self._reboot)

    def _reboot(self) -> None:
        """Waits for the senders, which the rebooted node would otherwise reset itself."""
        def has_senders() -> bool:
            return any(one.role is Role.SENDER and one.task and one.task.node == self._cluster.lost_node for one in self._cluster.traffic.open_connections())

        wait_until(lambda: not has_senders(), "the lost node's senders are reset or time out")
        self._log(f"rebooting node {self._cluster.lost_node}")
        self._cluster.reboot_lost_node()
