"""The commands of docs/guides/encryption.md, the files of examples/wireguard, and hosts in network namespaces that follow that guide."""

import contextlib
import pathlib
import re
from collections.abc import Iterable, Iterator

from .netns import NamedNamespace
from .programs import BUILD, SOURCE, run
from .skips import require_programs

GUIDE = (SOURCE / "docs/guides/encryption.md").read_text()
MESH_RANGE, WIREGUARD_PORT = "10.99.0.0/16", 51820
ROUTE_UNIT, INTERFACE_FILE = "/etc/systemd/system/mesh-unreachable.service", "/etc/wireguard/wg0.conf"
KEY_FILE, MUSTER_FILE = "/etc/wireguard/wg0.key", "/etc/muster/muster.toml"
MESH_MASTER, THIS_NODE, OTHER_NODE = "10.99.0.1", "10.99.0.11", "10.99.0.12"


def guide_commands(step: int) -> str:
    return re.findall(rf"^## {step}\. .*?^```sh\n(.*?)^```", GUIDE, re.M | re.S)[0]


def guide_file(path: str) -> str:
    """Returns the contents that the guide prescribes for this path on a host."""
    if path != MUSTER_FILE:
        return (SOURCE / "examples/wireguard" / pathlib.Path(path).name).read_text()
    return re.findall(rf"^```\w+\n# {re.escape(path)}\n(.*?)^```", GUIDE, re.M | re.S)[0]


def interface_config(address: str, private_key: str, peers: Iterable[tuple[str, str, str]]) -> str:
    """Fills in the guide's wg0.conf. Each peer has a public key, a physical address and a mesh address."""
    interface, peer = guide_file(INTERFACE_FILE).split("\n\n")
    return "\n".join([interface.replace(THIS_NODE, address).replace("PRIVATE_KEY", private_key),
                      *(peer.replace("PUBLIC_KEY", key).replace("10.0.0.12", physical).replace(OTHER_NODE, mesh) for key, physical, mesh in peers)])


def require_wireguard() -> None:
    """wg-quick falls back to wireguard-go if the kernel has no WireGuard."""
    require_programs("wg", "wg-quick")
    if run("unshare", "--net", "ip", "link", "add", "wg0", "type", "wireguard").returncode != 0:
        require_programs("wireguard-go")


class MeshHost:
    """Follows the guide in a namespace. Without systemd, it runs the units' commands itself. The test needs a private /run."""

    def __init__(self, namespace: NamedNamespace, directory: pathlib.Path, physical_address: str, address: str) -> None:
        self.namespace, self.address, self._directory = namespace, address, directory
        directory.mkdir(mode=0o700)
        pathlib.Path("/run/wireguard").mkdir(exist_ok=True)
        self.add_unreachable_routes()
        public_key = self.sh(re.sub(r"^apt-get .*", "", guide_commands(2))).strip()
        self.peer = (public_key, physical_address, address)

    def sh(self, script: str) -> str:
        """Runs a script that sees this host's WireGuard files."""
        return self.namespace.sh(f"mount --bind {self._directory} /etc/wireguard; mount --bind {self._directory} /run/wireguard\n"
                                 f"PATH='{BUILD}':$PATH\n{script}")

    def add_unreachable_routes(self) -> None:
        self.namespace.sh("\n".join(re.findall(r"^ExecStart=(.*)", guide_file(ROUTE_UNIT), re.M)))

    @contextlib.contextmanager
    def connected(self, peers: Iterable[tuple[str, str, str]]) -> Iterator[None]:
        private_key = (self._directory / "wg0.key").read_text().strip()
        (self._directory / "wg0.conf").write_text(interface_config(self.address, private_key, peers))
        self.sh("wg-quick up wg0")
        try:
            yield
        finally:
            self.namespace.run("ip", "link", "del", "wg0")  # also ends wireguard-go

    @contextlib.contextmanager
    def interface_down(self) -> Iterator[None]:
        self.sh("wg-quick down wg0")
        try:
            yield
        finally:
            self.sh("wg-quick up wg0")
