"""Sixty real daemons: how fast a death is known, and what a storm of pauses does. Debian's serf
does the same work in the same namespaces, at the same time."""
import contextlib
import os
import pathlib
import random
import re
import signal
import statistics
import subprocess
import tempfile
import time

from one_daemon import process_cpu_seconds
from testkit.cluster import app as make_app
from testkit.debug_cluster import BENCHMARK_NODES, DEBUG_LINE, KERNEL_UPDATED, DebugCluster, parse_timestamp
from testkit.waiting import poll

ROWS = ["death.daemon", "death.host", "death.serf", "stall.false", "loss.false", "split.heal",
        "rolling.false", "rolling.connects", "restart.views", "idle.cpu", "idle.memory"]
LOSS_SECONDS = 60
SPLIT_SECONDS = 15
NOT_SEEN = 9.9  # seconds recorded for an event that did not occur
SERF_PORT = 7946
STATUS_LINE = re.compile(r"^gossip: .* ([0-9.]+):\d+ .*\b(alive|daemon_down|host_down)$")  # a node's address and new status


class Serf:
    """One agent a node, joined to node 1; a handler writes down when it learns of a failure."""

    def __init__(self, cluster):
        self.folder = tempfile.TemporaryDirectory(prefix="muster-serf.")
        handler = pathlib.Path(self.folder.name) / "failed"
        handler.write_text(f"#!/bin/sh\ndate +%s.%N >>{self.folder.name}/$SERF_SELF_NAME\n")
        handler.chmod(0o755)
        self.agents = {}
        for node in range(1, cluster.nodes + 1):
            self.agents[node] = cluster.spawn(
                node, "serf", "agent", f"-node=n{node}", f"-bind={cluster.address(node)}:{SERF_PORT}",
                "-rpc-addr=127.0.0.1:7373", "-profile=lan", "-log-level=err",
                f"-event-handler=member-failed={handler}", f"-retry-join={cluster.address(1)}")
        self.cluster = cluster

    def alive(self):
        with contextlib.suppress(subprocess.CalledProcessError):
            return self.cluster.on(1, "serf", "members", "-status=alive").count("alive")
        return 0

    @staticmethod
    def pid(node):
        wanted = f"-node=n{node}".encode()
        for entry in pathlib.Path("/proc").iterdir():
            with contextlib.suppress(OSError):
                args = (entry / "cmdline").read_bytes().split(b"\0")
                if entry.name.isdigit() and args[0].endswith(b"serf") and wanted in args:
                    return int(entry.name)
        raise RuntimeError(f"Serf is not running on node {node}")

    def told(self, since):
        times = []
        for path in pathlib.Path(self.folder.name).glob("n*"):
            stamps = [float(line) - since for line in path.read_text().split()]
            times += [min(s for s in stamps if s >= 0)] if any(s >= 0 for s in stamps) else []
        return times

    def failures(self):
        return sum(len(path.read_text().split())
                   for path in pathlib.Path(self.folder.name).glob("n*"))

    def wait(self):
        end = time.time() + 60
        while self.alive() < self.cluster.nodes and time.time() < end:
            time.sleep(0.5)

    def close(self):
        for agent in self.agents.values():
            if agent.poll() is None:
                agent.terminate()
        for agent in self.agents.values():
            agent.wait()
        self.folder.cleanup()


def parent(pid):
    return int(pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[1])


def agents(cluster):
    """The pids of this cluster's daemons, and of no other that runs on this machine."""
    found = []
    for entry in pathlib.Path("/proc").iterdir():
        if not entry.name.isdigit():
            continue
        with contextlib.suppress(OSError):
            args = (entry / "cmdline").read_bytes().split(b"\0")
            if len(args) < 4 or args[1] != b"agent" or args[3] != b"/run/muster-dev/muster.toml":
                continue
            ancestor = parent(entry.name)
            while ancestor not in (0, 1, cluster.process.pid):
                ancestor = parent(ancestor)
            if ancestor == cluster.process.pid:
                found.append(int(entry.name))
    return sorted(found)


