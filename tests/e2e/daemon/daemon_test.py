"""One daemon: its responses before it has any state, reloads, and its agreement with `muster check-config`."""

import re
import socket

import pytest

from testkit import MUSTER, line_mentions, mentions, mesos, require_programs, run, wait_until
from testkit.api import API
from testkit.daemon import Daemon
from testkit.web import request

UNREACHABLE_MASTER = "127.0.0.1:1"


@pytest.fixture
def daemon(namespaces, directory):
    """A daemon that is not started yet, and a master without tasks."""
    require_programs("nft")
    with mesos.StubMaster({**mesos.state([mesos.agent("10.2.0.1")]), "frameworks": []}), Daemon(directory) as daemon:
        yield daemon


@pytest.fixture
def daemon_without_state(daemon):
    assert start(daemon, "lb.enabled = false", master=UNREACHABLE_MASTER)
    return daemon


@pytest.fixture
def ready_daemon(daemon):
    assert start(daemon, 'lb.driver = "nft"')
    daemon.wait_until(lambda: get("/readyz")[0] == 200, "the daemon is ready")
    return daemon


def config(*lines, master="127.0.0.1:5050"):
    return "\n".join([f'mesos.masters = "http://{master}"', 'mesos.mode = "poll"', 'mesos.poll_interval = "1s"', 'state.directory = ""',
                      'control.socket = ""', *lines, ""])


def start(daemon, *lines, **options):
    """Returns true once the daemon responds, or false once it has exited."""
    daemon.start(config(*lines, **options), cwd="/")
    wait_until(lambda: daemon.process.poll() is not None or get("/healthz")[0] == 200, "the daemon responds or exits", interval=0.02)
    if daemon.process.poll() is None:
        return True
    daemon.kill()
    return False


def reload(daemon, *lines):
    """Reloads the configuration. Returns the resulting log lines as (level, line)."""
    log_start = len(daemon.log())

    def logged():
        return [(re.search(r"\b(info|warn|error)", line)[1], line)
                for line in daemon.log()[log_start:].splitlines() if re.search("(?i)SIGHUP|reload", line)]

    daemon.reload(config("lb.enabled = false", *lines))
    daemon.wait_until(logged, "the daemon logs the reload", interval=0.02)
    get("/v1/status")  # the thread that reloads also handles this request, so the reload is complete afterwards
    return logged()


def get(path, host=None):
    return request(API + path, {"Host": host} if host else None)


def muster(*arguments):
    done = run(MUSTER, *arguments)
    return done.returncode, done.stdout + done.stderr


def nft_tables():
    return run("nft", "list", "tables", check=True).stdout


class TestWithoutState:
    def test_api_fails_with_a_reason(self, daemon_without_state):
        for path in ["/v1/vips", "/v1/tasks", "/v1/records", "/v1/hosts/web.marathon.mesos", "/v1/services/_web._tcp.marathon.mesos",
                     "/v1/enumerate", "/v1/axfr"]:
            status, body = get(path)
            assert status == 503 and body.strip(), path
        assert daemon_without_state.get("/v1/status")["cluster"]["age_seconds"] is None

    def test_api_and_commands_name_the_unreachable_master(self, daemon_without_state):
        wait_until(lambda: mentions(get("/v1/vips")[1], UNREACHABLE_MASTER))
        for command in [["vips"], ["tasks"], ["records"], ["vip", "web"], ["trace", "web:80"]]:
            status, output = muster(*command)
            assert status == 3 and mentions(output, UNREACHABLE_MASTER), command

    def test_second_daemon_names_the_process_that_has_port_53(self, daemon_without_state):
        status, output = muster("agent", "--config", daemon_without_state.config_path, "--set", "metrics.listen=127.0.0.1:61422")
        assert status == 1 and line_mentions(output, "127.0.0.1:53", daemon_without_state.process.pid)

    def test_reload_rejects_a_master_without_a_port(self, daemon_without_state):
        daemon_without_state.reload(config("lb.enabled = false", master="127.0.0.1"))
        daemon_without_state.wait_until(lambda: re.search(r"muster\.toml:1\b.*mesos\.masters", daemon_without_state.log()))
        assert muster("status")[0] == 3


