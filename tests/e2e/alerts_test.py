#!/usr/bin/env python3
"""The alert rules and the dashboard's queries by a real Prometheus, over a real cluster with real faults.

alerts_test.py MUSTER-DEV MUSTER SOURCE [--nodes N] [--real-time] [--deploys SECONDS] [--only FAULT,FAULT]

Rules wait for minutes: here a minute lasts two seconds, but with --real-time, which takes as long as the rules say. What a
daemon judges itself takes its time either way. Prints for each fault what fired, after how long, and how often.
"""

import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.parse

from harness import require_namespaces, require_programs

parser = argparse.ArgumentParser()
parser.add_argument("dev")
parser.add_argument("muster")
parser.add_argument("source", type=pathlib.Path)
parser.add_argument("--nodes", type=int, default=3)
parser.add_argument("--real-time", action="store_true")
parser.add_argument("--deploys", type=int, default=20, help="seconds of them, before the faults")
parser.add_argument("--only", default="", help="words of faults; those by hand are made only if asked for")
asked = parser.parse_args()
NAME = f"alerts{os.getpid()}"
FASTER = 1 if asked.real_time else 30
SCRAPE = 15 if asked.real_time else 1
POLL = 5 if asked.real_time else 1
LAST = asked.nodes
# IDs of the dashboard panels that may be empty in a healthy cluster: they show failures or features that this test does not enable.
OPTIONAL_PANELS = {10, 12, 16, 20, 27, 31, 32, 33, 34, 38, 41, 42, 43, 48, 52, 54, 58, 60, 61, 62, 64, 65, 66}
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what + ("" if holds else f"\n  {detail}"), flush=True)
    if not holds:
        failures.append(what)


def dev(command, *arguments, timeout=200):
    return subprocess.run([asked.dev, command, "--name", NAME, *map(str, arguments)], capture_output=True, text=True, timeout=timeout).stdout


def on(node, command):
    return dev("exec", node, "--", "sh", "-c", command)


def query(expression, starting=False):
    """Raises if Prometheus does not respond, unless it is still starting: silence must not count as "no alerts"."""
    url = f"http://127.0.0.1:9090/api/v1/query?{urllib.parse.urlencode({'query': expression})}"
    text = dev("exec", 1, "--", "curl", "-s", "-m", "20", url)
    if starting and not text.startswith("{"):
        return {"data": {"result": []}}
    return json.loads(text)


def whom(row):
    labels = row["metric"]
    return labels.get("instance", labels.get("name", "all")).removesuffix(":61421")


def firing():
    """Of each alert, whom it names."""
    found = {}
    for row in query('ALERTS{alertstate="firing"}')["data"]["result"]:
        found.setdefault(row["metric"]["alertname"], set()).add(whom(row))
    return found


def raised(seconds):
    """What was pending or fired within so many seconds, and for how long."""
    rows = query(f"count_over_time(ALERTS[{seconds + 1:.0f}s])")["data"]["result"]
    words = {state: [] for state in ("pending", "firing")}
    for row in rows:
        labels = row["metric"]
        words[labels["alertstate"]].append(f"{labels['alertname']} of {whom(row)} for {int(row['value'][1]) * SCRAPE} s")
    return sorted(words["pending"]), sorted(words["firing"])


def faster(rules):
    """The same rules, whose minutes are seconds."""
    seconds = {"m": 60, "h": 3600, "d": 86400}
    return re.sub(r"(\[|for: )(\d+)([mhd])", lambda m: f"{m[1]}{max(1, int(m[2]) * seconds[m[3]] // FASTER)}s", rules)


def start_prometheus(folder):
    (folder / "alerts.yml").write_text(faster((asked.source / "deploy/alerts.yml").read_text()))
    targets = [f"10.66.0.{n}:61421" for n in range(1, LAST + 1)]
    (folder / "prometheus.yml").write_text(json.dumps({
        "global": {"scrape_interval": f"{SCRAPE}s", "evaluation_interval": f"{SCRAPE}s", "scrape_timeout": f"{min(SCRAPE, 10)}s"},
        "rule_files": [str(folder / "alerts.yml")],
        "scrape_configs": [{"job_name": "some name", "static_configs": [{"targets": targets}]}]}))
    return subprocess.Popen([asked.dev, "exec", "--name", NAME, "1", "--", shutil.which("prometheus"), f"--config.file={folder}/prometheus.yml",
                             f"--storage.tsdb.path={folder}/data", "--web.listen-address=127.0.0.1:9090", "--log.level=error"])


