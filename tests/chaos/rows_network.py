"""Networks that are cut, lose, spoil or come and go."""
import time

import room as rooms
from matrix import Skipped, row
from rows_process import differing, down, victim

GOSSIP = "61420"


def left(room, node, nodes):
    """No backend on `node` takes connections of any of `nodes`."""
    return lambda: all(not any(b.startswith(f"10.66.0.{node}:") for b in room.backends(n) or ["10.66.0.%d:" % node]) for n in nodes)


@row("host-cut", "Partition a host from the network, then reconnect it", quick=True,
     holds="only that host's backends are removed; no new connection fails on other nodes")
def host_cut(r):
    gone = victim(r.room)
    with r.traffic() as seen:
        r.room("cut", gone)
        r.figure(f"backends removed in {r.until('the backends of the host are removed', left(r.room, gone, r.room.others(gone))):.1f} s")
        r.until("all nodes report host_down", down(r.room, gone, "host_down"))
        kept = {b for b in r.room.truth() if not b.startswith(f"10.66.0.{gone}:")}
        r.hold("no other backend was removed", all(kept <= (r.room.backends(n) or set()) for n in r.room.others(gone)))
        seen.steady()
        r.room("heal", gone)
        r.until("the backends of the host are restored", lambda: not r.room.wrong())
        seen.steady()
    r.unharmed(seen, lost_with=[gone])


def one_way(r, rule):
    gone = victim(r.room)
    with r.traffic() as seen:
        with r.room.rules(gone, rule):
            r.figure(f"backends removed in {r.until('the backends of the host are removed', left(r.room, gone, r.room.others(gone))):.1f} s")
            r.hold("the other nodes stay alive", all(s == "alive" for n in r.room.others(gone)
                                                    for m, s in r.room.statuses(n).items() if m != gone))
            seen.steady()
        r.until("the backends of the host are restored", lambda: not r.room.wrong())
        seen.steady()
    r.unharmed(seen, lost_with=[gone])


@row("host-deaf", "Drop a host's inbound traffic", holds="same as host-cut")
def host_deaf(r):
    one_way(r, "ip saddr 10.66.0.0/24 drop")


@row("host-mute", "Drop a host's outbound traffic", holds="same as host-cut")
def host_mute(r):
    one_way(r, "}\n chain out {\n  type filter hook output priority -300;\n  ip daddr 10.66.0.0/24 drop")


@row("host-flapping", "Partition and reconnect a host ten times, at intervals of 0.3 to 2 s",
     holds="no new connection fails on other nodes; the cluster recovers")
def host_flapping(r):
    gone = victim(r.room)
    with r.traffic() as seen:
        for turn in range(10):
            r.room("cut", gone)
            time.sleep(0.3 + turn % 3 * 0.6)  # shorter and longer than a verdict takes
            r.room("heal", gone)
            time.sleep(0.3 + turn % 4 * 0.5)
        r.figure(f"recovered {r.until('the cluster recovers', lambda: not r.room.wrong()):.1f} s after the last partition")
        seen.steady()
    r.unharmed(seen, lost_with=[gone])


@row("halves", "Partition the cluster into two halves that can both reach the master",
     holds="each half removes the other's backends; no new connection fails; the cluster recovers")
def halves(r):
    # One rule in the switch, so that both directions fail and recover at the same moment.
    pairs = ", ".join(f"10.66.0.{n} . 10.66.0.{m}" for n in r.room.all_nodes() for m in r.room.all_nodes() if (m <= 2) != (n <= 2))
    with r.traffic(1, 3) as seen:
        with r.room.switch_dropping(f"ip saddr . ip daddr {{ {pairs} }}"):
            r.until("each half removes the other's backends",
                    lambda: all(left(r.room, m, [n])() for n in r.room.all_nodes() for m in r.room.all_nodes() if (m <= 2) != (n <= 2)))
            seen.steady()
        recovery = r.until("the cluster recovers", lambda: not r.room.wrong())
        r.figure(f"recovered {recovery:.1f} s after the partition ended")
        r.hold("the cluster recovers within 5 s", recovery <= 5)
        seen.steady()
    r.unharmed(seen, lost_with=r.room.all_nodes())


def everywhere(r, rule, work):
    rules = [r.room.rules(n, rule) for n in r.room.all_nodes()]
    for one in rules:
        one.__enter__()
    try:
        work()
    finally:
        for one in rules:
            one.__exit__(None, None, None)


def changes(r, seen, count):
    """`count` changes that each reach every node; and nobody is believed dead meanwhile."""
    longest = 0.0
    dead = []
    for turn in range(count):
        wanted = 5 if turn % 2 == 0 else 6
        r.room("scale", "/web", wanted)
        longest = max(longest, r.until(f"update {turn + 1} reaches all nodes", lambda: not differing(r.room, r.room.all_nodes(), wanted)))
        dead += [f"node {n}: {s}" for n in r.room.all_nodes() for s in [r.room.statuses(n)] if set(s.values()) - {"alive"}]
        seen.steady()
    r.hold("no node was marked down", not dead, dead)
    r.figure(f"update propagated in {longest:.1f} s")


