"""Measures each node's CPU time, memory and sent bytes from outside the daemons."""
import collections
import dataclasses
import json
import pathlib
import time
from collections.abc import Callable, Mapping

from fleet.clients import SOURCE_PORTS
from one_daemon import process_cpu_seconds
from testkit.netns import Namespace

# A packet counts for the first class that matches. Gossip is encrypted, so only its size distinguishes heartbeats from updates.
TRAFFIC_CLASSES = {
    "heartbeats": "udp sport 61420 ip length <= 100",
    "updates": "udp sport 61420",
    "bulk_responses": "tcp sport 61420",
    "bulk_requests": "tcp dport 61420",
    "masters": "tcp dport { 5050, 8080 }",
    "other": "",
}


@dataclasses.dataclass
class Usage:
    """One node's averages over a measurement, and its memory at the end."""
    cpu: float  # percent of a core
    memory: float  # MB of RSS; PSS would fall with the number of daemons that share the program
    sent_by_class: dict[str, float]  # kB/s, including IP headers

    @property
    def sent(self) -> float:
        return sum(self.sent_by_class.values())


Measurement = tuple[float, dict[int, Usage]]  # the duration in seconds, and the usage by node


def proc_field(pid: int, file: str, name: str) -> int:
    return int(pathlib.Path(f"/proc/{pid}/{file}").read_text().split(f"\n{name}:")[1].split()[0])


def counting_rules() -> str:
    client_ports = f"{SOURCE_PORTS[0]}-{SOURCE_PORTS[-1]}"
    return "\n".join([
        "add table bridge fleet",
        "add chain bridge fleet sent { type filter hook prerouting priority -300; }",
        *(f"add rule bridge fleet sent tcp {field} {client_ports} accept" for field in ("sport", "dport")),
        *(f"add set bridge fleet {name} {{ type ipv4_addr; flags dynamic; }}" for name in TRAFFIC_CLASSES),
        *(f"add rule bridge fleet sent {match} update @{name} {{ ip saddr counter }} accept" for name, match in TRAFFIC_CLASSES.items()),
    ])


class Meter:
    """Counts packets on the cluster's switch, so that one command reads all nodes, and their own rules stay unchanged."""

    def __init__(self, pids: Mapping[int, int]) -> None:
        self._pids = pids
        self.switch = Namespace(f"/proc/{proc_field(pids[1], 'status', 'PPid')}/ns/net")  # the daemons' parent runs there
        self.switch.run("nft", "--file", "-", input=counting_rules(), check=True)

    def measure(self, activity: Callable[[], None]) -> Measurement:
        sent_before, cpu_before, began = self._sent_bytes(), self._cpu_seconds(), time.monotonic()
        activity()
        sent, cpu, seconds = self._sent_bytes() - sent_before, self._cpu_seconds(), time.monotonic() - began
        return seconds, {node: Usage(cpu=100 * (cpu[node] - cpu_before[node]) / seconds,
                                     memory=proc_field(pid, "status", "VmRSS") * 1024 / 1e6,
                                     sent_by_class={name: sent[f"10.66.0.{node}", name] / seconds / 1000 for name in TRAFFIC_CLASSES})
                         for node, pid in self._pids.items()}

    def _cpu_seconds(self) -> dict[int, float]:
        return {node: process_cpu_seconds(pid) for node, pid in self._pids.items()}

    def _sent_bytes(self) -> collections.Counter[tuple[str, str]]:
        """Returns the totals by source address and traffic class."""
        objects = json.loads(self.switch.run("nft", "--json", "list table bridge fleet", check=True).stdout)["nftables"]
        return collections.Counter({(entry["elem"]["val"], one["set"]["name"]): entry["elem"]["counter"]["bytes"]
                                    for one in objects if "set" in one for entry in one["set"].get("elem", [])})
