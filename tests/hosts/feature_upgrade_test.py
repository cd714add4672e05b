"""A site with the overlay, the ingress and direct return follows the changelog from the last release to this one, and back. No request may fail."""

import contextlib
import shutil

import pytest

from testkit.busy_site import POLICY_FILE, BusySite
from testkit.hosts import DEB, INSTALL_TIMEOUT
from testkit.outside import CLIENTS
from testkit.programs import run
from testkit.release_package import release_package
from testkit.releases import LAST_RELEASE, missing_history_reason
from testkit.skips import require_release, skip

EDGE_FILE = "/etc/muster/conf.d/edge.toml"


def set_policy_mode(host, mode):
    host.write(POLICY_FILE, f'[policy]\nmode = "{mode}"\n')


def check_cluster(cluster):
    """Checks the clients first, and then that no host reports a problem."""
    cluster.check_clients()
    for host in cluster.hosts:
        host.wait_until_healthy()


def check_installed(cluster, host, version):
    """Verifies a host after an installation. The cluster, whose versions may be mixed, then handles a deployment and a route change."""
    host.sh("muster status --wait 60", timeout=INSTALL_TIMEOUT)
    assert host.status()["version"].split()[0] == version
    host.wait_until(lambda: any(one["path"] == "ingress" and one["result"] == "passed" for one in host.status()["self_test"]),
                    "HAProxy runs this version's configuration")
    assert host.is_active("muster-edge-certs-watch") and host.sh("systemctl --failed --no-legend") == ""
    cluster.move_direct_connections(host)
    cluster.deploy(cluster.hosts[host.number % 3])
    check_cluster(cluster)


@pytest.mark.parametrize("mode", ["enforce", "off"])
def test_upgrade_and_rollback_fail_no_request(site, mode):
    """With the mode off, the site has policy labels, and starts to enforce them during the upgrade."""
    programs = require_release()
    if reason := missing_history_reason():
        skip(reason)
    old_deb = release_package(site.image.deb, programs, site.lan.directory)
    new_version = run("dpkg-deb", "--field", site.image.deb, "Version", check=True).stdout.strip()
    with contextlib.ExitStack() as cleanup:
        cluster = BusySite(site, cleanup, old_deb, f'mode = "{mode}"')
        cluster.start_clients()
        if mode == "off":
            for host in cluster.hosts:
                set_policy_mode(host, "audit")
                host.sh("systemctl reload muster")
        check_cluster(cluster)

        for host in cluster.hosts:
            host.write(EDGE_FILE, f'[edge]\ninternal_networks = ["10.0.0.0/8", "{CLIENTS}"]\n')
            host.sh(f"apt-get install -y {DEB}", timeout=INSTALL_TIMEOUT)
            check_installed(cluster, host, new_version)
            assert cluster.is_policy_enforced() == (mode == "enforce")
        if mode == "off":
            for host in cluster.hosts:
                host.sh(f"rm {POLICY_FILE}; systemctl reload muster")
                cluster.check_clients()  # until the last host has followed, the status reports the mixed modes
            check_cluster(cluster)
            assert cluster.is_policy_enforced()

        for host in cluster.hosts:
            set_policy_mode(host, "enforce")
            shutil.copy(old_deb, host.root / "root/old.deb")
            host.sh(f"rm {EDGE_FILE}; dpkg-deb -x /root/old.deb /tmp/old; /tmp/old/usr/bin/muster check-config\n"
                    "apt-get install -y --allow-downgrades -o Dpkg::Options::=--force-confold /root/old.deb\n"
                    "nft delete table inet muster_dns", timeout=INSTALL_TIMEOUT)
            check_installed(cluster, host, LAST_RELEASE)
            assert cluster.is_policy_enforced()

        connections = sum(len(clients.connections) for clients in cluster.open_connections.values())
        print(f"{cluster.check_clients()} requests and {connections} open connections, without a failure")
