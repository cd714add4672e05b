"""Checks that the state which each node reports for an app agrees with the results of the app's clients."""

import bisect
import collections
import concurrent.futures
import operator
import threading
import time
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from testkit.api import Api
from testkit.netns import Namespace
from testkit.waiting import NoResponse

from .model import Path, Probe
from .verdict import Kind, Result, Violation

# All times are in seconds.
FAILURE_TIME = 30.0  # after its clients have failed for this long, an app is not `ok`
MARGIN = 8.0         # a state may change this much earlier or later than the clients' results
MAX_GAP = 6.0        # a longer pause interrupts a series of requests or reports
POLL_INTERVAL = 2.0

START_TIME = operator.attrgetter("began")


class Report(NamedTuple):
    node: int
    time: float
    states: Mapping[str, str]  # by app ID


def covers(times: Iterable[float], start: float, end: float) -> bool:
    points = [start, *sorted(one for one in times if start <= one <= end), end]
    return all(later - earlier <= MAX_GAP for earlier, later in zip(points, points[1:]))


class AppStateCheck:
    """Collects the results and reports of a whole run, because a failure can span several steps."""

    def __init__(self) -> None:
        self._results: dict[Probe, list[Result]] = collections.defaultdict(list)  # sorted by START_TIME
        self._report_times: dict[int, list[float]] = collections.defaultdict(list)
        self._unchecked: list[Report] = []
        self._connected_since = 0.0

    def add_results(self, results: Iterable[Result]) -> None:
        for result in results:
            if result.probe.path is not Path.TASK_NAME:  # these requests bypass muster, and also reach unhealthy tasks
                bisect.insort(self._results[result.probe], result, key=START_TIME)

    def take_violations(self, reports: Iterable[Report], now: float, was_connected: bool) -> list[Violation]:
        """Checks the reports that are old enough. `was_connected` says that all nodes could communicate since the last call."""
        if not was_connected:
            self._connected_since = now
        for report in reports:
            self._report_times[report.node].append(report.time)
            self._unchecked.append(report)
        due = [report for report in self._unchecked if report.time + MARGIN <= now]
        self._unchecked = [report for report in self._unchecked if report.time + MARGIN > now]
        checks = {"ok": self._check_ok, "failed": self._check_failed}
        found = [checks[state](report, app_id) for report in due for app_id, state in report.states.items() if state in checks]
        return list({(one.kind, one.node, one.probe): one for one in found if one}.values())

    def _results_of(self, app_id: str, start: float, end: float) -> dict[Probe, list[Result]]:
        return {probe: results[bisect.bisect_left(results, start, key=START_TIME):bisect.bisect_right(results, end, key=START_TIME)]
                for probe, results in self._results.items() if app_id.startswith(f"/{probe.service}-")}

    def _check_ok(self, report: Report, app_id: str) -> Violation | None:
        """A node answers for its own clients, and for those of the ingress, whose failures the edge node shares."""
        start, end = report.time - FAILURE_TIME, report.time + MARGIN
        for probe, results in self._results_of(app_id, start, end).items():
            is_visible = probe.node == report.node or (probe.path is Path.INGRESS and start >= self._connected_since)
            has_failed = not any(result.responder for result in results) and covers((result.began for result in results), start, end)
            if is_visible and has_failed and covers(self._report_times[probe.node], start, report.time):
                return Violation(Kind.REPORTED_OK, report.node, probe, f"{app_id}, {results[-1].describe()}")
        return None

    def _check_failed(self, report: Report, app_id: str) -> Violation | None:
        """The app itself must have responded, because another app of its service may serve the clients."""
        start, end = report.time - MARGIN, report.time + MARGIN
        results_by_probe = self._results_of(app_id, start, end)
        # The ingress's client pauses while the edge node is off, which fails the app.
        if any(probe.path is Path.INGRESS and not covers((result.began for result in series), start, end) for probe, series in results_by_probe.items()):
            return None
        results = [result for series in results_by_probe.values() for result in series]
        own = [result for result in results if result.responder and result.responder.app_id == app_id]
        if all(result.responder for result in results) and covers((result.began for result in own), start, end):
            return Violation(Kind.REPORTED_FAILED, report.node, own[0].probe, f"{app_id}, {len(own)} responses")
        return None


class AppStates:
    """A context manager that polls each node's /v1/apps for an AppStateCheck."""

    def __init__(self, nodes: Mapping[int, Namespace]) -> None:
        self.check = AppStateCheck()
        self._nodes = nodes
        self._reports: collections.deque[Report] = collections.deque()
        self._stopping = threading.Event()

    def __enter__(self) -> "AppStates":
        self._pool = concurrent.futures.ThreadPoolExecutor(max(len(self._nodes), 1))
        self._threads = [self._pool.submit(self._poll, node) for node in self._nodes]
        return self

    def __exit__(self, *error: object) -> None:
        self._stopping.set()
        self._pool.shutdown()

    def take_violations(self, was_connected: bool) -> list[Violation]:
        """Raises the error of a thread that has failed."""
        for thread in self._threads:
            if thread.done():
                thread.result()
        reports = [self._reports.popleft() for _ in range(len(self._reports))]
        return self.check.take_violations(reports, time.monotonic(), was_connected)

    def _poll(self, node: int) -> None:
        api = Api.direct(enter=self._nodes[node].entered)
        while not self._stopping.wait(POLL_INTERVAL):
            try:
                states = {app["id"]: app["health"]["status"]["state"] for app in api.get("/v1/apps")}
            except NoResponse:
                continue
            self._reports.append(Report(node, time.monotonic(), states))
