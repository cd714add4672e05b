"""The playbooks of deploy/ansible on three hosts. No client request may fail while they run."""

import json
import os
import secrets
import shutil
import tomllib
from typing import NamedTuple

import pytest

from testkit import mesos_masters, require_programs, run
from testkit.certificates import self_signed
from testkit.fleet import PLAYBOOKS, REPOSITORY_PORT, Run, private_fleet
from testkit.hosts import CONFIG_FILE
from testkit.lan import EXTERNAL_ADDRESS, EXTERNAL_NAME, GATEWAY
from testkit.releases import LAST_RELEASE
from testkit.skips import require_release

KEY_FILE, PASSWORD_FILE = "/etc/muster/gossip.key", "/etc/muster/mesos-password"
GATE = "Wait until muster is healthy"


class FirstRuns(NamedTuple):
    check: Run
    files_after_check: str
    installation: Run
    key: str


@pytest.fixture(scope="module")
def hosts_without_muster():
    with private_fleet() as fleet:
        yield fleet


@pytest.fixture(scope="module")
def first_runs(hosts_without_muster):
    fleet = hosts_without_muster
    check = fleet.try_playbook("site.yml", "--check", "--diff")
    files = "".join(host.sh("find /etc /usr/bin /var/cache -name 'muster*'") for host in fleet.hosts)
    return FirstRuns(check, files, fleet.playbook("site.yml", "--diff", "-vvv"), fleet.variables["vault_gossip_key"])


@pytest.fixture
def fleet(hosts_without_muster, first_runs):
    """The installed fleet. A case leaves it in the state that `fleet.variables` describes."""
    hosts_without_muster.check_clients()
    yield hosts_without_muster
    hosts_without_muster.check_clients()


def settings(**sections):
    """Returns the variable that adds sections to the example's configuration on all hosts."""
    gossip = {"cluster": "production", "join": "{{ groups['muster_observers'] }}"}
    return {"muster_config": {"mesos": {"observer": "no"}, "gossip": gossip, **sections}}


def installed_versions(fleet):
    return [host.sh("dpkg-query --show --showformat '${Version} ${db:Status-Status}' muster") for host in fleet.hosts]


def keys(fleet):
    return [host.read(KEY_FILE).split() for host in fleet.hosts]


def test_check_mode_on_fresh_hosts_only_reports(fleet, first_runs):
    assert first_runs.check.status == 0, first_runs.check.output
    assert first_runs.check.hosts_with("changed") == fleet.addresses
    assert '+cluster = "production"' in first_runs.check.output
    assert first_runs.files_after_check == ""


def test_installation_forms_a_cluster_and_hides_secrets(fleet, first_runs):
    for host in fleet.hosts:
        host.wait_until_healthy()
        assert host.sh("muster members").count(" alive ") == 3
        assert host.unit_property("muster", "UnitFileState") == "enabled"
    assert [host.succeeds("test", "-e", PASSWORD_FILE) for host in fleet.hosts] == [True, True, False]
    assert fleet.hosts[0].sh(f"stat -c '%U:%G %a' {KEY_FILE} {PASSWORD_FILE}").splitlines() == ["root:muster 640"] * 2
    for output in (first_runs.check.output, first_runs.installation.output):
        assert first_runs.key not in output
        assert f"+{mesos_masters.PASSWORD}" not in output and f'"{mesos_masters.PASSWORD}' not in output


def test_second_run_changes_nothing(fleet):
    pids = fleet.pids(), fleet.pids("dnsmasq")
    assert fleet.playbook("site.yml", muster_serial=3).hosts_with("changed") == []
    assert (fleet.pids(), fleet.pids("dnsmasq")) == pids


def test_wrong_password_stops_at_the_first_node(fleet):
    first, second, _ = fleet.hosts
    pids = fleet.pids()
    result = fleet.try_playbook("site.yml", vault_mesos_password="wrong", muster_wait_seconds=8)
    assert result.hosts_with("failed") == result.hosts_with("changed") == [first.address]
    assert result.failed_task() == GATE
    first.wait_until(lambda: "401" in first.run("muster", "status", "--wait", "0").stderr, "the gate names the cause")
    assert fleet.pids()[1:] == pids[1:]
    assert second.read(PASSWORD_FILE).strip() == mesos_masters.PASSWORD
    fleet.playbook("site.yml", "--limit", first.address)