def pss_mb(pid):
    text = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text()
    return int(text.split("Pss:")[1].split()[0]) / 1024


def deaths(bench, cluster, rng, rows):
    known = []
    wrong = 0
    for round_ in range(bench.rounds):
        node = cluster.publisher() if round_ == 0 else rng.randrange(2, cluster.nodes)
        begun = time.time()
        cluster("kill-agent", node)
        time.sleep(2.5)
        who = cluster.address(node).replace(".", r"\.")
        told = cluster.when(rf"^gossip: .* {who}:\d+ .*\bdaemon_down$", begun, but=[node])
        wrong += len(cluster.when(r"^gossip: .*\bhost_down$", begun, but=[node]))
        wrong += cluster.nodes - 1 - len(told)
        known.append(max(told.values(), default=NOT_SEEN))
        cluster("start-agent", node)
        cluster.settle()
        bench.note(f"daemon of node {node} killed: detected by {len(told)} nodes in {known[-1]:.3f} s")
    rows.append(Row("death.daemon", "killed daemon detected everywhere, max", f"{max(known):.3f} s", "-", max(known),
                    details=f"median {statistics.median(known):.3f} s", failure=f"{wrong} wrong or missing detections" if wrong else ""))
    out = []
    for _ in range(bench.rounds):
        node = rng.randrange(2, cluster.nodes)
        begun = time.time()
        cluster("cut", node)
        time.sleep(3)
        told = cluster.when(KERNEL_UPDATED, begun, but=[node])
        out.append(max(told.values()) if len(told) == cluster.nodes - 1 else NOT_SEEN)
        cluster("heal", node)
        cluster.settle()
        time.sleep(1)
        bench.note(f"host {node} partitioned: removed from {len(told)} kernels in {out[-1]:.3f} s")
    rows.append(Row("death.host", "partitioned host removed from every kernel, max", f"{max(out):.3f} s", "-", max(out),
                    details=f"median {statistics.median(out):.3f} s", failure="a kernel kept the host" if NOT_SEEN in out else ""))
    return statistics.median(known)


def serf(bench, cluster, rng, rows, ours):
    peer = Serf(cluster)
    try:
        peer.wait()
        node = rng.randrange(2, cluster.nodes)
        pid = peer.pid(node)
        begun = time.time()
        os.kill(pid, signal.SIGKILL)
        poll(lambda: len(peer.told(begun)) == cluster.nodes - 1, 30, interval=0.5)
        told = peer.told(begun)
        worst = max(told, default=99.0)
        rows.append(Row("death.serf", f"detection time compared with Serf (one kill, detected by {len(told)} nodes)",
                        f"{ours:.3f} s", f"{worst:.3f} s", ours / worst, 1.0, baseline="Serf"))
    finally:
        peer.close()


