#!/usr/bin/env python3
"""The packages of the static program, on the systems that they are for: portable_test.py CASE FOLDER [DYNAMIC.deb]

CASE: bullseye, bookworm, trixie (Debian 11, 12, 13: .deb and .tar.gz), rpm, exchange (of the dynamic package and the
static one, under load), upgrade (of the system from Debian 12 to 13, under load). FOLDER holds the packages. Needs
root, and once a Debian mirror.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import container  # noqa: E402
from container import Container, Skip, Stop, clean_root  # noqa: E402
from testkit import skip  # noqa: E402
from testkit.checks import check, failures, finish  # noqa: E402

CASE, FOLDER = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
VERSION = re.search(r"project\(muster VERSION (\S+)", (container.HERE.parents[1] / "CMakeLists.txt").read_text())[1]
CONNECTIONS = 10_000
COMMANDS = ["--version", "check", "check-config", "status", "vips", "trace web:80", "resolve web.marathon.mesos", "resolv check", "compare http://localhost:8123"]
NAME_SERVICES = ["files", "sss files systemd", "files systemd sss ldap"]


def package(pattern):
    pattern = pattern.replace("*", f"{VERSION}*", 1)  # the directory may also contain earlier versions
    found = sorted(FOLDER.glob(pattern))
    if len(found) != 1:
        raise Skip(f"no {pattern} in {FOLDER} (deploy/portable)")
    return found[0]


def commands_end(at):
    """With modules of the system's name services, which another C library would load."""
    for services in NAME_SERVICES:
        conf = f"passwd: {services}\ngroup: {services}\nshadow: files\nhosts: files mymachines myhostname resolve dns\n"
        (at.root / "etc/nsswitch.conf").write_text(conf)
        ends = {command: at.do("muster", *command.split()).returncode for command in COMMANDS}
        check(f"passwd: {services}: all {len(ends)} commands end by themselves", all(0 <= status < 128 for status in ends.values()), ends)


def serves(at, what):
    """Started, and what it says of itself and of its VIP."""
    at.start()
    journal = at.ask("journalctl", "-u", "muster", "--no-pager")
    check(f"{what}: serves, with no word of the allocator's", VERSION in journal and "jemalloc" not in journal, journal)
    check(f"{what}: `muster check` is content", at.do("muster", "check").returncode == 0, at.ask("muster", "check"))
    pid = at.ask("systemctl", "show", "-P", "MainPID", "muster").strip()
    status = at.ask("grep", "-E", "^(CapEff|NoNewPrivs|Seccomp):", f"/proc/{pid}/status").split()
    check(f"{what}: is bounded as on Debian 12", status[1::2] == ["0000000000001400", "1", "2"], status)
    executable = [line for line in at.ask("cat", f"/proc/{pid}/maps").splitlines() if " rwx" in line]
    check(f"{what}: no memory is writable and executable", not executable, executable)


def left(at):
    """What of muster's is in the kernel, or is a unit."""
    return at.ask("sh", "-c", "nft list tables | grep muster; ip route show table all proto 109; find /etc/systemd/system /run -name 'muster*' | grep -v /run/muster$; cat /etc/resolv.conf | grep 127.0.0.1")


def as_deb(at):
    deb = "/root/" + package("muster_*+static_amd64.deb").name
    at.run("dpkg", "-i", deb)
    check("deb: starts nothing", at.do("systemctl", "is-active", "-q", "muster").returncode != 0)
    serves(at, "deb")
    commands_end(at)
    before = at.ask("systemctl", "show", "-P", "MainPID", "muster")
    at.run("sh", "-c", "echo '# mine' >>/etc/muster/muster.toml")
    at.run("dpkg", "-i", deb)
    at.until("deb: ready after an upgrade", at.ready)
    check("deb: an upgrade restarts it, and keeps the configuration", at.ask("systemctl", "show", "-P", "MainPID", "muster") != before and "# mine" in at.ask("cat", "/etc/muster/muster.toml"))
    at.run("muster", "resolv", "install")
    at.run("dpkg", "-P", "muster")
    check("deb: removed, nothing is left", not left(at) and at.do("test", "-e", "/etc/muster").returncode, left(at))


