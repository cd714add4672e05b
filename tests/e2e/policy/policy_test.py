"""Network policy on three nodes: launches, failures and reports. policy_model_test.py covers the meaning of the labels."""

import contextlib
import json
import re
import select
import signal
import socket
import time

import pytest

from testkit import MUSTER, check_duration, line_mentions, mentions, require_ipv6, require_programs, wait_until
from testkit.cni import host_link
from testkit.mesos import port
from testkit.netns import address_family
from testkit.policy import ALLOWED, DROPPED, DUAL_STACK_NETWORK, MASTER, REFUSED, PolicyOverlay, connect_tcp, policy_config, policy_labels, task_document
from testkit.routing import vip_address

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
def mode_of(overlay, node, mode, extra=""):
    """Changes the node's [policy] section temporarily. `extra` has further keys."""
    def table_settings():
        return re.findall(r'(comment "muster policy.*")(?s:.*?)counter (mode_\w+)', node.ruleset())

    def apply(wanted, keys=""):
        before = table_settings()
        overlay.reconfigure(node, policy_config(wanted, keys))
        wait_until(lambda: json.loads(node.node_file_path.read_text()).get("policy_mode", "off") == wanted, "node.json has the mode")
        wait_until(lambda: len(now := table_settings()) == (0 if wanted == "off" else 2) and not set(now) & set(before), "the kernel has the settings")

    apply(mode, extra)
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
def notifications_lost(node):
    """Freezes the daemon and overflows its sockets, so that it receives no notification of the block's changes."""
    node.process.send_signal(signal.SIGSTOP)
    try:
        node.sh("""for round in $(seq 8); do
                     nft "table ip noise { set s { type mark; elements = { $(seq -s, 4000) }; }; }" && nft flush set ip noise s
                   done; nft delete table ip noise""")
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def connection(client, server, address, number=8000):
    """Yields the client's and the server's socket. `address` and `number` must lead to port 8000 of the server."""
    family = address_family(address)
    with server.listen(8000, family) as listener, client.open_socket(family=family, timeout=30) as caller:
        caller.connect((address, number))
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
    return node.api.metric(series) or 0


def wait_for_problem(node, *identifiers):
    return wait_until(lambda: [text for text in node.get("/v1/policy").get("problems", []) if mentions(text, *identifiers)],
                      f"a problem mentions {identifiers}", detail=lambda: node.get("/v1/policy"), interval=0.25)


def wait_for_vip(caller, address):
    """Until the node has the rules of a VIP, its address may be unreachable."""
    def connects():
        with contextlib.suppress(OSError):
            return connect_tcp(caller, address, 80, timeout=1) == ALLOWED

    wait_until(connects, f"the VIP {address} works")


def static_vip(name, *backends):
    return f'[[vip]]\nname = "{name}:80"\nbackends = {json.dumps(backends)}\n'


def trace_verdict(node, app, address, number):
    done = node.run(MUSTER, "trace", "--from", app, f"{address}:{number}")
    return {0: ALLOWED, 3: REFUSED}.get(done.returncode, done.stdout + done.stderr)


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


def test_released_address_receives_no_udp_flow_of_its_previous_container(overlay):
    node = overlay.nodes[0]
    previous = overlay.attach(node, "previous")
    with overlay.switch.open_socket(socket.SOCK_DGRAM, timeout=30) as server:
        server.bind((MASTER, 0))
        previous.serve_udp(5006).sendto(b"?", (f"::ffff:{MASTER}", server.getsockname()[1]))
        masqueraded = server.recvfrom(1)[1]
        overlay.end(previous)
        wait_until(lambda: host_link(previous.address) not in node.ip("link show"), "the address is released")
        server.connect(masqueraded)
        server.send(b"x")
        with pytest.raises(ConnectionRefusedError):  # by the node itself
            server.recv(1)


