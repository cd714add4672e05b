"""Network policy on three nodes: launches, failures and reports. policy_model_test.py covers the meaning of the labels."""

import contextlib
import json
import select
import socket
import time

import pytest

from testkit import MUSTER, check_duration, mentions, metric_value, require_ipv6, require_programs, wait_until
from testkit.daemon import API
from testkit.netns import address_family
from testkit.policy import ALLOWED, DROPPED, REFUSED, PolicyOverlay, connect_tcp, policy_config, policy_labels
from testkit.skips import require_release
from testkit.web import fetch

NFT_DRIVER = 'driver = "nft"'


@pytest.fixture(scope="module")
def shared_overlay():
    require_ipv6()
    with PolicyOverlay(3, lb=NFT_DRIVER) as overlay:
        yield overlay


@pytest.fixture
def overlay(shared_overlay):
    with shared_overlay.temporary_tasks():
        yield shared_overlay


@pytest.fixture
def tenants(overlay):
    """A database on node 1, and its web app and another tenant's on node 2."""
    first, second, _ = overlay.nodes
    tasks = (overlay.launch(first, "db", "db", "web:80"), overlay.launch(second, "web", "web"), overlay.launch(second, "other", "other"))
    overlay.wait_until_known(*tasks)
    return tasks


@contextlib.contextmanager
def mode_of(overlay, node, mode):
    def apply(wanted):
        overlay.reconfigure(node, policy_config(wanted))
        wait_until(lambda: json.loads(node.node_file_path.read_text()).get("policy_mode", "off") == wanted, "node.json has the mode")
        wait_until(lambda: f", {wanted}, " in node.ruleset() if wanted != "off" else "muster_policy" not in node.ruleset(), "the kernel has the mode")

    apply(mode)
    try:
        yield
    finally:
        apply("enforce")


@contextlib.contextmanager
def daemon_killed(overlay, node):
    node.kill()
    try:
        yield
    finally:
        overlay.restart(node)


@contextlib.contextmanager
def connection(client, server, address, port=8000):
    """Yields the client's and the server's socket. `address` and `port` must lead to port 8000 of the server."""
    family = address_family(address)
    with server.listen(8000, family) as listener, client.open_socket(family=family, timeout=30) as caller:
        caller.connect((address, port))
        with listener.accept()[0] as accepted:
            listener.close()
            accepted.settimeout(30)
            yield caller, accepted


def delivers(sender, receiver):
    sender.send(b"x")
    return receiver.recv(1) == b"x"


def is_tracked(node, client):
    require_programs("conntrack")
    family = "ipv6" if client.family == socket.AF_INET6 else "ipv4"
    return bool(node.sh(f"conntrack -L -f {family} -p tcp --sport {client.getsockname()[1]}"))


def metric(node, series):
    with node.entered():
        return metric_value(fetch(API + "/metrics"), series) or 0


def wait_for_problem(node, *identifiers):
    return wait_until(lambda: [text for text in node.get("/v1/policy").get("problems", []) if mentions(text, *identifiers)],
                      f"a problem mentions {identifiers}", detail=lambda: node.get("/v1/policy"), interval=0.25)


def denials(node, **fields):
    return [row for row in node.get("/v1/policy").get("denied", []) if fields.items() <= row.items()]


@pytest.mark.parametrize("labels, identifiers", [
    (policy_labels("Shop"), ["MUSTER_GROUP", "Shop"]),
    (policy_labels("shop", "web:0"), ["MUSTER_ALLOW", "web:0"]),
    (policy_labels("shop", "10.1.2.3/16"), ["MUSTER_ALLOW", "10.1.2.3/16"]),
    (policy_labels("shop", ", ".join(f"g{number}" for number in range(1000))), ["MUSTER_ALLOW", 1000, 128]),
    (policy_labels(allow="web"), ["MUSTER_ALLOW", "MUSTER_GROUP"]),
    ({"MUSTER_GROUPS": "shop"}, ["MUSTER_GROUPS"]),
    ({"MUSTER-GROUP": "shop"}, ["MUSTER-GROUP"])], ids=["group", "port", "host_bits", "1000_entries", "no_group", "misspelled", "hyphen"])
