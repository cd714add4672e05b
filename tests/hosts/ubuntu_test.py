"""A host with Ubuntu's defaults, built from Debian's cloud-init, netplan, systemd-resolved and ufw, in the common setups of
systemd-resolved."""

import contextlib
import socket
import socketserver
import ssl
import threading

import pytest

from testkit import mentions
from testkit.certificates import self_signed
from testkit.hosts import CONFIG_FILE, MESOS_CONFIG, private_site
from testkit.lan import BACKEND, DNS_SERVER, EXTERNAL_ADDRESS, EXTERNAL_NAME, OTHER_DNS_SERVER, SERVER_NAME, UNROUTED_NAME, WEB_NAME

# NoCloud reads local files, so cloud-init contacts no metadata service.
CLOUD_CONFIG = """datasource_list: [NoCloud]
cloud_config_modules: []
cloud_final_modules: []
system_info: {network: {renderers: [netplan]}}
"""
SEED = {"meta-data": "instance-id: host1\n", "user-data": "#cloud-config\n",
        "network-config": "version: 2\nethernets: {eth0: {dhcp4: true, nameservers: {search: [example.com]}}}\n"}
SETTINGS = "/etc/systemd/resolved.conf.d/site.conf"
STUB_FILE = "/run/systemd/resolve/stub-resolv.conf"
NSS_RESOLVE = "files resolve [!UNAVAIL=return] dns"


@pytest.fixture(scope="module")
def site():
    with private_site() as site:
        yield site


@pytest.fixture(scope="module")
def host(site):
    """One host for all cases. Each case begins with configure()."""
    host = site.add_host()
    host.write("/etc/cloud/cloud.cfg.d/99-test.cfg", CLOUD_CONFIG)
    for name, text in SEED.items():
        host.write(f"/var/lib/cloud/seed/nocloud/{name}", text)
    host.install("cloud-init", "netplan.io", "systemd-resolved", "libnss-resolve", "ufw")
    host.sh("rm -f /etc/network/interfaces /etc/cloud/cloud.cfg.d/90_dpkg.cfg; systemctl enable systemd-networkd\n"
            "sed -i s/ENABLED=no/ENABLED=yes/ /etc/ufw/ufw.conf")
    host.install_muster()
    host.sh("systemctl enable muster")
    host.reboot()
    assert host.succeeds("test", "-s", "/etc/netplan/50-cloud-init.yaml") and "Status: active" in host.sh("ufw status")
    return host


def configure(host, resolved="", dns="", sources="files dns", resolv_conf=f"ln -s {STUB_FILE}"):
    """Leaves muster running and unregistered. `resolv_conf` is a command that creates the file named after it."""
    host.sh("muster resolv remove")
    host.write(SETTINGS, f"[Resolve]\n{resolved}\n")
    host.write(CONFIG_FILE, f"{MESOS_CONFIG}[dns]\n{dns}\n")
    host.sh(f"sed -i 's/^hosts:.*/hosts: {sources}/' /etc/nsswitch.conf; rm /etc/resolv.conf; {resolv_conf} /etc/resolv.conf\n"
            "systemctl reset-failed; systemctl restart systemd-resolved; systemctl restart muster")
    host.wait_until_ready()


def lookups(host, name):
    """Returns the distinct results of ten lookups that no cache serves."""
    script = f"for i in $(seq 10); do resolvectl flush-caches; getent ahostsv4 {name}. || echo failed; done"
    return {line.split()[0] for line in host.sh(script).splitlines()}


def check_outage(host, server):
    """External names come from `server` while the daemon is stopped, and cluster names return with it."""
    host.sh("systemctl stop muster")
    assert lookups(host, UNROUTED_NAME) == {server}
    assert not host.resolve(WEB_NAME)
    host.sh("systemctl start muster")
    host.wait_until_ready()
    assert lookups(host, WEB_NAME) == {BACKEND}
    host.sh("muster resolv check")


def check_gate_fails(host, *causes):
    """The gate must not pass at any time until it names the causes."""
    def names_causes():
        done = host.run("muster", "status", "--wait", "1")
        assert done.returncode != 0, done.stdout
        return mentions(done.stderr, *causes)

    host.wait_until(names_causes, f"the gate names {causes}")