def test_container_never_passes_as_its_node(overlay, tenants):
    """Until Mesos reports the target, the caller's node does not know the host port, and masquerades."""
    first, second, _ = overlay.nodes
    web = tenants[1]
    server = overlay.attach(first, "shared", "shared", f"@nodes:80, {second.address}, web", ports=[(31000, 80, "tcp")])
    overlay.attach(first, "public", "public", "*", ports=[(31001, 80, "tcp")])
    assert [connect_tcp(caller, first.address, number) for caller in (second, web) for number in (31000, 31001)] == [ALLOWED, ALLOWED, REFUSED, ALLOWED]
    wait_for_problem(first, server.address, second.address)
    overlay.announce(server)
    wait_until(lambda: connect_tcp(web, first.address, 31000) == ALLOWED, "the caller keeps its group")
    assert connect_tcp(tenants[2], first.address, 31000) == REFUSED
    with daemon_killed(overlay, second):
        second.sh("nft flush chain ip muster_policy forward")
        overlay.attach(second, "repairs")
        assert connect_tcp(web, first.address, 31000) == ALLOWED, "the plugin keeps the host ports of other nodes"


def test_masqueraded_connection_ends_when_its_target_is_reported(overlay, tenants):
    first, second, _ = overlay.nodes
    # A daemon that another test has restarted keeps the kernel's host ports until Mesos has confirmed its state.
    wait_until(lambda: ". 31000 : 9." not in second.sh("nft list table ip muster_policy"), "the port's previous owner is forgotten", interval=0.25)
    server = overlay.attach(first, "late", ports=[(31000, 8000, "tcp")])
    with connection(second, server, first.address, 31000) as allowed, connection(tenants[1], server, first.address, 31000) as (denied, _):
        overlay.announce(server, labels=task_labels("late", "@nodes"))
        with pytest.raises(ConnectionError):
            wait_until(lambda: not denied.send(b"x"), "the container's connection is reset")
        assert delivers(*allowed)


def test_allowed_connection_survives_the_loss_of_its_conntrack_entry(overlay, tenants):
    require_programs("conntrack")
    web = tenants[1]
    for server in (overlay.launch(overlay.nodes[0], "open"), overlay.launch(web.node, "feed", "feed", "web")):
        overlay.wait_until_known(server)
        with connection(web, server, server.address) as (client, accepted):
            web.node.sh("conntrack -F")
            assert delivers(accepted, client) and delivers(client, accepted)


def test_forbidden_connection_ends_if_conntrack_first_sees_its_server(overlay, tenants):
    require_programs("conntrack")
    db, _, other = tenants
    with daemon_killed(overlay, db.node), contextlib.ExitStack() as stack:
        db.node.sh("nft delete table ip muster_policy")
        client, server = stack.enter_context(connection(other, db, db.address))
        db.node.sh("conntrack -F")
        assert delivers(server, client)
        overlay.restart(db.node)
        with pytest.raises(ConnectionError):
            wait_until(lambda: not client.send(b"x"), "the connection is reset")


def test_source_port_of_probes_does_not_admit_other_callers(overlay, tenants):
    db, _, other = tenants
    overlay.launch(db.node, "closed", "closed", ports=[(31000, 80, "tcp")])
    assert connect_tcp(other.node, db.address, 80, source_port=520) == REFUSED
    other.sysctl("net.ipv4.ip_default_ttl", 255)
    assert connect_tcp(other, db.address, 80, source_port=520) == REFUSED
    assert connect_tcp(other, db.node.address, 31000, source_port=521) == REFUSED


@pytest.mark.parametrize("damage", ["nft flush ruleset", "nft flush table ip muster_policy", "nft flush map ip muster_policy containers",
                                    "nft insert rule ip muster_policy forward accept"])
@pytest.mark.timed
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


