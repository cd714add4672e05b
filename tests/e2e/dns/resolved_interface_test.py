"""The link and route commands of muster-resolved.service, without systemd, so that they can run on each kernel."""

import re
import socket

import pytest

from testkit import MUSTER, require_ipv6, run
from testkit.namespaces import ip
from testkit.programs import sh

ADDRESS = "169.254.61.42"


@pytest.fixture
def start_unit(namespaces, directory):
    files = {"etc/resolv.conf": "nameserver 127.0.0.53\n", "run/systemd/resolve/resolv.conf": "nameserver 10.0.0.53\n",
             "run/systemd/resolve/stub-resolv.conf": "nameserver 127.0.0.53\n", "muster.toml": 'mesos.masters = "http://127.0.0.1:5050"\n'}
    for path, text in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
    run(MUSTER, "resolv", "install", "--root", directory, "--config", directory / "muster.toml", check=True)
    unit = (directory / "etc/systemd/system/muster-resolved.service").read_text().replace("\\\n", " ").replace("$$", "$")
    script = "\n".join(command + " || true" * bool(optional) for optional, command in re.findall(r"(?m)^ExecStart=(-?)((?:ip|sh) .*)", unit))
    run("mount", "-t", "sysfs", "sysfs", "/sys", check=True)  # for the interfaces of this namespace
    return lambda: run("sh", "-ec", script, check=True)


def check_only_address_is_unreachable():
    assert re.findall(r"inet6? (\S+)", sh("ip address show dev muster-dns")) == [f"{ADDRESS}/32"]
    with socket.socket(type=socket.SOCK_DGRAM) as probe, pytest.raises(OSError, match="No route to host"):
        probe.connect((ADDRESS, 9))  # glibc sorts addresses by this test, which sends no packet


def test_address_is_listed_last_and_is_unreachable(start_unit):
    start_unit()
    ip("link add eth0 up type veth peer name eth1", "address add 10.0.0.11/24 dev eth0", "link set muster-dns down")
    start_unit()
    assert sh("hostname -I").split() == ["10.0.0.11", ADDRESS]
    check_only_address_is_unreachable()
    ip("link delete muster-dns", f"route delete unreachable {ADDRESS} table local")
    assert ADDRESS not in sh("ip route show table all")


def test_interface_gets_another_index_if_its_own_is_taken(start_unit):
    ip("link add eth0 index 1048575 type veth peer name eth1")
    start_unit()
    check_only_address_is_unreachable()


@pytest.mark.parametrize("address, target", [("192.0.0.8 scope site", "::ffff:192.0.0.8"), (f"{ADDRESS} scope site", ADDRESS),
                                             ("fe80::1/64 nodad", "fe80::1%muster-dns")])
def test_earlier_address_stays_only_while_it_has_a_connection(start_unit, address, target):
    require_ipv6()
    ip("link add muster-dns up type veth peer name musterpeer", "link set musterpeer up", f"address add {address} dev muster-dns")
    with socket.create_server(("", 7000), family=socket.AF_INET6, dualstack_ipv6=True) as listener:
        with socket.create_connection((target, 7000), timeout=30) as client, listener.accept()[0] as server:
            start_unit()
            server.send(b"+")
            assert client.recv(1) == b"+"
        start_unit()
    check_only_address_is_unreachable()
