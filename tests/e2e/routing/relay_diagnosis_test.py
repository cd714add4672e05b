"""The commands show the mode of direct return, and name the cause of each broken setup. Node 1 is the entry node, and node 2 has the task."""

import contextlib
import json
import signal

import pytest

from testkit import MUSTER, line_mentions, wait_until
from testkit.outside import CLIENTS, DIRECT_RETURN, MASQUERADING, Site, filter_rules
from testkit.routing import CLIENT, ROUTER, switch_dropping

DEVICE, PORT = "vip-muster", 61423


@pytest.fixture(scope="module")
def running_site():
    with Site(2, DIRECT_RETURN) as site:
        site.start()
        site.route_through(site.nodes[0])
        site.launch(site.nodes[1], "web", "direct_return")
        site.launch(site.nodes[1], "plain")
        site.addresses = {app: site.wait_for_backends(app, 1) for app in ("web", "plain")}
        yield site


@pytest.fixture
def site(running_site):
    site = running_site
    site.wait_until_healthy()
    wait_until(lambda: site.vip(site.nodes[0], "web")["direct_return"]["mode"] == "direct" and connects(site), "direct return works")
    return site


def connects(site, app="web"):
    """Returns the greeting of the task, which has the source address that it sees, or an empty string."""
    with site.client.open_socket(timeout=2) as client, contextlib.suppress(OSError):
        client.connect((site.addresses[app], 80))
        return client.recv(100).decode()
    return ""


def findings(node):
    """Returns whether `muster check` passes, and its complaints about direct return."""
    done = node.run(MUSTER, "check", "--json", "--config", node.config_path)
    return done.returncode == 0, [f"{one['level']} {one['what']}" for one in json.loads(done.stdout)["findings"]
                                  if one["section"] == "direct return" and one["level"] != "good"]


def check_names(node, level, *words):
    passes, found = findings(node)
    return passes == (level == "advice") and line_mentions("\n".join(found), level, *words)


def blocked_tunnels(node):
    return [(one["from"], one["to"]) for one in json.loads(node.run(MUSTER, "connectivity", "--json").stdout)["failed"] if one["what"] == "tunnel"]


def app_reason(node):
    return next(one["health"]["status"]["reason"] for one in node.get("/v1/apps") if one["name"].startswith("web"))


def shown_mode(node):
    """Returns the IPv4 address's mode in the JSON of `muster vip`, and its step in that of `muster trace`."""
    report, = (one for one in json.loads(node.run(MUSTER, "vip", "web", "--json").stdout) if "[" not in one["address"])
    step, = (one for one in json.loads(node.run(MUSTER, "trace", "web", "--json").stdout)["steps"]
             if one["step"] == "outside" and report["address"] in one["what"])
    return report["direct_return"], step


@contextlib.contextmanager
def rp_filter(node, values):
    before = {name: node.sh(f"cat /proc/sys/net/ipv4/conf/{name}/rp_filter").strip() for name in values}
    for name, value in values.items():
        node.sysctl(f"net.ipv4.conf.{name}.rp_filter", value)
    try:
        yield
    finally:
        for name, value in before.items():
            node.sysctl(f"net.ipv4.conf.{name}.rp_filter", value)


@contextlib.contextmanager
def without_key(site, node):
    site.configure(node, MASQUERADING)
    site.restart(node)
    try:
        yield
    finally:
        site.configure(node)
        site.restart(node)


def test_healthy_setup_shows_the_mode_and_no_finding(site):
    entry, node = site.nodes
    strict = {"all": 1, "default": 1, "eth0": 1}
    with rp_filter(entry, strict), rp_filter(node, strict):
        assert CLIENT in connects(site)
        assert findings(entry) == findings(node) == (True, [])
    assert blocked_tunnels(entry) == []
    wait_until(lambda: app_reason(entry) == "ok")
    mode, step = shown_mode(entry)
    assert mode == {"mode": "direct"} and step["good"] is True
    assert line_mentions(entry.run(MUSTER, "vip", "web").stdout, "outside clients: direct return")
    for command in ("vip", "trace"):
        assert "direct return" not in entry.run(MUSTER, command, "plain").stdout


def test_liberal_conntrack_is_reported_and_keeps_the_mode(site):
    node, setting = site.nodes[1], "net.netfilter.nf_conntrack_tcp_be_liberal"
    node.sysctl(setting, 1)
    try:
        wait_until(lambda: setting in node.run(MUSTER, "status").stdout, "the setting is reported")
        assert check_names(node, "advice", setting)
        assert setting not in str(node.get("/v1/status")["waiting_for"])
        assert CLIENT in connects(site)
    finally:
        node.sysctl(setting, 0)
    wait_until(lambda: setting not in node.run(MUSTER, "status").stdout, "the report ends")


@pytest.mark.parametrize("number, reason", [(2, "task_node_cannot_relay"), (1, "disabled")])
def test_node_without_the_key_is_visible_in_the_vip_and_the_app(site, number, reason):
    entry, plain = site.nodes[0], site.nodes[number - 1]
    with without_key(site, plain):
        wait_until(lambda: entry.address in connects(site), "connections are masqueraded")
        wait_until(lambda: shown_mode(entry)[0].get("reason") == reason, detail=lambda: shown_mode(entry))
        assert shown_mode(entry)[1]["good"] is None
        for command in ("vip", "trace"):
            assert line_mentions(entry.run(MUSTER, command, "web").stdout, reason, "lb.direct_return")
        for node in site.nodes:
            wait_until(lambda: app_reason(node) == "direct_return_off", "the app is degraded")  # noqa: B023
        for command in (["status"], ["apps"], ["trace", "/web"]):
            assert "direct_return_off" in entry.run(MUSTER, *command).stdout, command
        with filter_rules(plain, "input", f"udp dport {PORT} drop"):
            assert findings(plain) == (True, []) and "direct return\n" not in plain.muster("check").stdout
            assert blocked_tunnels(entry) == []
    wait_until(lambda: app_reason(entry) == "ok", "the app has recovered")


