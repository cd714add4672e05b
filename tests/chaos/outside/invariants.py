"""Decides whether a finished connection, or a sample of new connections, violates an invariant."""

import collections
from collections.abc import Sequence

from .records import NEVER, Connection, History, Period, Role, Task, overlaps
from .traffic import RESET

STALL_SECONDS = 5
MAX_MESSAGE_GAP_SECONDS = 4  # on a busy machine, a working connection can pause for this long before an interruption begins
# A task's count is binomial, with a standard deviation below 10. A fair run exceeds this tolerance less than once in a million tasks.
SAMPLES_PER_TASK, SHARE_TOLERANCE = 100, 0.55

FAILED_TO_CONNECT = "a new connection failed"
STALLED = "a connection to a live task stalled"
BROKEN = "a connection to a live task broke"
INCOMPLETE = "a response stalled or was truncated after its task had exited"
NOT_RESET = "a lost node's sender was not reset"
RESET_EARLY = "a lost node's client was reset before Mesos reported the loss"
UNEVEN = "the tasks' shares are uneven"


def trouble_began_at(connection: Connection) -> float:
    """Returns the latest time at which the cause of the connection's failure can have occurred."""
    if connection.pauses and connection.pauses[-1][1] >= connection.progress_at:
        return min(connection.pauses[-1][0] + MAX_MESSAGE_GAP_SECONDS, connection.ended_at)
    return connection.ended_at


def is_stall(connection: Connection, pause: Period, history: History) -> bool:
    """A response must also keep arriving after its task has exited."""
    task, (start, end) = connection.task, pause
    began_by = start + MAX_MESSAGE_GAP_SECONDS
    end = min(end, connection.moved_at())
    if task:
        end = min(end, task.lost_at, task.stopped_at if connection.role is Role.SENDER else NEVER)
    # TCP doubles its intervals, so the next attempt after an interruption can take as long as the interruption did.
    interrupted_at, resumed_at = start, start
    if connection.role is Role.LATE_READER:  # if its window update is lost, it waits for the server's next probe
        interrupted_at = connection.began_at
    for outage in history.outages:
        is_affected = start == connection.began_at or (task and outage.node == task.node)  # a SYN can go to any node
        if is_affected and overlaps([outage.period], start, began_by):
            if connection.is_established and not task:  # a node has completed the handshake, and was then lost
                return False
            resumed_at = max(resumed_at, outage.period[1])
    if connection.route.is_outside and connection.route.app.has_direct_return:  # a frozen ranking misses the latest change; see ADR 020
        resumed_at = max([resumed_at, *(period[1] for period in history.restarts if overlaps([period], start, began_by))])
    return end > resumed_at + (resumed_at - interrupted_at) + STALL_SECONDS


def judge_lost(connection: Connection, task: Task) -> str:
    if connection.has_moved(connection.ended_at):
        return ""
    if connection.error == RESET and connection.ended_at < task.reported_lost_at:
        return RESET_EARLY
    is_sending = connection.role is Role.SENDER and not connection.is_half_closed
    return NOT_RESET if is_sending and connection.error not in ("", RESET) else ""


def judge(connection: Connection, history: History) -> str:
    """Returns the violated invariant, or an empty string."""
    task, outages, failed_by = connection.task, history.outages, trouble_began_at(connection)
    if stall := next((pause for pause in connection.pauses if is_stall(connection, pause, history)), None):
        return INCOMPLETE if task and task.stopped_at < stall[0] + STALL_SECONDS else STALLED
    if task and task.lost_at <= connection.ended_at:
        return judge_lost(connection, task)
    if connection.has_moved(connection.ended_at):
        return ""
    if not task:
        return "" if overlaps((outage.period for outage in outages), connection.began_at, failed_by) else FAILED_TO_CONNECT
    if connection.received_bytes < connection.written_bytes:
        return BROKEN if connection.ended_at < task.stopped_at else INCOMPLETE
    return BROKEN if connection.error and connection.ended_at < task.stopped_at else ""


def uneven_shares(sample: Sequence[Connection], serving: Sequence[Task]) -> dict[str, int]:
    """Returns each task's count, unless exactly the serving tasks have about equal shares."""
    counts = collections.Counter({task.id: 0 for task in serving})
    counts.update(connection.task.id for connection in sample if connection.task)
    mean = counts.total() / len(serving)
    is_even = len(counts) == len(serving) and all(abs(count - mean) < SHARE_TOLERANCE * mean for count in counts.values())
    return {} if is_even else dict(counts)
