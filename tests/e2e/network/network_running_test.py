"""Running containers keep their settings, host ports and connections."""

import socketserver
import threading

import pytest

from testkit import LIMIT, MUSTER, require_ipv6, wait_until
from testkit.overlay import NETWORK_CONFIG, UPSTREAM, Overlay, network_config
from testkit.skips import require_release


@pytest.fixture
def overlay():
    """One node whose daemon is not started yet. The switch has the address of its DNS upstream."""
    with Overlay(1, start=False) as overlay:
        overlay.switch.ip(f"address add {UPSTREAM}/24 dev br0")
        yield overlay


class EmptyDnsResponse(socketserver.BaseRequestHandler):
    def handle(self):
        query, server = self.request
        server.sendto(query[:2] + b"\x81\x80" + query[4:], self.client_address)


@pytest.fixture
def dns_upstream(overlay):
    with overlay.switch.entered():
        server = socketserver.UDPServer((UPSTREAM, 53), EmptyDnsResponse)
    with server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield
        server.shutdown()


def resolves_external_name(container):
    response = container.query("example.org")
    return response is not None and response[3] & 0x0f == 0  # NOERROR


def test_previous_range_keeps_recursion_and_allow_from(overlay, dns_upstream):
    node, outside = overlay.nodes[0], overlay.switch
    outside.ip(f"route add 9.0.0.0/8 via {node.address}")
    node.start()
    old = overlay.add_container(node)
    node.configure(network_config("7.0.0.0/8") + f'allow_from = ["{UPSTREAM}"]\n')
    with old.listen(80):
        for apply in (node.reload, node.restart):
            apply()
            new = overlay.add_container(node, "7.0.")
            wait_until(lambda: resolves_external_name(new) and resolves_external_name(old),
                       f"both ranges resolve external names after the {apply.__name__}")
            wait_until(lambda: outside.connects(old.address, 80), f"allow_from covers the previous range after the {apply.__name__}")


@pytest.mark.parametrize("repairer", ["daemon", "plugin"])
def test_host_ports_are_corrected_after_a_stale_ruleset_is_loaded(overlay, repairer):
    node, outside = overlay.nodes[0], overlay.switch
    node.start()
    exited = overlay.add_container(node, host_port=8080)
    saved = node.directory / "saved.nft"
    saved.write_text("flush ruleset\n" + node.sh("nft list ruleset"))
    exited.call_plugin("DEL", host_port=8080)
    running = overlay.add_container(node, host_port=8081)
    with running.listen(80), node.listen(8080):
        if repairer == "plugin":
            node.stop()
        node.sh(f"nft -f {saved}")
        if repairer == "plugin":
            overlay.add_unattached_container(node).call_plugin("ADD")
        wait_until(lambda: outside.connects(node.address, 8081), "the newer container's host port is restored")
        wait_until(lambda: outside.connects(node.address, 8080), "the exited container's host port is freed")


def test_host_port_53_is_refused_while_the_daemon_is_stopped(overlay):
    node = overlay.nodes[0]
    node.start()
    overlay.add_container(node)
    node.stop()
    container = overlay.add_unattached_container(node)
    assert "53/tcp" in container.call_plugin("ADD", host_port=53)["msg"]
    assert not container.address


def test_disabled_ipv6_is_reported_and_ipv4_keeps_working(overlay):
    require_ipv6()
    node = overlay.nodes[0]
    node.sysctl("net.ipv6.conf.all.forwarding", 1)
    node.restart(NETWORK_CONFIG + 'subnet6 = "fd01:b::/64"\n')
    container = overlay.add_container(node)
    node.sysctl("net.ipv6.conf.all.disable_ipv6", 1)
    node.wait_for_problem("net.ipv6.conf.default.disable_ipv6")
    wait_until(container.has_dns, "IPv4 works")
    node.sysctl("net.ipv6.conf.all.disable_ipv6", 0)
    node.wait_for_no_problems()


def test_containers_survive_a_rolling_upgrade_and_rollback():
    release = require_release()
    require_ipv6()
    with Overlay(2, network_config() + 'subnet6 = "fd01:b::/64"\n', start=False) as overlay:
        one, two = overlay.nodes
        for node in overlay.nodes:
            node.sysctl("net.ipv6.conf.all.forwarding", 1)
        overlay.start(release / "muster")
        a, b = (overlay.add_container(node, host_port=8080, plugin=release / "muster-cni") for node in overlay.nodes)

        def everything_works():
            return (b.connects(a.address, 80) and b.reaches(a.address6) and a.has_dns() and b.has_dns()
                    and one.connects(two.address, 8080) and two.connects(one.address, 8080))

        with a.listen(80), b.listen(80), b.listen(81) as listener, a.open_socket(timeout=LIMIT) as client:
            wait_until(lambda: a.connects(b.address, 80), "the containers communicate")
            client.connect((b.address, 81))
            listener.settimeout(LIMIT)
            with listener.accept()[0] as server:
                server.settimeout(LIMIT)
                for step, muster in (("upgrade", MUSTER), ("rollback", release / "muster")):
                    for node in overlay.nodes:
                        node.restart(muster=muster)
                        overlay.wait_for_convergence()
                        wait_until(everything_works, f"containers, host ports and DNS work after the {step} of node {node.number}")
                        client.sendall(b"x")
                        assert server.recv(1) == b"x"
                        node.wait_for_no_problems()
