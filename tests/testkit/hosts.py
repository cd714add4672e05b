"""Debian hosts that boot systemd, get their addresses by DHCP and install muster's package. See tests/README.md."""

import contextlib
import json
import pathlib
import subprocess
import uuid
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from .api import Api
from .images import Image, default_image
from .lan import BACKEND, BRIDGE, EXTERNAL_ADDRESS, EXTERNAL_NAME, MASTER_URL, WEB_NAME, WEB_RESPONSE, Lan, host_address, host_mac, private_lan, vip_url
from .logs import watch_log
from .namespaces import ip
from .netns import NamedNamespace
from .nspawn import Machine
from .programs import run
from .qemu import VirtualMachine, make_disk
from .skips import require_namespaces, require_programs
from .waiting import LIMIT, wait_until

CONFIG_FILE = "/etc/muster/muster.toml"
MESOS_CONFIG = f'[mesos]\nmasters = ["{MASTER_URL}"]\n'
DEB, POOL = "/srv/muster.deb", "/srv/pool"  # paths in a host
INSTALL_TIMEOUT = 600

# A container has no udev, so this unit starts ifup@eth0.service, as udev does for an "allow-hotplug" interface.
# It first removes that unit's dependency on a device unit.
_HOTPLUG_UNIT = """[Unit]
DefaultDependencies=no
ConditionVirtualization=container
After=local-fs.target systemd-sysctl.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'sed "s/sys-subsystem-net-devices-..[.]device//" /lib/systemd/system/ifup@.service >/run/systemd/system/ifup@.service'
ExecStart=/bin/sh -c '! ifquery --list --allow=hotplug | grep -qx eth0 || systemctl start --no-block ifup@eth0'
"""

T = TypeVar("T")


def mount_root(image: Image, directory: pathlib.Path, name: str) -> pathlib.Path:
    """Mounts an overlay on the image in `directory`, configures it as Debian's installer would, and returns its path."""
    root, upper, work = (directory / part for part in ("root", "upper", "work"))
    for path in (root, upper, work):
        path.mkdir(parents=True)
    run("mount", "-t", "overlay", "-o", f"lowerdir={image.root},upperdir={upper},workdir={work}", "overlay", root, check=True)
    files = {
        "etc/hostname": f"{name}\n",
        "etc/hosts": f"127.0.0.1 localhost\n127.0.1.1 {name}\n",
        "etc/machine-id": f"{uuid.uuid4().hex}\n",
        "etc/resolv.conf": "",
        "etc/network/interfaces": "auto lo\niface lo inet loopback\n\nallow-hotplug eth0\niface eth0 inet dhcp\n",
        "etc/systemd/system/hotplug.service": _HOTPLUG_UNIT,
        "etc/systemd/system/sysinit.target.d/hotplug.conf": "[Unit]\nWants=hotplug.service\n",
        **({"etc/apt/sources.list": f"deb [trusted=yes] file:{POOL} ./\n"} if image.pool else {}),
    }
    for file, text in files.items():
        (root / file).parent.mkdir(exist_ok=True)
        (root / file).unlink(missing_ok=True)
        (root / file).write_text(text)
    return root


