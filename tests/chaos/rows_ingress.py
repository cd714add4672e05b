"""Faults of the ingress: its daemon, HAProxy, the generated files and the backends."""
import time

from feature_cluster import EDGE_NODE, FeatureCluster
from feature_traffic import check_established, check_requests, ingress_traffic, scale, wait_for_recovery
from matrix import row
from outages import Outages
from testkit.haproxy import FILES

RESTART_DELAY_SECONDS = 0.3  # RestartSec of muster-edge.service
RELOADS = 8
KEPT_CONNECTIONS = 6  # of each client; see client.py


def wait_for_ingress(r):
    return r.until("exactly the ready tasks respond through HAProxy", lambda: not r.room.ingress_mismatch())


def check_idle_connections(r, traffic, reloads):
    """A reload closes each idle keep-alive connection once, as HTTP allows. Any other failure of those connections is an error."""
    broken = traffic.failed("kept")
    r.hold("idle connections were closed at most once per reload", len(broken) <= reloads * KEPT_CONNECTIONS * len(traffic.clients)
           and all(event["wrong"] == "reset" for event in broken), broken[:5])


@row("ingress-daemon-killed", "Kill the edge node's daemon four times, and add or remove instances while it is down", cluster=FeatureCluster,
     holds="no request fails; no connection breaks; HAProxy catches up without a reload")
def daemon_killed(r):
    reloads = r.room.haproxy.reload_count()
    with ingress_traffic(r.room) as traffic:
        for app, count in (("/web", 4), ("/web", 6), ("/shop", 5), ("/shop", 4)):
            r.room("kill-agent", EDGE_NODE)
            scale(r, app, count)
            traffic.steady()
            r.room.start(EDGE_NODE)
            r.figure(f"recovered {wait_for_recovery(r):.1f} s after the restart")
    r.hold("HAProxy did not reload", r.room.haproxy.reload_count() == reloads)
    check_requests(r, traffic)
    check_established(r, traffic)


@row("ingress-haproxy-killed", "Kill HAProxy with SIGKILL after an update and restart it, once with the daemon and once without", cluster=FeatureCluster,
     holds="requests fail only until the restart; the new process has the current instances, even without the daemon")
def haproxy_killed(r):
    outages = Outages()
    with ingress_traffic(r.room) as traffic:
        for count, without_daemon in ((7, False), (8, True)):
            scale(r, "/web", count)
            wait_for_ingress(r)
            added = next(task["address"] for task in r.room.ready_tasks("/web") if task["instance"] == count)
            r.until("the update is saved", lambda: r.room.try_on(EDGE_NODE, "grep", "-rqF", added, FILES)[0] == 0)  # noqa: B023
            if without_daemon:
                r.room("kill-agent", EDGE_NODE)
            with outages.record():
                r.room.haproxy.kill()
                time.sleep(RESTART_DELAY_SECONDS)
                r.room.haproxy.start()
                r.until("HAProxy responds", lambda: r.room.ingress_response("/web").startswith("web."))
            wait_for_ingress(r)
            traffic.steady()
        r.room.start(EDGE_NODE)
        scale(r, "/web", 6)
        wait_for_recovery(r)
    check_requests(r, traffic, outages)
    r.figure(f"unavailable for {outages.longest_seconds():.1f} s")


@row("ingress-reloads", f"Reload HAProxy {RELOADS} times, each time during an update", cluster=FeatureCluster,
     holds="no request on a new connection fails; no update is lost")
def reloads_during_updates(r):
    with ingress_traffic(r.room) as traffic:
        for turn in range(RELOADS):
            r.room("scale", "/web", 5 + turn % 2)
            time.sleep(turn * 0.03)  # varies the order of the reload and the daemon's commands
            r.room.haproxy.reload()
            scale(r, "/web", 5 + turn % 2)
            r.figure(f"update applied in {wait_for_ingress(r):.1f} s")
    check_requests(r, traffic)
    check_idle_connections(r, traffic, RELOADS)


@row("ingress-files-deleted", "Delete HAProxy's generated files and reload it, then reload again after the repair", cluster=FeatureCluster,
     holds="the files are restored; no request on a new connection fails")
def files_deleted(r):
    reloads = r.room.haproxy.reload_count()
    with ingress_traffic(r.room) as traffic:
        r.room.sh(EDGE_NODE, f"rm -r {FILES}/*")
        deleted = time.monotonic()
        r.room.haproxy.reload()
        r.until("the files are restored", lambda: r.room.try_on(EDGE_NODE, "test", "-f", f"{FILES}/haproxy.cfg")[0] == 0)
        r.figure(f"restored in {time.monotonic() - deleted:.1f} s")
        for count in (5, 6):
            scale(r, "/web", count)
            wait_for_ingress(r)
            r.room.haproxy.reload()
            traffic.steady()
        r.hold("the last reload succeeded", "[failed: 0]" in r.room.haproxy.master_line(), r.room.haproxy.log()[-2000:])
    check_requests(r, traffic)
    check_idle_connections(r, traffic, r.room.haproxy.reload_count() - reloads)


@row("ingress-backend-killed", "Kill a host-port instance and a container with SIGKILL; Mesos replaces them", cluster=FeatureCluster,
     holds="no request fails, because HAProxy repeats GET requests; no client connection breaks")
def backend_killed(r):
    with ingress_traffic(r.room) as traffic:
        for app, count in (("/web", 6), ("/shop", 4)):
            killed = r.room.ready_tasks(app)[-1]
            r.room("kill", "--app", app, "--instance", killed["instance"], "--signal", "KILL")
            r.until("the task is gone", lambda: killed not in r.room.ready_tasks(app))  # noqa: B023
            scale(r, app, count)
            wait_for_ingress(r)
            traffic.steady()
    check_requests(r, traffic)
    check_established(r, traffic)


@row("ingress-host-cut", "Partition a host with instances from the network, then reconnect it", cluster=FeatureCluster,
     holds="only requests that HAProxy had sent to that host before its removal hang or fail")
def host_cut(r):
    node, outages = 4, Outages()

    def is_removed():
        lost = {task["address"] for app in ("/web", "/shop") for task in r.room.ready_tasks(app) if task["node"] == f"node{node}"}
        return not lost & r.room.haproxy.enabled_servers()

    with ingress_traffic(r.room) as traffic:
        r.hold("HAProxy uses the host's instances", not is_removed())
        with outages.record():
            r.room("cut", node)
            r.until("HAProxy stops using the host's instances", is_removed)
        traffic.steady(100)
        r.room("heal", node)
        wait_for_recovery(r)
    slow = outages.unaffected([event for event in traffic.events("connect") + traffic.events("kept") if event["wrong"] or event["ms"] > 2500])
    r.hold("no later request failed or waited for HAProxy's connect timeout of 3 s", not slow, slow[:5])
    check_requests(r, traffic, outages)
    r.figure(f"instances removed in {outages.longest_seconds():.1f} s")
