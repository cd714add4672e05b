"""Partial failures: a lost zone, a narrow path, a distant host and a stalling publisher."""
import os
import pathlib
import time
from typing import Any

import room as rooms
from matrix import row
from rows_network import nothing_failed
from rows_process import differing, down
from testkit import wan
from testkit.cluster import NODE_CONFIG
from testkit.netns import Namespace

ZONED_NODES, THIRD_ZONE = 9, (7, 8, 9)


class ThreeZones(rooms.Room):
    def __init__(self, build: pathlib.Path, _apps: object, config: str) -> None:
        super().__init__(build, [rooms.app(instances=ZONED_NODES), wan.udp_echo_app(ZONED_NODES)], ZONED_NODES, config)


class TwoSites(rooms.Room):
    """Node 1 is the only observer, so the other nodes depend on gossip for every update."""

    def __init__(self, build: pathlib.Path, _apps: object, config: str) -> None:
        # A task must outlast the delay with which a node learns of its termination.
        web = rooms.app(linger_seconds=5)
        super().__init__(build, [web, wan.large_record_app()], config=config)
        for node in self.others(1):
            self.sh(node, f"sed -i 's/^.mesos.$/&\\nobserver = \"no\"/' {NODE_CONFIG}")
            self.restart(node)

    @staticmethod
    def missing_prerequisite() -> str:
        return "" if os.path.exists(wan.TUN_DEVICE) else f"{wan.TUN_DEVICE} is missing"


@row("zone-lost", "Disconnect three of nine hosts from the others and from the master", cluster=ThreeZones,
     holds="after the detection, no connection or UDP request fails on either side")
def zone_lost(r: Any) -> None:
    room, clients, requests = r.room, (1, THIRD_ZONE[0]), 100
    sides = {1: room.others(*THIRD_ZONE), THIRD_ZONE[0]: THIRD_ZONE}

    def uses_own_side(node: int) -> bool:
        return {backend.split(":")[0] for backend in room.backends(node) or ()} == set(map(room.address, sides[node]))

    with wan.separate_site(room.switch, THIRD_ZONE):
        seconds = r.until("each side uses exactly its own backends", lambda: all(map(uses_own_side, clients)), 20)
        r.figure(f"backends removed in {seconds:.1f} s")
        with r.traffic(*clients) as seen:
            lost = sum(wan.lost_udp_requests(Namespace(f"/proc/{room.pid(node)}/ns/net"), requests, 5) for node in clients)
            seen.steady(100)
    r.hold("no UDP request was lost", lost == 0, lost)
    r.figure(f"{lost}/{requests * len(clients)} UDP requests lost")
    r.unharmed(seen)


@row("restart-beside-dead-host", "Partition a host, and then restart a client's daemon while Mesos still lists that host", cluster=ThreeZones,
     holds="no connection or UDP request of the restarted node fails")
def restart_beside_dead_host(r: Any) -> None:
    room, client, dead = r.room, 1, ZONED_NODES
    sent = lost = 0
    namespace = Namespace(f"/proc/{next(task['pid'] for task in room.ps()['tasks'] if task['node'] == f'node{client}')}/ns/net")
    with wan.separate_site(room.switch, (dead,)):
        r.until("all nodes report host_down", down(room, dead, "host_down"))
        r.until("the client's node removes the host", lambda: len(room.backends(client) or ()) == ZONED_NODES - 1)
        with r.traffic(client) as seen:
            seen.steady()
            room.restart(client)
            end = time.monotonic() + 10  # beyond the time after which the saved state replaces the kernel's backends
            while time.monotonic() < end:
                lost += wan.lost_udp_requests(namespace, 10, 5)
                sent += 10
                time.sleep(0.05)
        r.hold("the restarted node avoids the host", len(room.backends(client) or ()) == ZONED_NODES - 1)
    r.hold("no UDP request was lost", lost == 0, lost)
    r.figure(f"{lost}/{sent} UDP requests lost")
    r.unharmed(seen, silent=[client])


