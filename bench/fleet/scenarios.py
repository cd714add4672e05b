"""A cluster with clients, and the scenarios in which it is measured. Each scenario verifies that the daemons have seen its effect."""
import collections
import contextlib
import json
import os
import re
import time
from collections.abc import Callable, Iterator
from typing import Any

from fleet.clients import Clients
from fleet.scheduling import can_schedule_round_robin, schedule_round_robin
from fleet.usage import Measurement, Meter
from operations.marathon import MARATHON_PORT, MASTER_ADDRESS, STANDBY_ADDRESS, call
from testkit import wait_until
from testkit.cluster import Cluster, app
from testkit.netns import Namespace

GOSSIP_EVENT = re.compile(r'^muster_gossip_events_total\{kind="(\w+)"\} (\S+)$', re.M)


class Fleet:
    def __init__(self, bench: Any, cluster: Cluster) -> None:
        self._bench, self.cluster = bench, cluster
        pids = {node: entry["pid"] for node, entry in zip(cluster.nodes, cluster.listing()["nodes"])}
        if os.environ.get("MUSTER_REALTIME") != "0" and can_schedule_round_robin():
            for pid in pids.values():
                schedule_round_robin(pid)
        else:
            bench.note("real-time scheduling is off or not available, so a small machine may declare live nodes dead")
        self._meter = Meter(pids)
        self.clients = Clients({node: Namespace(f"/proc/{pid}/ns/net") for node, pid in pids.items()})

    def gossip_events(self) -> collections.Counter[str]:
        """Returns the totals of all nodes by kind."""
        totals: collections.Counter[str] = collections.Counter()
        for node in self.cluster.nodes:
            totals.update({kind: int(float(count)) for kind, count in GOSSIP_EVENT.findall(self.cluster.scrape(node))})
        if "verdict" not in totals:
            raise RuntimeError("cannot count false positives: muster_gossip_events_total has no kind verdict")
        return totals

    def idle(self) -> Measurement:
        return self._meter.measure(lambda: time.sleep(self._bench.size(15, 1)))

    def deployment(self) -> Measurement:
        def web_tasks(node: int) -> set[str]:
            return {task["id"] for task in self.cluster.get(node, "/v1/tasks?app=web")}

        def restart() -> None:
            self._marathon("POST", "/v2/apps/web/restart")
            time.sleep(self._bench.size(25, 1))
            wait_until(lambda: not self._marathon("GET", "/v2/deployments"), "the deployment has finished")

        old = web_tasks(1)
        measurement = self._meter.measure(restart)
        self._wait_on_each_node(lambda node: len(new := web_tasks(node)) == len(old) and not new & old, "has only the new tasks")
        return measurement

    def failover(self) -> Measurement:
        def fail_over() -> None:
            self.cluster.dev("master", "failover")
            time.sleep(self._bench.size(45, 4))  # 100 agents reregister in 28 s, and the hold-down ends 15 s later

        def has_recovered(node: int) -> bool:
            state = self._status(node)["cluster"]
            return not state["recovering"] and not state["held_tasks"] and state["agents"] == len(self.cluster.nodes)

        measurement = self._meter.measure(fail_over)
        publisher = wait_until(self.cluster.publisher, "there is a publisher")
        wait_until(lambda: STANDBY_ADDRESS in self._status(publisher)["observation"]["master"], "the publisher follows the new master")
        self._wait_on_each_node(has_recovered, "has all agents again")
        return measurement

    def crashes(self) -> Measurement:
        """The apps keep crashing afterwards, so this scenario must be the last."""
        count, period = self._bench.size((20, 15), (2, 1))  # with a shorter period, 100 daemons would need more than two cores
        for number in range(count):
            self._marathon("POST", "/v2/apps", app(f"/crash{number}", 1, cmd="false", backoffSeconds=period, backoffFactor=1))
            time.sleep(period / count)
        self._wait_on_each_node(lambda node: self._status(node)["apps"]["failed"] == count, f"reports {count} failed apps")
        return self._meter.measure(lambda: time.sleep(period))

    def _status(self, node: int) -> Any:
        return self.cluster.get(node, "/v1/status")

    def _wait_on_each_node(self, condition: Callable[[int], bool], what: str) -> None:
        for node in self.cluster.nodes:
            wait_until(lambda: condition(node), f"node {node} {what}", interval=0.5)

    def _marathon(self, method: str, path: str, body: object = None) -> Any:
        """Sends the request from the switch, so that it counts for no node."""
        return json.loads(call(self._meter.switch, (MASTER_ADDRESS, MARATHON_PORT), method, path, body))


@contextlib.contextmanager
def running_fleet(bench: Any, nodes: int) -> Iterator[Fleet]:
    """Starts a cluster in which /web has a fixed size, and /resident has a task on every node."""
    instances = bench.size(20, 2)
    web = app("/web", instances, cmd="exec muster-dev serve --http $PORT0 --linger 2", taskKillGracePeriodSeconds=10,
              upgradeStrategy={"minimumHealthCapacity": 1, "maximumOverCapacity": 0.2},
              healthChecks=[{"protocol": "MESOS_HTTP", "path": "/health", "delaySeconds": 1, "intervalSeconds": 2}])
    with Cluster([web, app("/resident", nodes)], nodes=nodes, options=["--marathon"], build=bench.build_dir, start_timeout=240) as cluster:
        fleet = Fleet(bench, cluster)
        cluster.wait_for_members()
        cluster.wait_for_backends(instances)
        time.sleep(bench.size(10, 0))  # the heartbeat subscriptions of a growing cluster expire
        with fleet.clients:
            yield fleet