class Host:
    """A host with the interface eth0. Its files survive reboots; its kernel state and /run do not."""

    machine: Machine | VirtualMachine
    namespace: NamedNamespace  # of a container's current boot

    def __init__(self, image: Image, directory: pathlib.Path, number: int, runs_containers: bool = False) -> None:
        self.number, self.name = number, f"host{number}"
        self.address = host_address(number)  # of the default lease
        self.root = mount_root(image, directory / self.name, self.name)
        self.console = directory / self.name / "console.log"
        self.running = False
        self._disk = directory / self.name / "disk"
        self._kernel: pathlib.Path | None = None  # only for a virtual machine
        self._nspawn_options = [f"--bind-ro={source}:{target}" for source, target in ((image.pool, POOL), (image.deb, DEB)) if source]
        if runs_containers:
            self._nspawn_options.append("--system-call-filter=@keyring bpf")  # for runc

    # Power and network

    def boot(self, link: bool = True, wait_for_lease: bool = True) -> None:
        """Boots and waits for multi-user.target. With link=False the cable is unplugged until set_link(True)."""
        mac = host_mac(self.number)
        if self._kernel:
            ip(f"tuntap add {self.name} mode tap", f"link set {self.name} master {BRIDGE} up")
            self.machine = VirtualMachine(self._disk, self._kernel, self.name, mac, self.address, self.console)
        else:
            self.namespace = NamedNamespace()
            ip(f"link add {self.name} type veth peer name eth0 address {mac} netns {self.namespace.name}", f"link set {self.name} master {BRIDGE}")
            self.set_link(link)
            self.machine = Machine(self.root, self.namespace.path, self.console, f"--machine={self.name}", *self._nspawn_options)
        self.running = True
        self.wait_until(lambda: self.is_active("multi-user.target"), "the boot completes")
        if link and wait_for_lease:
            self.wait_for_lease()

    def power_off(self, cleanly: bool = True) -> None:
        if self.running:
            self.running = False
            if cleanly:
                self.machine.power_off()
            else:
                self.machine.kill()
            run("ip", "link", "del", self.name)
            if not self._kernel:
                self.namespace.remove()

    def reboot(self, link: bool = True, wait_for_lease: bool = True) -> None:
        self.power_off()
        self.boot(link, wait_for_lease)

    def move_to_virtual_machine(self, kernel: pathlib.Path) -> None:
        """Reboots into QEMU. From then on, the host cannot install packages, and needs its default lease to run commands."""
        self.power_off()
        make_disk(self.root, kernel, self._disk)
        self._kernel = kernel
        self.boot()

    def set_link(self, up: bool) -> None:
        ip(f"link set {self.name} {'up' if up else 'down'}")

    def addresses(self) -> list[str]:
        """Returns the IPv4 addresses of eth0."""
        links = json.loads(self.run("ip", "-json", "-4", "address", "show", "dev", "eth0", check=True).stdout)
        return [entry["local"] for link in links for entry in link["addr_info"]]

    def wait_for_lease(self) -> None:
        """Waits until eth0 has an address and dhclient has run its hooks."""
        self.wait_until(lambda: self.addresses() and not self.succeeds("pgrep", "-x", "dhclient-script|ifup"), "eth0 has a lease")

    def renew_lease(self) -> None:
        """Releases the lease of ifupdown's DHCP client and gets a new one."""
        self.sh("systemctl restart ifup@eth0")
        self.wait_until(lambda: "eth0=eth0" in self.run("ifquery", "--state").stdout, "ifup configures eth0")
        self.wait_for_lease()

    # Commands and files

    def run(self, *command: object, **options: Any) -> subprocess.CompletedProcess[str]:
        """Runs a command as root. `options` are those of testkit.run()."""
        return self.machine.run(*command, **options)

    def succeeds(self, *command: object) -> bool:
        return self.run(*command).returncode == 0

    def sh(self, script: str, **options: Any) -> str:
        """Runs a shell script and returns its output and errors. The first failed command raises an error."""
        return self.run("sh", "-ec", f"exec 2>&1\n{script}", check=True, **options).stdout

    def read(self, path: str) -> str:
        return self.run("cat", path, check=True).stdout

    def write(self, path: str, text: str, mode: str = "644", group: str = "root") -> None:
        """Creates or replaces a file, and creates its directories."""
        self.run("install", "-D", "-m", mode, "-g", group, "/dev/stdin", path, input=text, check=True)

    def install(self, *packages: str) -> str:
        """Installs packages from tests/hosts/packages.txt, and returns apt's output."""
        return self.sh(f"apt-get update -qq; apt-get install -y --no-install-recommends {' '.join(packages)}", timeout=INSTALL_TIMEOUT)

    def wait_until(self, condition: Callable[[], T], what: str, timeout: float = LIMIT) -> T:
        __tracebackhide__ = True
        return wait_until(condition, f"{what} on {self.name}", timeout=timeout, interval=0.2)

    # systemd

    def is_active(self, unit: str) -> bool:
        return self.succeeds("systemctl", "is-active", "--quiet", unit)

    def unit_property(self, unit: str, name: str) -> str:
        return self.run("systemctl", "show", "--value", "--property", name, unit, check=True).stdout.strip()

    def journal(self, *options: str) -> str:
        """Returns the journal of the current boot. `options` are those of journalctl."""
        return self.run("journalctl", "--boot", "--no-pager", "--no-hostname", *options).stdout

    # muster

    def install_muster(self, config: str | None = MESOS_CONFIG) -> str:
        """Installs the package with the README's commands, and writes the configuration. Returns apt's output."""
        output = self.sh(f"apt-get update -qq; apt-get install -y {DEB}", timeout=INSTALL_TIMEOUT)
        if config is not None:
            self.write(CONFIG_FILE, config)
        return output

    def start_muster(self) -> None:
        """Enables and starts the unit, and waits until the daemon is ready."""
        self.sh("systemctl enable --now muster")
        self.wait_until_ready()

    def wait_until_ready(self) -> None:
        self.wait_until(lambda: self.succeeds("muster", "status", "--ready"), "muster is ready")

    def wait_until_healthy(self) -> None:
        self.wait_until(lambda: self.succeeds("muster", "status"), "muster reports no problem")

    @property
    def api(self) -> Api:
        return Api.with_curl(f"the daemon on {self.name}", self.run)

    def status(self) -> Any:
        return self.api.get("/v1/status")

    # Client traffic

    def resolve(self, name: str) -> list[str]:
        """Returns the IPv4 addresses that getaddrinfo() finds."""
        return sorted({line.split()[0] for line in self.run("getent", "ahostsv4", name).stdout.splitlines()})

    def fetch(self, url: str, *options: str) -> str | None:
        """Returns the body of a successful response. `options` are those of curl."""
        done = self.run("curl", "--silent", "--fail", "--max-time", "5", *options, url)
        return done.stdout if done.returncode == 0 else None

    def reaches_vip(self, app: str = "web") -> bool:
        """Returns true if the app responds at its VIP's name. This needs `muster resolv install`."""
        return self.fetch(vip_url(app)) == WEB_RESPONSE

    def check_clients(self) -> None:
        """Waits until a VIP, a task's name, an external name and the metrics work, and muster reports no problem."""
        self.wait_until(self.reaches_vip, "the VIP responds")
        self.wait_until(lambda: self.resolve(WEB_NAME) == [BACKEND], "the task's name resolves")
        self.wait_until(lambda: self.resolve(EXTERNAL_NAME) == [EXTERNAL_ADDRESS], "an external name resolves")
        self.wait_until(lambda: "\nmuster_" in self.api.text("/metrics"), "the metrics are served")
        self.wait_until(self._passes_self_test, "the self-test passes")
        self.wait_until_healthy()

    def _passes_self_test(self) -> bool:
        """Also returns true for a release that has no self-test."""
        results = self.status().get("self_test")
        return results is None or {"host_vip", "dns"} <= {entry["path"] for entry in results if entry["result"] == "passed"}

    def _status_report(self) -> str:
        return self.sh("muster status || true; systemctl --failed --no-legend; cat /etc/resolv.conf; ip -brief address") if self.running else ""

    def _journal_report(self) -> str:
        return self.journal("--lines=60") if self.running else self.console.read_text()


