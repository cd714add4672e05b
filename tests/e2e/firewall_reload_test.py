"""A stateful firewall reloads with `flush ruleset`, as Debian's /etc/nftables.conf does, while a client connects to a VIP.

Conntrack stays active meanwhile, so it records the connection without translation.
"""

import contextlib
import json
import os
import select
import signal
import socket

import pytest

from testkit import wait_until
from testkit.cluster import Cluster
from testkit.netns import Namespace

RELOAD = "flush ruleset; table inet firewall { chain input { type filter hook input priority 0; ct state invalid drop; }; }"
SYN_RETRIES_SECONDS = 40  # covers the retransmissions after 1, 3, 7, 15 and 31 s


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, config='[lb]\ndriver = "nft"\n') as cluster:
        yield cluster


@contextlib.contextmanager
def daemon_stopped(cluster):
    pid = json.loads(cluster.dev("ps", "--json").stdout)["nodes"][0]["pid"]
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@pytest.mark.parametrize("without_daemon", [daemon_stopped, lambda cluster: cluster.daemon_killed(1)], ids=["stopped", "killed"])
def test_connection_that_began_without_rules_completes_after_the_repair(cluster, without_daemon):
    vips = wait_until(lambda: cluster.get(1, "/v1/vips"), "the daemon lists its VIPs")
    address = next(vip["address"].partition(":")[0] for vip in vips if not vip["address"].startswith("["))
    node = Namespace(f"/proc/{cluster.tasks('/web')[0]['pid']}/ns/net")
    wait_until(lambda: node.connects(address, 80) and cluster.output(1, "ls", "/run/muster-dev/state/state"), "the VIP works and is saved")
    with node.open_socket(timeout=0) as client:
        with without_daemon(cluster):
            cluster.run(1, "nft", RELOAD, check=True)
            client.connect_ex((address, 80))
            assert not select.select([], [client], [], 0.1)[1], "the connection ended although the VIP had no rules"
        assert select.select([], [client], [], SYN_RETRIES_SECONDS)[1], "the connection still hangs"
        assert client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0