def test_strict_rp_filter_on_the_device_fails_the_check_until_the_daemon_resets_it(site):
    node = site.nodes[1]
    node.kill()
    try:
        node.sysctl(f"net.ipv4.conf.{DEVICE}.rp_filter", 1)
        assert not connects(site)
        assert check_names(node, "missing", "rp_filter", DEVICE)
    finally:
        node.start()
    wait_until(lambda: CLIENT in connects(site) and findings(node) == (True, []), "the daemon has reset it")


def test_strict_rp_filter_on_the_uplink_is_noted_if_the_clients_route_uses_another_link(site):
    entry = site.nodes[0]
    site.router.ip(f"link add second up type veth peer name eth1 netns {entry.name}", "address add 10.72.0.254/24 dev second")
    try:
        entry.ip("link set eth1 up", "address add 10.72.0.1/24 dev eth1", f"route add {CLIENTS} via 10.72.0.254")
        with rp_filter(entry, {"all": 1, "eth0": 0}):
            assert not connects(site, "plain")
            assert check_names(entry, "advice", "rp_filter", "eth0", "eth1")
        with rp_filter(entry, {"all": 1, "eth0": 2}):
            wait_until(lambda: connects(site, "plain"))
            assert findings(entry) == (True, [])
    finally:
        entry.ip("link del eth1")


def test_task_node_without_a_route_to_the_clients_fails_the_check(site):
    node = site.nodes[1]
    node.ip("route del default")
    try:
        assert check_names(node, "missing", "route", CLIENTS)
        node.ip(f"route add {CLIENT} via {ROUTER}")  # a part of the range is enough
        wait_until(lambda: findings(node) == (True, []), "the check passes", detail=lambda: findings(node))
        node.ip(f"route del {CLIENT}")
    finally:
        node.ip(f"route add default via {ROUTER}")


def test_firewall_that_admits_only_nodes_is_noted(site):
    node = site.nodes[1]
    with filter_rules(node, "input", 'policy drop\niifname "lo" accept\nct state established accept\nip saddr 10.71.0.0/24 accept'):
        assert not connects(site)
        assert check_names(node, "advice", "inet test rules", CLIENTS)


def test_port_that_the_own_firewall_closes_fails_the_check(site):
    node = site.nodes[1]
    with filter_rules(node, "input", f"udp dport {PORT} drop"):
        assert check_names(node, "missing", "inet test rules", PORT)
        wait_until(lambda: site.nodes[0].address in connects(site), "connections are masqueraded")


@pytest.mark.parametrize("place", ["network", "sender"])
def test_port_that_is_closed_on_the_path_fails_status_check_and_connectivity(site, place):
    entry, node = site.nodes
    match = f"ip saddr {entry.address} udp dport {PORT}"
    rule = f"{match} meta length > 1 drop"  # the daemon cannot predict this match, and so does not masquerade
    with switch_dropping(site, match) if place == "network" else filter_rules(entry, "output", rule):
        assert not connects(site)
        wait_until(lambda: blocked_tunnels(entry) == [(entry.address, f"{node.address}:{PORT}")], detail=lambda: blocked_tunnels(entry))
        wait_until(lambda: line_mentions(node.muster("status").stdout, entry.address, PORT), "the receiver has a problem", timeout=90)
        assert node.muster("status").returncode != 0
        assert check_names(node, "missing", entry.address, PORT)


def test_connectivity_reports_a_tunnel_that_was_just_blocked(site):
    entry, node = site.nodes
    wait_until(lambda: blocked_tunnels(entry) == [], "the tunnel works")
    with filter_rules(entry, "output", f"udp dport {PORT} meta length > 1 drop"):
        assert blocked_tunnels(entry) == [(entry.address, f"{node.address}:{PORT}")]
    assert blocked_tunnels(entry) == []


def test_stopped_daemon_is_not_taken_for_a_closed_port(site):
    entry, node = site.nodes
    entry.process.send_signal(signal.SIGSTOP)
    try:
        wait_until(lambda: entry.address not in node.sh("nft list set ip muster_return probe_senders"), "the last probe has expired")
        wait_until(lambda: node.get("/v1/status")["problems"], "the other daemon is missed", timeout=90)
        assert "direct_return" not in {problem["kind"] for problem in node.get("/v1/status")["problems"]}
        assert blocked_tunnels(node) == []
    finally:
        entry.process.send_signal(signal.SIGCONT)


def test_cleanup_removes_everything(site):
    entry = site.nodes[0]
    with filter_rules(entry, "input", "policy drop\nmeta l4proto != udp accept\nudp dport != 61000-61999 accept\nudp dport 61420 accept"):
        site.configure(entry, DIRECT_RETURN + "forward_accept = true\n")
        site.restart(entry)
        wait_until(lambda: str(PORT) in entry.sh("nft list table inet test"), "the daemon has opened the port")
        entry.stop()
        try:
            assert entry.muster("cleanup").returncode == 0
            state = entry.sh("nft list ruleset; ip address; ip route show table all; ip rule; ip neighbor; bridge fdb; ss -lun")
            assert [line for line in state.splitlines() if any(word in line for word in ("muster", "169.254.", str(PORT)))] == []
        finally:
            site.configure(entry)
            entry.start()