def forwarded_result(host, name):
    return host.run("muster", "resolve", name).stdout


@contextlib.contextmanager
def tls_server(host, directory):
    """Serves DNS over TLS at DNS_SERVER with the responses of OTHER_DNS_SERVER. The host trusts its certificate."""
    pair = self_signed(DNS_SERVER, name_type="IP")
    (directory / "tls.pem").write_text(pair.pem)
    host.write("/usr/local/share/ca-certificates/dns.crt", pair.certificate)
    host.sh("cat /usr/local/share/ca-certificates/dns.crt >/etc/ssl/certs/ca-certificates.crt")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "tls.pem")

    def relay(connection, *_):
        with contextlib.suppress(OSError), context.wrap_socket(connection, server_side=True) as client, \
                client.makefile("rb") as stream, socket.socket(type=socket.SOCK_DGRAM) as upstream:
            while length := stream.read(2):
                upstream.sendto(stream.read(int.from_bytes(length, "big")), (OTHER_DNS_SERVER, 53))
                response = upstream.recv(4096)
                client.sendall(len(response).to_bytes(2, "big") + response)

    with TlsServer((DNS_SERVER, 853), relay) as server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


class TlsServer(socketserver.ThreadingTCPServer):
    daemon_threads = allow_reuse_address = True


def test_defaults_survive_a_reboot_and_a_removal(host):
    configure(host)
    assert "would write" in host.sh("muster resolv install --dry-run")
    assert not host.resolve(WEB_NAME)
    host.sh("muster resolv install")
    host.reboot()
    host.check_clients()
    assert host.resolve("www") == [EXTERNAL_ADDRESS]
    check_outage(host, DNS_SERVER)
    host.sh("muster resolv remove")
    assert "muster" not in host.sh("resolvectl status; ip link; grep -rl 'muster resolv' /etc || true")
    assert host.resolve(EXTERNAL_NAME) == [EXTERNAL_ADDRESS]


def test_zones_apply_to_programs(host):
    configure(host, dns=f'zones = {{"{SERVER_NAME}" = ["{OTHER_DNS_SERVER}"], "example.net" = ["{OTHER_DNS_SERVER}"]}}')
    host.sh("muster resolv install")
    assert lookups(host, SERVER_NAME) == lookups(host, UNROUTED_NAME) == {OTHER_DNS_SERVER}


def test_zones_that_equal_the_search_domain_cause_at_most_a_warning(host):
    configure(host, dns=f'zones = {{"example.com" = ["{DNS_SERVER}"]}}')
    assert "warning" not in host.sh("muster resolv install")
    assert lookups(host, WEB_NAME) == {BACKEND}
    host.sh("muster status --wait 60; muster status")

    host.write(CONFIG_FILE, f'{MESOS_CONFIG}[dns.zones]\n"example.com" = ["{OTHER_DNS_SERVER}"]\n')
    assert mentions(host.sh("muster reload; muster resolv install"), "warning", "example.com", "eth0", "dns.zones")
    host.sh("muster resolv check; muster status --wait 60")


def test_encrypted_queries_stay_encrypted(host, lan):
    with tls_server(host, lan.directory):
        configure(host, resolved="DNSOverTLS=yes")
        lan.start_dns(DNS_SERVER)  # empties its log
        host.sh("muster resolv install")
        assert OTHER_DNS_SERVER in forwarded_result(host, UNROUTED_NAME)
        check_outage(host, OTHER_DNS_SERVER)
        assert "query[" not in lan.log(DNS_SERVER)


def test_nss_resolve_with_a_regular_file(host):
    configure(host, sources=NSS_RESOLVE, resolv_conf=f"echo nameserver {DNS_SERVER} >")
    host.sh("muster resolv install")
    assert "nameserver 127.0.0.1" in host.read("/etc/resolv.conf")
    check_outage(host, DNS_SERVER)


def test_nss_resolve_does_not_hide_an_overwritten_file(host):
    configure(host, sources=NSS_RESOLVE)
    host.sh(f"muster resolv install; muster status --wait 60; rm /etc/resolv.conf; echo nameserver {DNS_SERVER} >/etc/resolv.conf")
    check_gate_fails(host, "/etc/resolv.conf", DNS_SERVER)
    assert not host.succeeds("muster", "resolv", "check")
    host.sh("muster resolv install; muster status --wait 60")


