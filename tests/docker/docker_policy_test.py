"""Network policy with real Docker containers as callers and targets, on two nodes and in both address families.

A model predicts each verdict, and the matrix compares it with real packets and with `muster trace --from`. The site "sample" has this
machine's engine on both nodes, and MUSTER_SEED selects its cases. The site "whole" has the newest engine on node 2, and runs every case.
"""

import concurrent.futures
import contextlib
import itertools
import json
import os
import random
import re
import select
import socket
from typing import NamedTuple

import pytest

from testkit import MUSTER, line_mentions, mentions, require_ipv6, wait_until
from testkit.docker import PORT, SETTINGS, Engine, engine_path
from testkit.mesos import labels, port
from testkit.netns import address_family
from testkit.overlay import dns_query
from testkit.policy import ALLOWED, DROPPED, DUAL_STACK_NETWORK, MASTER, REFUSED, PolicyOverlay, connect_tcp, exchange_udp, policy_config, policy_labels, task_document

SEED = int(os.environ.get("MUSTER_SEED") or random.randrange(1 << 32))
PACKET_SAMPLE, TRACE_SAMPLE, RULE_SAMPLE = 200, 15, 2
OUTSIDE_RANGES = ["10.71.0.200/29", "fd71::200/120"]
PROTOCOLS = ("tcp", "udp")
NODES = {"node1", "node2"}
EVERYONE = NODES | {"web", "other", "no group", "outside"}
# The identities that each MUSTER_ALLOW admits. None means that the target has no labels.
RULES = {None: EVERYONE, "": set(), "web": {"web"}, f"web:81, other:{PORT}/udp,tcp": {"other"}, "@nodes": NODES, "9.0.2.129": {"node2"},
         ", ".join(OUTSIDE_RANGES): {"outside"}, "*": EVERYONE}
DOCKER_DNS = "172.17.0.1"


def site_config(extra="", mode="enforce"):
    network = f'{DUAL_STACK_NETWORK}docker = true\nallow_from = {OUTSIDE_RANGES}\n[docker]\nenabled = true\ndns_address = "{DOCKER_DNS}"\n'
    return policy_config(mode, extra, network=network)


class Caller(NamedTuple):
    app: str
    identity: str
    host: object
    node: object
    is_docker: bool = False


class App:
    """A Docker container on the overlay that listens on PORT in both families. `number` selects its host port and VIPs."""

    def __init__(self, site, engine, name, number=0):
        self.site, self.node, self.name, self.number = site, engine.node, name, number
        self.host_port = 31000 + number if number else 0
        self.host = engine.launch(name, "dcos", self.host_port)
        self.host.close()  # its own server has only IPv4
        found = {one["scope"] + one["family"]: one["local"] for one in json.loads(self.host.sh("ip -json address show eth0"))[0]["addr_info"]}
        self.address, self.address6, self.link_local = found["globalinet"], found["globalinet6"], found.get("linkinet6")
        self.host.sysctl("net.ipv6.icmp.ratelimit", 0)
        with self.host.entered():
            self.listener = socket.create_server(("", PORT), family=socket.AF_INET6, dualstack_ipv6=True, backlog=4096)
        self.receiver = self.host.open_socket(socket.SOCK_DGRAM, socket.AF_INET6)
        self.receiver.bind(("", PORT))

    def vip(self, protocol):
        return f"10.9.{PROTOCOLS.index(protocol)}.{self.number}"

    def report(self, group="", allow="", ipv6=True):
        mappings = [{"host_port": self.host_port, "container_port": PORT, "protocol": one} for one in PROTOCOLS if self.host_port]
        ports = [port(self.host_port, f"{self.vip(one)}:80", name=one, protocol=one) for one in PROTOCOLS if self.host_port]
        container = {"type": "DOCKER", "network_infos": [{"name": "dcos"}], "docker": {"image": "busybox", "network": "USER", "port_mappings": mappings}}
        self.site.overlay.master.start_task(task_document(
            f"{self.name}.1", self.node.number, [self.address, *[self.address6] * ipv6], {}, container=container,
            labels={"labels": labels(policy_labels(group, allow))}, discovery={"visibility": "FRAMEWORK", "ports": {"ports": ports}}))
        return self

    def end_task(self, state="TASK_KILLED"):
        with contextlib.suppress(KeyError):  # it was never reported, or has already ended
            self.site.overlay.master.end_task(f"{self.name}.1", state)

    def exit(self):
        if self.listener.fileno() >= 0:
            self.listener.close()
            self.receiver.close()
            self.host.remove()


