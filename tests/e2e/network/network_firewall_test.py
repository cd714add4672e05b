"""Host firewalls that drop container traffic are reported, and lb.forward_accept opens them."""

import re

import pytest

from testkit import LIMIT, require_programs, wait_until
from testkit.overlay import NETWORK_CONFIG, Overlay, network_config, serving_overlay
from testkit.text import mentions

DOCKER = """
iptables -P FORWARD DROP
iptables -N DOCKER-USER
iptables -A DOCKER-USER -j RETURN
iptables -A FORWARD -j DOCKER-USER
iptables -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
iptables -A FORWARD -i docker0 ! -o docker0 -j ACCEPT
"""
UFW = """
iptables -P INPUT DROP
iptables -N before
iptables -N local
iptables -A INPUT -j before
iptables -A before -i lo -j ACCEPT
iptables -A before -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
iptables -A before -p icmp --icmp-type 8 -j ACCEPT
iptables -A before -p udp --sport 67 --dport 68 -j ACCEPT
iptables -A before -j local
iptables -A local -m addrtype --dst-type LOCAL -j RETURN
iptables -A local -j DROP
iptables -A INPUT -p tcp -m multiport --dports 22,80:90,61420 -j ACCEPT
iptables -A INPUT -p udp --dport 61420 -j ACCEPT
"""
NFTABLES = """nft -f - <<EOF
table inet host {
  chain input { type filter hook input priority 0; policy drop; iif lo accept
    ct state vmap { established : accept, related : accept, invalid : drop }; th dport { 22, 80-90, 61420 } accept; }
  chain forward { type filter hook forward priority 0; iifname vmap { "eth9" : accept }; drop; }
}
EOF
"""
# The script that creates each firewall, and the chains that drop container traffic.
FIREWALLS = {
    "none": ("true", set()),
    "docker_and_ufw": (DOCKER + UFW, {"ip filter FORWARD", "ip filter INPUT"}),
    "nftables": (NFTABLES, {"inet host forward", "inet host input"}),
    "range_rejected": ("iptables -A FORWARD -d 9.0.0.0/8 -j REJECT", {"ip filter FORWARD"}),
    "unrelated_drops": ("iptables -A INPUT -s 192.0.2.1 -j DROP; iptables -A FORWARD -m limit --limit 1/s -j DROP", set()),
    "docker_accepting_containers": (DOCKER + "iptables -I DOCKER-USER -i mu+ -j ACCEPT", set()),
    "docker_accepting_only_vips": (DOCKER + "iptables -A FORWARD -m conntrack --ctorigdst 11.0.0.0/8 -j ACCEPT", {"ip filter FORWARD"}),
    "docker_accepting_only_requests": (DOCKER + "iptables -A FORWARD -i cni0 -j ACCEPT", {"ip filter FORWARD"}),
    "ufw_accepting_only_dns": (UFW + "iptables -A INPUT -p udp --dport 53 -j ACCEPT", {"ip filter INPUT"}),
    "ufw_accepting_dns_and_the_agent": (
        UFW + "iptables -A INPUT -p udp --dport 53 -j ACCEPT; iptables -A INPUT -p tcp -m multiport --dports 5000:6000 -j ACCEPT", set()),
    "nftables_accepting_input": (
        NFTABLES + "nft 'insert rule inet host input ip saddr { 9.0.0.0/8, 172.16.0.0/12 } accept'", {"inet host forward"}),
}
AGENT_PORT = 5051

require_programs("iptables")


@pytest.fixture(scope="module")
def node_without_daemon():
    with Overlay(1, start=False) as overlay:
        yield overlay.nodes[0]


@pytest.mark.parametrize("firewall", FIREWALLS)
def test_check_reports_blocking_chains_and_suggests_working_rules(node_without_daemon, firewall):
    node, (script, blocking_chains) = node_without_daemon, FIREWALLS[firewall]
    node.sh("nft flush ruleset\n" + script)
    done = node.muster("check")
    assert set(re.findall(r"advice +firewall chain (\S+ \S+ \S+) drops (?:traffic|containers)", done.stdout)) == blocking_chains, done
    assert done.returncode == 0, done
    if blocking_chains:
        node.sh("\n".join(re.findall(r"run: ((?:iptables|nft) .*)", done.stdout)))
        assert not re.search("drops (traffic|containers)", node.muster("check").stdout)


def test_check_does_not_suggest_bypassing_docker_user(node_without_daemon):
    node = node_without_daemon
    node.configure(NETWORK_CONFIG, lb="enabled = true")
    node.sh(f"nft flush ruleset\n{DOCKER}iptables -N deny; iptables -A deny -j DROP; iptables -I DOCKER-USER -s 9.0.0.0/8 -j deny")
    [(chain, remedy)] = re.findall(r"firewall chain (\S+ \S+ \S+) drops traffic.*\n(.*)", node.muster("check").stdout)
    assert chain == "ip filter DOCKER-USER"
    assert "RETURN" in remedy and "lb.forward_accept" not in remedy


@pytest.mark.parametrize("firewall, blocking_chains", [("none", set()), ("docker_and_ufw", {"ip filter FORWARD"}), ("nftables", {"inet host forward"}),
                                                       ("docker_accepting_only_requests", {"ip filter FORWARD"}), ("docker_accepting_only_vips", set()), ("range_rejected", set())])