def test_lost_notifications_hide_no_damage_and_invent_none(overlay, tenants):
    db, web, other = tenants
    repairs = metric(db.node, "muster_policy_repairs_total")
    # DEL removes a container's file before its link.
    ending = overlay.attach(db.node, "ending", "ending")
    (db.node.node_file_path.parent / "containers" / ending.link).unlink()
    wait_until(lambda: f"{ending.address} : goto deny" in db.node.ruleset(), "the daemon notices the missing file")
    with notifications_lost(db.node):
        db.node.ip(f"link delete {ending.link}")
    overlay.wait_until_known(overlay.launch(web.node, "marker", "marker"))
    time.sleep(2)  # the enforcer reports once per second
    assert metric(db.node, "muster_policy_repairs_total") == repairs

    with contextlib.ExitStack() as stack:
        with notifications_lost(db.node):
            overlay.attach(db.node, "new", "new")  # an expected change must not excuse the damage
            db.node.sh("nft flush map ip muster_policy containers")
            client, _ = stack.enter_context(connection(other, db, db.address))
        wait_until(lambda: metric(db.node, "muster_policy_repairs_total") > repairs, "the repair is counted")
        wait_until(lambda: not is_tracked(db.node, client), "the forbidden connection has ended")
    assert [connect_tcp(caller, db.address, 80) for caller in (web, other)] == [ALLOWED, REFUSED]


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


def test_turning_policy_on_with_a_restart_reports_no_flush(overlay, tenants):
    node = tenants[0].node
    node.configure(policy_config("off"), NFT_DRIVER)
    overlay.restart(node)
    wait_until(lambda: "muster_policy" not in node.ruleset(), "policy is off")
    node.configure(policy_config(), NFT_DRIVER)
    overlay.restart(node)
    wait_until(lambda: "db" in [app["app"] for app in node.get("/v1/policy").get("apps", [])], "the daemon has checked the rules")
    assert metric(node, "muster_policy_repairs_total") == 0


def test_container_on_dockers_bridge_keeps_its_rules_while_its_link_exists():
    """Needs no Docker, so it also runs on the older kernels."""
    require_ipv6()
    with PolicyOverlay(2, policy_config(network=DUAL_STACK_NETWORK + "docker = true\n")) as overlay:
        node, container, address = overlay.nodes[0], overlay.add_host(), "9.0.1.130"
        node.ip("link add d-dcos up type bridge", "address add 9.0.1.129/25 dev d-dcos",
                f"link add veth1 up master d-dcos type veth peer name eth0 netns {container.name}")
        container.ip("link set eth0 up", f"address add {address}/25 dev eth0", "route add default via 9.0.1.129")
        callers = [overlay.launch(overlay.nodes[1], group, group) for group in ("web", "other")]
        overlay.master.start_task(task_document("db.1", 1, [address], {}, labels=task_labels("db", "web")))
        wait_until(lambda: "veth1" in node.sh(f"cat {node.node_file_path.parent}/task-labels || true"), "the daemon has found the link")
        overlay.master.end_task("db.1")
        overlay.wait_until_known(overlay.launch(overlay.nodes[1], "marker"))
        with container.listen(80):
            assert [connect_tcp(caller, address, 80) for caller in callers] == [ALLOWED, REFUSED]
        node.ip("link delete veth1")
        wait_until(lambda: address not in node.sh("nft list map ip muster_policy containers"), "the rules end with the link")


@pytest.mark.parametrize("family", [0, 1], ids=["ipv4", "ipv6"])
def test_container_stays_closed_if_its_file_is_lost(overlay, tenants, family):
    db, web, other = tenants
    address = db.addresses()[family]
    (db.node.node_file_path.parent / "containers" / db.link).unlink()
    wait_until(lambda: f"{address} : goto deny" in db.node.ruleset(), "the daemon notices the missing file")
    assert [connect_tcp(caller, address, number) for caller, number in ((other, 80), (web, 80), (web, 90 + family))] == [REFUSED] * 3
    wait_until(lambda: denials(db.node, to="db", port=90 + family), "the denial is listed", interval=0.25)
    wait_until(lambda: mentions(db.node.muster("policy").stdout, "/db is closed", db.link), "the container is reported", interval=0.25)
    done = other.node.run(MUSTER, "trace", "--from", other.addresses()[family], f"[{address}]:80" if family else f"{address}:80")
    assert done.returncode == 3 and mentions(done.stdout, "closed", db.link), done
    wait_until(lambda: line_mentions(other.node.muster("apps").stdout, "/db", "failed", "closed"), "another node reports the app",
               detail=lambda: other.node.muster("apps").stdout, interval=1)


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