def test_invalid_label_fails_the_launch_with_the_cause(overlay, labels, identifiers):
    task = overlay.prepare(overlay.nodes[0], "invalid", labels)
    output = task.call("ADD")
    assert output["code"] == 7
    assert all(str(identifier) in output["msg"] for identifier in identifiers), output
    assert "eth0" not in task.ip("link")


def test_container_is_closed_from_its_first_packet_without_a_daemon_or_table(overlay, tenants):
    _, web, other = tenants
    node = overlay.nodes[0]
    neighbor = overlay.launch(node, "neighbor", "other")
    with daemon_killed(overlay, node):
        server = overlay.attach(node, "late", "late", "web")
        assert [connect_tcp(caller, server.address, 80) for caller in (web, other, neighbor, node)] == [ALLOWED, REFUSED, REFUSED, ALLOWED]
        node.sh("nft delete table ip muster_policy; nft delete table ip6 muster_policy")
        server = overlay.prepare(node, "first", policy_labels("late", "web"))
        server.serve(80)
        last = int(overlay.attach(node, "marker").address.rpartition(".")[2])
        node.sh("nft delete table ip muster_policy")
        # These datagrams are under way during the whole launch.
        with server.open_socket(socket.SOCK_DGRAM, timeout=0.2) as receiver, neighbor.background(
                "/usr/bin/python3", "-c", "import socket, time\ns = socket.socket(type=socket.SOCK_DGRAM)\nprint(flush=True)\n"
                f"while True:\n    s.sendto(b'x', ('9.0.1.{last + 1}', 53))\n    time.sleep(0.0002)", stdout=-1) as sender:
            receiver.bind(("", 53))
            sender.stdout.readline()
            server.call("ADD")
            assert server.address == f"9.0.1.{last + 1}"
            wait_until(lambda: f"{neighbor.address} . {server.address}" in node.sh("nft list set ip muster_policy denials"), "a datagram is denied")
            with pytest.raises(TimeoutError):
                receiver.recv(1)
        assert connect_tcp(neighbor, tenants[0].address, 80) == REFUSED, "the plugin restores the rules of running containers"
        assert connect_tcp(web, server.address, 80, timeout=0.5) == DROPPED
    wait_until(lambda: connect_tcp(web, server.address, 80) == ALLOWED, "the daemon adds the remote callers")
    server.call("DEL")


def test_new_caller_is_dropped_until_its_group_is_known(overlay, tenants):
    db = tenants[0]
    caller = overlay.attach(overlay.nodes[2], "web", "web")
    with caller.open_socket(timeout=0) as client:
        client.connect_ex((db.address, 80))
        assert connect_tcp(caller, db.address, 80, timeout=0.3) == DROPPED
        overlay.announce(caller)
        wait_until(lambda: client.connect_ex((db.address, 80)) == 0, "the retransmitted SYN passes")


def test_ended_task_loses_its_connections_and_its_address_is_not_reused(overlay, tenants):
    db, web, _ = tenants
    with web.open_socket(timeout=30) as client:
        client.connect((db.address, 80))
        overlay.master.end_task(web.task_id)
        wait_until(lambda: web.address not in db.node.sh("nft list set ip muster_policy known").replace(",", " ").split(), "the member is removed")
        with db.sockets[0].accept()[0] as accepted:
            accepted.settimeout(0.3)

            def is_cut():
                client.send(b"x")
                with contextlib.suppress(TimeoutError):
                    return not accepted.recv(100)
                return True

            wait_until(is_cut, "data no longer arrives")
    overlay.end(web)
    (web.node.node_file_path.parent / "last-dcos").unlink()  # the search for an address starts over
    assert web.address not in {overlay.attach(web.node, "next").address for _ in range(3)}


