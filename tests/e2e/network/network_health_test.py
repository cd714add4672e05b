"""The daemon repairs or reports whatever stops a container's packets."""

import json
import pathlib
import ssl

import pytest

from testkit import MUSTER, line_mentions, mentions, require_ipv6, require_programs, wait_until
from testkit.certificates import self_signed
from testkit.cni import PLUGIN
from testkit.overlay import NETWORK_CONFIG, TUNNEL_PORT, Overlay, network_config
from testkit.web import Handler, Server

DUAL_STACK_CONFIG = NETWORK_CONFIG + 'subnet6 = "fd01:b::/64"\n'
SUCCESS, FAILURE, INVALID_CONFIG, PROBLEM = 0, 1, 2, 3


def start_dual_stack(overlay):
    for node in overlay.nodes:
        node.sysctl("net.ipv6.conf.all.forwarding", 1)
    overlay.start()


@pytest.fixture(scope="module")
def dual_stack():
    require_ipv6()
    with Overlay(2, DUAL_STACK_CONFIG, start=False) as overlay:
        start_dual_stack(overlay)
        yield overlay


@pytest.fixture(scope="module")
def dual_stack_containers(dual_stack):
    return [dual_stack.add_container(node) for node in dual_stack.nodes]


@pytest.fixture
def single_node():
    with Overlay(1, start=False) as overlay:
        yield overlay


LINK_DAMAGE = {
    "down": ["link set {link} down"],
    "down_and_up": ["link set {link} down", "link set {link} up"],
    "route_deleted": ["route del {address}"],
    "addresses_flushed": ["address flush dev {link}"],
}


@pytest.mark.parametrize("damage", LINK_DAMAGE)
def test_link_to_a_container_is_repaired(dual_stack_containers, damage):
    a, b = dual_stack_containers

    def is_connected():
        return b.reaches(a.address) and b.reaches(a.address6) and a.has_dns()

    wait_until(is_connected, "the containers communicate")
    a.node.ip(*(command.format(link=a.link, address=a.address) for command in LINK_DAMAGE[damage]))
    wait_until(is_connected, "the link is repaired", detail=lambda: a.node.sh("ip -6 route; ip address"))


@pytest.mark.parametrize("damage", [lambda path: path.write_text(""), pathlib.Path.unlink], ids=["truncated", "deleted"])
def test_node_file_is_restored(dual_stack, damage):
    node = dual_stack.nodes[0]
    node.wait_for_subnet()
    damage(node.node_file_path)
    wait_until(lambda: node.node_file().get("subnets") == ["9.0.1.0/24"], "node.json is restored")
    assert "ip4" in dual_stack.add_unattached_container(node).call_plugin("ADD")


def test_interface_that_is_down_in_the_container_is_reported(dual_stack):
    container = dual_stack.add_container(dual_stack.nodes[1])
    container.ip("link set eth0 down")
    container.node.wait_for_problem(container.address)
    container.exit()


def test_disabled_forwarding_is_reported(single_node):
    node = single_node.nodes[0]
    node.start()
    container = single_node.add_container(node)
    node.wait_for_no_problems()
    done = node.muster("check")
    assert done.returncode == SUCCESS, done

    node.sysctl("net.ipv4.ip_forward", 0)
    node.wait_for_problem("net.ipv4.ip_forward")
    assert node.muster("networks").returncode == PROBLEM
    assert node.muster("check").returncode == FAILURE
    wait_until(lambda: any(one["kind"] == "networks" for one in node.get("/v1/status").get("problems", [])), "the status has the problem")

    node.sysctl("net.ipv4.ip_forward", 1)
    node.wait_for_no_problems()
    node.sysctl(f"net.ipv4.conf.{container.link}.forwarding", 0)
    node.wait_for_problem(container.link)


def test_mtu_too_small_for_ipv6_is_reported_and_ipv4_works():
    require_ipv6()
    with Overlay(2, DUAL_STACK_CONFIG, start=False) as overlay:
        for node in overlay.nodes:
            node.ip("link set eth0 mtu 1280")
        start_dual_stack(overlay)
        one = overlay.nodes[0]
        one.wait_for_problem(1280, 1330)
        a, b = map(overlay.add_container, overlay.nodes)
        wait_until(lambda: a.reaches(b.address), "IPv4 works")
        assert one.muster("check").returncode == FAILURE

        one.ip("link set eth0 mtu 1500")
        one.wait_for_no_problems()
        wait_until(lambda: "subnet6" in one.node_file(), "node.json has the IPv6 subnet")
        assert overlay.add_container(one).address6


