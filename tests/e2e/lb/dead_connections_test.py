"""Connections to a task that has ended or was lost are reset if they are dead, and only then. MUSTER_LB_DRIVER selects the driver.

The clients are on node 1, and the servers are containers on node 2. Network policy protects the servers and the overlay's client.
"""

import concurrent.futures
import contextlib
import itertools
import random
import socket
import time

import pytest

from testkit import mesos, require_ipv6, wait_until
from testkit.connections import Connection, close_silently, has_ended
from testkit.drivers import DRIVER, balanced_by_driver, daemon_program
from testkit.policy import ALLOWED, REFUSED, PolicyOverlay, connect_tcp, policy_config

RESETS = 'muster_lb_connection_resets_total{reason="dead"}'
SINGLE = {"labels": {"labels": mesos.labels({"MUSTER_SINGLE": "true"})}}
ROUND_SECONDS = 20


class Service:
    """An app with a VIP in each family, and with idle connections of every kind to its first task."""

    numbers = itertools.count(1)

    def __init__(self, scene, name, clients=("host", "bridge", "overlay"), **fields):
        number = next(self.numbers)
        self.scene, self.name, self.fields, self.vips = scene, name, fields, [f"11.0.0.{number}", f"fd01:c::{number}"]
        self.task = self.launch()
        self.connections = {(client, address): self.connect(client, address) for client in clients for address in self.vips + self.task.addresses()}

    def launch(self):
        task = self.scene.attach(self.scene.nodes[1], self.name, "server", "client, @nodes")
        self.announce(task)
        return task

    def report(self, task):
        port = mesos.port(80, *(f"[{vip}]:80" if ":" in vip else f"{vip}:80" for vip in self.vips))
        self.scene.announce(task, discovery={"visibility": "FRAMEWORK", "name": self.name, "ports": {"ports": [port]}}, **self.fields)

    def announce(self, task):
        self.report(task)
        wait_until(lambda: self.is_listed(task) and self.vips_work(), f"the VIPs of {self.name} work")

    def vips_work(self):
        try:
            return all(connect_tcp(self.scene.node, vip, 80) == ALLOWED for vip in self.vips)
        except ConnectionAbortedError:  # the attempt went to a superseded task before the kernel was updated
            return False

    def is_listed(self, task):
        return any(one["id"] == task.task_id for one in self.scene.node.get("/v1/tasks"))

    def connect(self, client, address, **options):
        connection = Connection.open(self.scene.clients[client], (address, 80), self.task.sockets[0], **options)
        self.scene.stack.callback(connection.close)
        return connection

    def set_firewall(self, rules):
        self.task.sh(f"nft 'flush ruleset; table inet test {{ chain input {{ type filter hook input priority 0; {rules}; }}; }}'")

    def silence(self):
        self.set_firewall("meta l4proto tcp drop")

    def end(self):
        self.scene.master.end_task(self.task.task_id, "TASK_FAILED")
        wait_until(lambda: not self.is_listed(self.task), f"{self.name} leaves the view")

    def hanging(self):
        return [name for name, connection in self.connections.items() if not has_ended(connection.client)]

    def wait_for_resets(self):
        wait_until(lambda: not self.hanging(), f"the connections to {self.name} end", detail=self.hanging)

    def broken(self):
        return [name for name, connection in self.connections.items() if not connection.works()]

    def reports(self):
        return [line for line in self.scene.node.muster("changes").stdout.splitlines() if f"to task {self.task.task_id}:" in line]


def add_bridge_client(overlay, node):
    client = overlay.add_host()
    node.ip("link add br0 up type bridge", f"link add veth0 master br0 up type veth peer name eth0 netns {client.name}",
            "address add 172.17.0.1/24 dev br0", "address add fd17::1/64 dev br0 nodad")
    client.ip("link set eth0 up", "address add 172.17.0.2/24 dev eth0", "address add fd17::2/64 dev eth0 nodad",
              "route add default via 172.17.0.1", "route add ::/0 via fd17::1")
    for family, subnet in (("ip", "172.17.0.0/24"), ("ip6", "fd17::/64")):
        node.sh(f"nft 'table {family} test {{ chain out {{ type nat hook postrouting priority 100; {family} saddr {subnet} oif != br0 masquerade; }}; }}'")
    return client


