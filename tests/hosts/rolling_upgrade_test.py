"""A rolling upgrade from the last release, and the rollback, with the manual's commands and under traffic."""

import shutil
import time

from testkit.fleet import BACKEND, private_fleet
from testkit.releases import LAST_RELEASE
from testkit.skips import require_release

RESET_SECONDS = 20  # the manual's limit for resetting a connection

# Opens a VIP connection and a direct one every second, and leaves them idle. When the file exists, it sends a request over each.
POOL_CLIENT = f"""
import os, socket, time

pool = []
while not os.path.exists("/run/use-pool"):
    pool += [socket.create_connection(target, 30) for target in [("app0.marathon.l4lb.thisdcos.directory", 80), ("{BACKEND}", 31000)]]
    time.sleep(1)
for connection in pool:
    connection.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
    assert connection.makefile("rb").read().endswith(b"response from app0")
print(len(pool), "connections work")
"""
POOL_LOG = "/run/pool.log"


def install_on_each_host(fleet, package):
    """Returns the versions that the daemons report afterwards."""
    for host in fleet.hosts:
        shutil.copy(package, host.root / "root/next.deb")
        host.sh("apt-get install -y --allow-downgrades -o Dpkg::Options::=--force-confold /root/next.deb; muster status --wait 60", timeout=180)
        fleet.check_clients()
    return {host.status()["version"].split()[0] for host in fleet.hosts}


def test_upgrade_and_rollback_fail_no_request_and_reset_no_idle_connection():
    program = require_release() / "muster"
    with private_fleet() as fleet:
        fleet.playbook("site.yml", muster_serial=3)
        old, new = fleet.build_package(LAST_RELEASE, program), fleet.build_package("1.0")
        assert install_on_each_host(fleet, old) == {LAST_RELEASE}
        for host in fleet.hosts:
            host.run("systemd-run", "--unit=pool", "--setenv=RES_OPTIONS=timeout:30", f"--property=StandardOutput=append:{POOL_LOG}",
                     "python3", "-c", POOL_CLIENT, check=True)

        assert LAST_RELEASE not in install_on_each_host(fleet, new)
        time.sleep(RESET_SECONDS)
        assert install_on_each_host(fleet, old) == {LAST_RELEASE}

        for host in fleet.hosts:
            host.sh("touch /run/use-pool")
            host.wait_until(lambda: not host.is_active("pool"), "the pool client ends")
            log = host.read(POOL_LOG)
            assert log.endswith(" connections work\n") and int(log.split()[0]) >= RESET_SECONDS, log
        fleet.check_clients()