def until(condition, limit):
    began = time.monotonic()
    while time.monotonic() - began < limit:
        if condition():
            return time.monotonic() - began
        time.sleep(POLL)
    return None


CLOSE = "nft 'table inet fault { chain in { type filter hook input priority -300; udp dport 61420 drop; tcp dport 61420 drop; tcp sport 61420 drop; }; }'"
OPEN = "nft delete table inet fault"
FOLDER = pathlib.Path(tempfile.mkdtemp(prefix="muster-alerts."))
WELL = FOLDER / "well"  # while it is there, the instances of /frail are healthy
HEARD = FOLDER / "heard"  # while it is there, the upstream name servers answer
UPSTREAMS = [f"10.66.0.1:{port}" for port in (5301, 5302, 5303)]
UPSTREAM = """
import os, socket, sys
here = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
here.bind(("10.66.0.1", int(sys.argv[1])))
while True:
    question, client = here.recvfrom(1500)
    if os.path.exists(sys.argv[2]):  # NXDOMAIN, as to a question without EDNS
        end = question.index(0, 12) + 5
        here.sendto(question[:2] + bytes([0x81, 0x83, 0, 1, 0, 0, 0, 0, 0, 0]) + question[12:end], client)
"""


def host_of(node):
    return f"10.66.0.{node}"