@pytest.fixture(scope="module")
def scene():
    require_ipv6()
    with PolicyOverlay(2, policy_config()) as scene, contextlib.ExitStack() as scene.stack:
        node = scene.node = scene.nodes[0]
        scene.program, keys = scene.stack.enter_context(daemon_program(scene.directory))
        scene.stack.callback(node.stop)
        scene.lb = f'driver = "{DRIVER}"\n{keys}'
        scene.clients = {"host": node, "bridge": add_bridge_client(scene, node), "overlay": scene.launch(node, "client", "client", "nobody")}
        node.configure(scene.config, scene.lb)
        scene.restart(node, scene.program)
        if DRIVER != "bpf":  # the servers' node also tracks the connections, but has no cgroup
            scene.nodes[1].configure(scene.config, scene.lb)
            scene.restart(scene.nodes[1])
        scene.stack.enter_context(node.listen(80))  # a host process uses the VIPs' port
        scene.stack.enter_context(balanced_by_driver())
        yield scene


class PublishedService(Service):
    """Clients on other nodes reach its tasks through a host port, which needs IPv4 and no policy labels."""

    host_ports = itertools.count(31000)

    def __init__(self, scene, name):
        super().__init__(scene, name, [])
        self.connections = {(client, address): Connection.open(scene.clients[client], address, self.task.sockets[0]) for client in ("host", "bridge")
                            for address in ((self.vips[0], 80), (self.task.node.address, self.task.ports[0][0]))}
        for connection in self.connections.values():
            scene.stack.callback(connection.close)

    def launch(self):
        self.vips = self.vips[:1]
        task = self.scene.attach(self.scene.nodes[1], self.name, ports=[(next(self.host_ports), 80, "tcp")])
        self.announce(task)
        return task


def has_wake_table(scene):
    return "muster_wake" in scene.node.sh("nft list tables")


def wait_for_a_round(scene):
    """Returns once the daemon has checked the tasks that have ended so far. A further task, which is dead, shows that."""
    witness = Service(scene, "witness", ["host"])
    witness.launch()
    witness.silence()
    witness.end()
    witness.wait_for_resets()
    wait_until(lambda: not has_wake_table(scene), "the daemon removes its table")


def test_dead_connections_are_reset_and_reported(scene):
    services = waiting, sending, half_closed = [Service(scene, name) for name in ("waiting", "sending", "half-closed")]
    before = scene.node.api.metric(RESETS)
    for service in services:
        service.launch()
    for connection in half_closed.connections.values():
        connection.client.shutdown(socket.SHUT_WR)
    half_closed.silence()
    sending.silence()
    for connection in sending.connections.values():
        connection.client.send(b"x")
    waiting.task.call("DEL")  # the network is removed before the FIN
    for service in services:
        service.end()
    for service in services:
        service.wait_for_resets()
    for service in services:
        report, = wait_until(service.reports)
        assert f" {len(service.connections)} connections" in report
    assert scene.node.api.metric(RESETS) - before == sum(len(service.connections) for service in services)
    assert scene.node.api.metric("muster_lb_connection_reset_errors_total") == 0
    assert scene.nodes[1].api.metric(RESETS) == 0
    assert "packets 0 " in scene.node.sh("nft list counter ip muster_policy denied")
    if DRIVER == "ipvs":
        wait_until(lambda: "ESTABLISHED" not in scene.node.sh("cat /proc/net/ip_vs_conn"), "IPVS counts no active connection",
                   detail=lambda: scene.node.sh("cat /proc/net/ip_vs_conn"))


def test_clients_of_a_removed_container_are_reset_although_its_host_port_refuses(scene):
    removed, closing = PublishedService(scene, "removed"), PublishedService(scene, "closing")
    for service in (removed, closing):
        service.launch()
    removed.task.call("DEL", removed.task.ports)
    closing.task.sockets[0].close()
    assert connect_tcp(scene.node, removed.task.node.address, removed.task.ports[0][0]) == REFUSED
    closing.end()
    removed.end()
    removed.wait_for_resets()
    assert " 4 connections" in wait_until(removed.reports)[0]
    wait_until(lambda: not has_wake_table(scene), "the daemon removes its table")
    assert (closing.broken(), closing.reports()) == ([], [])


def test_waiting_clients_notice_a_reboot_and_a_successor_keeps_its_connections(scene):
    """Neither app has another task. One endpoint then accepts connections again, and the other refuses them."""
    services = service, refusing = Service(scene, "rebooted"), Service(scene, "refusing")
    refusing.task.sockets[0].close()
    for connection in [*service.connections.values(), *refusing.connections.values()]:
        close_silently(connection.server)
    to_successor = [service.connect(*name) for name in service.connections]
    for one in services:
        one.end()
    for one in services:
        one.wait_for_resets()
    assert all(connection.works() for connection in to_successor)


