"""The text of the test's report."""

import collections
from collections.abc import Iterable

from .comparison import Regression
from .execution import Outcome
from .verdict import Violation


def describe_violations(outcome: Outcome, violations: Iterable[Violation]) -> list[str]:
    """Returns one line for each symptom, with its nodes and one example."""
    groups = collections.defaultdict(list)
    for violation in violations:
        groups[violation.symptom].append(violation)
    lines = []
    for (kind, path), group in groups.items():
        nodes = ", ".join(map(str, sorted({violation.node for violation in group})))
        example = group[0]
        subject = f"{example.probe.app_id or example.probe.service}: " if example.probe else ""
        problems = ", ".join(sorted(outcome.problems[example.node])) or "none"
        lines.append(f"    {path} on node {nodes}: {kind.value} ({subject}{example.detail}; reported problems: {problems})")
    return lines


def describe_failures(outcomes: Iterable[Outcome]) -> list[str]:
    lines = []
    for outcome in outcomes:
        if outcome.violations:
            lines += [f"  FAILED at {outcome.step}", *describe_violations(outcome, outcome.violations)]
    return lines


def describe_regressions(regressions: Iterable[Regression]) -> list[str]:
    lines = []
    for regression in regressions:
        new, old = regression.candidate, regression.baseline
        if regression.violations:
            lines += [f"  worse than the baseline at {new.step}", *describe_violations(new, regression.violations)]
        else:
            lines.append(f"  slower than the baseline at {new.step}: settled after {new.settling_time:.0f} s instead of {old.settling_time:.0f} s")
    return lines


def describe_progress(outcome: Outcome) -> str:
    return "\n".join([f"{outcome.step}: settled after {outcome.settling_time:.1f} s" if not outcome.violations else f"{outcome.step}:",
                      *describe_violations(outcome, outcome.violations)])