@pytest.mark.parametrize("family", [0, 1], ids=["ipv4", "ipv6"])
def test_revoked_connection_is_reset_if_the_server_sends_first(overlay, tenants, family):
    db, web = overlay.launch(overlay.nodes[0], "feed", "feed", "web"), tenants[1]
    with connection(web, db, db.addresses()[family]) as (client, server):
        overlay.master.end_task(web.task_id)
        wait_until(lambda: not is_tracked(db.node, client), "the connection is revoked")
        with pytest.raises(ConnectionResetError):
            wait_until(lambda: not server.send(b"x"), "the server's socket is reset", timeout=10)
        assert not select.select([client], [], [], 0)[0]
        overlay.add_host().run("nft", "-f", "-", input=db.node.sh("nft list table ip muster_policy; nft list table ip6 muster_policy"), check=True)


def test_enforcement_ends_connections_of_outside_hosts_but_not_of_local_callers(overlay):
    node, bridged = overlay.nodes[0], overlay.add_host()
    server = overlay.launch(node, "closed", "closed", ports=[(31000, 8000, "tcp")])
    with contextlib.ExitStack() as stack:
        node.ip("link add docker0 up type bridge", "address add 172.17.0.1/24 dev docker0",
                f"link add veth0 up master docker0 type veth peer name eth0 netns {bridged.name}")
        stack.callback(node.ip, "link del veth0", "link del docker0")
        bridged.ip("link set eth0 up", "address add 172.17.0.2/24 dev eth0", "route add default via 172.17.0.1")
        with mode_of(overlay, node, "audit"):
            outside, *local = (stack.enter_context(connection(caller, server, address, 31000)) for caller, address in
                               [(overlay.switch, node.address), (bridged, node.address), (node, "172.17.0.1"), (node, "127.0.0.1")])
        wait_until(lambda: not is_tracked(node, outside[0]), "the connection is revoked", timeout=30)
        with pytest.raises(ConnectionResetError):
            wait_until(lambda: not outside[0].send(b"x"), "the client's socket is reset")
        assert all(delivers(accepted, client) and delivers(client, accepted) for client, accepted in local)


def test_udp_flow_does_not_outlast_the_container_that_allowed_it(overlay, tenants):
    other, node = tenants[2], overlay.nodes[0]
    previous = overlay.attach(node, "open")
    with other.open_socket(socket.SOCK_DGRAM, timeout=30) as client:
        with previous.open_socket(socket.SOCK_DGRAM, timeout=30) as server:
            server.bind(("", 53))
            client.connect((previous.address, 53))
            client.send(b"?")
            server.sendto(*server.recvfrom(1))
            client.recv(1)
        overlay.end(previous)
        successor = overlay.prepare(node, "closed", policy_labels("closed"))
        successor.plugin = successor.plugin.with_config(runtimeConfig={"ips": [previous.address]})
        wait_until(lambda: "ip4" in successor.call("ADD"), "the address is free")
        with successor.open_socket(socket.SOCK_DGRAM) as server:
            server.bind(("", 53))
            client.send(b"?")
            with pytest.raises(ConnectionRefusedError):
                client.recv(1)
        successor.call("DEL")


def test_host_port_counts_remote_callers_as_their_node(overlay, tenants):
    first, second, _ = overlay.nodes
    closed = overlay.launch(first, "closed", "closed", "web", ports=[(31000, 80, "tcp")])
    overlay.launch(first, "shared", "shared", "@nodes:80", ports=[(31001, 80, "tcp")])
    local_web = overlay.launch(first, "web", "web")
    for caller, expected in [(first, [ALLOWED, ALLOWED]), (second, [REFUSED, ALLOWED]), (tenants[1], [REFUSED, ALLOWED]),
                             (local_web, [ALLOWED, REFUSED]), (overlay.switch, [REFUSED, REFUSED])]:
        assert [connect_tcp(caller, first.address, number) for number in (31000, 31001)] == expected
    assert connect_tcp(closed, first.address, 31000) == ALLOWED


