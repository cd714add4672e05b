"""The documented installation serves clients, before and after a reboot."""

import secrets

from testkit.hosts import MESOS_CONFIG

GOSSIP_CONFIG = '[gossip]\njoin = ["10.0.0.11", "10.0.0.12"]\nkey_file = "/etc/muster/gossip.key"\n'


def test_single_host(host):
    host.install_muster()
    assert not host.is_active("muster")
    host.start_muster()
    host.sh("muster resolv install")
    host.check_clients()
    host.reboot()
    host.check_clients()
    assert host.sh("systemctl --failed --no-legend") == ""


def test_host_learns_the_cluster_by_gossip_after_a_reboot(site):
    observer, follower = site.add_host(), site.add_host()
    key = secrets.token_hex(32)
    for host, role in ((observer, ""), (follower, 'observer = "no"\n')):
        host.install_muster(MESOS_CONFIG + role + GOSSIP_CONFIG)
        host.write("/etc/muster/gossip.key", key, mode="640", group="muster")
        host.start_muster()
        host.sh("muster resolv install")
    follower.check_clients()

    # The saved state does not contain this app, so the follower can only learn of it from the observer.
    follower.power_off()
    site.lan.add_app("api")
    follower.boot()
    follower.wait_until(lambda: follower.reaches_vip("api"), "the new VIP responds")
    follower.check_clients()

    observer.reboot()
    site.lan.add_app("db")
    follower.wait_until(lambda: follower.reaches_vip("db"), "the new VIP responds")
    observer.check_clients()
    follower.check_clients()
