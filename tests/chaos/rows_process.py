"""Processes that die or stand still: daemons, who publishes, backends, the master."""
import random
import time

from matrix import row

SEED = 8


def victim(room):
    """A node that does not publish and has no client."""
    return next(n for n in room.others(1, 2) if n != room.publisher())


def down(room, node, status="daemon_down"):
    return lambda: all(room.statuses(n).get(node) == status for n in room.others(node))


@row("daemon-killed", "Kill a client's daemon with SIGKILL; restart it after all nodes have detected the failure", quick=True,
     holds="no connection fails; no backend is removed; only that node's lookups pause")
def daemon_killed(r):
    with r.traffic() as seen:
        r.room("kill-agent", 1)
        r.figure(f"detected everywhere in {r.until('all nodes report daemon_down', down(r.room, 1)):.1f} s")
        r.hold("no backend was removed", all(r.room.backends(n) == r.room.truth() for n in r.room.others(1)))
        seen.steady()
        r.room.start(1)
        seen.steady(60)
    r.unharmed(seen, silent=[1])
    r.figure(f"local lookups paused {seen.pause([1]):.1f} s")


@row("daemon-killed-often", "Kill and immediately restart a client's daemon 20 times, at random intervals",
     holds="no connection fails")
def daemon_killed_often(r):
    rng = random.Random(SEED)
    with r.traffic() as seen:
        for _ in range(20):
            r.room.restart(1)
            time.sleep(rng.random())
        seen.steady(60)
    r.unharmed(seen, silent=[1])
    r.figure(f"local lookups paused up to {seen.pause([1]):.1f} s")


@row("daemon-frozen", "Stop a client's daemon with SIGSTOP; resume it after all nodes have detected the failure",
     holds="no connection fails; no backend is removed; only that node's lookups pause")
def daemon_frozen(r):
    with r.traffic() as seen:
        with r.room.stopped(r.room.pid(1)):
            r.figure(f"detected everywhere in {r.until('all nodes report daemon_down', down(r.room, 1)):.1f} s")
            r.hold("no backend was removed", all(r.room.backends(n) == r.room.truth() for n in r.room.others(1)))
            seen.steady()
        seen.steady(60)
    r.unharmed(seen, silent=[1])


def succession(r, act):
    """Who publishes goes silent; what changes while it is reaches all the others."""
    first = r.room.publisher()
    clients = r.room.others(first)[:2]
    with r.traffic(*clients) as seen:
        with act(first):
            r.figure(f"failover in {r.until('another node becomes the publisher', lambda: r.room.publisher(clients[0]) not in (None, first)):.1f} s")
            r.room("scale", "/web", 4)
            took = r.until("an update reaches the other nodes", lambda: not differing(r.room, r.room.others(first), 4))
            r.figure(f"update propagated in {took:.1f} s")
            r.room("scale", "/web", 6)
            r.until("a second update reaches the other nodes", lambda: not differing(r.room, r.room.others(first), 6))
        seen.steady(40)
    # Tasks that are killed on purpose end their connections; they drain before.
    failed = seen.failed("connect") + seen.failed("reply")
    r.hold("no new connection failed", not failed, failed[:5])
    r.hold("no lookup failed", not seen.failed("lookup"), seen.failed("lookup")[:5])
    r.count(seen)


def differing(room, nodes, count):
    truth = room.truth()
    return len(truth) != count or any(room.backends(n) != truth for n in nodes)


class Killed:
    def __init__(self, room, node):
        self.room, self.node = room, node

    def __enter__(self):
        self.room("kill-agent", self.node)

    def __exit__(self, *_):
        self.room.start(self.node)


@row("publisher-killed", "Kill the publisher with SIGKILL", quick=True,
     holds="another node becomes the publisher; updates reach all nodes; no new connection or lookup fails on other nodes")
def publisher_killed(r):
    succession(r, lambda node: Killed(r.room, node))


@row("publisher-frozen", "Stop the publisher with SIGSTOP, then resume it",
     holds="another node becomes the publisher; updates reach all nodes; no new connection or lookup fails on other nodes")
def publisher_frozen(r):
    succession(r, lambda node: r.room.stopped(r.room.pid(node)))


