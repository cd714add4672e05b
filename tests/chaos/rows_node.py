"""What happens to one node: its rules, its disk, its limits, its clock, its kernel."""
import time

from matrix import row
from outages import Outages
from rows_network import changes, nothing_failed

STATE = "/run/muster-dev/state"


def only_before(r, seen, back):
    """What failed on node 1 had begun before it was mended."""
    failed = seen.failed("connect") + seen.failed("reply")
    late = [e for e in failed if e["at"] > back]
    r.hold("no connection failed after the repair", not late, late[:5])
    r.hold("no lookup failed", not seen.failed("lookup"), seen.failed("lookup")[:5])
    elsewhere = [e for e in seen.failed("connect", [2]) + seen.failed("reply", [2])]
    r.hold("nothing failed on other nodes", not elsewhere, elsewhere[:5])
    r.count(seen)


@row("rules-flushed", "Run `nft flush ruleset` three times on a client's node", quick=True,
     holds="the rules are restored; no later connection fails; other nodes are unaffected")
def rules_flushed(r):
    took = []
    with r.traffic() as seen:
        for _ in range(3):
            r.room.sh(1, "nft flush ruleset")
            took.append(r.until("the rules are restored", lambda: "chain retry" in r.room.sh(1, "nft list table ip muster 2>/dev/null || :")))
            back = time.monotonic()
            seen.steady(40)
    only_before(r, seen, back)
    r.figure(f"restored in {max(took):.1f} s")


@row("rules-reloaded", "Reload a stateful firewall with `flush ruleset` on a client's node, while its daemon pauses for 0.3 s",
     holds="no connection fails or breaks; connections that began before the repair are delayed")
def rules_reloaded(r):
    with r.traffic() as seen:
        with r.room.stopped(r.room.pid(1)):  # as on a busy node, so that some connections begin without rules
            r.room.sh(1, "nft 'flush ruleset; table inet firewall { chain input { type filter hook input priority 0; ct state invalid drop; }; }'")
            time.sleep(0.3)
        seen.steady(60)
        r.room.sh(1, "nft delete table inet firewall")
    r.unharmed(seen, silent=[1])


def listed(room):
    """Returns the lines of muster's IPv4 rules and routes on node 1, without the sets that traffic fills."""
    return room.sh(1, "nft -s list table ip muster 2>/dev/null | sed -E '/set retried|set refusals_|set used_|set udp_overflow|map udp_responses/,/^\t}/d'; "
                      "ip route show table all proto 109; ip route show table all proto 110").splitlines()


@row("rules-edited", "Delete muster's map elements, a chain's rules, the table and the route on a client's node, one at a time",
     holds="each object is restored; no later connection fails; other nodes are unaffected")
def rules_edited(r):
    deeds = {"the VIP map": "nft flush map ip muster vips_tcp",
             "the slot map": "nft flush map ip muster slots_tcp",
             "a chain's rules": "nft flush chain ip muster retry",
             "the table": "nft delete table ip muster",
             "the route": "ip route del 11.0.0.0/8 table all || ip route flush proto 109; ip route flush table local proto 110"}
    slowest = 0.0
    with r.traffic() as seen:
        for what, deed in deeds.items():
            whole = len(listed(r.room))
            r.room.sh(1, deed)
            slowest = max(slowest, r.until(f"{what}: restored", lambda: len(listed(r.room)) == whole and not r.room.wrong([1])))
            back = time.monotonic()
            seen.steady(40)
    only_before(r, seen, back)
    r.figure(f"restored within {slowest:.1f} s")


@row("rules-of-others", "Rewrite unrelated nftables rules ten times per second on a client's node",
     holds="no connection or lookup fails; muster makes no repairs")
def rules_of_others(r):
    def cpu():
        fields = open(f"/proc/{r.room.pid(1)}/stat").read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / 100
    with r.traffic() as seen:
        before, repairs, begun = cpu(), r.room.metric(1, "muster_lb_reconcile_repairs_total"), time.monotonic()
        for _ in range(15):
            r.room.sh(1, "for i in 1 2 3 4 5 6 7 8 9 10; do nft 'add table ip other; flush table ip other; add chain ip other c; add rule ip other c counter'; sleep 0.1; done")
        spent, took = cpu() - before, time.monotonic() - begun
        changes(r, seen, 2)
        r.room.sh(1, "nft delete table ip other")
    r.hold("muster made no repairs", repairs is not None and r.room.metric(1, "muster_lb_reconcile_repairs_total") == repairs)
    r.figure(f"{100 * spent / took:.0f} % of a core")
    nothing_failed(r, seen)