class Site:
    def __init__(self, overlay, engines, is_whole):
        self.overlay, self.engines, self.is_whole = overlay, engines, is_whole
        self.callers = {}
        self._markers = itertools.count()

    def on_both(self, action):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(action, self.engines))

    def set_up(self, engine):
        node = engine.node
        node.ip(f"route add default via {MASTER}", f"address add fd71::{node.number}/64 dev eth0 nodad")
        node.sysctl("net.ipv4.icmp_ratemask", 0)
        engine.file(SETTINGS).write_text('{"userland-proxy": false}')
        engine.start()
        engine.wait_until_ready()
        engine.import_image()
        done = engine.muster("docker", "sync")
        assert done.returncode == 0, done
        for group in ("web", "other", *[""] * self.is_whole):
            name = f"docker-{group or 'plain'}{node.number}"
            self.callers[name] = Caller(name, group or "no group", App(self, engine, name).report(group).host, node, True)

    def add_other_callers(self, node):
        for group in ("web", "other"):
            name = f"mesos-{group}{node.number}"
            self.callers[name] = Caller(name, group, self.overlay.launch(node, name, group), node)
        name = f"process{node.number}"
        self.overlay.master.start_task(task_document(f"{name}.0", node.number, [node.address], {}, container={"type": "MESOS"}))
        self.callers[name] = Caller(name, f"node{node.number}", node, node)
        host, name = self.overlay.add_host(), f"outside{node.number}"
        host.ip(f"link add eth0 up type veth peer name {name} netns {self.overlay.switch.name}")
        self.overlay.switch.ip(f"link set {name} master br0 up")
        host.ip(f"address add 10.71.0.20{node.number}/24 dev eth0", f"address add fd71::20{node.number}/64 dev eth0 nodad",
                f"route add default via {node.address}", f"route add default via fd71::{node.number}")
        self.callers[name] = Caller(name, "outside", host, None)

    def settle(self):
        """Waits until the kernels have all earlier reports. A node applies tasks in order."""
        for node in self.overlay.nodes:
            marker = self.overlay.attach(node, f"marker{next(self._markers)}")
            self.overlay.announce(marker, labels={"labels": labels(policy_labels("marker"))})
            wait_until(lambda: f"{marker.address} : goto policy_marker" in node.sh("nft list map ip muster_policy containers"), "the marker is protected")
            self.overlay.wait_until_known(marker)

    def verdicts(self, names, address, number=PORT):
        return [connect_tcp(self.callers[name].host, address, number) for name in names]

    @contextlib.contextmanager
    def app(self, node_number, name, number=0):
        app = App(self, self.engines[node_number - 1], name, number)
        try:
            yield app
        finally:
            app.exit()
            app.end_task()

    @contextlib.contextmanager
    def settings(self, extra):
        """Adds keys to the [policy] section of both nodes temporarily."""
        def apply(keys):
            for node in self.overlay.nodes:
                before = table_comments(node)
                self.overlay.reconfigure(node, site_config(keys))
                wait_until(lambda: len(now := table_comments(node)) == 2 and not now & before, "the kernel has the settings")

        apply(extra)
        try:
            yield
        finally:
            apply("")


def table_comments(node):
    return set(enumerate(re.findall('comment "muster policy.*"', node.ruleset())))