class Site:
    """A network and its hosts."""

    def __init__(self, lan: Lan, image: Image, cleanup: contextlib.ExitStack) -> None:
        self.lan, self.image, self._cleanup = lan, image, cleanup
        self.hosts: list[Host] = []

    def add_host(self, kernel: pathlib.Path | None = None, runs_containers: bool = False) -> Host:
        """Boots a new host without muster, as a virtual machine if `kernel` is given. The first host's address is 10.0.0.11."""
        host = Host(self.image, self.lan.directory, len(self.hosts) + 1, runs_containers)
        self.hosts.append(host)
        self._cleanup.callback(host.power_off, cleanly=False)
        self._cleanup.enter_context(watch_log(f"journal of {host.name}", host._journal_report))
        self._cleanup.enter_context(watch_log(f"status of {host.name}", host._status_report))
        if kernel:
            host.move_to_virtual_machine(kernel)
        else:
            host.boot()
        return host


@contextlib.contextmanager
def private_site(image: Image | None = None) -> Iterator[Site]:
    """Enters the namespaces of a new network. Only one site can be open at a time."""
    require_namespaces()
    require_programs("systemd-nspawn")
    image = image or default_image()
    with private_lan() as lan, contextlib.ExitStack() as cleanup:
        yield Site(lan, image, cleanup)
