"""Unit tests of the comparison between the apps' states and their clients' results."""

import pytest

from operations.app_states import AppStateCheck, Report
from operations.model import Path, Probe, Responder
from operations.verdict import Kind, Result

INGRESS = Probe(1, Path.INGRESS, "shop")
VIP = Probe(1, Path.VIP, "shop")
BLUE = Responder("shop", "/shop-blue", 1, "http")


def violations(state, failures=(), probe=VIP, app_id="/shop-blue", daemon_start=0, was_connected=True):
    """A client sends a request in each of 100 seconds. Two nodes report the state in second 50."""
    check = AppStateCheck()
    check.add_results(Result(probe, second, None if second in failures else BLUE) for second in range(100))
    reports = [Report(node, second, {app_id: state} if second == 50 else {}) for node in (1, 2) for second in range(daemon_start, 51)]
    assert check.take_violations(reports, 51, was_connected) == []
    return [(violation.kind, violation.node) for violation in check.take_violations([], 100, True)]


def test_an_app_is_not_ok_after_30_seconds_of_failures():
    assert violations("ok", range(20, 100)) == [(Kind.REPORTED_OK, 1)]


def test_all_connected_nodes_answer_for_the_ingress():
    assert violations("ok", range(100), INGRESS) == [(Kind.REPORTED_OK, 1), (Kind.REPORTED_OK, 2)]
    assert violations("ok", range(100), INGRESS, was_connected=False) == [(Kind.REPORTED_OK, 1)]


def test_an_app_has_not_failed_while_its_clients_succeed():
    assert violations("failed", range(40)) == [(Kind.REPORTED_FAILED, 1), (Kind.REPORTED_FAILED, 2)]


@pytest.mark.parametrize("state, failures", [("ok", range(21, 100)), ("ok", range(53)), ("inactive", range(100)), ("degraded", range(100)),
                                             ("failed", range(46)), ("failed", range(53, 100)), ("degraded", ())])
def test_transitions_and_other_states_pass(state, failures):
    assert violations(state, failures) == []


def test_a_daemon_does_not_answer_for_the_time_before_its_start():
    assert violations("ok", range(100), daemon_start=40) == []


def test_an_app_may_fail_while_another_one_serves_its_clients():
    assert violations("failed", app_id="/shop-green") == []


@pytest.mark.parametrize("ingress_seconds, expected", [(range(100), [Kind.REPORTED_FAILED]), ([*range(35), *range(65, 100)], [])])
def test_an_app_may_fail_while_the_edge_node_is_off(ingress_seconds, expected):
    check = AppStateCheck()
    check.add_results(Result(Probe(2, Path.VIP, "shop"), second, BLUE) for second in range(100))
    check.add_results(Result(INGRESS, second, BLUE) for second in ingress_seconds)
    assert [violation.kind for violation in check.take_violations([Report(2, 50, {"/shop-blue": "failed"})], 100, True)] == expected


def test_a_report_is_not_compared_with_the_whole_run():
    """A slow check holds the interpreter's lock, and the clients' requests then time out."""
    examined = set()

    class ObservedResult(Result):
        @property
        def began(self):
            examined.add(super().began)
            return super().began

    check = AppStateCheck()
    check.add_results(ObservedResult(VIP, second, BLUE) for second in range(10_000))
    examined.clear()
    reports = [Report(1, 9_900, {"/shop-blue": state}) for state in ("ok", "failed")]
    assert [violation.kind for violation in check.take_violations(reports, 10_000, True)] == [Kind.REPORTED_FAILED]
    assert len(examined) < 100
