"""Breaks each prerequisite of an installation. The verification commands of the manual's page must then fail, and name the cause."""

import contextlib
import dataclasses
import re
from collections.abc import Callable

import pytest

from testkit import MUSTER, SOURCE, find_program, line_mentions, program, require_programs, run, wait_until
from testkit.certificates import self_signed
from testkit.cluster import NODE_CONFIG, app
from testkit.installation import FILES, SERVERS, Installation, basic_installation, container_app, production_installation
from testkit.routing import bird

BASIC, PRODUCTION = "basic", "production"  # "Install a cluster", and the production checklist
VERDICTS = {"dropped": "drop", "rejected": "reject"}
BASIC_APPS = [app(), container_app("bridge", {"mode": "container/bridge"}, hostPort=0)]
FROM_OTHERS = 'iifname "eth0"'


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    page: str
    fault: Callable[[Installation], object]
    cause: tuple  # one line of the failing command's output has all of these
    node: int = 1  # runs the commands
    setup: Callable[[Installation], object] = lambda site: None  # enables the optional feature that has the prerequisite
    covers: str = ""  # a port of requirements.md, or a configuration key


def configure(settings):
    return lambda site: site.settings[1].update(settings)


def port_rows(name, page, port, match, cause, on=1, hook="input", verdicts=VERDICTS, **fields):
    return [Row(f"{name}-{how}", page, lambda site, verdict=verdict: site.block(on, match, verdict, hook), cause, covers=str(port), **fields)
            for how, verdict in verdicts.items()]


def server_port_rows(name, page, port, cause, **fields):
    """Blocks node 1's connections to a server outside the cluster."""
    return port_rows(name, page, port, f'oifname "eth0" meta l4proto {{ tcp, udp }} th dport {port}', cause, hook="output", **fields)


def file_row(key, text, cause, page=PRODUCTION, **fields):
    """Gives node 1 another file for this key. `text` may be a function that returns it."""
    def fault(site):
        site.files[1]["wrong"] = text() if callable(text) else text
        site.settings[1][key] = f"{FILES}/wrong"

    return Row(key.replace(".", "-"), page, fault, cause, covers=key, **fields)


def other_authority():
    return self_signed(SERVERS, name_type="IP").certificate


def server_credential_rows(prefix, **fields):
    """Returns the rows for the keys that start with `prefix`, such as "mesos.agent_"."""
    def other_client_certificate(site):
        pair = self_signed("stranger")
        site.files[1] |= {"wrong.pem": pair.certificate, "wrong.key": pair.key}
        site.settings[1] |= {f"{prefix}cert_file": f"{FILES}/wrong.pem", f"{prefix}key_file": f"{FILES}/wrong.key"}

    def use_token(site):
        fields.get("setup", lambda site: None)(site)
        site.settings[1] |= {f"{prefix}username": None, f"{prefix}password_file": None, f"{prefix}token_file": f"{FILES}/token"}

    name = re.sub("[._]", "-", prefix)
    return [file_row(f"{prefix}password_file", "wrong", (401,), **fields),
            file_row(f"{prefix}token_file", "wrong", (401,), setup=use_token),
            file_row(f"{prefix}ca_file", other_authority, ("certificate verify failed", f"{prefix}ca_file"), **fields),
            Row(f"{name}certificate-untrusted", PRODUCTION, other_client_certificate, (f"{prefix}cert_file",), covers=f"{prefix}cert_file", **fields),
            Row(f"{name}certificate-missing", PRODUCTION, configure({f"{prefix}cert_file": None, f"{prefix}key_file": None}),
                (f"{prefix}cert_file",), covers=f"{prefix}key_file", **fields)]


def use_zookeeper(site):
    site.settings[1] |= {"mesos.masters": f"zk://{SERVERS}:2181/mesos", "mesos.https": True, "mesos.zk_auth_file": f"{FILES}/zk-auth"}
    site.cluster.run(1, "rm", "-f", f"{FILES}/state/masters", check=True)  # a node with saved masters works without ZooKeeper


use_tls_upstream = configure({"dns.upstreams": [f"tls://{SERVERS}"], "dns.upstream_ca_file": f"{FILES}/ca.pem"})
use_agent = configure({"mesos.source": "agent", "mesos.agent": f"https://{SERVERS}:5051", "mesos.agent_username": "muster",
                       "mesos.agent_password_file": f"{FILES}/password", "mesos.agent_ca_file": f"{FILES}/ca.pem",
                       "mesos.agent_cert_file": f"{FILES}/client.pem", "mesos.agent_key_file": f"{FILES}/client.key"})


