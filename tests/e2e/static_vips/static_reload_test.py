"""Static VIPs on one node: reloads without a master, host names, and validation."""

import pytest

from testkit import MUSTER, line_mentions, mentions, require_programs, run
from testkit.single_node import SERVER_A, SERVER_B, single_node
from testkit.web import fetch, serve_text

NETWORK = '[network.dcos]\nsubnet = "9.0.0.0/8"\n'


@pytest.fixture
def node(directory):
    require_programs("dig")
    with single_node(directory) as node, serve_text(SERVER_A, 5432, "A"), serve_text(SERVER_B, 5432, "B"):
        yield node


def entry(*backends, name="db:5432"):
    return f'[[vip]]\nname = "{name}"\nbackends = {list(backends)}\n'


def responders(name="db"):
    """Returns the set of servers that respond to ten connections to the VIP. None stands for a failure."""
    address = run("dig", "+short", "@127.0.0.1", "-p", "5353", f"{name}.external.l4lb.thisdcos.directory").stdout.strip()
    if not address.startswith("11.") or not fetch(f"http://{address}:5432/", timeout=3):
        return {None}
    return {fetch(f"http://{address}:5432/", timeout=3) for _ in range(10)}


def problem_text(node):
    return node.api.problems().get("vips_declared", "")


def test_reload_applies_although_no_master_has_ever_responded(node):
    node.start(entry(f"{SERVER_A}:5432"))
    node.wait_until(lambda: responders() == {"A"})
    node.reload(entry(f"{SERVER_B}:5432") + entry(f"{SERVER_A}:5432", name="old.external:5432"))
    node.wait_until(lambda: responders() == {"B"} and responders("old") == {"A"})


def test_host_name_follows_dns_and_survives_its_failure(node):
    node.start_master()
    node.name_server.addresses["pg.example.org"] = SERVER_A
    node.start(entry("PG.example.org:5432"))
    node.wait_until(lambda: responders() == {"A"})
    node.name_server.addresses["pg.example.org"] = SERVER_B
    node.wait_until(lambda: responders() == {"B"})

    node.name_server.addresses.clear()
    node.wait_until(lambda: mentions(problem_text(node), "pg.example.org"))
    saved = node.state_directory / "state"
    node.wait_until(lambda: saved.exists() and SERVER_B.encode() in saved.read_bytes())
    node.stop()
    node.start(entry("pg.example.org:5432"))
    node.wait_until(lambda: mentions(problem_text(node), "pg.example.org"))
    node.wait_until(lambda: responders() == {"B"})


def test_host_name_with_a_loopback_address_is_reported(node):
    node.name_server.addresses["pg.example.org"] = "127.0.0.1"
    node.start(entry("pg.example.org:5432", f"{SERVER_A}:5432"))
    node.wait_until(lambda: mentions(problem_text(node), "pg.example.org", "127.0.0.1"))
    node.wait_until(lambda: responders() == {"A"})


def test_reload_validates_as_strictly_as_a_start(node, directory):
    password = directory / "password"
    password.write_text("secret\n")
    password.chmod(0o644)
    node.start()
    node.reload(f'[marathon]\nurls = "http://127.0.0.1:8080"\nusername = "u"\npassword_file = "{password}"\n')
    node.wait_until(lambda: line_mentions(node.log(), "error", "SIGHUP", "marathon.password_file"))
    node.reload('dns.http_listen = "10.2.0.200:8123"\n')
    node.wait_until(lambda: line_mentions(node.log(), "SIGHUP", "dns.http_listen", "10.2.0.200:8123"))
    # The new range takes effect only at a restart, so the backend would be inside the range that is in use.
    node.reload('lb.vip_range_v4 = "12.0.0.0/8"\n' + entry("11.0.0.9:5432"))
    node.wait_until(lambda: line_mentions(node.log(), "error", "SIGHUP", "11.0.0.9:5432"))


CONFIGURATIONS = {
    "1000_backends": (entry(*(f"10.3.0.1:{port}" for port in range(1, 1001))), 0, "valid"),
    "1001_backends": (entry(*(f"10.3.0.1:{port}" for port in range(1, 1002))), 2, "1000"),
    "invalid_address": (entry("10.0.0.256:5432"), 2, "vip.backends"),
    "localhost": (entry("localhost:5432"), 2, "vip.backends"),
    "missing_port": (entry("pg.example.org"), 2, "vip.backends"),
    "backend_with_scheme": (entry("tcp://pg.example.org:5432"), 2, "vip.backends"),
    "duplicate_name": (entry("a:1") + entry("b:1", name="DB.external.l4lb.thisdcos.directory.:5432"), 2, "vip"),
    "name_with_scheme": (entry("a:1", name="http://db:80"), 0, "httpdb.external"),
    "marathon_inside_the_overlay": ('marathon.urls = "http://9.0.0.7:8080"\n' + NETWORK, 2, "marathon.urls"),
}


@pytest.mark.parametrize("config, status, identifier", CONFIGURATIONS.values(), ids=CONFIGURATIONS)
def test_check_config_reports_errors_and_warnings(directory, config, status, identifier):
    directory.chmod(0o755)
    with single_node(directory) as node:
        node.config_path.write_text(node.full_config(config))
        done = run(MUSTER, "check-config", node.config_path)
    assert done.returncode == status and mentions(done.stdout + done.stderr, identifier), done


def test_check_config_rejects_a_zookeeper_inside_the_overlay(directory):
    (directory / "muster.toml").write_text('mesos.masters = "zk://9.0.0.7:2181/mesos"\n' + NETWORK)
    done = run(MUSTER, "check-config", directory / "muster.toml")
    assert done.returncode == 2 and mentions(done.stderr, "mesos.masters", "9.0.0.7"), done