@pytest.fixture(scope="module", params=["sample", "whole"])
def site(request):
    suites = ("native", "sid" if request.param == "whole" else "native")
    require_ipv6()
    for suite in suites:
        engine_path(suite)  # skips before anything starts
    with PolicyOverlay(2, site_config(), lb=f'driver = "nft"\nnamespace_folders = []\noutside = {OUTSIDE_RANGES}') as overlay, contextlib.ExitStack() as stack:
        site = Site(overlay, [stack.enter_context(Engine(node, suite)) for node, suite in zip(overlay.nodes, suites)], request.param == "whole")
        site.on_both(site.set_up)
        for node in overlay.nodes:
            site.add_other_callers(node)
        yield site


def trace(node, app, destination):
    done = node.run(MUSTER, "trace", "--from", app, destination)
    return {0: ALLOWED, 3: REFUSED}.get(done.returncode, done.stdout + done.stderr)


def endpoint(address, number):
    return f"[{address}]:{number}" if ":" in address else f"{address}:{number}"


class Case(NamedTuple):
    caller: Caller
    target: App
    rule: str | None
    protocol: str
    address: str
    port: int

    def expected(self):
        return ALLOWED if self.caller.identity in RULES[self.rule] | {f"node{self.target.node.number}"} else REFUSED

    def is_vip(self):
        return self.address.startswith("10.9.")

    def has_path(self):
        """An unprotected target's VIP uses its host port, which outside clients reach through another node only with `lb.outside`."""
        enters_elsewhere = self.caller.identity == "outside" and self.caller.app != f"outside{self.target.node.number}"
        return not (enters_elsewhere and self.rule is None and self.is_vip())

    def send(self):
        if self.protocol == "udp":
            return exchange_udp(self.caller.host, self.target.receiver, self.address, self.port)
        # The kernel does not translate a reset to a neighbor on the bridge back to the VIP or host port.
        if self.expected() == REFUSED and self.caller.is_docker and self.caller.node is self.target.node and self.port != PORT:
            return connect_tcp(self.caller.host, self.address, self.port, timeout=0.3).replace(DROPPED, REFUSED)
        return connect_tcp(self.caller.host, self.address, self.port)

    def trace(self):
        return trace(self.caller.node, self.caller.app, endpoint(self.address, self.port) + ("" if self.is_vip() else f"/{self.protocol}"))

    def __str__(self):
        return f"{self.caller.app} to {endpoint(self.address, self.port)}/{self.protocol} on node {self.target.node.number}, rule {self.rule!r}"


@pytest.fixture(scope="module")
def cases(site):
    print(f"MUSTER_SEED={SEED}")

    def add_targets(engine):
        number = engine.node.number
        rules = list(RULES) if site.is_whole else random.Random(SEED + number).sample(list(RULES), RULE_SAMPLE)
        return [(App(site, engine, f"target{index}", index).report(*(() if rule is None else ("target", rule))), rule)
                for index, rule in enumerate(rules, 20 * number)]

    targets = list(itertools.chain(*site.on_both(add_targets)))
    site.settle()
    for node in site.overlay.nodes:
        wait_until(lambda: sum(bool(vip["backend"]) for vip in node.get("/v1/vips")) == 2 * len(targets), f"node {node.number} has all VIPs",
                   detail=lambda: node.get("/v1/vips"))
    found = [Case(caller, target, rule, protocol, *destination)
             for caller, (target, rule), protocol in itertools.product(site.callers.values(), targets, PROTOCOLS)
             for destination in ((target.address, PORT), (target.address6, PORT), (target.vip(protocol), 80), (target.node.address, target.host_port))]
    return sorted((case for case in found if case.has_path()), key=str)


