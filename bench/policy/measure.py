"""Measures network policy with the programs in MUSTER_BUILD, and prints JSON.

Usage: measure.py churn CONNECTS RESTARTS | propagation NODES CALLERS | cost TURNS
"""
import collections
import concurrent.futures
import contextlib
import importlib
import itertools
import json
import pathlib
import socket
import statistics
import struct
import sys
import threading
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests"))
testkit: Any = importlib.import_module("testkit")
policy: Any = importlib.import_module("testkit.policy")

ABORT = struct.pack("ii", 1, 0)  # SO_LINGER: a reset leaves no socket in TIME_WAIT
CONNECTS_PER_TURN, TURN_MS, MANY_GROUPS = 300, 5, 1000
CONNECTS_PER_BURST = 10


def connect_seconds(server: Any) -> float | None:
    """Connects from the thread's namespace. Returns the duration of connect(), or None if it is refused."""
    with socket.socket() as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, ABORT)
        start = time.perf_counter()
        if client.connect_ex((server.address, 80)) != 0:
            return None
        seconds = time.perf_counter() - start
        server.sockets[0].accept()[0].close()
        return seconds


def churn(connects: int, restarts: int) -> dict[str, int]:
    """Two callers connect continuously. Each step also starts two callers and a server, and kills a daemon while they start."""
    counts: collections.Counter[str] = collections.Counter()
    lock, done = threading.Lock(), threading.Event()

    def record(is_allowed: bool, connected: bool) -> None:
        with lock:
            counts["allowed" if is_allowed else "forbidden"] += 1
            counts["failed"] += is_allowed and not connected
            counts["passed"] += connected and not is_allowed

    def connect_continuously(caller: Any, server: Any, is_allowed: bool) -> None:
        with caller.entered():
            while not done.is_set():
                record(is_allowed, connect_seconds(server) is not None)

    with policy.PolicyOverlay(3) as overlay, concurrent.futures.ThreadPoolExecutor() as pool:
        first, second, _ = overlay.nodes
        db, web, other = overlay.launch(first, "db", "db", "web:80"), overlay.launch(second, "web", "web"), overlay.launch(second, "other", "other")
        overlay.wait_until_known(db, web, other)
        loops = [pool.submit(connect_continuously, web, db, True), pool.submit(connect_continuously, other, db, False)]
        try:
            for step in itertools.count():
                if any(loop.done() for loop in loops) or min(counts["allowed"], counts["forbidden"]) >= connects and step >= restarts:
                    break
                victim, node = overlay.nodes[step % 3], overlay.nodes[step // 3 % 3]
                victim.kill()
                with overlay.temporary_tasks():
                    server = overlay.launch(first, "db", "db", "web:80")
                    new_web, new_other = overlay.launch(node, "web", "web"), overlay.launch(node, "other", "other")
                    pairs = [(caller, server, caller in (web, new_web)) for caller in (web, other, new_web, new_other)]
                    attempts = [pool.submit(policy.connect_tcp, caller, server.address, 80, 40) for caller, _, _ in pairs]
                    victim.start()
                    for (_, _, is_allowed), attempt in zip(pairs, attempts):
                        record(is_allowed, attempt.result() == policy.ALLOWED)
                    testkit.wait_until(lambda: victim.get("/v1/status").get("ready"), "the daemon is ready")
                counts.update(launches=3, restarts=1)
        finally:
            done.set()
        for loop in loops:
            loop.result()
    return counts


def is_accepted(server: Any) -> bool:
    """On a path of veth devices, the handshake completes within the first connect()."""
    with socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as client:
        client.connect_ex((server.address, 80))
        return client.connect_ex((server.address, 80)) == 0


def propagation(nodes: int, callers: int) -> list[float]:
    """Returns the delay for each pair of a new caller and another node."""
    delays = []
    with policy.PolicyOverlay(nodes) as overlay:
        servers = [overlay.launch(node, "db", "db", "web:80") for node in overlay.nodes]
        overlay.wait_until_known(*servers)
        for number in range(callers):
            caller = overlay.attach(overlay.nodes[number % nodes], "web", "web")
            pending = [server for server in servers if server.node is not caller.node]
            with caller.entered():
                assert not any(is_accepted(server) for server in pending)
                start = time.monotonic()
                overlay.announce(caller)
                while pending:
                    assert time.monotonic() - start < testkit.LIMIT, "a node never allowed the caller"
                    time.sleep(0.005)
                    for server in list(pending):
                        if is_accepted(server):
                            delays.append(time.monotonic() - start)
                            pending.remove(server)
        for node in overlay.nodes:
            node.kill()  # faster than stopping them
    return delays


def add_groups(overlay: Any, count: int) -> None:
    for number in range(count):
        address = f"9.1.{number // 250}.{number % 250 + 2}"
        overlay.master.start_task(policy.task_document(f"app{number}.0", 2, [address], policy.policy_labels(f"g{number}")))
    testkit.wait_until(lambda: all(f"group_g{count - 1} " in node.ruleset() for node in overlay.nodes), "the nodes have all groups", interval=1)


def add_milliseconds(overlay: Any, group: str) -> float:
    """Each group is new, so the plugin must also create a set and a chain."""
    with overlay.temporary_tasks():
        time.sleep(0.1)  # the kernel is still removing the previous container
        return float(overlay.attach(overlay.nodes[0], "new", group, "web:80" if group else "").add_seconds * 1000)


def median_connect_times(pairs: dict[str, tuple[policy.Task, policy.Task]]) -> dict[str, float]:
    """Returns microseconds for each pair of client and server. The pairs alternate in short bursts, which cancels changes of speed."""
    seconds: dict[str, list[float | None]] = {name: [] for name in pairs}
    for _ in range(CONNECTS_PER_TURN // CONNECTS_PER_BURST):
        for name, (client, server) in pairs.items():
            with client.entered():
                seconds[name] += [connect_seconds(server) for _ in range(CONNECTS_PER_BURST)]
    assert all(None not in times for times in seconds.values())
    return {name: statistics.median(filter(None, times)) * 1e6 for name, times in seconds.items()}


def cost(turns: int) -> dict[str, list[float]]:
    """Measures three clusters in rotating order: with policy off, with 2 groups, and with 1,000."""
    samples = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        overlays = {name: stack.enter_context(policy.PolicyOverlay(2, policy.policy_config(mode)))
                    for name, mode in (("off", "off"), ("on", "enforce"), ("many", "enforce"))}
        pairs = {name: (overlay.launch(overlay.nodes[1], "web", "web"), overlay.launch(overlay.nodes[0], "db", "db", "web"))
                 for name, overlay in overlays.items()}
        add_groups(overlays["many"], MANY_GROUPS - 2)
        for name, overlay in overlays.items():
            overlay.wait_until_known(*pairs[name])
        for turn in range(turns):
            order = {name: pairs[name] for name in (list(pairs) * 2)[turn % 3:][:3]}
            for name, microseconds in median_connect_times(order).items():
                samples[f"connect {name}"].append(microseconds)
            for name, (web, db) in order.items():
                load = testkit.run(pathlib.Path(testkit.MUSTER).parent / "tests/network_load", db.path, web.path, db.address, TURN_MS, check=True)
                samples[f"cpu {name}"].append(json.loads(load.stdout)["cpu_ns_per_kb"])
        for turn in range(turns):
            for key, name, group in (("off", "off", ""), ("on", "on", ""), ("group", "on", f"new{turn}")):
                samples[f"add {key}"].append(add_milliseconds(overlays[name], group))
    return samples


if __name__ == "__main__":
    MEASUREMENTS: dict[str, Any] = {"churn": churn, "propagation": propagation, "cost": cost}
    print(json.dumps(MEASUREMENTS[sys.argv[1]](*map(int, sys.argv[2:]))))