def stall(bench, cluster, rng, rows):
    pids = agents(cluster)
    stopped = rng.sample(pids, min(16, len(pids) // 3))
    nodes = {m["id"]: m for m in cluster.members(1)}
    bench.note(f"{len(pids)} daemons, {len(nodes)} members: {len(stopped)} daemons alternate between stopped and running")
    stalling = {pid_node(cluster, pid) for pid in stopped}
    begun = time.time()
    while time.time() - begun < bench.size(60, 1):
        for pid in stopped:
            os.kill(pid, signal.SIGSTOP)
        time.sleep(bench.size(8, 2))
        for pid in stopped:
            os.kill(pid, signal.SIGCONT)
        time.sleep(0.02)
    time.sleep(1)
    false = false_deaths(cluster, begun, stalling)
    rows.append(Row("stall.false", "false positives with 16 of 60 nodes stalling",
                    str(false), "0", float(false), 0.0))
    cluster.settle()


def false_deaths(cluster, since, unwell=()):
    """Deaths of nodes that are well, as the logs of nodes that are well tell them."""
    well = {cluster.address(n): n for n in range(1, cluster.nodes + 1) if n not in unwell}
    false = status_lines = 0
    for node in well.values():
        for line in cluster("logs", node).splitlines():
            match = DEBUG_LINE.match(line)
            status = STATUS_LINE.search(match[2]) if match else None
            if not status:
                continue
            status_lines += 1
            false += parse_timestamp(match[1]) >= since and status[2] != "alive" and status[1] in well
    if not status_lines:
        raise RuntimeError("cannot count false positives: no log line matches STATUS_LINE")
    return false


@contextlib.contextmanager
def faults(cluster, rules_of):
    """Rules on each node's input hook, ahead of all others; drops there are seen by no sender."""
    nodes = range(1, cluster.nodes + 1)
    for node in nodes:
        cluster.on(node, "nft", "table inet fault { chain in { type filter hook input priority -300; "
                   f"iif lo accept; {rules_of(node)}; }}; }}")
    try:
        yield
    finally:
        for node in nodes:
            cluster.on(node, "nft", "delete", "table", "inet", "fault")


def loss(bench, cluster, rows, with_serf):
    """30 of 100 datagrams lost at every node. TCP too, so the observer's stream suffers as well."""
    peer = Serf(cluster) if with_serf else None
    try:
        if peer:
            peer.wait()
        begun = time.time()
        serf_before = peer.failures() if peer else 0
        with faults(cluster, lambda node: "meta l4proto { tcp, udp } numgen random mod 100 < 30 drop"):
            time.sleep(bench.size(LOSS_SECONDS, 2))
            false = false_deaths(cluster, begun)
            theirs = peer.failures() - serf_before if peer else None
    finally:
        if peer:
            peer.close()
    bench.note(f"30 % loss: {false} false positives, Serf {theirs}")
    rows.append(Row("loss.false", f"false positives with 30 % packet loss for {LOSS_SECONDS} s",
                    str(false), "-" if theirs is None else str(theirs), float(false), 0.0, baseline="Serf"))
    cluster.settle()


def split(bench, cluster, rows):
    """Both halves keep the master. What they publish meanwhile is brought together at the heal."""
    half = cluster.nodes // 2
    side = lambda nodes: "{ " + ", ".join(cluster.address(n) for n in nodes) + " }"
    left, right = range(1, half + 1), range(half + 1, cluster.nodes + 1)
    with faults(cluster, lambda n: f"ip saddr {side(right if n <= half else left)} drop"):
        time.sleep(bench.size(SPLIT_SECONDS, 3))
        seen = [sum(m["status"] == "alive" for m in cluster.members(n)) for n in (1, cluster.nodes)]
    healed = time.time()
    met = cluster.settle(60)
    took = time.time() - healed
    end = time.time() + 20
    publishers = []
    while time.time() < end and len(publishers) != 1:
        publishers = [m for m in cluster.members(1) if m["publisher"] and m["status"] == "alive"]
    bench.note(f"network partition: the halves saw {seen} alive nodes")
    good = met and len(publishers) == 1 and seen == [half, cluster.nodes - half]
    rows.append(Row("split.heal", f"convergence after a network partition of {SPLIT_SECONDS} s",
                    f"{took:.2f} s", "-", took, failure="" if good else "wrong members or publishers"))


def rolling(bench, cluster, rows):
    """One daemon after the other stops and starts, as an upgrade does, while one node connects."""
    caller = cluster.nodes // 2
    begun = time.time()
    curl = ("while :; do curl -s -m 5 -o /dev/null -w '%{http_code}\n' "
            "http://web.marathon.l4lb.thisdcos.directory/; done")
    with tempfile.TemporaryFile("w+") as codes:
        address = cluster.on(caller, "sh", "-c", "getent ahostsv4 web.marathon.l4lb.thisdcos.directory "
                             "| head -n1").split()[0]
        curl = curl.replace("web.marathon.l4lb.thisdcos.directory", address)
        client = subprocess.Popen([cluster.dev, "exec", "--name", cluster.name, str(caller), "--", "sh",
                                   "-c", curl], stdout=codes, stderr=subprocess.DEVNULL)
        try:
            for pid in agents(cluster):
                node = pid_node(cluster, pid)
                os.kill(pid, signal.SIGTERM)
                end = time.time() + 10
                while pathlib.Path(f"/proc/{pid}").exists() and time.time() < end:
                    time.sleep(0.02)
                cluster("start-agent", node)
            cluster.settle()
        finally:
            client.terminate()
            client.wait()
        codes.seek(0)
        got = codes.read().split()
    false = false_deaths(cluster, begun)
    bad = sum(code != "200" for code in got)
    bench.note(f"rolling restart in {time.time() - begun:.0f} s: {len(got)} connections, {bad} failed")
    rows.append(Row("rolling.false", "false positives in a rolling restart",
                    str(false), "0", float(false), 0.0))
    rows.append(Row("rolling.connects", "failed VIP connections in a rolling restart", f"{bad} of {len(got):,}",
                    "0", float(bad) if got else 99.0, 0.0))


def pid_node(cluster, pid):
    """The node whose namespace the process is in, by its address."""
    text = subprocess.run(["nsenter", "-t", str(pid), "-n", "ip", "-4", "-o", "addr"], check=True,
                          capture_output=True, text=True).stdout
    return int(text.split("10.66.0.")[1].split("/")[0])


def idle(bench, cluster, rows):
    pids = agents(cluster)
    seconds = bench.size(5, 1)  # the period of the self-test
    time.sleep(seconds)
    windows = []
    for _ in range(bench.rounds):
        before = {pid: process_cpu_seconds(pid) for pid in pids}
        time.sleep(seconds)
        windows.append([100 * (process_cpu_seconds(pid) - before[pid]) / seconds for pid in pids])
    share = [statistics.mean(shares) for shares in zip(*windows)]
    memory = [pss_mb(pid) for pid in pids]
    rows.append(Row("idle.cpu", "idle CPU per daemon, median", f"{statistics.median(share):.2f} %", "-", statistics.median(share),
                    samples=[statistics.median(window) for window in windows], details=f"max {max(share):.2f} %"))
    rows.append(Row("idle.memory", "idle memory per daemon (PSS), median", f"{statistics.median(memory):.1f} MB", "-",
                    statistics.median(memory), details=f"max {max(memory):.1f} MB"))


def mass_restart(bench, cluster, rows):
    samples = []
    converged = True
    for _ in range(bench.size(bench.rounds, 2)):
        for pid in agents(cluster):
            os.kill(pid, signal.SIGKILL)
        time.sleep(1)
        begun = time.time()
        for node in range(1, cluster.nodes + 1):
            cluster("start-agent", node)
        started = time.time()
        converged &= cluster.settle(30)
        samples.append(time.time() - started)
        bench.note(f"all daemons started in {started - begun:.1f} s, and converged {samples[-1]:.2f} s later")
    took = statistics.median(samples)
    rows.append(Row("restart.views", "convergence after killing and restarting all daemons, from the last start",
                    f"{took:.2f} s", "-", took, samples=samples, failure="" if converged else "no convergence within 30 s"))


def run(bench):
    bench.build("muster", "muster-dev")
    bench.install_peers()
    rng = random.Random(1)
    rows = []
    wants = lambda *ids: any(bench.only in row for row in ids)
    nodes = bench.size(BENCHMARK_NODES, 6)
    with DebugCluster(bench.build_dir, [make_app("/web", nodes)], nodes=nodes) as cluster:
        cluster.settle()
        if wants("idle.cpu", "idle.memory"):
            idle(bench, cluster, rows)
        if wants("death.daemon", "death.host", "death.serf"):
            ours = deaths(bench, cluster, rng, rows)
            if wants("death.serf"):
                serf(bench, cluster, rng, rows, ours)
        if wants("stall.false"):
            stall(bench, cluster, rng, rows)
        if wants("loss.false"):
            loss(bench, cluster, rows, with_serf=True)
        if wants("split.heal"):
            split(bench, cluster, rows)
        if wants("rolling.false", "rolling.connects"):
            rolling(bench, cluster, rows)
        if wants("restart.views"):
            mass_restart(bench, cluster, rows)
    return rows