def test_working_connections_stay(scene):
    """Each kind of client has its own server, because one response spares all connections of a server."""
    firewalls = ["ct state established accept; meta l4proto tcp drop", "tcp flags & syn == syn reject with icmpx host-unreachable"]
    services = []
    for rules, client, index in zip(itertools.cycle(firewalls), [*scene.clients] * 2, (0, 0, 0, 2, 2, 2)):
        service = Service(scene, f"firewalled{len(services)}", [])
        service.set_firewall("ct state invalid drop")  # starts conntrack before the handshakes
        for address in (service.vips + service.task.addresses())[index:index + 2]:
            service.connections[client, address] = service.connect(client, address)
        service.launch()
        service.set_firewall(rules)
        services.append(service)
    closed = Service(scene, "closed")
    closed.launch()
    for connection in closed.connections.values():
        connection.close()
    closed.set_firewall("tcp flags & syn == syn counter")
    for service in (*services, closed):
        service.end()
    wait_for_a_round(scene)
    assert [(service.broken(), service.reports()) for service in services] == [([], [])] * len(services)
    assert "packets 0 " in closed.task.sh("nft list ruleset"), "a task without open connections was probed"


def test_transfers_and_final_responses_arrive_whole(scene):
    """The keepalives must not disturb a stream, and a slow reader must get the response of a task that has exited."""
    busy, exited, data = Service(scene, "busy"), Service(scene, "exited"), random.Random(1).randbytes(1_000_000)
    for service in (busy, exited):
        service.launch()
    busy.set_firewall("tcp flags & syn == syn drop")
    exited.task.sockets[0].close()
    for connection in exited.connections.values():
        connection.server.setsockopt(socket.SOL_SOCKET, 32, 2 * len(data))  # SO_SNDBUFFORCE
        connection.server.sendall(data)
        connection.server.close()
    busy.end()
    exited.end()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(wait_for_a_round, scene)
        while not concurrent.futures.wait([waiting], 0.02).done:
            assert busy.broken() == []
        waiting.result()
    assert [name for name, connection in exited.connections.items() if connection.client.makefile("rb").read() != data] == []


def test_silent_task_keeps_its_connections_unless_it_is_gone_and_has_an_alternative(scene):
    services = alone, late, returned, reused, running = [Service(scene, name) for name in ("alone", "late", "returned", "reused", "running")]
    for service in (returned, reused, running):
        service.launch()
    for service in (returned, reused):
        service.silence()
        service.end()
        service.task.task_id += "b" if service is reused else ""
        service.announce(service.task)
    for service in (alone, late, running):
        service.silence()
    alone.end()
    late.end()
    wait_for_a_round(scene)
    assert late.hanging() == list(late.connections)
    late.launch()
    late.wait_for_resets()
    services.remove(late)
    for service in services:
        service.set_firewall("accept")
        assert service.broken() == [], service.name


def test_waiting_clients_of_a_muster_single_task_are_reset(scene):
    superseded, survivor, exited = (Service(scene, name, **SINGLE) for name in ("superseded", "survivor", "finished"))
    time.sleep(2)  # the daemon refreshes its list of labeled tasks every second
    exited.task.sockets[0].close()
    exited.end()
    survivor.end()
    survivor.wait_for_resets()
    superseded.silence()
    superseded.launch()
    superseded.wait_for_resets()
    assert superseded.reports()
    assert exited.broken() == []


def test_muster_single_task_that_the_master_only_omits_keeps_its_connections(scene):
    """As after a change of the master's permissions. Mesos has not ended the task, and nothing replaces it."""
    omitted, witness = Service(scene, "omitted", **SINGLE), Service(scene, "failed", ["host"], **SINGLE)
    time.sleep(2)  # the daemon refreshes its list of labeled tasks every second
    scene.master.omit_task(omitted.task.task_id)
    wait_until(lambda: not omitted.is_listed(omitted.task), "the task leaves the view")
    witness.end()
    witness.wait_for_resets()
    assert omitted.broken() == []


def is_saved(scene, file_name, service):
    path = scene.node.directory / file_name
    return path.exists() and service.task.task_id.encode() in path.read_bytes()


