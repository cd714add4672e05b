"""Unit tests of the operations test. They need no cluster."""

import asyncio
import random
from unittest import mock

import pytest

from operations import model
from operations.clients import Clients
from operations.comparison import compare
from operations.execution import Outcome
from operations.model import Expectation, Path, Probe, Responder
from operations.sequences import PATTERN, generate, parse
from operations.shrinking import shrink
from operations.trial import Settings, Trial
from operations.verdict import Kind, Result, Verdict, Violation

INGRESS = Probe(1, Path.INGRESS, "shop")
VIP = Probe(2, Path.VIP, "shop")
BLUE = Responder("shop", "/shop-blue", 1, "http")
GREEN = Responder("shop", "/shop-green", 3, "http")
PLACEMENT = {"/shop-blue": frozenset({1, 2}), "/shop-green": frozenset({2, 3})}


def find_step(text, name):
    """Returns the last step of this name in a sequence."""
    return [step for step in parse(text).steps() if step.name == name][-1]


def expectation(text, step, probe=VIP, placement=PLACEMENT):
    return model.expect(find_step(text, step).state, placement, probe)


# Sequences


def test_a_seed_always_gives_the_same_sequence():
    assert generate(7) == generate(7)
    assert len({generate(seed) for seed in range(1, 31)}) == 30


@pytest.mark.parametrize("seed", range(1, 31))
def test_a_generated_sequence_can_be_replayed_from_its_text(seed):
    sequence = generate(seed)
    assert len(sequence.operations) == len(PATTERN)
    assert parse(str(sequence), sequence.layout.observer_count) == sequence
    assert sequence.without_baseline().is_applicable()


def test_thirty_seeds_cover_every_operation_in_both_layouts():
    covered = {(sequence.layout.observer_count, operation.name) for sequence in map(generate, range(1, 31)) for operation in sequence.operations}
    assert covered == {(observers, name) for observers in (1, 3) for kinds in PATTERN for name in kinds}


def test_upgrades_are_left_out_without_a_baseline():
    assert str(parse("deploy:shop roll-back-and-upgrade-muster:all reboot:2").without_baseline()) == "deploy:shop reboot:2"


@pytest.mark.parametrize("text", ["explode", "reboot:4", "deploy", "deploy:blog", "create:shop", "suspend:shop restart:shop"])
def test_an_invalid_sequence_is_rejected(text):
    with pytest.raises(ValueError):
        parse(text)


def test_the_workers_are_the_majority():
    layout = model.Layout(3)
    assert (list(layout.workers), list(layout.observers)) == ([1, 2, 3, 4], [5, 6, 7])


# Model


def test_only_the_new_release_may_respond_after_a_deployment():
    assert expectation("deploy:shop", "deploy a release") == Expectation(True, frozenset({BLUE._replace(release=3)}))


def test_a_pending_release_may_respond_only_by_task_name():
    assert expectation("roll-back:shop:cancel", "deploy a bad release") == Expectation(True, frozenset({BLUE}))
    by_name = expectation("roll-back:shop:cancel", "deploy a bad release", Probe(2, Path.TASK_NAME, "shop", "/shop-blue"))
    assert by_name.allowed == {BLUE, BLUE._replace(release=3)}


@pytest.mark.parametrize("step, allowed", [("start the idle app", {BLUE}), ("let the new tasks become healthy", {BLUE, GREEN}),
                                           ("stop the old app", {GREEN}), ("let the old tasks exit", {GREEN})])
def test_a_service_must_respond_throughout_a_blue_green_deployment(step, allowed):
    assert expectation("blue-green:shop:slow", step, INGRESS) == Expectation(True, frozenset(allowed))


@pytest.mark.parametrize("text, step", [("suspend:shop", "suspend the app"), ("delete:shop", "delete the app")])
def test_nothing_may_respond_for_an_app_without_instances(text, step):
    assert expectation(text, step) == Expectation(False, frozenset())


def test_an_instance_on_a_host_without_power_is_not_reachable():
    assert expectation("reboot:3", "power off the host", placement={"/shop-blue": frozenset({1, 3})}).required
    assert not expectation("reboot:3", "power off the host", placement={"/shop-blue": frozenset({3})}).required