def test_suggestion_has_local_callers_and_open_connections_but_no_probes(overlay, tenants):
    _, web, other = tenants
    node, prober = overlay.nodes[0], overlay.nodes[2]

    def suggestion():
        done = node.run(MUSTER, "policy", "suggest", "pool")
        return done.stdout and json.loads("{" + done.stdout + "}")["MUSTER_ALLOW"], done.stderr

    with contextlib.ExitStack() as stack:
        with mode_of(overlay, node, "off"):
            server = overlay.launch(node, "pool", "pool", "audit")
            stack.enter_context(connection(web, server, server.address))
        wait_until(lambda: suggestion()[0] == "web:8000", "the open connection is included", detail=suggestion)
    for host in (node, prober):
        host.run(MUSTER, "trace", f"{server.address}:80")
    wait_until(lambda: denials(node, to="pool", kind="probe"), "the probe is listed")
    assert suggestion()[0] == "web:8000"
    assert connect_tcp(node, server.address, 80) == ALLOWED
    with other.open_socket(socket.SOCK_DGRAM) as scanner:
        for number in range(1, 4201):
            scanner.sendto(b"x", (server.address, number))
    wait_until(lambda: "incomplete" in suggestion()[1], "the scan is reported", detail=suggestion)
    # The kernel records no new caller until the daemon has emptied its set.
    wait_until(lambda: connect_tcp(web, server.address, 80) and {"@nodes:80", "web:80", "web:8000"} <= set(suggestion()[0].split(", ")),
               "the scan displaces no caller", detail=suggestion, interval=0.5)


def test_default_deny_closes_containers_without_a_group(overlay, tenants):
    db, web, _ = tenants
    node = db.node
    legacy, neighbor = overlay.launch(node, "ungrouped"), overlay.launch(node, "neighbor")
    wait_until(lambda: "ungrouped" in node.get("/v1/policy")["unprotected"], "the app is listed as unprotected")
    with mode_of(overlay, node, "audit", "default_deny = true"):
        assert connect_tcp(web, legacy.address, 80) == ALLOWED
        wait_until(lambda: denials(node, to="ungrouped", source="web", enforced=False), "audit mode lists the caller")
        wait_for_problem(web.node, node.address, "policy.mode")
    with mode_of(overlay, node, "enforce", "default_deny = true"):
        wait_for_problem(web.node, node.address, "policy.default_deny")
        assert node.run(MUSTER, "trace", "--from", "web", f"{legacy.address}:80").returncode == 3
        assert connect_tcp(legacy, legacy.address, 80) == trace_verdict(node, "ungrouped", legacy.address, 80) == ALLOWED
        with daemon_killed(overlay, node):
            new = overlay.attach(node, "new")
            for address in legacy.addresses() + new.addresses():
                assert [connect_tcp(caller, address, 80) for caller in (web, neighbor, node)] == [REFUSED, REFUSED, ALLOWED]
        assert connect_tcp(web, db.address, 80) == ALLOWED


def test_egress_blocks_hold_on_every_path(overlay, tenants):
    _, web, other = tenants
    first, node, _ = overlay.nodes
    overlay.master.start_task(task_document("marathon.0", 1, [first.address], {}, container={"type": "MESOS"},
                                            discovery={"visibility": "FRAMEWORK", "ports": {"ports": [port(8080, "10.9.9.8:80")]}}))
    blocked = [(first.address, 8080), ("9.0.1.1", 8080), ("fd01:b:0:0:1::1", 8080), ("10.9.9.8", 80), (node.address, 8080), (other.gateway, 8080), (MASTER, 5050),
               ("10.72.0.2", 8080)]
    with contextlib.ExitStack() as stack:
        node.ip("address add 10.72.0.2/32 dev lo")
        stack.callback(node.ip, "address del 10.72.0.2/32 dev lo")
        stack.callback(overlay.master.end_task, "marathon.0")
        for host in (first, node):
            with host.entered():
                stack.enter_context(socket.create_server(("", 8080), family=socket.AF_INET6, dualstack_ipv6=True))
        stack.enter_context(node.listen(5051))
        wait_for_vip(other, "10.9.9.8")
        early = stack.enter_context(other.open_socket(timeout=30))
        early.connect((first.address, 8080))
        stack.enter_context(mode_of(overlay, node, "enforce", f'egress_deny = ["10.71.0.0/30:8080 except web", "{MASTER} except ops, web", "@nodes:1-1000/udp"]'))
        for caller, expected in [(other, REFUSED), (web, ALLOWED), (node, ALLOWED)]:
            assert {target: connect_tcp(caller, *target) for target in blocked} == dict.fromkeys(blocked, expected)
        assert connect_tcp(other, node.address, 5051) == ALLOWED
        assert other.query("leader.mesos", timeout=30)
        for address in (first.address, "10.72.0.2"):
            assert [trace_verdict(node, app, address, 8080) for app in ("other", "web")] == [REFUSED, ALLOWED], address
        wait_until(lambda: denials(node, source="other", kind="egress", port=8080), "the denial is listed")
        with pytest.raises(ConnectionError):
            wait_until(lambda: not early.send(b"x"), "the open connection is reset")
        overlay.add_host().run("nft", "-f", "-", input=node.sh("nft list table ip muster_policy; nft list table ip6 muster_policy"), check=True)


