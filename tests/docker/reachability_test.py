"""Compares every path between hosts and containers with the table in the Docker guide, and with the last release.

Node 1 has Docker's setting `icc` on, and node 2 has it off.
"""

import pytest

from testkit import wait_until
from testkit.programs import BUILD, SOURCE
from testkit.reachability import DockerSetup, probe, reachability_site
from testkit.skips import require_release

# The engine's suite, and whether each node has the userland proxy.
SITES = {"sample": ("native", False, True),
         **{f"{suite}-{name}": (suite, proxy, proxy) for suite in ("native", "sid") for name, proxy in (("proxy", True), ("direct", False))}}
FORWARD_POLICIES = ("ACCEPT", "DROP")
HEADINGS = {"host": "Node", "outside": "Other host", "bridge": "Bridge", "second": "Bridge", "overlay": "Docker overlay",
            "mesos": "Mesos overlay", "internal": "Internal"}
BRIDGES = ("bridge", "second")


def read_table():
    """Returns the cells of the guide's table, by the headings of the caller and the target."""
    section = (SOURCE / "docs/guides/docker.md").read_text().partition("\n## Isolation\n")[2].partition("\n#")[0]
    header, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("|"))
    return {(row[0], target): cell.split(", ") for row in rows for target, cell in zip(header[1:], row[1:], strict=True)}


TABLE = read_table()


def is_open(site, path, forward_policy):
    """Applies the table and the exceptions below it. Returns None where Docker's version decides."""
    caller, target = path.caller, path.target
    listed = path.by in TABLE[HEADINGS[caller.kind], HEADINGS[target.kind]]
    if not target.node or caller.node not in (0, target.node):
        return listed
    setup = site.setups[target.node]
    is_old = setup.suite == "native"
    if path.by == "address" and target.kind in (*BRIDGES, "internal"):
        if caller.kind in ("mesos", "outside") and target.kind in BRIDGES:
            return is_old and (forward_policy == "ACCEPT" or (caller.kind == "outside" and bool(target.host_port)))
        return caller.kind == "host" or (caller.kind == target.kind and setup.icc)
    if {caller.kind, target.kind} in ({"internal"}, {"internal", "host"}):
        return None
    if path.by == "port" and caller.kind in (*BRIDGES, "overlay") and target.kind in (*BRIDGES, "overlay"):
        if setup.proxy and is_old and path.protocol == "udp":
            return None
        if not setup.proxy and caller.kind == target.kind != "overlay":
            return setup.icc
    return listed


@pytest.fixture(scope="module", params=SITES)
def site(request):
    suite, *proxies = SITES[request.param]
    with reachability_site([DockerSetup(suite, icc, proxy) for icc, proxy in zip((True, False), proxies)], BUILD) as site:
        yield site


def describe(paths):
    return "\n".join(sorted(map(str, paths)))


def wait_until_open(paths):
    __tracebackhide__ = True
    missing = set(paths)

    def all_have_responded():
        missing.difference_update(probe(missing))
        return not missing

    wait_until(all_have_responded, "all expected paths are open", detail=lambda: describe(missing))


def check_table(site, forward_policy):
    site.set_forward_policy(forward_policy)
    expected = {path: is_open(site, path, forward_policy) for path in site.paths()}
    wait_until_open(path for path in expected if expected[path])
    closed = [path for path in expected if expected[path] is False]
    wait_until(lambda: not probe(closed), "all other paths are closed", detail=lambda: describe(probe(closed)))


@pytest.mark.parametrize("forward_policy", FORWARD_POLICIES)
def test_packets_agree_with_the_guide(site, forward_policy):
    check_table(site, forward_policy)


def find_open_paths(site):
    """Returns them for each policy. It tries again until a round finds no further path, because a busy machine delays packets."""
    found = {}
    for policy in FORWARD_POLICIES:
        site.set_forward_policy(policy)
        probe(site.paths())  # meanwhile, the daemons adapt their rules to the policy
        found[policy] = set()
        while more := probe(site.paths() - found[policy]):
            found[policy] |= more
    return found


def test_long_upgrade_keeps_the_paths_of_the_last_release(site):
    programs = require_release()
    try:
        site.run_daemons(programs)
        previous = find_open_paths(site)
    finally:
        site.run_daemons(BUILD)
    for policy in FORWARD_POLICIES:
        check_table(site, policy)
        wait_until_open(previous[policy])