def test_check_gives_advice_on_vip_connections_until_a_rule_accepts_them(node_without_daemon, firewall, blocking_chains):
    node = node_without_daemon
    node.configure(NETWORK_CONFIG, lb="enabled = true")
    node.sh("nft flush ruleset\n" + FIREWALLS[firewall][0])
    advice = re.findall(r"firewall chain (\S+ \S+ \S+) drops VIP connections.*\n.*run: (.*)", node.muster("check").stdout)
    assert {chain for chain, _ in advice} == blocking_chains
    for _, command in advice:
        node.sh(command)
    assert "drops VIP connections" not in node.muster("check").stdout


@pytest.mark.parametrize("script, blocking_chains", [("true", set()), (UFW, {"ip filter INPUT"}), (NFTABLES, {"inet host input"}),
                                                     ("iptables -P INPUT DROP; iptables -A INPUT -i lo -j ACCEPT", set())],
                         ids=["none", "ufw", "nftables", "unknown_nodes"])
def test_check_gives_advice_on_closed_task_ports(node_without_daemon, script, blocking_chains):
    node = node_without_daemon
    node.sh("nft flush ruleset\n" + script)
    advice = re.findall(r"firewall chain (\S+ \S+ \S+) drops other nodes' connections.*\n.*run: (.*)", node.muster("check").stdout)
    assert {chain for chain, _ in advice} == blocking_chains
    for _, command in advice:
        assert mentions(command, str(AGENT_PORT), "31000")
        node.sh(command)
    assert "drops other nodes' connections" not in node.muster("check").stdout


@pytest.mark.parametrize("firewall, list_input_chain", [("docker_and_ufw", "iptables -S INPUT"), ("nftables", "nft list chain inet host input")],
                         ids=["iptables", "nftables"])
def test_forward_accept_opens_the_firewall_and_cleanup_restores_it(firewall, list_input_chain):
    script, blocking_chains = FIREWALLS[firewall]
    with Overlay(2, start=False) as overlay:
        one, two = overlay.nodes
        one.sh(script)
        original_ruleset = one.ruleset()
        one.configure(NETWORK_CONFIG, lb="forward_accept = false")
        overlay.start()
        a, b = overlay.add_container(one, host_port=8080), overlay.add_container(two)
        assert "self_test" not in one.api.problems()

        def fails_and_is_reported():
            assert not a.has_dns() and not a.reaches(b.address)
            return mentions(one.api.problems().get("self_test", ""), *blocking_chains, "lb.forward_accept")

        wait_until(fails_and_is_reported, "the problem names the chains", detail=one.api.problems, interval=0.1)

        one.configure(NETWORK_CONFIG, lb="forward_accept = true")
        one.restart()
        wait_until(lambda: a.reaches(b.address) and b.reaches(a.address), "the containers communicate")
        wait_until(lambda: a.has_dns() and a.reaches(one.address, AGENT_PORT), "the container reaches DNS and its node")
        wait_until(lambda: two.reaches(one.address, 8080), "the host port is open to other machines")
        assert not two.reaches(one.address, AGENT_PORT)
        one.wait_for_no_problems()
        wait_until(lambda: "self_test" not in one.api.problems(), detail=one.api.problems)

        one.configure(NETWORK_CONFIG + network_config("10.200.0.0/16", "blue"), lb="forward_accept = true")
        one.reload()
        wait_until(lambda: "10.200.0.0/16" in one.sh(list_input_chain), "the firewall is open for the new network")

        one.stop()
        a.exit()
        done = one.muster("cleanup")
        assert done.returncode == 0, done
        assert one.ruleset() == original_ruleset


def test_dockers_nftables_backend_keeps_overlay_containers_out_of_internal_networks():
    """The table has the structure that Docker 29 documents, with one internal bridge that has a VIP's backend."""
    vip = '[[vip]]\nname = "private:80"\nbackends = ["172.30.0.2:9"]\n'
    with serving_overlay("forward_accept = true", config=NETWORK_CONFIG + vip) as overlay:
        node, inside = overlay.nodes[0], overlay.add_host()
        node.ip("link add br-private up type bridge", "address add 172.30.0.1/24 dev br-private",
                f"link add port0 up master br-private type veth peer name eth0 netns {inside.name}")
        inside.ip("link set eth0 up", "address add 172.30.0.2/24 dev eth0", "route add default via 172.30.0.1")
        container = overlay.add_container(node)
        with inside.open_socket() as server:
            server.bind(("", 9))
            server.listen()
            wait_until(lambda: container.reaches("172.30.0.2"), "the bridge is open without Docker's rules")
            node.sh("""nft -f - <<EOF
table ip docker-bridges {
  chain to_private { ct state established,related accept; iifname != "br-private" drop; }
  chain from_private { ct state established,related accept; oifname != "br-private" drop; }
  map inbound { type ifname : verdict; elements = { "br-private" : jump to_private }; }
  map outbound { type ifname : verdict; elements = { "br-private" : jump from_private }; }
  chain filter-FORWARD { type filter hook forward priority filter; oifname vmap @inbound; iifname vmap @outbound; }
}
EOF""")
            wait_until(lambda: "muster: VIPs" in node.sh("nft list table ip docker-bridges"), "muster adds its rules")
            assert not container.reaches("172.30.0.2") and not inside.reaches(container.address)
            with container.open_socket(timeout=LIMIT) as client:
                client.connect((node.get("/v1/vips")[0]["address"].split(":")[0], 80))