def assert_model_predicts(site, cases, size, observe):
    chosen = cases if site.is_whole else random.Random(SEED).sample(cases, size)
    mismatches = ((case, seen) for case in chosen if (seen := observe(case)) != case.expected())
    report = "\n".join(f"{case}: {seen}" for case, seen in itertools.islice(mismatches, 10))
    assert not report, f"MUSTER_SEED={SEED}\n{report}"


def test_packets_agree_with_the_model(site, cases):
    assert_model_predicts(site, cases, PACKET_SAMPLE, Case.send)


def test_trace_agrees_with_the_model(site, cases):
    assert_model_predicts(site, [case for case in cases if case.caller.node], TRACE_SAMPLE, Case.trace)


def test_saved_ruleset_loads(site):
    node = site.overlay.nodes[0]
    node.run("unshare", "--net", "nft", "-f", "-", input=node.sh("nft list table ip muster_policy; nft list table ip6 muster_policy"), check=True)


def problems(node):
    return "\n".join(node.get("/v1/policy")["problems"])


def test_container_keeps_its_rules_until_it_exits_or_another_task_has_its_address(site):
    node, callers = site.overlay.nodes[1], ("docker-web1", "docker-other1", "docker-other2")
    with site.app(2, "db") as db:
        for state in ("TASK_UNREACHABLE", "TASK_FAILED"):
            db.report("db", "web", ipv6=False)
            site.settle()
            db.end_task(state)
            site.settle()
            for address in (db.address, db.address6):
                assert site.verdicts(callers, address) == [ALLOWED, REFUSED, REFUSED], state
    wait_until(lambda: f"{db.address} :" not in node.ruleset(), "the rules end with the container")
    with site.app(2, "old") as old:
        old.report("db", "web")
        site.settle()
        old.exit()
        with site.app(2, "new") as new:
            assert new.address == old.address
            wait_until(lambda: site.verdicts(callers, new.address) == [REFUSED] * 3, "the old task's labels no longer apply")
            new.report("db", "other")
            site.settle()
            assert site.verdicts(callers, new.address) == [REFUSED] * 3
            wait_until(lambda: mentions(problems(node), "/new", new.address), "the conflict is reported", interval=0.25)
            old.end_task()
            wait_until(lambda: site.verdicts(callers, new.address) == [REFUSED, ALLOWED, ALLOWED], "the new task's labels apply")


def test_long_task_that_is_stuck_in_killing_does_not_close_its_successors(site):
    callers = ("docker-web1", "docker-other1", "docker-other2", "process1")
    with site.app(2, "stuck") as stuck:
        stuck.report("stuck", "web")
        site.overlay.master.start_killing("stuck.1")
        site.settle()
        assert site.verdicts(callers, stuck.address) == [ALLOWED, REFUSED, REFUSED, REFUSED]
        stuck.exit()
        for name, own_labels, expected in (("plain", (), [ALLOWED] * 4), ("tail", ("web", "@nodes"), [ALLOWED, REFUSED, REFUSED, ALLOWED])):
            with site.app(2, name) as successor:
                assert successor.address == stuck.address
                successor.report(*own_labels)
                site.settle()
                for address in (successor.address, successor.address6):
                    assert site.verdicts(callers, address) == expected, name
                if own_labels:
                    remote = site.callers["mesos-web1"].host
                    assert connect_tcp(successor.host, remote.address, 80) == ALLOWED


def test_first_connection_of_a_replacement_waits_for_its_report(site):
    server = site.callers["mesos-web2"].host
    with site.app(2, "failed") as failed:
        failed.report("web")
        site.settle()
        failed.exit()
        wait_until(lambda: failed.address not in failed.node.sh("nft list set ip muster_policy group_web"), "the address has left its group")
        with site.app(2, "replacement") as replacement, concurrent.futures.ThreadPoolExecutor() as pool:
            assert replacement.address == failed.address
            connecting = pool.submit(connect_tcp, replacement.host, server.address, 80, timeout=40)
            assert not concurrent.futures.wait([connecting], 0.5).done, connecting.result()
            failed.end_task("TASK_FAILED")
            replacement.report("web")
            assert connecting.result() == ALLOWED