@row("daemons-killed", "Kill all daemons with SIGKILL, then restart them",
     holds="no connection fails; lookups pause until the restart")
def daemons_killed(r):
    with r.traffic() as seen:
        for node in r.room.all_nodes():
            r.room("kill-agent", node)
        seen.steady(40)
        begun = time.monotonic()
        for node in r.room.all_nodes():
            r.room.start(node)
        r.until("every node is ready", lambda: not r.room.wrong())
        r.figure(f"recovered {time.monotonic() - begun:.1f} s after the restart")
        seen.steady()
    r.unharmed(seen, silent=[1, 2])


@row("backend-killed", "Kill a backend with SIGKILL; Mesos replaces it", quick=True,
     holds="only connections that the killed backend had accepted are lost")
def backend_killed(r):
    with r.traffic() as seen:
        killed = r.room.ps()["tasks"][0]
        begun = time.monotonic()
        r.room("kill", "--app", "/web", "--instance", "1", "--signal", "KILL")
        r.until("all nodes remove the killed backend", lambda: not r.room.wrong())
        seen.steady(60)
    refused = seen.failed("connect")
    r.hold("no connection failed before it was accepted", not refused, refused[:5])
    late = [e for e in seen.failed("reply") if e["at"] > begun + 1]
    r.hold("only connections to the killed backend were lost", not late, late[:5])
    broken = seen.failed("kept", but=[int(killed["node"][4:])])
    r.hold("no connection to another backend broke", not broken, broken[:5])
    r.hold("no lookup failed", not seen.failed("lookup"), seen.failed("lookup")[:5])
    r.count(seen)


@row("backend-frozen", "Stop a backend with SIGSTOP, so that it accepts connections but does not respond",
     holds="only connections that it accepted before its health check failed hang or fail")
def backend_frozen(r):
    with r.traffic() as seen:
        frozen = r.room.ps()["tasks"][0]
        with r.room.stopped(frozen["pid"]):
            took = r.until("all nodes remove the stopped backend",
                           lambda: all(frozen["address"] not in (r.room.backends(n) or {frozen["address"]}) for n in r.room.all_nodes()))
            out = time.monotonic()
            seen.steady(60)
    late = [e for e in seen.failed("connect") + seen.failed("reply") if e["at"] > out]
    r.hold("no connection failed after the removal", not late, late[:5])
    r.hold("no connection was refused", not seen.failed("connect"), seen.failed("connect")[:5])
    broken = seen.failed("kept", but=[int(frozen["node"][4:])])
    r.hold("no connection to another backend broke", not broken, broken[:5])
    r.hold("no lookup failed", not seen.failed("lookup"), seen.failed("lookup")[:5])
    r.figure(f"removed after {took:.1f} s")
    r.count(seen)


@row("master-killed", "Kill the Mesos master, then restart it", quick=True,
     holds="no connection or lookup fails; no backend is removed; updates resume afterward")
def master_killed(r):
    with r.traffic() as seen:
        r.room("master", "kill")
        seen.steady(100)
        before = r.room.truth()
        r.hold("no backend was removed", all(r.room.backends(n) == before for n in r.room.all_nodes()))
        r.room("master", "start")
        r.room.until(lambda: r.room.ps()["master"] == "leading", 60)
        r.until("all Mesos agents reregister", lambda: not r.room.wrong())
        seen.steady()
    r.unharmed(seen)
    r.room("scale", "/web", 5)
    r.figure(f"update propagated in {r.until('an update reaches all nodes', lambda: not differing(r.room, r.room.all_nodes(), 5)):.1f} s")
    r.room("scale", "/web", 6)


@row("master-failover", "Fail over to another master, which learns of the Mesos agents only as they reregister",
     holds="no connection or lookup fails; no backend is removed")
def master_failover(r):
    with r.traffic() as seen:
        fewest = [99]

        def back():
            fewest[0] = min(fewest[0], *(len(r.room.backends(n) or "......") for n in r.room.all_nodes()))
            return r.room.ps()["master"] == "leading" and not r.room.wrong()
        r.room("master", "failover")
        r.until("all Mesos agents reregister", back)
        r.hold("no backend was removed", fewest[0] == 6, fewest[0])
        seen.steady()
    r.unharmed(seen)
