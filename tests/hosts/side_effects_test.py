"""Other programs see the same host before muster, with it, after a reboot, an upgrade, a rollback and its removal."""

import contextlib
import json
import re

import pytest

from testkit import wait_until
from testkit.fleet import ControlNode
from testkit.hosts import DEB
from testkit.lan import BACKEND, DNS_SERVER, EXTERNAL_ADDRESS, EXTERNAL_NAME, MASTER_URL, WEB_NAME
from testkit.releases import LAST_RELEASE
from testkit.resolvers import MANAGERS, Resolved, check_external_names, restore_registration
from testkit.skips import require_release

LINK_ADDRESS = "169.254.61.42"  # of the interface muster-dns
OLD_LINK_ADDRESSES = {"0.5.0": LINK_ADDRESS, "0.6.0": "192.0.0.8"}
# Every address that a scan can choose, because programs differ in their order. Container networks have ordinary addresses.
SCAN = "ip -4 -oneline address | awk '$2 !~ /^(docker0|d-dcos|muster0)$/ {print $4}' | grep -vE '^(127|169[.]254)[.]'"
OBSERVATIONS = {
    "addresses of the host's name": "getent ahosts $(hostname) | awk '/STREAM/ {print $1}'",
    "IPv4 addresses of the host's name": "getent ahostsv4 $(hostname) | awk '/STREAM/ {print $1}'",
    "hostname -i": "hostname -i",
    "hostname -f": "hostname -f",
    "first word of hostname -I": "hostname -I | cut -d' ' -f1",
    "interface scan": SCAN,
    "short name": "getent ahostsv4 www",
    "external name": f"getent ahostsv4 {EXTERNAL_NAME}",
    "source address": f"ip route get {EXTERNAL_ADDRESS} | grep -o 'src [^ ]*'",
    "search list": "grep ^search /etc/resolv.conf | sed 's/[.]$//'",  # dhclient writes a trailing dot, and openresolv does not
    "wait-online": "! systemctl is-active --quiet systemd-networkd || /lib/systemd/systemd-networkd-wait-online --timeout=5; echo $?",
}
ADDRESS_LISTS = ("addresses of the host's name", "IPv4 addresses of the host's name", "hostname -i")
# These hold only within one boot.
RUNTIME_OBSERVATIONS = {
    "Docker's process": "systemctl show --property=MainPID docker",
    "containers' processes": "docker inspect --format '{{.State.Pid}}' app",
    "resolver's process": "systemctl show --property=MainPID systemd-resolved",
    "Docker's firewall rules": "iptables-save | grep ^-A | grep -vE 'muster|d-dcos|site-rule' | sort",
    "other firewall rules": "iptables-save | grep site-rule; iptables -S | grep ^-P",
    "unreachable routes": "ip -4 route show table all type unreachable proto kernel",
}
# The manual has these exceptions in docs/guides: operations.md, resolver.md and docker.md.
INTENDED_DIFFERENCES = {
    ("installation", "resolver's process"),
    ("installation", "unreachable routes"),
    ("installation", "Docker's process"),
    ("installation", "containers' processes"),
    ("installation", "Docker's firewall rules"),
    ("removal", "resolver's process"),
    ("removal", "unreachable routes"),
}

# Connects to the address in its argument. Each request to port 7001 sends one byte through that connection.
CONNECTION_HOLDER = """
import socket, sys
listener = socket.create_server(("", 7000), family=socket.AF_INET6, dualstack_ipv6=True)
client = socket.create_connection((sys.argv[1], 7000))
server = listener.accept()[0]
control = socket.create_server(("127.0.0.1", 7001))
while True:
    with control.accept()[0] as request:
        client.send(b"+")
        request.send(server.recv(1))
"""


class ResolvedWithCatchAll(Resolved):
    """An early .network file matches every Ethernet interface, and programs use nss-resolve."""

    def setup(self, host):
        host.write("/etc/systemd/network/00-wired.network", "[Match]\nType=ether\n[Network]\nDHCP=ipv4\nDomains=example.com\n")
        super().setup(host)
        host.install("libnss-resolve")


SETUPS = {**MANAGERS, "catch_all": ResolvedWithCatchAll()}


def observe(host, observations=OBSERVATIONS):
    """systemd-resolved lists the address of muster's interface under the host's name too. That is harmless unless it comes first."""
    script = "".join(f"{{ {command}; }} 2>&1 | xargs\n" for command in observations.values())
    seen = dict(zip(observations, host.sh(f"set +e\n{script}").splitlines(), strict=True))
    for name in ADDRESS_LISTS:
        words = seen[name].split()
        seen[name] = words[:1] + [word for word in words[1:] if word not in OLD_LINK_ADDRESSES.values()]
    return seen


