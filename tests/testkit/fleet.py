"""Three hosts that boot systemd and run clients, and the playbooks of deploy/ansible with its example variables."""

import concurrent.futures
import contextlib
import functools
import http.server
import json
import os
import pathlib
import re
import secrets
import shlex
import shutil
from collections.abc import Iterator
from typing import Any, NamedTuple

from . import mesos_masters
from .hosts import Host, Site, private_site
from .lan import BRIDGE, DNS_SERVER, EXTERNAL_NAME, GATEWAY, OTHER_DNS_SERVER, vip_url
from .logs import watch_log
from .namespaces import ip
from .programs import SOURCE, run
from .repository import temporary_signer
from .skips import require_programs
from .web import Server, serve_text

PLAYBOOKS = SOURCE / "deploy/ansible"
PLAYBOOK_TIMEOUT = 900
REPOSITORY_PORT = 8080
BACKEND = "10.77.0.2"  # of the task that mesos_masters.Master reports
CLIENT_TARGETS = (EXTERNAL_NAME, "app0.marathon.mesos", vip_url("app0"))

# Resolves a name or fetches a URL ten times per second. It prints a line for each attempt from the first success on.
_CLIENT = """
import socket, sys, threading, time, urllib.request

def repeat(target):
    has_succeeded = False
    while True:
        try:
            urllib.request.urlopen(target, timeout=30).read() if "/" in target else socket.getaddrinfo(target, None)
            has_succeeded, result = True, "ok"
        except Exception as error:
            result = f"failed at {time.strftime('%X')}: {error!r}"
        if has_succeeded:
            sys.stdout.write(f"{target} {result}\\n")
        time.sleep(0.1)

for target in sys.argv[1:]:
    threading.Thread(target=repeat, args=(target,)).start()
"""
_CLIENT_LOG = "/run/client.log"

# The settings that AVENTER-UG/ansible-mesos-stack gives every node. Its Mesos-DNS servers listen on port 61053.
_DNSMASQ_FILES = {
    "/etc/dnsmasq.conf": "except-interface=docker0\nbind-interfaces\n",
    "/etc/dnsmasq.d/01-custom-settings": "dns-forward-max=5096\nmin-cache-ttl=300\nrebind-domain-ok=\n",
    "/etc/dnsmasq.d/20-mesos": f"addn-hosts=/etc/hosts\nbogus-priv\nserver=/mesos/{GATEWAY}#61053\n",
    "/etc/dhcp/dhclient-enter-hooks.d/keep-resolv-conf": "make_resolv_conf() { :; }\n",  # a renewed lease would bypass dnsmasq
    "/etc/resolv.conf": f"search mesos\nnameserver 127.0.0.1\nnameserver {DNS_SERVER}\nnameserver {OTHER_DNS_SERVER}\n",
}


class Run(NamedTuple):
    """The result of a playbook."""

    status: int
    output: str

    def hosts_with(self, counter: str) -> list[str]:
        """Returns the addresses of the hosts for which a counter of the recap, such as "changed", is not zero."""
        return re.findall(rf"^(\S+) +: .*\b{counter}=[1-9]", self.output, re.MULTILINE)

    def failed_task(self) -> str:
        """Returns the name of the last task that failed."""
        return re.findall(r"^TASK \[(?:muster : )?(.*)\]", self.output[:self.output.rindex("\nfatal: ")], re.MULTILINE)[-1]


class ControlNode:
    """Builds packages, and runs the playbooks on the hosts of a site."""

    def __init__(self, site: Site, cleanup: contextlib.ExitStack) -> None:
        require_programs("ansible-playbook")
        self.directory = site.lan.directory / "ansible"
        self.directory.mkdir()
        self.variables: dict[str, Any] = {}  # they take precedence over the inventory
        self._deb = site.image.deb
        self._last_output = ""
        cleanup.enter_context(watch_log("the last playbook", lambda: self._last_output))

    def connection(self, host: Host) -> dict[str, Any]:
        """Returns the inventory variables with which Ansible reaches the host until its next reboot."""
        ssh = self.directory / f"ssh-{host.name}"  # runs its last argument in the host, as ssh does
        ssh.write_text(f'#!/bin/bash\nexec {shlex.join(host.machine.command("sh", "-c"))} "${{@: -1}}"\n')
        ssh.chmod(0o755)
        return {"ansible_ssh_executable": str(ssh), "ansible_user": "root", "ansible_ssh_transfer_method": "piped",
                "ansible_python_interpreter": "/usr/bin/python3"}

    def set_inventory(self, muster_group: dict[str, Any]) -> None:
        (self.directory / "hosts.json").write_text(json.dumps({"muster": muster_group}))

    def build_package(self, version: str, program: pathlib.Path | None = None) -> pathlib.Path:
        """Returns the package under test with another version number, and optionally with another `muster`."""
        deb, root = self.directory / f"muster_{version}_amd64.deb", self.directory / "package"
        if not deb.exists():
            run("dpkg-deb", "--raw-extract", self._deb, root, check=True)
            control = root / "DEBIAN/control"
            control.write_text(re.sub(r"(?m)^Version: .*", f"Version: {version}", control.read_text()))
            if program:
                shutil.copyfile(program, root / "usr/bin/muster")
            run("dpkg-deb", "-Znone", "--build", root, deb, check=True)
            shutil.rmtree(root)
        return deb

    def try_playbook(self, playbook: str, *options: str, **variables: Any) -> Run:
        """Runs a playbook. `variables` apply only to this run."""
        (self.directory / "variables.json").write_text(json.dumps({**self.variables, **variables}))
        environment = {**os.environ, "HOME": str(self.directory), "LC_ALL": "C.UTF-8", "ANSIBLE_PIPELINING": "1", "ANSIBLE_NOCOLOR": "1"}
        done = run("ansible-playbook", "--inventory", self.directory / "hosts.json", "--extra-vars", f"@{self.directory}/variables.json",
                   *options, PLAYBOOKS / playbook, env=environment, input="", timeout=PLAYBOOK_TIMEOUT)
        self._last_output = done.stderr + done.stdout
        return Run(done.returncode, self._last_output)

    def playbook(self, playbook: str, *options: str, **variables: Any) -> Run:
        """Runs a playbook that must succeed."""
        result = self.try_playbook(playbook, *options, **variables)
        assert result.status == 0, result.output[-5000:]
        return result