def restarts_and_changes(r, seen):
    r.room.restart(1)
    r.until("the restarted daemon is ready", lambda: not r.room.wrong())
    changes(r, seen, 2)


@row("disk-full", "Fill the state directory of a client's node and restart the daemon", quick=True,
     holds="the daemon becomes ready and logs the write error; no connection fails")
def disk_full(r):
    with r.traffic() as seen:
        r.room.sh(1, f"cp -a {STATE} /run/muster-dev/kept; mount -t tmpfs -o size=64k none {STATE}; cp -a /run/muster-dev/kept/. {STATE}/; "
                     f"cat /dev/zero >{STATE}/filler 2>/dev/null || :")
        restarts_and_changes(r, seen)
        r.hold("the log reports the write error", "No space left" in r.room("logs", 1))
        r.room.sh(1, f"umount {STATE}; rm -rf /run/muster-dev/kept")
    nothing_failed_but(r, seen, 1)


def nothing_failed_but(r, seen, node, restarts=None):
    """Permits failed lookups on `node`, whose daemon was restarted. `restarts` maps other nodes to the Outages of their daemons."""
    failed = seen.failed("connect") + seen.failed("reply")
    r.hold("no new connection failed", not failed, failed[:5])
    lost = [event for other in {c.node for c in seen.clients} - {node}
            for event in (restarts or {}).get(other, Outages()).unaffected(seen.failed("lookup", [other]))]
    r.hold(f"no lookup failed except on node {node}" + "".join(f", and on node {n} during its restart" for n in restarts or () if n != node), not lost, lost[:5])
    r.count(seen)
    r.figure(f"local lookups paused {seen.pause([node]):.1f} s")


@row("disk-read-only", "Make the state directory of a client's node read-only and restart the daemon",
     holds="the daemon becomes ready and logs the write error; no connection fails")
def disk_read_only(r):
    with r.traffic() as seen:
        r.room.sh(1, f"mount --bind {STATE} {STATE}; mount -o remount,ro,bind {STATE}")
        restarts_and_changes(r, seen)
        r.hold("the log reports the write error", "Read-only file system" in r.room("logs", 1))
        r.room.sh(1, f"umount {STATE}")
    nothing_failed_but(r, seen, 1)


SPOILT = {"truncated": "truncate -s $(($(stat -c %s F) / 2)) F",
          "emptied": "truncate -s 0 F",
          "with one byte changed": "printf X | dd of=F bs=1 seek=$(($(stat -c %s F) / 3)) conv=notrunc 2>/dev/null",
          "replaced by random data": "head -c 20000 /dev/urandom >F",
          "with random data appended": "head -c 100 /dev/urandom >>F",
          "replaced by a directory": "rm -f F; mkdir F"}


@row("state-spoilt", "Damage each saved file (state, names, node, members) in six ways, restarting the daemon each time",
     holds="the daemon becomes ready without the damaged file; no connection fails")
def state_spoilt(r):
    with r.traffic() as seen:
        for name in ("state", "names", "node", "members"):
            for what, deed in SPOILT.items():
                r.until(f"the file {name} exists", lambda: "yes" in r.room.sh(1, f"[ -f {STATE}/{name} ] && echo yes || :"))
                r.room("kill-agent", 1)
                r.room.sh(1, deed.replace("F", f"{STATE}/{name}"))
                r.room.start(1)
                r.until(f"{name} {what}: the daemon is ready", lambda: not serves(r.room, 1))
                if what == "replaced by a directory":
                    r.room.sh(1, f"rm -rf {STATE}/{name}")
                    r.room.restart(1)
                    r.until("the daemon is ready again", lambda: not serves(r.room, 1))
    nothing_failed_but(r, seen, 1)


def serves(room, node):
    """What a node lacks by itself; others may know it under more than one id for a while."""
    vips, status = room.look(node, "/v1/vips", "/v1/status")
    if not status or not status["ready"] or not status["lb"]["healthy"]:
        return f"node {node}: {status}"
    return "" if room.backends_of(vips) == room.truth() else "the backends differ from the running tasks"
