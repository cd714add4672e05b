"""The contents of the .deb, the sandboxes of its units, and their behavior when the daemon fails or is removed."""

import concurrent.futures
import json
import re
import shutil
import socket
import struct
import threading

import pytest

from testkit import require_programs, run
from testkit.certificates import self_signed
from testkit.hosts import CONFIG_FILE, DEB, MESOS_CONFIG, private_site
from testkit.images import muster_deb
from testkit.lan import BACKEND, DNS_SERVER, WEB_NAME
from testkit.skips import require_release

FILES = """usr/share/muster/muster.toml usr/bin/muster usr/libexec/muster-netns usr/libexec/muster-edge-certs usr/libexec/muster-ipset
usr/libexec/cni/muster-cni lib/systemd/network/0-muster.network usr/lib/NetworkManager/conf.d/muster.conf
lib/systemd/system/muster.service lib/systemd/system/muster-edge.service lib/systemd/system/muster-netns.service
lib/systemd/system/muster-netns.socket lib/systemd/system/muster-ipset.service lib/systemd/system/muster-ipset.socket
lib/systemd/system/muster-docker.service lib/systemd/system/muster-docker.timer
usr/share/man/man1/muster.1.gz usr/share/man/man5/muster.toml.5.gz usr/share/bash-completion/completions/muster
usr/share/zsh/vendor-completions/_muster""".split()
NET_BIND_SERVICE, NET_ADMIN, NET_RAW, SYS_ADMIN = 1 << 10, 1 << 12, 1 << 13, 1 << 21
CONTAINERS = "/var/lib/muster/network/containers"


def configure(host, extra=""):
    host.write(CONFIG_FILE, MESOS_CONFIG + extra)
    host.sh("systemctl restart muster")
    host.wait_until_ready()


def main_pid(host, unit="muster"):
    return host.unit_property(unit, "MainPID")


def signal_and_wait_for_restart(host, signal):
    pid = main_pid(host)
    host.sh(f"kill -{signal} {pid}")
    host.wait_until(lambda: main_pid(host) not in (pid, "0"), "systemd restarts the daemon")
    host.wait_until_ready()


def check_sandbox(host, unit, capabilities):
    """Returns the fields of the main process's /proc/PID/status."""
    status = dict(re.findall(r"^(\w+):\s*(\S+)", host.read(f"/proc/{main_pid(host, unit)}/status"), re.M))
    assert [int(status[name], 16) for name in ("CapPrm", "CapEff", "CapBnd")] == [capabilities] * 3
    assert (status["NoNewPrivs"], status["Seccomp"]) == ("1", "2")
    assert float(re.findall(r"\d+\.\d", host.sh(f"systemd-analyze security --no-pager {unit}").splitlines()[-1])[0]) <= 2.0
    return status


def trace_steps(host):
    return json.loads(host.run("muster", "trace", "web:80", "--json").stdout)["steps"]


def succeeds_as(host, user, script):
    return host.succeeds("setpriv", "--reuid", user, "--regid", user, "--init-groups", "sh", "-c", script)


def owner_and_mode(host, path):
    return host.sh(f"stat -c '%U:%G %a' {path}").strip()


def test_lintian_finds_no_error():
    require_programs("lintian")
    # A package that is built for a test has the build host as its maintainer, and is not compressed.
    tags = ("bogus-mail-host", "bogus-mail-host-in-debian-changelog", "root-in-contact",
            "uses-no-compression-for-control-tarball", "uses-no-compression-for-data-tarball")
    run("lintian", "--suppress-tags", ",".join(tags), "--fail-on", "error", muster_deb(), check=True, timeout=600)


