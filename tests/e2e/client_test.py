#!/usr/bin/env python3
"""The client's commands, the metrics and the manuals, over a real cluster of muster-dev.

client_test.py MUSTER-DEV MUSTER SOURCE [promtool]: starts one cluster and prints what failed. With `promtool`, runs only
the checks that need that program.
"""

import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, WaitFailed, has_step, line_mentions, mentions, require_namespaces, require_programs

DEV, MUSTER, SOURCE = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])
NAME = f"client{os.getpid()}"
GOOD, FAILED, USAGE, TROUBLE = 0, 1, 2, 3
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what)
    if not holds:
        failures.append(what)
        print(detail)


def on(node, *command, timeout=60):
    done = subprocess.run([DEV, "exec", "--name", NAME, str(node), "--", *command], capture_output=True, text=True, timeout=timeout)
    return done.returncode, done.stdout, done.stderr


def muster(*arguments, node=1):
    return on(node, MUSTER, *arguments)


def expect(what, arguments, status, *parts, node=1):
    """`muster ARGUMENTS` exits with `status`, and each of `parts` is a pattern found in what it says."""
    got, out, err = muster(*arguments, node=node)
    missing = [part for part in parts if not re.search(part, out + err, re.M)]
    check(what, got == status and not missing, f"  exit {got}, not found: {missing}\n{out}{err}")
    return out


def muster_json(*arguments, node=1):
    status, out, _ = muster(*arguments, "--json", node=node)
    return status, json.loads(out or "{}")


def until(what, condition):
    end = time.monotonic() + LIMIT
    while time.monotonic() < end:
        if condition():
            return check(what, True)
        time.sleep(0.25)
    check(what, False, "".join(muster("vip", "web")[1:]))
    raise WaitFailed(what)


def web_backends():
    status, vips = muster_json("vip", "web")
    return vips[0]["backends"] if status == GOOD else []


def active_backends():
    return sum(backend["state"] == "in" for backend in web_backends())


