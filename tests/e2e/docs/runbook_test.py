"""For each symptom in docs/runbook.md, the first command of its section shows the cause.

A fault becomes a problem only after it has lasted for some time, so one fixture injects all faults together.
"""

import re
import time

import pytest

from testkit import SOURCE, require_programs, wait_until
from testkit.cluster import NODE_CONFIG, WEB_URL, Cluster
from testkit.samples import check_samples

# Anchor of the section, node, problem kind, and identifiers in the problem's text.
PROBLEMS = [
    ("the-state-is-not-saved", 1, "not_saved", ["/run/muster-dev/state", "No such file or directory"]),
    ("the-agent-does-not-answer", 1, "agent_silent", [503]),
    ("names-outside-the-cluster-fail", 2, "upstreams", ["10.66.0.1:9"]),
    ("rules-come-back-or-vanish", 2, "rules_changed", []),
    ("nodes-do-not-see-each-other", 3, "cut_off", [61420]),
    ("nodes-do-not-see-each-other", 1, "nodes_down", ["10.66.0.3"]),
    ("a-node-runs-out-of-ports-or-connections", 2, "ports", []),
]
FOREIGN_CHANGE_SECONDS = 12  # longer than ForeignChanges::kTogether, so that each flush counts separately


@pytest.fixture(scope="module")
def cluster():
    require_programs("dig", "sysctl")
    with Cluster(options=["--source", "agent"], config='[dns]\nupstreams = ["10.66.0.1:9"]\n') as cluster:
        yield cluster


@pytest.fixture(scope="module")
def problem_kinds(cluster):
    """All problem kinds. They are read once, because a scrape can fail on a node that has run out of ports."""
    kinds = set(re.findall(r'^muster_problem\{kind="(\w+)"', cluster.scrape(1), re.M))
    assert kinds, "node 1 exports no muster_problem series"
    return kinds


@pytest.fixture(scope="module")
def problems_before_faults(cluster, problem_kinds):
    """The problems that each node logged during its start, a deployment and a daemon restart."""
    cluster.wait_for_backends(3)
    cluster.scale_web(6)
    cluster.restart_daemons(1)
    wait_until(lambda: all(cluster.get(node, "/v1/status").get("ready") and cluster.problems(node) == {} for node in cluster.nodes),
               "no node has a problem")
    return {node: logged_words(cluster, node) & problem_kinds for node in cluster.nodes}


@pytest.fixture(scope="module")
def faults(cluster, problems_before_faults):
    """Breaks node 1's disk and Mesos agent, node 2's name servers, source ports and rules, and node 3's gossip port."""
    cluster.sh(1, "rm -rf /run/muster-dev/state")
    cluster.inject_faults("10.66.0.1:5051", *({"fault": "status", "on": path, "status": 503, "times": 10_000} for path in ("/state", "/api/v1")))
    cluster.sh(2, "dig +tries=1 +time=1 @10.66.0.2 example.com")
    cluster.sh(2, f"sysctl -w net.ipv4.ip_local_port_range='40000 40009'; for i in $(seq 10); do curl -s -m 2 {WEB_URL}; done")
    for hook in ("input", "output"):
        cluster.run(3, "nft", f"add table inet wall; add chain inet wall {hook} {{ type filter hook {hook} priority 0; }}; "
                              f"add rule inet wall {hook} meta l4proto {{ tcp, udp }} th dport 61420 drop", check=True)
    cluster.dev("scale", "/web", 5)  # gives node 1 a change to save
    for _ in range(3):
        cluster.sh(2, "nft flush ruleset")
        wait_until(lambda: "muster" in cluster.sh(2, "nft list tables"), "node 2 restores its rules")
        time.sleep(FOREIGN_CHANGE_SECONDS)


def section(anchor):
    """Returns the section with this anchor, which is either an <a id> tag or derived from the heading."""
    page = re.sub(r'((?:<a id="[^"]+"></a>\s*)+)(## .*\n)', r"\2\1", (SOURCE / "docs/runbook.md").read_text())
    for text in re.split(r"^(?=## )", page, flags=re.M):
        slug = re.sub(r"[^\w -]", "", text.partition("\n")[0].lower()).strip().replace(" ", "-")
        if anchor == slug or f'<a id="{anchor}"' in text:
            return text
    raise LookupError(f"docs/runbook.md has no anchor {anchor}")


def first_command(anchor):
    """Returns the arguments of the section's first command: `muster trace NAME:PORT` gives ["trace", "web:80"]."""
    found = re.search(r"`muster ([^`]+)`|^ *(?:sudo )?muster ([a-z-]+(?: [A-Z:]+)?) *(?:#.*)?$", section(anchor), re.M)
    return (found[1] or found[2]).replace("NAME:PORT", "web:80").replace("NAME", "web").split()


def logged_words(cluster, node):
    """Returns the words that the node's log has in the position of a problem kind."""
    return set(re.findall(r"(?i)problem[^:\n]*?[(\[=](\w+)", cluster.log(node)))


def wait_for_output(cluster, anchor, pattern):
    command = first_command(anchor)
    wait_until(lambda: re.search(pattern, cluster.muster(1, *command).stdout), f"`muster {' '.join(command)}` prints {pattern}", interval=1)


def test_start_deployment_and_restart_log_no_problem(problems_before_faults):
    assert problems_before_faults == {1: set(), 2: set(), 3: set()}


@pytest.mark.parametrize("anchor, node, kind, identifiers", PROBLEMS, ids=[kind for _, _, kind, _ in PROBLEMS])
def test_first_command_metric_and_log_report_the_problem(cluster, problem_kinds, faults, anchor, node, kind, identifiers):
    command = first_command(anchor)
    assert kind in problem_kinds
    wait_until(lambda: cluster.has_problem(node, kind, *identifiers, command=command), f"`muster {' '.join(command)}` reports it", interval=1)
    wait_until(lambda: cluster.metric(node, f'muster_problem{{kind="{kind}"}}') == 1, "the metric reports it")
    wait_until(lambda: kind in logged_words(cluster, node), "the log reports it")


def test_commands_print_the_samples_of_the_runbook(cluster, faults):
    check_samples(cluster, "node-faults")


def test_first_commands_show_the_backend_on_an_unreachable_host(cluster, faults):
    last_change = cluster.get(1, "/v1/changes")["changes"][0]["id"]
    with cluster.disconnected(3):
        wait_for_output(cluster, "a-vip-refuses-connections", r"10\.66\.0\.3:[0-9]+ +out +[0-9]+ +\S")
        removals = [one["text"] for one in cluster.get(1, "/v1/changes")["changes"]
                    if one["id"] > last_change and one["what"] == "left" and "10.66.0.3:" in one["text"]]
        assert removals
        wait_for_output(cluster, "many-backends-are-gone", re.escape(removals[0]))


def test_check_command_includes_the_problems_of_the_daemon(cluster, faults):
    wait_until(lambda: cluster.has_problem(3, "cut_off", command=("check", "--config", NODE_CONFIG)))