class TestRunningUnit:
    @pytest.fixture(scope="class")
    def shared_host(self):
        with private_site() as site:
            host = site.add_host()
            host.install("haproxy", "ipset", "iptables")
            host.install_muster()
            host.start_muster()
            yield host

    @pytest.fixture
    def host(self, shared_host):
        shared_host.sh("rm -rf /run/systemd/system/muster.service.d; systemctl daemon-reload; systemctl stop muster")
        configure(shared_host)
        return shared_host

    def test_daemon_has_two_capabilities_and_programs_the_kernel(self, host):
        status = check_sandbox(host, "muster", NET_ADMIN | NET_BIND_SERVICE)
        assert int(status["CapAmb"], 16) == NET_ADMIN | NET_BIND_SERVICE
        assert status["Uid"] == host.sh("id -u muster").strip()
        assert "muster" in host.sh("nft list tables")
        host.wait_until(lambda: any(step["step"] == "kernel" and step["good"] for step in trace_steps(host)), "the kernel has the VIP")
        assert BACKEND in host.sh(f"muster resolve {WEB_NAME}")
        host.wait_until(lambda: host.succeeds("test", "-s", "/var/lib/muster/state"), "the state is saved")

    def test_check_recognizes_the_daemon_and_a_second_daemon_refuses_to_start(self, host):
        assert re.search(r"^ *good +127\.0\.0\.1:53\b.*muster", host.sh("muster check"), re.M)
        settings = ("dns.listen=127.0.0.1:5300", "metrics.listen=127.0.0.1:6000", "gossip.enabled=false", 'control.socket=""', 'state.directory=""')
        second = host.run("muster", "agent", *(f"--set={setting}" for setting in settings))
        assert second.returncode == 1 and "lb.enabled" in second.stdout + second.stderr

    def test_namespace_is_served_through_the_helper_and_cleaned_up(self, host):
        def register():
            host.sh("mkdir -p /run/dcos/cni/l4lb; echo /run/netns/web >/root/web; mv /root/web /run/dcos/cni/l4lb/web")
            host.wait_until(lambda: host.status()["lb"]["namespaces"]["served"] == 1 and "vips_tcp" in table(), "the namespace is served")

        def table():
            return host.run("ip", "netns", "exec", "web", "nft", "list", "table", "ip", "muster").stdout

        host.sh("systemctl enable --now muster-netns.socket; ip netns add web")
        register()
        check_sandbox(host, "muster-netns", NET_ADMIN | SYS_ADMIN)
        host.sh("rm /run/dcos/cni/l4lb/web")
        host.wait_until(lambda: not table(), "the table is removed with the registration")
        register()
        configure(host, "[lb]\nnamespace_folders = []\n")
        host.wait_until(lambda: not table(), "the table is removed with the setting")
        host.sh("rm /run/dcos/cni/l4lb/web; ip netns del web")

    def test_ipset_helper_starts_on_a_request(self, host):
        host.sh("systemctl stop muster-ipset.service")
        configure(host)
        assert owner_and_mode(host, "/run/muster-ipset.sock") == "root:muster 660"
        assert not host.is_active("muster-ipset.service")
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as client:
            client.settimeout(60)
            client.connect(f"/proc/{host.machine.pid}/root/run/muster-ipset.sock")
            client.send(b"remove")
            assert client.recv(65536) == b"ok"
        check_sandbox(host, "muster-ipset", NET_ADMIN | NET_RAW)

    def test_haproxy_and_the_daemon_cannot_read_each_others_secrets(self, host):
        assert host.is_active("muster-edge.path") and not host.is_active("muster-edge")
        host.sh("systemctl start muster-netns.socket")
        configure(host, '[edge]\ngroups = ["external"]\n')
        host.wait_until(lambda: host.is_active("muster-edge") and host.succeeds("muster", "status"), "HAProxy runs")
        check_sandbox(host, "muster-edge", NET_BIND_SERVICE)
        assert succeeds_as(host, "muster", "test -w /run/muster-edge/stats.sock")
        assert not succeeds_as(host, "muster", "ls /etc/muster/certs || cat /var/lib/muster-edge/certificates/*")
        assert not succeeds_as(host, "muster-edge", "muster keys list")
        for path in ("/run/muster/control.sock", "/run/muster-netns.sock", "/run/muster-ipset.sock"):
            assert host.succeeds("test", "-S", path) and not succeeds_as(host, "muster-edge", f"test -w {path}"), path
        for path in ("/var/lib/muster/state", CONFIG_FILE, "/etc/muster/certs"):
            assert not succeeds_as(host, "muster-edge", f"test -r {path}"), path
        configure(host)
        assert owner_and_mode(host, "/var/lib/muster/edge") == "muster:muster-edge 2750"
        host.sh("systemctl stop muster-edge")

    def test_reload_keeps_the_process(self, host):
        pid = main_pid(host)
        host.write(CONFIG_FILE, MESOS_CONFIG + '[log]\nlevel = "debug"\n')
        host.sh("systemctl reload muster")
        host.wait_until(lambda: re.search("SIGHUP|reload", host.journal(f"_PID={pid}")), "the daemon reloads its configuration")
        assert main_pid(host) == pid

    def test_watchdog_restarts_only_a_hung_daemon(self, host):
        assert host.unit_property("muster", "WatchdogUSec") == "30s"
        host.write("/run/systemd/system/muster.service.d/quick.conf", "[Service]\nWatchdogSec=5s\nTimeoutAbortSec=1s\n")
        host.sh("systemctl daemon-reload; systemctl restart muster")
        pid, pings = main_pid(host), set()
        host.wait_until(lambda: pings.add(host.unit_property("muster", "WatchdogTimestampMonotonic")) or len(pings) > 4, "the daemon sends pings")
        assert main_pid(host) == pid
        signal_and_wait_for_restart(host, "STOP")

    def test_dns_queries_wait_during_a_restart_and_a_crash(self, host):
        query = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + b"".join(bytes([len(label)]) + label for label in f"{WEB_NAME}.".encode().split(b".")) + b"\0\1\0\1"
        responses, stop = [], threading.Event()

        def send_queries(client):
            while not stop.wait(0.002):
                client.send(query)
                try:
                    responses.append(client.recv(512))  # raises an error if the query was refused
                except TimeoutError:  # a query that the killed daemon had read is lost
                    pass

        host.wait_until(lambda: host.succeeds("test", "-s", "/var/lib/muster/state"), "the state is saved")
        with host.namespace.open_socket(socket.SOCK_DGRAM, timeout=2) as client, concurrent.futures.ThreadPoolExecutor() as pool:
            client.connect(("127.0.0.1", 53))
            sender = pool.submit(send_queries, client)
            try:
                host.wait_until(lambda: responses, "the daemon responds")
                host.sh("systemctl restart muster")
                signal_and_wait_for_restart(host, "KILL")
                count = len(responses)
                host.wait_until(lambda: len(responses) > count or sender.done(), "the new daemon responds")
            finally:
                stop.set()
            sender.result()
        assert all(response[3] & 15 == 0 and response[7] > 0 for response in responses)

    def test_failed_start_leaves_no_socket_open(self, host):
        """Clients are then refused, and use their next server immediately."""
        assert host.unit_property("muster", "NFileDescriptorStore") != "0"
        host.write(CONFIG_FILE, MESOS_CONFIG + 'token_file = "/etc/muster/late"\n')
        assert not host.succeeds("systemctl", "restart", "muster")
        host.wait_until(lambda: host.unit_property("muster", "NFileDescriptorStore") == "0", "systemd closes the sockets")


