"""Faults of the entry nodes, while an outside client uses a VIP with direct return through BIRD."""
import contextlib
import pathlib
import time
from collections.abc import Callable, Iterator
from typing import Any

import room as rooms
from matrix import row
from testkit import LIMIT, find_program
from testkit.outside import DIRECT_RETURN, Site
from testkit.outside_traffic import Clients
from testkit.routing import CLIENT, VIP_RANGE, next_hops
from testkit.waiting import WaitTimeout, seconds_until

POLICY = "direct_return"
HOLD_SECONDS = 6  # instead of 30, to shorten the scenario


class OutsideCluster:
    """Offers a Site with the methods of Room that the matrix calls. Nodes 1 and 2 are the entry nodes, and nodes 3 and 4 have a task each."""

    def __init__(self, build: pathlib.Path, _apps: object, config: str) -> None:
        with contextlib.ExitStack() as stack:
            self.site = site = stack.enter_context(Site(rooms.NODES, DIRECT_RETURN, config, build.resolve() / "muster"))
            stack.enter_context(site.router_bird(HOLD_SECONDS))
            site.start()
            for node in site.nodes[2:]:
                site.launch(node, "web", POLICY)
            self.address = site.wait_for_backends("web", 2)
            site.set_bgp_entry_nodes(*site.nodes[:2])
            self.close = stack.pop_all().close

    @staticmethod
    def missing_prerequisite() -> str:
        return next((f"{name} is not installed" for name in ("bird", "conntrack") if not find_program(name)), "")

    def __call__(self, _logs: str, node: int) -> str:
        return str(self.site.nodes[node - 1].log())

    def all_nodes(self) -> list[int]:
        return [node.number for node in self.site.nodes]

    @staticmethod
    def until(condition: Callable[[], object], seconds: float = LIMIT) -> float | None:
        return seconds_until(condition, seconds)

    def sound(self) -> tuple[float | None, str]:
        began = time.monotonic()
        try:
            self.site.wait_for_mode("web")
            self.site.wait_until_healthy()
        except WaitTimeout as error:
            return None, str(error)
        return time.monotonic() - began, ""

    def reports(self) -> list[str]:
        return [line for node in self.site.nodes for line in node.log().splitlines() if rooms.REPORTS.search(line)]


@contextlib.contextmanager
def outside_traffic(r: Any) -> Iterator[Clients]:
    with r.room.site.traffic(r.room.address) as clients:
        yield clients
        clients.wait_for_new_connections()
        broken, errors = clients.broken(), clients.stop_connecting()
    r.hold("the tasks see the client", clients.sources() == {CLIENT}, clients.sources())
    r.hold("no new connection failed", not errors, errors[:5])
    r.hold("no established connection broke", not broken, broken[:5])
    r.figure(f"{len(broken)}/{len(clients.connections)} open connections broke")
    attempts = len(errors) + len(clients.new_tasks)
    r.counts.append({"failed": len(errors), "connections": attempts, "slowest_seconds": clients.slowest_seconds, "broken": len(broken),
                     "text": f"{len(errors)} of {attempts} connections failed (slowest {clients.slowest_seconds:.1f} s)"})


@row("entry-node-dead", "Disconnect an entry node and discard its state, then start it again", cluster=OutsideCluster,
     holds="no connection of the outside client fails or breaks")
def entry_node_dead(r: Any) -> None:
    site = r.room.site
    one, two, *_ = site.nodes
    with outside_traffic(r) as clients:
        site.power_off(one)
        r.until("the router withdraws the node", lambda: next_hops(site.router, VIP_RANGE) == [two.address])
        clients.broken()  # waits until the stalled connections resume
        site.power_on(one)
        site.set_bgp_entry_nodes(one, two)


@row("entry-nodes-replaced", "Add a task and drain another, then replace both entry nodes", cluster=OutsideCluster, spoils=True,
     holds="no connection of the outside client fails or breaks")
def entry_nodes_replaced(r: Any) -> None:
    site = r.room.site
    with outside_traffic(r) as clients:
        site.launch(site.nodes[1], "web", POLICY)
        site.wait_for_backends("web", 3)
        site.set_drained(clients.connections[0].task)
        site.wait_for_backends("web", 2)
        site.set_bgp_entry_nodes(*site.nodes[2:])
