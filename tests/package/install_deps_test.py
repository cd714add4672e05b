"""Tests deploy/install-deps against stubs of APT."""

import dataclasses
import os
import pathlib
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
DEBIAN_12 = 'ID=debian\nVERSION_ID="12"\n'
DEBIAN_13 = 'ID=debian\nVERSION_ID="13"\n'
UBUNTU = 'ID=ubuntu\nVERSION_ID="24.04"\n'
UNKNOWN = 'ID=linuxmint\nVERSION_ID="22"\nPRETTY_NAME="Linux Mint 22"\n'
OPTIONAL = {"ccache", "mold", "clang-22", "libbpf-dev"}
SECTIONS = ("build", "run", "demo")
TOOLS = ("awk", "bash", "cat", "cut", "dirname", "env", "fold", "grep", "ls", "mktemp", "rm", "sed", "sleep", "sort", "tail", "touch", "tr")

# The lists are empty until the first update. A failure of `update` or `install` is the text of its file.
APT_GET = """
case "$1 $2" in
  indextargets*) [ ! -e $STATE/updated ] || echo MetaKey ;;
  update*) echo >>$STATE/updated; [ ! -e $STATE/update-error ] || { cat $STATE/update-error; exit 100; } ;;
  "install --simulate") grep -qxF "$3" $STATE/provided ;;
  install*)
    [ ! -e $STATE/lock ] || { rm $STATE/lock; echo "E: Could not get lock /var/lib/dpkg/lock."; exit 100; }
    for name; do ! grep -qxF -e "$name" $STATE/conflicting || { echo "E: $name conflicts"; exit 100; }; done
    for name; do case $name in install | -*) ;; *) echo "$name" >>$STATE/installed ;; esac; done ;;
  *) exit 100 ;;
esac
"""


def boost(version):
    return {f"libboost{version}-dev", f"libboost-json{version}-dev", f"libboost-url{version}-dev"}


@dataclasses.dataclass
class System:
    directory: pathlib.Path

    def stub(self, name, script):
        path = self.directory / name
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def write(self, name, lines):
        (self.directory / name).write_text("".join(f"{line}\n" for line in lines))

    def installed(self):
        return set((self.directory / "installed").read_text().split())

    def run(self, os_release, *arguments, **environment):
        self.write("os-release", [os_release])
        environment |= {"PATH": self.directory, "STATE": self.directory, "MUSTER_OS_RELEASE": self.directory / "os-release"}
        return subprocess.run(["deploy/install-deps", *(arguments or SECTIONS)], cwd=ROOT, env=environment, capture_output=True, text=True,
                              timeout=50, check=False)

    def offer(self, *boost_versions, without=()):
        """Offers every package with these versions of Boost. Returns the packages other than Boost."""
        others = set(self.run(DEBIAN_12, "--list", *SECTIONS).stdout.split()) - boost("1.81") - set(without)
        self.write("offered", others.union(*map(boost, boost_versions)))
        return others


@pytest.fixture
def system(tmp_path):
    for tool in TOOLS:
        (tmp_path / tool).symlink_to(shutil.which(tool, path=os.defpath))
    made = System(tmp_path)
    made.stub("apt-get", APT_GET)
    made.stub("apt-cache", "[ ! -e $STATE/updated ] || cat $STATE/offered")
    made.stub("dpkg-query", "sed 's/^/installed /' $STATE/installed")
    made.stub("id", "echo 0")
    made.stub("uname", "echo Linux")
    for name in ("installed", "offered", "provided", "conflicting"):
        made.write(name, [])
    return made


@pytest.mark.parametrize(("os_release", "version"), [(DEBIAN_12, "1.81"), (DEBIAN_13, "1.83"), (UBUNTU, "1.83")])
def test_known_systems_list_their_names_without_package_lists(system, os_release, version):
    assert {name for name in system.run(os_release, "--list", "build", CDPATH=".").stdout.split() if "boost" in name} == boost(version)


@pytest.mark.parametrize(("offered", "chosen"), [(("1.74", "1.81"), "1.81"), (("1.88", "1.83"), "1.83"), (("1.100", "1.90"), "1.90")])
def test_unknown_system_gets_the_oldest_sufficient_boost(system, offered, chosen):
    others = system.offer(*offered)
    assert system.run(UNKNOWN).returncode == 0
    assert system.installed() == others | boost(chosen)


