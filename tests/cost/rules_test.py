"""Counts the nftables rules that a client's packet passes on its own node and on the server's node.

The daemons are stopped, and a counter is inserted before each of their rules. The tunnel's outer packets are not counted.
"""

import contextlib
import dataclasses
import itertools
import json
import os

import pytest

from testkit import wait_until
from testkit.budgets import check_budget
from testkit.cluster import Cluster, app
from testkit.netns import Namespace
from testkit.programs import program

LB_CONFIG = '[lb]\ndriver = "nft"\n'
NETWORK_CONFIG = '[network]\n[policy]\nmode = "enforce"\n'
PACKETS = {"first": "tcp flags & (syn | ack) == syn", "established": "tcp flags & psh == psh"}
CLIENT_PORTS = range(20000, 21000)  # below the ephemeral range and the tasks' ports, so that no other connection uses them
REFERENCE_TABLE = "reference"
client_ports = itertools.cycle(CLIENT_PORTS)


@dataclasses.dataclass
class Path:
    client: Namespace
    destination: tuple[str, int]
    client_node: Namespace
    server_node: Namespace


def overlay_app(name, instances, **labels):
    return {"id": f"/{name}", "cmd": "exec muster-dev serve --http 80", "instances": instances,
            "networks": [{"mode": "container", "name": "dcos", "labels": {"MUSTER_GROUP": name, **labels}}],
            "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": f"/{name}:80"}}]}}


HOST_APPS = [app("/host-client", 2), app("/host-server", 1)]
CONTAINER_APPS = [overlay_app("container-client", 2), overlay_app("container-server", 1, MUSTER_ALLOW="container-client")]


def nft_objects(node, command, kind):
    return [entry[kind] for entry in json.loads(node.sh(f"nft -j {command}"))["nftables"] if kind in entry]


def insert_counters(node):
    """Gives each table one counter per kind of packet. The reference table has one rule, so it counts the packets themselves."""
    node.sh(f"nft 'table ip {REFERENCE_TABLE} {{ chain postrouting {{ type filter hook postrouting priority 0; accept; }}; }}'")
    rules = nft_objects(node, "list ruleset", "rule")
    tables = {f"{rule['family']} {rule['table']}" for rule in rules}
    commands = [f"add counter {table} cost_{packet}" for table in tables for packet in PACKETS]
    commands += [f"insert rule {rule['family']} {rule['table']} {rule['chain']} handle {rule['handle']} "
                 f"tcp sport {CLIENT_PORTS[0]}-{CLIENT_PORTS[-1]} {match} counter name cost_{packet}"
                 for rule in rules for packet, match in PACKETS.items()]
    node.run("nft", "-f", "-", input="\n".join(commands), check=True)


def take_counts(node):
    """Resets the node's counters. Returns the rule evaluations and the packets sent, both by kind of packet."""
    evaluations, sent = dict.fromkeys(PACKETS, 0), dict.fromkeys(PACKETS, 0)
    for counter in nft_objects(node, "reset counters", "counter"):
        if counter["name"].startswith("cost_"):
            (sent if counter["table"] == REFERENCE_TABLE else evaluations)[counter["name"].removeprefix("cost_")] += counter["packets"]
    return evaluations, sent


def request_succeeds(path):
    with path.client.open_socket(timeout=5) as connection, contextlib.suppress(OSError):
        connection.bind(("", next(client_ports)))
        connection.connect(path.destination)
        connection.send(b"GET / HTTP/1.0\r\n\r\n")
        return b"200" in connection.recv(4096)
    return False


def count_rules(path):
    """Returns the rule evaluations of one request by node and packet, or None if it failed or a packet was retransmitted."""
    take_counts(path.client_node)
    take_counts(path.server_node)
    if not request_succeeds(path):
        return None
    (on_client, sent), (on_server, _) = take_counts(path.client_node), take_counts(path.server_node)
    return {"client": on_client, "server": on_server} if set(sent.values()) == {1} else None


def endpoint(text):
    address, _, port = text.rpartition(":")
    return address, int(port)


def find_paths(cluster, kind):
    """Returns the paths from the client of this kind to its server on the other node, directly and through the VIP."""
    def namespaces(app_id):
        return {task["node"]: Namespace(f"/proc/{task['pid']}/ns/net") for task in cluster.tasks(app_id)}

    cluster.wait_for_backends(2 if kind == "container" else 1, f"{kind}-server")  # overlay VIPs have both families
    nodes = namespaces("/host-client")
    server_node, = namespaces(f"/{kind}-server")
    client_node, = nodes.keys() - {server_node}
    vip = next(vip for vip in cluster.get(1, "/v1/vips") if vip["vip"].startswith(f"{kind}-server.") and "[" not in vip["address"])
    return {f"{kind} to {name}": Path(namespaces(f"/{kind}-client")[client_node], endpoint(destination), nodes[client_node], nodes[server_node])
            for name, destination in (("VIP", vip["address"]), ("address", vip["backend"][0]["endpoint"]))}


@contextlib.contextmanager
def counted_paths(apps, config, *kinds):
    with Cluster(apps, nodes=2, config=config) as cluster:
        found = {name: path for kind in kinds for name, path in find_paths(cluster, kind).items()}
        wait_until(lambda: all(map(request_succeeds, found.values())), "every path carries a request")
        with cluster.daemon_killed(1, 2):
            insert_counters(found["host to VIP"].client_node)
            insert_counters(found["host to VIP"].server_node)
            yield found


@pytest.fixture(scope="module")
def paths():
    plugin = program("muster-cni")
    assert os.path.exists(plugin), f"{plugin} is missing, so the containers would get other networks and wrong budgets; build the target muster-cni"
    with counted_paths(HOST_APPS + CONTAINER_APPS, LB_CONFIG + NETWORK_CONFIG, "host", "container") as found:
        yield found


def check_budgets(name, path):
    for side, counts in wait_until(lambda: count_rules(path), "a request succeeds without retransmission").items():
        for packet, count in counts.items():
            check_budget("rules", f"{name}, {packet} packet, {side}'s node", count)


@pytest.mark.parametrize("name", ["host to address", "host to VIP", "container to address", "container to VIP"])
def test_rule_evaluations_match_the_budget(paths, name):
    check_budgets(name, paths[name])


def test_rule_evaluations_without_containers_match_the_budget():
    """These nodes need no masquerading hook."""
    with counted_paths(HOST_APPS, LB_CONFIG, "host") as found:
        for name, path in found.items():
            check_budgets(f"no containers, {name}", path)