def use_bgp(site):
    require_programs("bird")
    site.settings[1]["bgp.peers"] = [SERVERS]
    router = (f"router id {SERVERS}; protocol device {{}} "
              "protocol bgp { local as 64512; neighbor 10.66.0.1 as 64513; ipv4 { import none; export none; }; }")
    site.undo.enter_context(bird(site.switch, site.cluster.directory, router))
    options = f"--config {NODE_CONFIG} --as 64513 --peer {SERVERS} --peer-as 64512 --public"  # the router imports no route
    site.cluster.run(1, "sh", "-ec", f"mkdir -p /run/bird; {MUSTER} network bird {options} >{FILES}/bird.conf", check=True)

    def start_bird():
        site.undo.enter_context(site.cluster.background(1, find_program("bird"), "-f", "-c", f"{FILES}/bird.conf"))
        wait_until(lambda: "BGP" in site.cluster.output(1, find_program("birdc"), "show", "protocols"), "BIRD runs")

    site.after_faults.append(start_bird)


def use_direct_return(site):
    """Runs the daemons once, so that all nodes offer to relay from their next start."""
    for node in site.cluster.nodes:
        site.settings[node] |= {"lb.direct_return": True, "lb.outside": [f"{SERVERS}/32"]}
    site.start()
    site.wait_until_verified()
    for node in site.cluster.nodes:
        site.cluster.dev("kill-agent", node)


def close_tunnel_port_between_nodes(site):
    site.switch.sh("nft 'table bridge fault { chain forward { type filter hook forward priority -200; udp dport 61423 drop; }; }'")
    site.undo.callback(site.switch.sh, "nft delete table bridge fault")
    for node in site.cluster.nodes:  # a node remembers the earlier probes for a few seconds
        site.cluster.run(node, "nft", "flush set ip muster_return probe_senders", check=True)


def install_ingress_certificate(site, host):
    """Replaces the edge node's certificates with one for this host name."""
    directory = site.cluster.directory / "certificates"
    directory.mkdir(exist_ok=True)
    (directory / "site.pem").write_text(self_signed(host).pem)
    site.cluster.run(1, program("muster-edge-certs"), directory, f"{FILES}/certs", f"{FILES}/master.sock")


def disable_forwarding(site):
    site.cluster.run(1, "sysctl", "net.ipv4.ip_forward=0", check=True)
    site.undo.callback(site.cluster.run, 1, "sysctl", "net.ipv4.ip_forward=1", check=True)


def bypass_resolver(site):
    site.files[1]["resolv.conf"] = f"nameserver {SERVERS}\n"


def close_all_task_ports(site):
    for node in site.cluster.nodes:
        site.block(node, f"{FROM_OTHERS} tcp dport 31000-32000", "drop")


