"""A muster-dev cluster with a second platform beside it, as in the guide "Moving services out of Mesos"."""

import contextlib
import pathlib
import re
from collections.abc import Iterator, Sequence

from .cluster import NODE_CONFIG, Cluster
from .netns import NamedNamespace, Namespace
from .programs import SOURCE
from .sources import Endpoint
from .waiting import wait_until

PLATFORM_NETWORK, PLATFORM_GATEWAY = "10.88.0.0/16", "10.66.0.200"


def guide_samples(language: str = "toml") -> list[str]:
    return re.findall(f"```{language}\n(.*?)```", (SOURCE / "docs/guides/moving-out.md").read_text(), re.S)


def bridge_namespace(cluster: Cluster) -> Namespace:
    """Returns the network namespace with the bridge that connects the nodes."""
    pid = cluster.process.pid
    children = pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    namespaces = (Namespace(f"/proc/{one}/ns/net") for one in (pid, *children))
    return next(one for one in namespaces if "10.66.0.254" in one.run("ip", "address", "show", "br0").stdout)


@contextlib.contextmanager
def platform(cluster: Cluster) -> Iterator[Namespace]:
    """Yields a host that has all addresses of PLATFORM_NETWORK, and to which every node has a route."""
    host = NamedNamespace()
    try:
        bridge_namespace(cluster).ip(f"link add platform type veth peer name eth0 netns {host.name}", "link set platform master br0 up")
        host.ip("link set lo up", "link set eth0 up", f"address add {PLATFORM_GATEWAY}/24 dev eth0", "address add 10.88.0.1/32 dev eth0",
                f"route add local {PLATFORM_NETWORK} dev lo", "route add default via 10.66.0.254")
        for node in cluster.nodes:
            cluster.run(node, "ip", "route", "add", PLATFORM_NETWORK, "via", PLATFORM_GATEWAY, check=True)
        yield host
    finally:
        host.remove()


def declare(cluster: Cluster, text: str, nodes: Sequence[int] = ()) -> None:
    """Replaces the text that this function has appended to the nodes' configuration, and reloads the daemons."""
    for node in nodes or cluster.nodes:
        script = f"cp -n {NODE_CONFIG} {NODE_CONFIG}.base; cat {NODE_CONFIG}.base - >{NODE_CONFIG}.new && mv {NODE_CONFIG}.new {NODE_CONFIG}"
        cluster.run(node, "sh", "-c", script, input=text, check=True)
        cluster.reload_daemon(node)


def vip_endpoint(cluster: Cluster, name: str = "web.marathon") -> Endpoint:
    vips = wait_until(lambda: cluster.get(cluster.nodes[0], f"/v1/vips?vip={name}"), f"{name} has an address")
    address, _, port = vips[0]["address"].rpartition(":")
    return address, int(port)


def outside_share(cluster: Cluster, node: int, name: str = "web.marathon") -> int:
    """Returns the percentage of new connections that the node's kernel sends to backends with a source."""
    backends = [backend for vip in cluster.get(node, f"/v1/vips?vip={name}") for backend in vip["backend"]]
    return -1 if any(backend["pending"] for backend in backends) else round(100 * sum(one["share"] for one in backends if "source" in one))


def outside_backends(cluster: Cluster, node: int, name: str = "web.marathon") -> set[Endpoint]:
    return {(one["ip"], one["port"]) for vip in cluster.get(node, f"/v1/vips?vip={name}") for one in vip["backend"]
            if "source" in one and not one["pending"]}


def wait_for_share(cluster: Cluster, percent: int, name: str = "web.marathon") -> None:
    __tracebackhide__ = True
    wait_until(lambda: all(outside_share(cluster, node, name) == percent for node in cluster.nodes), f"the entry has {percent} % on all nodes",
               detail=lambda: [outside_share(cluster, node, name) for node in cluster.nodes], interval=0.1)
