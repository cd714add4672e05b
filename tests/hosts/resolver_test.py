"""`muster resolv` with each resolver manager: DNS works after every step from the installation to the purge."""

import os
import pathlib
import shutil

import pytest

from testkit import skip
from testkit.lan import BACKEND, DNS_SERVER, EXTERNAL_ADDRESS, EXTERNAL_NAME, OTHER_DNS_SERVER, SERVER_NAME, WEB_NAME

RELEASE_0_3_0 = "51fd326d"
STATIC_INTERFACES = "auto eth0\niface eth0 inet static\n  address 10.0.0.11/24\n  gateway 10.0.0.1\n"
NETWORKD_CONFIG = "[Match]\nName=eth0\n[Network]\nDHCP=ipv4\nDomains=example.com\n"
RESOLVED_DROP_IN = "/etc/systemd/resolved.conf.d/dns_servers.conf"
NETWORK_MANAGER_PROFILE = ("[connection]\nid=lan\ntype=ethernet\ninterface-name=eth0\n"
                           "[ipv4]\nmethod=auto\ndns-search=example.com\ndns-options=ndots:2\n[ipv6]\nmethod=ignore\n")


class Dhclient:
    """A manager's setup() leaves a host with the search domain example.com and the server of its lease."""

    packages = ()

    def setup(self, host):
        host.sh("echo 'supersede domain-search \"example.com\";' >>/etc/dhcp/dhclient.conf")
        if self.packages:
            host.install(*self.packages)
        self.activate(host)

    def activate(self, host):
        host.renew_lease()

    def change_server(self, host, lan, server):
        lan.set_dns_servers(server)
        self.renew(host)

    def renew(self, host):
        host.renew_lease()


class Resolvconf(Dhclient):
    packages = ("resolvconf",)

    def activate(self, host):
        # The package does not create this link in a container.
        host.sh("ln -sf ../run/resolvconf/resolv.conf /etc/resolv.conf")
        host.renew_lease()


class Openresolv(Dhclient):
    def setup(self, host):
        super().setup(host)
        host.install("openresolv")  # takes over resolv.conf only at the next lease


class Dhcpcd(Dhclient):
    def setup(self, host):
        host.install("dhcpcd-base")
        host.sh("systemctl stop ifup@eth0; dpkg --purge isc-dhcp-client\n"
                "printf 'noarp\\nnodelay\\nipv4only\\nstatic domain_search=example.com\\n' >>/etc/dhcpcd.conf")
        host.renew_lease()


class PlainFile:
    def setup(self, host):
        host.sh("systemctl stop ifup@eth0")
        host.write("/etc/network/interfaces", STATIC_INTERFACES)
        host.write("/etc/resolv.conf", f"search example.com\nnameserver {DNS_SERVER}\noptions rotate\n")
        host.sh("ifup eth0")

    def change_server(self, host, lan, server):
        host.sh(f"sed -i 's/^nameserver 10.*/nameserver {server}/' /etc/resolv.conf")


class Resolved(Dhclient):
    def setup(self, host):
        host.sh("systemctl stop ifup@eth0; rm /etc/network/interfaces")
        host.write("/etc/systemd/network/lan.network", NETWORKD_CONFIG)
        host.install("systemd-resolved")
        host.sh("systemctl enable --now systemd-networkd systemd-resolved")

    def renew(self, host):
        host.sh("networkctl renew eth0")


class ResolvedWithDropIn(Resolved):
    """A global server is configured in addition to the link's."""

    def setup(self, host):
        host.write(RESOLVED_DROP_IN, f"[Resolve]\nDNS={DNS_SERVER}\n")
        super().setup(host)

    def change_server(self, host, lan, server):
        host.write(RESOLVED_DROP_IN, f"[Resolve]\nDNS={server}\n")
        host.sh("systemctl restart systemd-resolved")
        super().change_server(host, lan, server)


class NetworkManager(Dhclient):
    def setup(self, host):
        host.sh("systemctl stop ifup@eth0; rm /etc/network/interfaces")
        host.write("/etc/NetworkManager/system-connections/lan.nmconnection", NETWORK_MANAGER_PROFILE, mode="600")
        host.install("network-manager")
        host.sh("systemctl start NetworkManager")

    def renew(self, host):
        host.sh("nmcli connection up lan")


MANAGERS = {"plain": PlainFile(), "dhclient": Dhclient(), "dhcpcd": Dhcpcd(), "resolvconf": Resolvconf(), "openresolv": Openresolv(),
            "resolved": Resolved(), "resolved_drop_in": ResolvedWithDropIn(), "network_manager": NetworkManager()}


def check_external_names(host, server):
    """Checks that `server` responds, and that the search domain applies."""
    host.wait_until(lambda: host.resolve(SERVER_NAME) == [server], f"{server} resolves external names")
    host.wait_until(lambda: host.resolve(EXTERNAL_NAME.split(".")[0]) == [EXTERNAL_ADDRESS], "the search domain applies")


def check_all_names(host, server):
    host.wait_until(lambda: host.resolve(WEB_NAME) == [BACKEND], "a cluster name resolves")
    # The system resolver would hide a daemon without upstreams, because it falls back to the next server.
    host.wait_until(lambda: server in host.run("muster", "resolve", SERVER_NAME).stdout, f"muster forwards to {server}")
    check_external_names(host, server)
    assert host.resolve(WEB_NAME) == [BACKEND]
    host.wait_until_healthy()