TASK_PORTS = "31000-32000"
ROWS = [
    Row("task-ports-closed-everywhere", BASIC, close_all_task_ports, ("10.66.0.2", "10.66.0.3", TASK_PORTS)),
    *port_rows("task-ports", BASIC, 31000, f"{FROM_OTHERS} tcp dport {TASK_PORTS}", ("10.66.0.1", "10.66.0.3", TASK_PORTS), on=3),
    *port_rows("task-ports-and-loopback", BASIC, 31000, f"tcp dport {TASK_PORTS}", ("10.66.0.1", "10.66.0.3", TASK_PORTS), on=3),
    # A port that refuses connections shows that its host is up, so only another kind of rejection does harm.
    *port_rows("agent-port", BASIC, 5051, f"{FROM_OTHERS} tcp dport 5051", ("10.66.0.1", "10.66.0.3:5051"), on=3,
               verdicts={"dropped": "drop", "rejected": "reject with icmpx admin-prohibited"}),
    *port_rows("gossip-tcp", BASIC, 61420, f"{FROM_OTHERS} tcp dport 61420", ("TCP", 61420), on=3, node=3),
    *port_rows("gossip-udp", BASIC, 61420, f"{FROM_OTHERS} udp dport 61420", ("UDP", 61420), on=3, node=3),
    *server_port_rows("master-port", BASIC, 5050, ("10.66.0.250:5050",)),
    *port_rows("dns-udp", BASIC, 53, 'iifname "lo" udp dport 53', (53,)),
    *port_rows("dns-tcp", BASIC, 53, 'iifname "lo" tcp dport 53', (53,)),
    *port_rows("api-port", BASIC, 61421, 'iifname "lo" tcp dport 61421', (61421,)),
    *port_rows("own-address", BASIC, 61421, 'iifname "lo" ip daddr 10.66.0.1', ("firewall",)),
    file_row("gossip.key_file", "ab" * 32, ("key",), BASIC),
    Row("gossip-cluster-name", BASIC, configure({"gossip.cluster": "staging"}), ("gossip.cluster",)),
    Row("resolver", BASIC, bypass_resolver, ("10.66.0.1", "resolv")),
    Row("forwarding", BASIC, disable_forwarding, ("10.66.0.1", "net.ipv4.ip_forward"), node=2),

    Row("resolver-checklist", PRODUCTION, bypass_resolver, ("resolv.conf",)),
    Row("forwarding", PRODUCTION, disable_forwarding, ("net.ipv4.ip_forward",)),
    *port_rows("mapped-task-ports", PRODUCTION, 31000, f"{FROM_OTHERS} meta l4proto tcp ct original proto-dst {TASK_PORTS}",
               ("10.66.0.1", "10.66.0.3", TASK_PORTS), on=3, hook="forward"),
    *port_rows("overlay-port", PRODUCTION, 64000, "udp dport 64000", (64000,)),
    *port_rows("direct-return-port", PRODUCTION, 61423, "udp dport 61423", ("inet fault input", 61423), setup=use_direct_return),
    Row("direct-return-port-between-nodes", PRODUCTION, close_tunnel_port_between_nodes, ("10.66.0.1", "UDP", 61423), setup=use_direct_return),
    *server_port_rows("secured-master-port", PRODUCTION, 5050, (f"{SERVERS}:5050",)),
    *server_port_rows("zookeeper-port", PRODUCTION, 2181, (2181,), setup=use_zookeeper),
    *server_port_rows("marathon-port", PRODUCTION, 8080, (f"{SERVERS}:8080",)),
    *server_port_rows("upstream-port", PRODUCTION, 53, (SERVERS,)),
    *server_port_rows("tls-upstream-port", PRODUCTION, 853, (SERVERS,), setup=use_tls_upstream),
    *port_rows("bgp-port", PRODUCTION, 179, "tcp sport . tcp dport { 179 . 0-65535, 0-65535 . 179 }", ("BGP",), setup=use_bgp),
    *server_credential_rows("mesos."),
    *server_credential_rows("mesos.agent_", setup=use_agent),
    *server_credential_rows("marathon."),
    # Without mesos.https, the CA file must turn TLS on. The error would otherwise not be about the certificate.
    dataclasses.replace(file_row("mesos.ca_file", other_authority, ("certificate verify failed", "mesos.ca_file")), name="zookeeper-ca_file",
                        setup=lambda site: (use_zookeeper(site), configure({"mesos.https": None})(site))),
    file_row("mesos.zk_auth_file", "muster:wrong", ("ZooKeeper",), setup=use_zookeeper),
    file_row("dns.upstream_ca_file", other_authority, ("certificate",), setup=use_tls_upstream),
    file_row("gossip.signing_key_file", lambda: run(MUSTER, "keys", "new").stdout, ("gossip.publishers",)),
    Row("gossip-publishers", PRODUCTION, lambda site: site.settings[3].update({"gossip.publishers": [
        run(MUSTER, "keys", "public", input=run(MUSTER, "keys", "new").stdout).stdout.strip()]}), ("gossip.publishers",), node=3),
]
CLIENT_PORTS = [80, 443, 8123, 9090, 9091, 10000, 61421]  # of node 1


@pytest.fixture(scope="module")
def sites():
    """Returns a function that returns a page's installation with stopped daemons. One cluster runs at a time."""
    with contextlib.ExitStack() as stack:
        running = {}

        def stopped_site(page):
            if page not in running:
                stack.close()
                running.clear()
                running[page] = stack.enter_context(basic_installation(BASIC_APPS) if page == BASIC else production_installation())
                stack.callback(running[page].undo.close)
            running[page].stop()
            return running[page]

        yield stopped_site


