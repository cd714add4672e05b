"""Figures of muster-cni beside Debian's plugins, as JSON: cni_calls.py MUSTER-CNI TURNS. Makes itself a node, so it is a process
of its own."""
import importlib
import json
import os
import pathlib
import statistics
import sys
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests"))
cni: Any = importlib.import_module("testkit.cni")
AT_ONCE = 250
SETTLE = 0.1  # seconds in which the kernel takes a namespace away: a call would wait for that


def calls(node: Any, turns: int) -> dict[str, list[float]]:
    """Seconds of each call, both plugins in turns."""
    peer = cni.Plugin("/usr/lib/cni/bridge", {
        "name": "peer", "type": "bridge", "bridge": "peer0", "isGateway": True,
        "ipam": {"type": "host-local", "subnet": "9.1.0.0/16", "dataDir": str(node.directory / "peer"), "routes": [{"dst": "0.0.0.0/0"}]}})
    took: dict[str, list[float]] = {}
    for turn in range(turns):
        plugins = [("muster", node.plugin, [(8080, 80, "tcp")]), ("peer", peer, [])]
        for name, plugin, ports in plugins if turn % 2 else reversed(plugins):
            container = node.container(f"{name}-{turn}")
            for command in ("ADD", "DEL"):
                status, said, seconds = plugin.call(command, container, ports)
                assert status == 0, said
                took.setdefault(f"{name} {command}", []).append(seconds)
            container.remove()
            time.sleep(SETTLE)
    return took


def at_once(node: Any) -> float:
    """Seconds until so many containers have their addresses."""
    containers = [node.container(f"once-{i}") for i in range(AT_ONCE)]
    begin = time.perf_counter()
    started = [node.plugin.start("ADD", container) for container in containers]
    answers = [json.loads(process.communicate()[0]) for process in started]
    took = time.perf_counter() - begin
    assert len({answer["ip4"]["ip"] for answer in answers}) == AT_ONCE, "an address was assigned twice"
    for process in [node.plugin.start("DEL", container) for container in containers]:
        process.communicate()
    for container in containers:
        container.remove()
    return took


def main() -> None:
    # Ahead of all else that the machine does, both plugins alike: a call takes milliseconds, and so does waiting for a processor.
    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(10))
    with cni.node_namespaces(), cni.Node(sys.argv[1], subnets=["9.0.5.0/24", "9.0.6.0/24"]) as node:
        took = {name: statistics.median(each) * 1000 for name, each in calls(node, int(sys.argv[2])).items()}
        print(json.dumps({**took, "at once": statistics.median(at_once(node) for _ in range(3))}))


if __name__ == "__main__":
    main()