def nothing_failed(r, seen):
    """Where backends are stopped on purpose, connections that stand end with them."""
    failed = seen.failed("connect") + seen.failed("reply")
    r.hold("no new connection failed", not failed, failed[:5])
    r.hold("no lookup failed", not seen.failed("lookup"), seen.failed("lookup")[:5])
    r.count(seen)


@row("changes", "Apply 40 consecutive updates without a fault",
     holds="no connection or lookup fails")
def only_changes(r):
    with r.traffic(1, 2, 3) as seen:
        for turn in range(40):
            wanted = 5 + turn % 2
            r.room("scale", "/web", wanted)
            r.room.until(lambda: not differing(r.room, r.room.all_nodes(), wanted))  # noqa: B023
        r.until("the last update reaches all nodes", lambda: not r.room.wrong())
    nothing_failed(r, seen)


@row("loss", "Drop 30% of the inbound gossip and master stream packets on every node",
     holds="updates reach all nodes; no node is marked down; no connection or lookup fails")
def loss(r):
    lost = f"numgen random mod 100 < 30 meta l4proto {{ tcp, udp }} th dport {GOSSIP} drop\n  numgen random mod 100 < 30 tcp sport {{ 5050, {GOSSIP} }} drop"
    with r.traffic() as seen:
        everywhere(r, lost, lambda: changes(r, seen, 6))
    nothing_failed(r, seen)


@row("corruption", "Corrupt four bytes in 20% of the gossip packets",
     holds="corrupt packets are dropped and counted; updates reach all nodes; no node is marked down; no connection or lookup fails")
def corruption(r):
    spoil = "\n  ".join(f"{proto} dport {GOSSIP} numgen random mod 100 < 20 @th,{bits},32 set 0xdeadbeef" for proto, bits in (("udp", 320), ("tcp", 480)))
    before = [r.room.metric(n, "muster_gossip_datagrams_dropped_total") or 0 for n in r.room.all_nodes()]
    with r.traffic() as seen:
        everywhere(r, spoil, lambda: changes(r, seen, 4))
    dropped = [(r.room.metric(n, "muster_gossip_datagrams_dropped_total") or 0) - b for n, b in zip(r.room.all_nodes(), before)]
    r.hold("every node dropped and counted corrupt datagrams", all(n > 0 for n in dropped), dropped)
    r.figure(f"{sum(dropped):.0f} datagrams dropped")
    nothing_failed(r, seen)


@row("mtu-576", "Set the MTU to 576 on every node and restart the daemons", spoils=True,  # IPv6 goes with it
     holds="updates reach all nodes; a restarted daemon receives the full state; no node is marked down; no connection or lookup fails")
def mtu(r):
    for node in r.room.all_nodes():
        r.room.sh(node, "ip link set eth0 mtu 576")
        r.room.restart(node)  # the master's stream that stood would hang: its end of the cable has the MTU it had
    r.until("the cluster recovers", lambda: not r.room.wrong())
    with r.traffic() as seen:
        changes(r, seen, 4)
        r.room.restart(3)
        r.until("a restarted daemon receives the full state", lambda: not r.room.wrong())
    nothing_failed(r, seen)


ROUTES = """ip route show | grep -v 'proto kernel' >/run/muster-dev/routes || :
ip -6 route show | grep -v 'proto kernel' >/run/muster-dev/routes6 || :
ip -6 addr show dev eth0 scope global | awk '/inet6/ {print $2}' >/run/muster-dev/addr6"""
RESTORE = """while read a; do ip -6 addr add $a dev eth0 nodad 2>/dev/null || :; done </run/muster-dev/addr6
grep -v ' lo ' /run/muster-dev/routes | while read r; do ip route add $r 2>/dev/null || :; done
grep -v ' lo ' /run/muster-dev/routes6 | while read r; do ip -6 route add $r 2>/dev/null || :; done"""


@row("interface-down", "Take a node's interface down for a few seconds, then bring it up and restore its routes",
     holds="other nodes are unaffected; the node recovers")
def interface_down(r):
    gone = 1
    with r.traffic(2) as seen:
        r.room.sh(gone, ROUTES + "\nip link set eth0 down")
        r.until("the other nodes remove the backends of the host", left(r.room, gone, r.room.others(gone)))
        r.room.sh(gone, "ip link set eth0 up\n" + RESTORE)
        r.figure(f"recovered {r.until('the cluster recovers', lambda: not r.room.wrong()):.1f} s after the interface came up")
    r.unharmed(seen, lost_with=[gone])
    with r.traffic(1) as seen:
        seen.steady()
    r.unharmed(seen)


