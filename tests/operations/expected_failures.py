"""The known faults of the daemon. Remove an entry together with its fault."""

import dataclasses
from collections.abc import Callable, Iterable

from .execution import Outcome
from .model import Path
from .plan import DNS_PATHS
from .verdict import Kind, Violation

HTTP_503 = "HTTP/1.1 503"
FAILED_REQUESTS = (Kind.UNAVAILABLE, Kind.INTERRUPTED)
INGRESS = frozenset({Path.INGRESS})


@dataclasses.dataclass(frozen=True)
class ExpectedFailure:
    description: str
    sequences: tuple[str, ...]  # the fixed sequences that must show it
    kinds: tuple[Kind, ...]
    paths: frozenset[Path]
    applies: Callable[[Outcome, Violation], bool]

    def matches(self, outcome: Outcome, violation: Violation) -> bool:
        return (violation.kind in self.kinds and violation.probe is not None and violation.probe.path in self.paths and
                self.applies(outcome, violation))


def service_of(violation: Violation) -> str:
    return violation.probe.service if violation.probe else ""


def is_step(outcome: Outcome, violation: Violation, operations: tuple[str, ...], step: str) -> bool:
    """Returns true for this step of one of the operations, if the operation is on the service that failed."""
    operation = outcome.step.operation
    return operation.name in operations and outcome.step.name == step and operation.arguments[0] == service_of(violation)


def has_happened(outcome: Outcome, *operations: str) -> bool:
    return any(str(operation) in operations for operation in outcome.step.history)


def is_shadowed(outcome: Outcome, violation: Violation) -> bool:
    return violation.detail.startswith(HTTP_503) and "route_shadowed" in outcome.problems[violation.node]


def is_blocked_by_stopping_app(outcome: Outcome, violation: Violation) -> bool:
    return is_step(outcome, violation, ("rename", "blue-green"), "stop the old app") and violation.detail.startswith(HTTP_503)


def is_blocked_by_resumed_app(outcome: Outcome, violation: Violation) -> bool:
    earlier = [one for one in outcome.step.history[:-1] if one.name == "blue-green" and one.arguments[0] == service_of(violation)]
    return is_step(outcome, violation, ("blue-green",), "start the idle app") and bool(earlier) and is_shadowed(outcome, violation)


def is_blocked_by_deleted_app(outcome: Outcome, violation: Violation) -> bool:
    return has_happened(outcome, f"rename:{service_of(violation)}:unseen") and is_shadowed(outcome, violation)


def is_behind_egress_filter(outcome: Outcome, violation: Violation) -> bool:
    return str(outcome.step) == f"filter-egress:{violation.node}: load the egress filter"


def uses_new_port_index(outcome: Outcome, violation: Violation) -> bool:
    operation = outcome.step.operation
    return (operation.name == "change-ports" and operation.arguments[0] == service_of(violation) and
            ("port admin" in violation.detail or (outcome.step.name == "start the new tasks" and violation.detail.startswith(HTTP_503))))


EXPECTED_FAILURES = (
    ExpectedFailure("a stopping app keeps the route from its healthy successor",
                    ("old-app-stops-slowly",), FAILED_REQUESTS, INGRESS, is_blocked_by_stopping_app),
    ExpectedFailure("a suspended app takes its route back before it is healthy",
                    ("suspended-app-starts-slowly",), FAILED_REQUESTS, INGRESS, is_blocked_by_resumed_app),
    ExpectedFailure("an app that was deleted while the daemon was stopped keeps its route",
                    ("app-deleted-while-edge-daemon-stopped",), FAILED_REQUESTS, INGRESS, is_blocked_by_deleted_app),
    ExpectedFailure("the conntrack exemption for DNS makes a stateful egress filter drop the apps' queries",
                    ("egress-filter-for-users",), FAILED_REQUESTS, DNS_PATHS, is_behind_egress_filter),
    ExpectedFailure("the ingress applies a new release's port index to the old tasks",
                    ("public-port-moves",), (Kind.MISROUTED, Kind.UNWANTED, Kind.UNAVAILABLE), INGRESS, uses_new_port_index),
)


def find_expected(outcome: Outcome, violation: Violation) -> ExpectedFailure | None:
    return next((expected for expected in EXPECTED_FAILURES if expected.matches(outcome, violation)), None)


def unexpected_violations(outcome: Outcome) -> list[Violation]:
    return [violation for violation in outcome.violations if not find_expected(outcome, violation)]


def absent_failures(sequence_name: str, outcomes: Iterable[Outcome]) -> list[ExpectedFailure]:
    """Returns the failures that a fixed sequence should have shown, but did not."""
    seen = {find_expected(outcome, violation) for outcome in outcomes for violation in outcome.violations}
    return [expected for expected in EXPECTED_FAILURES if sequence_name in expected.sequences and expected not in seen]
