"""A long wait calls its condition less often, but only where no test depends on the rate."""

import pytest

from testkit import WaitTimeout, poll, wait_until, waiting


class Clock:
    def __init__(self):
        self.now = 0.0
        self.calls = []

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds

    def never(self):
        self.calls.append(self.now)
        return False

    def longest_gap(self):
        return max(later - earlier for earlier, later in zip(self.calls, self.calls[1:]))


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.delenv("MUSTER_TIMING", raising=False)
    monkeypatch.setattr(waiting, "time", Clock())
    return waiting.time


def test_long_wait_backs_off_and_ends_at_its_deadline(clock):
    with pytest.raises(WaitTimeout):
        wait_until(clock.never, timeout=15)
    assert (clock.calls[1], clock.longest_gap(), clock.calls[-1]) == pytest.approx((0.1, 1, 15))


def test_explicit_interval_and_poll_keep_their_rate(clock):
    with pytest.raises(WaitTimeout):
        wait_until(clock.never, timeout=15, interval=0.1)
    assert not poll(clock.never, timeout=15)
    assert clock.longest_gap() == pytest.approx(0.1)


def test_timing_stage_keeps_the_rate(clock, monkeypatch):
    monkeypatch.setenv("MUSTER_TIMING", "1")
    with pytest.raises(WaitTimeout):
        wait_until(clock.never, timeout=15)
    assert clock.longest_gap() == pytest.approx(0.1)