def test_source_port_of_probes_does_not_admit_other_callers(overlay, tenants):
    db, _, other = tenants
    overlay.launch(db.node, "closed", "closed", ports=[(31000, 80, "tcp")])
    assert connect_tcp(other.node, db.address, 80, source_port=520) == REFUSED
    other.sysctl("net.ipv4.ip_default_ttl", 255)
    assert connect_tcp(other, db.address, 80, source_port=520) == REFUSED
    assert connect_tcp(other, db.node.address, 31000, source_port=521) == REFUSED


@pytest.mark.parametrize("damage", ["nft flush ruleset", "nft flush table ip muster_policy", "nft flush map ip muster_policy containers",
                                    "nft insert rule ip muster_policy forward accept"])
def test_damaged_rules_are_restored_and_reported(overlay, tenants, damage):
    db, web, other = tenants
    repairs = metric(db.node, "muster_policy_repairs_total")
    db.node.sh(damage)
    start = time.monotonic()
    wait_until(lambda: connect_tcp(other, db.address, 80) == REFUSED, "the container is closed again", interval=0.01)
    check_duration("the repair", time.monotonic() - start, 0.3)
    assert connect_tcp(web, db.address, 80) == ALLOWED
    wait_until(lambda: metric(db.node, "muster_policy_repairs_total") > repairs, "the repair is counted")
    wait_for_problem(db.node, "muster_policy")


def test_restart_and_turning_policy_off_interrupt_no_allowed_caller(overlay, tenants):
    db, web, other = tenants
    handle = db.node.sh("nft -a list table ip muster_policy").splitlines()[0]

    def is_back():
        assert [connect_tcp(caller, db.address, 80, timeout=0.9) for caller in (web, other)] == [ALLOWED, REFUSED]
        return db.node.get("/v1/policy").get("apps")

    with web.open_socket(timeout=30) as client:
        client.connect((db.address, 80))
        with db.sockets[0].accept()[0] as server:
            db.node.restart()
            wait_until(is_back, "the daemon is back", interval=0.02)
            assert db.node.sh("nft -a list table ip muster_policy").splitlines()[0] == handle
            with mode_of(overlay, db.node, "off"):
                server.send(b"1")
                assert client.recv(1) == b"1"
            server.send(b"2")
            assert client.recv(1) == b"2"


def test_rules_return_after_all_nodes_lose_them(overlay, tenants):
    db, web, other = tenants
    for node in overlay.nodes:
        node.kill()
        node.sh("nft flush ruleset")
    overlay.start()
    wait_until(lambda: [connect_tcp(caller, db.address, 80, timeout=1) for caller in (web, other)] == [ALLOWED, REFUSED], "the rules are back")
    wait_until(lambda: all(node.get("/v1/status").get("ready") for node in overlay.nodes), "all nodes are ready")


def test_outdated_saved_state_removes_no_caller_while_the_master_is_down():
    require_ipv6()
    with PolicyOverlay(3) as overlay:
        db = overlay.launch(overlay.nodes[0], "db", "db", "web")
        saved = {}
        for node in overlay.nodes:
            overlay.restart(node)  # saves the state
            saved[node] = (node.directory / "state").read_bytes()
        callers = [overlay.launch(node, "web", "web") for node in overlay.nodes]
        servers = [db] + [overlay.launch(node, "db", "db", "web") for node in overlay.nodes[1:]]
        overlay.wait_until_known(*callers, *servers)
        overlay.switch.sh("nft 'add table ip outage; add chain ip outage input { type filter hook input priority 0; };"
                          "add rule ip outage input tcp dport 5050 reject with tcp reset'")
        for node in overlay.nodes:
            node.kill()
            (node.directory / "state").write_bytes(saved[node])
        overlay.start()
        deadline = time.monotonic() + 12  # covers the election and the publisher's grace period
        while time.monotonic() < deadline:
            assert {connect_tcp(caller, server.address, 80) for caller in callers for server in servers} == {ALLOWED}
            time.sleep(0.5)
        overlay.end(callers[1])
        overlay.switch.sh("nft delete table ip outage")
        wait_until(lambda: callers[1].address not in db.node.sh("nft list set ip muster_policy known").replace(",", " ").split(),
                   "the state from Mesos replaces the kernel's members")


