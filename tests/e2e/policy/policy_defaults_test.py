"""Network policy without a [policy] section: the switch to `enforce`, and new containers in a network that has task labels."""

import contextlib
import itertools
import json
import socket

import pytest

from testkit import MUSTER, mentions, require_ipv6, wait_until
from testkit.mesos import labels, port
from testkit.policy import ALLOWED, DUAL_STACK_NETWORK, REFUSED, PolicyOverlay, connect_tcp, policy_config, policy_labels, task_document
from testkit.skips import require_release

NETWORK = DUAL_STACK_NETWORK + "docker = true\n"
CONFIG = policy_config("", network=NETWORK)
DB_LABELS = policy_labels("db", "web")
DOCKER_PREFIX6 = "fd01:b::1:0:900:1"  # the last byte of the IPv4 address completes it
NUMBERS = itertools.count(1)


def node_file(node):
    return json.loads(node.node_file_path.read_text())


def modes(overlay):
    return [row["mode"] for row in sorted(overlay.nodes[0].get("/v1/policy")["nodes"], key=lambda row: row["node"])]


def problems(node):
    return "\n".join(node.get("/v1/policy")["problems"])


def verdicts(caller, server):
    return {connect_tcp(caller, address, 80) for address in server.addresses()}


def wait_for_verdict(caller, server, expected):
    __tracebackhide__ = True
    wait_until(lambda: verdicts(caller, server) == {expected}, f"the connection is {expected}")


@contextlib.contextmanager
def daemon_killed(overlay, node):
    node.kill()
    try:
        yield
    finally:
        overlay.restart(node)


def test_first_label_turns_policy_on_and_the_node_remembers_it():
    require_ipv6()
    with PolicyOverlay(2, CONFIG) as overlay:
        first, second = overlay.nodes
        overlay.master.start_task(task_document("job.1", 1, [], {}, container={"type": "MESOS"}, executor_id={"value": "thermos-1"},
                                                labels={"labels": labels({"MUSTER_ENV": "prod"})}))
        wait_until(lambda: any(task["id"] == "job.1" for task in first.get("/v1/tasks")), "node 1 has a host-network task with an unknown label")
        plain, other = overlay.launch(first, "plain"), overlay.launch(second, "other")
        assert verdicts(other, plain) == {ALLOWED} and modes(overlay) == ["off", "off"]
        assert not [node for node in overlay.nodes if "muster_policy" in node.ruleset()]
        overlay.reconfigure(second, policy_config("off", network=NETWORK))
        wait_until(lambda: "policy_auto" not in node_file(second), "node 2 has reloaded")
        assert problems(second) == "", "it would report a node that advertises policy"
        overlay.reconfigure(second, CONFIG)
        assert overlay.prepare(first, "invalid", {"MUSTER_GRUOP": "db"}).call("ADD")["code"] == 7
        with daemon_killed(overlay, first):
            db = overlay.attach(first, "db", "db", "web")
            assert connect_tcp(other, db.address, 80, timeout=0.5) != ALLOWED, "the plugin does not wait for the switch"
        wait_until(lambda: modes(overlay) == ["enforce", "off"], "a container that Mesos does not report counts on its own node")
        assert problems(first) == "", "the other node has nothing to protect"
        with overlay.temporary_tasks():
            overlay.announce(db)
            web = overlay.launch(second, "web", "web")
            wait_until(lambda: modes(overlay) == ["enforce", "enforce"], "both nodes enforce")
            wait_for_verdict(web, db, ALLOWED)
            wait_for_verdict(other, db, REFUSED)
            assert verdicts(other, plain) == {ALLOWED}
            assert "policy_task_label_networks" not in node_file(first), "network labels hold no container"
        overlay.end(db)
        overlay.restart(second)
        assert modes(overlay) == ["enforce", "enforce"] and node_file(second)["policy_labels_seen"]
        overlay.reconfigure(second, policy_config("off", network=NETWORK))
        wait_until(lambda: "muster_policy" not in second.ruleset() and "policy_labels_seen" not in node_file(second), "`off` ends the switch")
        overlay.reconfigure(second, policy_config("auto", "default_deny = true", network=NETWORK))
        wait_for_verdict(plain, other, REFUSED)


class DockerContainer:
    """A namespace on Docker's bridge of node 1. No plugin attaches it."""

    def __init__(self, overlay, cleanup):
        number = next(NUMBERS)
        self.node, self.host, self.task_id = overlay.nodes[0], overlay.add_host(), f"docker{number}.0"
        self.address, self.address6 = f"9.0.1.{130 + number}", f"{DOCKER_PREFIX6}{130 + number:x}"
        self.node.ip(f"link add veth{number} up master d-dcos type veth peer name eth0 netns {self.host.name}")
        cleanup.callback(self.node.ip, f"link delete veth{number}")
        self.host.ip(f"address add {self.address}/25 dev eth0", f"address add {self.address6}/121 dev eth0 nodad", "link set eth0 up",
                     "route add default via 9.0.1.129", f"route add default via {DOCKER_PREFIX6}81")
        for family in (socket.AF_INET, socket.AF_INET6):
            with self.host.entered():
                cleanup.enter_context(socket.create_server(("", 80), family=family, backlog=4096))

    def addresses(self):
        return [self.address, self.address6]


