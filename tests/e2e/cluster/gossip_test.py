"""Four daemons: failures of daemons, hosts and the publisher, key rotation, signed publishers, and a node with the wrong key."""

import itertools
import json
import time

import pytest

from testkit import MUSTER, SOURCE, line_mentions, mentions, wait_until
from testkit.cluster import NODE_CONFIG, Cluster
from testkit.logs import watch_log

NODES = (1, 2, 3, 4)
ALL_ALIVE = dict.fromkeys(NODES, "alive")
PROBLEM = 3  # exit status


def others(node):
    return [other for other in NODES if other != node]


def host_number(endpoint):
    return int(endpoint.split(":")[0].rsplit(".", 1)[1])


class GossipCluster(Cluster):
    """A cluster with one instance of /web on each node. Its queries return the view of a single node."""

    def __init__(self):
        super().__init__([json.loads((SOURCE / "examples/web.json").read_text()) | {"instances": len(NODES)}], nodes=len(NODES))

    def members(self, node):
        return {host_number(member["endpoints"][0]): member for member in self.get(node, "/v1/nodes").get("nodes", [])}

    def statuses(self, node):
        return {number: member["status"] for number, member in self.members(node).items()}

    def publisher_seen_by(self, node):
        """Returns None unless the node sees exactly one publisher."""
        found = [number for number, member in self.members(node).items() if member["publisher"]]
        return found[0] if len(found) == 1 else None

    def backend_hosts(self, node):
        return {host_number(backend["ip"]) for vip in self.get(node, "/v1/vips") for backend in vip["backend"]}

    def membership_changes(self, node, since):
        """Returns the node's recent changes that are about members. Only those contain the gossip port."""
        return [change["text"] for change in self.get(node, "/v1/changes")["changes"] if change["at"] > since and ":61420" in change["text"]]

    def keys(self, node):
        status, result = self.muster_json(node, "keys")
        return {key["id"]: key for key in result["keys"]} if status == 0 else {}

    def change_keys(self, node, *arguments, **options):
        return self.run(node, MUSTER, "keys", *arguments, "--config", NODE_CONFIG, **options)

    def shell(self, node, script):
        return self.run(node, "sh", "-ec", script, check=True).stdout

    def wait_for_hosts(self, count, nodes=NODES):
        wait_until(lambda: all(len(self.backend_hosts(node)) == count for node in nodes), f"nodes {nodes} have backends on {count} hosts")

    def scale(self, count, nodes=NODES):
        self.dev("scale", "/web", count)
        self.wait_for_hosts(count, nodes)

    def wait_for_status(self, subject, status):
        wait_until(lambda: all(self.statuses(node).get(subject) == status for node in others(subject)), f"node {subject} is {status}")

    def wait_until_healthy(self):
        """Waits until all nodes agree on the members, the publisher and the backends. Returns the publisher."""
        def agreed_publisher():
            publishers = set(map(self.publisher_seen_by, NODES))
            return len(publishers) == 1 and publishers.pop()

        wait_until(lambda: all(self.statuses(node) == ALL_ALIVE for node in NODES), "every node sees all nodes alive")
        publisher = wait_until(agreed_publisher, "all nodes agree on one publisher")
        self.wait_for_hosts(len(NODES))
        return publisher


@pytest.fixture(scope="module")
def cluster():
    """A cluster for the cases that leave it healthy."""
    with GossipCluster() as cluster:
        yield cluster


@pytest.fixture
def fresh_cluster():
    """A cluster for a case that changes the configuration or the keys."""
    with GossipCluster() as cluster:
        cluster.wait_until_healthy()
        yield cluster


def test_killed_publisher_is_replaced_and_keeps_its_backend(cluster):
    former = cluster.wait_until_healthy()
    witness = others(former)[0]
    killed_at = time.time()
    with cluster.daemon_killed(former):
        cluster.wait_for_status(former, "daemon_down")
        wait_until(lambda: any(mentions(text, f"10.66.0.{former}:61420") for text in cluster.membership_changes(witness, killed_at)),
                   "the recent changes list the killed daemon")
        cluster.wait_for_hosts(len(NODES), [witness])
        wait_until(lambda: cluster.publisher_seen_by(witness) not in (None, former), "another node is the publisher")
        cluster.scale(len(NODES) - 1, others(former))
        cluster.dev("scale", "/web", len(NODES))
    cluster.wait_until_healthy()