def client():
    expect("status of a node that serves is good", ["status"], GOOD, r"^ready +yes")
    expect("vip: by its first label", ["vip", "web"], GOOD, r"^web\.marathon:80/tcp  11\.", r"10\.66\.0\.1:31\d+ +in +\d+ +.*\bhealthy +web\.instance")
    for name in ["web.marathon", "/web:80", "WEB.marathon.l4lb.thisdcos.directory:80", "web.marathon:80/tcp", "11.225.36.193"]:
        expect(f"vip: as {name}", ["vip", name], GOOD, r"^web\.marathon:80/tcp")
    expect("vip: a partial name gets a suggestion", ["vip", "we.marathon"], FAILED, r"web\.marathon:80/tcp")
    expect("vip: an unknown name", ["vip", "zzz"], FAILED, "zzz", "muster vips")
    expect("trace: a misspelled name gets a suggestion", ["trace", "wbe:80"], FAILED, r"web\.marathon:80/tcp")
    expect("vips: each backend with its state", ["vips"], GOOD, r"^web\.marathon:80/tcp +11\.225\.36\.193:80 +10\.66\.0\.1:31\d+ +in +\d+$")
    expect("resolve: an unknown name", ["resolve", "nope.marathon.mesos"], FAILED, "NXDOMAIN", "muster records")
    expect("vip: control characters reach no terminal", ["vip", "a\x1b[31m"], FAILED, r"a\?\[31m")
    rows = json.loads(expect("vip: as JSON", ["vip", "web", "--json"], GOOD))
    check("vip: JSON has each backend with its reason", [b["state"] for b in rows[0]["backends"]] == ["in"] * 3 and "healthy" in rows[0]["backends"][0]["why"])
    expect("trace: every step of a healthy VIP passes", ["trace", "web:80"], GOOD, "✓ label", "✓ vip", "✓ name", "✓ resolver",
           r"✓ route .*10\.66\.0\.1", r"✓ kernel .*\b3\b", r"✓ backend .*:31\d+", r"✓ connect .*11\.225\.36\.193:80")
    steps = json.loads(expect("trace: UDP, as JSON", ["trace", "echo.marathon:7000/udp", "--json"], GOOD))
    check("trace: JSON says of each step whether it is good", {s["step"]: s["good"] for s in steps["steps"]}.get("connect", 0) is None and steps["good"] is True)
    expect("records: part of a name", ["records", "_web._tcp.marathon.mesos"], GOOD, r"SRV +0 \d+ 31\d+ web-")
    check("records: a name without matches gives an empty list", muster_json("records", "nothing-like-it")[1].get("records") == [])
    expect("records: a name without matches is not an error", ["records", "nothing-like-it"], GOOD, r"\S")
    expect("changes", ["changes"], GOOD, r"web\.marathon:80/tcp.*10\.66\.0\.\d:31\d+")
    expect("top: one sample", ["top", "--count", "1"], GOOD, r"\b2\b.*\b5\b", r"web\.marathon:80/tcp +11\.225")
    expect("top: rows as JSON", ["top", "--count", "1", "--json", "--rows", "1"], GOOD, r'"connections_per_second":')
    expect("members: lists every node", ["members"], GOOD, *(rf"^10\.66\.0\.{node}:61420 +alive" for node in (1, 2, 3)))
    expect("resolv check: the resolver uses muster", ["resolv", "check"], GOOD, r"\S")
    expect("an unreachable daemon", ["vips", "--address", "127.0.0.1:1"], FAILED, r"127\.0\.0\.1:1\b", "systemctl")
    got, out, err = on(1, "env", "MUSTER_METRICS_LISTEN=127.0.0.1:2", MUSTER, "status")
    check("without --address the client uses metrics.listen", got == FAILED and mentions(err, "127.0.0.1:2"), out + err)
    expect("an invalid address", ["vips", "--address", "127.0.0.1:port"], USAGE, "--address")
    expect("an unknown command", ["frobnicate"], USAGE, "frobnicate")
    expect("a misspelled command gets a suggestion", ["stats"], USAGE, r"\bstatus\b")
    expect("vip: a wrong port gets a suggestion", ["vip", "web:8080"], FAILED, r"web\.marathon:80/tcp")
    expect("vip: a task's DNS name gets a suggestion", ["vip", "web.marathon.mesos"], FAILED, r"web\.marathon:80/tcp")
    expect("an option before its command", ["--json", "vips"], USAGE, "--json")
    expect("no command at all: what there is", [], USAGE, r"^ +trace +\S")
    expect("check: recognizes the running daemon and names a driver", ["check"], GOOD, r"127\.0\.0\.1:53\b.*muster|muster.*127\.0\.0\.1:53\b",
           r"\b(nft|ipvs|bpf)\b")


def trouble():
    """What is wrong is named, and the exit status says so."""
    subprocess.run([DEV, "scale", "--name", NAME, "/web", "0"], check=True, capture_output=True)
    # An app of no instances declares no VIP; its name is then unknown, and nothing else is.
    until("vip: an app scaled to zero has no VIP", lambda: muster("vip", "web")[0] == FAILED and muster("vip", "echo")[0] == GOOD)
    subprocess.run([DEV, "scale", "--name", NAME, "/web", "2"], check=True, capture_output=True)
    until("vip: the VIP returns with the app", lambda: active_backends() == 2)
    on(2, "nft", "flush", "ruleset")
    status, trace = muster_json("trace", "web:80", node=2)  # the daemon may already have restored the rules
    check("trace: flushed rules fail the trace until they are restored", (status, has_step(trace, "kernel", False), has_step(trace, "kernel", True))
          in ((TROUBLE, True, False), (GOOD, False, True)), trace)

    def restored():
        status, trace = muster_json("trace", "web:80", node=2)
        return status == GOOD and has_step(trace, "kernel", True) and has_step(trace, "connect", True)
    until("trace: the daemon restores the rules", restored)


