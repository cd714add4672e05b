"""Every caller has one identity, whatever the target, path, placement, protocol and address family.

A model that knows only the caller and the rule predicts each verdict. The test compares it with real packets and with
`muster trace --from`. POLICY_MATRIX=all runs every case; otherwise MUSTER_SEED selects a sample.
MUSTER_LB_DRIVER selects the driver.
"""

import itertools
import os
import random
import socket
from typing import NamedTuple

import pytest

from testkit import MUSTER, require_ipv6, wait_until
from testkit.mesos import labels, port
from testkit.policy import ALLOWED, REFUSED, DUAL_STACK_NETWORK, PolicyOverlay, Task, connect_tcp, exchange_udp, policy_config, policy_labels, task_document
from testkit.routing import wait_for_direct_paths

SEED = int(os.environ.get("MUSTER_SEED") or random.randrange(1 << 32))
RUNS_ALL = os.environ.get("POLICY_MATRIX") == "all"
DRIVER = os.environ.get("MUSTER_LB_DRIVER", "nft")
PACKET_SAMPLE, TRACE_SAMPLE = 800, 30
OUTSIDE_RANGES = ["10.71.0.200/29", "fd71::200/120"]
PROTOCOLS = ("tcp", "udp")
NODES, EVERYONE = {"node1", "node2", "node3"}, {"node1", "node2", "node3", "web", "other", "target", "no group", "outside"}
# The identities that each MUSTER_ALLOW admits on port 80. None means that the target has no labels.
RULES = {None: EVERYONE, "": set(), "web": {"web"}, "web:81, other:80/udp,tcp": {"other"}, "@nodes": NODES, "10.71.0.2": {"node2"},
         "9.0.3.1": {"node3"}, ", ".join(OUTSIDE_RANGES): {"outside"}, "*": EVERYONE, "audit": EVERYONE}


class Caller(NamedTuple):
    app: str
    identity: str
    host: object
    families: tuple[int, ...] = (4, 6)
    is_task: bool = True


class Target(NamedTuple):
    """A container on node 1."""

    task: Task
    receiver: socket.socket
    rule: str | None
    number: int
    host_port: int

    def vip(self, protocol, family):
        return f"10.9.{PROTOCOLS.index(protocol)}.{self.number}" if family == 4 else f"fd09::{PROTOCOLS.index(protocol) + 1}:{self.number}"

    def endpoints(self, protocol, family):
        yield self.task.addresses()[family == 6], 80
        if family == 4 or not self.host_port:  # the Mesos agents have only IPv4 addresses
            yield self.vip(protocol, family), 80
        if family == 4 and self.host_port:
            yield self.task.node.address, self.host_port


class Case(NamedTuple):
    caller: Caller
    target: Target
    protocol: str
    address: str
    port: int

    def expected(self):
        admitted = RULES[self.target.rule] | {"node1", "target"}  # its own node and group
        return ALLOWED if self.caller.identity in admitted else REFUSED

    def has_path(self):
        """An unprotected target's VIP uses its host port, which outside clients reach through another node only with `lb.outside`."""
        return not (self.caller.app == "outside2" and self.target.rule is None and self.target.host_port and self.address.startswith("10.9."))

    def endpoint(self):
        return f"[{self.address}]:{self.port}" if ":" in self.address else f"{self.address}:{self.port}"

    def __str__(self):
        return f"{self.caller.app} to {self.endpoint()}/{self.protocol}, rule {self.target.rule!r}, host port {self.target.host_port}"


def add_target(overlay, rule, number, has_host_port, uses_task_labels):
    host_port = 31000 + number if has_host_port else 0
    group, allow = ("", "") if rule is None else ("target", rule)
    task = overlay.attach(overlay.nodes[0], f"target{number}", *(() if uses_task_labels else (group, allow)),
                          ports=[(host_port, 80, protocol) for protocol in PROTOCOLS if host_port])
    target = Target(task, task.serve_udp(80), rule, number, host_port)
    ports = [port(80, f"{target.vip(protocol, 4)}:80", *([] if host_port else [f"[{target.vip(protocol, 6)}]:80"]), name=protocol, protocol=protocol)
             for protocol in PROTOCOLS]
    overlay.announce(task, discovery={"visibility": "FRAMEWORK", "ports": {"ports": ports}},
                     labels={"labels": labels(policy_labels(group, allow) if uses_task_labels else {})})
    return target


def add_bridge_container(overlay, node):
    """Returns a container on a bridge with masquerading, as Docker sets it up."""
    host = overlay.add_host()
    node.ip("link add docker0 up type bridge", "address add 172.17.0.1/24 dev docker0", f"link add veth0 up master docker0 type veth peer name eth0 netns {host.name}")
    host.ip("link set eth0 up", "address add 172.17.0.2/24 dev eth0", "route add default via 172.17.0.1")
    node.sh("nft 'add table ip docker; add chain ip docker out { type nat hook postrouting priority 105; };"
            "add rule ip docker out ip saddr 172.17.0.0/24 oifname eth0 masquerade'")
    return host