def is_connection_alive(host):
    return host.run("timeout", "20", "bash", "-c", "cat </dev/tcp/127.0.0.1/7001").stdout == "+"


@contextlib.contextmanager
def surviving_connection(host, address):
    """Opens a local connection, and asserts that it still carries data after the block."""
    host.run("systemd-run", "--unit=holder", "--collect", "python3", "-c", CONNECTION_HOLDER, address, check=True)
    host.wait_until(lambda: is_connection_alive(host), f"a connection to {address} is open")
    yield
    assert is_connection_alive(host), f"the connection to {address} hangs"
    host.sh("systemctl stop holder")


def check_no_trace_of_the_interface(host):
    state = host.sh("ip address; ip route show table all")
    assert [word for word in ("muster-dns", *OLD_LINK_ADDRESSES.values()) if word in state] == []


def use_resolved(host):
    host.write("/etc/hosts", "127.0.0.1 localhost\n")
    Resolved().setup(host)
    check_external_names(host, DNS_SERVER)
    host.wait_until(lambda: not host.sh("ip address show tentative"), "all addresses are usable")


@pytest.fixture
def control(site):
    with contextlib.ExitStack() as cleanup:
        yield ControlNode(site, cleanup)


def package_of(control, is_released):
    """Returns a package with the program of the last release, or the package under test."""
    return control.build_package(LAST_RELEASE, require_release() / "muster") if is_released else control.build_package("1.0")


class DockerNode:
    """A host with systemd-resolved, Docker and a container. The role manages it, and may restart Docker."""

    def __init__(self, site, control):
        self.host = host = site.add_host(runs_containers=True)
        self.control = control
        use_resolved(host)
        host.write("/etc/docker/daemon.json", json.dumps({"storage-driver": "vfs"}))
        host.install("docker.io", "busybox-static", "python3-apt")
        host.sh("systemctl start docker; tar -C /bin -c busybox | docker import - busybox\n"
                "docker run --detach --name app --restart always --stop-timeout 0 --publish 8080:80 busybox /busybox sleep 1d\n"
                "for chain in INPUT FORWARD DOCKER-USER; do iptables -I $chain -s 198.51.100.0/24 -m comment --comment site-rule -j DROP; done")
        control.set_inventory({"hosts": {host.address: control.connection(host)}})

    def run_role(self, mode, is_released=False, has_docker_network=True, **variables):
        config = {"mesos": {"masters": [MASTER_URL]}, "policy": {"mode": mode},
                  "network": {"dcos": {"subnet": "9.0.0.0/8", "docker": has_docker_network}}}
        return self.control.playbook("site.yml", muster_package_file=str(package_of(self.control, is_released)), muster_config=config,
                                     **{"muster_docker": True, "muster_docker_restart": True, **variables})

    def restarts_docker(self, *arguments, **options):
        """Runs the role, and returns true if Docker has a new process."""
        before = self.host.unit_property("docker", "MainPID")
        self.run_role(*arguments, **options)
        return self.host.unit_property("docker", "MainPID") != before

    def has_proxy(self):
        return self.host.succeeds("pgrep", "-x", "docker-proxy")

    def reports_pending_restart(self):
        return any(problem["kind"] == "docker" and "pending" in problem["text"] for problem in self.host.status()["problems"])

    def observe(self):
        self.host.wait_until(lambda: not self.host.sh("ip -6 -oneline address show tentative | grep -v d-dcos || true"), "all addresses are usable")
        seen = observe(self.host, {**OBSERVATIONS, **RUNTIME_OBSERVATIONS})
        # The host's name also has the addresses of the container networks, behind the one that programs choose.
        return {name: value[:1] if name in ADDRESS_LISTS else value for name, value in seen.items()}


@pytest.fixture
def node(site, control):
    return DockerNode(site, control)


@pytest.mark.parametrize("name", SETUPS)
def test_other_programs_see_no_change(host, name):
    def check(step, is_registered=True):
        latest = {}

        def is_unchanged():
            latest.update(observe(host))
            return latest == before

        wait_until(is_unchanged, f"the host is unchanged after {step}", interval=0.2, detail=lambda: f"before: {before}\nafter: {latest}")
        if is_registered:
            host.wait_until(lambda: host.resolve(WEB_NAME) == [BACKEND], f"cluster names resolve after {step}")
            host.sh("muster status --wait 60")

    host.write("/etc/hosts", "127.0.0.1 localhost\n")
    host.sh("for account in mesos zk spartan; do useradd --system --home-dir /var/lib/$account $account; done")
    SETUPS[name].setup(host)
    check_external_names(host, DNS_SERVER)
    host.wait_until(lambda: not host.sh("ip address show tentative"), "all addresses are usable")
    before = observe(host)
    assert before["wait-online"] == "0"

    host.install_muster()
    host.start_muster()
    host.sh("muster resolv install")
    check("the installation")

    host.reboot()
    check("a reboot")

    if isinstance(SETUPS[name], Resolved):
        host.sh("muster resolv remove")
        restore_registration(host, "0.5.0", SETUPS[name])
    host.sh(f"dpkg -i {DEB}")
    check("an upgrade")
    # A repeated installation also refreshes the backups, if dhcpcd or openresolv has rewritten resolv.conf.
    pending = re.findall(r"would write (\S+)", host.sh("muster resolv install --dry-run"))
    assert set(pending) <= {"/etc/resolv.conf.before-muster", "/etc/resolv.conf.bak"}

    host.sh("apt-get purge -y muster")
    check("the removal", is_registered=False)
    check_no_trace_of_the_interface(host)


