"""Generates changes to a node's kernel state from that state itself, so that new rules and routes need no new test code."""

import dataclasses
import json
from collections.abc import Iterator
from typing import Any

from .netns import Namespace

MUSTER_ROUTE_PROTOCOLS = {"109", "110", "111"}

Json = dict[str, Any]


@dataclasses.dataclass(frozen=True)
class Damage:
    """A shell command. `{handle}` stands for the current handle of `rule`, which changes with each repair."""

    command: str
    rule: tuple[str, int] | None = None  # "FAMILY TABLE CHAIN" and the position in it

    def apply(self, node: Namespace) -> None:
        handle = _rules(node)[self.rule[0]][self.rule[1]]["handle"] if self.rule else None
        node.sh(self.command.replace("{handle}", str(handle)))

    def __str__(self) -> str:
        return self.command.replace("{handle}", f"<rule {self.rule[1]}>") if self.rule else self.command


def _objects(node: Namespace) -> Iterator[tuple[str, Json]]:
    for item in json.loads(node.sh("nft -j list ruleset"))["nftables"]:
        (kind, fields), = item.items()
        if fields.get("table", fields.get("name", "")).startswith("muster"):
            yield kind, fields


def _rules(node: Namespace) -> dict[str, list[Json]]:
    chains: dict[str, list[Json]] = {}
    for kind, fields in _objects(node):
        if kind == "rule":
            chains.setdefault(f"{fields['family']} {fields['table']} {fields['chain']}", []).append(fields)
    return chains


def _is_filled_by_packets(fields: Json) -> bool:
    return "timeout" in fields.get("flags", [])


def table_damages(node: Namespace) -> Iterator[Damage]:
    for kind, fields in _objects(node):
        table = f"{fields['family']} {fields.get('table', fields.get('name'))}"
        if kind == "table":
            yield from map(Damage, [f"nft delete table {table}", f"nft flush table {table}", f"nft 'add table {table} {{ flags dormant; }}'",
                                    f"nft 'add chain {table} extra {{ type filter hook prerouting priority 0; policy drop; }}'"])
        elif kind == "chain":
            yield from map(Damage, [f"nft flush chain {table} {fields['name']}", f"nft insert rule {table} {fields['name']} drop"])
            if "hook" in fields:
                yield Damage(f"nft 'add chain {table} {fields['name']} {{ policy drop; }}'")
        elif kind in ("set", "map") and fields.get("elem") and not _is_filled_by_packets(fields):
            yield Damage(f"nft flush {kind} {table} {fields['name']}")
    for chain, rules in _rules(node).items():
        for position in range(len(rules)):
            yield Damage(f"nft delete rule {chain} handle {{handle}}", (chain, position))
            yield Damage(f"nft replace rule {chain} handle {{handle}} counter", (chain, position))


def _links(node: Namespace) -> list[Json]:
    return [link for link in json.loads(node.sh("ip -j address")) if link["ifname"].startswith("mu")]


def _routes(node: Namespace) -> Iterator[str]:
    """Yields the arguments that delete each of muster's routes."""
    for family in ("-4", "-6"):
        for route in json.loads(node.sh(f"ip {family} -j route show table all")):
            to_container = route.get("protocol") == "static" and route.get("dev", "").startswith("mu")
            if to_container or str(route.get("protocol")) in MUSTER_ROUTE_PROTOCOLS:
                kind = route.get("type", "unicast")
                device = f" dev {route['dev']}" if kind in ("unicast", "local") else ""
                yield f"{family} route del {kind} {route['dst']}{device} table {route.get('table', 'main')}"


def link_damages(node: Namespace) -> Iterator[Damage]:
    yield from (Damage(f"ip {arguments}") for arguments in _routes(node))
    for link in _links(node):
        name = link["ifname"]
        yield Damage(f"ip link set {name} down")
        for address in link["addr_info"]:
            yield Damage(f"ip address del {address['local']}/{address['prefixlen']} dev {name}")
        if name != "muster0":  # a container's link cannot be created again without its runtime
            yield Damage(f"ip link add stray type bridge 2>/dev/null || true; ip link set {name} master stray")
            yield from map(Damage, [f"ip link set {name} address 02:11:22:33:44:66", f"ip link set {name} arp off"])
            continue
        yield from map(Damage, [f"ip link del {name}", f"ip link set {name} mtu 1300", f"ip neigh flush dev {name} nud permanent"])
        for entry in json.loads(node.sh(f"bridge -j fdb show dev {name}")):
            yield Damage(f"bridge fdb del {entry['mac']} dev {name}")


def snapshot(node: Namespace) -> dict[str, object]:
    """Returns muster's kernel state without the parts that traffic changes, such as counters and handles."""
    state: dict[str, object] = {chain: [rule["expr"] for rule in rules] for chain, rules in _rules(node).items()}
    for kind, fields in _objects(node):
        name = f"{kind} {fields['family']} {fields.get('table')} {fields.get('name')}"
        if kind == "chain":
            state[name] = fields.get("policy")
        elif kind in ("set", "map") and not _is_filled_by_packets(fields):
            state[name] = len(fields.get("elem", []))
    state["dormant"] = "flags dormant" in node.sh("nft --terse list ruleset")
    state["routes"] = sorted(_routes(node))
    for link in _links(node):
        addresses = sorted(address["local"] for address in link["addr_info"] if address["scope"] != "link" or link["ifname"] != "muster0")
        state[link["ifname"]] = ({"UP", "NOARP"} & set(link["flags"]), link["address"], link["mtu"], link.get("master"), addresses)
    state["neighbors"] = sorted(node.sh("ip neigh show dev muster0 nud permanent; bridge fdb show dev muster0 || true").splitlines())
    return state
