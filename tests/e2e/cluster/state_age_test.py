"""The age of the cluster state counts from its last confirmation by Mesos."""

import time

from testkit import wait_until
from testkit.cluster import Cluster

OLD_SECONDS = 10  # longer than a new publisher may take to report that it has no master


def age(cluster, node):
    return cluster.get(node, "/v1/status").get("cluster", {}).get("age_seconds")


def test_new_publisher_without_a_master_does_not_reset_the_age():
    with Cluster() as cluster:
        cluster.wait_for_members()
        wait_until(lambda: all(age(cluster, node) is not None for node in cluster.nodes), "every node has confirmed its state")
        with cluster.master_stopped():
            wait_until(lambda: all(age(cluster, node) > OLD_SECONDS for node in cluster.nodes), "the state is old")
            former = wait_until(cluster.publisher)
            with cluster.daemon_killed(former):
                wait_until(lambda: cluster.publisher() is not None, "another node is the publisher")
                time.sleep(2)  # the age must stay high for this long
                assert all(age(cluster, node) > OLD_SECONDS for node in cluster.nodes if node != former)
            cluster.start_daemons(former)
        wait_until(lambda: all(age(cluster, node) is not None and age(cluster, node) < OLD_SECONDS for node in cluster.nodes),
                   "the master confirms the state again")