def test_egress_blocks_match_either_side_of_a_translation(overlay, tenants):
    """The blocks name the container behind `public`'s VIPs and host port, but the VIP and the host port of `grouped`."""
    _, web, other = tenants
    first, node, _ = overlay.nodes
    public = overlay.launch(first, "public", ports=[(31002, 80, "tcp")], vip="10.9.9.7:80")
    grouped = overlay.launch(first, "grouped", "grouped", "*", ports=[(31001, 80, "tcp")], vip="10.9.9.6:80")
    vip = static_vip("public", f"{first.address}:31002")
    blocks = [f"{destination} except web" for destination in (f"{public.address}:80/udp,tcp", "10.9.9.6", "@nodes:31001")]
    with contextlib.ExitStack() as stack:
        overlay.reconfigure(node, policy_config(extra=vip))
        stack.callback(overlay.reconfigure, node, policy_config())
        vips = ["10.9.9.6", "10.9.9.7", wait_until(lambda: vip_address(node, "public"), "the static VIP resolves")]
        for address in vips:
            wait_for_vip(other, address)
        blocked = [(address, 80) for address in vips] + [(first.address, 31001), (first.address, 31002)]
        early = {target: stack.enter_context(other.open_socket(timeout=30)) for target in blocked}
        for target, client in early.items():
            client.connect(target)
        stack.enter_context(mode_of(overlay, node, "enforce", f"egress_deny = {json.dumps(blocks)}\n{vip}"))
        for app, caller, expected in [("other", other, REFUSED), ("web", web, ALLOWED)]:
            assert {target: connect_tcp(caller, *target) for target in blocked} == dict.fromkeys(blocked, expected)
            assert {target: trace_verdict(node, app, *target) for target in blocked} == dict.fromkeys(blocked, expected)
        assert connect_tcp(other, grouped.address, 80) == trace_verdict(node, "other", grouped.address, 80) == ALLOWED
        for target, client in early.items():
            with pytest.raises(ConnectionError):
                wait_until(lambda: not client.send(b"x"), f"the open connection to {target} is reset")
        with daemon_killed(overlay, node):
            node.sh("nft flush chain ip muster_policy forward")
            overlay.attach(node, "repairs")
            assert connect_tcp(other, first.address, 31002) == REFUSED, "the plugin keeps the blocked host ports"
        overlay.end(public)
        overlay.launch(first, "successor", ports=[(31002, 80, "tcp")])
        wait_until(lambda: connect_tcp(other, first.address, 31002) == ALLOWED, "the host port leads to another container")


