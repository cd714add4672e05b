"""Measures a daemon's CPU time in a cluster with many containers in groups, and prints JSON.

Usage: large_cluster.py joins CONTAINERS TURNS | restarts CONTAINERS GROUPS
"""
import collections
import contextlib
import importlib
import json
import pathlib
import resource
import sys
import time
from collections.abc import Callable
from typing import Any

BENCH = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(BENCH), str(BENCH.parent / "tests")]
testkit: Any = importlib.import_module("testkit")
policy: Any = importlib.import_module("testkit.policy")
process_cpu_seconds: Callable[[int], float] = importlib.import_module("one_daemon").process_cpu_seconds

CONTAINERS_PER_AGENT = 250
JOIN_GROUP_SIZE = 10
STARTUP_SECONDS = 12  # the daemon regards its member list as complete after 10 s
IDLE_SECONDS, IDLE_SHARE = 1.5, 0.02  # longer than the tick of the thread "policy"
LIMIT_SECONDS = 600


def add_containers(overlay: Any, containers: int, groups: int) -> None:
    """Reports containers on agents that have no daemon."""
    tasks = []
    for number in range(containers):
        agent, host = divmod(number, CONTAINERS_PER_AGENT)
        tasks.append(policy.task_document(f"app{number % groups}.{number}", len(overlay.nodes) + 1 + agent,
                                          [f"9.{1 + agent // 256}.{agent % 256}.{host + 2}"], policy.policy_labels(f"g{number % groups}")))
    overlay.master.add_agents([f"10.72.{agent // 250}.{agent % 250 + 1}" for agent in range(containers // CONTAINERS_PER_AGENT + 1)], tasks)


def wait_for_state(overlay: Any) -> None:
    """Waits until the first node has the master's current state, which a saved state cannot imitate."""
    app = f"marker{time.monotonic_ns()}"
    overlay.master.start_task(policy.task_document(f"{app}.0", 1, [], {}))
    testkit.wait_until(lambda: overlay.nodes[0].get(f"/v1/tasks?app={app}"), "the daemon has the state", timeout=LIMIT_SECONDS,
                       detail=overlay.nodes[0].log)


def cpu_seconds_when_idle(node: Any) -> float:
    """Waits until the daemon is idle, and returns its CPU time since its start."""
    def is_idle() -> bool:
        before = process_cpu_seconds(node.process.pid)
        time.sleep(IDLE_SECONDS)
        return process_cpu_seconds(node.process.pid) - before < IDLE_SECONDS * IDLE_SHARE

    testkit.wait_until(is_idle, "the daemon is idle", timeout=LIMIT_SECONDS)
    return process_cpu_seconds(node.process.pid)


def joins(containers: int, turns: int) -> dict[str, list[float]]:
    """Returns the first node's CPU seconds for each join, by policy mode. The new nodes have no policy, which keeps them cheap."""
    samples = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        overlays = {mode: stack.enter_context(policy.PolicyOverlay(1, policy.policy_config(mode))) for mode in ("off", "enforce")}
        for overlay in overlays.values():
            add_containers(overlay, containers, containers // JOIN_GROUP_SIZE)
            wait_for_state(overlay)
        time.sleep(STARTUP_SECONDS)
        for _ in range(turns):
            for mode, overlay in overlays.items():
                first = overlay.nodes[0]
                before = cpu_seconds_when_idle(first)
                overlay.add_node(policy.policy_config("off"))
                testkit.wait_until(overlay.nodes[-1].works, "the node has joined")
                samples[mode].append(cpu_seconds_when_idle(first) - before)
        known = overlays["enforce"].nodes[0].sh("nft list set ip muster_policy nodes").replace(",", " ").split()
        assert all(node.address in known for node in overlays["enforce"].nodes)
    return samples


def restarts(containers: int, groups: int) -> dict[str, float]:
    """Returns the CPU seconds of a start without policy, without the tables and with them, and of a change of mode.

    "kernel" is the system time of one listing of the tables, which a daemon needs in order to find other programs' changes.
    """
    with policy.PolicyOverlay(1, policy.policy_config("off")) as overlay:
        node = overlay.nodes[0]

        def start(mode: str) -> float:
            node.stop()
            node.configure(policy.policy_config(mode))
            node.start()
            time.sleep(STARTUP_SECONDS)
            wait_for_state(overlay)
            return cpu_seconds_when_idle(node)

        node.stop()
        add_containers(overlay, containers, groups)
        seconds = {"off": start("off"), "first": start("enforce"), "start": start("enforce")}
        overlay.reconfigure(node, policy.policy_config("audit"))
        seconds["mode"] = cpu_seconds_when_idle(node) - seconds["start"]
        before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_stime
        listing = node.sh("nft list table ip muster_policy")
        seconds["kernel"] = resource.getrusage(resource.RUSAGE_CHILDREN).ru_stime - before
        assert "mode_audit" in listing and f"group_g{groups - 1} " in listing
        return seconds


if __name__ == "__main__":
    MEASUREMENTS: dict[str, Any] = {"joins": joins, "restarts": restarts}
    print(json.dumps(MEASUREMENTS[sys.argv[1]](*map(int, sys.argv[2:]))))
