"""Finds the steps at which the candidate does worse than the baseline."""

import dataclasses
from collections.abc import Iterable

from .execution import Outcome
from .verdict import Violation

SLOWER_MARGIN = 5.0  # seconds; smaller differences are noise on a busy machine


@dataclasses.dataclass(frozen=True)
class Regression:
    candidate: Outcome
    baseline: Outcome
    violations: tuple[Violation, ...]  # those that the baseline does not have; empty if the candidate is only slower


def compare(candidate: Iterable[Outcome], baseline: Iterable[Outcome]) -> list[Regression]:
    """Compares two runs of one sequence, as far as both ran."""
    found = []
    for new, old in zip(candidate, baseline):
        known = {violation.symptom for violation in old.violations}
        violations = tuple(violation for violation in new.violations if violation.symptom not in known)
        if violations or new.settling_time > old.settling_time + SLOWER_MARGIN:
            found.append(Regression(new, old, violations))
    return found