@row("loopback-down", "Take lo down and up on a client's node, which deletes the VIP route",
     holds="the route is restored; no later connection fails")
def loopback_down(r):
    with r.traffic(1, 2) as seen:
        begun = time.monotonic()
        r.room.sh(1, "ip link set lo down; ip link set lo up")
        up = time.monotonic()
        r.until("the route is restored", lambda: "11.0.0.0/8" in r.room.sh(1, "ip route show table all"))
        back = time.monotonic()
        r.until("the cluster recovers", lambda: not r.room.wrong())
        seen.steady(40)
    late = [e for e in seen.failed("connect") + seen.failed("reply") if e["at"] > back]
    r.hold("no connection failed after the route was restored", not late, late[:5])
    early = [e for e in seen.failed("connect") + seen.failed("reply") if e["at"] < begun - 15]
    r.hold("no connection failed before the fault", not early, early[:5])
    r.figure(f"route restored {back - up:.1f} s after lo came up")
    r.count(seen)


ZOO = """tickTime=500
dataDir=/run/muster-dev/zookeeper
clientPortAddress=10.66.0.4
clientPort=2181
admin.enableServer=false
4lw.commands.whitelist=ruok
maxClientCnxns=0
"""
JAVA = "/usr/share/java"
LEADER = '{"address":{"hostname":"master1","ip":"10.66.0.250","port":5050},"hostname":"master1","id":"m1","ip":4194321930,"pid":"master@10.66.0.250:5050","port":5050,"version":"1.11.0"}'


class ZooKeeper:
    """A real one on node 4; the daemons' masters come from it."""

    def __init__(self, room):
        self.room, self.server = room, None

    def start(self):
        self.server = self.room.spawn(4, "sh", "-c", "exec java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "
                                      f"{JAVA}/zookeeper.jar:{JAVA}/slf4j-nop.jar org.apache.zookeeper.server.ZooKeeperServerMain /run/muster-dev/zoo.cfg")

    def pid(self):
        return int(self.room.sh(4, "for p in /proc/[0-9]*; do grep -qs ZooKeeperServerMain $p/cmdline && [ \"$(cat $p/comm)\" = java ] && echo ${p#/proc/} && exit 0; done"))

    def signal(self, name):
        self.room.sh(4, f"kill -{name} {self.pid()}")

    def tell(self, *command):
        return self.room.try_on(4, "java", "-cp", f"{JAVA}/zookeeper.jar:{JAVA}/slf4j-nop.jar", "org.apache.zookeeper.ZooKeeperMain",
                                "-server", "10.66.0.4:2181", *command)

    def __enter__(self):
        if not (rooms.pathlib.Path(JAVA) / "zookeeper.jar").exists():
            raise Skipped("ZooKeeper is not installed (deploy/install-deps zookeeper)")
        self.room.sh(4, f"mkdir -p /run/muster-dev/zookeeper; cat >/run/muster-dev/zoo.cfg <<'END'\n{ZOO}END")
        self.start()
        self.room.until(lambda: "Created" in self.tell("create", "/mesos", "x")[1] or "exists" in self.tell("ls", "/mesos")[1].lower(), 60)
        self.tell("create", "/mesos/json.info_0000000001", LEADER)
        return self

    def __exit__(self, *_):
        self.room.try_on(4, "sh", "-c", "pkill -KILL -x java || :")  # of this pid namespace only
        self.server.wait()


@row("zookeeper", "Stop ZooKeeper with SIGSTOP, kill it and restart it", spoils=True,
     holds="the daemons keep using the last known master; updates reach all nodes; no connection or lookup fails")
def zookeeper(r):
    def followed():
        return any((r.room.get(n, "/v1/status") or {}).get("observation", {}).get("state") == "subscribed" for n in r.room.all_nodes())

    def change(what, count):
        r.room("scale", "/web", count)
        r.figure(f"update propagated in {r.until(f'ZooKeeper {what}: an update reaches all nodes', lambda: not differing(r.room, r.room.all_nodes(), count)):.1f} s")

    with ZooKeeper(r.room) as zoo:
        for node in r.room.all_nodes():
            r.room.before(node, "export MUSTER_MESOS_MASTERS=zk://10.66.0.4:2181/mesos")
            r.room.restart(node)
        r.until("a daemon subscribes to the master that ZooKeeper reports", lambda: followed() and not r.room.wrong())
        with r.traffic(1, 2) as seen:
            zoo.signal("STOP")
            seen.steady()
            change("stopped", 5)
            zoo.signal("CONT")
            zoo.signal("KILL")
            seen.steady()
            change("killed", 6)
            zoo.start()
            r.until("the subscription is active after ZooKeeper restarts", lambda: followed() and not r.room.wrong())
            change("restarted", 5)
    nothing_failed(r, seen)