def test_static_vip_keeps_protected_backends(overlay, tenants):
    db, web, other = tenants
    node = web.node
    published = overlay.launch(db.node, "published", "published", "web", ports=[(31003, 80, "tcp")])
    overlay.wait_until_known(published)
    wait_until(lambda: any(row["group"] == "published" for row in node.get("/v1/policy")["apps"]), "its daemon has seen the container")
    with contextlib.ExitStack() as stack:
        overlay.reconfigure(node, policy_config(extra=static_vip("db", f"{db.address}:80", f"{published.address}:80") +
                                                static_vip("port", f"{db.node.address}:31003")))
        stack.callback(overlay.reconfigure, node, policy_config())
        by_address, by_port = (wait_until(lambda: vip_address(node, name), "the static VIP resolves") for name in ("db", "port"))
        wait_for_vip(web, by_address)
        ejections, failures = (metric(node, f"muster_lb_{name}_total") for name in ("ejections", "unanswered_connections"))
        assert connect_tcp(web, by_port, 80) == REFUSED, "the caller is unidentified"
        assert [trace_verdict(one, "web", by_port, 80) for one in (node, db.node)] == [REFUSED, REFUSED]
        assert connect_tcp(other, by_address, 80) == REFUSED
        wait_until(lambda: metric(node, "muster_lb_unanswered_connections_total") >= failures + 2, "the load balancer sees the failures")
        assert trace_verdict(node, "web", by_address, 80) == ALLOWED
        assert metric(node, "muster_lb_ejections_total") == ejections


def test_modes_apply_to_running_containers(overlay, tenants):
    db, web, other = tenants
    with mode_of(overlay, db.node, "audit"):
        assert connect_tcp(other, db.address, 80) == ALLOWED
    with mode_of(overlay, db.node, "off"):
        wait_for_problem(web.node, db.node.address, "policy.mode")
        wait_for_problem(web.node, "db", "policy.mode")
        late = overlay.launch(db.node, "late", "late")
        assert "ip4" in overlay.prepare(db.node, "invalid", policy_labels("Invalid")).call("ADD")
        assert "muster_policy" not in db.node.ruleset()
        client = other.open_socket(timeout=30)
        client.connect((late.address, 80))
    with client, pytest.raises(ConnectionError):
        wait_until(lambda: not client.send(b"x"), "the open connection is reset")
    assert [connect_tcp(caller, db.address, 80) for caller in (web, other)] == [ALLOWED, REFUSED]


def test_change_of_mode_keeps_the_table_but_not_its_denials(overlay, tenants):
    db, _, other = tenants
    node = db.node

    def has_denial():
        return other.address in node.sh("nft list set ip muster_policy denials")

    handle = node.sh("nft -a list table ip muster_policy").splitlines()[0]
    assert connect_tcp(other, db.address, 80) == REFUSED and has_denial()
    with mode_of(overlay, node, "audit"):
        assert node.sh("nft -a list table ip muster_policy").splitlines()[0] == handle
        wait_until(lambda: not has_denial(), "a restart cannot report the denial as audited")
        assert connect_tcp(other, db.address, 80) == ALLOWED and has_denial()


@pytest.mark.timed
def test_plugin_applies_the_mode_of_its_node_file_until_the_daemon_corrects_it(overlay, tenants):
    db, web, other = tenants
    node, current = db.node, db.node.node_file_path.read_text()

    def attach_in_audit_mode():
        node.node_file_path.write_text(current.replace('"enforce"', '"audit"'))
        try:
            overlay.attach(node, "new", "new")
        finally:
            node.node_file_path.write_text(current)

    with daemon_killed(overlay, node):
        attach_in_audit_mode()
        assert connect_tcp(other, db.address, 80) == ALLOWED
        overlay.attach(node, "next", "next")
        assert [connect_tcp(caller, db.address, 80) for caller in (web, other)] == [ALLOWED, REFUSED]
    attach_in_audit_mode()
    start = time.monotonic()
    wait_until(lambda: connect_tcp(other, db.address, 80) == REFUSED, "the daemon restores its mode", interval=0.01)
    check_duration("the repair", time.monotonic() - start, 0.3)


@pytest.mark.timed
def test_restart_removes_a_task_that_only_the_kernel_knows(overlay, tenants):
    node, ended = tenants[0].node, "9.0.200.2"
    with daemon_killed(overlay, node):
        for name in ("known", "group_web", "remote_protected"):
            node.sh(f"nft add element ip muster_policy {name} {{ {ended} }}")
    start = time.monotonic()
    wait_until(lambda: ended not in node.ruleset(), "the task is removed")
    check_duration("the removal", time.monotonic() - start, 20)  # the periodic check follows after 30 s


