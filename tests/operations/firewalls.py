"""Common host firewalls, as shell scripts. Each one opens the ports that docs/reference/requirements.md lists."""

FIREWALLS = {
    # Like ufw: incoming and forwarded packets are dropped by default.
    "default-deny": """iptables-restore <<END
*filter
:INPUT DROP
:FORWARD DROP
:OUTPUT ACCEPT
-A INPUT -i lo -j ACCEPT
-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
-A INPUT -m conntrack --ctstate INVALID -j DROP
-A INPUT -p tcp --dport 80 -j ACCEPT
-A INPUT -p tcp --dport 5051 -j ACCEPT
-A INPUT -p tcp --dport 31000:32000 -j ACCEPT
-A INPUT -p tcp --dport 61420 -j ACCEPT
-A INPUT -p udp --dport 61420 -j ACCEPT
COMMIT
END""",
    # Like Debian's /etc/nftables.conf, which begins by deleting all tables, including muster's.
    "nftables-conf": """nft -f - <<END
flush ruleset
table inet host {
  chain input {
    type filter hook input priority filter; policy drop;
    ct state established,related accept
    iif lo accept
    ct state invalid drop
    tcp dport { 80, 5051, 31000-32000, 61420 } accept
    udp dport 61420 accept
    reject
  }
}
END""",
    # The main rules that Docker adds when it starts.
    "docker": """iptables-restore --noflush <<END
*filter
:FORWARD DROP
-A FORWARD -o docker0 -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
-A FORWARD -i docker0 -j ACCEPT
COMMIT
*nat
:DOCKER -
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
COMMIT
END""",
}

# Users other than root may only query DNS and call apps. The clients are not root.
EGRESS_FILTER = """nft -f - <<END
table inet egress {
  chain output {
    type filter hook output priority filter; policy drop;
    ct state established,related accept
    meta skuid 0 accept
    udp dport 53 ct state new accept
    tcp dport { 80, 31000-32000 } accept
  }
}
END"""
