"""VIPs keep their backends while the Mesos master fails over or sends corrupt responses."""

import json
import subprocess

import pytest

from testkit import DEV, wait_until
from testkit.cluster import WEB_URL, Cluster

MASTERS = ["10.66.0.250:5050", "10.66.0.251:5050"]
RESPONSE_FAULTS = {
    "truncated_headers": {"fault": "truncate", "after": 20, "times": 3},
    "truncated_snapshot": {"fault": "truncate", "after": 900, "times": 3},
    "slow_snapshot": {"fault": "trickle", "ms": 2, "times": 2},
    "recovering_master": {"fault": "status", "status": 503, "times": 2, "body": "Master has not finished recovery"},
    "internal_error": {"fault": "status", "status": 500, "times": 3},
}


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        cluster.wait_for_backends(3)
        yield cluster


def publisher_status(cluster):
    """Returns the publisher's view of the master and the cluster, or {} if there is no publisher."""
    node = cluster.publisher()
    status = cluster.get(node, "/v1/status") if node else {}
    return {**status.get("observation", {}), **status.get("cluster", {})}


def status_includes(cluster, **expected):
    return expected.items() <= publisher_status(cluster).items()


def load(cluster, rate, seconds):
    return cluster.background(2, DEV, "load", "--json", "--rate", rate, "--seconds", seconds, "--timeout", 20, "--url", WEB_URL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def pending_faults(cluster):
    return json.loads(cluster.output(1, "curl", "-s", "-m", "10", f"http://{MASTERS[0]}/dev/faults") or "null")


def test_no_backend_or_request_is_lost_in_a_failover_and_a_failback(cluster):
    for leader in reversed(MASTERS):
        with load(cluster, rate=5, seconds=8) as client:
            cluster.dev("master", "failover")
            cluster.wait_keeping_backends(3, lambda: status_includes(cluster, master=leader, state="subscribed") and client.poll() is not None,
                                          f"the publisher subscribes to {leader}", nodes=[1])
            assert client.returncode == 0, client.stdout.read()
        wait_until(lambda: status_includes(cluster, agents=3, tasks=3), "every agent has reregistered")


@pytest.mark.parametrize("fault", RESPONSE_FAULTS)
def test_no_backend_is_lost_to_a_faulty_response(cluster, fault):
    with load(cluster, rate=2, seconds=600) as client:
        # Closing the stream makes the publisher subscribe again, and so receive the faulty responses.
        cluster.inject_faults(MASTERS[0], {"fault": "clear"}, {**RESPONSE_FAULTS[fault], "on": "/api/v1"}, {"fault": "hang_up"})
        cluster.wait_keeping_backends(3, lambda: pending_faults(cluster) == [] and status_includes(cluster, state="subscribed"),
                                      "the publisher subscribes again", nodes=[1])
        assert client.poll() is None, "the load generator exited early"


def test_standby_takes_over_when_only_the_publisher_loses_the_master(cluster):
    wait_until(lambda: status_includes(cluster, state="subscribed", last_error=""), "the publisher is subscribed")
    publisher = cluster.publisher()
    cluster.sh(publisher, "nft 'table ip fault { chain input { type filter hook input priority 0; tcp sport 5050 drop; }; }'")
    try:
        # The stream itself would time out only after 60 to 75 s.
        wait_until(lambda: cluster.publisher() not in (None, publisher), "another node publishes", timeout=50, interval=0.5)
        assert [cluster.backends(node) for node in (1, 2, 3)] == [3, 3, 3]
    finally:
        cluster.sh(publisher, "nft delete table ip fault")