def test_role_makes_only_the_intended_differences(node):
    steps = {
        "installation": lambda: node.run_role("audit"),
        "second run": lambda: node.run_role("audit"),
        "rollback": lambda: node.run_role("audit", is_released=True),
        "upgrade": lambda: node.run_role("audit"),
        "removal": lambda: node.host.sh("apt-get purge -y muster"),
    }
    differences = {}
    before = node.observe()
    for step, action in steps.items():
        with surviving_connection(node.host, node.host.name):
            action()
        after = node.observe()
        differences.update({(step, name): (before[name], after[name]) for name in before if before[name] != after[name]})
        before = after
    assert set(differences) == INTENDED_DIFFERENCES, "\n".join(map(str, differences.items()))
    check_no_trace_of_the_interface(node.host)


def test_role_sets_up_docker_on_a_node_that_already_reports_the_missing_network(node):
    """In a fleet, all daemons start first. Most have run for minutes when the role reaches their Docker setup."""
    node.run_role("off", muster_docker=False, muster_wait_seconds=0)
    node.host.wait_until(lambda: "Docker network dcos is missing" in str(node.host.status()["problems"]), "the status reports the network")
    node.run_role("off")
    node.host.sh("docker network inspect dcos")


def test_role_leaves_the_restart_of_an_auditing_node_to_the_operator(node):
    """The node starts with a daemon.json of 0.6.0, which left Docker's proxy on during an audit."""
    assert node.restarts_docker("audit")
    settings = json.loads(node.host.read("/etc/docker/daemon.json"))
    del settings["userland-proxy"]
    node.host.write("/etc/docker/daemon.json", json.dumps(settings))
    node.host.sh("systemctl restart docker; rm /var/cache/ansible-muster-docker.json")
    assert not node.restarts_docker("audit")
    node.host.wait_until(node.reports_pending_restart, "the status reports the restart")
    assert node.run_role("audit").hosts_with("changed") == []  # each run also passes the gate
    assert not node.restarts_docker("enforce")
    assert not node.restarts_docker("audit")
    assert node.has_proxy() and node.reports_pending_restart()

    node.host.sh("systemctl restart docker")
    node.host.wait_until(lambda: not node.reports_pending_restart(), "the report ends")
    assert not node.has_proxy()


def test_role_restarts_docker_for_a_new_policy_but_not_for_a_rollback(node):
    assert node.restarts_docker("enforce", has_docker_network=False)
    assert not node.restarts_docker("enforce", is_released=True, has_docker_network=False)
    assert not node.restarts_docker("enforce", has_docker_network=False)
    node.host.sh("muster docker remove")
    node.run_role("off")
    assert node.has_proxy()
    assert node.restarts_docker("audit")
    assert not node.has_proxy()


@pytest.mark.parametrize("release", OLD_LINK_ADDRESSES)
def test_upgrade_of_the_unit_keeps_a_used_address(host, release):
    use_resolved(host)
    host.install("python3")
    before = observe(host)
    host.install_muster()
    host.start_muster()
    restore_registration(host, release, Resolved())

    with surviving_connection(host, OLD_LINK_ADDRESSES[release]):
        host.sh(f"dpkg --install {DEB}; muster status --wait 60")
        assert host.resolve(WEB_NAME) == [BACKEND]
        assert "would write" not in host.sh("muster resolv install --dry-run")
        host.sh("muster resolv install; systemctl restart systemd-resolved muster-resolved")
    host.reboot()
    host.wait_until(lambda: observe(host) == before, "programs choose the node's address")
    host.sh("ip link add uplink up type veth peer name switch; ip address add 10.1.0.11/24 dev uplink")  # as a late bridge
    assert host.sh("hostname -I").split() == [host.address, "10.1.0.11", LINK_ADDRESS]

    host.sh("apt-get purge -y muster")
    check_no_trace_of_the_interface(host)
