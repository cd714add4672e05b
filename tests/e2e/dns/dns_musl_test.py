"""musl queries all name servers at once. While muster listens, the kernel drops the copies for the fallbacks in /etc/resolv.conf."""

import contextlib
import select
import signal
import socket
import subprocess
import time

import pytest

from testkit import LIMIT, MUSTER, mesos, require_ipv6, require_namespaces, require_programs, run, sh, wait_until
from testkit.namespaces import ip
from testkit.netns import NamedNamespace, Namespace
from testkit.programs import SOURCE
from testkit.threads import read_thread_files
from testkit.upstreams import SERVERS, Behavior, Upstream, dns_daemon, dns_host, make_query, query, set_name_servers

NODE, FALLBACK, FALLBACK6 = "10.2.0.1", SERVERS[0], "fd02::51"
VIP_NAME, EXTERNAL_NAME = "web.marathon.l4lb.thisdcos.directory", "www.upstream.example"
HOST = Namespace()


@pytest.fixture(scope="module")
def client(module_directory):
    """A program that resolves a name 20 times, and prints the number of failures."""
    require_programs("musl-gcc")
    run("musl-gcc", "-static", "-o", module_directory / "lookups", SOURCE / "tests/fixtures/lookups.c", check=True)
    return module_directory / "lookups"


@pytest.fixture
def fallback(directory):
    require_namespaces()
    require_programs("ip", "nft", "ss")
    state = mesos.state([mesos.agent(NODE)], [mesos.task("web.1", [mesos.port(31000, "/web:80")], NODE)])
    with dns_host(directory, ["127.0.0.1", FALLBACK]), contextlib.closing(mesos.StubMaster(state)):
        with Upstream(FALLBACK, {EXTERNAL_NAME: ["192.0.2.1"]}) as upstream:
            yield upstream


@contextlib.contextmanager
def serving_daemon(directory, address="127.0.0.1", config=""):
    with dns_daemon(directory, f'mesos.mode = "poll"\ndns.listen = "{address}"\n{config}') as daemon:
        daemon.wait_until(lambda: query(VIP_NAME, address) == 0, "the name exists")
        daemon.wait_until(rules, "the rules exist")
        yield daemon


@contextlib.contextmanager
def hung(daemon):
    """The signal wakes only one thread. The DNS workers keep responding until that thread gets a CPU."""
    def has_stopped():
        return all("State:\tT" in status for status in read_thread_files(daemon.process.pid, "status"))

    daemon.process.send_signal(signal.SIGSTOP)
    try:
        wait_until(has_stopped, "all threads have stopped")
        yield
    finally:
        daemon.process.send_signal(signal.SIGCONT)


def rules():
    return sh("nft --stateless --terse list table inet muster_dns", check=False)


def failures(client, name, host=HOST):
    return int(host.run(client, name, check=True).stdout)


def failures_with_slow_daemon(daemon, client, host=HOST):
    """The daemon responds to the first query only after the kernel has forgotten it."""
    with contextlib.ExitStack() as stack:
        with hung(daemon):
            lookups = stack.enter_context(host.background(client, VIP_NAME, stdout=subprocess.PIPE))
            wait_until(lambda: any(line.split()[1] != "0" for line in sh("ss -Hlun sport = :53").splitlines()), "the query waits")
            time.sleep(0.4)
        return int(lookups.communicate(timeout=LIMIT)[0])


def copy_arrives():
    """Sends one query to muster and to the fallback, as musl does. A resolver's retry cannot hide a lost copy here."""
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.sendto(make_query(EXTERNAL_NAME), ("127.0.0.1", 53))
        with contextlib.suppress(PermissionError):
            return sender.sendto(make_query(EXTERNAL_NAME), (FALLBACK, 53)) > 0
    return False


def test_cluster_names_resolve_however_slow_the_daemon_is(directory, fallback, client):
    require_ipv6()
    ip(f"address add {FALLBACK6}/64 dev eth0 nodad")
    set_name_servers(directory, ["127.0.0.1", FALLBACK, FALLBACK6])
    with serving_daemon(directory) as daemon, socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as fallback6:
        fallback6.bind((FALLBACK6, 53))
        assert failures_with_slow_daemon(daemon, client) == 0
        assert VIP_NAME not in fallback.names
        assert not select.select([fallback6], [], [], 0)[0] or b"thisdcos" not in fallback6.recv(512)
        assert failures(client, EXTERNAL_NAME) == 0


