"""The rehearsal and the switch in docs/guides/migration.md, on a node with the interfaces and routes that DC/OS leaves behind.

The test runs in the node's namespaces. A second network namespace stands for all other machines.
"""

import contextlib
import json
import os
import re

import pytest

from testkit import MUSTER, SOURCE, has_step, mentions, mesos, require_ipv6, require_programs, run
from testkit.daemon import Daemon
from testkit.namespaces import ip, private_namespaces
from testkit.web import Handler, Server

PAGE = (SOURCE / "docs/guides/migration.md").read_text()
VIP = "11.225.36.193"  # DC/OS's address for web.marathon
MASTER, BACKEND, DCOS_NET = ("10.0.0.1", 5050), ("10.0.0.12", 31000), ("127.0.0.1", 62080)
STATE = {**mesos.state([mesos.agent("10.0.0.12")], [mesos.task("web.1", [mesos.port(31000, "/web:80")])], "10.0.0.1:5050", hostname="10.0.0.1"),
         "version": "1.6.0"}
RESPONSES = {
    "/v1/vips": [{"vip": "web.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp", "backend": [{"ip": "10.0.0.12", "port": 31000}]}],
    "/master/state": STATE, "/state": STATE, "/": "web"}


class StubHandler(Handler):
    """Responds for dcos-net, the Mesos master and the backend."""

    def do_GET(self):
        self.respond(200 if self.path in RESPONSES else 404, RESPONSES.get(self.path))


def add_dcos_leftovers(directory):
    for name in ("minuteman", "spartan"):  # veth pairs, because a kernel may lack dummy interfaces
        ip(f"link add {name} type veth peer name {name}-peer", f"link set {name} up")
    ip(*(f"address add 198.51.100.{host}/32 dev spartan" for host in (1, 2, 3)))
    # dcos_l4lb_route_mgr.erl creates these routes.
    ip(f"route add local {VIP}/32 dev minuteman table local", "route add local fd01:c::6d6d/128 dev lo table local")
    (directory / "resolv.conf").write_text("options timeout:1 attempts:3\nnameserver 198.51.100.1\n")
    run("mount", "--bind", directory / "resolv.conf", "/etc/resolv.conf", check=True)


@pytest.fixture
def daemon(namespaces, directory):
    """A daemon that is not started yet, on a former DC/OS node."""
    require_ipv6()
    require_programs("curl", "nft")
    with contextlib.ExitStack() as stack:
        node_namespace = stack.enter_context(open("/proc/thread-self/ns/net"))
        with private_namespaces("net"):  # the servers' sockets keep this namespace alive
            ip(f"link add eth0 type veth peer name eth0 netns /proc/{os.getpid()}/fd/{node_namespace.fileno()}", "link set eth0 up",
               *(f"address add 10.0.0.{host}/24 dev eth0" for host in (1, 2, 3, 12)))
            for address in (MASTER, BACKEND):
                stack.enter_context(Server(address, StubHandler))
        ip("address add 10.0.0.11/24 dev eth0", "link set eth0 up")
        add_dcos_leftovers(directory)
        stack.enter_context(Server(DCOS_NET, StubHandler))
        yield stack.enter_context(Daemon(directory))


def start(daemon, config, *arguments):
    daemon.start(config, *arguments, "--set", f'state.directory="{daemon.state_directory}"', "--set", 'control.socket=""')


def wait_until_ready(daemon):
    """`muster trace` fails until DNS and the kernel have the complete state."""
    daemon.wait_until(lambda: daemon.get("/v1/status").get("ready"), "the daemon is ready")


def code_block(language, keyword):
    """Returns the page's first code block that contains the keyword, without its indentation."""
    blocks = re.findall(rf"^( *)```{language}\n(.*?)^ *```", PAGE, re.M | re.S)
    return next(re.sub(f"^{indent}", "", text, flags=re.M) for indent, text in blocks if keyword in text)


def rules_and_routes():
    """Omits the link-local and multicast routes, which the kernel adds some time after an interface comes up."""
    text = run("nft", "list", "ruleset", check=True).stdout + run("ip", "route", "show", "table", "all", check=True).stdout
    return [line for line in text.splitlines() if "fe80::" not in line and not line.startswith("multicast ff00::/8 ")]


def test_rehearsal_matches_dcos_net_and_leaves_the_kernel_unchanged(daemon, directory):
    (directory / "master_list").write_text('["10.0.0.1"]')
    (directory / "dcos-dns.json").write_text(json.dumps({
        "upstream_resolvers": ["10.0.0.2"], "bind_interface": "spartan", "udp_port": 53, "tcp_port": 53, "bind_ip_blacklist": [], "forward_zones": {}}))
    imported = run(MUSTER, "import", directory / "dcos-dns.json", check=True)
    before = rules_and_routes()
    documented_options = re.search(r"muster agent --config \S+ (--[^`#\n]*)", PAGE.replace("\\\n", " "))[1].split()
    start(daemon, imported.stdout + imported.stderr, *documented_options)

    daemon.wait_until(lambda: "10.0.0.12:31000" in run(MUSTER, "vips").stdout, "`muster vips` lists the backend")
    wait_until_ready(daemon)
    assert mentions(run(MUSTER, "compare", "http://127.0.0.1:62080", check=True).stdout, 1)
    trace = json.loads(run(MUSTER, "trace", "web:80", "--json", check=True).stdout)
    assert has_step(trace, "vip", True, f"{VIP}:80") and has_step(trace, "kernel", None), trace
    assert rules_and_routes() == before


def test_switch_steps_make_the_vip_reachable(daemon):
    # The steps that need systemd or IPVS are omitted.
    for line in code_block("sh", "minuteman").splitlines():
        command = line.split("#")[0].split()
        if command[:1] == ["ip"]:
            run(*command, check=True)
        elif command[-1:] == ["muster"]:
            start(daemon, (SOURCE / "examples/dcos/muster.toml").read_text())
    daemon.wait_until(lambda: run("curl", "-s", "-m", "3", "http://web.marathon.l4lb.thisdcos.directory/").stdout == "web", "the VIP responds")
    wait_until_ready(daemon)
    run(MUSTER, "trace", "web:80", check=True)
    local_routes = "".join(run("ip", family, "route", "show", "table", "local", check=True).stdout for family in ("-4", "-6"))
    assert VIP not in local_routes and "fd01:c::" not in local_routes