def test_dead_upstream_stops_at_the_first_node(fleet):
    first = fleet.hosts[0]
    result = fleet.try_playbook("site.yml", muster_wait_seconds=8, **settings(dns={"zones": {"corp.example": [f"{GATEWAY}:5353"]}}))
    assert result.hosts_with("failed") == result.hosts_with("changed") == [first.address]
    assert result.failed_task() == GATE and "dns.zones" in result.output
    assert "corp.example" not in first.sh(f"cat $(ls -t {CONFIG_FILE}.*~ | head -1)")

    fleet.playbook("site.yml", "--limit", first.address, muster_wait_seconds=0, **settings(dns={"zones": {"corp.example": [f"{GATEWAY}:5353"]}}))
    fleet.playbook("site.yml", "--limit", first.address)


def test_first_installation_survives_ordinary_obstacles(fleet):
    """A held dpkg lock, a repository that no longer exists, a computed number and an occupied port."""
    host = fleet.hosts[2]  # it installs a file
    host.sh("cp /run/systemd/transient/client.service /root; systemctl stop client; apt-get purge -y muster")
    host.write("/etc/apt/sources.list.d/gone.list", f"deb [trusted=yes] http://{GATEWAY}:{REPOSITORY_PORT}/gone stable main\n")
    # The lock is held until the role has tried to install the package.
    host.write("/root/hold-lock.py", "import fcntl, subprocess, time\nlock = open('/var/lib/dpkg/lock-frontend', 'w')\nfcntl.lockf(lock, fcntl.LOCK_EX)\n"
               "while 'deb=/var/cache/muster.deb' not in subprocess.getoutput('journalctl --since=-5s'): time.sleep(0.5)\ntime.sleep(10)\n")
    host.sh("systemd-run python3 /root/hold-lock.py")
    host.sh("systemd-run --unit=other-dns python3 -c \"import socket, time; s = socket.create_server(('127.0.0.1', 53)); time.sleep(900)\"")
    computed = settings(dns={"workers": "{{ [ansible_facts.processor_vcpus, 2] | min }}"})

    result = fleet.try_playbook("site.yml", "--limit", host.address, **computed)
    assert "RETRYING" in result.output
    assert result.status != 0 and "cannot listen on 127.0.0.1:53" in result.output

    host.sh("rm /etc/apt/sources.list.d/gone.list")
    fleet.playbook("site.yml", "--limit", host.address, muster_resolver="unmanaged", **settings(dns={"listen": "127.0.0.1:8053"}))
    host.sh("systemctl stop other-dns")
    fleet.playbook("site.yml", "--limit", host.address)
    host.sh("cp /root/client.service /run/systemd/system; systemctl daemon-reload; systemctl start client")


def test_dnsmasq_keeps_its_port_and_loses_the_conflicting_settings(fleet):
    host = fleet.hosts[1]
    active = host.sh("grep -hv '^#' /etc/dnsmasq.d/[0-9]*").split()
    assert active == ["dns-forward-max=5096", "rebind-domain-ok=", "addn-hosts=/etc/hosts", "bogus-priv"]
    assert "dnsmasq" in host.sh("ss -Hlunp src 127.0.0.1:53")
    assert "muster" not in host.read("/etc/resolv.conf")


def test_configuration_change_restarts_only_if_necessary(fleet):
    pids = fleet.pids()
    vips = [{"name": "db:5432", "backends": ["10.0.0.3:5432"]}, {"name": "cache:6379", "backends": ["10.0.0.3:6379"]}]
    dns = {"zones": {"corp.example": ["10.0.0.54"]}, "cache_megabytes": 8, "monitor_resolver": True}
    fleet.variables.update(settings(dns={**dns, "query_log": None}, vip=vips))

    assert fleet.playbook("site.yml", "--check", muster_serial=3).hosts_with("changed") == fleet.addresses
    assert "corp.example" not in fleet.hosts[0].read(CONFIG_FILE)

    fleet.playbook("site.yml", muster_serial=3)
    written = tomllib.loads(fleet.hosts[0].read(CONFIG_FILE))
    assert (written["dns"], written["vip"]) == (dns, vips)
    assert fleet.pids() == pids
    for host in fleet.hosts:
        host.wait_until(lambda: "db" in host.sh("muster vips"), "the static VIP exists")

    fleet.variables.update(settings(dns={"ttl_seconds": 7}, network={"dcos": {"subnet": "9.0.0.0/8"}}))
    fleet.playbook("site.yml")
    assert not set(fleet.pids()) & set(pids)
    assert all(host.succeeds("test", "-e", "/etc/muster/cni/dcos.json") for host in fleet.hosts)
    assert fleet.playbook("site.yml", "--check", muster_serial=3).hosts_with("changed") == []


