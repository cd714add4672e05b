"""A cluster of three real daemons, and of scripted members that only exchange heartbeats with them."""
import contextlib
import time
from collections.abc import Iterator
from typing import Any

from daemon_lan import NODE_NETWORK, SCRIPTED_NETWORK, Node, daemon_lan
from testkit import mesos_stream, wait_until

DAEMONS = 3  # the publisher, the standby and a follower
AGENT_LOOKUP_SECONDS = 6  # until a daemon advertises the ID of its Mesos agent


def gossip_status(node: Node) -> Any:
    return node.api.get("/v1/status")["gossip"]


def has_members(nodes: list[Node], count: int) -> bool:
    return all(gossip_status(node)["members_alive"] == count for node in nodes)


@contextlib.contextmanager
def scripted_cluster(bench: Any, members: int) -> Iterator[list[Node]]:
    """Yields the real nodes. The master reports an agent for each member, and a task on each real node."""
    agents = [*(str(NODE_NETWORK[i + 1]) for i in range(DAEMONS)), *(str(SCRIPTED_NETWORK[i + 1]) for i in range(members - DAEMONS))]
    with daemon_lan(DAEMONS, [mesos_stream.task(number, 1) for number in range(DAEMONS)], agents) as lan:
        for node in lan.nodes:
            node.start(bench.build_dir / "muster")
        wait_until(lambda: has_members(lan.nodes, DAEMONS) and len({gossip_status(node)["role"] for node in lan.nodes}) == DAEMONS, "each daemon has a role")
        time.sleep(AGENT_LOOKUP_SECONDS)  # scripted members would not pass on the daemons' last updates
        follower_first = sorted(lan.nodes, key=lambda node: gossip_status(node)["role"] != "follower")
        with lan.switch.background(bench.build_dir / "tests/scripted_members", lan.key, members - DAEMONS, agents[DAEMONS],
                                   *(node.address for node in follower_first)):
            wait_until(lambda: has_members(lan.nodes, members), "the scripted members have joined", interval=0.5)
            yield lan.nodes
            problems = [node.api.problems().get("gossip") for node in lan.nodes]
            assert has_members(lan.nodes, members) and not any(problems), f"the cluster was not idle: {problems}"