class Site:
    """Node 1 has the servers, and node 2 the callers `web` and `other`."""

    def __init__(self, overlay, cleanup):
        self.overlay, self.node, self._cleanup = overlay, overlay.nodes[0], cleanup
        self.web, self.other = overlay.callers

    def start_container(self, is_docker):
        return DockerContainer(self.overlay, self._cleanup) if is_docker else self.overlay.attach(self.node, f"mesos{next(NUMBERS)}")

    def document(self, task_id, addresses, is_docker=False, task_labels=(), network_labels=(), node=1, **fields):
        task = task_document(task_id, node, addresses, dict(network_labels), labels={"labels": labels(dict(task_labels))}, **fields)
        if is_docker:
            task["container"] |= {"type": "DOCKER", "docker": {"image": "busybox", "network": "USER"}}
        self._cleanup.callback(self.end, task_id)
        return task

    def stage(self, app, **options):
        """Reports a task without a container, and waits until node 1 has applied it. Returns its ID."""
        task_id = f"{app}.{next(NUMBERS)}"
        self.overlay.master.stage_task(self.document(task_id, [], **options))
        self.settle()
        return task_id

    def report(self, container, task_id=None, **options):
        self.overlay.master.start_task(self.document(task_id or container.task_id, container.addresses(), isinstance(container, DockerContainer), **options))

    def end(self, task_id):
        with contextlib.suppress(KeyError):  # it has already ended
            self.overlay.master.end_task(task_id)

    def settle(self):
        """A node applies tasks in order."""
        number = next(NUMBERS)
        self.overlay.master.start_task(self.document(f"marker{number}.0", [f"9.0.2.{130 + number}"], node=2))
        wait_until(lambda: f"9.0.2.{130 + number}" in self.node.sh("nft list set ip muster_policy known"), "node 1 has the marker")

    def wait_for_task_labels(self, networks):
        wait_until(lambda: node_file(self.node).get("policy_task_label_networks", []) == networks, f"{networks} have task labels")


@pytest.fixture(scope="module")
def shared_overlay():
    require_ipv6()
    with PolicyOverlay(2, CONFIG, lb='driver = "nft"') as overlay:
        # The node solicits neighbors for forwarded packets only from a link-local address. The kernel's own is tentative
        # for up to two seconds after the first container starts, which can outlast all three solicitations.
        overlay.nodes[0].ip("link add d-dcos up address 02:00:00:00:00:01 type bridge", "address add 9.0.1.129/25 dev d-dcos",
                            f"address add {DOCKER_PREFIX6}81/121 dev d-dcos nodad", "address add fe80::1/64 dev d-dcos nodad")
        overlay.callers = [overlay.launch(overlay.nodes[1], group, group) for group in ("web", "other")]
        wait_until(lambda: modes(overlay) == ["enforce", "enforce"], "the labels turn policy on")
        yield overlay


@pytest.fixture
def site(shared_overlay):
    with shared_overlay.temporary_tasks(), contextlib.ExitStack() as cleanup:
        site = Site(shared_overlay, cleanup)
        site.wait_for_task_labels([])
        yield site


@pytest.mark.parametrize("is_docker, place", [(False, "task_labels"), (True, "task_labels"), (True, "network_labels")])
def test_new_container_is_closed_while_a_labeled_task_waits(site, is_docker, place):
    running = site.start_container(is_docker)
    wait_for_verdict(site.other, running, ALLOWED)
    task_id = site.stage("db", is_docker=is_docker, **{place: DB_LABELS})
    site.wait_for_task_labels(["dcos"])
    db, plain, unreported = (site.start_container(is_docker) for _ in range(3))
    assert [verdicts(site.other, server) for server in (db, plain, unreported, running)] == [{REFUSED}] * 3 + [{ALLOWED}]
    assert verdicts(site.node, db) == {ALLOWED}, "the Mesos agent reaches its executor"
    wait_until(lambda: mentions(problems(site.node), unreported.address, "/db") or not verdicts(site.other, unreported), "the denials are reported",
               detail=lambda: problems(site.node), interval=0.25)
    assert site.node.run(MUSTER, "trace", "--from", "other", f"{unreported.address}:80").returncode == 3
    site.report(plain)
    wait_for_verdict(site.other, plain, ALLOWED)
    assert verdicts(site.other, db) == {REFUSED}
    site.report(db, task_id, **{place: DB_LABELS})
    wait_until(lambda: verdicts(site.other, db) == {ALLOWED} or verdicts(site.other, unreported) == {ALLOWED}, "no task is waiting")
    assert [verdicts(caller, db) for caller in (site.web, site.other)] == [{ALLOWED}, {REFUSED}]
    wait_until(lambda: "/db" not in problems(site.node), "the problem ends", interval=0.25)
    site.stage("next", is_docker=is_docker, **{place: DB_LABELS})
    assert [verdicts(site.other, server) for server in (plain, unreported, running)] == [{ALLOWED}] * 3


