"""The files of each node: its daemon's binary, configuration, keys and saved state."""

import json
import pathlib
import secrets

from testkit.programs import run

from .definitions import OVERLAY_NETWORK
from .marathon import MARATHON_PORT, MASTER_ADDRESS, STANDBY_ADDRESS
from .model import EDGE_NODE, Layout

# muster-dev gives all nodes one binary and one role. It runs this script instead, which finds the node's own files.
LAUNCHER = """#!/bin/sh
read -r node </proc/sys/kernel/hostname
exec "{directory}/$node/muster" agent --config "{directory}/$node/muster.toml"
"""

# muster-dev looks for the CNI plugin next to that script. This one points the real plugin at the node's state directory.
CNI_LAUNCHER = r"""#!/bin/sh
sed -E 's|"[^"]*/(node[0-9]+)/muster-dev/state/network"|"{directory}/\1/state/network"|' | "{plugin}"
"""

Sections = dict[str, dict[str, object]]


def node_address(node: int) -> str:
    return f"10.66.0.{node}"


def write_secret(path: pathlib.Path, text: str) -> None:
    path.touch(0o600)
    path.write_text(text)


class Installation:
    def __init__(self, directory: pathlib.Path, layout: Layout, binary: pathlib.Path) -> None:
        self._directory, self._layout = directory, layout
        self.launcher = directory / "muster"
        for path, script in ((self.launcher, LAUNCHER), (directory / "muster-cni", CNI_LAUNCHER)):
            path.write_text(script.format(directory=directory, plugin=binary.with_name("muster-cni")))
            path.chmod(0o755)
        write_secret(directory / "gossip.key", secrets.token_hex(32))
        signing_keys = {node: run(binary, "keys", "new", check=True).stdout for node in layout.observers}
        publishers = [run(binary, "keys", "public", input=key, check=True).stdout.strip() for key in signing_keys.values()]
        for node in layout.nodes:
            self.state_directory(node).mkdir(parents=True)
            self.select_binary(node, binary)
            if node in signing_keys:
                write_secret(self._path(node, "signing.key"), signing_keys[node])
            self._path(node, "muster.toml").write_text("".join(
                f"[{name}]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())
                for name, keys in self._configuration(node, publishers).items()))

    def _path(self, node: int, name: str) -> pathlib.Path:
        return self._directory / f"node{node}" / name

    def state_directory(self, node: int) -> pathlib.Path:
        return self._path(node, "state")

    def select_binary(self, node: int, binary: pathlib.Path) -> None:
        """Takes effect at the daemon's next start."""
        self._path(node, "muster").unlink(missing_ok=True)
        self._path(node, "muster").symlink_to(binary)

    def _configuration(self, node: int, publishers: list[str]) -> Sections:
        """Follows docs/guides/production.md, without TLS and credentials."""
        masters = (MASTER_ADDRESS, STANDBY_ADDRESS)
        sections: Sections = {
            "node": {"address": node_address(node)},
            "mesos": {"observer": "no"},
            "gossip": {"cluster": "production", "join": [node_address(observer) for observer in self._layout.observers],
                       "key_file": str(self._directory / "gossip.key"), "publishers": publishers},
            "dns": {"upstreams": []},
            "state": {"directory": str(self.state_directory(node))},
        }
        if node in self._layout.observers:
            sections["mesos"] = {"masters": [f"http://{address}:5050" for address in masters]}
            sections["gossip"]["signing_key_file"] = str(self._path(node, "signing.key"))
        if node in self._layout.observers or node == EDGE_NODE:
            sections["marathon"] = {"urls": [f"http://{address}:{MARATHON_PORT}" for address in masters]}
        if node == EDGE_NODE:  # the paths at which muster-dev runs HAProxy
            sections["edge"] = {"groups": ["external"], "directory": "/run/muster-dev/edge", "sockets": "/run/muster-dev",
                                "certificates": "/run/muster-dev/certs", "additions": "/run/muster-dev/edge.d"}
        if self._layout.has_overlay:
            sections[f"network.{OVERLAY_NETWORK}"] = {"subnet": "9.0.0.0/16", "allow_from": list(masters)}
        return sections