def test_other_clients_reach_the_fallback_while_the_daemon_hangs(directory, fallback):
    with serving_daemon(directory) as daemon, hung(daemon):
        assert not copy_arrives()
        assert query(EXTERNAL_NAME, FALLBACK) == 0
        glibc = run("env", "RES_OPTIONS=timeout:1 attempts:5", "getent", "ahostsv4", EXTERNAL_NAME)
        assert "192.0.2.1" in glibc.stdout


@pytest.mark.parametrize("address", ["127.0.0.1", "::1"])
def test_fallback_serves_as_soon_as_the_daemon_has_crashed(directory, fallback, client, address):
    require_ipv6()
    set_name_servers(directory, [address, FALLBACK])
    with serving_daemon(directory, address) as daemon:
        assert failures_with_slow_daemon(daemon, client) == 0
        daemon.kill()
        assert failures(client, EXTERNAL_NAME) == 0
        assert "192.0.2.1" in run("getent", "ahostsv4", EXTERNAL_NAME).stdout
        listing, saved = rules(), sh("nft list ruleset")
        assert "muster_dns" in run(MUSTER, "cleanup", "--config", daemon.config_path, check=True).stdout
        assert rules() == ""
        run("nft", "-f", "-", input=saved, check=True)
        assert rules() == listing


def test_rules_apply_to_the_sockets_that_a_service_manager_keeps(directory, fallback, monkeypatch):
    monkeypatch.setenv("NOTIFY_SOCKET", str(directory / "notify"))
    with serving_daemon(directory):
        pass
    with socket.socket(type=socket.SOCK_DGRAM) as kept:
        kept.bind(("127.0.0.1", 53))
        assert not copy_arrives()
    wait_until(copy_arrives, "the rules end with the socket")
    with dns_daemon(directory, "dns.upstreams = []\n") as daemon:
        daemon.wait_until(lambda: rules() == "", "the next run removes the rules that it does not need")


def test_rules_follow_the_upstreams_and_the_fallbacks(directory, fallback, client):
    with serving_daemon(directory) as daemon:
        config, original = daemon.config_path.read_text(), rules()
        daemon.reload(config + "dns.upstreams = []\n")
        daemon.wait_until(lambda: rules() == "", "muster leaves external names to the fallback")
        assert failures(client, EXTERNAL_NAME) == 0
        daemon.reload(config)
        daemon.wait_until(lambda: rules() == original, "the rules return")
        set_name_servers(directory, ["127.0.0.1"])
        daemon.wait_until(lambda: rules() == "", "no fallback is left")
        set_name_servers(directory, ["127.0.0.1", FALLBACK])
        daemon.wait_until(lambda: rules() == original, "the rules return")
    assert rules() == ""


def test_fallback_serves_while_all_upstreams_fail(directory, fallback, client):
    with Upstream(SERVERS[1], {EXTERNAL_NAME: ["192.0.2.1"]}, Behavior(rcode=5)) as upstream:
        with serving_daemon(directory, config=f'dns.upstreams = ["{SERVERS[1]}"]\n') as daemon:
            original = rules()
            daemon.wait_until(lambda: query(EXTERNAL_NAME, "127.0.0.1") != 0 and rules() == "", "the rules are removed")
            assert failures(client, EXTERNAL_NAME) == 0
            upstream.behavior = Behavior()
            daemon.wait_until(lambda: rules() == original, "the rules return")


def test_bridged_container_with_the_servers_of_the_host(directory, fallback, client):
    container = NamedNamespace()
    try:
        ip(f"link add docker0 up type veth peer name eth0 netns {container.name}", "address add 172.17.0.1/24 dev docker0")
        container.ip("link set eth0 up", "address add 172.17.0.2/24 dev eth0", "route add default via 172.17.0.1")
        set_name_servers(directory, [NODE, FALLBACK])
        with serving_daemon(directory, NODE) as daemon:
            assert failures_with_slow_daemon(daemon, client, container) == 0
            assert VIP_NAME not in fallback.names
            config, original = daemon.config_path.read_text(), rules()
            daemon.reload(config + 'dns.recursion_from = ["10.2.0.0/24"]\n')
            daemon.wait_until(lambda: "10.2.0.0/24" in rules(), "the rules exclude the container")
            assert failures(client, EXTERNAL_NAME, container) == 0
            daemon.reload(config)
            daemon.wait_until(lambda: rules() == original, "the rules include the container")
            daemon.kill()
            assert failures(client, EXTERNAL_NAME, container) == 0
            run("nft", "--check", "-f", "-", input=sh("nft list ruleset"), check=True)
    finally:
        container.remove()