def check_removed(host, server):
    check_external_names(host, server)
    assert "127.0.0.1" not in host.read("/etc/resolv.conf")
    assert not host.run("grep", "-rl", "muster resolv", "/etc", "/run/resolvconf").stdout
    assert not host.succeeds("test", "-e", "/etc/resolv.conf.before-muster")


def prepare(host, name):
    manager = MANAGERS[name]
    manager.setup(host)
    check_external_names(host, DNS_SERVER)
    host.install_muster()
    host.start_muster()
    return manager


def resolver_problems(host):
    return [problem["text"] for problem in host.status()["problems"] if problem["kind"] == "resolver"]


def snapshot(host):
    return host.sh("readlink /etc/resolv.conf || true; cat /etc/resolv.conf; grep -rl 'muster resolv' /etc || true")


@pytest.mark.parametrize("name", MANAGERS)
def test_lifecycle(host, lan, name):
    manager = prepare(host, name)
    host.sh("umask 077; muster resolv install")
    assert host.resolve(WEB_NAME) == [BACKEND]
    check_all_names(host, DNS_SERVER)

    host.reboot()
    check_all_names(host, DNS_SERVER)

    pid = host.unit_property("muster", "MainPID")
    manager.change_server(host, lan, OTHER_DNS_SERVER)
    check_all_names(host, OTHER_DNS_SERVER)
    assert host.unit_property("muster", "MainPID") == pid
    if name == "network_manager":
        assert "ndots:2" in host.read("/etc/resolv.conf")

    host.sh("systemctl stop muster")
    check_external_names(host, OTHER_DNS_SERVER)
    host.sh("systemctl start muster")
    check_all_names(host, OTHER_DNS_SERVER)

    host.sh("apt-get purge -y muster")
    check_removed(host, OTHER_DNS_SERVER)
    manager.change_server(host, lan, DNS_SERVER)
    check_removed(host, DNS_SERVER)
    host.reboot()
    check_removed(host, DNS_SERVER)


@pytest.mark.parametrize("name, converts", [("resolvconf", False), ("resolvconf", True), ("openresolv", False), ("openresolv", True),
                                            ("dhclient", False), ("resolved", True)])
def test_setup_of_release_0_3_0(host, lan, name, converts):
    old = pathlib.Path(os.environ.get("MUSTER_RELEASED", "/nonexistent")) / RELEASE_0_3_0 / "muster"
    if not old.exists():
        skip("MUSTER_RELEASED is not set (binaries of earlier releases)")
    manager = prepare(host, name)
    shutil.copy(old, host.root / "root/muster-0.3.0")
    host.sh("/root/muster-0.3.0 resolv install")
    host.reboot()
    check_all_names(host, DNS_SERVER)
    manager.change_server(host, lan, OTHER_DNS_SERVER)
    check_all_names(host, OTHER_DNS_SERVER)
    if converts:
        host.sh("muster resolv install")
        check_all_names(host, OTHER_DNS_SERVER)
        host.sh("systemctl stop muster")
        check_external_names(host, OTHER_DNS_SERVER)
    host.sh("apt-get purge -y muster")
    check_removed(host, OTHER_DNS_SERVER)


def check_install_fails(host, cause):
    before = snapshot(host)
    done = host.run("muster", "resolv", "install")
    assert done.returncode == 1
    assert cause in done.stderr
    check_external_names(host, DNS_SERVER)
    assert snapshot(host) == before


def test_conflicts_with_resolved_are_named_and_undone(host, lan):
    prepare(host, "resolved")
    for file, setting, cause in [("dns_servers.conf", "DNSOverTLS=opportunistic\nDNS=10.0.0.53", "DNSOverTLS"),
                                 ("override.conf", f"DNS={DNS_SERVER}", "override.conf")]:
        host.write(f"/etc/systemd/resolved.conf.d/{file}", f"[Resolve]\n{setting}\n")
        check_install_fails(host, cause)
        host.sh(f"rm /etc/systemd/resolved.conf.d/{file}")

    # Without a server on the link, external names would depend on the daemon.
    host.write(RESOLVED_DROP_IN, f"[Resolve]\nDNS={DNS_SERVER}\n")
    host.write("/etc/systemd/network/lan.network", NETWORKD_CONFIG + "[DHCPv4]\nUseDNS=no\n")
    host.reboot()
    check_external_names(host, DNS_SERVER)
    check_install_fails(host, "dns.upstreams")


def test_stopped_daemon_is_named_and_undone(host):
    prepare(host, "dhclient")
    host.sh("systemctl stop muster")
    check_install_fails(host, "--no-verify")
    host.sh("muster resolv install --no-verify; systemctl start muster")
    check_all_names(host, DNS_SERVER)


def test_bypass_is_a_problem(host):
    prepare(host, "plain")
    host.sh("muster resolv install")
    host.write("/etc/resolv.conf", f"nameserver {DNS_SERVER}\n")
    assert not host.resolve(WEB_NAME)
    assert DNS_SERVER in host.wait_until(lambda: resolver_problems(host), "the bypass is reported")[0]
    assert not host.succeeds("muster", "status")
    assert 'muster_problem{kind="resolver"} 1' in host.fetch("http://localhost:61421/metrics")
    host.sh("muster resolv remove")
    host.wait_until_healthy()
