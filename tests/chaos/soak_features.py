"""The soak test's faults, clients and checks for the ingress, the overlay network, direct routes and network policy.

The clients run on nodes 1 and 2 and outside the cluster, so network faults affect only nodes 3 and 4.
"""
import contextlib
import time

from feature_cluster import DIRECT, EDGE_NODE, TUNNEL
from feature_traffic import RESET_SECONDS, STARTUP_SECONDS, container_traffic, failed_requests, ingress_traffic, passed_connections
from outages import Outages
from rows_ingress import RESTART_DELAY_SECONDS
from rows_overlay import DELETIONS
from testkit.policy import ALLOWED

FAULTY_NODES = (3, 4)
MAX_CONTAINERS = 7


class FeatureSoak:
    """`fail` reports a failed check. `faults` maps each fault to its relative frequency."""

    def __init__(self, cluster, rng, fail):
        self._cluster, self._rng, self._fail = cluster, rng, fail
        self.ingress_outages, self._overlay_outages, self._policy_outages = Outages(), Outages(), Outages()
        self._reset_periods = Outages()
        self.restart_times = {}  # of each node's daemon, on the monotonic clock
        self.faults = {self.scale_containers: 4, self.reload_haproxy: 2, self.kill_haproxy: 1, self.delete_overlay_state: 1,
                       self.block_direct_routes: 1}

    @contextlib.contextmanager
    def traffic(self):
        """Runs the clients. All paths are direct at the start, but after repeated failures a path can use the tunnel for ten minutes."""
        self._cluster.expected_paths = [DIRECT, TUNNEL]
        with (ingress_traffic(self._cluster) as self._ingress, container_traffic(self._cluster, "/front", 1) as self._allowed,
              container_traffic(self._cluster, "/other", 1) as self._forbidden):
            yield

    def _wait(self, what, condition):
        if self._cluster.until(condition) is None:
            self._fail(f"timed out waiting until {what}")

    # Faults

    def scale_containers(self):
        """Keeps the first container of each node, because the clients run in those."""
        self._cluster("scale", self._rng.choice(["/shop", "/front", "/other"]), self._rng.randint(self._cluster.nodes, MAX_CONTAINERS))

    def reload_haproxy(self):
        self._cluster.haproxy.reload()

    def kill_haproxy(self):
        with self.ingress_outages.record():
            self._cluster.haproxy.kill()
            time.sleep(RESTART_DELAY_SECONDS)
            self._cluster.haproxy.start()
            self._wait("HAProxy responds", lambda: self._cluster.ingress_response("/web").startswith("web."))

    def delete_overlay_state(self):
        node = self._rng.choice(FAULTY_NODES)
        caller, server = self._cluster.container("/front", EDGE_NODE), self._cluster.container("/shop", node)
        with self._overlay_outages.record():
            self._cluster.sh(node, self._rng.choice(list(DELETIONS.values())))
            self._wait(f"the containers of node {node} are reachable", lambda: caller.connect_to(server) == ALLOWED)

    def block_direct_routes(self):
        """Drops one node's direct packets, for less or more time than the fallback to the tunnel needs."""
        node = self._rng.choice(FAULTY_NODES)
        with self.ingress_outages.record(), self._overlay_outages.record(), self._cluster.switch_dropping(f"ip saddr 9.0.{node}.0/24"):
            time.sleep(self._rng.uniform(1, 15))

    def flush(self):
        node = self._rng.choice(FAULTY_NODES)
        caller, server = self._cluster.container("/other", EDGE_NODE), self._cluster.container("/shop", node)
        with self._policy_outages.record():
            self._cluster.sh(node, "nft flush ruleset")
            self._wait(f"the containers of node {node} are closed", lambda: caller.connect_to(server) != ALLOWED)
        # No other fault starts in this period, because a stopped daemon cannot reset a connection.
        with self._reset_periods.record():
            time.sleep(RESET_SECONDS + max(0, self.restart_times.get(node, 0) + STARTUP_SECONDS - time.monotonic()))

    # Checks

    def check_policy(self):
        if violations := self._cluster.policy_violations():
            self._fail(f"policy allowed forbidden connections: {violations}")

    def check_clients(self):
        """Checks the clients after traffic() has ended. Returns, for each kind, the numbers of all and of unwanted outcomes."""
        counts = {}
        forbidden = passed_connections(self._forbidden, self._reset_periods)
        for name, traffic, unwanted, outages, problem in (
                ("ingress", self._ingress, failed_requests(self._ingress), self.ingress_outages, "failed"),
                ("overlay", self._allowed, failed_requests(self._allowed), self._overlay_outages, "failed"),
                ("forbidden", self._forbidden, forbidden, self._policy_outages, "passed")):
            if unexplained := outages.unaffected(unwanted):
                self._fail(f"{len(unexplained)} {name} connections {problem} while no fault allowed that: {unexplained[:5]}")
            if errors := traffic.events("client"):
                self._fail(f"the {name} clients reported errors: {errors[:5]}")
            counts[name] = {"connections": len(traffic.events("connect") + traffic.events("reply")),
                            problem: sum(event["kind"] != "kept" for event in unwanted)}
            print(f"{name} clients: {counts[name][problem]} of {counts[name]['connections']} connections {problem}")
        return counts