def test_running_docker_container_keeps_all_of_its_addresses(site):
    running = site.start_container(True)
    addresses = [*running.addresses(), "9.0.1.250", f"{DOCKER_PREFIX6}fa", f"{DOCKER_PREFIX6}fb"]
    running.host.ip(f"address add {addresses[2]}/25 dev eth0", *(f"address add {address}/121 dev eth0 nodad" for address in addresses[3:]))
    site.stage("db", task_labels=DB_LABELS)
    site.wait_for_task_labels(["dcos"])
    assert [connect_tcp(site.other, address, 80) for address in addresses] == [ALLOWED] * 5


def test_other_waiting_tasks_close_nothing(site):
    site.stage("host", task_labels=DB_LABELS, container={"type": "MESOS"})
    site.stage("plugin", network_labels=DB_LABELS)
    assert "admitted" not in site.node.ruleset() and "policy_task_label_networks" not in node_file(site.node)
    site.stage("remote", task_labels=DB_LABELS, node=2)
    site.wait_for_task_labels(["dcos"])
    wait_for_verdict(site.other, site.start_container(True), ALLOWED)  # also shows that Mesos has confirmed the node's state
    assert verdicts(site.other, site.start_container(False)) == {ALLOWED}


def test_container_that_starts_without_the_daemon_is_closed_until_it_returns(site):
    running = [site.start_container(is_docker) for is_docker in (False, True)]
    site.stage("remote", task_labels=DB_LABELS, node=2)
    site.wait_for_task_labels(["dcos"])
    wait_for_verdict(site.other, running[1], ALLOWED)
    with daemon_killed(site.overlay, site.node):
        labeled, plain = ([site.start_container(is_docker) for is_docker in (False, True)] for _ in range(2))
        for container in labeled:
            site.report(container, task_labels=DB_LABELS)
        site.node.sh("nft flush chain ip muster_policy forward")
        site.start_container(False)  # the plugin restores the rules
        assert [verdicts(site.other, server) for server in labeled + plain + running] == [{REFUSED}] * 4 + [{ALLOWED}] * 2

    def has_returned():
        assert [verdicts(site.other, server) for server in labeled + running] == [{REFUSED}] * 2 + [{ALLOWED}] * 2
        return [verdicts(site.other, server) for server in plain] + [verdicts(site.web, server) for server in labeled] == [{ALLOWED}] * 4

    wait_until(has_returned, "the containers have their own rules")


@pytest.mark.parametrize("number, task_labels", [(1, {}), (2, policy_labels("db", "other"))], ids=["alone", "with_task_labels"])
def test_network_labels_protect_a_docker_task(site, number, task_labels):
    db, vip = site.start_container(True), f"10.9.9.{number}"
    site.report(db, task_labels=task_labels, network_labels=DB_LABELS, discovery={"visibility": "FRAMEWORK", "ports": {"ports": [port(80, f"{vip}:80")]}})

    def reaches_vip():
        with contextlib.suppress(OSError):  # the address is unreachable until the node has its rules
            return connect_tcp(site.web, vip, 80, timeout=1) == ALLOWED

    wait_until(reaches_vip, "the allowed group connects")
    wait_for_verdict(site.other, db, REFUSED)
    assert connect_tcp(site.other, vip, 80) == REFUSED and verdicts(site.web, db) == {ALLOWED}


def test_misspelled_task_label_closes_the_container_and_is_reported(site):
    db = site.start_container(False)
    site.report(db, task_labels={"MUSTER_GRP": "db"})
    wait_for_verdict(site.other, db, REFUSED)
    wait_until(lambda: mentions(problems(site.node), "closed", "MUSTER_GRP"), "the label is reported", interval=0.25)


def test_rollback_and_upgrade_take_over_the_files_and_rules():
    release = require_release()
    require_ipv6()
    with PolicyOverlay(1, CONFIG) as overlay:
        node, = overlay.nodes
        overlay.master.stage_task(task_document("db.0", 1, [], {}, labels={"labels": labels(DB_LABELS)}))
        wait_until(lambda: node_file(node).get("policy_task_label_networks") and "admitted" in node.ruleset(), "new containers are held")
        held = overlay.attach(node, "held")
        node.kill()
        client = overlay.prepare(node, "client", {})
        client.plugin.program = str(release / "muster-cni")
        assert "ip4" in client.call("ADD")
        assert verdicts(client, held) == {REFUSED}
        overlay.restart(node, release / "muster")
        wait_for_verdict(client, held, ALLOWED)
        wait_until(lambda: "policy_auto" not in node_file(node) and "muster_policy" not in node.ruleset(), "the former default applies")
        assert node_file(node)["networks"][0]["subnets"] == ["9.0.1.0/24"]
        overlay.restart(node)
        wait_until(lambda: node_file(node).get("policy_mode") == "enforce", "after an upgrade, the labels in the saved state turn policy on")
        client.call("DEL")
