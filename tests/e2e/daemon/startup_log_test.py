"""The daemon's startup log: version, driver, listen addresses, readiness and log level."""

import json
import re

import pytest

from testkit import mesos
from testkit.daemon import Daemon

HTTP, DNS, GOSSIP = "127.0.0.1:61431", "127.0.0.1:5353", "127.0.0.1:61430"
BASE_CONFIG = f"""
mesos.masters = "http://127.0.0.1:5050"
mesos.mode = "poll"
mesos.poll_interval = "1s"
metrics.listen = "{HTTP}"
dns.listen = "{DNS}"
dns.upstreams = []
lb.namespace_folders = []
state.directory = ""
control.socket = ""
log.format = "json"
"""
READY = r"\bnode is ready\b"


@pytest.fixture
def daemon(namespaces, directory):
    with Daemon(directory, api=f"http://{HTTP}") as daemon:
        yield daemon


def start(daemon, *settings):
    """Starts the daemon, and returns its status."""
    daemon.start(BASE_CONFIG + "\n".join(settings))
    return daemon.wait_until(lambda: daemon.get("/v1/status"))


def messages(daemon, level, pattern=""):
    """Returns the logged messages of `level` that match `pattern`."""
    entries = [json.loads(line) for line in daemon.log().split("\n")[:-1]]
    return [entry["message"] for entry in entries if entry["level"] == level and re.search(pattern, entry["message"])]


def test_version_driver_and_addresses_are_logged(daemon):
    status = start(daemon, f'gossip.listen = "{GOSSIP}"')
    assert messages(daemon, "info", rf"^muster {re.escape(status['version'])}\b")
    assert status["lb"]["driver"] in ("nft", "ipvs", "bpf")
    assert messages(daemon, "info", rf"^lb: .*\b{status['lb']['driver']}\b")
    for component, address in (("http", HTTP), ("dns", DNS), ("gossip", GOSSIP)):
        assert messages(daemon, "info", rf"^{component}: .*{re.escape(address)}")


def test_disabled_components_are_logged(daemon):
    start(daemon, "lb.enabled = false", "dns.enabled = false")
    assert messages(daemon, "info", r"^lb: .*lb\.enabled")
    assert messages(daemon, "info", r"^dns: .*dns\.enabled")
    assert messages(daemon, "info", re.escape(DNS)) == []


def test_readiness_is_logged_once_after_the_first_state(daemon):
    start(daemon, "lb.enabled = false")
    # The daemon evaluates readiness once per second.
    daemon.wait_until(lambda: daemon.get("/v1/status")["uptime_seconds"] >= 3)
    assert not daemon.get("/v1/status")["ready"]
    assert messages(daemon, "info", READY) == []

    with mesos.StubMaster({**mesos.state([mesos.agent("10.2.0.1")]), "frameworks": []}):
        daemon.wait_until(lambda: messages(daemon, "info", READY))
        status = daemon.get("/v1/status")
        assert status["ready"]
        daemon.wait_until(lambda: daemon.get("/v1/status")["uptime_seconds"] >= status["uptime_seconds"] + 3)
        assert len(messages(daemon, "info", READY)) == 1


@pytest.mark.parametrize("level", ["warning", "warn"])
def test_warning_level_hides_info_messages(daemon, level):
    start(daemon, "lb.enabled = false", f'log.level = "{level}"', "dns.ip_sources = []")  # the empty list causes a warning
    assert messages(daemon, "info") == []
    daemon.wait_until(lambda: messages(daemon, "warning", r"dns\.ip_sources"))
