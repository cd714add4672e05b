"""Measures direct routes and announced VIPs, and prints JSON.

Usage, in bench/: python3 -m network.routing MUSTER MUSTER-CNI MEASUREMENT ARGUMENT...

`fallback COUNT ROUNDS` times the return of COUNT nodes to the tunnel, ROUNDS times. `changes COUNT PAIRS` runs streams on PAIRS separate
pairs of nodes, while their paths change COUNT times in total. `outside COUNT` opens COUNT connections from an outside client to a VIP
that three nodes announce.
"""
import concurrent.futures
import contextlib
import importlib
import json
import sys
import time
from typing import Any

from network.containers import PORT, overlay, wait_until_converged

routing: Any = importlib.import_module("testkit.routing")
wait_until: Any = importlib.import_module("testkit").wait_until


def has_direct_routes(node: Any, count: int) -> bool:
    in_use = [line for line in node.ip("route show proto 111 dev eth0").splitlines() if "metric" not in line]
    return len(in_use) == count


def add_permanent_neighbors(nodes: list[Any]) -> None:
    """All namespaces share the kernel's limit on dynamic neighbor entries."""
    for node in nodes:
        node.ip(f"link set eth0 address 02:00:00:00:00:{node.number:02x}",
                *(f"neighbor replace {peer.address} lladdr 02:00:00:00:00:{peer.number:02x} dev eth0" for peer in nodes if peer is not node))


def time_fallback(cluster: Any) -> float:
    for node in cluster.nodes:
        wait_until(lambda: has_direct_routes(node, len(cluster.nodes) - 1), "all paths are direct", timeout=300, interval=0.5)
    began = time.monotonic()
    with routing.switch_dropping(cluster):
        for node in cluster.nodes:
            wait_until(lambda: has_direct_routes(node, 0), "all paths use the tunnel")
        return time.monotonic() - began


def fallback(count: int, rounds: int) -> dict[str, Any]:
    with overlay.Overlay(count, routing.direct_config(), start=False) as cluster, contextlib.ExitStack() as stack:
        add_permanent_neighbors(cluster.nodes)
        for node in cluster.nodes:
            stack.callback(node.kill)
        seconds = []
        for _ in range(rounds):
            cluster.start(sys.argv[1])
            wait_until_converged(cluster)
            seconds.append(time_fallback(cluster))
            for node in cluster.nodes:
                node.kill()  # a running daemon remembers the failure, and would delay its next attempt
    return {"seconds": seconds}


def count_broken_streams(count: int) -> int:
    """A node remembers its failures, and would wait minutes between attempts. Turning direct routing off resets that."""
    with overlay.Overlay(2, routing.direct_config(), start=False) as cluster:
        cluster.start(sys.argv[1])
        one, two = cluster.nodes
        containers = [cluster.add_container(node, plugin=sys.argv[2]) for node in cluster.nodes]
        broken = 0
        for _ in range(count // 2):
            try:
                with routing.Stream(*containers) as stream:
                    one.reload(routing.direct_config())
                    routing.wait_for_direct_paths(one, two)
                    stream.wait_for_progress()
                    with routing.switch_dropping(cluster):
                        for node, peer in ((one, two), (two, one)):
                            routing.wait_for_path(node, peer, "no_response")
                        stream.wait_for_progress()
                        one.reload(routing.direct_config("off"))
                        routing.wait_for_path(two, one, "not_offered")
            except OSError:
                broken += 1
        return broken


def changes(count: int, pairs: int) -> dict[str, Any]:
    with concurrent.futures.ProcessPoolExecutor(pairs) as pool:
        return {"broken": sum(pool.map(count_broken_streams, [count // pairs] * pairs))}


def outside(count: int) -> dict[str, Any]:
    with overlay.Overlay(3, start=False) as cluster, contextlib.ExitStack() as stack:
        client = routing.make_router(cluster)
        backends = [f"{node.address}:{PORT}" for node in cluster.nodes]
        listeners = [stack.enter_context(node.listen(PORT)) for node in cluster.nodes]
        stack.enter_context(routing.router_bird(cluster))
        stack.enter_context(routing.router_master(cluster))
        for node, listener in zip(cluster.nodes, listeners):
            listener.setblocking(False)
            node.configure(f'[[vip]]\nname = "web:80"\nbackends = {json.dumps(backends)}\n' + routing.MASTER_CONFIG,
                           f'driver = "nft"\nvip_range_v4 = "{routing.VIP_RANGE}"\noutside = ["{routing.CLIENT}"]')
            node.start(sys.argv[1])
            stack.enter_context(routing.node_bird(node, "--vips", muster=sys.argv[1]))
        wait_until(lambda: cluster.switch.ip(f"route show {routing.VIP_RANGE}").count("nexthop") == 3, "three nodes announce the VIPs")
        wait_until(lambda: len({routing.vip_address(node, "web") for node in cluster.nodes}) == 1 and routing.vip_address(cluster.nodes[0], "web"),
                   "the nodes agree on the VIP's address")
        address = routing.vip_address(cluster.nodes[0], "web")
        failed = sum(routing.connect_through(client, address, 80, listeners) is None for _ in range(count))
    return {"failed": failed}


if __name__ == "__main__":
    MEASUREMENTS: dict[str, Any] = {"fallback": fallback, "changes": changes, "outside": outside}
    print(json.dumps(MEASUREMENTS[sys.argv[3]](*map(int, sys.argv[4:]))))