def beside(node, command):
    """Runs on until the cluster ends."""
    return subprocess.Popen([asked.dev, "exec", "--name", NAME, str(node), "--", "bash", "-c", command], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def each(nodes, do):
    """On all of them at once."""
    def on_all():
        with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
            list(pool.map(do, nodes))
    return on_all


def shrink():
    dev("scale", "/web", 20)
    time.sleep(5 * SCRAPE)
    dev("scale", "/web", 3)


def lose_half():
    """Hosts without tasks are nobody's loss."""
    dev("scale", "/web", 2 * LAST)
    time.sleep(10)
    each(HALF, lambda n: dev("cut", n))()


HALF = range(LAST // 2 + 1, LAST + 1)
REMEMBERED = {"MusterForeignChanges", "MusterBackendsGone"}  # for half an hour and more
STARTED = []  # processes that end with the test
# Each: what is done, how it is undone, the alert it must raise, whom that names, and after which alert is over it is done.
FAULTS = {
    "gossip's port is closed on a node": (lambda: on(2, CLOSE), lambda: on(2, OPEN), "MusterIsolated", {host_of(2)}),
    "an app has no instance that is healthy": (WELL.unlink, WELL.touch, "MusterVipWithoutBackends", {"frail.marathon:80"}),
    "all upstream name servers are silent": (HEARD.unlink, HEARD.touch, "MusterUpstreamsFail", {host_of(1)}),
    "another program flushes the rules again and again":  # what follows within 10 s is of the same change
        (lambda: STARTED.append(beside(1, "for i in 1 2 3; do nft flush ruleset; sleep 11; done")), lambda: None, "MusterForeignChanges", {host_of(1)}),
    "a daemon is killed":  # with another one cut off, the third of three would hear nobody
        (lambda: dev("kill-agent", LAST), lambda: dev("start-agent", LAST), "MusterDown", {host_of(LAST)}, "MusterIsolated"),
}
BY_HAND = {
    "the master is gone": (lambda: dev("master", "kill"), lambda: dev("master", "start"), "MusterStateOld", {"all"}),
    "most daemons are killed": (each(HALF, lambda n: dev("kill-agent", n)), each(HALF, lambda n: dev("start-agent", n)), "MusterManyDown", {"all"}),
    "most of the backends go": (shrink, lambda: None, "MusterBackendsGone", {"all"}),
    "the state cannot be written": (lambda: on(1, "mount -t tmpfs -o ro none /run/muster-dev/state"), lambda: on(1, "umount /run/muster-dev/state"), "MusterStateUnsaved", {host_of(1)}),
    "source ports run out": (lambda: on(1, "sysctl -qw net.ipv4.ip_local_port_range='40000 40009'"), lambda: on(1, "sysctl -qw net.ipv4.ip_local_port_range='32768 60999'"),
                             "MusterNodeLimit", {host_of(1)}),
    "the cluster is split": (each(HALF, lambda n: on(n, CLOSE_HALF)), each(HALF, lambda n: on(n, OPEN)), "MusterNodesDisagree", {"all"}),
    "many hosts die at once": (lose_half, each(HALF, lambda n: dev("heal", n)), "MusterHostDeathsHeld", {"all"}),
}
CLOSE_HALF = ("nft 'table inet fault { chain in { type filter hook input priority -300; "
              f"ip saddr {{ {', '.join(host_of(n) for n in range(1, LAST + 1) if n not in HALF)} }} meta l4proto {{ tcp, udp }} th dport 61420 drop; "
              f"ip saddr {{ {', '.join(host_of(n) for n in range(1, LAST + 1) if n not in HALF)} }} meta l4proto {{ tcp, udp }} th sport 61420 drop; }}; }}'")


def healthy():
    """Apps grow, shrink and lose instances, daemons are upgraded: nothing of it is anybody's business."""
    rounds, began = 0, time.monotonic()
    pause = 60 if asked.real_time else 3
    while time.monotonic() - began < asked.deploys:
        rounds += 1
        dev("scale", "/web", 5)
        dev("kill", "--app", "/web", "--instance", 1)
        if not asked.real_time or rounds <= LAST:  # an upgrade a day would be much
            dev("kill-agent", 1 + rounds % LAST, "--restart")
        time.sleep(pause)
        dev("scale", "/web", 3)
        time.sleep(pause)
    took = time.monotonic() - began
    pending, fired = raised(took)
    check(f"{rounds} deploys and upgrades in {took:.0f} s raise no alert", not fired, fired)
    print("".join(f"        pending: {one}\n" for one in pending), end="", flush=True)


def faults(wanted):
    """Makes them at once, but for those that come after others, and ends each when its alert fires."""
    began, waiting, lasting = time.monotonic(), dict(wanted), {}
    while (waiting or lasting) and time.monotonic() - began < 150 + 600 / FASTER:
        now = firing()
        unseen = {wanted[name][2] for name in [*waiting, *lasting]}
        for name, (do, _, _, _, *after) in list(waiting.items()):
            if not unseen.union(now) & set(after):
                lasting[name] = time.monotonic()
                do()
                del waiting[name]
        for name, since in list(lasting.items()):
            _, undo, alert, expected, *_ = wanted[name]
            if alert in now:
                check(f"{name}: {alert} after {time.monotonic() - since:.0f} s, {len(now[alert])} time(s)", now[alert] == expected, now)
                undo()
                del lasting[name]
        time.sleep(POLL)
    for name in [*waiting, *lasting]:
        check(f"{name}: an alert", False, firing())
        wanted[name][1]()
    check("they end with the faults", until(lambda: not firing().keys() - REMEMBERED, 150 + 600 / FASTER) is not None, firing())
    expected = {fault[2] for fault in wanted.values()} | REMEMBERED
    if "MusterHostDeathsHeld" in expected:  # Prometheus does not reach them either
        expected.add("MusterManyDown")
    others = [one for one in raised(time.monotonic() - began)[1] if one.split()[0] not in expected]
    check("no other alert fires with them", not others, others)


def answers(panel):
    words = {"$job": "some name", "$instance": ".*", "$__rate_interval": "60s", "$__range": "10m"}
    for target in panel["targets"]:
        expression = target["expr"]
        for word, value in words.items():
            expression = expression.replace(word, value)
        yield query(expression)


def panels():
    """Every panel has data in a healthy cluster, except for OPTIONAL_PANELS."""
    board = json.loads((asked.source / "deploy/grafana-dashboard.json").read_text())
    all_panels = [panel for panel in board["panels"] if panel["type"] != "row"]
    wrong = [panel["title"] for panel in all_panels if any(answer["status"] != "success" for answer in answers(panel))]
    check(f"{len(all_panels)} panels: Prometheus takes each query", not wrong, wrong)
    silent = [panel for panel in all_panels if panel["id"] not in OPTIONAL_PANELS]

    def all_speak():  # the kernel's counters are read each half minute
        silent[:] = [panel for panel in silent if not any(answer["data"]["result"] for answer in answers(panel))]
        return not silent

    check(f"{len(silent)} panels have data in a healthy cluster", bool(silent) and until(all_speak, 90) is not None, [panel["title"] for panel in silent])


def runbook():
    book = on(1, "curl -s http://localhost:61421/runbook")
    wanted = set(re.findall(r"/runbook#([a-z-]+)", (asked.source / "deploy/alerts.yml").read_text()))
    check(f"the daemon serves the {len(wanted)} sections that alerts link to", wanted and all(f'id="{one}"' in book for one in wanted), book[:300])


def app(name, command, **more):
    check_health = {"protocol": "MESOS_HTTP", "path": "/health", "portIndex": 0, "gracePeriodSeconds": 5, "intervalSeconds": 1, "timeoutSeconds": 2, **more}
    return {"id": f"/{name}", "cmd": command, "instances": 3, "cpus": 0.1, "mem": 32, "healthChecks": [check_health],
            "portDefinitions": [{"name": "http", "protocol": "tcp", "labels": {"VIP_0": f"/{name}:80"}}]}


def run(prometheus):
    """`prometheus` ends with the cluster."""
    subprocess.run([asked.dev, "wait", "--name", NAME, "--seconds", "150"], check=True, timeout=200)
    on(1, "sysctl -qw net.netfilter.nf_conntrack_acct=1")
    (FOLDER / "upstream.py").write_text(UPSTREAM)
    STARTED.extend(beside(1, f"exec {sys.executable} {FOLDER}/upstream.py {at.split(':')[1]} {HEARD}") for at in UPSTREAMS)
    web = "web.marathon.l4lb.thisdcos.directory"
    STARTED.append(beside(1, f"exec 3<>/dev/tcp/{web}/80; while sleep 1; do curl -s -m 3 http://{web}/; dig +tries=1 +time=1 @127.0.0.1 $RANDOM.example.com; done"))
    STARTED.append(prometheus())
    check("every node is scraped", until(lambda: len(query("up == 1", starting=True)["data"]["result"]) == LAST, 60))
    with concurrent.futures.ThreadPoolExecutor(1) as meanwhile:
        shown = meanwhile.submit(panels)
        healthy()
        shown.result()
    runbook()
    words = asked.only.split(",")
    faults({name: fault for name, fault in (FAULTS | BY_HAND).items() if any(word in name for word in words)} if asked.only else FAULTS)
    for process in STARTED:
        process.terminate()
        process.wait()


def main():
    require_namespaces()
    require_programs("prometheus", "curl", "dig", "nft")
    WELL.touch()
    HEARD.touch()
    apps = [app("web", "exec muster-dev serve --http $PORT0", maxConsecutiveFailures=3),
            app("frail", f"exec muster-dev serve --http $PORT0 --health-file {WELL}", maxConsecutiveFailures=0)]
    (FOLDER / "apps.json").write_text(json.dumps(apps))
    (FOLDER / "more.toml").write_text(f'[metrics]\nlisten = "0.0.0.0:61421"\n[dns]\nupstreams = {json.dumps(UPSTREAMS)}\n')
    with open(FOLDER / "log", "w") as log:
        cluster = subprocess.Popen([asked.dev, "--name", NAME, "--nodes", str(asked.nodes), "--muster", asked.muster, "--extra-config", FOLDER / "more.toml",
                                    FOLDER / "apps.json"], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            run(lambda: start_prometheus(FOLDER))
        finally:
            if failures or sys.exc_info()[0]:
                for node in range(1, LAST + 1):
                    print(f"--- node {node}\n" + dev("logs", node)[-3000:])
            cluster.terminate()
            cluster.wait(60)
            shutil.rmtree(FOLDER)


main()
sys.exit(bool(failures))
