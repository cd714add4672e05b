"""Compares the clients' results during one step with the model's expectations."""

import collections
import dataclasses
import enum
import itertools
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from .model import Expectation, Probe, Responder, is_misrouted

# A probe has settled when its latest results are right for this many seconds and requests.
QUIET_TIME = 2.5
QUIET_REQUESTS = 3

# A probe that must succeed needs a longer series, which reveals a partial failure such as one dead backend. If 20% of
# requests fail, 25 in a row succeed with a probability of 0.4%. Each wrong result starts another attempt at a series,
# so these attempts must be much less likely to succeed by chance.
FIRST_SERIES_REQUESTS = 25
LATER_SERIES_REQUESTS = 50

# After this many right results in a row, the client sends the rest of the series in one burst.
REQUESTS_BEFORE_BURST = 2

# An interruption is an unbroken series of failures of at least this many seconds and requests. A machine that stalls
# causes only one failure, because a probe has one request at a time.
INTERRUPTION_TIME = 8.0
INTERRUPTION_REQUESTS = 5


class Result(NamedTuple):
    probe: Probe
    began: float
    responder: Responder | None
    error: str = ""

    def describe(self) -> str:
        return self.error if self.responder is None else "{1} release {2} port {3}".format(*self.responder)


class Kind(enum.Enum):
    MISROUTED = "another port or service responded"
    UNAVAILABLE = "requests failed after the settling time"
    REPORTED_OK = "the app was reported as ok after its clients had failed for 30 s"
    REPORTED_FAILED = "the app was reported as failed while all its clients succeeded"
    UNWANTED = "an unhealthy or replaced release responded after the settling time"
    INTERRUPTED = "requests failed during a step that should not disturb them"
    LOST = "a request failed during a step that must not lose any"
    INGRESS_DISTURBED = "a change on the edge node had a wrong effect"
    CRASHED = "the daemon exited"


@dataclasses.dataclass(frozen=True)
class Violation:
    kind: Kind
    node: int
    probe: Probe | None  # None if no probe has revealed it
    detail: str

    @property
    def symptom(self) -> tuple[Kind, str]:
        """Identifies the violation across runs, in which other nodes and apps may show it."""
        return self.kind, self.probe.path.value if self.probe else "daemon"


class Verdict:
    """Collects the results of one step.

    The step's action ended at `done`. Probes in `uninterrupted` must also succeed before the settling time has passed.
    Every request of the probes in `lossless` must succeed.
    """

    def __init__(self, expectations: Mapping[Probe, Expectation], uninterrupted: Iterable[Probe], done: float, settling: float,
                 lossless: Iterable[Probe] = ()) -> None:
        self._lossless = frozenset(lossless)
        self._expectations, self._uninterrupted = expectations, frozenset(uninterrupted)
        self._done, self._deadline = done, done + settling
        self._results: dict[Probe, list[Result]] = collections.defaultdict(list)
        self._wrong_results: dict[Probe, list[Result]] = {probe: [] for probe in expectations}

    def add(self, results: Iterable[Result]) -> None:
        for result in results:
            self._results[result.probe].append(result)
            if result.probe in self._expectations and not self._expectations[result.probe].accepts(result.responder):
                self._wrong_results[result.probe].append(result)

    def _quiet_series(self, probe: Probe) -> list[float]:
        """Returns the times of the requests since the end of the action or the last wrong result, relative to that moment."""
        since = max([self._done, *(result.began for result in self._wrong_results[probe][-1:])])
        return [result.began - since for result in self._results[probe] if result.began > since]

    def _needed_requests(self, probe: Probe) -> int:
        if not self._expectations[probe].required:
            return QUIET_REQUESTS
        return LATER_SERIES_REQUESTS if self._wrong_results[probe] else FIRST_SERIES_REQUESTS

    def _has_settled(self, probe: Probe) -> bool:
        quiet = self._quiet_series(probe)
        if not self._expectations[probe].required and not self._wrong_results[probe]:
            return bool(quiet)  # these requests may all time out, so a series would take long
        return len(quiet) >= self._needed_requests(probe) and quiet[-1] >= QUIET_TIME

    def _late_result(self, probe: Probe) -> Result | None:
        return next((result for result in self._wrong_results[probe] if result.began > self._deadline), None)

    def bursts(self) -> dict[Probe, int]:
        """Returns the probes that appear to work but have not settled, and the number of requests that each still needs."""
        counts = {probe: len(self._quiet_series(probe)) for probe in self._expectations if not self._late_result(probe)}
        return {probe: self._needed_requests(probe) - count for probe, count in counts.items()
                if REQUESTS_BEFORE_BURST <= count < self._needed_requests(probe)}

    def is_complete(self) -> bool:
        """Returns true if each probe has either settled, or had a wrong result after the settling time."""
        return all(self._has_settled(probe) or self._late_result(probe) for probe in self._expectations)

    def settling_time(self) -> float:
        """Returns the seconds from the end of the action to the last wrong result."""
        return max([0, *(result.began - self._done for probe in self._expectations for result in self._wrong_results[probe])])

    def _interruption(self, probe: Probe) -> list[Result]:
        for failed, group in itertools.groupby(self._results[probe], lambda result: result.responder is None):
            series = list(group)
            if failed and len(series) >= INTERRUPTION_REQUESTS and series[-1].began - series[0].began >= INTERRUPTION_TIME:
                return series
        return []

    def violations(self) -> list[Violation]:
        found = []
        for probe, results in self._results.items():
            if misrouted := [one for one in results if one.responder and is_misrouted(probe, one.responder)]:
                found.append(Violation(Kind.MISROUTED, probe.node, probe, f"{misrouted[0].describe()}, {len(misrouted)} times"))
        for probe in self._expectations:
            if late := self._late_result(probe):
                found.append(Violation(Kind.UNWANTED if late.responder else Kind.UNAVAILABLE, probe.node, probe, late.describe()))
            elif probe in self._uninterrupted and (series := self._interruption(probe)):
                detail = f"{series[0].describe()}, for {series[-1].began - series[0].began:.0f} s"
                found.append(Violation(Kind.INTERRUPTED, probe.node, probe, detail))
            elif probe in self._lossless and (lost := [one for one in self._results[probe] if one.responder is None]):
                detail = f"{lost[0].describe()}, {len(lost)} of {len(self._results[probe])} requests"
                found.append(Violation(Kind.LOST, probe.node, probe, detail))
        return found