class TestWithState:
    def test_cluster_without_tasks_is_a_valid_state(self, ready_daemon):
        assert get("/v1/tasks")[0] == get("/v1/records")[0] == 200
        wait_until(lambda: ready_daemon.get("/v1/status")["cluster"]["age_seconds"] in range(5), "the state has an age")

    def test_host_header_must_be_a_current_name_of_this_node(self, ready_daemon):
        assert get("/healthz", "thisnode.thisdcos.directory:61421")[0] == 200
        assert get("/healthz", "late.example")[0] == 421
        socket.sethostname("late.example")
        assert get("/healthz", "late.example")[0] == 200

    def test_second_load_balancer_does_not_start(self, ready_daemon):
        status, output = muster("agent", "--config", ready_daemon.config_path,
                                "--set", "dns.listen=127.0.0.1:5300", "--set", "metrics.listen=127.0.0.1:6000")
        assert status == 1 and mentions(output, "lb.enabled")

    def test_check_recognizes_the_running_daemon(self, ready_daemon):
        status, output = muster("check", "--config", ready_daemon.config_path)
        assert status == 0 and line_mentions(output, "127.0.0.1:53", "muster"), output

    def test_cleanup_removes_the_rules_only_after_the_daemon_has_stopped(self, ready_daemon):
        status, output = muster("cleanup", "--config", ready_daemon.config_path)
        assert status == 1 and mentions(output, "systemctl stop muster")
        wait_until(lambda: "muster" in nft_tables(), "the daemon's rules are in the kernel")
        ready_daemon.stop()
        status, output = muster("cleanup", "--config", ready_daemon.config_path)
        assert status == 0 and "muster" not in nft_tables(), output


# The settings of a preceding reload, the new settings, and the level and identifiers of the resulting log line.
RELOADS = {
    "empty_section_that_needs_a_restart": ([], ["[gossip]"], "warn", ["gossip.enabled"]),
    "log_level_that_would_hide_the_result": ([], ['log.level = "warn"'], "info", ["log.level"]),
    "default_log_level_again": (['log.level = "warn"'], [], "info", ["log.level"]),
    "missing_gossip_key": ([], ['gossip.listen = "10.0.0.1"'], "error", ["gossip.key_file"]),
    "port_used_twice": ([], ['gossip.listen = "127.0.0.1:61421"'], "error", ["gossip.listen", "metrics.listen"]),
    "keys_nested_too_deeply": ([], ["a" + ".a" * 100_000 + " = 1"], "error", [8]),
    "setting_without_effect": ([], ["dns.enabled = false", 'dns.http_listen = "127.0.0.1"'], "warn", ["dns.http_listen", "dns.enabled"]),
}


@pytest.mark.parametrize("preceding, lines, level, identifiers", RELOADS.values(), ids=RELOADS)
def test_reload_logs_its_result(daemon, preceding, lines, level, identifiers):
    assert start(daemon, "lb.enabled = false")
    if preceding:
        reload(daemon, *preceding)
    logged = reload(daemon, *lines)
    assert any(found == level and mentions(line, *identifiers) for found, line in logged), logged
    # A second info line would claim that gossip keys were reloaded, although there are none.
    assert [found for found, _ in logged].count("info") == (0 if level == "error" else 1), logged
    assert get("/healthz")[0] == 200


def test_reload_of_the_original_file_applies_no_setting(daemon):
    assert start(daemon, "lb.enabled = false")
    reload(daemon, "[gossip]")  # needs a restart, so it is not applied
    (level, line), = reload(daemon)
    assert level == "info" and not mentions(line, "log.level")


CONFIGURATIONS = {
    "minimal": ("", True),
    "port_used_twice": ('dns.http_listen = "127.0.0.1:61421"', False),
    "relative_path": ('gossip.key_file = "gossip.key"', True),
    "missing_relative_path": ('gossip.key_file = "none.key"', False),
    "invalid_join_port": ('gossip.join = "127.0.0.1:x"', False),
    "gossip_without_a_key": ('gossip.listen = "10.9.9.9"', False),
    "unknown_driver": ('lb.driver = "nosuch"', False),
}


@pytest.mark.parametrize("setting, is_valid", CONFIGURATIONS.values(), ids=CONFIGURATIONS)
def test_check_config_and_the_daemon_agree(daemon, directory, setting, is_valid):
    (directory / "gossip.key").write_text("1" * 64 + "\n")
    (directory / "gossip.key").chmod(0o600)
    daemon.config_path.write_text(config(setting))
    status, output = muster("check-config", daemon.config_path)
    assert (status == 0) == is_valid, output
    assert start(daemon, setting) == is_valid