def test_disconnected_host_loses_only_its_own_backend(cluster):
    victim = others(cluster.wait_until_healthy())[-1]
    with cluster.disconnected(victim):
        cluster.wait_for_status(victim, "host_down")
        wait_until(lambda: all(cluster.backend_hosts(node) == set(others(victim)) for node in others(victim)), "its backend is removed")
    cluster.wait_until_healthy()


def test_nodes_without_join_addresses_find_each_other_through_the_master(fresh_cluster):
    cluster = fresh_cluster

    def nodes_with_join():
        return [node for node in NODES if "\njoin" in cluster.shell(node, f"cat {NODE_CONFIG}")]

    assert nodes_with_join()
    with cluster.daemon_killed(*NODES):
        for node in NODES:
            cluster.shell(node, f"""sed -i '/^join/d; s/^.node.$/&\\nagent = "127.0.0.1:5051"/' {NODE_CONFIG}; rm -rf /run/muster-dev/state/*""")
        assert not nodes_with_join()
    cluster.start_daemons(*NODES)
    victim = others(cluster.wait_until_healthy())[-1]

    # Failure detection must also work when node.agent is a loopback address.
    with cluster.disconnected(victim):
        cluster.wait_for_status(victim, "host_down")
    cluster.wait_until_healthy()


def test_key_rotation_interrupts_neither_updates_nor_membership(fresh_cluster):
    cluster = fresh_cluster
    instance_counts = itertools.cycle([len(NODES) - 1, len(NODES)])

    def assert_updates_propagate():
        cluster.scale(next(instance_counts))

    def all_nodes_count_all(key, field):
        return all(cluster.keys(node).get(key, {}).get(field) == len(NODES) for node in NODES)

    cluster.wait_for_members()  # `muster keys` uses the member count of /v1/status, which lags behind /v1/nodes
    old_key, = cluster.keys(1)
    secret = cluster.muster(1, "keys", "new").stdout
    start = time.time()
    cluster.change_keys(1, "add", input=secret)
    new_key, = set(cluster.keys(1)) - {old_key}
    wait_until(lambda: cluster.keys(1)[new_key]["have"] == 1, "node 1 advertises the new key")
    refused = cluster.change_keys(1, "use", new_key)
    assert refused.returncode == PROBLEM and mentions(refused.stdout + refused.stderr, len(NODES) - 1, "--force"), refused
    assert not cluster.keys(1)[new_key]["seals"]
    assert_updates_propagate()

    for node in NODES:
        cluster.change_keys(node, "add", input=secret)
    wait_until(lambda: all_nodes_count_all(new_key, "have"), "every node has the new key")
    for node in NODES:
        cluster.change_keys(node, "use", new_key)
        assert_updates_propagate()
    wait_until(lambda: all_nodes_count_all(new_key, "seal"), "every node encrypts with the new key")
    for node in NODES:
        cluster.change_keys(node, "drop", old_key)
    assert_updates_propagate()
    wait_until(lambda: all(list(cluster.keys(node)) == [new_key] for node in NODES), "the old key is gone")
    assert [cluster.membership_changes(node, start) for node in NODES] == [[]] * len(NODES)


