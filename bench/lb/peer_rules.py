"""The rulesets of two peers for the data plane benchmarks: kube-proxy's nftables mode, and Docker."""
from collections.abc import Iterator

SERVICES_PER_TRANSACTION = 1_000
SERVICE_KEY = "ip daddr . meta l4proto . th dport"
SERVICE_MAP = "type ipv4_addr . inet_proto . inet_service : verdict"

# The hooks and lookups of kube-proxy 1.34 in nftables mode for ClusterIP services, with the default settings. One verdict map selects
# the service's chain. The other maps are for features that the benchmark's services do not use: they are empty, but each new
# connection is looked up in them. The real program (bench/kube) needs minutes to install 10,000 services.
KUBE_PROXY_TABLE = f"""table ip peer {{
  set service_addresses {{ type ipv4_addr; }}
  set node_addresses {{ type ipv4_addr; }}
  map services {{ {SERVICE_MAP}; }}
  map restricted_services {{ {SERVICE_MAP}; }}
  map empty_services {{ {SERVICE_MAP}; }}
  map node_ports {{ type inet_proto . inet_service : verdict; }}
  map empty_node_ports {{ type inet_proto . inet_service : verdict; }}

  chain check_source {{ {SERVICE_KEY} vmap @restricted_services; }}
  chain check_service {{ {SERVICE_KEY} vmap @empty_services; }}
  chain check_node_port {{ ip daddr @node_addresses meta l4proto . th dport vmap @empty_node_ports; }}
  chain check_translated {{ ip daddr @service_addresses reject; ip daddr 11.0.0.0/8 drop; }}
  chain dispatch {{ {SERVICE_KEY} vmap @services; ip daddr @node_addresses meta l4proto . th dport vmap @node_ports; }}
  chain mark_hairpin {{ meta mark set meta mark | 0x4000; }}
  chain translate_source {{ meta mark & 0x4000 == 0 return; meta mark set meta mark ^ 0x4000; masquerade fully-random; }}

  chain early_prerouting {{ type filter hook prerouting priority -110; ct state new jump check_source; }}
  chain early_output {{ type filter hook output priority -110; ct state new jump check_source; }}
  chain nat_prerouting {{ type nat hook prerouting priority -100; jump dispatch; }}
  chain nat_output {{ type nat hook output priority -100; jump dispatch; }}
  chain input {{ type filter hook input priority 0; ct state new jump check_node_port; ct state new jump check_service; }}
  chain forward {{ type filter hook forward priority 0; ct state new jump check_service; ct state new jump check_translated; }}
  chain output {{ type filter hook output priority 0; ct state new jump check_service; ct state new jump check_translated; }}
  chain nat_postrouting {{ type nat hook postrouting priority 100; jump translate_source; }}
}}
"""

# The rules of an idle Docker engine with its default bridge, for iptables-restore. Docker's filter rules are all in the forward
# hook, which the node's own connections do not pass, so they are omitted.
DOCKER_RULES = """*nat
:DOCKER - [0:0]
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
-A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
-A DOCKER -i docker0 -j RETURN
COMMIT
"""


def kube_proxy_service(name: str, vip: str, backends: list[str]) -> str:
    """Returns the commands for a service whose chain picks the chain of a backend at random. `vip` and `backends` are ADDRESS:PORT."""
    address, port = vip.split(":")
    endpoints = "".join(f"add chain ip peer {name}_{number}\n"
                        f"add rule ip peer {name}_{number} ip saddr {backend.partition(':')[0]} jump mark_hairpin\n"
                        f"add rule ip peer {name}_{number} meta l4proto tcp dnat to {backend}\n" for number, backend in enumerate(backends))
    choices = ", ".join(f"{number} : goto {name}_{number}" for number in range(len(backends)))
    return (f"{endpoints}add chain ip peer {name}\n"
            f"add rule ip peer {name} numgen random mod {len(backends)} vmap {{ {choices} }}\n"
            f"add element ip peer service_addresses {{ {address} }}\n"
            f"add element ip peer services {{ {address} . tcp . {port} : goto {name} }}\n")


def kube_proxy_transactions(count: int, vip: str, backends: list[str], node_address: str) -> Iterator[str]:
    """Yields the inputs for `nft -f` that install `count` services. The last service is `vip`; the others only fill the maps."""
    yield KUBE_PROXY_TABLE + f"add element ip peer node_addresses {{ {node_address} }}\n"
    suffixes = [f"{number // 250}.{1 + number % 250}" for number in range(count - 1)]
    services = [(f"11.0.{suffix}:80", [f"10.{100 + host}.{suffix}:8080" for host in range(len(backends))]) for suffix in suffixes]
    commands = [kube_proxy_service(f"service_{number}", *service) for number, service in enumerate([*services, (vip, backends)])]
    for first in range(0, count, SERVICES_PER_TRANSACTION):
        yield "".join(commands[first:first + SERVICES_PER_TRANSACTION])
