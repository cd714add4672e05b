"""A daemon that was started by hand follows its node's address. tests/hosts/follow_test.py covers DHCP and systemd."""

import contextlib
import signal
import socket
import time
import uuid

import pytest

from testkit import LIMIT, mentions, mesos, run, wait_until
from testkit.mesos_stream import StreamingMaster
from testkit.namespaces import private_namespaces
from testkit.overlay import NETWORK_CONFIG, UPSTREAM, Overlay, dns_query
from testkit.web import fetch

MASTER, FIRST, SECOND = UPSTREAM, "10.71.0.1", "10.71.0.101"
THIS_NODE = "thisnode.thisdcos.directory"
GOSSIP = "gossip.insecure = true\n"


def master_state(task_address):
    return mesos.state([mesos.agent(task_address)], [mesos.task("web.1", address=task_address)], f"{MASTER}:5050")


@pytest.fixture
def overlay():
    with Overlay(2, start=False) as overlay, contextlib.ExitStack() as stack:
        overlay.switch.ip(f"address add {MASTER}/24 dev br0")
        with overlay.switch.entered():
            overlay.master = stack.enter_context(mesos.StubMaster(master_state("10.9.0.1"), (MASTER, 5050)))
        yield overlay


@pytest.fixture
def node(overlay):
    return overlay.nodes[0]


def start(node, config="", mode="poll", port=5050):
    node.config_path.write_text(f'mesos.masters = "http://{MASTER}:{port}"\nmesos.mode = "{mode}"\nmesos.poll_interval = "1s"\nlb.enabled = false\n'
                                f'state.directory = "{node.directory}"\ncontrol.socket = ""\ndns.listen = "127.0.0.1"\ndns.upstreams = []\n'
                                f"{config}\n{NETWORK_CONFIG}")
    node.start()
    wait_until(lambda: node.get("/v1/status") or node.process.poll() is not None, "the daemon responds")
    assert node.process.poll() is None


def set_address(node, address):
    node.ip("address flush dev eth0 scope global", *([f"address add {address}/24 dev eth0"] if address else []))


def resolve(node, name):
    """Returns the address in the last record of the response. A refused or lost query raises an error."""
    with node.open_socket(socket.SOCK_DGRAM, timeout=30) as client:
        client.connect(("127.0.0.1", 53))
        client.send(dns_query(name))
        response = client.recv(512)
    return socket.inet_ntoa(response[-4:]) if response[6:8] != b"\0\0" else None


def check_node_serves_at(overlay, node, address):
    wait_until(lambda: resolve(node, THIS_NODE) == address, f"{THIS_NODE} resolves to {address}", interval=0.01)
    overlay.master.state = master_state("10.9.0.2")
    wait_until(lambda: resolve(node, "web.marathon.mesos") == "10.9.0.2", "an update from Mesos arrives")
    prefix = f"9.0.{address.rpartition('.')[2]}."  # node.json may still have the subnet of the previous address
    wait_until(overlay.add_container(node, prefix).has_dns, "a container reaches its name server")


@pytest.mark.parametrize("config", [
    "", GOSSIP, GOSSIP + 'gossip.listen = "0.0.0.0"', 'mesos.source = "agent"', GOSSIP + f'node.address = "{FIRST}"',
], ids=["plain", "gossip", "gossip_wildcard", "agent_source", "configured"])
def test_late_address(overlay, node, config):
    set_address(node, None)
    start(node, config)
    set_address(node, FIRST)
    check_node_serves_at(overlay, node, FIRST)


def test_address_that_arrives_during_the_start(node):
    """At boot, wg-quick or DHCP can assign the address before the daemon's loops have started."""
    set_address(node, None)
    node.configure(NETWORK_CONFIG, lb="enabled = true")  # opening the driver takes long enough to pause the daemon
    node.start()
    wait_until(lambda: "is starting" in node.log(), "the daemon has read the host's addresses", interval=0.001)
    node.process.send_signal(signal.SIGSTOP)
    set_address(node, FIRST)
    node.process.send_signal(signal.SIGCONT)
    wait_until(lambda: node.process.poll() is not None or node.log().count("is starting") == 2, "the daemon restarts")
    assert node.process.poll() is None
    assert resolve(node, THIS_NODE) == FIRST


def test_changed_address_is_followed_although_the_file_is_invalid(overlay, node):
    start(node)
    node.wait_for_subnet()
    node.config_path.write_text("nonsense\n")
    set_address(node, SECOND)
    check_node_serves_at(overlay, node, SECOND)
    wait_until(lambda: list(node.api.problems()) == ["config"], "only the file is reported")


def test_event_stream_follows_a_changed_address(overlay, node):
    with overlay.switch.entered():
        master = StreamingMaster((MASTER, 5051), tasks=1)
    with master:
        start(node, mode="stream", port=5051)
        wait_until(lambda: node.get("/v1/tasks"), "the first snapshot arrives")
        set_address(node, SECOND)
        # Without the restart, the stream would be replaced only after two heartbeats.
        wait_until(lambda: len(master.subscribers) == 2, "the daemon subscribes again", timeout=25)


