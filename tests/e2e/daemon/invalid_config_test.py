"""An invalid configuration file is reported before the next start fails. tests/hosts/follow_test.py covers the real unit."""

import os
import pathlib
import shutil

import pytest

from testkit import MUSTER, line_mentions, mentions, mesos, run
from testkit.daemon import Daemon

PROBLEM = 'muster_problem{kind="config"}'


def config(directory, *lines, control_socket=True):
    return "\n".join(['mesos.masters = "http://127.0.0.1:5050"', 'mesos.mode = "poll"', "lb.enabled = false", "dns.enabled = false",
                      'state.directory = ""', f'control.socket = "{directory / "control.sock" if control_socket else ""}"', *lines, ""])


@pytest.fixture
def daemon(namespaces, directory):
    """A daemon that is not started yet. /run is private, because an invalid file selects the default control socket."""
    run("mount", "-t", "tmpfs", "tmpfs", "/run", check=True)
    with mesos.StubMaster(mesos.state([mesos.agent("10.2.0.1")])), Daemon(directory) as daemon:
        yield daemon


def start(daemon, text):
    daemon.start(text)
    daemon.wait_until(lambda: daemon.get("/v1/status").get("ready"), "the daemon is ready")


def muster(*arguments):
    done = run(MUSTER, *arguments)
    return done.returncode, done.stdout + done.stderr


def wait_for_status(daemon, *identifiers):
    """Waits until `muster status` fails with these identifiers, or succeeds if there are none."""
    def matches():
        status, output = muster("status")
        return status == 3 and line_mentions(output, *identifiers) if identifiers else status == 0

    daemon.wait_until(matches, f"`muster status` reports {identifiers or 'no problem'}")
    assert daemon.metric(PROBLEM) == bool(identifiers)


@pytest.mark.parametrize("control_socket", ["default", "custom", "disabled"])
def test_reload_fails_until_the_file_is_valid(daemon, directory, control_socket):
    valid = config(pathlib.Path("/run/muster") if control_socket == "default" else directory, control_socket=control_socket != "disabled")
    start(daemon, valid)
    reload = ["reload", "--config", daemon.config_path, *([] if control_socket == "default" else ["--pid", daemon.process.pid])]
    daemon.config_path.write_text(valid + "nonsense = 1\n")
    status, output = muster(*reload)
    assert status == 2 and mentions(output, "nonsense"), output
    wait_for_status(daemon, "nonsense")
    daemon.config_path.write_text(valid + 'log.level = "debug"\n')
    status, output = muster(*reload)
    assert status == 0, output
    daemon.wait_until(lambda: line_mentions(daemon.log(), "applied", "log.level"))
    wait_for_status(daemon)


def test_invalid_file_is_reported_without_a_reload(daemon, directory):
    start(daemon, config(directory))
    daemon.config_path.write_text(config(directory, "[dns"))
    wait_for_status(daemon, "muster.toml")
    daemon.config_path.write_text(config(directory, f'gossip.key_file = "{directory}/absent.key"'))
    wait_for_status(daemon, "gossip.key_file")
    daemon.config_path.write_text(config(directory, 'log.level = "debug"'))
    wait_for_status(daemon)
    assert "applied" not in daemon.log()


def test_status_reports_the_invalid_file_that_hides_the_api_address(namespaces, directory):
    (directory / "muster.toml").write_text(config(directory, 'metrics.listen = "127.0.0.1:7000"', "nonsense = 1"))
    run("mount", "-t", "tmpfs", "tmpfs", "/run", check=True)
    for name in ("upper/muster", "work"):
        pathlib.Path("/run", name).mkdir(parents=True)
    shutil.copy(directory / "muster.toml", "/run/upper/muster")
    run("mount", "-t", "overlay", "-o", "lowerdir=/etc,upperdir=/run/upper,workdir=/run/work", "overlay", "/etc", check=True)
    status, output = muster("status")
    assert status == 1 and mentions(output, "nonsense"), output


def test_startup_error_has_the_error_priority_in_the_journal(directory):
    (directory / "muster.toml").write_text("nonsense = 1\n")
    with (directory / "journal").open("w") as journal:
        stream = os.fstat(journal.fileno())
        command = f'JOURNAL_STREAM={stream.st_dev}:{stream.st_ino} "$0" agent --config "$1" 2>>"$2"'
        assert run("sh", "-c", command, MUSTER, directory / "muster.toml", journal.name).returncode == 2
    assert (directory / "journal").read_text().startswith("<3>")
