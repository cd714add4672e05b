"""Compares the latency of muster-cni with Debian's plugins, and prints the seconds as JSON.

Usage, in bench/: python3 -m network.cni_latency MUSTER-CNI TURNS CONCURRENT ROUNDS

This is a separate process, because it moves itself into the namespaces of a test node.
"""
import importlib
import json
import os
import pathlib
import sys
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))
cni: Any = importlib.import_module("testkit.cni")
SETTLE = 0.1  # seconds for the kernel to destroy a namespace, which would delay the next call


def time_calls(node: Any, turns: int) -> dict[str, list[float]]:
    """Returns the duration of each call in seconds. The two plugins alternate."""
    peer = cni.Plugin("/usr/lib/cni/bridge", {
        "name": "peer", "type": "bridge", "bridge": "peer0", "isGateway": True,
        "ipam": {"type": "host-local", "subnet": "9.1.0.0/16", "dataDir": str(node.directory / "peer"), "routes": [{"dst": "0.0.0.0/0"}]}})
    durations: dict[str, list[float]] = {}
    for turn in range(turns):
        plugins = [("muster", node.plugin, [(8080, 80, "tcp")]), ("peer", peer, [])]
        for name, plugin, ports in plugins if turn % 2 else reversed(plugins):
            container = node.container(f"{name}-{turn}")
            for command in ("ADD", "DEL"):
                status, output, seconds = plugin.call(command, container, ports)
                assert status == 0, output
                durations.setdefault(f"{name} {command}", []).append(seconds)
            container.remove()
            time.sleep(SETTLE)
    return durations


def time_concurrent_attach(node: Any, count: int) -> float:
    """Returns the seconds needed to attach `count` containers at the same time."""
    containers = [node.container(f"once-{i}") for i in range(count)]
    begin = time.perf_counter()
    started = [node.plugin.start("ADD", container) for container in containers]
    results = [json.loads(process.communicate()[0]) for process in started]
    elapsed = time.perf_counter() - begin
    assert len({result["ip4"]["ip"] for result in results}) == count, "an address was assigned twice"
    for process in [node.plugin.start("DEL", container) for container in containers]:
        process.communicate()
    for container in containers:
        container.remove()
    return elapsed


def main() -> None:
    # Use real-time priority for both plugins, because a scheduling delay can be as long as a call.
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(10))
    with cni.node_namespaces(), cni.Node(sys.argv[1], subnets=["9.0.5.0/24", "9.0.6.0/24"]) as node:
        durations = time_calls(node, int(sys.argv[2]))
        print(json.dumps({**durations, "concurrent": [time_concurrent_attach(node, int(sys.argv[3])) for _ in range(int(sys.argv[4]))]}))


if __name__ == "__main__":
    main()