def test_mesos_agent_without_the_cni_configuration_is_reported(single_node):
    node = single_node.nodes[0]
    directory = node.directory / "cni"
    directory.mkdir()
    correct = {"network_cni_config_dir": str(directory), "network_cni_plugins_dir": f"{directory}:{pathlib.Path(PLUGIN).parent}"}
    flags = {}

    class MesosAgent(Handler):
        def do_GET(self):
            self.respond(200 if self.path == "/flags" else 404, {"flags": {"containerizers": "mesos,docker", **flags}})

    with node.entered():
        agent = Server(("", 5051), MesosAgent)
    with agent:
        node.start()
        single_node.add_container(node)
        for flags, identifiers in (({}, ["--network_cni_config_dir"]), (correct, [directory, "dcos"]),
                                   ({**correct, "network_cni_plugins_dir": str(directory)}, ["--network_cni_plugins_dir", directory])):
            node.reload()  # triggers the check
            node.wait_for_problem(*identifiers)

        node.stop()
        wait_until(lambda: (done := node.muster("check")).returncode == FAILURE and mentions(done.stdout, "--network_cni_plugins_dir"),
                   "`muster check` reports the flag without a daemon")
        (directory / "overlay.conf").write_text(json.dumps({"type": "muster-cni", "name": "dcos"}))
        flags = correct
        done = node.muster("check")
        assert done.returncode == SUCCESS, done


def test_mesos_agent_with_tls_is_checked_with_the_master_as_source(single_node):
    require_programs("openssl")
    node = single_node.nodes[0]
    pair, pem, ca = self_signed("127.0.0.1", name_type="IP"), node.directory / "agent.pem", node.directory / "ca.pem"
    pem.write_text(pair.pem)
    ca.write_text(pair.certificate)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pem)

    class MesosAgent(Handler):
        def setup(self):
            try:
                self.request = tls.wrap_socket(self.request, server_side=True)
            except ssl.SSLError as error:
                raise ConnectionResetError from error
            super().setup()

        def do_GET(self):
            self.respond(200, {"flags": {"containerizers": "mesos"}})

    with node.entered():
        agent = Server(("", 5051), MesosAgent)
    with agent:
        node.start()
        assert mentions((done := node.muster("check")).stdout, "mesos.agent", "https://"), done
        node.restart(f'[mesos]\nmasters = "http://127.0.0.1:5050"\nagent = "https://127.0.0.1:5051"\nagent_ca_file = "{ca}"\n' + NETWORK_CONFIG)
        node.wait_for_problem("--network_cni_config_dir")


def test_missing_token_for_adoption_is_reported_after_a_reload(single_node):
    node = single_node.nodes[0]
    token = node.directory / "token"
    token.write_text("secret\n")
    token.chmod(0o600)
    mesos = f'[mesos]\nmasters = "http://127.0.0.1:5050"\ntoken_file = "{token}"\n'
    node.restart(mesos + NETWORK_CONFIG)
    single_node.add_container(node)
    token.unlink()
    node.reload(mesos + '[network]\nadopt = "http://127.0.0.1:5050/overlay-master/state"\n' + NETWORK_CONFIG)
    node.wait_for_problem("network.adopt", token)


def test_dead_host_and_blocked_tunnel_port_are_told_apart():
    with Overlay(3) as overlay:
        one, blocked, dead = overlay.nodes
        overlay.wait_for_convergence()
        overlay.switch.sh("nft 'table bridge test { chain forward { type filter hook forward priority filter; "
                          f"ip daddr {blocked.address} udp dport {TUNNEL_PORT} drop; }}; }}'")
        dead.ip("link set eth0 down")
        dead.kill()

        wait_until(lambda: one.members()[dead.address].get("host_down"), "the dead host is marked", interval=0.25)
        one.wait_for_problem(dead.address)
        done = one.muster("networks")
        assert done.returncode == PROBLEM and line_mentions(done.stdout, dead.address, "9.0.3.0/24", "down"), done
        assert one.muster("check").returncode == FAILURE

        one.wait_for_problem(blocked.address, TUNNEL_PORT)
        member = one.members()[blocked.address]
        assert member["unresponsive"] and not member["host_down"]


@pytest.mark.parametrize("name, status", [("-h", INVALID_CONFIG), ("..", INVALID_CONFIG), (".hidden", INVALID_CONFIG), ("a-b.c", SUCCESS)])
def test_network_name_is_validated(single_node, name, status):
    node = single_node.nodes[0]
    node.configure(network_config(name=f'"{name}"'))
    done = node.run(MUSTER, "check-config", node.config_path)
    assert done.returncode == status, done
