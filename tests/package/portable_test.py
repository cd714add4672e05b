#!/usr/bin/env python3
"""Tests the static packages on their target systems: portable_test.py CASE DIRECTORY [DYNAMIC.deb]

CASE is one of:
  bullseye, bookworm, trixie   the .deb and the .tar.gz on Debian 11, 12 and 13
  rpm                          the .rpm
  exchange                     switching between the dynamic and the static package, under load
  upgrade                      a system upgrade from Debian 12 to 13, under load
DIRECTORY contains the packages. The test needs root, and a Debian mirror on the first run.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from container import CLEAN, HERE, Container, Skip, Stop, clean_root  # noqa: E402
from testkit import skip  # noqa: E402
from testkit.checks import check, failures, finish  # noqa: E402

CASE, PACKAGES = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
VERSION = re.search(r"project\(muster VERSION (\S+)", (HERE.parents[1] / "CMakeLists.txt").read_text())[1]
CONNECTIONS = 10_000
COMMANDS = ["--version", "check", "check-config", "status", "vips", "trace web:80", "resolve web.marathon.mesos", "resolv check", "compare http://localhost:8123"]
NAME_SERVICES = ["files", "sss files systemd", "files systemd sss ldap"]


def package(pattern):
    pattern = pattern.replace("*", f"{VERSION}*", 1)  # the directory may also contain earlier versions
    found = sorted(PACKAGES.glob(pattern))
    if len(found) != 1:
        raise Skip(f"no {pattern} in {PACKAGES} (deploy/portable)")
    return found[0]


def check_commands_exit(container):
    """Checks that no command crashes when nsswitch.conf lists NSS modules, which a static binary cannot load safely."""
    for services in NAME_SERVICES:
        conf = f"passwd: {services}\ngroup: {services}\nshadow: files\nhosts: files mymachines myhostname resolve dns\n"
        (container.root / "etc/nsswitch.conf").write_text(conf)
        statuses = {command: container.execute("muster", *command.split()).returncode for command in COMMANDS}
        check(f"passwd: {services}: none of {len(statuses)} commands crashes", all(0 <= status < 128 for status in statuses.values()), statuses)


def check_startup(container, description):
    """Starts the daemon, and checks its log, `muster check` and its sandbox."""
    container.start()
    journal = container.output("journalctl", "-u", "muster", "--no-pager")
    check(f"{description}: starts without jemalloc warnings", VERSION in journal and "jemalloc" not in journal, journal)
    check(f"{description}: `muster check` passes", container.execute("muster", "check").returncode == 0, container.output("muster", "check"))
    pid = container.output("systemctl", "show", "-P", "MainPID", "muster").strip()
    status = container.output("grep", "-E", "^(CapEff|NoNewPrivs|Seccomp):", f"/proc/{pid}/status").split()
    check(f"{description}: has the same sandbox as on Debian 12", status[1::2] == ["0000000000001400", "1", "2"], status)
    executable = [line for line in container.output("cat", f"/proc/{pid}/maps").splitlines() if " rwx" in line]
    check(f"{description}: no memory is writable and executable", not executable, executable)


def leftovers(container):
    """Returns the nftables tables, routes, units, runtime files and resolver entries that muster left behind."""
    return container.output("sh", "-c", "nft list tables | grep muster; ip route show table all proto 109; find /etc/systemd/system /run -name 'muster*' | grep -v /run/muster$; ls /etc/sysctl.d | grep muster; cat /etc/resolv.conf | grep 127.0.0.1")


def check_deb(container):
    deb = "/root/" + package("muster_*+static_amd64.deb").name
    container.run("dpkg", "-i", deb)
    check("deb: starts nothing", container.execute("systemctl", "is-active", "-q", "muster").returncode != 0)
    check_startup(container, "deb")
    check_commands_exit(container)
    before = container.output("systemctl", "show", "-P", "MainPID", "muster")
    container.run("sh", "-c", "echo '# mine' >>/etc/muster/muster.toml")
    container.run("dpkg", "-i", deb)
    container.until("deb: ready after an upgrade", container.ready)
    check("deb: an upgrade restarts the daemon and keeps the configuration", container.output("systemctl", "show", "-P", "MainPID", "muster") != before and "# mine" in container.output("cat", "/etc/muster/muster.toml"))
    container.run("muster", "resolv", "install")
    container.run("dpkg", "-P", "muster")
    check("deb: purging leaves nothing behind", not leftovers(container) and container.execute("test", "-e", "/etc/muster").returncode, leftovers(container))


def check_old_systemd(container):
    """Checks the overrides for systemd 219 under the container's systemd: the daemon runs as root with two capabilities."""
    container.run("sh", "-ec", ". /root/host.sh; write_systemd_overrides 219")
    container.run("systemctl", "daemon-reload")
    container.run("systemctl", "restart", "muster")
    container.until("with the settings for systemd 219: ready", container.ready)
    pid = container.output("systemctl", "show", "-P", "MainPID", "muster").strip()
    status = container.output("grep", "-E", "^(Uid|CapEff):", f"/proc/{pid}/status").split()
    check("with the settings for systemd 219: root, with two capabilities", status[1] == "0" and status[-1] == "0000000000001400", status)