@row("path-narrow", "Silently drop packets above 1,280 bytes on the path to two nodes, and then those above 1,000 bytes", cluster=TwoSites,
     holds="clients reach a new app at 1,280 bytes; both nodes report the stalled transfer at 1,000 bytes; no connection fails")
def path_narrow(r: Any) -> None:
    room, remote = r.room, (3, 4)

    def reaches_new_app(node: int) -> bool:
        return "task large." in room.try_on(node, "curl", "-s", "-m", "5", "http://large.marathon.l4lb.thisdcos.directory/")[1]

    def reports_mtu(node: int) -> bool:
        return any(problem["kind"] == "gossip" and "MTU" in problem["text"] for problem in room.get(node, "/v1/status")["problems"])

    with r.traffic(*remote) as seen:
        with wan.wan_link(room.switch, remote, mtu=1280):
            room("scale", "/large", 1)
            r.figure(f"new app reached in {r.until('clients reach the new app', lambda: all(map(reaches_new_app, remote)), 30):.1f} s")
        with wan.wan_link(room.switch, remote, mtu=1000):
            room("scale", "/large", 2)
            r.figure(f"reported in {r.until('both nodes report the path', lambda: all(map(reports_mtu, remote))):.1f} s")
        r.until("both nodes catch up", lambda: all(len(room.backends(node, "large")) == 6 and not reports_mtu(node) for node in remote))
    r.unharmed(seen)


@row("host-distant", "Put a host behind a round trip of 150 ms with 1% loss, apply updates, and then kill its daemon", cluster=TwoSites,
     holds="no live node is marked down; the host keeps receiving connections without its daemon; no connection fails")
def host_distant(r: Any) -> None:
    room, distant = r.room, 4

    def has_update(instances: int) -> bool:
        """Counts ejected backends too, because lost SYN packets cause ejections."""
        listed = {backend["endpoint"] for vip in room.get(distant, "/v1/vips") for backend in vip["backend"]}
        tasks = room.truth()
        return len(tasks) == instances and tasks <= listed

    def verdicts(status: str) -> int:
        return sum(room("logs", node).count(status) for node in room.all_nodes())

    verdicts_before, host_verdicts_before, delays = verdicts("_down"), verdicts("host_down"), []
    with wan.wan_link(room.switch, [distant], round_trip=0.15, loss=0.01):
        with r.traffic(distant, 1) as seen:
            for instances in range(rooms.BACKENDS + 1, rooms.BACKENDS + 5):
                room("scale", "/web", instances)
                delays.append(r.until("the update reaches the distant node", lambda: has_update(instances), 20))
                seen.steady(60)
        r.figure(f"update propagated in {max(delays):.1f} s")
        r.hold("no node was marked down", verdicts("_down") == verdicts_before)
        r.unharmed(seen)
        room("kill-agent", distant)
        r.until("all nodes report daemon_down", down(room, distant), 20)
        with r.traffic(2, 3) as seen:
            seen.steady(60)
        r.hold("the host receives connections", any(event["node"] == f"node{distant}" for event in seen.events("connect")))
        r.hold("the host was never marked down", verdicts("host_down") == host_verdicts_before)
        r.unharmed(seen)
        room.start(distant)
    room("scale", "/web", rooms.BACKENDS)


@row("publisher-stalls", "Stop the only observer for 1 s every 10 s, seven times, with an update after each pause", cluster=TwoSites,
     holds="each update arrives before the next pause; no connection or lookup fails on other nodes")
def publisher_stalls(r: Any) -> None:
    room, delays = r.room, []
    with r.traffic(2, 3) as seen:
        for pause in range(7):
            with room.stopped(room.pid(1)):
                time.sleep(1)
            instances = rooms.BACKENDS + 1 - pause % 2
            room("scale", "/web", instances)
            delays.append(r.until(f"update {pause + 1} reaches all nodes", lambda: not differing(room, room.all_nodes(), instances), 9))
            time.sleep(max(9 - delays[-1], 0))
    room("scale", "/web", rooms.BACKENDS)
    r.figure(f"update propagated in {max(delays):.1f} s")
    nothing_failed(r, seen)