def test_a_node_without_a_daemon_may_be_outdated():
    assert expectation("rename:shop:unseen", "delete the old app", INGRESS) == Expectation(False, None)
    assert expectation("rename:shop:unseen", "delete the old app", VIP) == Expectation(True, frozenset({GREEN}))


def test_every_node_calls_every_app_on_every_path():
    probes = model.probes(find_step("blue-green:shop:fast", "start the idle app").state)
    assert {(probe.node, probe.path) for probe in probes if probe.service == "shop"} == {
        (1, Path.INGRESS), *((node, path) for node in (1, 2, 3) for path in (Path.VIP, Path.VIP_NAME, Path.TASK_NAME))}
    assert {probe.app_id for probe in probes} == {"", "/shop-blue", "/shop-green", "/api-blue"}


# Verdict


def judge(responders, uninterrupted=(), done=0.0, required=True, lossless=()):
    """Evaluates one result per second from time 1, with a settling time of 20 s."""
    verdict = Verdict({VIP: Expectation(required, frozenset({BLUE} if required else ()))}, uninterrupted, done, 20, lossless)
    verdict.add(Result(VIP, second, responder) for second, responder in enumerate(responders, 1))
    return verdict.is_complete(), [violation.kind for violation in verdict.violations()]


@pytest.mark.parametrize("responders, expected", [
    ([BLUE] * 24, (False, [])),
    ([BLUE] * 25, (True, [])),
    ([BLUE] * 3 + [None] + [BLUE] * 49, (False, [])),
    ([None] * 20 + [BLUE] * 50, (True, [])),
    ([None] * 21, (True, [Kind.UNAVAILABLE])),
    ([BLUE, GREEN] * 11, (True, [Kind.UNWANTED])),
    ([BLUE._replace(port="admin")] + [BLUE] * 50, (True, [Kind.MISROUTED])),
    ([BLUE._replace(service="api")] + [BLUE] * 50, (True, [Kind.MISROUTED])),
])
def test_results_are_judged_by_the_settling_time(responders, expected):
    assert judge(responders) == expected


def test_results_from_before_the_end_of_the_action_do_not_complete_a_step():
    assert judge([BLUE] * 30, done=9) == (False, [])


def test_a_long_interruption_fails_only_a_step_that_should_cause_none():
    assert judge([None] * 9 + [BLUE] * 50, uninterrupted=[VIP]) == (True, [Kind.INTERRUPTED])
    assert judge([None] * 8 + [BLUE] * 50, uninterrupted=[VIP]) == (True, [])
    assert judge([None] * 9 + [BLUE] * 50) == (True, [])


def test_one_failed_request_fails_a_lossless_step():
    assert judge([BLUE, None] + [BLUE] * 50, lossless=[VIP]) == (True, [Kind.LOST])
    assert judge([BLUE] * 25, lossless=[VIP]) == (True, [])


def test_a_step_that_may_interrupt_a_path_is_not_lossless():
    assert Path.INGRESS in find_step("roll-back:shop:cancel", "roll back").lossless
    assert not find_step("roll-back:api:cancel", "roll back").lossless


def test_a_deleted_app_must_stop_responding():
    assert judge([BLUE] + [None] * 3, required=False) == (True, [])
    assert judge([BLUE] * 21, required=False) == (True, [Kind.UNWANTED])


def simulate_step(respond, settling=20):
    """Sends one request or burst per second, as a node's client does. Returns the violations and the duration."""
    verdict = Verdict({VIP: Expectation(True, frozenset({BLUE}))}, (), 0, settling)
    second = 0
    while not verdict.is_complete():
        second += 1
        for index in range(verdict.bursts().get(VIP, 1)):
            responder = respond(second)
            verdict.add([Result(VIP, second + index / 100, responder)])
            if responder is None:
                break
    return verdict.violations(), second


@pytest.mark.parametrize("wrong, rate, settling", [(None, 0.2, 20), (None, 0.2, 45), (None, 0.5, 20), (GREEN, 0.2, 20)])
def test_a_lasting_partial_failure_is_detected_in_99_percent_of_steps(wrong, rate, settling):
    generator = random.Random(1)
    steps = [simulate_step(lambda second: wrong if generator.random() < rate else BLUE, settling) for _ in range(500)]
    assert sum(bool(violations) for violations, _ in steps) >= 495