def test_invalid_configuration_is_not_written_and_the_next_run_applies_the_secret(fleet):
    first = fleet.hosts[0]
    pids, before = fleet.pids(), first.read(CONFIG_FILE)
    result = fleet.try_playbook("site.yml", vault_mesos_password="wrong", **settings(dns={"nonsense": 1}))
    assert result.hosts_with("failed") == [first.address]
    assert "dns.nonsense" in result.output
    assert (fleet.pids(), first.read(CONFIG_FILE)) == (pids, before)

    # The password file no longer differs, but the daemon has not used it yet.
    result = fleet.try_playbook("site.yml", vault_mesos_password="wrong", muster_wait_seconds=8)
    assert (result.hosts_with("failed"), result.failed_task()) == ([first.address], GATE)
    fleet.playbook("site.yml", "--limit", first.address)


def test_invalid_fragment_prevents_the_restart_for_a_new_secret(fleet):
    first, fragment = fleet.hosts[0], "/etc/muster/conf.d/other-role.toml"
    pids = fleet.pids()
    first.write(fragment, "nonsense = 1\n")
    result = fleet.try_playbook("site.yml", "--limit", first.address, muster_secrets={"unused": "secret"})
    first.sh(f"rm {fragment} /etc/muster/unused")
    assert result.status != 0 and "other-role.toml:1" in result.output
    assert fleet.pids() == pids


def test_key_rotation(fleet):
    old, new = fleet.variables["vault_gossip_key"], secrets.token_hex(32)
    pids = fleet.pids()
    fleet.variables["vault_gossip_key"] = new
    assert "rotate-key.yml" in fleet.try_playbook("site.yml").output
    fleet.playbook("rotate-key.yml", "--check")
    assert keys(fleet) == [[old]] * 3

    output = fleet.playbook("rotate-key.yml", "-vvv").output
    assert keys(fleet) == [[new]] * 3
    assert old not in output and new not in output
    assert fleet.playbook("rotate-key.yml").hosts_with("changed") == []
    assert fleet.playbook("site.yml", muster_serial=3).hosts_with("changed") == []
    assert fleet.pids() == pids


def test_interrupted_key_rotation_can_be_repeated(fleet):
    old, new = fleet.variables["vault_gossip_key"], secrets.token_hex(32)
    fleet.variables["vault_gossip_key"] = new
    for host in fleet.hosts[:2]:  # the last of these runs leaves only the third node without the key
        assert fleet.try_playbook("rotate-key.yml", "--limit", host.address, muster_wait_seconds=2).failed_task() == "Encrypt with the new key"
    assert keys(fleet) == [[old, new], [old, new], [old]]

    fleet.hosts[2].run("muster", "keys", "add", input=new, check=True)
    fleet.hosts[0].wait_until(lambda: fleet.hosts[0].run("muster", "keys", "use", "-", input=new).returncode == 0, "the new key is primary")
    assert fleet.try_playbook("rotate-key.yml", "--limit", fleet.addresses[0], muster_wait_seconds=2).status != 0
    assert keys(fleet) == [[new, old], [old, new], [old, new]]
    fleet.check_clients()

    fleet.playbook("rotate-key.yml")
    assert keys(fleet) == [[new]] * 3
    for host in fleet.hosts:
        host.wait_until_healthy()


def test_upgrade_and_rollback(fleet):
    pids = fleet.pids()
    fleet.select_version("1.1")
    assert fleet.playbook("site.yml", "--check", muster_serial=3).hosts_with("changed") == fleet.addresses
    assert installed_versions(fleet) == ["1.0 installed"] * 3
    fleet.playbook("site.yml")
    assert installed_versions(fleet) == ["1.1 installed"] * 3
    assert not set(fleet.pids()) & set(pids)

    # The version to install rejects a key of the current file, as an older release would.
    pids = fleet.pids()
    for host in (fleet.hosts[0], fleet.hosts[2]):
        host.sh(f"printf '[newer_feature]\\nenabled = true\\n' >>{CONFIG_FILE}")
    fleet.select_version("1.0")
    fleet.playbook("site.yml", muster_serial=[1, 2])
    assert installed_versions(fleet) == ["1.0 installed"] * 3
    assert not set(fleet.pids()) & set(pids)

    result = fleet.try_playbook("site.yml", muster_version="9.9")
    assert result.hosts_with("failed") == fleet.addresses[:1]


