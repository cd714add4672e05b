"""Real traffic through every kernel feature of one two-node cluster. The stage `vm` runs it on each of Debian's kernels.

MUSTER_LB_DRIVER selects the driver; the default is nft.
"""

import contextlib
import os
import socket
import types

import dns.message
import pytest

from testkit import LIMIT, require_ipv6, wait_until
from testkit.cluster import Cluster, app
from testkit.netns import Namespace, address_family
from testkit.policy import ALLOWED, REFUSED, connect_tcp
from testkit.programs import run
from testkit.routing import switch_dropping

DRIVER = os.environ.get("MUSTER_LB_DRIVER", "nft")
CONFIG = f'[lb]\ndriver = "{DRIVER}"\n[network]\ndirect = "segment"\n[policy]\nmode = "enforce"\n'
VIP_DOMAIN = "marathon.l4lb.thisdcos.directory"
PORT = 80
TUNNEL_PACKETS = "udp dport 64000"
DIRECT_PACKETS = "ip saddr 9.0.0.0/8 drop; ip6 saddr fd09::/64"


def overlay_app(name, instances=1, allow=""):
    labels = {"MUSTER_GROUP": name} | ({"MUSTER_ALLOW": allow} if allow else {})
    mappings = [{"containerPort": PORT, "protocol": protocol, "labels": {"VIP_0": f"/{name}:{PORT}"}} for protocol in ("tcp", "udp")]
    return {"id": f"/{name}", "cmd": f"exec muster-dev serve --http {PORT} --udp {PORT}", "instances": instances,
            "networks": [{"mode": "container", "name": "dcos", "labels": labels}], "container": {"type": "MESOS", "portMappings": mappings}}


# Without health checks, which would time out on an emulated machine.
APPS = [overlay_app("server", 2, allow="client, @nodes"), overlay_app("client"), overlay_app("stranger"), app("/host", 1)]


def switch_of(cluster):
    """Returns the namespace with the bridge between the nodes. It belongs to the only child of muster-dev."""
    switch = Namespace(f"/proc/{run('pgrep', '--parent', cluster.process.pid, check=True).stdout.strip()}/ns/net")
    assert "br0" in switch.ip("link show type bridge")
    return switch


@pytest.fixture(scope="module")
def shared():
    require_ipv6()
    with Cluster(APPS, nodes=2, config=CONFIG, start_timeout=4 * LIMIT) as cluster:
        cluster.wait_for_backends(8, "server")  # two instances, two protocols, two families
        assert cluster.get(1, "/v1/status")["lb"]["driver"] == DRIVER
        client, stranger = (cluster.tasks(name)[0] for name in ("/client", "/stranger"))
        servers = cluster.tasks("/server")
        remote, = (task for task in servers if task["node"] != client["node"])
        client_node = int(client["node"].removeprefix("node"))
        yield types.SimpleNamespace(
            cluster=cluster, client_node=client_node, server_ids={task["task"] for task in servers},
            client=Namespace(f"/proc/{client['pid']}/ns/net"), stranger=Namespace(f"/proc/{stranger['pid']}/ns/net"),
            switch=switch_of(cluster),
            remote_addresses=next(task["addresses"] for task in cluster.get(1, "/v1/tasks?app=/server") if task["id"] == remote["task"]))


@pytest.fixture
def scene(shared):
    wait_for_path(shared, "direct")
    return shared


def wait_for_path(scene, path):
    """Waits until both nodes send both families through this path."""
    __tracebackhide__ = True
    interface = "eth0" if path == "direct" else "muster0"

    def routes():
        return [scene.cluster.sh(node, f"ip route get 9.0.{3 - node}.1; ip route get fd09::{3 - node}:0:0:1") for node in scene.cluster.nodes]

    wait_until(lambda: all(text.count(f" dev {interface} ") == 2 for text in routes()), f"the path is {path}", detail=routes, interval=1)


def resolve(scene, name, record_type):
    """Resolves a name as a container does. It repeats the query while its node's daemon is starting."""
    def query():
        with scene.client.open_socket(socket.SOCK_DGRAM, timeout=LIMIT) as client, contextlib.suppress(ConnectionRefusedError):
            client.connect((f"9.0.{scene.client_node}.1", 53))
            client.send(dns.message.make_query(name, record_type).to_wire())
            return dns.message.from_wire(client.recv(4096))

    return [record.address for records in wait_until(query, "the node's DNS server responds", interval=1).answer for record in records]


def vip_addresses(scene):
    return [address for record_type in ("A", "AAAA") for address in resolve(scene, f"server.{VIP_DOMAIN}", record_type)]


def connect(namespace, address, kind=socket.SOCK_STREAM):
    connection = namespace.open_socket(kind, address_family(address), timeout=LIMIT)
    connection.connect((address, PORT))
    return connection


