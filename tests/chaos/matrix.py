"""The fault matrix: what a row is, how it is run and shown."""
import contextlib
import dataclasses
import sys
import time
import traceback

import room as rooms
import traffic

ROWS = {}


@dataclasses.dataclass
class Row:
    name: str
    what: str
    holds: str
    run: object
    quick: bool
    spoils: bool
    config: str
    checks: str
    cluster: type


def row(name, what, holds, quick=False, spoils=False, config="", checks="MESOS_HTTP", cluster=rooms.Room):
    """`what` is done, `holds` must hold. quick: in every test run. spoils: the cluster is not used after.
    checks: the protocol of the app's health check, and so whether Mesos or Marathon runs it.
    cluster: the class of the cluster that the row needs."""
    def keep(function):
        ROWS[name] = Row(name, what, holds, function, quick, spoils, config, checks, cluster)
        return function
    return keep


class Skipped(Exception):
    """This machine cannot do it; the reason."""


class GaveUp(Exception):
    """What was waited for did not come; it is said already, and the rest of the row has no sense."""


class Round:
    """One run of a row: what it checked and measured."""

    def __init__(self, room, options):
        self.room, self.options, self.red, self.figures = room, options, [], []
        self.consistent_seconds = None  # from the end of the row until the cluster was consistent
        self.counts = []  # one entry for each call of count()

    def hold(self, what, holds, shown=""):
        print(f"  {'ok      ' if holds else 'FAILED  '}{what}{'' if holds else f': {shown}'}", flush=True)
        if not holds:
            self.red.append(what)

    def figure(self, text):
        print(f"          {text}", flush=True)
        self.figures.append(text)

    def until(self, what, condition, seconds=rooms.LIMIT):
        took = self.room.until(condition, seconds)
        self.hold(what, took is not None, f"timed out after {seconds} s")
        if took is None:
            raise GaveUp
        return took

    def traffic(self, *nodes):
        return traffic.Traffic(traffic.vip_clients(self.room, nodes or (1, 2), rooms.NAME))

    def unharmed(self, seen, lost_with=(), silent=()):
        """No connection failed, none that stood broke but to `lost_with`, all lookups but on `silent` were answered."""
        failed = seen.failed("connect") + seen.failed("reply")
        self.hold("no new connection failed", not failed, failed[:5])
        broken = seen.failed("kept", but=lost_with)
        self.hold("no established connection broke" + (f", except to node {lost_with}" if lost_with else ""), not broken, broken[:5])
        hearing = [c.node for c in seen.clients if c.node not in silent]
        unanswered = seen.failed("lookup", hearing)
        self.hold("no lookup failed" + (f", except on node {silent}" if silent else ""), not unanswered, unanswered[:5])
        trouble = seen.events("client")
        self.hold("the clients ran without errors", not trouble, trouble[:5])
        self.count(seen)

    def count(self, seen):
        tried = len(seen.events("connect")) + len(seen.events("reply"))
        failed = len(seen.failed("connect")) + len(seen.failed("reply"))
        lookups, lost = len(seen.events("lookup")), len(seen.failed("lookup"))
        broken = len(seen.failed("kept"))
        text = (f"{failed} of {tried} connections failed (slowest {seen.longest():.1f} s), {lost} of {lookups} lookups failed, "
                f"{broken} established connections broke")
        print(f"          {text}", flush=True)
        self.counts.append({"failed": failed, "connections": tried, "slowest_seconds": seen.longest(), "broken": broken, "text": text})

    def summary(self):
        consistent = [] if self.consistent_seconds is None else [f"consistent after {self.consistent_seconds:.1f} s"]
        return "; ".join([count["text"] for count in self.counts] + self.figures + consistent)


class Matrix:
    def __init__(self, build, options):
        self.build, self.options, self.room, self.config, self.done = build, options, None, None, []

    def prepare(self, wanted):
        config = (wanted.cluster, wanted.config, wanted.checks)
        if self.room is not None and self.config == config:
            return
        if reason := wanted.cluster.missing_prerequisite():
            raise Skipped(reason)
        self.close()
        self.config = config
        self.room = wanted.cluster(self.build, [rooms.app(checks=wanted.checks)], config=wanted.config)
        took, wrong = self.room.sound()
        if took is None:
            raise RuntimeError(f"the cluster did not become ready: {wrong}")

    def close(self):
        if self.room is not None:
            self.room.close()
            self.room = None

    def run(self, wanted):
        print(f"\n{wanted.name}: {wanted.what}", flush=True)
        begun, skipped, one = time.monotonic(), "", None
        try:
            self.prepare(wanted)
            one = Round(self.room, self.options)
            wanted.run(one)
            if not wanted.spoils:
                took, wrong = self.room.sound()
                one.hold("the cluster is consistent again", took is not None, wrong)
                one.consistent_seconds = took
            reports = self.room.reports()
            one.hold("the logs contain no sanitizer report or failed assertion", not reports, reports[:5])
        except Skipped as reason:
            skipped = str(reason)
            print(f"  SKIPPED: {skipped}", flush=True)
        except GaveUp:
            pass
        except Exception:
            one = one or Round(None, self.options)
            one.hold("the scenario ran to completion", False, traceback.format_exc())
        if wanted.spoils or (one and one.red):
            if one and one.red and self.room:
                self.show_logs()
            self.close()
        self.done.append((wanted, one, skipped, time.monotonic() - begun))

    def show_logs(self):
        for node in self.room.all_nodes():
            with contextlib.suppress(Exception):
                print(f"  --- node {node}\n" + "".join(f"  {line}\n" for line in self.room("logs", node).splitlines()[-25:]))

    def table(self, out=sys.stdout):
        """The table as docs have it: Markdown."""
        print("\n| Scenario | Fault | Expectation | Measurements | Result |\n|---|---|---|---|---|", file=out)
        for wanted, one, skipped, _ in self.done:
            verdict = "skipped" if skipped else "**failed**: " + "; ".join(one.red) if one.red else "passed"
            measured = skipped or one.summary()
            print(f"| {wanted.name} | {wanted.what} | {wanted.holds} | {measured} | {verdict} |", file=out)
        red = sum(bool(one and one.red) for _, one, _, _ in self.done)
        print(f"\n{len(self.done)} scenarios, {red} failed, {sum(bool(s) for _, _, s, _ in self.done)} skipped, "
              f"{sum(t for *_, t in self.done):.0f} s", file=out, flush=True)
        return red