def test_clients_of_an_unreachable_muster_single_task_are_reset_after_a_crash(scene):
    """The old tasks keep running, as if only their Mesos agent had died."""
    filler = scene.attach(scene.nodes[1], "filler")  # its many backends keep hold-down from delaying the removals
    scene.announce(filler, discovery={"visibility": "FRAMEWORK", "ports": {"ports": [mesos.port(80, *(f"/filler:{port}" for port in range(1, 200)))]}})
    services = later, meanwhile, alone, returned, reused, unnoticed = [
        Service(scene, f"db-{name}", ["host"], **SINGLE) for name in ("later", "meanwhile", "alone", "returned", "reused", "unnoticed")]
    successors = {service: scene.attach(scene.nodes[1], service.name, "server", "client, @nodes") for service in (meanwhile, reused, unnoticed)}
    time.sleep(2)  # the daemon refreshes its list of labeled tasks every second
    for service in services[:-1]:
        scene.master.end_task(service.task.task_id, "TASK_UNREACHABLE")
    wait_until(lambda: not any(service.is_listed(service.task) for service in services[:-1]), "the tasks leave the view")
    wait_until(lambda: all(is_saved(scene, "removed-tasks", service) for service in services[:-1]) and is_saved(scene, "state", unnoticed),
               "the daemon has saved the tasks")
    scene.node.kill()

    scene.master.end_task(unnoticed.task.task_id, "TASK_UNREACHABLE")
    returned.report(returned.task)
    reused.task.task_id = "heir.1"  # another app gets the address and port
    scene.announce(reused.task, "/heir:80")
    for service, successor in successors.items():
        service.report(successor)
    scene.restart(scene.node, scene.program)
    meanwhile.wait_for_resets()
    unnoticed.wait_for_resets()
    assert later.broken() == []
    later.launch()
    later.wait_for_resets()
    assert wait_until(later.reports)
    assert [service.broken() for service in (alone, returned, reused)] == [[], [], []]
    scene.master.end_task(filler.task_id)


def test_client_can_reconnect_from_the_same_port(scene):
    service = Service(scene, "fixed-port", [])
    old = service.connect("overlay", service.vips[0], source_port=900)
    replacement = service.launch()
    service.silence()
    service.end()
    wait_until(lambda: has_ended(old.client), "the connection ends", interval=0.02)
    old.close()
    service.task = replacement
    new = service.connect("overlay", service.vips[0], source_port=900)
    wait_until(lambda: not has_wake_table(scene), "the daemon has repeated its reset")
    assert new.works()


def test_removed_static_backend_is_reset_only_if_it_is_dead(scene):
    dead, live, spare = (Service(scene, f"static{number}", []) for number in range(3))

    def declare(service):
        """Returns the VIP's address once the service is its only backend."""
        backend = f"{service.task.address}:80"
        scene.reconfigure(scene.node, f'{scene.config}[[vip]]\nname = "static:80"\nbackends = ["{backend}"]\n')
        vip, = wait_until(lambda: [vip for vip in scene.node.get("/v1/vips")
                                   if vip["vip"].startswith("static.") and [one["endpoint"] for one in vip["backend"]] == [backend]])
        address = vip["address"].partition(":")[0]
        wait_until(lambda: connect_tcp(scene.node, address, 80) == ALLOWED, "the static VIP works")
        return address

    for service in (live, dead):
        service.end()
        address = declare(service)
        service.connections = {client: service.connect(client, address) for client in scene.clients}
    dead.silence()
    declare(spare)
    dead.wait_for_resets()
    assert live.broken() == []


def test_key_turns_the_resets_off(scene):
    service = Service(scene, "disabled")
    service.launch()
    service.silence()
    service.end()
    scene.node.configure(scene.config, scene.lb + "reset_dead_connections = false")
    scene.node.reload()
    time.sleep(ROUND_SECONDS)
    scene.reconfigure(scene.node, scene.config)
    service.set_firewall("accept")
    assert service.broken() == []


def test_table_of_a_crashed_daemon_can_be_saved_and_is_removed(scene):
    node, service = scene.node, Service(scene, "crash", ["host"])
    service.launch()
    service.silence()
    service.end()
    wait_until(lambda: node.sh("nft list tables").count("muster_wake") == 2, "the daemon installs its tables", interval=0.1)
    node.kill()
    saved = node.sh("nft list table ip muster_wake; nft list table ip6 muster_wake")
    assert "muster_wake" in node.muster("cleanup").stdout and not has_wake_table(scene)
    node.run("nft", "--file", "-", input=saved, check=True)
    scene.restart(node, scene.program)
    wait_until(lambda: not has_wake_table(scene), "the next run removes the tables")
