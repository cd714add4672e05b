"""Network policy follows changes of the nodes without reading the sets of containers."""

import shutil
import time

import pytest

from testkit import require_ipv6, wait_until
from testkit.policy import ALLOWED, DUAL_STACK_NETWORK, REFUSED, PolicyOverlay, connect_tcp, policy_config, policy_labels, task_document
from testkit.threads import thread_cpu_seconds

CONFIG = policy_config(network=f'{DUAL_STACK_NETWORK}allow_from = ["10.71.0.0/24"]\n')
WITHOUT_NETWORK = policy_config("", network="")
CONTAINERS = 4000
STARTUP_SECONDS = 12  # a new daemon checks all open connections after 10 s
REMOTE_AGENT = "10.72.0.1"


@pytest.fixture
def overlay():
    require_ipv6()
    with PolicyOverlay(1, CONFIG) as overlay:
        yield overlay


def elements(node, name, kind="set"):
    return node.run("nft", "list", kind, "ip", "muster_policy", name).stdout.replace(",", " ").split()


def wait_for_reset(client):
    with pytest.raises(ConnectionError):
        wait_until(lambda: not client.send(b"x"), "the open connection is reset")


def policy_thread_seconds(node):
    """Returns the CPU time of the thread, once it has been almost idle for longer than its tick."""
    def seconds():
        return thread_cpu_seconds(node.process.pid, "policy")

    def is_idle():
        before = seconds()
        time.sleep(1.1)
        return seconds() - before < 0.01

    wait_until(is_idle, "the policy thread is idle")
    return seconds()


def test_nodes_and_edges_are_admitted_until_they_lose_that_role(overlay):
    first, = overlay.nodes
    servers = [overlay.launch(first, f"app{number}", f"app{number}", allow) for number, allow in enumerate(("@nodes", "@edge"))]
    new = overlay.add_node(WITHOUT_NETWORK + f'[edge]\ngroups = ["external"]\ndirectory = "{overlay.directory}"\nsockets = "{overlay.directory}"\n', start=False)
    new.ip(f"route add 9.0.1.0/24 via {first.address} src {new.address}", "address add 10.71.0.102/24 dev eth0")

    def verdicts():
        return [connect_tcp(new, server.address, 80) for server in servers]

    assert verdicts() == [REFUSED, REFUSED]
    new.start()
    wait_until(lambda: verdicts() == [ALLOWED, ALLOWED], "the new edge node is admitted")
    with new.open_socket(timeout=30) as client:
        client.connect((servers[1].address, 80))
        time.sleep(STARTUP_SECONDS)
        assert client.send(b"x")
        new.restart(WITHOUT_NETWORK)
        wait_for_reset(client)
    assert verdicts() == [ALLOWED, REFUSED]
    new.address = "10.71.0.102"  # its connections keep the old address
    new.restart(WITHOUT_NETWORK)
    wait_until(lambda: verdicts() == [REFUSED, REFUSED], "the old address belongs to no node")
    assert new.address in elements(first, "nodes")


def test_ranges_and_host_ports_cover_the_gateway_of_a_node_while_it_has_one(overlay):
    first, = overlay.nodes
    server = overlay.launch(first, "db", "db", "10.71.0.2/32")
    overlay.master.add_agents(["10.71.0.2"], [task_document("web.0", 2, ["9.0.2.9"], policy_labels("web"), [(31000, 80, "tcp")])])
    wait_until(lambda: "10.71.0.2" in elements(first, "remote_tcp_ports", "map"), "the host port is known")
    docker_gateway = "9.0.2.129"

    def has_docker_gateway():
        range_set, = {word for word in first.ruleset().split() if word.startswith("nodes_in_")}
        return [docker_gateway in found for found in (elements(first, range_set), elements(first, "remote_tcp_ports", "map"))]

    new = overlay.add_node(policy_config(network=f"{DUAL_STACK_NETWORK}docker = true\n"))
    overlay.wait_for_convergence()
    wait_until(lambda: has_docker_gateway() == [True, True], "the rules have the node's gateways")
    assert connect_tcp(new, server.address, 80) == ALLOWED  # from 9.0.2.1
    new.restart(CONFIG)
    wait_until(lambda: has_docker_gateway() == [False, False], "the address may belong to a container again")
    assert {"10.71.0.2", "9.0.2.1"} <= set(elements(first, "remote_tcp_ports", "map"))


def test_egress_block_ends_a_connection_to_a_host_that_becomes_a_node():
    require_ipv6()
    with PolicyOverlay(1, policy_config(extra='egress_deny = ["@nodes:8000"]')) as overlay:
        web = overlay.launch(overlay.nodes[0], "web", "web")
        new = overlay.add_node(WITHOUT_NETWORK, start=False)
        wait_until(lambda: web.reaches(new.address), "the node's earlier ARP requests for its seed have expired")
        with new.open_socket() as server, web.open_socket(timeout=30) as client:
            server.bind(("", 8000))
            server.listen()
            client.connect((new.address, 8000))
            time.sleep(STARTUP_SECONDS)
            assert client.send(b"x")
            new.start()
            wait_for_reset(client)


def test_failed_update_of_the_nodes_is_repaired(overlay):
    first, = overlay.nodes
    # The daemon ignores the changes of a process with the plugin's name.
    faulty_plugin = overlay.directory / "muster-cni"
    faulty_plugin.symlink_to(shutil.which("nft"))
    first.sh(f"{faulty_plugin} delete set ip muster_policy edges")
    new = overlay.add_node(WITHOUT_NETWORK)
    wait_until(lambda: new.address in elements(first, "nodes"), "the node is admitted")
    assert elements(first, "edges")


def test_join_costs_less_than_a_comparison_of_all_containers(overlay):
    first, = overlay.nodes
    addresses = [f"9.1.{number // 250}.{number % 250 + 2}" for number in range(CONTAINERS)]
    overlay.master.add_agents([REMOTE_AGENT], [task_document(f"app.{address}", 2, [address], policy_labels(f"g{number % 100}"))
                                               for number, address in enumerate(addresses)])
    wait_until(lambda: addresses[-1] in elements(first, "known"), "the containers are known")

    def cost(change):
        before = policy_thread_seconds(first)
        change()
        return policy_thread_seconds(first) - before

    def join():
        new = overlay.add_node()
        wait_until(lambda: f"9.0.{new.number}.1" in elements(first, "nodes"), "the node is admitted")

    def repair():
        first.sh(f"nft delete element ip muster_policy known {{ {addresses[0]} }}")
        wait_until(lambda: addresses[0] in elements(first, "known"), "the element is restored")

    limit = cost(repair) / 2
    assert any(cost(join) < limit for _ in range(3))  # a periodic check can coincide with a join
