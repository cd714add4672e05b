"""A stateful firewall reloads with `flush ruleset`, as Debian's /etc/nftables.conf does, while a client on node 1 connects.

Conntrack stays active meanwhile, so it records the connection without translation.
"""

import concurrent.futures
import contextlib
import json
import os
import select
import signal
import socket
import time

import pytest

from testkit import LIMIT, wait_until
from testkit.cluster import WEB_APP, Cluster
from testkit.netns import Namespace

CONTAINER_APP = {"id": "/own", "cmd": "exec muster-dev serve --http 80", "instances": 2, "networks": [{"mode": "container", "name": "dcos"}],
                 "container": {"type": "MESOS", "portMappings": [{"containerPort": 80}]}}
RELOAD = "flush ruleset; table inet firewall { chain input { type filter hook input priority 0; ct state invalid drop; }; }"
SYN_RETRIES_SECONDS = 40  # covers the retransmissions after 1, 3, 7, 15 and 31 s


@pytest.fixture(scope="module")
def cluster():
    with Cluster([WEB_APP, CONTAINER_APP], nodes=2, config='[lb]\ndriver = "nft"\n') as cluster:
        yield cluster


def task(cluster, app_id, node):
    return next(one for one in cluster.tasks(app_id) if one["node"] == f"node{node}")


def namespace(cluster, app_id):
    return Namespace(f"/proc/{task(cluster, app_id, 1)['pid']}/ns/net")


def host_to_vip(cluster):
    vips = wait_until(lambda: cluster.get(1, "/v1/vips"), "the daemon lists its VIPs")
    return namespace(cluster, "/web"), next(vip["address"] for vip in vips if not vip["address"].startswith("["))


def container_to_other_host(cluster):
    return namespace(cluster, "/own"), task(cluster, "/web", 2)["address"]


def is_state_saved(cluster):
    """The file alone proves too little, because the first save can precede the healthy backends."""
    return cluster.output(1, "ls", "/run/muster-dev/state/state") and cluster.metric(1, "muster_cluster_unsaved_since_timestamp_seconds") == 0


@contextlib.contextmanager
def daemon_stopped(cluster):
    pid = json.loads(cluster.dev("ps", "--json").stdout)["nodes"][0]["pid"]
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def daemon_killed(cluster):
    return cluster.daemon_killed(1)


@pytest.mark.parametrize("path", [host_to_vip, container_to_other_host])
@pytest.mark.parametrize("without_daemon", [daemon_stopped, daemon_killed])
def test_connection_that_began_without_rules_completes_after_the_repair(cluster, path, without_daemon):
    source, endpoint = path(cluster)
    address, port = endpoint.split(":")
    wait_until(lambda: source.connects(address, int(port)) and is_state_saved(cluster), "the path works, and the state is saved")
    with source.open_socket(timeout=0) as client:
        with without_daemon(cluster):
            cluster.run(1, "nft", RELOAD, check=True)
            client.connect_ex((address, int(port)))
            assert not select.select([], [client], [], 0.1)[1], "the connection attempt ended although the rules were missing"
        assert select.select([], [client], [], SYN_RETRIES_SECONDS)[1], "the connection still hangs"
        assert client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0


def test_restart_without_rules_refuses_no_connection_to_a_saved_vip(cluster):
    """A table that exists before its VIPs would refuse them, even if only for milliseconds."""
    source, endpoint = host_to_vip(cluster)
    address, port = endpoint.split(":")
    wait_until(lambda: source.connects(address, int(port)) and is_state_saved(cluster), "the path works, and the state is saved")

    def first_result():
        deadline = time.monotonic() + LIMIT
        while time.monotonic() < deadline:
            with source.open_socket(timeout=0) as client:
                client.connect_ex((address, int(port)))
                if select.select([], [client], [], 0.001)[1]:
                    return os.strerror(client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))
        return "no response"

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with cluster.daemon_killed(1):
            cluster.run(1, "nft", RELOAD, check=True)
            result = pool.submit(first_result)
        assert result.result() == os.strerror(0)
