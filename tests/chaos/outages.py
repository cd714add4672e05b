"""Relates client events to the periods in which a fault was in effect."""
import contextlib
import time


class Outages:
    """Periods on the monotonic clock, which the clients share."""

    def __init__(self):
        self.periods = []

    @contextlib.contextmanager
    def record(self):
        start = time.monotonic()
        try:
            yield
        finally:
            self.periods.append((start, time.monotonic()))

    def longest_seconds(self):
        return max(end - start for start, end in self.periods)

    def unaffected(self, events):
        """Returns the client events that were not in progress during any of the periods."""
        return [event for event in events
                if not any(event["at"] <= end and start <= event["at"] + event["ms"] / 1000 for start, end in self.periods)]
