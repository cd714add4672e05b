"""A daemon that crashes at every start does not fail the host's external lookups."""

import base64
import statistics
import time

import pytest

from testkit import bugs
from testkit.lan import EXTERNAL_ADDRESS, EXTERNAL_NAME

OVERRIDE = "/run/systemd/system/muster.service.d/crash.conf"


@pytest.mark.parametrize("last_message", ["is starting", "dns: listening on"], ids=["restoring", "serving"])
def test_external_names_resolve_during_a_crash_loop(host, directory, last_message):
    def restarts():
        return int(host.unit_property("muster", "NRestarts"))

    def lookup_seconds():
        began = time.monotonic()
        assert host.resolve(EXTERNAL_NAME) == [EXTERNAL_ADDRESS]
        return time.monotonic() - began

    host.install_muster()
    host.start_muster()
    host.sh("muster resolv install")
    host.sh("base64 -d >/usr/lib/bugs.so; chmod 644 /usr/lib/bugs.so", input=base64.b64encode(bugs.build_library(directory).read_bytes()).decode())
    host.write(OVERRIDE, f'[Service]\nLimitCORE=0\nEnvironment=LD_PRELOAD=/usr/lib/bugs.so "BUG_LOG={last_message}"\n')
    host.sh("systemctl daemon-reload; systemctl --no-block restart muster")
    host.wait_until(lambda: restarts() >= 4, "the daemon crashes four times")
    # A query that arrives just before a crash is lost, and costs the resolver's timeout of 5 s.
    assert statistics.median(lookup_seconds() for _ in range(11)) < 2
    assert host.unit_property("muster", "NFileDescriptorStore") == "0"

    host.sh(f"rm {OVERRIDE}; systemctl daemon-reload")
    host.wait_until_ready()
    host.wait_until(lambda: host.unit_property("muster", "NFileDescriptorStore") != "0", "queries wait during the next restart")
