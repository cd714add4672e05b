#!/usr/bin/env python3
"""Host firewalls that drop by default are opened or reported: network_firewall_test.py MUSTER CASE"""

import re
import signal
import subprocess
import sys

from harness import LIMIT, require_programs
from network_cni_nodes import healthy, muster, reported, responds, start_task, until
from network_nodes import MUSTER, check, run, sh

DOCKER = """iptables -P FORWARD DROP; iptables -N DOCKER-USER; iptables -A DOCKER-USER -j RETURN; iptables -A FORWARD -j DOCKER-USER
iptables -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; iptables -A FORWARD -i docker0 ! -o docker0 -j ACCEPT
"""
UFW = """iptables -P INPUT DROP; iptables -N before; iptables -N local; iptables -A INPUT -j before; iptables -A before -i lo -j ACCEPT
iptables -A before -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT; iptables -A before -p icmp --icmp-type 8 -j ACCEPT
iptables -A before -p udp --sport 67 --dport 68 -j ACCEPT; iptables -A before -j local; iptables -A local -m addrtype --dst-type LOCAL -j RETURN
iptables -A local -j DROP; iptables -A INPUT -p tcp -m multiport --dports 22,80:90,61420 -j ACCEPT; iptables -A INPUT -p udp --dport 61420 -j ACCEPT
"""
NFTABLES = """nft -f - <<EOF
table inet host {
  chain input { type filter hook input priority 0; policy drop; iif lo accept
    ct state vmap { established : accept, related : accept, invalid : drop }; th dport { 22, 80-90, 61420 } accept; }
  chain forward { type filter hook forward priority 0; iifname vmap { "eth9" : accept }; drop; }
}
EOF
"""
IPTABLES_CHAINS = {"ip filter FORWARD", "ip filter INPUT"}
NFTABLES_CHAINS = {"inet host forward", "inet host input"}
# The firewall, and the chains that drop container traffic.
RULESETS = [
    ("true", set()),
    (DOCKER + UFW, IPTABLES_CHAINS),
    (NFTABLES, NFTABLES_CHAINS),
    ("iptables -A FORWARD -d 9.0.0.0/8 -j REJECT", {"ip filter FORWARD"}),
    ("iptables -A INPUT -s 192.0.2.1 -j DROP; iptables -A FORWARD -m limit --limit 1/s -j DROP", set()),
    (DOCKER + "iptables -I DOCKER-USER -i mu+ -j ACCEPT", set()),
    (DOCKER + "iptables -A FORWARD -m conntrack --ctorigdst 11.0.0.0/8 -j ACCEPT", {"ip filter FORWARD"}),
    (UFW + "iptables -A INPUT -p udp --dport 53 -j ACCEPT", {"ip filter INPUT"}),
    (UFW + "iptables -A INPUT -p udp --dport 53 -j ACCEPT; iptables -A INPUT -p tcp -m multiport --dports 5000:6000 -j ACCEPT", set()),
    (NFTABLES + "nft 'insert rule inet host input ip saddr { 9.0.0.0/8, 172.16.0.0/12 } accept'", {"inet host forward"}),
]


def on(node, script):
    subprocess.run(["ip", "netns", "exec", node.netns, "sh", "-ec", script], check=True, timeout=LIMIT)


def rulesets(cluster):
    node = cluster.nodes[0]
    for script, expected in RULESETS:
        on(node, "nft flush ruleset\n" + script)
        status, text = muster(node, "check")
        chains = set(re.findall(r"missing +firewall chain (\S+ \S+ \S+)", text))
        check(f"muster check reports {sorted(expected)}", chains == expected and status == int(bool(expected)), script + text)
        if chains:
            on(node, "\n".join(re.findall(r"run: ((?:iptables|nft) .*)", text)))
            check("and passes with the rules that it suggests", muster(node, "check")[0] == 0, text)


def configure(node, extra, accept):
    node.configure(extra)
    node.config.write_text(node.config.read_text().replace("lb.enabled = false", f"lb.forward_accept = {str(accept).lower()}"))


def accepts(cluster, firewall, chains):
    one, two = cluster.nodes
    on(one, firewall)
    before = sh(f"ip netns exec {one.netns} nft -s list ruleset")
    configure(one, cluster.extra, False)
    for node in cluster.nodes:
        node.start()
    a, b = start_task(cluster, one, "9.0.", host_port=8080), start_task(cluster, two, "9.0.")
    for chain in chains:
        reported(f"{chain} is reported", one, chain, "lb.forward_accept")
    check("and it does block containers", not a.resolves() and not b.reaches(a.address))
    one.kill(15)
    configure(one, cluster.extra, True)
    one.start()
    until("containers communicate", lambda: a.reaches(b.address) and b.reaches(a.address))
    until("a container reaches DNS and its node", lambda: a.resolves() and a.reaches(one.address, 5051))
    until("the host port is open to other machines", lambda: responds(two.netns, one.address, 8080))
    check("the node's other ports stay closed", not responds(two.netns, one.address, 5051))
    healthy("there are no problems", one)
    configure(one, cluster.extra + '[network.blue]\nsubnet = "10.200.0.0/16"\n', True)
    one.daemon.send_signal(signal.SIGHUP)
    listing = "iptables -S INPUT" if chains == IPTABLES_CHAINS else "nft list chain inet host input"
    until("a reload opens the firewall for a new network", lambda: "10.200.0.0/16" in sh(f"ip netns exec {one.netns} {listing}"))
    one.kill(15)
    a.remove()
    until("the container is gone", lambda: a.link not in one.ip("link"))
    sh(f"ip netns exec {one.netns} {MUSTER} cleanup --config {one.config}")
    after = sh(f"ip netns exec {one.netns} nft -s list ruleset")
    check("muster cleanup restores the firewall", after == before, after)


require_programs("iptables")
if sys.argv[2] == "rulesets":
    run(rulesets, 1, started=False)
case = {"iptables": (DOCKER + UFW, IPTABLES_CHAINS), "nftables": (NFTABLES, NFTABLES_CHAINS)}[sys.argv[2]]
run(lambda cluster: accepts(cluster, *case), 2, started=False)
