"""The alert rules and the dashboard's queries, evaluated by a real Prometheus on a cluster with real faults.

The rules wait for minutes, so the test shortens each minute to two seconds. The daemon's own delays are unchanged.
The selected faults are injected together. Run pytest with -s to see when each alert fired. For manual runs:

  MUSTER_ALERTS_NODES=N           sets the number of nodes (default 3)
  MUSTER_ALERTS_REAL_TIME=1       uses the rules' real durations
  MUSTER_ALERTS_DEPLOY_SECONDS=N  sets the duration of the deployments before the faults (default 20)
  MUSTER_ALERTS_MANUAL_FAULTS=1   adds MANUAL_FAULTS, which interfere with each other; select one with -k
"""

import concurrent.futures
import dataclasses
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable

import pytest

from testkit import SOURCE, poll, require_programs, wait_until
from testkit.cluster import Cluster, app
from testkit.prometheus import JOB, METRICS_CONFIG, prometheus, query, query_rows

NODE_COUNT = int(os.environ.get("MUSTER_ALERTS_NODES", 3))
REAL_TIME = os.environ.get("MUSTER_ALERTS_REAL_TIME") == "1"
DEPLOY_SECONDS = int(os.environ.get("MUSTER_ALERTS_DEPLOY_SECONDS", 20))
SPEEDUP, SCRAPE_SECONDS, POLL_SECONDS, DEPLOY_PAUSE_SECONDS = (1, 15, 5, 60) if REAL_TIME else (30, 1, 1, 3)
ALERT_TIMEOUT = 150 + 600 / SPEEDUP
UPPER_HALF = range(NODE_COUNT // 2 + 1, NODE_COUNT + 1)

# IDs of the dashboard panels that may be empty in a healthy cluster: they show failures or features that this test does not enable.
OPTIONAL_PANELS = {10, 12, 16, 20, 27, 31, 32, 33, 34, 38, 41, 42, 43, 48, 52, 54, 58, 60, 61, 62, 64, 65, 66, 67, 81, 83}
LINGERING_ALERTS = {"MusterForeignChanges", "MusterBackendsGone"}  # these fire for half an hour or more after the fault

UPSTREAM_PORTS = (5301, 5302, 5303)
UPSTREAM = """
import os, socket, sys
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("10.66.0.1", int(sys.argv[1])))
while True:
    query, client = server.recvfrom(1500)
    if os.path.exists(sys.argv[2]):  # NXDOMAIN, without EDNS
        end = query.index(0, 12) + 5
        server.sendto(query[:2] + bytes([0x81, 0x83, 0, 1, 0, 0, 0, 0, 0, 0]) + query[12:end], client)
"""
WEB = "web.marathon.l4lb.thisdcos.directory"
TRAFFIC = f"exec 3<>/dev/tcp/{WEB}/80; while sleep 1; do curl -s -m 3 http://{WEB}/; dig +tries=1 +time=1 @127.0.0.1 $RANDOM.example.com; done"


class MonitoredCluster(Cluster):
    """A cluster with Prometheus, upstream name servers and some traffic on node 1."""

    def __init__(self, directory):
        # While these files exist, the tasks of /frail are healthy and the upstream name servers respond.
        self.health_file, self.upstream_file = directory / "healthy", directory / "upstream"
        self.health_file.touch()
        self.upstream_file.touch()
        upstreams = json.dumps([f"10.66.0.1:{port}" for port in UPSTREAM_PORTS])
        super().__init__([checked_app("/web", max_failures=3), checked_app("/frail", f"--health-file {self.health_file}", max_failures=1_000_000)],
                         nodes=NODE_COUNT, config=f'{METRICS_CONFIG}[dns]\nupstreams = {upstreams}\n', start_timeout=150)

    def spawn(self, *command):
        """Runs a command on node 1 until the cluster stops."""
        self._cleanup.enter_context(self.background(1, *command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL))

    def start_prometheus(self):
        self._cleanup.enter_context(prometheus(self, SPEEDUP, SCRAPE_SECONDS))

    def firing(self):
        """Returns the subjects of each firing alert."""
        alerts = {}
        for row in query_rows(self, 'ALERTS{alertstate="firing"}'):
            alerts.setdefault(row["metric"]["alertname"], set()).add(subject(row))
        return alerts

    def alert_history(self, since, state="firing"):
        """Returns the name, subject and duration in seconds of each alert that had this state since a monotonic time."""
        rows = query_rows(self, f'count_over_time(ALERTS{{alertstate="{state}"}}[{time.monotonic() - since + 1:.0f}s])')
        return sorted((row["metric"]["alertname"], subject(row), int(row["value"][1]) * SCRAPE_SECONDS) for row in rows)

    def query_panel(self, panel):
        variables = {"$job": JOB, "$instance": ".*", "$__rate_interval": "60s", "$__range": "10m"}
        for target in panel["targets"]:
            yield query(self, re.sub(r"\$\w+", lambda found: variables.get(found[0], found[0]), target["expr"]))


def checked_app(app_id, options="", *, max_failures):
    return app(app_id, cmd=f"exec muster-dev serve --http $PORT0 {options}",
               portDefinitions=[{"name": "http", "protocol": "tcp", "labels": {"VIP_0": f"{app_id}:80"}}],
               healthChecks=[{"protocol": "MESOS_HTTP", "path": "/health", "portIndex": 0, "gracePeriodSeconds": 5, "intervalSeconds": 1,
                              "timeoutSeconds": 2, "maxConsecutiveFailures": max_failures}])


def subject(row):
    """Returns the node or the VIP that an alert is about, or "all"."""
    labels = row["metric"]
    return labels.get("instance", labels.get("name", "all")).removesuffix(":61421")


def dashboard_panels():
    return [panel for panel in json.loads((SOURCE / "deploy/grafana-dashboard.json").read_text())["panels"] if panel["type"] != "row"]


@dataclasses.dataclass
class Fault:
    alert: str
    subject: str
    inject: Callable
    repair: Callable = lambda cluster: None
    after: str | None = None  # the alert that must have fired and cleared before this fault is injected


def dev(*arguments):
    return lambda cluster: cluster.dev(*arguments)


def shell(node, script):
    return lambda cluster: cluster.sh(node, script)


def on_upper_half(make_action):
    """Returns an action that runs `make_action(node)` concurrently for the upper half of the nodes."""
    def action(cluster):
        with concurrent.futures.ThreadPoolExecutor(len(UPPER_HALF)) as pool:
            list(pool.map(lambda node: make_action(node)(cluster), UPPER_HALF))
    return action


def drop(*matches):
    return f"nft 'table inet fault {{ chain in {{ type filter hook input priority -300; {' drop; '.join(matches)} drop; }}; }}'"


def remove_most_backends(cluster):
    cluster.dev("scale", "/web", 20)
    time.sleep(5 * SCRAPE_SECONDS)
    cluster.dev("scale", "/web", 3)


def disconnect_upper_half(cluster):
    cluster.dev("scale", "/web", 2 * NODE_COUNT)  # only the loss of hosts with tasks is reported
    time.sleep(10)
    on_upper_half(lambda node: dev("cut", node))(cluster)


STOP_DROPPING = "nft delete table inet fault"
FROM_LOWER_HALF = f"ip saddr {{ {', '.join(f'10.66.0.{node}' for node in range(1, UPPER_HALF.start))} }} meta l4proto {{ tcp, udp }}"
DEFAULT_FAULTS = {
    "closed_gossip_port": Fault("MusterIsolated", "10.66.0.2", shell(2, drop("udp dport 61420", "tcp dport 61420", "tcp sport 61420")),
                                shell(2, STOP_DROPPING)),
    "no_healthy_task": Fault("MusterVipWithoutBackends", "frail.marathon:80",
                             lambda cluster: cluster.health_file.unlink(), lambda cluster: cluster.health_file.touch()),
    "unresponsive_upstreams": Fault("MusterUpstreamsFail", "10.66.0.1",
                                    lambda cluster: cluster.upstream_file.unlink(), lambda cluster: cluster.upstream_file.touch()),
    # Flushes within 10 seconds of each other count as one change.
    "repeatedly_flushed_rules": Fault("MusterForeignChanges", "10.66.0.1",
                                      lambda cluster: cluster.spawn("sh", "-c", "for i in 1 2 3; do nft flush ruleset; sleep 11; done")),
    # While node 2 is isolated, killing another of three daemons would isolate node 1, too.
    "killed_daemon": Fault("MusterDown", f"10.66.0.{NODE_COUNT}", dev("kill-agent", NODE_COUNT), dev("start-agent", NODE_COUNT),
                           after="MusterIsolated"),
}
MANUAL_FAULTS = {
    "stopped_master": Fault("MusterStateOld", "all", dev("master", "kill"), dev("master", "start")),
    "most_daemons_killed": Fault("MusterManyDown", "all", on_upper_half(lambda node: dev("kill-agent", node)),
                                 on_upper_half(lambda node: dev("start-agent", node))),
    "most_backends_removed": Fault("MusterBackendsGone", "all", remove_most_backends),
    "read_only_state": Fault("MusterStateUnsaved", "10.66.0.1", shell(1, "mount -t tmpfs -o ro none /run/muster-dev/state"),
                             shell(1, "umount /run/muster-dev/state")),
    "exhausted_source_ports": Fault("MusterNodeLimit", "10.66.0.1", shell(1, "sysctl -qw net.ipv4.ip_local_port_range='40000 40009'"),
                                    shell(1, "sysctl -qw net.ipv4.ip_local_port_range='32768 60999'")),
    "network_partition": Fault(
        "MusterNodesDisagree", "all",
        on_upper_half(lambda node: shell(node, drop(f"{FROM_LOWER_HALF} th dport 61420", f"{FROM_LOWER_HALF} th sport 61420"))),
        on_upper_half(lambda node: shell(node, STOP_DROPPING))),
    "many_dead_hosts": Fault("MusterManyDown", "all", disconnect_upper_half, on_upper_half(lambda node: dev("heal", node))),
}
FAULTS = DEFAULT_FAULTS | (MANUAL_FAULTS if os.environ.get("MUSTER_ALERTS_MANUAL_FAULTS") == "1" else {})


@pytest.fixture(scope="module")
def cluster(module_directory):
    require_programs("prometheus", "dig")
    with MonitoredCluster(module_directory) as cluster:
        cluster.sh(1, "sysctl -qw net.netfilter.nf_conntrack_acct=1")
        for port in UPSTREAM_PORTS:
            cluster.spawn(sys.executable, "-c", UPSTREAM, port, cluster.upstream_file)
        cluster.spawn("bash", "-c", TRAFFIC)
        cluster.start_prometheus()
        yield cluster


def run_deployments(cluster):
    """Scales an app, kills tasks and restarts daemons. Returns the alerts that fired meanwhile."""
    rounds, began = 0, time.monotonic()
    while time.monotonic() - began < DEPLOY_SECONDS:
        rounds += 1
        cluster.dev("scale", "/web", 5)
        cluster.dev("kill", "--app", "/web", "--instance", 1, check=False)
        if not REAL_TIME or rounds <= NODE_COUNT:  # in real time, each daemon is upgraded once
            cluster.dev("kill-agent", 1 + rounds % NODE_COUNT, "--restart", check=False)
        time.sleep(DEPLOY_PAUSE_SECONDS)
        cluster.dev("scale", "/web", 3)
        time.sleep(DEPLOY_PAUSE_SECONDS)
    print(f"{rounds} deployments; pending alerts: {cluster.alert_history(began, 'pending')}")
    return cluster.alert_history(began)


def find_empty_panels(cluster):
    """Returns the titles of the required panels that get no data."""
    empty = [panel for panel in dashboard_panels() if panel["id"] not in OPTIONAL_PANELS]
    assert empty

    def all_have_data():  # the daemon reads the kernel's counters every 30 seconds
        empty[:] = [panel for panel in empty if not any(response["data"]["result"] for response in cluster.query_panel(panel))]
        return not empty

    poll(all_have_data, interval=POLL_SECONDS)
    return [panel["title"] for panel in empty]


@pytest.fixture(scope="module")
def healthy_period(cluster):
    """The observations from the period before the faults."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        empty_panels = pool.submit(find_empty_panels, cluster)
        return {"alerts": run_deployments(cluster), "empty_panels": empty_panels.result()}


@pytest.fixture(scope="module")
def selected_faults(request):
    """The faults of the selected cases, or the default faults if no such case is selected."""
    names = {item.callspec.params.get("fault_name") for item in request.session.items if hasattr(item, "callspec")}
    return {name: fault for name, fault in FAULTS.items() if name in names} or DEFAULT_FAULTS


@pytest.fixture(scope="module")
def fault_period(cluster, healthy_period, selected_faults):
    """Injects the faults, and repairs each when its alert fires. Returns the start time and the alerts' subjects by fault."""
    began, waiting, injected_at, subjects = time.monotonic(), dict(selected_faults), {}, {}

    def advance():
        firing = cluster.firing()
        unfinished = {selected_faults[name].alert for name in [*waiting, *injected_at]} | firing.keys()
        for name in [name for name, fault in waiting.items() if fault.after not in unfinished]:
            injected_at[name] = time.monotonic()
            waiting.pop(name).inject(cluster)
        for name in [name for name in injected_at if selected_faults[name].alert in firing]:
            print(f"{name}: {selected_faults[name].alert} fired after {time.monotonic() - injected_at.pop(name):.0f} s")
            subjects[name] = firing[selected_faults[name].alert]
            selected_faults[name].repair(cluster)
        return not waiting and not injected_at

    poll(advance, ALERT_TIMEOUT, POLL_SECONDS)
    for name in injected_at:
        selected_faults[name].repair(cluster)
    return {"began": began, "subjects": subjects}


def test_deployments_and_daemon_restarts_fire_no_alert(healthy_period):
    assert healthy_period["alerts"] == []


def test_required_panels_have_data_in_a_healthy_cluster(healthy_period):
    assert healthy_period["empty_panels"] == []


def test_prometheus_accepts_the_queries_of_every_panel(cluster):
    for panel in dashboard_panels():
        for response in cluster.query_panel(panel):
            assert response["status"] == "success", (panel["title"], response)


def test_daemon_serves_the_runbook_sections_that_alerts_link_to(cluster):
    runbook = cluster.output(1, "curl", "-s", "http://localhost:61421/runbook")
    anchors = set(re.findall(r"/runbook#([a-z-]+)", (SOURCE / "deploy/alerts.yml").read_text()))
    assert anchors
    assert [anchor for anchor in anchors if f'id="{anchor}"' not in runbook] == []


@pytest.mark.parametrize("fault_name", FAULTS)
def test_fault_fires_its_alert(fault_period, fault_name):
    assert fault_period["subjects"].get(fault_name) == {FAULTS[fault_name].subject}


def test_alerts_clear_after_the_faults_and_no_other_alert_fires(cluster, fault_period, selected_faults):
    wait_until(lambda: cluster.firing().keys() <= LINGERING_ALERTS, "the alerts clear", detail=cluster.firing,
               timeout=ALERT_TIMEOUT, interval=POLL_SECONDS)
    expected = {fault.alert for fault in selected_faults.values()} | LINGERING_ALERTS
    if "MusterIsolated" in expected and not REAL_TIME:  # the daemon reports its isolation as late as the shortened rule fires
        expected.add("MusterNodesDisagree")
    if "MusterVipWithoutBackends" in expected:  # the app of that VIP has failed, too
        expected.add("MusterAppDegraded")
    if "MusterUpstreamsFail" in expected:  # the probes of these upstreams time out, too
        expected.add("MusterUpstreamUnusable")
    assert [alert for alert in cluster.alert_history(fault_period["began"]) if alert[0] not in expected] == []


def test_served_runbook_contains_the_tables_of_the_reference(cluster):
    runbook = cluster.output(1, "curl", "-s", "http://localhost:61421/runbook")
    assert runbook.count('id="reason-codes"') == 1 and "<code>label_misspelled</code>" in runbook
    assert '<a href="#stale-or-missing-state"><code>no_state</code></a>' in runbook
