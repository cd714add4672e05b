"""Hosts install and upgrade the static packages from the signed repositories, which a web server on loopback serves."""

import contextlib
import re
import shutil
import sys

import pytest

from testkit import require_programs, run
from testkit.hosts import CONFIG_FILE, INSTALL_TIMEOUT, MESOS_CONFIG, private_site
from testkit.images import Image, debian_root
from testkit.repository import VERSION, static_package, temporary_signer

URL = "http://127.0.0.1:8000"
ROOTS = {"debian11": ["bullseye"], "debian13": ["trixie", "dnf", "rpm"]}
NEXT_VERSION = f"{VERSION}.1"

# From docs/basics/cluster.md and docs/guides/packages.md.
ADD_APT_REPOSITORY = f"""install -d -m 755 /etc/apt/keyrings && (umask 022; curl -fsS {URL}/muster.asc -o /etc/apt/keyrings/muster.asc)
echo "deb [signed-by=/etc/apt/keyrings/muster.asc] {URL}/apt stable main" >/etc/apt/sources.list.d/muster.list"""
RPM_REPOSITORY = f"[muster]\nname=muster\nbaseurl={URL}/rpm\ngpgkey={URL}/muster.asc\ngpgcheck=1\nrepo_gpgcheck=1\n"

# dnf runs on Debian, whose rpm database is empty. This package provides the programs that muster's package requires.
SYSTEM_SPEC = "Name: system\nVersion: 1\nProvides: /bin/sh /usr/bin/getent /usr/sbin/useradd\n"
EARLIER_SPEC = "Name: muster\nVersion: 0.0.1\n"


@pytest.fixture(scope="module")
def signer():
    with temporary_signer() as signer:
        yield signer


@pytest.fixture
def repository(directory):
    (directory / "repository").mkdir()
    return directory / "repository"


@contextlib.contextmanager
def client_of(repository, system):
    """Boots a host whose only package source is the web server of `repository`."""
    with private_site(Image(debian_root(*ROOTS[system]))) as site:
        host = site.add_host()
        host.write("/etc/apt/sources.list", "")
        with host.namespace.background(sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "--directory", repository, "8000"):
            host.wait_until(lambda: host.fetch(URL), "the web server starts")
            yield host


def with_next_version(deb, directory):
    """Returns a copy of the package that differs only in its version."""
    run("dpkg-deb", "--raw-extract", deb, directory / "next", check=True)
    control = directory / "next/DEBIAN/control"
    control.write_text(control.read_text().replace(f"Version: {VERSION}", f"Version: {NEXT_VERSION}"))
    run("dpkg-deb", "-Znone", "--build", directory / "next", directory / "next.deb", check=True)
    return directory / "next.deb"


def empty_rpm(spec, directory):
    (directory / "empty.spec").write_text(f"{spec}Release: 1\nSummary: stub\nLicense: Apache-2.0\n%description\n%files\n")
    run("rpmbuild", "-bb", "--define", f"_topdir {directory}/rpm", directory / "empty.spec", check=True)
    return next((directory / "rpm/RPMS").glob(f"*/{spec.split()[1]}-*.rpm"))


def start_muster(host):
    host.write(CONFIG_FILE, MESOS_CONFIG)
    host.start_muster()
    host.sh("muster resolv install")
    host.check_clients()


def installed_deb(host):
    return host.sh("dpkg-query --show --showformat '${Version}' muster")


@pytest.mark.parametrize("system", ROOTS)
def test_apt_installs_upgrades_and_rolls_back(signer, repository, directory, system):
    deb = static_package(f"muster_{VERSION}+static_amd64.deb")
    signer.publish(repository, deb)
    with client_of(repository, system) as host:
        output = host.sh(f"umask 027\n{ADD_APT_REPOSITORY}\numask 022\napt-get update && apt-get install -y muster", timeout=INSTALL_TIMEOUT)
        assert "\nW: " not in output
        start_muster(host)

        signer.publish(repository, with_next_version(deb, directory))
        for command, version in (("upgrade", NEXT_VERSION), (f"install --allow-downgrades muster={VERSION}+static", VERSION)):
            process = host.unit_property("muster", "MainPID")
            host.sh(f"apt-get update && apt-get -y {command}", timeout=INSTALL_TIMEOUT)
            assert installed_deb(host) == f"{version}+static"
            assert host.unit_property("muster", "MainPID") != process
            assert host.read(CONFIG_FILE) == MESOS_CONFIG
            host.check_clients()