def test_gate_fails_until_the_resolver_follows_a_new_listen_address(host):
    configure(host)
    host.sh(f"""muster resolv install; echo 'listen = "{host.address}"' >>{CONFIG_FILE}; systemctl restart muster""")
    check_gate_fails(host, "resolv install", host.address)
    host.sh("muster resolv install; muster status --wait 60")


@pytest.mark.parametrize("settings, server", [
    ({"sources": NSS_RESOLVE}, DNS_SERVER),
    ({"resolv_conf": f"echo nameserver {DNS_SERVER} >"}, DNS_SERVER),
    ({"resolv_conf": "ln -s /run/systemd/resolve/resolv.conf"}, DNS_SERVER),
    ({"resolved": f"DNS={OTHER_DNS_SERVER}\nDomains=~."}, OTHER_DNS_SERVER),
    ({"resolved": f"DNS={OTHER_DNS_SERVER}\nDomains=~example.net"}, OTHER_DNS_SERVER),
    ({"dns": 'listen = "10.0.0.11"'}, DNS_SERVER),
    ({"dns": 'listen = "::1"'}, DNS_SERVER),
], ids=["stub_and_nss", "regular_file", "server_list", "all_domains", "routing_domain", "node_address", "ipv6"])
def test_names_keep_their_servers(host, settings, server):
    configure(host, **settings)
    host.sh("muster resolv install")
    assert lookups(host, UNROUTED_NAME) == {server}
    assert server in forwarded_result(host, UNROUTED_NAME)
    check_outage(host, server)


def test_search_domain_in_the_cluster_keeps_resolving(host):
    configure(host, resolved=f"DNS={OTHER_DNS_SERVER}\nDomains=marathon.mesos")
    host.sh("muster resolv install")
    assert lookups(host, WEB_NAME) == {BACKEND}
    assert host.resolve("web") == [BACKEND]


def test_cluster_names_are_exempt_from_dnssec(host):
    configure(host, resolved="DNSSEC=yes")
    host.sh("muster resolv install")
    assert lookups(host, WEB_NAME) == {BACKEND}


def test_upstreams_apply_while_the_daemon_runs(host):
    configure(host, dns=f'upstreams = ["{OTHER_DNS_SERVER}"]')
    host.sh("muster resolv install")
    assert lookups(host, UNROUTED_NAME) == {OTHER_DNS_SERVER}
    check_outage(host, DNS_SERVER)
    assert lookups(host, UNROUTED_NAME) == {OTHER_DNS_SERVER}
    host.sh("systemctl stop muster; systemctl restart muster-resolved")
    assert lookups(host, UNROUTED_NAME) == {DNS_SERVER}


def test_tls_upstreams_have_no_plaintext_fallback(host, lan):
    with tls_server(host, lan.directory):
        configure(host, dns=f'upstreams = ["tls://{DNS_SERVER}"]')
        host.sh("muster resolv install")
        assert lookups(host, UNROUTED_NAME) == {OTHER_DNS_SERVER}
        host.sh("muster status --wait 60; systemctl stop muster")
        assert not host.resolve(UNROUTED_NAME + ".")


@pytest.mark.parametrize("change, cause", [
    ("resolvectl revert muster-dns", "systemd-resolved"),
    (f"""echo 'zones = {{"example.net" = ["{OTHER_DNS_SERVER}"]}}' >>{CONFIG_FILE}; systemctl reload muster""", "dns.zones"),
    ("resolvectl domain eth0 example.com marathon.mesos", "systemd-resolved"),
], ids=["lost_route", "new_zone", "search_domain"])
def test_bypass_is_reported_and_repaired(host, change, cause):
    configure(host)
    host.sh(f"muster resolv install; {change}")
    host.wait_until(lambda: mentions(host.run("muster", "status").stdout, "system resolver", cause), "the bypass is reported")
    host.sh("muster resolv install")
    assert lookups(host, WEB_NAME) == {BACKEND}
    host.wait_until_healthy()