def test_installation_is_complete_and_enables_nothing(host):
    host.install_muster(config=None)
    assert not {f"/{file}" for file in FILES} - set(host.sh("dpkg --listfiles muster").split())
    assert "mesos.password_file" in host.sh("zcat /usr/share/man/man5/muster.toml.5.gz")
    assert owner_and_mode(host, "/etc/muster") == owner_and_mode(host, "/etc/muster/conf.d") == "root:muster 750"
    assert "muster" not in host.sh("systemd-analyze verify --man=no muster.service")
    host.sh("muster check-config")
    for unit in ("muster", "muster-netns.socket"):
        assert not host.succeeds("systemctl", "is-enabled", unit) and not host.is_active(unit)


def test_unattended_installation_keeps_an_existing_file_and_drafts_validate(host):
    host.write(CONFIG_FILE, MESOS_CONFIG + "# written first\n")
    host.sh(f"apt-get update -qq; apt-get install -y {DEB} </dev/null", timeout=600)
    assert host.read(CONFIG_FILE).endswith("# written first\n")
    host.sh(f"install -D -m 600 {CONFIG_FILE} /root/private/source; muster check-config /root/private/source\n"
            "muster check-config /root/private/source --as /etc/muster/conf.d/role.toml")
    host.write("/etc/muster/conf.d/role.toml", "", mode="600")
    assert "conf.d/role.toml: user muster cannot read" in host.run("muster", "check-config").stderr


def test_upgrade_fails_without_stopping_a_daemon_whose_configuration_is_rejected(host):
    host.install_muster("")
    # The file alone has no masters, so the validation must use the unit's variable.
    # Only the unit's group can read the token.
    host.write("/etc/muster/token", "secret\n", mode="640", group="adm")
    host.write(CONFIG_FILE, 'mesos.token_file = "token"\n')
    host.write("/run/systemd/system/muster.service.d/own.conf",
               f"[Service]\nSupplementaryGroups=adm\nEnvironment=MUSTER_MESOS_MASTERS={re.search('http://[0-9.:]+', MESOS_CONFIG)[0]}\n")
    host.sh("systemctl daemon-reload; systemctl enable --now muster; muster status --wait 60")
    pid = main_pid(host)
    host.write("/etc/muster/conf.d/role.toml", "nonsense = 1\n")
    refused = host.run("apt-get", "install", "-y", "--reinstall", DEB)
    assert refused.returncode != 0 and "role.toml:1" in refused.stdout + refused.stderr
    assert main_pid(host) == pid
    host.sh("rm /etc/muster/conf.d/role.toml; dpkg --configure muster; muster status --wait 60")
    assert main_pid(host) != pid

    host.write("/run/systemd/system/muster.service.d/fail.conf", "[Service]\nExecStart=\nExecStart=/bin/false\n")
    failed = host.run("dpkg", "-i", DEB)
    assert failed.returncode != 0 and "journalctl -u muster" in failed.stderr
    assert not host.succeeds("dpkg", "--configure", "muster")