@pytest.mark.parametrize("system", ROOTS)
def test_apt_refuses_another_key_and_a_changed_package(signer, repository, directory, system):
    deb = static_package(f"muster_{VERSION}+static_amd64.deb")
    signer.publish(repository, deb)
    with temporary_signer() as other:
        other.publish(directory / "other", deb)
    with client_of(repository, system) as host:
        host.sh(ADD_APT_REPOSITORY)
        shutil.copy(directory / "other/apt/dists/stable/InRelease", repository / "apt/dists/stable")
        update = host.run("apt-get", "update")
        assert update.returncode != 0 and "is not signed" in update.stderr

        signer.publish(repository, deb)
        host.sh("apt-get update")
        (repository / "apt/pool/main" / deb.name).write_bytes(deb.read_bytes()[::-1])
        install = host.run("apt-get", "install", "-y", "muster")
        assert install.returncode != 0 and "Hash Sum mismatch" in install.stderr
        assert not host.succeeds("which", "muster")


def test_archive_installs_with_a_strict_umask_and_keeps_other_directories(repository):
    archive = static_package(f"muster_{VERSION}_linux_amd64.tar.gz")
    shutil.copy(archive, repository)
    with client_of(repository, "debian11") as host:
        host.sh("mkdir -p /usr/local/other/spool /usr/local/share/other")
        host.sh(f"umask 027; cd /root; curl -fsS {URL}/{archive.name} | tar -xz && muster-*-linux-amd64/install --prefix /usr/local/",
                timeout=INSTALL_TIMEOUT)
        start_muster(host)
        host.sh("/usr/local/install --prefix /usr/local --remove", timeout=INSTALL_TIMEOUT)
        host.sh("test -d /usr/local/other/spool -a -d /usr/local/share/other -a -d /usr/local/bin")
        assert not host.sh("find /usr/local -name '*muster*'")


def test_upgrade_to_a_package_without_the_configured_driver_keeps_the_daemon(repository, directory):
    deb = static_package(f"muster_{VERSION}+static_amd64.deb")
    shutil.copy(deb, repository / "old.deb")
    shutil.copy(with_next_version(deb, directory), repository)
    with client_of(repository, "debian11") as host:
        host.sh(f"cd /root; curl -fsS -O {URL}/old.deb -O {URL}/next.deb && dpkg --install old.deb", timeout=INSTALL_TIMEOUT)
        start_muster(host)
        host.write(CONFIG_FILE, f'{MESOS_CONFIG}[lb]\ndriver = "bpf"\n')
        upgrade = host.run("dpkg", "--install", "/root/next.deb", timeout=INSTALL_TIMEOUT)
        assert upgrade.returncode != 0 and "lb.driver" in upgrade.stderr
        host.check_clients()


def test_dnf_checks_both_signatures_and_upgrades(signer, repository, directory):
    require_programs("rpmbuild", "rpmsign", "createrepo_c")
    rpm = static_package(f"muster-{VERSION}-1.x86_64.rpm")
    earlier = [empty_rpm(SYSTEM_SPEC, directory), empty_rpm(EARLIER_SPEC, directory)]
    signer.publish(repository, *earlier)
    with temporary_signer() as other:
        other.publish(directory / "other", *earlier)
    with client_of(repository, "debian13") as host:
        def dnf(*arguments):
            return host.run("dnf", "--releasever=1", "--assumeyes", "--refresh", *arguments, timeout=INSTALL_TIMEOUT)

        host.write("/etc/yum.repos.d/muster.repo", RPM_REPOSITORY)
        shutil.copytree(directory / "other/rpm", repository / "rpm", dirs_exist_ok=True)
        install = dnf("install", "system", "muster")
        assert install.returncode != 0 and "repomd.xml GPG signature verification error" in install.stderr

        signer.publish(repository, *earlier)  # signs the index again, but keeps the packages with the other key's signature
        install = dnf("install", "system", "muster")
        assert install.returncode != 0 and re.search("Public key for .* is not installed", install.stderr)

        shutil.rmtree(repository / "rpm")
        signer.publish(repository, *earlier)
        host.sh("dnf --releasever=1 clean all")
        install = dnf("install", "system", "muster")
        assert install.returncode == 0, install.stderr

        signer.publish(repository, rpm)
        upgrade = dnf("upgrade")
        assert upgrade.returncode == 0, upgrade.stderr
        assert host.sh("rpm --query --queryformat '%{VERSION}' muster") == VERSION
        start_muster(host)
