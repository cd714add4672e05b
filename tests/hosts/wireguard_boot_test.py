"""A host that boots systemd runs every command of docs/guides/encryption.md. e2e/network/wireguard_test.py checks the encryption."""

import contextlib
import os

import pytest

from testkit import mesos
from testkit.lan import BRIDGE, WEB_RESPONSE
from testkit.namespaces import ip
from testkit.netns import NamedNamespace
from testkit.web import serve_text
from testkit.wireguard import (INTERFACE_FILE, KEY_FILE, MESH_MASTER, MESH_RANGE, MUSTER_FILE, OTHER_NODE, ROUTE_UNIT, THIS_NODE, MeshHost,
                               guide_commands, guide_file, interface_config, require_wireguard)

PHYSICAL_MASTER = "10.0.0.9"


@pytest.fixture
def master(lan):
    """The other host of the mesh. It runs the master and the task of the app web."""
    require_wireguard()
    with contextlib.ExitStack() as stack:
        namespace = NamedNamespace()
        stack.callback(namespace.remove)
        ip(f"link add mesh up master {BRIDGE} type veth peer name eth0 netns {namespace.name}")
        namespace.ip(f"address add {PHYSICAL_MASTER}/24 dev eth0", "link set eth0 up")
        state = mesos.state([mesos.agent(MESH_MASTER)], [mesos.task("web.1", [mesos.port(31000, "/web:80")], MESH_MASTER)], f"{MESH_MASTER}:5050")
        with namespace.entered():
            stack.enter_context(mesos.StubMaster(state, ("", 5050)))
            stack.enter_context(serve_text("", 31000, WEB_RESPONSE))
        yield MeshHost(namespace, lan.directory / "master", PHYSICAL_MASTER, MESH_MASTER)


def blocks_mesh(host):
    return MESH_RANGE in host.sh("ip route show type unreachable") and not host.succeeds("ip", "route", "get", MESH_MASTER)


def test_guide_survives_a_reboot_and_a_restart_of_the_interface(master, host):
    host.install_muster(guide_file(MUSTER_FILE).replace(f', "{OTHER_NODE}"', ""))
    host.write("/etc/muster/gossip.key", os.urandom(32).hex(), "640", "muster")
    host.sh("systemctl enable muster")
    host.install("wireguard-go")  # for a kernel without WireGuard

    host.write(ROUTE_UNIT, guide_file(ROUTE_UNIT))
    host.sh(guide_commands(1))
    assert blocks_mesh(host)
    public_key = host.sh(guide_commands(2)).split()[-1]
    host.write(INTERFACE_FILE, interface_config(THIS_NODE, host.read(KEY_FILE).strip(), [master.peer]), "600")
    with master.connected([(public_key, host.address, THIS_NODE)]):
        for step in (3, 4, 5):
            host.sh(guide_commands(step))
        host.sh("muster resolv install")
        host.wait_until(host.reaches_vip, "the VIP responds")

        host.reboot()
        host.wait_until(host.reaches_vip, "the VIP responds after a reboot")
        host.wait_until_healthy()
        for first, second in (("mesh-unreachable", "ifup@eth0"), ("mesh-unreachable", "muster"), ("muster", "wg-quick@wg0")):
            assert 0 < int(host.unit_property(first, "ActiveEnterTimestampMonotonic")) <= int(host.unit_property(second, "InactiveExitTimestampMonotonic"))

        host.sh("systemctl stop wg-quick@wg0")
        assert blocks_mesh(host) and not host.reaches_vip()
        host.wait_until(lambda: "address" in host.api.problems(), "muster reports the missing address")
        host.sh("systemctl start wg-quick@wg0")
        host.wait_until(host.reaches_vip, "the VIP responds again")
        host.wait_until_healthy()


def test_systemd_networkd_keeps_the_route(host):
    ordinary_range = "10.98.0.0/16"
    host.write(ROUTE_UNIT, guide_file(ROUTE_UNIT))
    host.sh(guide_commands(1))
    host.write("/etc/systemd/network/eth0.network", "[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n")
    host.sh(f"ip route add unreachable {ordinary_range}; systemctl stop ifup@eth0; systemctl restart systemd-networkd")
    host.wait_for_lease()
    host.sh("networkctl reconfigure eth0")
    host.wait_until(lambda: ordinary_range not in host.sh("ip route"), "systemd-networkd deletes an ordinary route")
    host.wait_for_lease()
    assert blocks_mesh(host)