def add_outside_client(overlay, node):
    """Returns a host whose routes lead through `node`."""
    host, name = overlay.add_host(), f"client{node.number}"
    host.ip(f"link add eth0 up type veth peer name {name} netns {overlay.switch.name}")
    overlay.switch.ip(f"link set {name} master br0 up")
    node.ip(f"address add fd71::{node.number}/64 dev eth0 nodad")
    host.ip(f"address add 10.71.0.20{node.number}/24 dev eth0", f"address add fd71::20{node.number}/64 dev eth0 nodad",
            f"route add default via {node.address}", f"route add default via fd71::{node.number}")
    return host


def add_callers(overlay):
    callers = []
    for node in overlay.nodes:
        app = f"process{node.number}"
        overlay.master.start_task(task_document(f"{app}.0", node.number, [node.address], {}, container={"type": "MESOS"}))
        callers.append(Caller(app, f"node{node.number}", node))
    for node in overlay.nodes[:2]:
        for group in ("web", "other", "target", ""):
            app = f"{group or 'plain'}-{node.number}"
            callers.append(Caller(app, group or "no group", overlay.launch(node, app, group)))
        callers.append(Caller(f"bridged{node.number}", f"node{node.number}", add_bridge_container(overlay, node), (4,), False))
        callers.append(Caller(f"outside{node.number}", "outside", add_outside_client(overlay, node), is_task=False))
    return callers


def is_ready(node, overlay, targets):
    serving = {vip["address"] for vip in node.get("/v1/vips") if vip["backend"]}
    sets = node.sh("nft list table ip muster_policy")
    return (len(serving) == sum(2 if target.host_port else 4 for target in targets) and
            all(f"9.0.{peer.number}.0" in sets.partition("set relays")[2].partition("}")[0] for peer in overlay.nodes))


@pytest.fixture(scope="module", params=["off", "segment"] if RUNS_ALL else [random.Random(SEED).choice(["off", "segment"])], ids="direct={}".format)
def cases(request):
    require_ipv6()
    print(f"MUSTER_SEED={SEED}")
    rng = random.Random(SEED)
    network = f'[network]\ndirect = "{request.param}"\n{DUAL_STACK_NETWORK}allow_from = {OUTSIDE_RANGES}\n'
    with PolicyOverlay(3, policy_config(network=network), lb=f'driver = "{DRIVER}"') as overlay:
        callers = add_callers(overlay)
        kinds = [(rule, has_host_port, uses_task_labels) for rule in RULES for has_host_port in (False, True)
                 for uses_task_labels in ((False, True) if RUNS_ALL else [rng.random() < 0.5])]
        targets = [add_target(overlay, rule, number, *kind) for number, (rule, *kind) in enumerate(kinds, 1)]
        # Nodes apply tasks in order, and node 1 fills the sets of address ranges when it sees this container.
        last = overlay.attach(overlay.nodes[0], "last")
        overlay.announce(last, labels={"labels": labels(policy_labels("last"))})
        overlay.wait_until_known(last)
        wait_until(lambda: f"{last.address} : goto" in overlay.nodes[0].ruleset(), "node 1 has applied all task labels")
        for node in overlay.nodes:
            wait_until(lambda: is_ready(node, overlay, targets), f"node {node.number} has all VIPs and nodes", detail=lambda: node.get("/v1/vips"))
        if request.param != "off":
            wait_for_direct_paths(*overlay.nodes)
        combinations = (Case(caller, target, protocol, *endpoint) for caller, target, protocol in itertools.product(callers, targets, PROTOCOLS)
                        for family in caller.families for endpoint in target.endpoints(protocol, family))
        yield [case for case in combinations if case.has_path()]


def sample(cases, size):
    return cases if RUNS_ALL else random.Random(SEED).sample(cases, size)


def assert_model_predicts(cases, observe):
    mismatches = ((case, seen) for case in cases if (seen := observe(case)) != case.expected())
    report = "\n".join(f"{case}: {seen}" for case, seen in itertools.islice(mismatches, 10))
    assert not report, f"MUSTER_SEED={SEED}\n{report}"


def test_packets_agree_with_the_model(cases):
    def send(case):
        if case.protocol == "tcp":
            return connect_tcp(case.caller.host, case.address, case.port)
        return exchange_udp(case.caller.host, case.target.receiver, case.address, case.port)

    assert_model_predicts(sample(cases, PACKET_SAMPLE), send)


def test_trace_agrees_with_the_model(cases):
    def trace(case):
        is_vip = case.address.startswith(("10.9.", "fd09:"))
        host = case.caller.host
        done = getattr(host, "node", host).run(MUSTER, "trace", "--from", case.caller.app, case.endpoint() + ("" if is_vip else f"/{case.protocol}"))
        return {0: ALLOWED, 3: REFUSED}.get(done.returncode, done.stdout + done.stderr)

    assert_model_predicts(sample([case for case in cases if case.caller.is_task], TRACE_SAMPLE), trace)


def test_saved_ruleset_loads(cases):
    for node in {case.caller.host for case in cases if case.caller.app.startswith("process")}:
        rules = node.sh("nft list table ip muster_policy; nft list table ip6 muster_policy")
        node.run("unshare", "--net", "nft", "-f", "-", input=rules, check=True)
