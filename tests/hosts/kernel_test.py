"""The installed package in a virtual machine with Debian 12's own kernel, with each driver under the packaged unit."""

import pytest

from testkit import require_programs, skip
from testkit.hosts import CONFIG_FILE, MESOS_CONFIG, private_site
from testkit.qemu import debian_kernel

DROP_INS = "/etc/systemd/system/muster.service.d"
SYSCTL_PROBE = """cd /proc/sys/net/ipv4
for name in vs/conntrack vs/expire_nodest_conn vs/expire_quiescent_template ip_forward; do
  if (echo 1 >$name) 2>/dev/null; then echo $name; fi
done >/var/lib/muster/writable
"""


@pytest.fixture(scope="module")
def host():
    require_programs("qemu-system-x86_64", "mkfs.ext4")
    kernel = debian_kernel("debian12")
    with private_site() as site:
        host = site.add_host()
        host.install_muster()  # in a container, because apt is slow under emulation
        host.move_to_virtual_machine(kernel)
        assert host.sh("uname -r").startswith("6.1.")
        host.start_muster()
        host.sh("muster resolv install")
        yield host


@pytest.mark.parametrize("driver", ["auto", "ipvs", "bpf"])
def test_vip_names_and_metrics_work_after_a_reboot(host, driver):
    host.sh(f"rm -rf {DROP_INS}")
    if driver == "bpf":
        if "libbpf" not in host.sh("dpkg-query --show --showformat '${Depends}' muster"):
            skip("the package was built without the bpf driver")
        host.sh(f"install -D -m 644 /usr/share/doc/muster/examples/bpf.conf {DROP_INS}/bpf.conf")
    host.write(CONFIG_FILE, MESOS_CONFIG + ("" if driver == "auto" else f'[lb]\ndriver = "{driver}"\n'))
    host.reboot()
    host.check_clients()
    assert host.status()["lb"]["driver"] == driver.replace("auto", "nft")
    assert host.sh("systemctl --failed --no-legend") == ""


def test_unit_can_write_only_the_sysctls_of_ipvs(host):
    host.write("/usr/local/bin/probe", f"#!/bin/sh\n{SYSCTL_PROBE}", mode="755")
    host.write(f"{DROP_INS}/probe.conf", "[Service]\nExecStartPre=/usr/local/bin/probe\n")
    host.sh("systemctl daemon-reload; systemctl restart muster")
    assert host.read("/var/lib/muster/writable").split() == ["vs/conntrack", "vs/expire_nodest_conn", "vs/expire_quiescent_template"]
