"""Each invariant of soak-outside fails for its violation, and each exception covers only its own case."""

import pytest

from outside import invariants
from outside.invariants import BROKEN, FAILED_TO_CONNECT, INCOMPLETE, NOT_RESET, RESET_EARLY, STALLED
from outside.records import App, Connection, History, Outage, Role, Route, Task
from outside.traffic import RESET, TIMEOUT

CLIENT, ENTRY_NODE = "192.0.2.2", "10.71.0.3"
LOST = {"lost_at": 20, "reported_lost_at": 22}


def judge(role=Role.SENDER, *, is_direct=True, moved_at=None, task={}, outages=(), restarts=(), ended_at=60, **fields):
    """The connection begins at 10. Its task is on node 1, unless `task` is None."""
    app = App("web", is_direct, 1, entry_changes=[(moved_at, moved_at)] if moved_at else [])
    server = None if task is None else Task("web.1", app, 1, **task)
    fields = {"source": CLIENT if is_direct else ENTRY_NODE, "progress_at": ended_at} | fields
    connection = Connection(Route(app, CLIENT, "10.200.0.1", True), role, 10_000, 10, task=server, ended_at=ended_at, **fields)
    return invariants.judge(connection, History(outages, restarts))


@pytest.mark.parametrize("case, expected", [
    ({"pauses": [(20, 24.9)]}, ""),
    ({"pauses": [(20, 25.1)]}, STALLED),
    ({"pauses": [(20, 26)], "moved_at": 20}, STALLED),
    ({"pauses": [(20, 26)], "moved_at": 20, "is_direct": False}, ""),
    ({"pauses": [(20, 60)], "moved_at": 30, "is_direct": False, "error": TIMEOUT}, STALLED),
    ({"pauses": [(20, 27)], "outages": [Outage(1, (20, 23))]}, ""),
    ({"pauses": [(20, 40)], "outages": [Outage(1, (20, 23))]}, STALLED),
    ({"pauses": [(20, 27)], "outages": [Outage(2, (20, 23))]}, STALLED),
    ({"pauses": [(20, 33)], "outages": [Outage(1, (30, 33))]}, STALLED),
    ({"pauses": [(20, 27)], "restarts": [(20, 23)]}, ""),
    ({"pauses": [(20, 33)], "restarts": [(20, 23)]}, STALLED),
    ({"pauses": [(20, 27)], "restarts": [(20, 23)], "is_direct": False}, STALLED),
    ({"error": RESET}, BROKEN),
    ({"error": RESET, "restarts": [(57, 60)]}, BROKEN),
    ({"error": RESET, "outages": [Outage(1, (57, 60))]}, BROKEN),
    ({"error": RESET, "moved_at": 59}, BROKEN),
    ({"error": RESET, "moved_at": 59, "source": ENTRY_NODE}, ""),
    ({"error": RESET, "task": {"stopped_at": 59}}, ""),
])
def test_connection_to_a_live_task(case, expected):
    assert judge(**case) == expected


@pytest.mark.parametrize("case, expected", [
    ({"received_bytes": 100}, ""),
    ({"received_bytes": 99}, INCOMPLETE),
    ({"received_bytes": 100, "pauses": [(20, 33)]}, ""),
    ({"received_bytes": 100, "pauses": [(20, 46)]}, INCOMPLETE),
])
def test_response_of_an_exited_task(case, expected):
    assert judge(Role.LATE_READER, task={"stopped_at": 15}, written_bytes=100, **case) == expected


@pytest.mark.parametrize("case, expected", [
    ({"error": RESET}, ""),
    ({"error": TIMEOUT}, NOT_RESET),
    ({"error": TIMEOUT, "is_direct": False}, NOT_RESET),
    ({"error": TIMEOUT, "is_direct": False, "restarts": [(24, 25)]}, NOT_RESET),
    ({"error": TIMEOUT, "restarts": [(24, 25)]}, NOT_RESET),
    ({"error": TIMEOUT, "role": Role.RECEIVER}, ""),
    ({"error": RESET, "ended_at": 21}, RESET_EARLY),
])
def test_connection_to_a_lost_node(case, expected):
    assert judge(task=LOST, pauses=[(20, case.get("ended_at", 60))], **case) == expected


@pytest.mark.parametrize("outages, expected", [([], FAILED_TO_CONNECT), ([Outage(2, (9, 12))], ""), ([Outage(2, (5, 8))], FAILED_TO_CONNECT)])
def test_new_connection_may_fail_only_during_an_outage(outages, expected):
    assert judge(task=None, error="refused", ended_at=10.1, outages=outages) == expected


@pytest.mark.parametrize("is_established, expected", [(True, ""), (False, STALLED)])
def test_request_may_hang_only_if_the_lost_node_had_accepted_it(is_established, expected):
    assert judge(task=None, error=TIMEOUT, pauses=[(10, 60)], outages=[Outage(2, (10, 12))], is_established=is_established) == expected


@pytest.mark.parametrize("counts, is_even", [((120, 80, 0), True), ((160, 40, 0), False), ((200, 0, 0), False), ((100, 99, 1), False)])
def test_shares_of_two_serving_tasks_and_a_drained_one(counts, is_even):
    app = App("web", True, 3)
    tasks, route = [Task(f"web.{number}", app, number) for number in range(3)], Route(app, CLIENT, "10.200.0.1", True)
    sample = [Connection(route, Role.REQUEST, 0, 0, task=task) for task, count in zip(tasks, counts) for _ in range(count)]
    assert (not invariants.uneven_shares(sample, tasks[:2])) == is_even