def test_node_rejoins_the_overlay_and_reports_containers_of_its_old_subnet(overlay):
    one, two = overlay.nodes
    start(one, GOSSIP)
    start(two, GOSSIP + f'gossip.join = "{FIRST}"')
    overlay.wait_for_convergence()
    near, far = overlay.add_container(one), overlay.add_container(two)
    wait_until(lambda: near.reaches(far.address), "the containers reach each other")
    set_address(two, SECOND)
    wait_until(lambda: resolve(two, THIS_NODE) == SECOND, "the node moves")
    two.wait_for_problem(far.address)
    replacement = overlay.add_container(two, "9.0.101.")
    wait_until(lambda: near.reaches(replacement.address) and replacement.reaches(near.address), "a new container is reachable")


@contextlib.contextmanager
def another_boot(directory):
    """Gives the daemons that start in this context a new boot ID."""
    boot_id = directory / "boot_id"
    boot_id.write_text(f"{uuid.uuid4()}\n")
    with private_namespaces("mnt"):
        run("mount", "--bind", boot_id, "/proc/sys/kernel/random/boot_id", check=True)
        yield


def node_id(node):
    return node.get("/v1/status")["gossip"]["id"]


def member_statuses(node):
    return {member["endpoints"][0].partition(":")[0]: member["status"] for member in node.get("/v1/nodes")["nodes"]}


def test_clone_of_a_failed_host_does_not_hide_the_failure(overlay):
    one, two = overlay.nodes
    config = GOSSIP + f'gossip.join = "{FIRST}"'
    start(one, config)
    start(two, config)
    wait_until(lambda: member_statuses(one).get(two.address) == "alive", "the second node joins")
    set_address(two, None)
    two.kill()
    wait_until(lambda: member_statuses(one)[two.address] == "host_down", "its host fails")

    set_address(two, SECOND)
    with another_boot(two.directory):
        start(two, config)
    wait_until(lambda: member_statuses(one).get(SECOND) == "alive", "the clone joins")
    assert member_statuses(one) == {FIRST: "alive", two.address: "host_down", SECOND: "alive"}


def test_node_id_changes_only_after_a_boot_without_the_former_address(node):
    def boot(address, config=""):
        node.stop()
        set_address(node, address)
        with another_boot(node.directory):
            start(node, GOSSIP + config)

    def id_at(address):
        wait_until(lambda: resolve(node, THIS_NODE) == address, f"the node uses {address}")
        return wait_until(lambda: node_id(node), "the daemon responds")

    start(node, GOSSIP)
    original = id_at(FIRST)
    boot(None, f'node.address = "{FIRST}"')
    set_address(node, FIRST)
    assert id_at(FIRST) == original, "a configured address that arrives late"
    boot(None)
    set_address(node, FIRST)
    assert id_at(FIRST) == original, "a late lease of the same address"
    set_address(node, SECOND)
    assert id_at(SECOND) == original, "a change without a boot"
    boot(None)
    set_address(node, FIRST)
    assert id_at(FIRST) != original, "a late lease of another address"


def test_gap_with_another_default_route_causes_no_restart(overlay, node):
    node.ip("link add backup up type bridge", "address add 192.168.0.5/24 dev backup", "route add default dev backup")
    start(node)
    node.wait_for_subnet()
    started = node.log().count("is starting")
    gap_start = time.monotonic()
    set_address(node, None)
    node.wait_for_problem(FIRST)
    wait_until(lambda: time.monotonic() - gap_start > 4, "the gap is longer than the delay of a prompt move", interval=0.1)
    set_address(node, FIRST)
    check_node_serves_at(overlay, node, FIRST)
    assert node.log().count("is starting") == started


def test_unanswered_lookup_does_not_delay_a_shutdown(node):
    with node.open_socket(socket.SOCK_DGRAM, timeout=LIMIT) as name_server, private_namespaces("mnt"):
        name_server.bind(("127.0.0.2", 53))
        (node.directory / "resolv.conf").write_text("nameserver 127.0.0.2\n")
        run("mount", "--bind", node.directory / "resolv.conf", "/etc/resolv.conf", check=True)
        start(node, f'node.address = "{FIRST}"\nmarathon.urls = "http://marathon.example:8080"')
        name_server.recv(512)
        node.process.terminate()
        assert node.process.wait(10) == 0  # the unit's TimeoutStopSec


def test_late_listen_address_is_reported_until_it_arrives(node):
    start(node, f'metrics.listen = ["127.0.0.1:61421", "{SECOND}:61421"]\ndns.http_listen = "[fd71::1]:8123"')
    wait_until(lambda: mentions(node.api.problems().get("address", ""), "metrics.listen", "dns.http_listen"), "both keys are reported")
    node.ip(f"address add {SECOND}/24 dev eth0", "address add fd71::1/64 dev eth0 nodad")
    with node.entered():
        wait_until(lambda: fetch(f"http://{SECOND}:61421/metrics") and fetch("http://[fd71::1]:8123/v1/version"), "both listeners respond")
    wait_until(lambda: "address" not in node.api.problems(), "the problem clears")


def test_daemon_that_cannot_move_keeps_serving(node):
    set_address(node, None)
    start(node, "gossip.enabled = true")  # without a key, gossip may listen only on loopback
    set_address(node, FIRST)
    wait_until(lambda: mentions(node.api.problems().get("address", ""), FIRST, "gossip.key_file"), "the cause is reported")
    wait_until(lambda: resolve(node, "web.marathon.mesos") == "10.9.0.1", "cluster names resolve")