@pytest.mark.parametrize("outage", [0, 5, 20])
def test_a_step_ends_three_seconds_after_the_last_failure(outage):
    assert simulate_step(lambda second: BLUE if second > outage else None) == ([], outage + 3)


@pytest.mark.parametrize("responses, expected", [([BLUE] * 9, [BLUE] * 5), ([BLUE, OSError("refused"), BLUE], [BLUE, None])])
def test_a_burst_ends_at_its_size_or_at_the_first_failure(monkeypatch, responses, expected):
    monkeypatch.setattr("operations.clients.request", mock.AsyncMock(side_effect=responses))
    clients = Clients({}, None)
    asyncio.run(clients._record_burst(VIP, 5))
    assert [result.responder for result in clients._results] == expected


# Comparison


def failure(step, probe=INGRESS, detail="HTTP/1.1 503 Service Unavailable", problems=()):
    return Outcome(step, (Violation(Kind.UNAVAILABLE, probe.node, probe, detail),), 20, {probe.node: frozenset(problems)})


def test_the_comparison_lists_new_symptoms_and_slower_steps():
    step = find_step("deploy:shop", "deploy a release")
    passed, slow = Outcome(step), Outcome(step, settling_time=12)
    candidate = [passed, failure(step), failure(step), failure(step, VIP), slow, passed]
    baseline = [passed, passed, failure(step), failure(step), passed, failure(step)]
    assert [(one.candidate, len(one.violations)) for one in compare(candidate, baseline)] == [(failure(step), 1), (failure(step, VIP), 1), (slow, 0)]


# Trials

SCALING = parse("scale:shop:1 scale:api:1 scale:shop:2 scale:api:2 delete:api")


def run_failing_trial(monkeypatch, directory, failing="candidate"):
    """Every step fails on one of the two daemons. Returns whether the trial passed, and the steps that ran on the candidate."""
    steps = []

    def run_step(driver, clients, states, step, working):
        if driver.daemon == "candidate":
            steps.append(step)
        return failure(step) if driver.daemon == failing else Outcome(step), working

    def make_driver(state, binaries):
        driver = mock.MagicMock(daemon=binaries.tested.name)
        driver.__enter__.return_value = driver
        return driver

    monkeypatch.setattr("operations.execution.Driver", make_driver)
    monkeypatch.setattr("operations.execution.Clients", mock.MagicMock())
    monkeypatch.setattr("operations.execution.run_step", run_step)
    settings = Settings(directory / "candidate", directory / "baseline", directory, 0, False)
    return Trial("trial", SCALING, settings).run(), len(steps)


def test_three_failures_in_a_row_end_and_fail_a_sequence(monkeypatch, tmp_path):
    assert run_failing_trial(monkeypatch, tmp_path) == (False, 3)


def test_a_baseline_that_ends_early_is_reported(monkeypatch, tmp_path, capsys):
    assert run_failing_trial(monkeypatch, tmp_path, failing="baseline") == (True, len(SCALING.steps()))
    assert "the comparison is incomplete" in capsys.readouterr().out


# Shrinking

LONG = parse("deploy:api create:blog reboot:2 suspend:shop restart-master:failover scale:shop:3 deploy:api deploy:blog")


def test_shrinking_keeps_the_cause_and_what_the_failed_operation_needs():
    def still_fails(sequence):
        assert sequence.is_applicable()
        return "restart-master:failover" in str(sequence)

    assert str(shrink(LONG, still_fails, 50)) == "create:blog restart-master:failover deploy:blog"


def test_shrinking_first_tries_the_failed_operation_alone():
    assert str(shrink(parse("deploy:api reboot:2 restart:api deploy:shop"), lambda sequence: True, 1)) == "deploy:shop"


@pytest.mark.parametrize("max_runs", [0, 3])
def test_shrinking_is_bounded_and_repeats_no_run(max_runs):
    runs = []
    assert shrink(LONG, runs.append, max_runs) == LONG
    assert len(runs) == len(set(runs)) == max_runs
