"""A cluster with debug logs, for the fault tests and the benchmarks. The logs' timestamps all come from one clock."""

import datetime
import pathlib
import re
import subprocess
from collections.abc import Collection
from typing import Any

from .cluster import Cluster, Json
from .waiting import poll

BENCHMARK_NODES = 60
KERNEL_UPDATED = "lb: the kernel has every change"  # the balancer logs this; no metric has its timestamp
DEBUG_LINE = re.compile(r"^(\S+Z) debug: (.*)$")


def parse_timestamp(text: str) -> float:
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


class DebugCluster:
    """Runs from construction until close(). Calling it runs a muster-dev command, and returns the output."""

    def __init__(self, build: pathlib.Path, apps: list[Json], nodes: int = BENCHMARK_NODES, muster: pathlib.Path | None = None,
                 config: str = "") -> None:
        """`muster` replaces the build's daemon, and `config` is TOML for every node."""
        self._cluster = Cluster(apps, nodes=nodes, config=f'[log]\nlevel = "debug"\n{config}', build=build, daemon=muster, start_timeout=240)
        self._cluster.__enter__()
        self.dev, self.name, self.process, self.nodes = self._cluster.dev_path, self._cluster.name, self._cluster.process, nodes

    def close(self) -> None:
        self._cluster.__exit__(None, None, None)

    def __enter__(self) -> "DebugCluster":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __call__(self, command: str, *arguments: object) -> str:
        """Raises CalledProcessError after a failure. There is no timeout, because measurements can run for minutes."""
        return subprocess.run([self.dev, command, "--name", self.name, *map(str, arguments)], check=True, capture_output=True, text=True).stdout

    def on(self, node: int, *command: str) -> str:
        return self("exec", node, "--", *command)

    def spawn(self, node: int, *command: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(self._cluster.command(node, *command), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def address(self, node: int) -> str:
        return f"10.66.0.{node}"

    def members(self, node: int) -> Any:
        return self._cluster.get(node, "/v1/nodes")["nodes"]

    def publisher(self) -> int | None:
        """Returns the publisher according to node 1."""
        for member in self.members(1):
            if member["publisher"] and member["status"] == "alive":
                return int(member["endpoints"][0].split(":")[0].rsplit(".", 1)[1])
        return None

    def when(self, pattern: str, since: float, but: Collection[int] = ()) -> dict[int, float]:
        """Returns the seconds from `since` to the first matching debug line of each node, except the nodes in `but`."""
        delays = {}
        for node in self._cluster.nodes:
            if node in but:
                continue
            for line in self("logs", node).splitlines():
                match = DEBUG_LINE.match(line)
                if match and parse_timestamp(match[1]) >= since - 0.001 and re.search(pattern, match[2]):
                    delays[node] = parse_timestamp(match[1]) - since
                    break
        return delays

    def settle(self, seconds: float = 30) -> bool:
        """Waits until the first and the last node see all nodes alive. Returns false after a timeout."""
        return poll(lambda: all(sum(member["status"] == "alive" for member in self.members(node)) == self.nodes for node in (1, self.nodes)),
                    seconds, interval=0.2)
