"""Sources of wrong state: an old state file, another cluster's master, a master that hides its tasks, and a returning publisher."""
import collections
import contextlib
import json
import signal
import time
from typing import Any

from matrix import row
from testkit import mesos
from testkit.cluster import NODE_CONFIG
from testkit.mesos_acls import AclMaster
from testkit.netns import Namespace
from testkit.waiting import seconds_until
from testkit.web import Handler, Server

STATE_FILE = "/run/muster-dev/state/state"
MASTER, FOREIGN_MASTER = ("10.66.0.250", 5050), ("10.66.0.4", 5050)  # the latter is on node 4
ACL_MASTER = ("10.66.0.4", 5055)
STATIC_VIP = '[[vip]]\nname = "db:80"\nbackends = ["10.66.0.101:80"]\n'


def is_saved(room: Any, node: int) -> bool:
    return bool(room.metric(node, "muster_cluster_unsaved_since_timestamp_seconds") == 0)


@row("state-old", "Kill all daemons and the master after a deployment, and start one daemon with the state from before it",
     holds="the kernel keeps its backends; no connection fails", spoils=True)
def state_old(r: Any) -> None:
    room = r.room
    r.until("the state is saved", lambda: is_saved(room, 1))
    room.sh(1, f"cp {STATE_FILE} {STATE_FILE}.old")
    room("scale", "/web", 2)
    r.until("the deployment has ended", lambda: len(room.truth()) == 2 and not room.wrong())
    backends = room.truth()
    room("master", "kill")
    for node in room.all_nodes():
        room("kill-agent", node)
    room.sh(1, f"mv {STATE_FILE}.old {STATE_FILE}")
    room.start(1)
    r.until("the daemon responds", lambda: room.backends(1))
    # Clients start later, because outlier detection would hide the saved backends.
    changed = room.until(lambda: room.backends(1) not in (backends, None), 10)
    r.hold("the kernel kept its backends", changed is None, room.backends(1))
    with r.traffic(1) as seen:
        seen.steady()
    r.unharmed(seen)


@row("master-foreign", "Start another cluster's leader at the first address in mesos.masters",
     holds="all nodes keep their publisher; no connection fails", spoils=True,
     config='[mesos]\nmasters = ["http://%s:%d", "http://%s:%d"]\n' % (*FOREIGN_MASTER, *MASTER))
def master_foreign(r: Any) -> None:
    room = r.room
    queries: collections.Counter[str] = collections.Counter()  # by node address

    class ForeignMaster(Handler):
        def do_GET(self) -> None:
            task = mesos.task("web.staging", [mesos.port(31000, "/web:80")], FOREIGN_MASTER[0])
            self.respond(200, mesos.state([mesos.agent(FOREIGN_MASTER[0])], [task], "%s:%d" % FOREIGN_MASTER))

        def do_POST(self) -> None:
            if b"GET_MASTER" not in self.read_body():
                self.respond(403)
                return
            queries[self.client_address[0]] += 1
            self.respond(200, {"get_master": {"master_info": {"id": mesos.CLUSTER_ID, "pid": "master@%s:%d" % FOREIGN_MASTER}}})

    publisher = room.publisher()
    with Namespace(f"/proc/{room.pid(4)}/ns/net").entered():
        server = Server(FOREIGN_MASTER, ForeignMaster)
    with contextlib.closing(server), r.traffic() as seen:
        r.until("all nodes have queried the foreign master", lambda: len(queries) == room.nodes, 120)
        time.sleep(25)  # a node leaves its publisher if queries contradict it for 10 s
        room("scale", "/web", 7)
        r.until("an update reaches all nodes", lambda: len(room.truth()) == 7 and not room.wrong(), 45)
    r.hold("the publisher is the same", room.publisher() == publisher, room.publisher())
    r.unharmed(seen)


@row("tasks-hidden", "Elect a master whose ACLs hide all tasks, restart the publisher, and then grant the permissions",
     holds="no connection fails; all nodes report stale state and fail the gate", spoils=True,
     config='[mesos]\nmasters = ["http://%s:%d", "http://%s:%d"]\n' % (*MASTER, *ACL_MASTER))
def tasks_hidden(r: Any) -> None:
    room = r.room

    def reports_stale_state(node: int, cause: str = "") -> bool:
        problems = (room.get(node, "/v1/status") or {}).get("problems", [])
        return any(problem["kind"] == "state_old" and cause in problem["text"] for problem in problems)

    def passing_nodes(seconds: int) -> list[int]:
        return [node for node in room.all_nodes() if room.try_on(node, room.build / "muster", "status", "--wait", f"{seconds}s")[0] == 0]

    response = room.sh(1, """curl -s -H 'Content-Type: application/json' -d '{"type": "GET_STATE"}' http://%s:%d/api/v1""" % MASTER)
    backends = room.truth()
    with r.traffic() as seen:
        room("master", "kill")
        with Namespace(f"/proc/{room.pid(4)}/ns/net").entered():
            master = AclMaster(json.loads(response)["get_state"], ACL_MASTER, view_tasks=False)
        with master:
            master.fail_over()
            r.until("the publisher and the standby have subscribed", lambda: len(master.streams) >= 2)
            master.reregister()
            took = r.until("all nodes report the permissions", lambda: all(reports_stale_state(node, "permissions") for node in room.all_nodes()))
            r.figure(f"reported everywhere in {took:.1f} s")
            gap = seconds_until(lambda: not all(map(reports_stale_state, room.all_nodes())), 60, interval=2)
            r.hold("the reports last while the standby changes", gap is None, f"one ended after {gap} s")
            publisher = room.publisher() or 1
            room.restart(publisher)
            passing = passing_nodes(10)
            r.hold("no node passes the gate", not passing, passing)
            r.hold("all nodes have kept the backends", all(room.backends(node) == backends for node in room.all_nodes()))
            master.view_tasks = True
            took = r.until("all nodes pass the gate", lambda: len(passing_nodes(5)) == room.nodes)
            r.figure(f"recovered in {took:.1f} s")
    r.unharmed(seen, silent=(publisher,))


@row("publisher-returns", "Remove a static VIP while the only observer is stopped, and then start the observer",
     holds="the VIP does not return on the other nodes", spoils=True)
def publisher_returns(r: Any) -> None:
    room, observer = r.room, 1
    followers = room.others(observer)
    for node in followers:
        room.sh(node, f"sed -i 's/^.mesos.$/&\\nobserver = \"no\"/' {NODE_CONFIG}; cp {NODE_CONFIG} {NODE_CONFIG}.plain")
        if node == followers[0]:
            room.try_on(node, "tee", "-a", NODE_CONFIG, text=STATIC_VIP)
        room.restart(node)
    r.until("all nodes serve the VIP", lambda: all(room.backends(node, "db") for node in room.all_nodes()) and not room.wrong())
    r.until("the observer has saved it", lambda: is_saved(room, observer))
    room("kill-agent", observer)
    room.sh(followers[0], f"cp {NODE_CONFIG}.plain {NODE_CONFIG}")
    room.signal(followers[0], signal.SIGHUP)
    r.until("the other nodes remove the VIP", lambda: all(room.backends(node, "db") == set() for node in followers))
    room.start(observer)
    returned = room.until(lambda: any(room.backends(node, "db") for node in followers), 90)
    r.hold("the VIP did not return", returned is None, f"after {returned} s")
    r.hold("the observer has removed it too", room.backends(observer, "db") == set(), room.backends(observer, "db"))