def test_long_closed_container_is_reported_until_its_task_ends(site):
    engine, node, other = site.engines[1], site.overlay.nodes[1], site.overlay.nodes[0]
    with site.app(2, "reconnected") as app, site.app(2, "misspelled") as misspelled:
        app.report("db", "web")
        misspelled.report("db", "web:http")
        site.settle()
        for command in ("disconnect", "connect"):
            engine.docker("network", command, "dcos", app.name)
        for closed, cause in ((app, "interface"), (misspelled, "MUSTER_ALLOW")):
            wait_until(lambda: mentions(node.api.problems().get("policy", ""), f"/{closed.name} is closed", cause), "the status has the cause",
                       detail=node.api.problems, interval=0.5)
            assert site.verdicts(["docker-web1"], closed.address) == [REFUSED]
            assert mentions(other.run(MUSTER, "trace", "--from", "docker-web1", f"{closed.address}:{PORT}").stdout, "denied", "closed", cause)
            for viewer in (node, other):
                wait_until(lambda: line_mentions(viewer.muster("apps").stdout, f"/{closed.name}", "failed", "closed"), "the app has failed",
                           detail=lambda: viewer.muster("apps").stdout, interval=1)
                assert mentions(viewer.run(MUSTER, "trace", f"/{closed.name}").stdout, "closed", cause)
    wait_until(lambda: "closed" not in problems(node) + other.muster("apps").stdout, "the problem has ended", interval=0.25)


def test_broadcast_multicast_and_link_local_packets_do_not_reach_a_neighbor(site):
    neighbor = site.callers["docker-other2"].host
    with site.app(2, "cache") as cache:
        cache.report("cache", "web")
        site.settle()
        assert site.verdicts(["docker-web2"], cache.address6) == [ALLOWED]
        own_link_local = json.loads(neighbor.sh("ip -6 -json address show eth0 scope link"))[0]["addr_info"][-1]["local"]
        paths = [("", address) for address in ("9.0.2.255", "255.255.255.255", "224.0.0.1", "ff02::1", cache.link_local)]
        with neighbor.entered():
            scope = (0, socket.if_nametoindex("eth0"))
        for source, address in [*paths, (own_link_local, cache.address6)]:
            suffix = scope if ":" in address else ()
            with neighbor.open_socket(socket.SOCK_DGRAM, address_family(address)) as sender:
                sender.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
                sender.bind((source, 0, *suffix))
                sender.sendto(f"{source} to {address}".encode(), (address, PORT, *suffix))
        received = []
        while select.select([cache.receiver], [], [], 0.5)[0]:
            received.append(cache.receiver.recv(100))
        assert received == []


def test_egress_blocks_cover_the_bridges_but_not_dns_or_the_node_itself(site):
    first, second = site.overlay.nodes
    client = site.callers["docker-other2"].host
    with contextlib.ExitStack() as stack:
        for node in site.overlay.nodes:
            with node.entered():
                stack.enter_context(socket.create_server(("", 9000), family=socket.AF_INET6, dualstack_ipv6=True))
        local = stack.enter_context(site.app(2, "local"))
        stack.enter_context(site.settings(f'egress_deny = ["10.71.0.0/29:9000 except web", "172.16.0.0/12", "9.0.0.0/8:{PORT} except web"]'))
        for node in site.overlay.nodes:
            bridge = json.loads(node.sh("ip -json address show d-dcos scope global"))[0]["addr_info"]
            for address in (one["local"] for one in bridge if one):
                assert site.verdicts(("docker-web2", "docker-other2", "mesos-other2"), address, 9000) == [ALLOWED, REFUSED, REFUSED], address
                assert trace(first, "docker-other2", endpoint(address, 9000)) == REFUSED
        link_local = next(one["local"] for one in json.loads(second.sh("ip -6 -json address show d-dcos scope link"))[0]["addr_info"] if one)
        with client.entered(), pytest.raises(ConnectionRefusedError):
            socket.create_connection((f"{link_local}%eth0", 9000), timeout=10).close()
        assert connect_tcp(second, local.address, PORT) == ALLOWED
        with client.open_socket(socket.SOCK_DGRAM, timeout=10) as resolver:
            resolver.connect((DOCKER_DNS, 53))
            resolver.send(dns_query("leader.mesos"))
            assert resolver.recv(512)
        assert trace(first, "docker-other2", f"{DOCKER_DNS}:53/udp") == ALLOWED