def as_old_systemd(at):
    """What is written for systemd 219, under the one that is here: root, with two capabilities."""
    at.run("sh", "-ec", ". /root/host.sh; fit_systemd 219")
    at.run("systemctl", "daemon-reload")
    at.run("systemctl", "restart", "muster")
    at.until("with the settings for systemd 219: ready", at.ready)
    pid = at.ask("systemctl", "show", "-P", "MainPID", "muster").strip()
    status = at.ask("grep", "-E", "^(Uid|CapEff):", f"/proc/{pid}/status").split()
    check("with the settings for systemd 219: root, with two capabilities", status[1] == "0" and status[-1] == "0000000000001400", status)


def as_archive(at):
    archive = package("muster_*_linux_amd64.tar.gz").name
    at.run("sh", "-c", f"mkdir /root/unpacked && tar -C /root/unpacked --strip-components=1 -xzf /root/{archive}")
    at.run("/root/unpacked/install", "--prefix", "/opt/other")
    check("tar.gz: starts nothing", at.do("systemctl", "is-active", "-q", "muster").returncode != 0)
    serves(at, "tar.gz")
    before = at.ask("systemctl", "show", "-P", "MainPID", "muster")
    at.run("sh", "-c", "echo '# mine' >>/etc/muster/muster.toml; touch /opt/other/bin/other")
    # A container may start or end at any moment.
    at.run("sh", "-c", "while [ ! -e /root/upgraded ]; do [ -x /opt/other/libexec/cni/muster-cni ] || echo gone; done >/root/watched 2>&1 & touch /opt/other/bin/former; echo bin/former >>/opt/other/share/muster/files")
    at.run("/root/unpacked/install")
    at.run("touch", "/root/upgraded")
    check("tar.gz: muster-cni is there all the time while it is upgraded", not at.ask("cat", "/root/watched"))
    check("tar.gz: what only the former version had is gone", at.do("test", "-e", "/opt/other/bin/former").returncode != 0)
    at.until("tar.gz: ready after an upgrade", at.ready)
    check("tar.gz: an upgrade restarts it where it was, and keeps the configuration", at.ask("systemctl", "show", "-P", "MainPID", "muster") != before and "# mine" in at.ask("cat", "/etc/muster/muster.toml"))
    as_old_systemd(at)
    at.run("muster", "resolv", "install")
    at.run("/opt/other/install", "--remove")
    rest = at.ask("find", "/opt/other", "-type", "f").split()
    check("tar.gz: removed, what is not its own is left, and the configuration", not left(at) and rest == ["/opt/other/bin/other"] and "# mine" in at.ask("cat", "/etc/muster/muster.toml"), f"{left(at)}{rest}")


def debian(suite):
    with Container(clean_root(suite), [*FOLDER.glob("muster_*"), container.HERE.parents[1] / "deploy/package/host.sh"]) as at:
        as_deb(at)
        as_archive(at)


def rpm():
    """Into a Debian, as no other system is at hand: files and scriptlets by `rpm --root`, then its systemd runs them."""
    if not shutil.which("rpm"):
        raise Skip("rpm is not installed (deploy/install-deps package)")
    file = package("muster-*.x86_64.rpm")
    with Container(clean_root("trixie"), []) as at:
        def do(*arguments):
            done = subprocess.run(["rpm", "--root", at.root, "--nodeps", *arguments], capture_output=True, text=True, check=False)
            check(f"rpm {arguments[0]}: no scriptlet fails", done.returncode == 0 and "scriptlet failed" not in done.stderr, done.stderr)
        do("-i", file)
        at.run("systemctl", "daemon-reload")
        serves(at, "rpm")
        at.run("sh", "-c", "echo '# mine' >>/etc/muster/muster.toml")
        do("-U", "--replacepkgs", file)
        check("rpm: an upgrade keeps the configuration", "# mine" in at.ask("cat", "/etc/muster/muster.toml"))
        at.run("systemctl", "stop", "muster")  # which `rpm --root` cannot reach from outside
        do("-e", "muster")
        check("rpm: removed, programs and units are gone", at.do("sh", "-c", "ls /usr/bin/muster /usr/lib/systemd/system/muster*").returncode != 0)


