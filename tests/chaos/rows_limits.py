"""What a node runs out of, a kernel that refuses, a clock that jumps, other daemons beside ours."""
import contextlib
import errno
import os
import pathlib
import shutil
import subprocess
import time

import room as rooms
from matrix import Skipped, row
from outages import Outages
from rows_network import changes, nothing_failed
from rows_node import nothing_failed_but, serves
from rows_process import differing

HERE = pathlib.Path(__file__).parent


def shim(r):
    """The library that stands between a daemon and its kernel; built here, once."""
    if shutil.which("cc") is None:
        raise Skipped("no C compiler is installed")
    path = r.room.wrapper.with_name("shim.so")
    if not path.exists():
        subprocess.run(["cc", "-std=gnu11", "-O1", "-fPIC", "-shared", "-o", str(path), str(HERE / "shim.c"), "-ldl"], check=True)
    # A sanitizer wants to be the first library, and looks for leaks when the process ends.
    return f"export LD_PRELOAD={path} ASAN_OPTIONS=verify_asan_link_order=0:detect_leaks=0\n"


def limit(pid, *what):
    return subprocess.run(["prlimit", "--pid", str(pid), *what], check=True, capture_output=True, text=True).stdout.strip()


@row("descriptors", "Limit a client's daemon to two spare file descriptors while 60 HTTP and 20 DNS clients connect over TCP",
     holds="no connection or lookup fails; the same process recovers when the limit is raised")
def descriptors(r):
    pid = r.room.pid(1)
    with r.traffic() as seen:
        before = limit(pid, "--nofile", "--noheadings", "-o", "SOFT")
        limit(pid, f"--nofile={len(os.listdir(f'/proc/{pid}/fd')) + 2}:")
        r.room.sh(1, "for i in $(seq 60); do curl -s -m 3 http://localhost:61421/metrics >/dev/null & done; "
                     "for i in $(seq 20); do dig +tcp +tries=1 +time=2 @127.0.0.1 web.marathon.mesos >/dev/null & done; wait || :", check=False)
        for wanted in (5, 6):
            r.room("scale", "/web", wanted)
            r.until("an update reaches the other nodes", lambda: not differing(r.room, r.room.others(1), wanted))  # noqa: B023
            seen.steady()
        limit(pid, f"--nofile={before}:")
        r.until("the cluster recovers", lambda: not r.room.wrong())
        r.hold("the daemon did not restart", r.room.pid(1) == pid)
    nothing_failed(r, seen)


MEMORY = pathlib.Path("/sys/fs/cgroup/memory")
MORE = 256 << 10  # octets above what it has


@row("memory", "Limit a client's daemon to 256 KiB of spare memory, then start it with half of its usual memory",
     holds="the daemon keeps running or restarts; only connections that hit two removed backends are refused")
