#!/usr/bin/env python3
"""Symptoms of docs/runbook.md: each is made, and the command that the page names first says the cause.

runbook_test.py MUSTER-DEV MUSTER: one cluster of three; prints what failed. Most of its time passes in waiting: a fault is a problem
only once it has lasted. So all are made at the same time.
"""

import functools
import pathlib
import re
import tempfile
import time

from harness import require_programs
from web_cluster import MUSTER, NODES, backends, check, dev, fault, get, has_problem, metric, on, problems, run, scrape, until

PAGE = (pathlib.Path(__file__).parents[2] / "docs/runbook.md").read_text()
CONFIG = "/run/muster-dev/muster.toml"


def section(anchor):
    """Returns the section with this anchor, which is either an <a id> tag or derived from the heading."""
    for text in re.split(r"^(?=## )", re.sub(r'((?:<a id="[^"]+"></a>\s*)+)(## .*\n)', r"\2\1", PAGE), flags=re.M):
        slug = re.sub(r"[^\w -]", "", text.partition("\n")[0].lower()).strip().replace(" ", "-")
        if anchor == slug or f'<a id="{anchor}"' in text:
            return text
    raise LookupError(f"docs/runbook.md has no anchor {anchor}")


def first_command(anchor):
    """Returns the arguments of the section's first command: `muster trace NAME:PORT` gives ["trace", "web:80"]."""
    found = re.search(r"`muster ([^`]+)`|^ *(?:sudo )?muster ([a-z-]+(?: [A-Z:]+)?) *(?:#.*)?$", section(anchor), re.M)
    return (found[1] or found[2]).replace("NAME:PORT", "web:80").replace("NAME", "web").split()


@functools.cache
def problem_kinds():
    """Returns all problem kinds. They are read once, because a scrape can fail on a node that has run out of ports."""
    kinds = set(re.findall(r'^muster_problem\{kind="(\w+)"', scrape(1), re.M))
    assert kinds, "node 1 exports no muster_problem series"
    return kinds


def logged_problems(node):
    """Returns the problem kinds that the node's log reports."""
    return problem_kinds() & set(re.findall(r"(?i)problem[^:\n]*?[(\[=](\w+)", dev("logs", node).stdout))


def reports_problem(anchor, node, kind, *identifiers):
    """Waits until the section's first command prints the problem. The metrics and the log must report it too."""
    command = first_command(anchor)
    until(f"{anchor}: muster {' '.join(command)} reports {kind}", lambda: has_problem(node, kind, *identifiers, command=command) or time.sleep(1))
    until(f"{anchor}: the metric reports {kind}", lambda: metric(node, f'muster_problem{{kind="{kind}"}}') == 1)
    until(f"{anchor}: the log reports {kind}", lambda: kind in logged_problems(node))


def prints(anchor, node, what, pattern):
    """Waits until the output of the section's first command matches the pattern."""
    command = first_command(anchor)
    until(f"{anchor}: muster {' '.join(command)} shows {what}", lambda: re.search(pattern, on(node, MUSTER, *command)) or time.sleep(1))


def healthy(what):
    until(f"{what}: no node has a problem", lambda: all(get("/v1/status", node).get("ready") and problems(node) == {} for node in NODES))
    logged = {node: logged_problems(node) for node in NODES}
    check(f"{what}: no node has logged a problem", not any(logged.values()), logged)


def shell(node, script):
    return on(node, "sh", "-c", script)


def walk():
    until("the app is served", lambda: all(backends(node) == 3 for node in NODES))
    dev("scale", "/web", 6)
    until("and deployed", lambda: all(backends(node) == 6 for node in NODES))
    dev("kill-agent", 1)
    until("and a daemon killed and started again", lambda: dev("start-agent", 1).returncode == 0)
    healthy("after a start, a deploy and a restart")

    # Node 1: its disk, its agent. Node 2: its name servers, its source ports, its rules. Node 3: its way to the others.
    shell(1, "rm -rf /run/muster-dev/state")
    fault("10.66.0.1:5051", {"fault": "status", "on": "/state", "status": 503, "times": 10_000},
          {"fault": "status", "on": "/api/v1", "status": 503, "times": 10_000})
    shell(2, "dig +tries=1 +time=1 @10.66.0.2 example.com")
    shell(2, "sysctl -w net.ipv4.ip_local_port_range='40000 40009'; "
             "for i in 1 2 3 4 5 6 7 8 9 10; do curl -s -m 2 http://web.marathon.l4lb.thisdcos.directory/; done")
    for hook in ("input", "output"):
        shell(3, f"nft 'add table inet wall; add chain inet wall {hook} {{ type filter hook {hook} priority 0; }}; "
                 f"add rule inet wall {hook} meta l4proto {{ tcp, udp }} th dport 61420 drop'")
    dev("scale", "/web", 5)  # news for the disk
    for _ in range(3):
        shell(2, "nft flush ruleset")
        until("node 2 restores its rules", lambda: "muster" in shell(2, "nft list tables"))
        time.sleep(12)  # longer than ForeignChanges::kTogether
    reports_problem("the-state-is-not-saved", 1, "not_saved", "/run/muster-dev/state", "No such file or directory")
    reports_problem("the-agent-does-not-answer", 1, "agent_silent", 503)
    reports_problem("names-outside-the-cluster-fail", 2, "upstreams", "10.66.0.1:9")
    reports_problem("rules-come-back-or-vanish", 2, "rules_changed")
    reports_problem("nodes-do-not-see-each-other", 3, "cut_off", 61420)
    reports_problem("nodes-do-not-see-each-other", 1, "nodes_down", "10.66.0.3")
    reports_problem("a-node-runs-out-of-ports-or-connections", 2, "ports")
    last_change = get("/v1/changes", 1)["changes"][0]["id"]
    dev("cut", 3)
    prints("a-vip-refuses-connections", 1, "the backend on the unreachable host", r"10\.66\.0\.3:[0-9]+ +out +[0-9]+ +\S")
    removed = [one["text"] for one in get("/v1/changes", 1)["changes"] if one["id"] > last_change and one["what"] == "left" and "10.66.0.3:" in one["text"]]
    check("the removal of that backend is a recorded change", removed)
    prints("many-backends-are-gone", 1, "the removal", re.escape(removed[0]))
    until("muster check includes the daemon's problems", lambda: has_problem(3, "cut_off", command=("check", "--config", CONFIG)))


require_programs("dig", "sysctl")
with tempfile.TemporaryDirectory() as folder:
    nobody = pathlib.Path(folder, "upstreams.toml")
    nobody.write_text('[dns]\nupstreams = ["10.66.0.1:9"]\n')
    run(walk, "--source", "agent", "--extra-config", str(nobody))
