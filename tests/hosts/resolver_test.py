"""`muster resolv` with each resolver manager: DNS works after every step from the installation to the purge."""

import pytest

from testkit import SOURCE, mentions, run
from testkit.hosts import CONFIG_FILE, MESOS_CONFIG
from testkit.lan import BACKEND, DNS_SERVER, OTHER_DNS_SERVER, SERVER_NAME, WEB_NAME
from testkit.resolvers import MANAGERS, RESOLVED_DROP_IN, check_external_names, restore_registration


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
    manager = prepare(host, name)
    restore_registration(host, "0.3.0", manager)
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


def test_setup_of_release_0_4_0(host):
    manager = prepare(host, "resolved_drop_in")
    host.write(RESOLVED_DROP_IN, f"[Resolve]\nDNS={OTHER_DNS_SERVER}\n")
    restore_registration(host, "0.4.0", manager)
    host.sh("systemctl restart muster; muster resolv check")
    host.wait_until(lambda: OTHER_DNS_SERVER in host.run("muster", "resolve", SERVER_NAME).stdout, "muster forwards to the replaced server")
    host.sh("muster resolv install")
    assert OTHER_DNS_SERVER in host.sh("resolvectl dns")


def test_stopped_daemon_causes_only_a_warning(host):
    prepare(host, "dhclient")
    host.sh("systemctl stop muster")
    assert "warning" in host.sh("muster resolv install")
    host.sh("systemctl start muster")
    check_all_names(host, DNS_SERVER)


def test_reload_of_network_manager_reaches_resolv_conf(host):
    prepare(host, "network_manager")
    host.sh("muster resolv install")
    host.write("/etc/NetworkManager/conf.d/dns.conf", f"[global-dns]\nsearches=example.org\n[global-dns-domain-*]\nservers={OTHER_DNS_SERVER}\n")
    host.sh("systemctl reload NetworkManager")
    host.wait_until(lambda: mentions(host.read("/etc/resolv.conf"), "127.0.0.1", "example.org", OTHER_DNS_SERVER), "resolv.conf follows")


def test_image_with_network_manager_uses_muster_at_its_first_boot(host):
    prepare(host, "network_manager")
    host.power_off()
    (host.root / "etc/resolv.conf").write_text(f"nameserver {OTHER_DNS_SERVER}\n")
    run("chroot", host.root, "muster", "resolv", "install", "--no-verify", check=True)
    host.boot()
    check_all_names(host, DNS_SERVER)


def test_local_dnsmasq_is_monitored_on_request(host):
    prepare(host, "plain")
    host.install("dnsmasq-base")
    host.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
    config = MESOS_CONFIG + '[dns]\nlisten = "127.0.0.1:8053"\nupstreams = []\n'
    host.write(CONFIG_FILE, config)
    host.sh("systemctl restart muster")
    host.wait_until_healthy()
    host.write(CONFIG_FILE, config + "monitor_resolver = true\n")
    host.sh("systemctl reload muster")
    host.wait_until(lambda: resolver_problems(host), "the missing dnsmasq is reported")
    host.write("/run/dnsmasq.conf", (SOURCE / "examples/dns-servers/dnsmasq.conf").read_text())
    host.sh(f"systemd-run dnsmasq --no-daemon --no-resolv --server={DNS_SERVER} --conf-file=/run/dnsmasq.conf")
    host.wait_until_healthy()
    host.sh("muster resolv check")


@pytest.mark.parametrize("text, cause", [(f"nameserver {DNS_SERVER}\n", DNS_SERVER),
                                         (f"nameserver 127.0.0.1\nnameserver {DNS_SERVER}\noptions timeout:1 # rotate\n", "rotate")],
                         ids=["overwritten", "rotate"])
def test_bypass_is_a_problem(host, text, cause):
    prepare(host, "plain")
    host.sh("muster resolv install")
    host.write("/etc/resolv.conf", text)
    assert cause in host.wait_until(lambda: resolver_problems(host), "the bypass is reported")[0]
    assert not host.succeeds("muster", "status")
    assert 'muster_problem{kind="resolver"} 1' in host.fetch("http://localhost:61421/metrics")
    host.sh("muster resolv remove")
    host.wait_until_healthy()