def unreachable():
    """A host that is cut off: what is with its backend is said where people look."""
    dev = lambda *command: subprocess.run([DEV, *command, "--name", NAME], check=True, capture_output=True)
    before, = (backend for backend in web_backends() if backend["agent"] == "10.66.0.3")
    last_change = muster_json("changes")[1]["changes"][0]["id"]
    dev("cut", "3")
    until("vip: a backend on an unreachable host is out, with a new reason", lambda: any(
        one["endpoint"] == before["endpoint"] and one["state"] == "out" and one["why"] != before["why"] for one in web_backends()))
    changes = [one for one in muster_json("changes")[1]["changes"] if one["id"] > last_change]
    check("changes: records that the backend left", any(one["what"] == "left" and mentions(one["text"], before["endpoint"]) for one in changes), changes)
    expect("members: the node is named, and the exit status says so", ["members"], TROUBLE, r"^10\.66\.0\.3:61420 +host_down")
    dev("heal", "3")
    until("vip: the backend returns with its host", lambda: active_backends() == 3)


def without_a_master():
    """A daemon that has heard nothing yet claims nothing; one whose port is taken says by whom. A
    mistake in what is for the next start is said when it is read, not then."""
    script = f"""
        ip link set lo up
        folder=$(mktemp -d); config=$folder/muster.toml
        echo 'mesos.masters = ["http://127.0.0.1:1"]' >$config
        set -- --set state.directory=\\"\\" --set control.socket=\\"\\" --set lb.enabled=false
        "{MUSTER}" agent --config $config "$@" 2>$folder/log &
        retry() {{ for _ in $(seq 400); do "$@" && return; sleep 0.1; done; echo "timed out: $*"; }}
        responds() {{ "{MUSTER}" status >/dev/null 2>&1; [ $? -eq 3 ]; }}
        retry responds
        "{MUSTER}" vips; echo "vips $?"
        "{MUSTER}" vip web; echo "vip $?"
        "{MUSTER}" agent --config $config "$@" --set metrics.listen=127.0.0.1:61422; echo "second $?"
        echo 'mesos.masters = ["http://127.0.0.1"]' >$config
        echo "pid $!"
        kill -HUP $!
        retry grep muster.toml:1 $folder/log
        responds; echo "reloaded $?"
        rm -r $folder
        kill $!; wait
    """
    done = subprocess.run(["unshare", "-n", "sh", "-c", script], capture_output=True, text=True, timeout=150)
    said = done.stdout + done.stderr
    for what, part in [("vips fails instead of printing an empty list", r"^vips 3$"), ("vip does not claim that the VIP is unknown", r"^vip 3$"),
                       ("a second daemon fails to start", r"^second 1$"), ("the daemon survives an invalid reload", r"^reloaded 0$"),
                       ("a reload rejects a master without a port", r"muster\.toml:1\b.*mesos\.masters")]:
        check("without a master: " + what, re.search(part, said, re.M), said)
    check("without a master: the error names the process that has port 53",
          line_mentions(said, "127.0.0.1:53", re.search(r"^pid (\d+)$", said, re.M)[1]), said)


def mesos_dns():
    """Mesos-DNS's HTTP API on its own port, as from another node; nothing else is there."""
    def fetch(url, *more):
        return on(2, "curl", "-s", "-w", " %{http_code}", *more, url)[1]

    found = fetch("http://10.66.0.1:8123/v1/services/_web._tcp.marathon.mesos")
    check("8123: a service, by address", found.endswith("200") and '"host":"web-' in found, found)
    found = fetch("http://leader.mesos:8123/v1/hosts/leader.mesos", "--resolve", "leader.mesos:8123:10.66.0.1")
    check("8123: a host, by a name of ours", found.endswith("200") and '"host":"leader.mesos."' in found, found)
    found = fetch("http://evil.example:8123/v1/enumerate", "--resolve", "evil.example:8123:10.66.0.1")
    check("8123: by a name of somebody else's it is refused", found.endswith("421"), found)
    for path in ["/metrics", "/v1/status", "/v1/vips", "/"]:
        found = fetch("http://10.66.0.1:8123" + path)
        check(f"8123: {path} is not there", found.endswith("404"), found)


def scrape():
    _, text, _ = on(1, "curl", "-sf", "http://localhost:61421/metrics")
    check("metrics: the endpoint responds", "muster_lb_vips" in text)
    return text