def task_labels(group="", allow=""):
    return {"labels": [{"key": key, "value": text} for key, text in policy_labels(group, allow).items()]}


def test_task_labels_protect_a_container_once_mesos_reports_it(overlay, tenants):
    db, web, other = tenants
    node = overlay.nodes[2]
    server, caller = overlay.attach(node, "compose"), overlay.attach(node, "caller")
    with connection(other, server, server.address) as (early, _):
        overlay.announce(server, labels=task_labels("compose", "web:80"))
        overlay.announce(caller, labels=task_labels("web"))
        with pytest.raises(ConnectionError):
            wait_until(lambda: not early.send(b"x"), "the connection from before the report is reset")

    def verdicts():
        return [connect_tcp(client, address, 80) for client in (web, caller, other) for address in server.addresses()]

    wait_until(lambda: verdicts() == [ALLOWED] * 4 + [REFUSED] * 2, "the labels apply", detail=verdicts)
    assert connect_tcp(caller, db.address, 80) == ALLOWED
    with daemon_killed(overlay, node):
        node.sh("nft delete table ip muster_policy")
        neighbor = overlay.attach(node, "neighbor")
        assert [connect_tcp(client, server.address, 80) for client in (caller, neighbor)] == [ALLOWED, REFUSED], "the plugin restores task labels"
    overlay.master.end_task(server.task_id)
    overlay.wait_until_known(other, overlay.launch(db.node, "marker"))
    assert connect_tcp(other, server.address, 80) == REFUSED, "the container stays closed until it exits"


def test_labels_without_their_intended_effect_are_reported(overlay, tenants):
    node = overlay.nodes[2]
    overlay.launch(node, "typo", "typo", "wbe")
    invalid, groupless = overlay.attach(node, "invalid"), overlay.attach(node, "groupless")
    overlay.announce(invalid, labels=task_labels("shop", "web, other:0"))
    overlay.announce(groupless, labels=task_labels(allow="web"))
    overlay.announce(overlay.attach(node, "twice", "one"), labels=task_labels("two"))
    for identifiers in (["/typo", "wbe"], ["invalid", "other:0"], ["groupless", "MUSTER_GROUP"], ["twice", "dcos"]):
        wait_for_problem(overlay.nodes[0], *identifiers)
    assert {connect_tcp(tenants[1], server.address, 80) for server in (invalid, groupless)} == {REFUSED}
    assert node.run(MUSTER, "policy").returncode == 3
    wait_until(lambda: "groupless" in node.muster("status").stdout, "`muster status` reports the app", interval=1)


def test_backend_is_ejected_only_if_it_really_fails(overlay, tenants):
    _, web, other = tenants
    backends = [overlay.launch(overlay.nodes[number], "api", "api", "web", vip="10.9.9.9:80") for number in (0, 0, 2)]

    def ejected():
        return {backend["ip"]: backend["ejected"] for vip in web.node.get("/v1/vips") if vip["address"] == "10.9.9.9:80" for backend in vip["backend"]}

    wait_until(lambda: len(ejected()) == 3 and connect_tcp(web, "10.9.9.9", 80) == ALLOWED, "the VIP has its backends")
    unknown = overlay.attach(web.node, "unknown")
    ejections, failures = (metric(web.node, f"muster_lb_{name}_total") for name in ("ejections", "unanswered_connections"))
    with contextlib.ExitStack() as stack:
        for caller in (other, unknown, web.node) * 10:
            stack.enter_context(caller.open_socket(timeout=0)).connect_ex(("10.9.9.9", 80))
        assert connect_tcp(other, "10.9.9.9", 80) == REFUSED
        wait_until(lambda: metric(web.node, "muster_lb_unanswered_connections_total") >= failures + 30, "the load balancer sees the failures")
    assert metric(web.node, "muster_lb_ejections_total") == ejections
    backends[0].sockets[0].close()
    wait_until(lambda: connect_tcp(web, "10.9.9.9", 80) and ejected()[backends[0].address], "the closed backend is ejected")
    backends[0].serve(80)
    wait_until(lambda: not any(ejected().values()), "a probe restores the backend")