def test_default_deny_closes_the_host_port_of_an_unreported_container(site):
    callers = ("docker-web1", "mesos-web1", "process1", "outside1", "docker-web2")
    with site.app(2, "unreported", 1) as app, site.settings("default_deny = true"):
        assert site.verdicts(callers[:-1], app.node.address, app.host_port) == [REFUSED] * 4
        assert site.verdicts(callers, app.address) == [REFUSED] * 5
        assert site.verdicts(["process2"], app.address) == [ALLOWED]
        for destination in ((app.address, PORT), (app.address6, PORT), (app.node.address, app.host_port)):
            wait_until(lambda: trace(app.node, "docker-web1", endpoint(*destination)) == REFUSED, f"the trace denies {destination}")
        assert trace(app.node, "process2", endpoint(app.address, PORT)) == ALLOWED


def test_default_deny_ends_the_connections_of_an_unreported_container(site):
    with site.app(2, "connected") as app, site.callers["docker-web1"].host.open_socket(timeout=10) as client:
        client.connect((app.address, PORT))

        def is_reset():
            try:
                client.send(b"?")
            except ConnectionError:
                return True
            return False

        with site.settings("default_deny = true"):
            wait_until(is_reset, "the connection is reset", interval=0.25)


def test_audit_sees_a_neighbor_at_a_host_port_and_a_reload_denies_it(site):
    engine = site.engines[0]
    node = engine.node
    try:
        site.overlay.reconfigure(node, site_config(mode="audit"))
        engine.file(SETTINGS).write_text("{}")
        assert engine.muster("docker", "install").returncode == 0
        engine.restart()
        with site.app(1, "audited", 3) as app:
            def call():
                return connect_tcp(site.callers["docker-other1"].host, node.address, app.host_port, timeout=2)

            app.report("audited", "web")
            wait_until(lambda: call() == ALLOWED and re.search(r"MUSTER_ALLOW.*other", node.run(MUSTER, "policy", "suggest", "/audited").stdout),
                       "the audit lists the neighbor", interval=0.5)
            site.overlay.reconfigure(node, site_config())
            wait_until(lambda: call() != ALLOWED, "the neighbor is denied", interval=0.25)  # the reset does not reach a neighbor
            assert site.verdicts(["docker-web1"], node.address, app.host_port) == [ALLOWED]
    finally:
        site.overlay.reconfigure(node, site_config())


def test_userland_proxy_is_reported_and_traced(site):
    engine = site.engines[0]
    node = engine.node
    engine.file(SETTINGS).write_text("{}")
    engine.restart()
    with site.app(1, "exposed", 2) as app:
        app.report("exposed", "web")
        wait_until(lambda: mentions(problems(node), "/exposed", "muster docker install"), "the proxy is reported", interval=0.25)
        assert "exposed" in node.get("/v1/policy")["unprotected"]
        assert re.search(r"/exposed +exposed +partial", node.muster("policy").stdout)
        site.settle()
        for name, expected in (("docker-other1", ALLOWED), ("mesos-other1", REFUSED), ("docker-other2", REFUSED)):
            assert site.verdicts([name], node.address, app.host_port) == [expected], name
            assert trace(node, name, f"{node.address}:{app.host_port}") == expected, name