def test_saved_ruleset_loads(overlay, tenants):
    db, _, other = tenants
    overlay.launch(db.node, "varied", "a.b-c", "@edge:1-9/udp, 10.0.0.0/9:80, [fc00::/7]:80, *:1, 0.0.0.0/0:2, audit")
    assert {connect_tcp(other, address, 80) for address in db.addresses()} == {REFUSED}
    overlay.add_host().run("nft", "-f", "-", input=db.node.sh("nft list table ip muster_policy; nft list table ip6 muster_policy"), check=True)


def test_policy_rules_are_not_reported_as_a_host_firewall(overlay, tenants):
    node = tenants[0].node
    overlay.restart(node)
    node.wait_for_subnet()
    assert [text for text in node.get()["problems"] if "muster_policy" in text] == []
    assert "muster_policy" not in node.muster("check").stdout


def test_fragments_and_path_mtu_errors_pass(overlay, tenants):
    db, web, _ = tenants
    with db.open_socket(socket.SOCK_DGRAM, socket.AF_INET6, timeout=30) as client:
        peer = overlay.launch(db.node, "peer", "peer", "db:53/udp")
        with peer.open_socket(socket.SOCK_DGRAM, socket.AF_INET6, timeout=30) as server:
            server.bind(("", 53))
            for address in (f"::ffff:{peer.address}", peer.address6):
                client.sendto(bytes(5000), (address, 53))
                server.sendto(*server.recvfrom(9000))
                assert len(client.recv(9000)) == 5000
    receiver = overlay.launch(web.node, "open")
    receiver.node.ip(f"link set {receiver.link} mtu 1300")
    with db.open_socket(socket.SOCK_DGRAM) as client:
        client.sendto(bytes(1350), (receiver.address, 53))
        wait_until(lambda: "mtu 1300" in db.ip(f"route get {receiver.address}"), "the protected sender learns the path MTU")


def test_flush_while_the_daemon_is_down_is_reported(overlay, tenants):
    db, _, other = tenants
    with daemon_killed(overlay, db.node):
        db.node.sh("nft flush ruleset")
    wait_until(lambda: metric(db.node, "muster_policy_repairs_total") == 1, "the repair is counted", timeout=30)
    wait_for_problem(db.node, "muster_policy")
    assert connect_tcp(other, db.address, 80) == REFUSED
    overlay.restart(db.node)
    wait_until(lambda: db.node.get("/v1/policy").get("apps"), "the daemon has checked the rules")
    assert metric(db.node, "muster_policy_repairs_total") == 0


def test_container_stays_closed_if_its_file_is_lost(overlay, tenants):
    db, _, other = tenants
    (db.node.node_file_path.parent / "containers" / db.link).unlink()
    wait_until(lambda: f"{db.address} : goto deny" in db.node.ruleset(), "the daemon notices the missing file")
    assert connect_tcp(other, db.address, 80) == REFUSED


def test_audit_counts_and_suggests_without_denying(overlay, tenants):
    _, web, other = tenants
    node = overlay.nodes[0]
    server, ungrouped = overlay.launch(node, "new", "new", "stats:9/udp, audit"), overlay.launch(node, "legacy")
    overlay.wait_until_known(server, ungrouped)
    audited = metric(node, 'muster_policy_packets_total{verdict="audited"}')
    assert {connect_tcp(caller, server.address, 80) for caller in (web, other, ungrouped, overlay.nodes[2])} == {ALLOWED}
    wait_until(lambda: len(denials(web.node, to="new", enforced=False)) == 4, "all callers are listed", detail=lambda: node.get("/v1/policy"))
    assert metric(node, 'muster_policy_packets_total{verdict="audited"}') >= audited + 4
    done = web.node.run(MUSTER, "policy", "suggest", "/new")
    assert json.loads("{" + done.stdout + "}") == {"MUSTER_ALLOW": "@nodes:80, other:80, stats:9/udp, web:80"}
    assert "legacy" in done.stderr
    assert web.node.run(MUSTER, "policy", "suggest", "legacy").returncode == 1