def test_upgrade_stops_if_the_old_version_would_send_a_secret_in_clear_text(host):
    host.install_muster()
    shutil.copyfile(require_release() / "muster", host.root / "usr/bin/muster")
    host.write("/etc/muster/token", "secret\n", mode="640", group="muster")
    host.write("/etc/muster/conf.d/token.toml", 'mesos.token_file = "/etc/muster/token"\n')
    host.write("/etc/muster/ca.pem", self_signed("master.example").certificate, mode="644")
    host.write("/etc/muster/conf.d/unused.toml", 'mesos.ca_file = "/etc/muster/ca.pem"\n')
    host.start_muster()
    host.sh("muster resolv install")
    pid = main_pid(host)
    refused = host.run("apt-get", "install", "-y", "--reinstall", DEB)
    assert refused.returncode != 0 and "clear text" in refused.stdout + refused.stderr
    assert main_pid(host) == pid
    host.check_clients()
    host.sh("rm /etc/muster/conf.d/unused.toml; dpkg --configure muster; muster status --wait 60")
    assert main_pid(host) != pid


def test_configuration_survives_a_release_in_which_it_is_a_conffile(host):
    host.install_muster()
    host.sh(f"""dpkg -P muster; dpkg-deb -R {DEB} /root/old; cd /root/old
        cp usr/share/muster/muster.toml etc/muster/; echo {CONFIG_FILE} >DEBIAN/conffiles
        sed -i 's/^Version: .*/Version: 0.4.0/' DEBIAN/control; dpkg-deb -Znone -b . /root/old.deb; dpkg -i /root/old.deb""")
    host.write(CONFIG_FILE, MESOS_CONFIG)
    host.sh(f"dpkg -i {DEB} </dev/null")
    assert host.read(CONFIG_FILE) == MESOS_CONFIG


def test_containers_start_and_stop_without_the_daemon(host):
    def plugin(command, name):
        host.sh(f"CNI_COMMAND={command} CNI_CONTAINERID={name} CNI_NETNS=/run/netns/{name} CNI_IFNAME=eth0 "
                "/usr/libexec/cni/muster-cni </etc/muster/cni/dcos.json")

    def start(name):
        """Returns the files that report containers to the daemon."""
        host.sh(f"ip netns add {name}")
        plugin("ADD", name)
        assert " src 9.0.11." in host.sh(f"ip netns exec {name} ip -4 route get {host.address}")
        return reported()

    def stop(name):
        plugin("DEL", name)
        host.sh(f"ip netns del {name}")

    def reported():
        return set(host.sh(f"find {CONTAINERS} -type f").split())

    host.install_muster(MESOS_CONFIG + f'[node]\naddress = "{host.address}"\n[network.dcos]\nsubnet = "9.0.0.0/8"\n')
    host.sh("muster network install; systemctl start muster")
    host.wait_until(lambda: host.succeeds("grep", "-F", "9.0.11.0/24", "/var/lib/muster/network/node.json"), "the node has a subnet")
    assert len(start("one")) == 1
    host.sh("systemctl stop muster")
    stop("one")
    before_boot = start("two")
    assert len(before_boot) == 1

    host.reboot()
    assert not host.is_active("muster")
    after_boot = start("three") - before_boot
    assert len(after_boot) == 1
    host.start_muster()
    host.wait_until(lambda: reported() == after_boot, "the daemon forgets the container from before the boot")
    stop("three")

    host.sh("muster network remove")
    configure(host)
    host.wait_until(lambda: not re.search("muster0|muster_net|muster_tunnel", host.sh("ip link; nft list tables")), "the network is removed")


def test_upgrade_keeps_and_removal_restores_the_host(host):
    config = MESOS_CONFIG + '[log]\nlevel = "debug"\n'
    host.install_muster(config)
    host.start_muster()
    host.sh("muster resolv install")
    assert re.findall(r"^nameserver (\S+)", host.read("/etc/resolv.conf"), re.M) == ["127.0.0.1", DNS_SERVER]
    assert host.sh("find /etc/dhcp -name '*muster*'")

    for state in ("disable", "enable"):
        host.sh(f"systemctl {state} muster; dpkg -i {DEB}")
        assert host.run("systemctl", "is-enabled", "muster").stdout == f"{state}d\n"
    assert host.read(CONFIG_FILE) == config
    host.check_clients()

    host.sh("dpkg -r muster")
    assert "muster" not in host.sh("nft list tables; find /etc/dhcp; ls /run/*.sock || true")
    assert host.sh("ip route show table all proto 109") == ""
    assert re.findall(r"^nameserver (\S+)", host.read("/etc/resolv.conf"), re.M) == [DNS_SERVER]
    assert host.read(CONFIG_FILE) == config and host.succeeds("test", "-s", "/var/lib/muster/state")

    host.sh(f"dpkg -i {DEB}")
    host.wait_until_ready()
    host.sh("dpkg -P muster")
    assert host.sh("find /etc /var/lib -path /var/lib/dpkg -prune -o -name 'muster*' -print") == ""
