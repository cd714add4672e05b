#!/usr/bin/env python3
"""certbot and lego get and renew certificates with the commands of docs/edge.md, while an edge answers the challenges.

edge_authority_test.py MUSTER-DEV MUSTER MUSTER-EDGE-CERTS: prints what failed. The clients run on the edge itself, where
HAProxy has port 80, and have folders of the test's own.
"""

import os
import pathlib
import shlex
import sys
import tempfile

import web_cluster
from acme_authority import PROGRAMS, SERVER, authority
from edge_haproxy import FILES, SOCKETS, haproxy
from harness import require_programs
from web_cluster import check, dev, get, on, run, until

CERTS = os.path.abspath(sys.argv[3])
PAGE = (pathlib.Path(__file__).parents[2] / "docs/edge.md").read_text().replace("\\\n", " ")
EDGE, STATE = "10.66.0.1", "/run/muster-dev/certs"
HOST = "www.example.org"
CONFIG = f"""
[edge]
groups = ["external"]
directory = "{FILES}"
sockets = "{SOCKETS}"
certificates = "{STATE}"
"""
web_cluster.APP.update(labels={"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST, "HAPROXY_0_REDIRECT_TO_HTTPS": "true"})


def documented(*words):
    """The command of the page that begins with sudo and the first word, and has the others."""
    for line in PAGE.splitlines():
        command = shlex.split(line, comments=True) if line.startswith(f"sudo {words[0]} ") else []
        if command and set(words) <= set(command):
            return command[1:]
    raise LookupError(f"docs/edge.md has no command with {words}")


class Client:
    """One program, told of the authority and its folders. `systemctl start` is done as muster's unit does it."""

    def __init__(self, folder, trusted):
        self.folder, self.certs = folder, folder / "certs"
        self.certs.mkdir(exist_ok=True)
        (folder / "bin").mkdir(exist_ok=True)
        systemctl = folder / "bin/systemctl"
        systemctl.write_text(f'#!/bin/sh\n[ "$*" = "start muster-edge-certs" ] && exec {CERTS} {self.certs} {STATE} {SOCKETS}/master.sock\n')
        systemctl.chmod(0o755)
        self.environment = [f"PATH={folder}/bin:{os.environ['PATH']}", f"REQUESTS_CA_BUNDLE={trusted}", f"LEGO_CA_CERTIFICATES={trusted}"]

    def call(self, command):
        done = dev("exec", 1, "--", "env", *self.environment, *command)
        return done.returncode, done.stdout + done.stderr


class Certbot(Client):
    def do(self, *words, more=()):
        folders = [word for option in ("config", "work", "logs") for word in (f"--{option}-dir", f"{self.folder}/certbot/{option}")]
        return self.call([*documented("certbot", *words), *folders, "--server", SERVER, "--non-interactive", *more])

    def walk(self):
        code, said = self.do("register", more=["--agree-tos", "--register-unsafely-without-email"])
        check("certbot registers", code == 0, said)
        learn(f"{self.folder}/certbot/config")
        code, said = self.do("certonly")
        check("certbot gets a certificate", code == 0, said)
        self.certs.joinpath(HOST).symlink_to(self.folder / "certbot/config/live" / HOST)
        self.call(["systemctl", "start", "muster-edge-certs"])

    def renew(self):
        """As certbot.timer does."""
        return self.call(["certbot", "-q", "renew", "--no-random-sleep-on-renew", "--server", SERVER,
                          *(word for option in ("config", "work", "logs") for word in (f"--{option}-dir", f"{self.folder}/certbot/{option}"))])


class Lego(Client):
    def do(self, word, more=()):
        command = documented("lego", word)
        command[command.index("--path") + 1] = f"{self.folder}/lego"
        return self.call([command[0], "--server", SERVER, *command[1:], *more])

    def walk(self):
        code, said = self.do("run")
        check("lego fails as long as edges do not know its account", code != 0 and "did not match this challenge" in said, said)
        learn(f"{self.folder}/lego")
        code, said = self.do("run")
        check("and gets a certificate once they do", code == 0, said)
        self.certs.joinpath("lego").symlink_to(self.folder / "lego/certificates")
        self.call(["systemctl", "start", "muster-edge-certs"])

    def renew(self):
        return self.do("renew", more=["--no-random-sleep"])


def learn(folder):
    """The thumbprint goes into the edge's configuration, and muster is started anew."""
    thumbprint = on(1, CERTS, "--thumbprint", folder).strip()
    check("the client's folder gives the account's thumbprint", len(thumbprint) == 43, thumbprint)
    on(1, "sed", "-i", "-e", "/^acme_thumbprint/d", "-e", f's/^groups = .*/&\\nacme_thumbprint = "{thumbprint}"/', "/run/muster-dev/muster.toml")
    dev("kill-agent", 1)
    dev("start-agent", 1)
    until("the edge answers challenges for it", lambda: ask("http", "/.well-known/acme-challenge/x") == f"x.{thumbprint}")


def ask(scheme, path, *arguments):
    return on(3, "curl", "-s", "-m", "20", "--resolve", f"{HOST}:443:{EDGE}", "--resolve", f"{HOST}:80:{EDGE}", *map(str, arguments), f"{scheme}://{HOST}{path}")


def served():
    """The serial number of the certificate that clients get."""
    shown = on(3, "sh", "-c", f"openssl s_client -connect {EDGE}:443 -servername {HOST} </dev/null 2>/dev/null | openssl x509 -noout -serial")
    return shown.strip()


def walk():
    on(1, "mkdir", "-p", STATE)
    with tempfile.TemporaryDirectory(prefix="muster-authority.") as name, haproxy():
        folder = pathlib.Path(name)
        with authority(folder, EDGE) as (trusted, root):
            for kind in (Certbot, Lego):
                client = kind(folder, trusted)
                client.walk()
                until("clients get the certificate, and trust it", lambda: "task " in ask("https", "/", "--cacert", root))
                before = served()
                code, said = client.renew()
                check("it is renewed", code == 0, said)
                until("clients get the new one, by the hook alone", lambda: served() not in ("", before))
                check("and trust it", "task " in ask("https", "/", "--cacert", root))
                found = get("/v1/edge", 1)["certificates"]
                check("none of the client's files is rejected", any(HOST in one["hosts"] for one in found["served"]) and found["refused"] == [], found)
                for link in client.certs.iterdir():
                    link.unlink()


require_programs("haproxy", *PROGRAMS)
with tempfile.NamedTemporaryFile("w", suffix=".toml") as config:
    config.write(CONFIG)
    config.flush()
    run(walk, "--extra-config", config.name)
