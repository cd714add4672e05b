"""Compares connect() on muster's nodes with kube-proxy's rules, and with a node that has only Docker's rules: bench/run lb --only lb.peer

Docker's rules enable connection tracking and NAT, so that node shows the cost that most hosts already have without muster.
If the last release is built (tests/released/build --optimized), its rules are compared with those of the current daemon.

All VIPs use TCP and are inside the VIP range. The first UDP VIP, and the first VIP outside the range, each add rules that every packet passes.
"""
import dataclasses
import importlib
import statistics
from typing import Any

import verdict
from lb import daemon_rules, peer_rules
from one_daemon import MISSING_RELEASE, RELEASE_BASELINE, RELEASE_TOLERANCE, released_program
from testkit import wait_until
from testkit.netns import Namespace

lb_iptables: Any = importlib.import_module("lb_iptables")  # it has no type annotations

VIP = "11.200.0.1:80"  # the VIP that `lb_bench program` installs
PORT, BACKENDS = 8080, 4
MANY, FEW = 10_000, 10  # services
TURNS = 10  # per round
TURN_SECONDS = 0.1  # for each path, multiplied by --seconds


@dataclasses.dataclass(frozen=True)
class Path:
    """Connections from a node, either to the VIP or directly to one backend."""
    node: str
    uses_vip: bool


@dataclasses.dataclass
class Comparison:
    description: str
    own: Path
    peer: Path
    baseline: str
    target: float | None


NFT, BPF, FLOOR = Path("nft", True), Path("bpf", True), Path("docker", False)
COMPARISONS = {
    "lb.peer-nftables-many": Comparison("to a VIP, nft", NFT, Path("kube-many", True), "kube-proxy's rules", 1.02),
    "lb.peer-nftables-bpf": Comparison("to a VIP, bpf", BPF, Path("kube-many", True), "kube-proxy's rules", 0.95),
    "lb.peer-nftables-few": Comparison("to a VIP, nft", NFT, Path("kube-few", True), f"nftables, {FEW} services", 1.02),
    "lb.peer-iptables": Comparison("to a VIP, nft", NFT, Path("iptables", True), f"iptables, {FEW} services", None),
    "lb.peer-no-vip": Comparison("without a VIP, nft", Path("nft", False), FLOOR, "Docker's rules", None),
    "lb.peer-with-docker": Comparison("without a VIP, nft and Docker's rules", Path("nft-docker", False), FLOOR, "Docker's rules", None),
    "lb.peer-bpf": Comparison("to a VIP, bpf", BPF, FLOOR, "Docker's rules", None),
    "lb.peer-release-vip": Comparison("to a VIP, nft", Path("daemon", True), Path("release", True), RELEASE_BASELINE, RELEASE_TOLERANCE),
    "lb.peer-release-no-vip": Comparison("without a VIP, nft", Path("daemon", False), Path("release", False), RELEASE_BASELINE, RELEASE_TOLERANCE),
}
ROWS = list(COMPARISONS)


def backends_of(lab: Any, node: str) -> list[str]:
    return [f"{lab.network(node)}{host + 1}:{PORT}" for host in range(BACKENDS)]


def destination(lab: Any, path: Path) -> str:
    return VIP if path.uses_vip else backends_of(lab, path.node)[0]


def create_node(bench: Any, lab: Any, node: str) -> None:
    many = bench.size(MANY, 100)
    lab.node(node)
    network = lab.network(node)
    if node.endswith("docker"):
        lab.shell(node, "iptables-nft-restore", input=peer_rules.DOCKER_RULES)
    if node.startswith("nft"):
        lab.run(node, "program", "nft", many, 0)
    elif node == "bpf":
        lab.run(node, "program", "bpf", many, 0, lab.cgroup)
    elif node in ("daemon", "release"):
        program = released_program() if node == "release" else None
        state = daemon_rules.master_state(VIP, backends_of(lab, node), many)
        namespace = Namespace(f"/run/netns/{lab.prefix}{node}")
        daemon_rules.install(program or bench.build_dir / "muster", namespace, f"{network}254", state, (many + 1) * BACKENDS)
    elif node != "docker":
        lab.shell(node, f"ip route add 11.0.0.0/8 via {network}1")
        if node == "iptables":
            lab.shell(node, "iptables-legacy-restore", input=lb_iptables.rules(FEW, VIP, network, PORT))
        else:
            count = many if node == "kube-many" else FEW
            for commands in peer_rules.kube_proxy_transactions(count, VIP, backends_of(lab, node), f"{network}254"):
                lab.shell(node, "nft -f -", input=commands)