def check_archive(container):
    archive = package("muster_*_linux_amd64.tar.gz").name
    container.run("sh", "-c", f"mkdir /root/unpacked && tar -C /root/unpacked --strip-components=1 -xzf /root/{archive}")
    container.run("/root/unpacked/install", "--prefix", "/opt/other")
    check("tar.gz: starts nothing", container.execute("systemctl", "is-active", "-q", "muster").returncode != 0)
    check_startup(container, "tar.gz")
    before = container.output("systemctl", "show", "-P", "MainPID", "muster")
    container.run("sh", "-c", "echo '# mine' >>/etc/muster/muster.toml; touch /opt/other/bin/other")
    # A container may start or stop at any moment.
    container.run("sh", "-c", "while [ ! -e /root/upgraded ]; do [ -x /opt/other/libexec/cni/muster-cni ] || echo gone; done >/root/watched 2>&1 & touch /opt/other/bin/former; echo bin/former >>/opt/other/share/muster/files")
    container.run("/root/unpacked/install")
    container.run("touch", "/root/upgraded")
    check("tar.gz: muster-cni stays available during an upgrade", not container.output("cat", "/root/watched"))
    check("tar.gz: an upgrade removes obsolete files", container.execute("test", "-e", "/opt/other/bin/former").returncode != 0)
    container.until("tar.gz: ready after an upgrade", container.ready)
    check("tar.gz: an upgrade restarts the daemon and keeps the prefix and the configuration", container.output("systemctl", "show", "-P", "MainPID", "muster") != before and "# mine" in container.output("cat", "/etc/muster/muster.toml"))
    check_old_systemd(container)
    container.run("muster", "resolv", "install")
    container.run("touch", "/etc/sysctl.d/60-muster-network.conf")
    container.run("/opt/other/install", "--remove")
    rest = container.output("find", "/opt/other", "-type", "f").split()
    check("tar.gz: uninstalling keeps only unrelated files and the configuration", not leftovers(container) and rest == ["/opt/other/bin/other"] and "# mine" in container.output("cat", "/etc/muster/muster.toml"), f"{leftovers(container)}{rest}")


def debian(suite):
    with Container(clean_root(suite), [*PACKAGES.glob("muster_*"), HERE.parents[1] / "deploy/package/host.sh"]) as container:
        check_deb(container)
        check_archive(container)


def rpm():
    """Installs the .rpm into Debian with `rpm --root`, because no RPM-based system is available, and starts the daemon there."""
    if not shutil.which("rpm"):
        raise Skip("rpm is not installed (deploy/install-deps package)")
    file = package("muster-*.x86_64.rpm")
    with Container(clean_root("trixie"), []) as container:
        def run_rpm(*arguments):
            done = subprocess.run(["rpm", "--root", container.root, "--nodeps", *arguments], capture_output=True, text=True, check=False)
            check(f"rpm {arguments[0]}: no scriptlet fails", done.returncode == 0 and "scriptlet failed" not in done.stderr, done.stderr)
        run_rpm("-i", file)
        container.run("systemctl", "daemon-reload")
        check_startup(container, "rpm")
        container.run("sh", "-c", "echo '# mine' >>/etc/muster/muster.toml")
        run_rpm("-U", "--replacepkgs", file)
        check("rpm: an upgrade keeps the configuration", "# mine" in container.output("cat", "/etc/muster/muster.toml"))
        container.run("systemctl", "stop", "muster")  # `rpm --root` cannot reach the container's systemd
        run_rpm("-e", "muster")
        check("rpm: uninstalling removes the binaries and units", container.execute("sh", "-c", "ls /usr/bin/muster /usr/lib/systemd/system/muster*").returncode != 0)