def under_load(at, what, act):
    """`act`, while 10,000 connections and more are made through a VIP."""
    end = pathlib.Path(tempfile.mkdtemp(), "end")
    calls = at.start_beside(container.HERE / "load.py", "call", str(CONNECTIONS), str(end))
    try:
        act()
    finally:
        end.touch()
    made, failed, *why = calls.communicate(timeout=300)[0].split(maxsplit=2)
    shutil.rmtree(end.parent)
    check(f"{what}: {failed} of {made} connections fail", int(made) >= CONNECTIONS and int(failed) == 0, why)


def exchange():
    dynamic, static = pathlib.Path(sys.argv[3]), package("muster_*+static_amd64.deb")
    root = prepared("bookworm", dynamic)
    with Container(root, [dynamic, static]) as at:
        at.run("dpkg", "-i", f"/root/{dynamic.name}")
        at.start()

        def act():
            for file in (static, dynamic) * 3:
                at.run("dpkg", "-i", f"/root/{file.name}")
                at.until("ready again", at.ready)
                check(f"{file.name} is what runs", ("not a dynamic" in at.ask("sh", "-c", "ldd /usr/bin/muster 2>&1") or "statically" in at.ask("ldd", "/usr/bin/muster")) == (file == static))
        under_load(at, "dynamic, static and back, three times", act)


def in_root(root, script):
    """With this machine's network."""
    done = subprocess.run(["unshare", "--mount", "--pid", "--fork", f"--mount-proc={root}/proc", "chroot", root, "env", "DEBIAN_FRONTEND=noninteractive", "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
                           "sh", "-ec", script], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Skip(f"packages cannot be had: {(done.stdout + done.stderr)[-500:]}")
    return done.stdout


def prepared(suite, deb):
    """A clean root with what `deb` depends on."""
    root = container.CLEAN.resolve() / f"{suite}-libraries"
    if not root.with_suffix(".done").exists():
        subprocess.run(["rm", "-rf", root], check=True)
        subprocess.run(["cp", "-a", clean_root(suite), root], check=True)
        shutil.copy("/etc/resolv.conf", root / "etc/resolv.conf")
        shutil.copy(deb, root / "root/muster.deb")
        in_root(root, "apt-get update -qq; apt-get install -y -qq --no-install-recommends $(dpkg-deb -f /root/muster.deb Depends | sed 's/([^)]*)//g; s/|[^,]*//g; s/,/ /g'); rm /root/muster.deb")
        root.with_suffix(".done").touch()
    return root


def upgrade():
    """The packages are fetched before; the container has no way out."""
    static = package("muster_*+static_amd64.deb")
    root = container.CLEAN.resolve() / "bookworm-to-trixie"
    if not root.with_suffix(".done").exists():
        subprocess.run(["rm", "-rf", root], check=True)
        subprocess.run(["cp", "-a", clean_root("bookworm"), root], check=True)
        shutil.copy("/etc/resolv.conf", root / "etc/resolv.conf")
        in_root(root, "sed -i s/bookworm/trixie/g /etc/apt/sources.list; apt-get update -qq; apt-get full-upgrade -y -qq --no-install-recommends --download-only")
        root.with_suffix(".done").touch()
    with Container(root, [static]) as at:
        at.run("dpkg", "-i", f"/root/{static.name}")
        at.start()
        under_load(at, "Debian 12 becomes 13", lambda: at.run(
            "apt-get", "full-upgrade", "-y", "--no-install-recommends", "--no-download", "-o", "Dpkg::Options::=--force-confold", seconds=1200))
        check("it is Debian 13", at.ask("cat", "/etc/debian_version").startswith("13"), at.ask("cat", "/etc/debian_version"))
        at.until("muster serves on", at.ready)


def main():
    if os.geteuid() != 0:
        raise Skip("needs root")
    for tool in ("debootstrap", "systemd-nspawn", "nsenter"):
        if not shutil.which(tool):
            raise Skip(f"{tool} is not installed (deploy/install-deps package)")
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