def test_unknown_system_keeps_its_installed_boost(system):
    others = system.offer("1.83", "1.88")
    system.write("installed", ["libboost1.88-dev"])
    assert system.run(UNKNOWN).returncode == 0
    assert system.installed() == others | boost("1.88")


def test_missing_optional_packages_are_skipped_and_cause_no_second_update(system):
    others = system.offer("1.83", without=OPTIONAL)
    for _ in range(2):
        done = system.run(UBUNTU)
        assert done.returncode == 0 and all(name in done.stdout for name in OPTIONAL), done
    assert system.installed() == others | boost("1.83")
    assert (system.directory / "updated").read_text() == "\n"


def test_package_that_another_section_requires_is_not_optional(system):
    system.offer("1.83", without=["libbpf-dev"])
    system.write("provided", ["clang"])
    done = system.run(UBUNTU, "demo", "bpf")
    assert done.returncode == 1 and "does not offer libbpf-dev." in done.stderr


def test_package_that_another_one_provides_is_installed(system):
    system.offer("1.83", without=["pkg-config"])
    system.write("provided", ["pkg-config"])
    assert system.run(UBUNTU).returncode == 0 and "pkg-config" in system.installed()


def test_system_with_old_libraries_gets_their_names_and_nothing_is_installed(system):
    system.offer("1.74")
    done = system.run(UNKNOWN)
    assert (done.returncode, system.installed()) == (1, set())
    assert all(text in done.stderr for text in ("Linux Mint 22", "libboost1.81-dev", "sudo MUSTER_SKIP_INSTALL=1")), done.stderr


@pytest.mark.parametrize(("conflicting", "status"), [("mold", 0), ("ninja-build", 1)])
def test_only_a_required_package_fails_the_installation(system, conflicting, status):
    system.offer("1.81")
    system.write("conflicting", [conflicting])
    done = system.run(DEBIAN_12)
    assert (done.returncode, "binutils" in system.installed()) == (status, status == 0) and f"{conflicting} conflicts" in done.stderr


@pytest.mark.parametrize(("boost_versions", "status"), [(["1.81"], 0), ([], 1)])
def test_failed_update_matters_only_if_a_package_is_then_missing(system, boost_versions, status):
    system.offer(*boost_versions)
    system.write("update-error", ["E: The repository is not signed."])
    done = system.run(DEBIAN_12)
    assert (done.returncode, "not signed" in done.stderr) == (status, status == 1)


def test_installation_waits_for_another_package_manager(system):
    system.offer("1.81")
    system.write("lock", [])
    done = system.run(DEBIAN_12, "run")
    assert (done.returncode, "waiting" in done.stdout, system.installed()) == (0, True, {"iproute2", "nftables"})


def test_ordinary_user_needs_only_the_required_packages(system):
    system.stub("id", "echo 1000")
    required = system.offer(without=OPTIONAL) | boost("1.81")
    system.write("installed", required)
    assert system.run(DEBIAN_12).returncode == 0
    system.write("installed", required - {"nftables"})
    done = system.run(DEBIAN_12)
    assert done.returncode == 1 and "nftables" in done.stderr and "sudo deploy/install-deps build run demo" in done.stderr


def test_system_without_apt_gets_the_upstream_names_and_can_skip_the_installation(system):
    (system.directory / "apt-get").unlink()
    done = system.run("ID=fedora\n")
    message = " ".join(done.stderr.split())
    assert done.returncode == 1 and len(done.stderr.splitlines()) < 10
    assert all(text in message for text in ("Boost 1.81", "OpenSSL 3.0", "nftables 1.0.6", "sudo MUSTER_SKIP_INSTALL=1")), message
    assert system.run("ID=fedora\n", MUSTER_SKIP_INSTALL="1").returncode == 0


def test_macos_gets_one_line_without_the_builtins_of_bash_4(system):
    system.stub("uname", "echo Darwin")
    system.write("old-bash", ["enable -n mapfile readarray"])
    done = system.run("", BASH_ENV=system.directory / "old-bash", BASH_COMPAT="3.2")
    assert done.returncode == 1 and len(done.stderr.splitlines()) == 1 and "Linux" in done.stderr


def test_unpack_keeps_unrelated_files(system):
    notes = system.directory / "target/notes"
    notes.parent.mkdir()
    notes.touch()
    assert (system.run(DEBIAN_12, "--unpack", notes.parent, "firewalls").returncode, notes.exists()) == (2, True)


def test_unknown_section_is_a_usage_error(system):
    assert system.run(DEBIAN_12, "--list", "build", "nosuch").returncode == 2