def under_load(container, description, action):
    """Calls `action` while at least 10,000 connections are made through a VIP, and checks that none fails."""
    end = pathlib.Path(tempfile.mkdtemp(), "end")
    calls = container.start_helper(HERE / "load.py", "call", str(CONNECTIONS), str(end))
    try:
        action()
    finally:
        end.touch()
    made, failed, *errors = calls.communicate(timeout=300)[0].split(maxsplit=2)
    shutil.rmtree(end.parent)
    check(f"{description}: {failed} of {made} connections fail", int(made) >= CONNECTIONS and int(failed) == 0, errors)


def exchange():
    dynamic, static = pathlib.Path(sys.argv[3]), package("muster_*+static_amd64.deb")
    root = root_with_dependencies("bookworm", dynamic)
    with Container(root, [dynamic, static]) as container:
        container.run("dpkg", "-i", f"/root/{dynamic.name}")
        container.start()

        def action():
            for file in (static, dynamic) * 3:
                container.run("dpkg", "-i", f"/root/{file.name}")
                container.until("ready again", container.ready)
                check(f"{file.name} is installed", ("not a dynamic" in container.output("sh", "-c", "ldd /usr/bin/muster 2>&1") or "statically" in container.output("ldd", "/usr/bin/muster")) == (file == static))
        under_load(container, "dynamic, static and back, three times", action)


def in_root(root, script):
    """Runs a shell script in a chroot, with the host's network."""
    done = subprocess.run(["unshare", "--mount", "--pid", "--fork", f"--mount-proc={root}/proc", "chroot", root, "env", "DEBIAN_FRONTEND=noninteractive", "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
                           "sh", "-ec", script], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Skip(f"cannot install packages: {(done.stdout + done.stderr)[-500:]}")
    return done.stdout


def root_with_dependencies(suite, deb):
    """Returns a clean root file system in which the dependencies of `deb` are installed."""
    depends = subprocess.run(["dpkg-deb", "--field", deb, "Depends"], stdout=subprocess.PIPE, text=True, check=True).stdout
    packages = " ".join(re.findall(r"(?:^|,)\s*([\w.+-]+)", depends))  # the first of each set of alternatives
    root = CLEAN.resolve() / f"{suite}-libraries-{zlib.crc32(packages.encode()):08x}"
    if not root.with_suffix(".done").exists():
        subprocess.run(["rm", "-rf", root], check=True)
        subprocess.run(["cp", "-a", clean_root(suite), root], check=True)
        shutil.copy("/etc/resolv.conf", root / "etc/resolv.conf")
        in_root(root, f"apt-get update -qq; apt-get install -y -qq --no-install-recommends {packages}")
        root.with_suffix(".done").touch()
    return root


def upgrade():
    """Upgrades Debian 12 to 13 under load. The packages are downloaded first, because the container has no external network."""
    static = package("muster_*+static_amd64.deb")
    root = CLEAN.resolve() / "bookworm-to-trixie"
    if not root.with_suffix(".done").exists():
        subprocess.run(["rm", "-rf", root], check=True)
        subprocess.run(["cp", "-a", clean_root("bookworm"), root], check=True)
        shutil.copy("/etc/resolv.conf", root / "etc/resolv.conf")
        in_root(root, "sed -i s/bookworm/trixie/g /etc/apt/sources.list; apt-get update -qq; apt-get full-upgrade -y -qq --no-install-recommends --download-only")
        root.with_suffix(".done").touch()
    with Container(root, [static]) as container:
        container.run("dpkg", "-i", f"/root/{static.name}")
        container.start()
        under_load(container, "upgrade from Debian 12 to 13", lambda: container.run(
            "apt-get", "full-upgrade", "-y", "--no-install-recommends", "--no-download", "-o", "Dpkg::Options::=--force-confold", seconds=1200))
        check("the system is Debian 13", container.output("cat", "/etc/debian_version").startswith("13"), container.output("cat", "/etc/debian_version"))
        container.until("the daemon is still ready", container.ready)


def main():
    if os.geteuid() != 0:
        raise Skip("needs root")
    for tool in ("mmdebstrap", "systemd-nspawn", "nsenter"):
        if not shutil.which(tool):
            raise Skip(f"{tool} is not installed (deploy/install-deps hosts)")
    {"rpm": rpm, "exchange": exchange, "upgrade": upgrade}.get(CASE, lambda: debian(CASE))()


try:
    main()
except Skip as reason:
    if not failures:
        skip(f"portable packages, {CASE}: {reason}")
    print(f"stopped early: {reason}")
except Stop:
    pass
finish()