class Fleet(ControlNode):
    """The first two hosts are observers. The second has dnsmasq. The third installs a file instead of using the repository."""

    def __init__(self, site: Site, cleanup: contextlib.ExitStack) -> None:
        super().__init__(site, cleanup)
        self.hosts = [site.add_host() for _ in range(3)]
        self.addresses = [host.address for host in self.hosts]
        shutil.copytree(PLAYBOOKS / "inventory/group_vars", self.directory / "group_vars")

        ip(f"address add {BACKEND}/32 dev {BRIDGE}")
        cleanup.enter_context(serve_text(BACKEND, 31000, "response from app0"))
        cleanup.enter_context(mesos_masters.Master(GATEWAY, GATEWAY, leader=GATEWAY))
        cleanup.enter_context(Server((GATEWAY, REPOSITORY_PORT), functools.partial(_FileHandler, directory=self.directory / "repository")))
        self._signer = cleanup.enter_context(temporary_signer("ed25519"))

        self.variables = {
            "muster_repository_url": f"http://{GATEWAY}:{REPOSITORY_PORT}",
            "muster_repository_key": str(self.directory / "repository/muster.asc"),
            "vault_gossip_key": secrets.token_hex(32),
            "vault_mesos_password": mesos_masters.PASSWORD,
        }
        self.select_version("1.0")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self._prepare, self.hosts))
        self._write_inventory()

    def select_version(self, version: str) -> None:
        """Publishes the package under test with this version number, and makes the next run install it."""
        deb = self.build_package(version)
        self._signer.publish(self.directory / "repository", deb)
        self.variables.update(muster_version=version, test_package_file=str(deb))

    def pids(self, unit: str = "muster") -> list[str]:
        return [host.unit_property(unit, "MainPID") for host in self.hosts]

    def check_clients(self) -> None:
        """Waits for a further success of every client, and asserts that no request has failed so far."""
        for host in self.hosts:
            start = len(host.read(_CLIENT_LOG))
            host.wait_until(lambda: all(f"\n{target} ok" in host.read(_CLIENT_LOG)[start:] for target in CLIENT_TARGETS), "all clients succeed")
            assert [line for line in host.read(_CLIENT_LOG).splitlines() if " failed " in line] == [], host.name

    def _prepare(self, host: Host) -> None:
        host.install("python3-apt")
        if host is self.hosts[1]:
            host.install("dnsmasq")
            for path, text in _DNSMASQ_FILES.items():
                host.write(path, text)
            host.sh("systemctl restart dnsmasq")
        # A busy machine can exceed the resolver's default timeout while it restarts a daemon.
        host.run("systemd-run", "--unit=client", "--setenv=RES_OPTIONS=timeout:30", f"--property=StandardOutput=append:{_CLIENT_LOG}",
                 "python3", "-u", "-c", _CLIENT, *CLIENT_TARGETS, check=True)

    def _write_inventory(self) -> None:
        hosts = [self.connection(host) for host in self.hosts]
        hosts[1]["muster_resolver"] = "dnsmasq"
        hosts[2]["muster_package_file"] = "{{ test_package_file }}"
        entries = list(zip(self.addresses, hosts))
        groups = {"muster_observers": {"hosts": dict(entries[:2])}, "muster_others": {"hosts": dict(entries[2:])}}
        self.set_inventory({"children": groups})


class _FileHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_: Any) -> None:
        pass


@contextlib.contextmanager
def private_fleet() -> Iterator[Fleet]:
    """Boots the hosts without muster, and starts their clients."""
    with private_site() as site, contextlib.ExitStack() as cleanup:
        yield Fleet(site, cleanup)
