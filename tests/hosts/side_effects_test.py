"""Other programs see the same host before muster, with it, after a reboot, after an upgrade and after its removal."""

import pytest

from testkit import wait_until
from testkit.hosts import DEB
from testkit.lan import BACKEND, DNS_SERVER, EXTERNAL_ADDRESS, EXTERNAL_NAME, WEB_NAME
from testkit.resolvers import MANAGERS, Resolved, check_external_names, copy_release

DUMMY_ADDRESS = "192.0.0.8"
OBSERVATIONS = {
    "addresses of the host's name": "getent ahosts $(hostname) | awk '/STREAM/ {print $1}'",
    "IPv4 addresses of the host's name": "getent ahostsv4 $(hostname) | awk '/STREAM/ {print $1}'",
    "hostname -i": "hostname -i",
    "hostname -f": "hostname -f",
    "short name": "getent ahostsv4 www",
    "external name": f"getent ahostsv4 {EXTERNAL_NAME}",
    "source address": f"ip route get {EXTERNAL_ADDRESS} | grep -o 'src [^ ]*'",
    "search list": "grep ^search /etc/resolv.conf | sed 's/[.]$//'",  # dhclient writes a trailing dot, and openresolv does not
    "wait-online": "! systemctl is-active --quiet systemd-networkd || /lib/systemd/systemd-networkd-wait-online --timeout=5; echo $?",
}


class ResolvedWithCatchAll(Resolved):
    """An early .network file matches every Ethernet interface, and programs use nss-resolve."""

    def setup(self, host):
        host.write("/etc/systemd/network/00-wired.network", "[Match]\nType=ether\n[Network]\nDHCP=ipv4\nDomains=example.com\n")
        super().setup(host)
        host.install("libnss-resolve")


SETUPS = {**MANAGERS, "catch_all": ResolvedWithCatchAll()}


def observe(host):
    """systemd-resolved lists the address of muster's interface too. That is harmless unless it comes first."""
    script = "".join(f"{{ {command}; }} 2>&1 | xargs\n" for command in OBSERVATIONS.values())
    lines = host.sh(f"set +e\n{script}").splitlines()
    return {name: line.replace(f" {DUMMY_ADDRESS}", "") for name, line in zip(OBSERVATIONS, lines, strict=True)}


@pytest.mark.parametrize("name", SETUPS)
def test_other_programs_see_no_change(host, name):
    def check(step, is_registered=True):
        latest = {}

        def is_unchanged():
            latest.update(observe(host))
            return latest == before

        wait_until(is_unchanged, f"the host is unchanged after {step}", interval=0.2, detail=lambda: f"before: {before}\nafter: {latest}")
        if is_registered:
            host.wait_until(lambda: host.resolve(WEB_NAME) == [BACKEND], f"cluster names resolve after {step}")
            host.sh("muster status --wait 60")

    host.write("/etc/hosts", "127.0.0.1 localhost\n")
    host.sh("for account in mesos zk spartan; do useradd --system --home-dir /var/lib/$account $account; done")
    SETUPS[name].setup(host)
    check_external_names(host, DNS_SERVER)
    host.wait_until(lambda: not host.sh("ip address show tentative"), "all addresses are usable")
    before = observe(host)
    assert before["wait-online"] == "0"

    host.install_muster()
    host.start_muster()
    host.sh("muster resolv install")
    check("the installation")

    host.reboot()
    check("a reboot")

    # That release's verification would notice the effect of the accounts, which is absent if they are created later.
    copy_release(host, "0.5.0")
    host.sh(f"muster resolv remove; /root/muster resolv install --no-verify; dpkg -i {DEB}")
    check("an upgrade from 0.5.0")
    assert "would write" not in host.sh("muster resolv install --dry-run")

    host.sh("apt-get purge -y muster")
    check("the removal", is_registered=False)
    assert DUMMY_ADDRESS not in host.sh("ip address")