def verify(lab: Any, path: Path) -> None:
    """Checks that requests get responses from all the expected backends, and that the node tracks the connections."""
    expected = set(backends_of(lab, path.node) if path.uses_vip else [destination(lab, path)])

    def reached_backends() -> set[str]:
        output = lab.run(path.node, "http", 0.02, destination(lab, path))
        if not output.rstrip().endswith("failed 0"):
            raise RuntimeError(f"requests failed on {path}: {output}")
        # The backends close first, so they keep a socket in TIME_WAIT for each request.
        sockets = lab.shell("backends", f"ss -Htn state time-wait src {lab.network(path.node)}0/24")
        return {line.split()[2] for line in sockets.splitlines()}

    wait_until(lambda: expected <= reached_backends(), f"{path} reaches {sorted(expected)}", timeout=20)
    if path != BPF and int(lab.shell(path.node, "cat /proc/sys/net/netfilter/nf_conntrack_count")) == 0:
        raise RuntimeError(f"{path} does not use connection tracking")


def measure_turn(lab: Any, paths: list[Path], seconds: float) -> dict[Path, float]:
    """Returns the median connect() time of each path in microseconds. The paths alternate within one process."""
    results = lab.dial(seconds * len(paths), [(path.node, destination(lab, path)) for path in paths])
    return {path: result["p50_us"] for path, result in zip(paths, results, strict=True)}


def run(bench: Any, lab: Any, row: Any, with_bpf: bool) -> list[Any]:
    selected = {name: one for name, one in COMPARISONS.items() if bench.only in name and (with_bpf or one.own != BPF)}
    if against_release := [name for name, one in selected.items() if one.peer.node == "release"]:
        if released_program():
            bench.build("muster")
        else:
            bench.skip(against_release, MISSING_RELEASE)
            selected = {name: one for name, one in selected.items() if name not in against_release}
    paths = list(dict.fromkeys(path for one in selected.values() for path in (one.own, one.peer)))
    for node in dict.fromkeys(path.node for path in paths):
        bench.note(f"installing the rules of the node {node}")
        create_node(bench, lab, node)
    shared = [path for path in paths if path != BPF]
    seconds = TURN_SECONDS * bench.seconds
    pairs: dict[str, list[tuple[float, float]]] = {name: [] for name in selected}
    for turn in range(bench.size(bench.rounds * TURNS, 1)):
        order = 1 if turn % 2 else -1
        together = measure_turn(lab, shared[::order], seconds) if shared else {}
        for name, one in selected.items():
            times = together
            if one.own == BPF:  # the driver applies to a whole process, so each side runs in its own
                times = {path: measure_turn(lab, [path], seconds)[path] for path in (one.own, one.peer)[::order]}
            pairs[name].append((times[one.own], times[one.peer]))
    for path in paths:  # last, because the sockets in TIME_WAIT would disturb the measurement
        verify(lab, path)

    rows = []
    for name, one in selected.items():
        own, peer = zip(*pairs[name])
        ratios = verdict.ratios(own, peer)
        rows.append(row(name, f"connect() p50 {one.description}, {MANY:,} VIPs", f"{statistics.median(own):.2f} µs", f"{statistics.median(peer):.2f} µs",
                        statistics.median(ratios), one.target, baseline=one.baseline, samples=ratios))
    return rows