def request(scene, connection):
    """Sends one request, and returns the ID of the server task that responded."""
    connection.send(b"GET / HTTP/1.1\r\nHost: server\r\n\r\n")
    response = ""
    while not (named := [task_id for task_id in scene.server_ids if task_id in response]):
        data = connection.recv(4096)
        assert data, f"the connection was closed after {response!r}"
        response += data.decode()
    return named[0]


def assert_reaches_both_servers(scene, address, kind):
    responders = set()
    with contextlib.ExitStack() as stack:  # connections stay open, because IPVS selects the server that has the fewest
        for _ in range(40):  # random selection misses a server once in 10^12 runs
            responders.add(request(scene, stack.enter_context(connect(scene.client, address, kind))))
            if responders == scene.server_ids:
                return
    pytest.fail(f"only {responders} responded at {address}")


def assert_traffic_and_policy(scene):
    """Checks TCP and UDP VIPs, container addresses and policy, all in both families."""
    vips = vip_addresses(scene)
    assert len(vips) == len(scene.remote_addresses) == 2
    for address in vips:
        assert_reaches_both_servers(scene, address, socket.SOCK_STREAM)
        assert_reaches_both_servers(scene, address, socket.SOCK_DGRAM)
    for address in vips + scene.remote_addresses:
        assert connect_tcp(scene.client, address, PORT, LIMIT) == ALLOWED, address
        assert connect_tcp(scene.stranger, address, PORT, LIMIT) == REFUSED, address


def assert_healthy(scene):
    for node in scene.cluster.nodes:
        wait_until(lambda: scene.cluster.muster(node, "status").returncode == 0, f"node {node} has no problem",
                   detail=lambda: scene.cluster.problems(node), interval=1)


def test_host_processes_resolve_names_and_reach_vips(scene):
    for node in scene.cluster.nodes:
        assert "task host." in scene.cluster.output(node, "curl", "-s", f"http://host.{VIP_DOMAIN}/")
        for family in ("-4", "-6"):
            assert "task server." in scene.cluster.output(node, "curl", "-s", family, f"http://server.{VIP_DOMAIN}/"), family


def test_edited_rules_are_repaired_in_place(scene):
    node = Namespace(f"/proc/{scene.cluster.tasks('/host')[0]['pid']}/ns/net")
    tables = [name for name in node.sh("nft list tables").replace("table ", "").splitlines() if name.startswith("ip ") and "dns" not in name]
    first_chains = [next(line.split()[1] for line in node.sh(f"nft --terse list table {name}").splitlines() if "\tchain " in line) for name in tables]

    def state():
        """A table that was replaced would have another handle."""
        listings = node.sh("; ".join(f"nft --terse --stateless --handle list table {name}" for name in tables))
        return [line if line.startswith("table") else line.partition(" # handle")[0] for line in listings.splitlines()]

    before = state()
    node.run("nft", "-f", "-", check=True, input="".join(f"insert rule {name} {chain} drop\n" for name, chain in zip(tables, first_chains)))
    wait_until(lambda: state() == before, "all tables are as before", interval=1)
    assert_traffic_and_policy(scene)


def test_self_test_passes(scene):
    def results():
        return {entry["path"]: entry["result"] for entry in scene.cluster.get(scene.client_node, "/v1/status")["self_test"]}

    wait_until(lambda: results() == dict.fromkeys(("host_vip", "container_vip", "backends", "dns"), "passed"), detail=results, interval=1)


def test_direct_routes_carry_all_traffic(scene):
    with switch_dropping(scene, TUNNEL_PACKETS):
        assert_traffic_and_policy(scene)
    assert_healthy(scene)


def test_connections_survive_a_daemon_restart(scene):
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(scene.client, address)) for address in vip_addresses(scene) + scene.remote_addresses]
        servers = [request(scene, connection) for connection in connections]
        vips = vip_addresses(scene)
        with scene.cluster.daemon_killed(*scene.cluster.nodes):
            for address in vips:
                assert_reaches_both_servers(scene, address, socket.SOCK_STREAM)
                assert connect_tcp(scene.stranger, address, PORT, LIMIT) == REFUSED, address
        scene.cluster.start_daemons(*scene.cluster.nodes)
        assert_healthy(scene)
        assert [request(scene, connection) for connection in connections] == servers
    assert_traffic_and_policy(scene)


def test_connections_fall_back_to_the_tunnel(scene):
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(scene.client, address)) for address in scene.remote_addresses]
        servers = [request(scene, connection) for connection in connections]
        with switch_dropping(scene, DIRECT_PACKETS):
            wait_for_path(scene, "tunnel")
            assert [request(scene, connection) for connection in connections] == servers
            assert_traffic_and_policy(scene)