def test_upgrade_from_the_last_release(fleet):
    host, program = fleet.hosts[0], require_release() / "muster"
    shutil.copy(fleet.build_package(LAST_RELEASE, program), host.root / "root/old.deb")
    host.sh("dpkg --install /root/old.deb")
    assert host.status()["version"].startswith(LAST_RELEASE)
    fleet.playbook("site.yml", "--limit", host.address, "--check")
    fleet.playbook("site.yml", "--limit", host.address)
    assert not host.status()["version"].startswith(LAST_RELEASE)


def test_upgrade_stops_at_a_configuration_that_only_the_old_version_accepts(fleet):
    """The token would travel in clear text although a CA bundle is set."""
    host, program = fleet.hosts[0], require_release() / "muster"
    shutil.copy(fleet.build_package("0.9.0", program), host.root / "root/old.deb")
    marathon = {"urls": [f"http://{GATEWAY}:9"], "token_file": PASSWORD_FILE, "ca_file": "/etc/muster/ca.pem"}
    host.write(marathon["ca_file"], self_signed("marathon.example").certificate, mode="644")
    host.sh("dpkg --install /root/old.deb")
    fleet.playbook("site.yml", "--limit", host.address, muster_package_file=str(fleet.build_package("0.9.0")), muster_wait_seconds=0,
                   **settings(marathon=marathon))
    pids = fleet.pids()
    for _ in range(2):  # the second run finds the package half-configured
        result = fleet.try_playbook("site.yml", **settings(marathon=marathon))
        assert result.hosts_with("failed") == [host.address] and "clear text" in result.output
        assert fleet.pids() == pids
        fleet.check_clients()

    fleet.playbook("site.yml", "--limit", host.address)
    assert installed_versions(fleet)[0] == f"{fleet.variables['muster_version']} installed"
    assert fleet.pids()[0] != pids[0]


def test_docker_setup(fleet):
    host = fleet.hosts[1]  # its containers used dnsmasq so far
    host.write("/etc/docker/daemon.json", json.dumps({"dns": [host.address], "log-driver": "journald"}))
    host.write("/usr/bin/docker", '#!/bin/sh\n[ "$3" != version ] || echo 20.10.24\n', mode="755")
    host.sh("cp /bin/sleep /usr/sbin/dockerd; systemd-run --unit docker /usr/sbin/dockerd 1d\n"
            "ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0")
    docker = host.unit_property("docker", "MainPID")

    def apply(*options, **variables):
        return fleet.playbook("site.yml", "--limit", host.address, *options, muster_docker=True, **variables)

    assert apply("--check").hosts_with("changed") == [host.address]
    assert "172.17.0.1" not in host.read("/etc/docker/daemon.json")
    assert "restart Docker" in apply().output
    assert json.loads(host.read("/etc/docker/daemon.json")) == {"dns": ["172.17.0.1", host.address], "log-driver": "journald"}
    assert host.unit_property("docker", "MainPID") == docker
    container_lookups = f"mount --bind /run/resolv.docker /etc/resolv.conf; getent hosts app0.marathon.mesos && getent hosts {EXTERNAL_NAME}"
    host.write("/run/resolv.docker", "nameserver 172.17.0.1\n")
    assert EXTERNAL_ADDRESS in host.run("unshare", "--mount", "sh", "-ec", container_lookups, check=True).stdout

    apply(muster_docker_restart=True)
    assert host.unit_property("docker", "MainPID") != docker
    assert apply(muster_docker_restart=True).hosts_with("changed") == []


def test_ansible_lint_passes(directory):
    require_programs("ansible-lint")
    environment = {**os.environ, "HOME": str(directory), "LC_ALL": "C.UTF-8"}
    done = run("ansible-lint", "--offline", "--strict", "--project-dir", PLAYBOOKS, cwd=PLAYBOOKS, env=environment, input="", timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