def memory(r):
    group = MEMORY / f"muster-chaos-{os.getpid()}"
    try:
        group.mkdir()
    except OSError as error:
        raise Skipped(f"cannot create a memory cgroup: {error}") from error

    def bound(octets):
        def taken():  # EBUSY: what a process that has ended leaves behind is still being given back
            with contextlib.suppress(OSError):
                (group / "memory.limit_in_bytes").write_text(str(octets))
                return True
            return False

        r.until("the kernel accepts the memory limit", taken)

    try:
        with r.traffic() as seen:
            r.room.before(1, f"echo $$ >{group}/cgroup.procs\n")
            r.room.restart(1)
            r.until("the daemon is ready", lambda: not r.room.wrong())
            pid, used = r.room.pid(1), int((group / "memory.usage_in_bytes").read_text())
            bound(used + MORE)
            for wanted in (5, 6, 5, 6):
                r.room("scale", "/web", wanted)
                r.until("an update reaches the other nodes", lambda: not differing(r.room, r.room.others(1), wanted))  # noqa: B023
                if not r.room.pid(1):
                    r.room.start(1)  # as systemd would
                r.room.sh(1, "for i in 1 2 3 4 5 6 7 8; do curl -s -m 3 http://localhost:61421/metrics >/dev/null & done; wait || :", check=False)
            r.figure(f"limit of {used / 2**20:.1f} MiB plus 256 KiB: {'kept running' if r.room.pid(1) == pid else 'killed and restarted'}")
            r.room.restart(1)  # within the bound it now has, then within half
            seen.steady()
            with contextlib.suppress(subprocess.CalledProcessError):
                r.room("kill-agent", 1)
            bound(used // 2)
            r.room.start(1)
            seen.steady(40)
            r.figure(f"start with half the memory: {'ready' if not serves(r.room, 1) else 'killed'}")
            bound(-1)
            r.room.before(1, "")
            r.room.restart(1)
            r.until("the cluster recovers", lambda: not r.room.wrong())
    finally:
        bound(-1)
        for pid in (group / "cgroup.procs").read_text().split():
            (MEMORY / "cgroup.procs").write_text(pid)
        group.rmdir()
    other = seen.failed("connect", [2]) + seen.failed("reply", [2]) + seen.failed("lookup", [2])
    r.hold("nothing failed on other nodes", not other, other[:5])
    strange = [e for e in seen.failed("connect", [1]) + seen.failed("reply", [1]) if e["wrong"] != "refused" or e["ms"] < 1000]
    r.hold("on this node, only connections that hit two removed backends failed", not strange, strange[:5])
    r.count(seen)


ERRORS = (errno.EPERM, errno.ENOBUFS, errno.EBUSY)
LAST_REQUEST = 150  # a start makes about 130


def started(r):
    """As systemd would: started again where it ended. How often that was."""
    ends = 0
    end = time.monotonic() + rooms.LIMIT
    while time.monotonic() < end and serves(r.room, 1):
        if not r.room.pid(1):
            ends += 1
            r.room.before(1, "")
            r.room.start(1)
        time.sleep(0.1)
    return ends


def has_syn_failover(room, node):
    """The nft driver creates the retry chain only if it found that the kernel supports SYN failover."""
    return room.try_on(node, "nft", "list", "chain", "ip", "muster", "retry")[0] == 0


def refusing(r, answers):
    before = shim(r)
    ends = tried = 0
    with r.traffic() as seen:
        for number in ERRORS:
            for request in range(1, LAST_REQUEST + 1, r.options.step):
                r.room.before(1, f"{before}export CHAOS_REFUSE={number}:{request}:{request}{answers}\n")
                r.room.restart(1)
                ends += started(r)
                tried += 1
                wrong = serves(r.room, 1)
                if not wrong and r.room.until(lambda: has_syn_failover(r.room, 1), 10) is None:
                    wrong = "SYN failover is disabled: the daemon mistook the error for a missing kernel feature"
                if wrong:
                    r.hold(f"the daemon recovers after request {request} failed with {errno.errorcode[number]}", False, wrong)
                    break
        r.hold(f"completed {tried} starts", True)
        r.room.before(1, "")
        r.room.restart(1)
    nothing_failed_but(r, seen, 1)
    r.figure(f"{tried} starts, {ends} exited with an error and were retried")


@row("kernel-refuses", "Fail each startup netlink request in turn (EPERM, ENOBUFS, EBUSY); restart the daemon if it exits",
     holds="the daemon becomes ready; no connection fails")
def kernel_refuses(r):
    refusing(r, "")


@row("kernel-denies", "Apply each startup netlink request in turn, but report an error (EPERM, ENOBUFS, EBUSY)",
     holds="the daemon becomes ready; no connection fails")
def kernel_denies(r):
    refusing(r, ":answer")


AFTER_START = 200
EACH = 127  # reading the kernel state takes about 75 requests, which must all succeed
MOST_CHANGES = 150
GET_SET_ELEMENTS = 10 << 8 | 13  # NFNL_SUBSYS_NFTABLES and NFT_MSG_GETSETELEM; a driver opens without this request


@row("kernel-refuses-on", "Fail every 127th netlink request on a client's node (ENOBUFS, then EBUSY), for at least 12 updates each",
     holds="every update reaches the kernel; no connection fails")
def kernel_refuses_on(r):
    before, refused = shim(r), 0
    with r.traffic() as seen:
        for number in (errno.ENOBUFS, errno.EBUSY):
            r.room.before(1, f"{before}export CHAOS_REFUSE={number}:{AFTER_START}:+{EACH}\n")
            r.room.restart(1)
            r.until("the daemon is ready", lambda: not serves(r.room, 1))
            counted = 0
            for turn in range(MOST_CHANGES):
                r.room("scale", "/web", 5 + turn % 2)
                r.until("an update reaches all nodes", lambda: not differing(r.room, r.room.all_nodes(), 5 + turn % 2))  # noqa: B023
                counted = r.room.metric(1, "muster_lb_errors_total") or 0
                if turn >= 11 and counted >= 2:
                    break
            refused += counted
        r.room.before(1, "")
        r.room.restart(1)
        r.until("the cluster recovers", lambda: not r.room.wrong())
    r.hold("failed requests are counted in muster_lb_errors_total", refused > 0, refused)
    r.figure(f"{refused:.0f} failed requests")
    nothing_failed_but(r, seen, 1)


@row("kernel-unreadable", "Restart a client's daemon while every request for nftables set elements fails (ENOBUFS)",
     holds="the daemon reports the failure and limits its restarts; no connection fails")
def kernel_unreadable(r):
    seconds, most_restarts = 25, 4  # one immediately, and then at most one in 10 s

    def restarts():
        return r.room("logs", 1).count("driver is now available")

    earlier = restarts()
    with r.traffic() as seen:
        r.room.before(1, f"{shim(r)}export CHAOS_REFUSE_TYPE={GET_SET_ELEMENTS}\n")
        r.room.restart(1)
        time.sleep(seconds)
        counted = restarts() - earlier
        r.hold(f"the daemon restarts itself 1 to {most_restarts} times", 1 <= counted <= most_restarts, counted)
        r.until("the status reports the failure", lambda: (status := r.room.look(1, "/v1/status")[0]) and not status["lb"]["healthy"])
        r.room.before(1, "")
        r.room.restart(1)
        r.until("the cluster recovers", lambda: not r.room.wrong())
    r.figure(f"{counted} restarts in {seconds} s")
    nothing_failed_but(r, seen, 1)


@row("log-blocked", "Give every daemon a full pipe as its log, and then deploy",
     holds="updates reach all nodes; the dropped lines are counted; no connection or lookup fails")
def log_blocked(r):
    # The daemon holds the pipe open for reading too, and never reads it.
    fifo = "/run/muster-dev/log.fifo"
    blocked = f"rm -f {fifo}; mkfifo {fifo}; exec 2<>{fifo}; head -c 65536 /dev/zero >&2\n"

    def restart_all(script):
        for node in r.room.all_nodes():
            r.room.before(node, script)
            r.room.restart(node)
            r.until("the cluster recovers", lambda: not r.room.wrong())

    restart_all(blocked)
    with r.traffic() as seen:
        changes(r, seen, 6)
    r.hold("every node counts dropped lines", all(r.room.metric(node, "muster_log_dropped_lines_total") for node in r.room.all_nodes()))
    restart_all("")
    nothing_failed(r, seen)


@row("disk-hangs", "Block fsync on a client's node during 6 updates, a daemon restart and 2 more updates",
     holds="the daemon restarts from its saved state; updates reach all nodes; no connection fails")
def disk_hangs(r):
    hung = "/run/muster-dev/hung"
    r.room.before(1, f"{shim(r)}export CHAOS_DISK={hung}\n")
    r.room.restart(1)
    r.until("the daemon is ready", lambda: not serves(r.room, 1))
    with r.traffic() as seen:
        r.room.sh(1, f"touch {hung}")
        changes(r, seen, 6)
        r.until("an fsync call is blocked", lambda: "the disk hangs" in r.room("logs", 1))
        r.room.restart(1)
        r.until("the daemon is ready again", lambda: not serves(r.room, 1))
        changes(r, seen, 2)
        r.room.sh(1, f"rm {hung}")
        r.until("the state is saved after the disk recovers", lambda: r.room.metric(1, "muster_cluster_unsaved_since_timestamp_seconds") == 0)
    r.room.before(1, "")
    r.room.restart(1)
    nothing_failed_but(r, seen, 1)


@row("clock", "Set a client's clock to +1 hour, -1 day, +10 years and 1970, then restart its daemon at each setting",
     holds="no connection fails; no node is marked down; updates reach all nodes")
def clock(r):
    before = shim(r)
    jumps = [3600, -86400, 315_360_000, -int(time.time()) + 1000, 0]

    def jump(seconds):
        r.room.sh(1, f"echo {seconds} >/run/muster-dev/clock")
        time.sleep(1.5)  # the daemon's clock looks there once a second

    with r.traffic() as seen:
        r.room.before(1, f"{before}export CHAOS_CLOCK=/run/muster-dev/clock\n")
        jump(0)
        r.room.restart(1)
        r.until("the daemon is ready", lambda: not r.room.wrong())
        for turn, seconds in enumerate(jumps):
            jump(seconds)
            r.room("scale", "/web", 5 + turn % 2)
            r.until(f"an update reaches all nodes (clock offset {seconds} s)", lambda: not differing(r.room, r.room.all_nodes(), 5 + turn % 2))  # noqa: B023
            dead = {n: r.room.statuses(n) for n in r.room.all_nodes() if set(r.room.statuses(n).values()) != {"alive"}}
            r.hold("no node is marked down", not dead, dead)
        r.room("scale", "/web", 6)
        for seconds in jumps:
            jump(seconds)
            r.room.restart(1)
            r.until(f"a restarted daemon is ready (clock offset {seconds} s)", lambda: not r.room.wrong())
        r.room.before(1, "")
        r.room.restart(1)
        r.until("the cluster recovers", lambda: not r.room.wrong())
    nothing_failed_but(r, seen, 1)


@row("two-daemons", "Start a second daemon on a client's node, with the same ports and then with different ports", quick=True,
     holds="the second daemon exits with an explanation; the first is unaffected")
def two_daemons(r):
    muster = r.room.build / "muster"
    own = "--set metrics.listen=127.0.0.1:61499 --set dns.enabled=false --set gossip.enabled=false --set state.directory='' --set control.socket=/run/second.sock"
    repairs = r.room.metric(1, "muster_lb_foreign_changes_total")
    with r.traffic() as seen:
        for what, options, why in (("same ports", "", os.strerror(errno.EADDRINUSE)), ("different ports", own, "lb.enabled")):
            status, out = r.room.try_on(1, "sh", "-c", f"timeout 20 '{muster}' agent --config /run/muster-dev/muster.toml {options}")
            r.hold(f"{what}: the second daemon exits and reports the cause", status == 1 and why in out, f"exit {status}: {out}")
        seen.steady()
    r.unharmed(seen)
    r.hold("the first daemon's rules are unchanged", repairs is not None and r.room.metric(1, "muster_lb_foreign_changes_total") == repairs)


def previous_release(r):
    if not r.options.previous:
        raise Skipped("no --previous binary was given")
    return r.options.previous


@row("upgrade", "Roll two of four nodes back to the last release, then upgrade them, under load",
     holds="updates reach both versions; no connection fails; lookups pause at each restart")
def upgrade(r):
    old = previous_release(r)
    with r.traffic() as seen:
        for node in (1, 3):
            r.room.before(node, f"muster='{old.resolve()}'\n")
            r.room.restart(node)
            r.until(f"the last release is ready on node {node}", lambda: not r.room.wrong())
        changes(r, seen, 2)
        first, restart = r.room.publisher(), Outages()
        with restart.record():  # the publisher can be node 2, which also has clients
            r.room.restart(first)
            r.until("the former publisher is ready", lambda: not serves(r.room, first))
        r.until("another node becomes the publisher", lambda: not r.room.wrong())
        changes(r, seen, 2)
        for node in (1, 3):
            r.room.before(node, "")
            r.room.restart(node)
            r.until(f"the current release is ready on node {node}", lambda: not r.room.wrong())
        changes(r, seen, 2)
    nothing_failed_but(r, seen, 1, {first: restart})


@row("upgrade-one", "Switch one of four nodes between the last release and this one, keeping its saved state, under load",
     holds="updates reach the node on both versions; no connection fails; its lookups pause at each restart")
def upgrade_one(r):
    old = previous_release(r)
    tables = []  # with their handles, which change if a table is replaced
    with r.traffic() as seen:
        for what, script in (("the last release", f"muster='{old.resolve()}'\n"), ("the current release", ""), ("the last release (rollback)", f"muster='{old.resolve()}'\n")):
            r.room.before(1, script)
            r.room.restart(1)
            r.until(f"{what} is ready", lambda: not r.room.wrong())
            changes(r, seen, 1)
            tables.append(r.room.sh(1, "nft -a list table ip muster | sed -n 1p"))
        r.room.before(1, "")
        r.room.restart(1)
        r.until("the current release is ready", lambda: not r.room.wrong())
    r.hold("the upgrade kept the table with its counters and affinity", tables[0] == tables[1], tables)
    nothing_failed_but(r, seen, 1)