def promtool():
    done = subprocess.run(["promtool", "check", "metrics"], input=scrape(), capture_output=True, text=True)
    check("metrics: promtool finds no violation", done.returncode == 0 and not done.stderr, done.stderr)
    with tempfile.TemporaryDirectory() as folder:
        dashboard = json.loads((SOURCE / "deploy/grafana-dashboard.json").read_text())
        queries = [t["expr"] for p in dashboard["panels"] for t in p.get("targets", [])]
        rules = [{"record": f"panel:query{i}", "expr": re.sub(r"\$__\w+", "5m", q).replace("$job", "muster").replace("$instance", ".*")}
                 for i, q in enumerate(queries)]
        path = pathlib.Path(folder, "rules.yml")
        path.write_text(json.dumps({"groups": [{"name": "dashboard", "rules": rules}]}))
        done = subprocess.run(["promtool", "check", "rules", path], capture_output=True, text=True)
        check("dashboard: every query can be parsed", rules and done.returncode == 0, done.stdout + done.stderr)


def metrics():
    text = scrape()
    types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.M))
    manual = (SOURCE / "docs/metrics.md").read_text()
    listed = dict(re.findall(r"^\| `([a-z_]+)(?:\{[^`]*\})?` \| (\w+) \|", manual, re.M))
    check("docs/metrics.md: has every metric with its type", not types.items() - listed.items(), f"  missing or different: {types.items() - listed.items()}")
    rare = set(re.findall(r"^\| `([a-z_]+).*†", manual, re.M))
    check("docs/metrics.md: has no metric that is not there", not listed.keys() - types.keys() - rare, f"  not there: {listed.keys() - types.keys() - rare}")
    used = set()
    for file in ["deploy/grafana-dashboard.json", "deploy/alerts.yml"]:
        used |= set(re.findall(r"\b(?:muster|process)_[a-z_]+", (SOURCE / file).read_text()))
    used = {re.sub(r"_(bucket|sum|count)$", "", name) for name in used}
    check("dashboard and alerts: use metrics that are listed only", not used - listed.keys(), f"  unknown: {used - listed.keys()}")


def manuals():
    """Fenced blocks marked `sh node1` are run on node 1, line by line, and must succeed."""
    commands = 0
    for file in sorted((SOURCE / "docs").glob("*.md")):
        for block in re.findall(r"^```sh node1\n(.*?)^```", file.read_text(), re.M | re.S):
            for line in block.splitlines():
                command = f'export PATH={pathlib.Path(MUSTER).parent}:"$PATH"; {line}'
                status, out, err = on(1, "sh", "-c", command)
                check(f"{file.name}: {line}", status == 0, f"  exit {status}\n{out}{err}")
                commands += 1
    check("the manual has commands to run", commands > 0)


def main():
    require_namespaces()
    require_programs("curl", "ip", "nft")
    steps = (client, unreachable, without_a_master, mesos_dns, metrics, manuals, trouble)
    if sys.argv[4:] == ["promtool"]:
        require_programs("promtool")
        steps = (promtool,)
    else:
        require_programs("dig")  # for the manual's commands
    examples = [str(SOURCE / "examples" / name) for name in ("web.json", "echo-udp.json")]
    log = tempfile.TemporaryFile("w+")
    cluster = subprocess.Popen([DEV, "--name", NAME, "--nodes", "3", "--muster", MUSTER, *examples], stdout=log, stderr=log)
    try:
        if subprocess.run([DEV, "wait", "--name", NAME, "--seconds", "90"], capture_output=True).returncode != 0:
            log.seek(0)
            print("FAILED  the cluster did not become ready\n" + log.read())
            return 1
        until("the VIP has three backends", lambda: active_backends() == 3)
        for step in steps:
            step()
    except WaitFailed:
        pass  # already counted as a failure
    finally:
        if failures:
            for node in "123":
                print(f"--- node {node}\n" + subprocess.run([DEV, "logs", "--name", NAME, node], capture_output=True, text=True).stdout[-3000:])
        cluster.terminate()
        cluster.wait(timeout=60)
    print(f"{len(failures)} failed")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