def test_modes_apply_to_running_containers(overlay, tenants):
    db, web, other = tenants
    with mode_of(overlay, db.node, "audit"):
        assert connect_tcp(other, db.address, 80) == ALLOWED
    with mode_of(overlay, db.node, "off"):
        wait_for_problem(web.node, db.node.address, "policy.mode")
        late = overlay.launch(db.node, "late", "late")
        assert "ip4" in overlay.prepare(db.node, "invalid", policy_labels("Invalid")).call("ADD")
        assert "muster_policy" not in db.node.ruleset()
        client = other.open_socket(timeout=30)
        client.connect((late.address, 80))
    with client, pytest.raises(ConnectionError):
        wait_until(lambda: not client.send(b"x"), "the open connection is reset")
    assert [connect_tcp(caller, db.address, 80) for caller in (web, other)] == [ALLOWED, REFUSED]


def test_unknown_group_and_misplaced_label_are_reported(overlay):
    node = overlay.nodes[2]
    overlay.launch(node, "typo", "typo", "wbe")
    overlay.announce(overlay.attach(node, "misplaced"), labels={"labels": [{"key": "MUSTER_GROUP", "value": "shop"}]})
    wait_for_problem(overlay.nodes[0], "typo", "wbe")
    wait_for_problem(overlay.nodes[0], "misplaced")
    assert node.run(MUSTER, "policy").returncode == 3
    wait_until(lambda: "misplaced" in node.muster("status").stdout, "`muster status` reports the open app", interval=1)


def test_backend_is_ejected_only_if_it_really_fails(overlay, tenants):
    _, web, other = tenants
    backends = [overlay.launch(overlay.nodes[number], "api", "api", "web", vip="10.9.9.9:80") for number in (0, 0, 2)]

    def ejected():
        return {backend["ip"]: backend["ejected"] for vip in web.node.get("/v1/vips") if vip["address"] == "10.9.9.9:80" for backend in vip["backend"]}

    wait_until(lambda: len(ejected()) == 3 and connect_tcp(web, "10.9.9.9", 80) == ALLOWED, "the VIP has its backends")
    unknown = overlay.attach(web.node, "unknown")
    with contextlib.ExitStack() as stack:
        for caller in (other, unknown, web.node) * 10:
            stack.enter_context(caller.open_socket(timeout=0)).connect_ex(("10.9.9.9", 80))
        assert connect_tcp(other, "10.9.9.9", 80) == REFUSED
        wait_until(lambda: metric(web.node, "muster_lb_unanswered_connections_total") >= 30, "the load balancer sees the failures")
    assert metric(web.node, "muster_lb_ejections_total") == 0
    backends[0].sockets[0].close()
    wait_until(lambda: connect_tcp(web, "10.9.9.9", 80) and ejected()[backends[0].address], "the closed backend is ejected")
    backends[0].serve(80)
    wait_until(lambda: not any(ejected().values()), "a probe restores the backend")


def test_node_of_an_older_release_is_reported():
    old_muster = require_release("54002c6") / "muster"
    require_ipv6()
    with PolicyOverlay(2) as overlay:
        new, old = overlay.nodes
        new.configure(policy_config().replace("[mesos]\n", '[mesos]\nobserver = "no"\n'))
        overlay.restart(new)
        db, web = overlay.launch(new, "db", "db", "web"), overlay.launch(old, "web", "web")
        old.configure(policy_config(""))
        overlay.restart(old, old_muster)
        wait_for_problem(new, old.address, "publisher")
        wait_for_problem(new, old.address, "open")
        assert {"node": old.address, "mode": "unsupported", "containers": 0} in new.get("/v1/policy")["nodes"]
        wait_until(lambda: connect_tcp(web, db.address, 80) == REFUSED, "a caller without a known group is denied")