def test_node_with_the_wrong_key_is_rejected_and_both_sides_log_it(cluster):
    stranger, witness = others(cluster.wait_until_healthy())[:2]
    series = 'muster_gossip_datagrams_dropped_total{kind="wrong_key"}'
    dropped, log_start = cluster.metric(witness, series), len(cluster.log(witness))
    assert dropped is not None
    cluster.dev("kill-agent", stranger)
    cluster.shell(stranger, f"umask 077; sed s,/run/muster-dev/gossip.key,/run/other.key, {NODE_CONFIG} >/run/other.toml; '{MUSTER}' keys new >/run/other.key")
    start = f"until '{MUSTER}' agent --config /run/other.toml; do sleep 0.2; done"  # the killed daemon may still have the ports
    log_path = cluster.directory / "stranger.log"
    with log_path.open("w") as log, watch_log("log of the daemon with the wrong key", log_path):
        with cluster.background(stranger, "sh", "-c", start, stdout=log, stderr=log):
            wait_until(lambda: any(line_mentions(log_path.read_text(), f"10.66.0.{node}", "key") for node in others(stranger)),
                       "the daemon logs that it is rejected")
            wait_until(lambda: (cluster.metric(witness, series) or 0) > dropped
                       and line_mentions(cluster.log(witness)[log_start:], f"10.66.0.{stranger}", "key"),
                       "the witness counts and logs the rejected datagrams")
            wait_until(lambda: cluster.statuses(witness) == ALL_ALIVE | {stranger: "daemon_down"}, "the witness considers only that daemon down")
    cluster.start_daemons(stranger)


class TestListedPublishers:
    """Nodes 1 to 3 have gossip.publishers, which lists the keys of nodes 1 and 2. Node 4 has neither, like a stolen node."""

    SIGNERS = (1, 2)

    @pytest.fixture(scope="class")
    def signed_cluster(self):
        with GossipCluster() as cluster:
            cluster.wait_until_healthy()
            secrets = {node: cluster.muster(node, "keys", "new").stdout.strip() for node in self.SIGNERS}
            cluster.public_keys = [cluster.run(1, MUSTER, "keys", "public", input=secret + "\n").stdout.strip() for secret in secrets.values()]
            with cluster.daemon_killed(*NODES):
                for node in (1, 2, 3):
                    settings = f"publishers = {json.dumps(cluster.public_keys)}"
                    if node in secrets:
                        cluster.shell(node, f"umask 077; echo {secrets[node]} >/run/muster-dev/signing.key")
                        settings += '\\nsigning_key_file = "/run/muster-dev/signing.key"'
                    cluster.shell(node, f"sed -i '/^.gossip]/a {settings}' {NODE_CONFIG}")
            cluster.start_daemons(*NODES)
            yield cluster

    @pytest.fixture
    def cluster(self, signed_cluster):
        wait_until(lambda: signed_cluster.publisher_seen_by(3) in self.SIGNERS and signed_cluster.statuses(3) == ALL_ALIVE,
                   "a listed node is the publisher")
        signed_cluster.wait_for_hosts(len(NODES))
        return signed_cluster

    def test_keys_command_shows_the_signers(self, cluster):
        table = cluster.muster(3, "keys").stdout
        assert all(text in table for text in (*cluster.public_keys, "10.66.0.1:", "10.66.0.2:")), table

    def test_node_without_a_signing_key_reports_why_it_cannot_publish(self, cluster):
        reason = cluster.get(3, "/v1/status")["gossip"]["never_publishes"]
        assert reason and reason in cluster.muster(3, "status").stdout

    def test_unsigned_updates_are_rejected_until_a_signer_returns(self, cluster):
        log_start = len(cluster.log(3))
        with cluster.daemon_killed(*self.SIGNERS):
            wait_until(lambda: cluster.publisher_seen_by(4) == 4, "the unlisted node considers itself the publisher")
            cluster.scale(len(NODES) - 1, [4])
            wait_until(lambda: cluster.metric(3, 'muster_gossip_events_total{kind="unsigned"}')
                       and line_mentions(cluster.log(3)[log_start:], "10.66.0.4:61420", "gossip.publishers"),
                       "node 3 rejects the updates and logs their sender")
            wait_until(lambda: all(cluster.statuses(3).get(node) == "daemon_down" for node in self.SIGNERS), "node 3 sees both signers down")
            assert len(cluster.backend_hosts(3)) == len(NODES)
            assert cluster.publisher_seen_by(3) is None
        wait_until(lambda: cluster.publisher_seen_by(3) in self.SIGNERS, "a listed node is the publisher again")
        cluster.wait_for_hosts(len(NODES) - 1)
        cluster.scale(len(NODES))