@pytest.mark.parametrize("row", ROWS, ids=lambda row: f"{row.page}-{row.name}")
def test_verification_fails_and_names_the_cause(sites, row):
    site = sites(row.page)
    row.setup(site)
    row.fault(site)
    site.start()
    outputs = []

    def names_cause():
        """A command can also fail because the daemons are still starting."""
        outputs.append(site.first_failure(row.node))
        assert outputs[-1], "every command of the page passed"
        return line_mentions(outputs[-1], *row.cause)

    wait_until(names_cause, f"a command names {row.cause}", detail=lambda: outputs[-1])
    print(outputs[-1])


def test_basic_agent_port_that_refuses_connections_is_only_a_note(sites):
    site = sites(BASIC)
    site.block(3, f"{FROM_OTHERS} tcp dport 5051", "reject")
    site.start()
    site.wait_until_verified()
    assert line_mentions(site.muster(3, "check").stdout, "advice", "inet fault input", "Mesos agent")


@pytest.mark.parametrize("setups", [(), (use_zookeeper, use_tls_upstream, use_agent, use_bgp)], ids=["required", "optional"])
def test_production_installation_passes(sites, setups):
    site = sites(PRODUCTION)
    for setup in setups:
        setup(site)
    site.start()
    site.wait_until_verified()


@pytest.mark.parametrize("verdict", VERDICTS.values(), ids=VERDICTS)
def test_production_client_command_fails_for_each_closed_port(sites, verdict):
    site = sites(PRODUCTION)
    site.start()
    install_ingress_certificate(site, "www.example.org")
    for port in CLIENT_PORTS:
        wait_until(lambda: site.connect_as_client(1, port).returncode == 0, detail=lambda: site.connect_as_client(1, port))
    site.block(1, f"{FROM_OTHERS} tcp dport {{ {', '.join(map(str, CLIENT_PORTS))} }}", verdict)
    for port in CLIENT_PORTS:
        assert site.connect_as_client(1, port).returncode != 0, port
    # The firewall may admit other clients, so the node itself only adds a note.
    output = site.muster(1, "check").stdout
    for key in ("edge.http_port", "edge.https_port", "edge.app_id_port", "edge.ports"):
        assert line_mentions(output, "advice", "inet fault input", key), output


def test_production_status_reports_a_failed_rotation_of_the_ca(sites):
    site = sites(PRODUCTION)
    site.start()
    site.wait_until_verified()
    site.cluster.run(1, "tee", f"{FILES}/ca.pem", input=other_authority(), check=True)
    wait_until(lambda: site.cluster.has_problem(1, "certificates", "mesos.ca_file"), detail=lambda: site.cluster.problems(1))
    assert site.muster(1, "status").returncode != 0


def test_production_loss_of_zookeeper_is_only_a_note_with_saved_masters(sites):
    site = sites(PRODUCTION)
    use_zookeeper(site)
    site.start()
    wait_until(lambda: SERVERS in site.cluster.output(1, "cat", f"{FILES}/state/masters"), "the masters are saved")
    site.block(1, "tcp dport 2181", "reject", "output")
    logged = len(site.cluster.log(1))
    site.cluster.restart_daemons(1)
    site.wait_until_verified()
    wait_until(lambda: line_mentions(site.cluster.log(1)[logged:], "ZooKeeper", f"{SERVERS}:2181"), "the log names ZooKeeper")


def test_production_trace_fails_without_the_ingress_certificate(sites):
    site = sites(PRODUCTION)
    site.start()
    command, = re.findall(r"`muster (trace https://HOST/)`", (SOURCE / "docs" / site.page).read_text())

    def trace():
        return site.muster(1, *command.replace("HOST", "www.example.org").split())

    install_ingress_certificate(site, "other.example.org")
    wait_until(lambda: (done := trace()).returncode != 0 and line_mentions(done.stdout, "certificate", "www.example.org"), detail=trace)
    install_ingress_certificate(site, "www.example.org")
    wait_until(lambda: trace().returncode == 0, detail=trace)


def test_table_covers_every_port_and_secret():
    table = (SOURCE / "docs/reference/requirements.md").read_text().partition("## Service privileges")[0]
    ports = {port for cell in re.findall(r"^\| (.*?) \|", table, re.M) for port in re.findall(r"(?<![–\d])\d+", cell)}
    keys = set(re.findall(r"^\| `(\S+_file)`", (SOURCE / "docs/reference/configuration.md").read_text(), re.M))
    assert "31000" in ports and "gossip.key_file" in keys
    assert (ports | keys) - {row.covers for row in ROWS} - set(map(str, CLIENT_PORTS)) == set()
