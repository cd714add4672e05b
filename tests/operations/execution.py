"""Runs one sequence on one cluster."""

import dataclasses
import pathlib
import time
from collections.abc import Callable, Mapping

from . import model
from .app_states import AppStates
from .clients import Clients
from .driver import Binaries, Driver
from .model import Probe
from .plan import Step
from .sequences import Sequence
from .verdict import Kind, Verdict, Violation

# A lasting fault fails every later step, and each of them would take its whole settling time.
MAX_FAILED_STEPS_IN_A_ROW = 3


@dataclasses.dataclass(frozen=True)
class Outcome:
    step: Step
    violations: tuple[Violation, ...] = ()
    settling_time: float = 0
    problems: Mapping[int, frozenset[str]] = dataclasses.field(default_factory=dict)  # of the nodes that have a violation


def run_step(driver: Driver, clients: Clients, states: AppStates, step: Step, working: frozenset[Probe]) -> tuple[Outcome, frozenset[Probe]]:
    """`working` has the probes that succeeded before the step. Returns the outcome, and the probes that succeed after it."""
    clients.probes = model.probes(step.state)
    clients.loaded = frozenset(probe for probe in working if probe.path in step.lossless)
    for action in step.actions:
        action(driver)
    placement = driver.wait_for_tasks(step.state)
    expectations = {probe: model.expect(step.state, placement, probe) for probe in clients.probes}
    required = frozenset(probe for probe, expectation in expectations.items() if expectation.required)
    uninterrupted = [probe for probe in working & required if probe.path not in step.may_interrupt]
    verdict = Verdict(expectations, uninterrupted, time.monotonic(), step.settling, clients.loaded & required)
    while not verdict.is_complete():
        time.sleep(0.3)
        results = clients.take_results()
        verdict.add(results)
        states.check.add_results(results)
        clients.bursts = verdict.bursts()

    violations = verdict.violations()
    failed_probes = {violation.probe for violation in violations if violation.probe}
    violations += states.take_violations(was_connected=not step.may_interrupt)
    violations += [Violation(Kind.CRASHED, node, None, how) for node, how in driver.crashed_daemons(step.state).items()]
    violations += [Violation(Kind.INGRESS_DISTURBED, model.EDGE_NODE, None, what) for what in driver.ingress.take_failures()]
    problems = {node: driver.problems(node) for node in {violation.node for violation in violations}}
    return Outcome(step, tuple(violations), verdict.settling_time(), problems), required - failed_probes


def run_sequence(sequence: Sequence, binaries: Binaries, logs: pathlib.Path, on_outcome: Callable[[Outcome], None]) -> list[Outcome]:
    """Returns the outcome of each step that ran, and saves the cluster's logs. Only failed steps end the run early."""
    steps = sequence.steps()
    outcomes: list[Outcome] = []
    working: frozenset[Probe] = frozenset()
    with Driver(steps[0].state, binaries) as driver, Clients(driver.networks, driver.outside) as clients, AppStates(driver.networks) as states:
        try:
            for step in steps:
                outcome, working = run_step(driver, clients, states, step, working)
                outcomes.append(outcome)
                on_outcome(outcome)
                if sum(bool(one.violations) for one in outcomes[-MAX_FAILED_STEPS_IN_A_ROW:]) == MAX_FAILED_STEPS_IN_A_ROW:
                    break
        finally:
            driver.save_logs(logs)
    return outcomes
