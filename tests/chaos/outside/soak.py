"""Applies the changes while the clients run, and collects the violations."""

import collections
import datetime
import time
from typing import TextIO

from room import REPORTS
from testkit import wait_until

from . import invariants
from .changes import Changes
from .cluster import SoakCluster
from .records import NEVER, Connection, Role, Route
from .snapshots import Snapshots
from .traffic import RESET

STEPS_PER_CHECK = 17
SHOWN_VIOLATIONS = 5  # of each invariant; the journal has all
# A node reports a change before it has written its ranking, so a sample may have to be repeated.
SAMPLE_ATTEMPTS, SAMPLE_PAUSE_SECONDS = 3, 2
WRONG_SOURCE = "the tasks do not see the client, although the nodes report direct return"


class Soak:
    """`journal` receives the changes, the violations, and the kernel state of failing connections."""

    def __init__(self, cluster: SoakCluster, journal: TextIO) -> None:
        self._cluster, self._traffic, self._journal = cluster, cluster.traffic, journal
        self._snapshots = Snapshots(cluster, self.log)
        self.violations: collections.Counter[str] = collections.Counter()
        self.counts: collections.Counter[str] = collections.Counter()

    def log(self, text: str) -> None:
        """Writes the clients' time and the time of the daemons' logs."""
        print(f"{self._traffic.now():6.1f} {datetime.datetime.now(datetime.UTC):%T.%f} {text}", file=self._journal, flush=True)

    def run(self, changes: Changes, seconds: float) -> None:
        with self._snapshots.watching():
            self._run(changes, seconds)

    def _run(self, changes: Changes, seconds: float) -> None:
        for route, host in self._cluster.routes.items():
            self._traffic.start_clients(host, route)
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            changes.step()
            if changes.steps % STEPS_PER_CHECK == 0:
                self._check_shares()
            self._judge_finished()
        self._traffic.stop_clients()
        changes.finish()
        self._check_shares()
        wait_until(lambda: not self._pending(), "all connections have ended")
        self._judge_finished()
        self._cluster.site.wait_until_healthy()
        for node in self._cluster.site.nodes:
            for line in filter(REPORTS.search, node.log().splitlines()):
                self._fail("a daemon reported a bug", f"node {node.number}: {line}")

    def _pending(self) -> list[Connection]:
        """Omits the clients that wait for a lost node's data, because nothing has to reach them."""
        return [one for one in self._traffic.open_connections() if one.role is Role.SENDER or not one.task or one.task.lost_at == NEVER]

    def _fail(self, invariant: str, detail: object) -> None:
        self.violations[invariant] += 1
        self.log(f"FAILED {invariant}: {detail}")
        if self.violations[invariant] <= SHOWN_VIOLATIONS:
            print(f"FAILED  {invariant}: {detail}", flush=True)

    def _judge_finished(self) -> None:
        while not self._traffic.finished.empty():
            connection = self._traffic.finished.get()
            if invariant := invariants.judge(connection, self._cluster.history):
                self._fail(invariant, connection)
                self._snapshots.take(connection)
            elif connection.error or connection.pauses:
                self.log(f"allowed: {connection}")
            self._count(connection)

    def _count(self, connection: Connection) -> None:
        """Shows which situations a run has covered."""
        task = connection.task
        path = "masqueraded" if connection.is_masqueraded() else "direct" if connection.route.is_outside else "inside"
        self.counts[f"{path} {'requests' if connection.role is Role.REQUEST else 'long connections'}"] += 1
        if task and task.lost_at <= connection.ended_at:
            if connection.role is Role.SENDER:
                self.counts[f"{path} senders {'reset' if connection.error == RESET else 'not reset'} after a loss"] += 1
        elif task and task.stopped_at < connection.ended_at and connection.role is Role.LATE_READER and not connection.error:
            self.counts[f"{path} responses read after the task's exit"] += 1

    def _check_shares(self) -> None:
        for route in self._cluster.routes:
            if route.is_outside:
                self._cluster.wait_for_backends(route.app)
                self._cluster.wait_for_mode(route.app)
                for _ in range(SAMPLE_ATTEMPTS):
                    if not (violation := self._sample(route)):
                        break
                    self.log(f"sample: {violation}")
                    time.sleep(SAMPLE_PAUSE_SECONDS)
                else:
                    self._fail(*violation)
                self.counts["checks of the shares"] += 1

    def _sample(self, route: Route) -> tuple[str, str] | None:
        serving = self._cluster.serving(route.app)
        count = invariants.SAMPLES_PER_TASK * len(serving) if len(serving) > 1 else 10
        sample = self._traffic.sample(self._cluster.routes[route], route, count)
        if counts := invariants.uneven_shares(sample, serving):
            return invariants.UNEVEN, f"{route.vip}: {counts}"
        sources = {connection.source for connection in sample if connection.task}
        if self._cluster.is_direct(route.app) and sources != {route.client}:
            return WRONG_SOURCE, f"{route.app.name} saw {sorted(sources)}"
        return None
