"""The programs that can manage a host's resolver, and their setups."""

from .lan import DNS_SERVER, EXTERNAL_ADDRESS, EXTERNAL_NAME, SERVER_NAME
from .releases import stored_files

STATIC_INTERFACES = "auto eth0\niface eth0 inet static\n  address 10.0.0.11/24\n  gateway 10.0.0.1\n"
NETWORKD_CONFIG = "[Match]\nName=eth0\n[Network]\nDHCP=ipv4\nDomains=example.com\n"
RESOLVED_DROP_IN = "/etc/systemd/resolved.conf.d/dns_servers.conf"
NETWORK_MANAGER_PROFILE = ("[connection]\nid=lan\ntype=ethernet\ninterface-name=eth0\n"
                           "[ipv4]\nmethod=auto\ndns-search=example.com\ndns-options=ndots:2\n[ipv6]\nmethod=ignore\n")


class Dhclient:
    """A manager's setup() leaves a host with the search domain example.com and the server of its lease."""

    packages = ()

    def setup(self, host):
        host.sh("echo 'supersede domain-search \"example.com\";' >>/etc/dhcp/dhclient.conf")
        if self.packages:
            host.install(*self.packages)
        self.activate(host)

    def activate(self, host):
        host.renew_lease()

    def change_server(self, host, lan, server):
        lan.set_dns_servers(server)
        self.renew(host)

    def renew(self, host):
        host.renew_lease()


class Resolvconf(Dhclient):
    packages = ("resolvconf",)

    def activate(self, host):
        # The package does not create this link in a container.
        host.sh("ln -sf ../run/resolvconf/resolv.conf /etc/resolv.conf")
        host.renew_lease()


class Openresolv(Dhclient):
    def setup(self, host):
        super().setup(host)
        host.install("openresolv")  # takes over resolv.conf only at the next lease


class Dhcpcd(Dhclient):
    def setup(self, host):
        host.install("dhcpcd-base")
        host.sh("systemctl stop ifup@eth0; dpkg --purge isc-dhcp-client\n"
                "printf 'noarp\\nnodelay\\nipv4only\\nstatic domain_search=example.com\\n' >>/etc/dhcpcd.conf")
        host.renew_lease()


class PlainFile:
    def setup(self, host):
        host.sh("systemctl stop ifup@eth0")
        host.write("/etc/network/interfaces", STATIC_INTERFACES)
        host.write("/etc/resolv.conf", f"search example.com\nnameserver {DNS_SERVER}\noptions rotate\n")
        host.sh("ifup eth0")

    def change_server(self, host, lan, server):
        host.sh(f"sed -i 's/^nameserver 10.*/nameserver {server}/' /etc/resolv.conf")


class Resolved(Dhclient):
    def setup(self, host):
        host.sh("systemctl stop ifup@eth0; rm /etc/network/interfaces")
        host.write("/etc/systemd/network/lan.network", NETWORKD_CONFIG)
        host.install("systemd-resolved")
        host.sh("systemctl enable --now systemd-networkd systemd-resolved")

    def renew(self, host):
        host.sh("networkctl renew eth0")


class ResolvedWithDropIn(Resolved):
    """A global server is configured in addition to the link's."""

    def setup(self, host):
        host.write(RESOLVED_DROP_IN, f"[Resolve]\nDNS={DNS_SERVER}\n")
        super().setup(host)

    def change_server(self, host, lan, server):
        host.write(RESOLVED_DROP_IN, f"[Resolve]\nDNS={server}\n")
        host.sh("systemctl restart systemd-resolved")
        super().change_server(host, lan, server)


class NetworkManager(Dhclient):
    def setup(self, host):
        host.sh("systemctl stop ifup@eth0; rm /etc/network/interfaces")
        host.write("/etc/NetworkManager/system-connections/lan.nmconnection", NETWORK_MANAGER_PROFILE, mode="600")
        host.install("network-manager")
        host.sh("systemctl start NetworkManager")

    def renew(self, host):
        host.sh("nmcli connection up lan")


MANAGERS = {"plain": PlainFile(), "dhclient": Dhclient(), "dhcpcd": Dhcpcd(), "resolvconf": Resolvconf(), "openresolv": Openresolv(),
            "resolved": Resolved(), "resolved_drop_in": ResolvedWithDropIn(), "network_manager": NetworkManager()}


def check_external_names(host, server):
    """Checks that `server` responds, and that the search domain applies."""
    host.wait_until(lambda: host.resolve(SERVER_NAME) == [server], f"{server} resolves external names")
    host.wait_until(lambda: host.resolve(EXTERNAL_NAME.split(".")[0]) == [EXTERNAL_ADDRESS], "the search domain applies")


def restore_registration(host, version, manager):
    """Gives the host the files that `muster resolv install` of a release wrote."""
    is_resolved = isinstance(manager, Resolved)
    if not is_resolved:
        host.sh("mv /etc/resolv.conf /etc/resolv.conf.before-muster")
    root = stored_files(version) / ("resolver-resolved" if is_resolved else "resolver-dhclient")
    for file in root.rglob("*"):
        path = f"/{file.relative_to(root)}"
        if file.is_symlink():
            host.sh(f"mkdir -p $(dirname {path}); ln -s {file.readlink()} {path}")
        elif file.is_file():
            host.write(path, file.read_text())
    if is_resolved:
        host.sh("systemctl daemon-reload; systemctl restart systemd-resolved $(ls /etc/systemd/system | grep ^muster-resolved)")
