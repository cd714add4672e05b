"""Compares muster with the real kube-proxy in nftables mode, with 1,000 services of four backends: bench/run kube

kube-proxy spends most of its time in the program `nft`. It therefore runs on two nodes: with this machine's `nft`, and with that of
Debian 13 (unpack-nft). Each row has the result that favors kube-proxy, and the other result in its details.
bench/README.md lists the settings of both sides.
"""
import collections
import contextlib
import os
import pathlib
import shutil
import statistics
import tempfile
from typing import Any

import verdict
from kube import control_plane, packet_path
from kube.api_server import ApiServer
from kube.control_plane import Samples
from kube.proxies import KubeProxy, Muster, Proxy
from kube.topology import Topology
from testkit import SOURCE, find_program, run as run_program

Row: Any = None  # set by bench/run
SERVICES = 1_000
NOT_INSTALLED = ("kube-proxy is not on PATH and MUSTER_KUBE_PROXY does not name it; install it with: "
                 "micromamba create -y -p DIRECTORY -c conda-forge kubernetes-node kubernetes-server etcd")
NO_EVENTS = ".no-events"  # the suffix of rows in which muster's node has nf_conntrack_events=0, as kube-proxy's always has

FIGURES: dict[str, tuple[str, str, float | None]] = {  # description, unit and target
    "kube.change.time": ("announcement of a backend to its first connection", "ms", 1),
    "kube.change.cpu": ("CPU per change, at one change per second", "ms", 1),
    "kube.start.time": ("cold start until all services work", "s", 1),
    "kube.start.cpu": ("CPU of a cold start", "s", 1),
    "kube.idle.memory": ("resident memory", "MB", 1),
    "kube.idle.anonymous-memory": ("resident memory without mapped files", "MB", None),
    "kube.idle.cpu": ("idle CPU", "%", None),
    **{name + suffix: (workload.description + remark, "µs", workload.target) for name, workload in packet_path.WORKLOADS.items()
       for suffix, remark in (("", ""), (NO_EVENTS, ", nf_conntrack_events=0"))},
}
ROWS = list(FIGURES)


class Results:
    """Pairs of adjacent measurements of muster and kube-proxy, by benchmark and by the version of `nft`."""

    def __init__(self) -> None:
        self.pairs: dict[str, dict[str, list[tuple[float, float]]]] = collections.defaultdict(lambda: collections.defaultdict(list))

    def add(self, peer: KubeProxy, own_samples: Samples, peer_samples: Samples) -> None:
        for name, values in own_samples.items():
            self.pairs[name][peer.name] += zip(values, peer_samples[name], strict=True)

    def row(self, name: str) -> Any:
        description, unit, target = FIGURES[name]
        rows = []
        for baseline, pairs in self.pairs[name].items():
            own, peer = zip(*pairs)
            ratios = verdict.ratios(own, peer)
            rows.append(Row(name, description, *(f"{statistics.median(values):.4g} {unit}" for values in (own, peer)), statistics.median(ratios),
                            target, baseline=baseline, samples=ratios if len(ratios) > 1 else None))
        best_for_peer, *others = sorted(rows, key=lambda row: -row.ratio)
        best_for_peer.details = "; ".join(f"{row.baseline}: {row.peer}, ratio {row.ratio:.3g}" for row in others)
        return best_for_peer


def nft_programs() -> list[pathlib.Path]:
    """Returns this machine's `nft` and Debian 13's, or only one if they have the same version."""
    run_program(SOURCE / "bench/kube/unpack-nft", check=True, timeout=600)
    programs = [pathlib.Path(find_program("nft") or "nft"), SOURCE / "build/nft-debian13/wrapper/nft"]
    return list({run_program(program, "--version", check=True).stdout: program for program in reversed(programs)}.values())


def is_selected(bench: Any, prefix: str) -> bool:
    return any(name.startswith(prefix) and bench.only in name for name in ROWS)


def compare_starts_and_changes(bench: Any, topology: Topology, muster: Muster, peer: KubeProxy, results: Results) -> None:
    """No other kube-proxy may run, because it would receive the same changes and compete for the CPU."""
    for _ in range(bench.rounds if is_selected(bench, "kube.start") else 1):
        results.add(peer, *(control_plane.cold_start(proxy, topology) for proxy in (muster, peer)))
    for _ in range(bench.rounds if is_selected(bench, "kube.change") else 0):
        results.add(peer, *(control_plane.change_time(proxy, topology) for proxy in (muster, peer)))
        results.add(peer, *control_plane.change_cpu(bench, [muster, peer]))
    peer.stop()


def compare_idle_cost(bench: Any, muster: Muster, peers: list[KubeProxy], results: Results) -> None:
    own, *others = control_plane.idle_cost(bench, [muster, *peers])
    for peer, samples in zip(peers, others):
        results.add(peer, own, samples)


def compare_packet_paths(bench: Any, topology: Topology, musters: dict[str, Muster], peers: list[KubeProxy], results: Results) -> None:
    proxies: list[Proxy] = [*musters.values(), *peers]
    for muster in musters.values():
        muster.wait_for_masquerading_hook()
    for name, workload in packet_path.WORKLOADS.items():
        if is_selected(bench, name):
            series = dict(zip(proxies, packet_path.measure(bench, topology, proxies, workload)))
            for suffix, muster in musters.items():
                for peer in peers:
                    results.add(peer, {name + suffix: series[muster]}, {name + suffix: series[peer]})


def run(bench: Any) -> list[Any]:
    selected = [name for name in ROWS if bench.only in name]
    found = shutil.which(os.environ.get("MUSTER_KUBE_PROXY") or "kube-proxy")
    if not (found and selected):
        bench.skip(selected, NOT_INSTALLED)
        return []
    kube_proxy, results = pathlib.Path(found), Results()
    bench.build("muster", "flow_load")
    nfts = nft_programs()
    with contextlib.ExitStack() as cleanup:
        directory = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="muster-kube.")))
        topology = Topology(cleanup, bench.size(SERVICES, 20))
        bench.note(f"creating {topology.services:,} services")
        api = ApiServer(cleanup, kube_proxy.parent, directory, topology)
        # With events, a subscriber in any namespace, such as muster on its node, would slow kube-proxy's connections.
        peers = [KubeProxy(cleanup, kube_proxy, nft, api, topology.add_node(conntrack_events=False), directory) for nft in nfts]
        musters = {suffix: Muster(cleanup, bench.build_dir / "muster", topology.add_node(conntrack_events=not suffix), directory, topology.services)
                   for suffix in ("", NO_EVENTS)}
        if is_selected(bench, "kube.start") or is_selected(bench, "kube.change"):
            for peer in peers:
                bench.note(f"starts and changes: {peer.name}")
                compare_starts_and_changes(bench, topology, musters[""], peer, results)
        for proxy in (*musters.values(), *peers):
            control_plane.cold_start(proxy, topology)
        bench.note("connections and idle cost")
        compare_packet_paths(bench, topology, musters, peers, results)
        if is_selected(bench, "kube.idle"):
            compare_idle_cost(bench, musters[""], peers, results)
    return [results.row(name) for name in selected]
