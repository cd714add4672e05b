"""certbot and lego obtain and renew certificates with the commands of examples/acme, while an edge node answers the challenges.

The clients run on the edge node, where HAProxy has port 80, and keep their files in the test's directory.
"""

import os
import shlex

import pytest

from testkit import SOURCE, program, require_programs, wait_until
from testkit.acme import authority as run_authority
from testkit.certificates import self_signed
from testkit.cluster import NODE_CONFIG, WEB_APP, Cluster
from testkit.haproxy import EDGE_CONFIG, SOCKETS, haproxy
from testkit.ingress import ingress_labels

HOST, EDGE = "www.example.org", "10.66.0.1"
INSTALLED = "/run/muster-dev/certs"
EDGE_CERTS = program("muster-edge-certs")

require_programs("haproxy", "pebble", "pebble-challtestsrv", "certbot", "lego", "openssl")


def documented_command(name, subcommand):
    """Returns the command of the program's page that runs it with sudo and has this subcommand."""
    for line in (SOURCE / f"examples/acme/{name}.md").read_text().replace("\\\n", " ").splitlines():
        if line.startswith(f"sudo {name} ") and subcommand in (command := shlex.split(line, comments=True)):
            return command[1:]
    raise LookupError(f"examples/acme/{name}.md has no command `{name} {subcommand}`")


class Host:
    """The edge node as an ACME client sees it. Its `systemctl` does what the unit muster-edge-certs does."""

    def __init__(self, cluster, authority, directory):
        self.cluster, self.authority, self.sources = cluster, authority, directory / "certs"
        self.sources.mkdir()
        systemctl = directory / "bin/systemctl"
        systemctl.parent.mkdir()
        systemctl.write_text(f'#!/bin/sh\n[ "$*" = "start muster-edge-certs" ] && exec {EDGE_CERTS} {self.sources} {INSTALLED} {SOCKETS}/master.sock\n')
        systemctl.chmod(0o755)
        self.environment = [f"PATH={systemctl.parent}:{os.environ['PATH']}", f"REQUESTS_CA_BUNDLE={authority.server_certificate}",
                            f"LEGO_CA_CERTIFICATES={authority.server_certificate}"]

    def run(self, *command, check=True):
        return self.cluster.run(1, "env", *self.environment, *command, check=check)

    def curl(self, url, *options):
        return self.cluster.output(3, "curl", "-s", "-m", "20", "--resolve", f"{HOST}:443:{EDGE}", "--resolve", f"{HOST}:80:{EDGE}", *options, url)

    def is_trusted(self):
        return "task " in self.curl(f"https://{HOST}/", "--cacert", self.authority.root_certificate)

    def served_serial(self):
        return self.cluster.output(3, "sh", "-c", f"openssl s_client -connect {EDGE}:443 -servername {HOST} </dev/null 2>/dev/null "
                                                  "| openssl x509 -noout -serial").strip()

    def configure_account(self, client_directory):
        """Sets edge.acme_thumbprint to that of the client's account, and restarts the daemon."""
        thumbprint = self.run(EDGE_CERTS, "--thumbprint", client_directory).stdout.strip()
        assert len(thumbprint) == 43
        self.run("sed", "-i", "-e", "/^acme_thumbprint/d", "-e", f's/^groups = .*/&\\nacme_thumbprint = "{thumbprint}"/', NODE_CONFIG)
        self.cluster.restart_daemons(1)
        wait_until(lambda: self.curl(f"http://{HOST}/.well-known/acme-challenge/x") == f"x.{thumbprint}", "the edge answers challenges")

    def install(self, name, client_certificates):
        (self.sources / name).symlink_to(client_certificates)
        self.run("systemctl", "start", "muster-edge-certs")
        wait_until(self.is_trusted, "clients get a certificate that they trust")

    def assert_renewal_is_served(self, *renew_command):
        """The client's hook must install the new certificate."""
        before = self.served_serial()
        self.run(*renew_command)
        wait_until(lambda: self.served_serial() not in ("", before), "clients get the new certificate")
        assert self.is_trusted()
        certificates = self.cluster.get(1, "/v1/edge")["certificates"]
        assert any(HOST in one["hosts"] for one in certificates["served"]) and certificates["refused"] == [], certificates


@pytest.fixture(scope="module")
def cluster():
    app = WEB_APP | {"labels": ingress_labels(VHOST=HOST, REDIRECT_TO_HTTPS="true")}
    with Cluster([app], config=EDGE_CONFIG + f'certificates = "{INSTALLED}"\n') as cluster:
        cluster.run(1, "mkdir", "-p", INSTALLED, check=True)
        with haproxy(cluster):
            yield cluster


@pytest.fixture
def host(cluster, directory):
    """Each case has a new authority, so that it cannot trust the certificate of another case."""
    with run_authority(cluster, EDGE) as authority:
        yield Host(cluster, authority, directory)


def test_certbot_obtains_and_renews_a_certificate(host, directory):
    options = [f"--{kind}-dir={directory}/certbot/{kind}" for kind in ("config", "work", "logs")] + ["--server", host.authority.directory_url]
    host.run(*documented_command("certbot", "register"), *options, "--non-interactive", "--agree-tos", "--register-unsafely-without-email")
    host.configure_account(directory / "certbot/config")
    host.run(*documented_command("certbot", "certonly"), *options, "--non-interactive")
    host.install(HOST, directory / "certbot/config/live" / HOST)
    host.assert_renewal_is_served("certbot", "-q", "renew", "--no-random-sleep-on-renew", *options)  # as certbot.timer does


def test_lego_obtains_and_renews_a_certificate(host, directory):
    def lego(subcommand):
        command = documented_command("lego", subcommand)
        command[command.index("--path") + 1] = directory / "lego"
        return [command[0], "--server", host.authority.directory_url, *command[1:]]

    # lego creates its account on the first run, which fails because the edge answers for another account.
    (directory / "other").write_text(self_signed(HOST).key)
    host.configure_account(directory / "other")
    done = host.run(*lego("run"), check=False)
    assert done.returncode != 0 and "did not match this challenge" in done.stdout + done.stderr, done

    host.configure_account(directory / "lego")
    host.run(*lego("run"))
    host.install("lego", directory / "lego/certificates")
    host.assert_renewal_is_served(*lego("renew"), "--no-random-sleep")
