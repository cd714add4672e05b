"""Names outside the cluster resolve through muster as they do with glibc alone.

Each row runs in its own namespaces, with the same lookups against the servers in resolv.conf, against muster alone, and
with the resolv.conf that `muster resolv install` writes. dns/README.md lists the deliberate differences.
"""

import concurrent.futures
import contextlib
import dataclasses
import json
import shutil
import sys

import pytest

from testkit import MUSTER, check_duration, require_namespaces, require_programs, run, wait_until
from testkit.upstreams import (FORMERR, NOTIMP, NXDOMAIN, REFUSED, SERVERS, SERVFAIL, Behavior, Upstream, dns_daemon, dns_host,
                               query)
from testkit.waiting import seconds_until

PUBLIC = {"www.example.com": ["192.0.2.1"], "split.example.com": ["192.0.2.2"]}
COMPANY = {
    "www.example.com": ["192.0.2.1"],
    "split.example.com": ["10.7.0.2"],
    "wiki.corp.example": ["10.7.0.3"],
    "nas.home.arpa": ["10.7.0.4"],
    "large.corp.example": [f"10.7.1.{number}" for number in range(45)],  # needs EDNS or TCP
    "huge.corp.example": [f"10.7.2.{number}" for number in range(100)],  # needs TCP
}
NAMES = [*COMPANY, "missing.example.com"]
LOOKUP = """
import _socket, json, sys, threading
results = {}
def look_up(name):
    try:
        results[name] = sorted(entry[4][0] for entry in _socket.getaddrinfo(name.encode() + b".", None, 0, _socket.SOCK_STREAM))
    except _socket.gaierror as error:
        results[name] = "temporary failure" if error.errno == _socket.EAI_AGAIN else "not found"
threads = [threading.Thread(target=look_up, args=(name,)) for name in sys.argv[1:]]
[thread.start() for thread in threads]
[thread.join() for thread in threads]
print(json.dumps(results))
"""


@dataclasses.dataclass
class Row:
    company: list[Behavior]  # the first servers, which know the internal names
    public: Behavior | None = Behavior()  # the last server
    only_muster_resolves: tuple[str, ...] = ()  # deliberate differences
    needs_edns: tuple[str, ...] = ()  # of these, the names that fail as with glibc if the response to EDNS is late
    resolv_conf: str = ""  # replaces the plain list of servers


GOOD, SILENT, CLOSED = Behavior(), Behavior(silent=True), Behavior(closed=True)
ROWS = {
    "split horizon": Row([Behavior(delay=0.04)]),
    "slow": Row([Behavior(delay=1.3)]),
    "one very slow name": Row([Behavior(slow_names={"wiki.corp.example": 2.7})]),
    "distant": Row([Behavior(delay=0.15)]),
    "distant, without an Internet link": Row([Behavior(delay=0.15, silent_suffix="example.com")]),
    "dead": Row([SILENT]),
    "port closed": Row([CLOSED]),
    "REFUSED": Row([Behavior(rcode=REFUSED)]),
    "SERVFAIL": Row([Behavior(rcode=SERVFAIL)]),
    "NOTIMP": Row([Behavior(rcode=NOTIMP)]),
    "lame": Row([Behavior(lame=True)]),
    "SERVFAIL for external names": Row([Behavior(failing_suffix="example.com", delay=0.2)]),
    "truncating": Row([Behavior(truncate="always")]),
    "slow, rejects EDNS": Row([Behavior(edns="formerr", delay=0.3)]),
    "drops EDNS": Row([Behavior(edns="drop")]),
    "no EDNS, no TCP, then good": Row([Behavior(edns="ignore", tcp=False), GOOD]),
    "truncating, no TCP": Row([Behavior(truncate="always", tcp=False)]),
    "no TCP": Row([Behavior(tcp=False)], only_muster_resolves=("large.corp.example",), needs_edns=("large.corp.example",)),
    "cuts at 512 bytes": Row([Behavior(truncate="cut")], only_muster_resolves=("large.corp.example", "huge.corp.example")),
    "dead, then slow": Row([SILENT, Behavior(delay=0.5)]),
    "REFUSED, then slow": Row([Behavior(rcode=REFUSED), Behavior(delay=0.5)]),
    "FORMERR, then good": Row([Behavior(rcode=FORMERR), GOOD], only_muster_resolves=tuple(COMPANY)),
    "slow, with a dead fallback": Row([Behavior(delay=0.5)], SILENT),
    "all fail": Row([Behavior(rcode=SERVFAIL), CLOSED], Behavior(rcode=REFUSED)),
    "only server dead": Row([SILENT], None),
    "use-vc": Row([Behavior(udp=False, delay=0.5)], resolv_conf=f"options use-vc\nnameserver {SERVERS[0]}\nnameserver {SERVERS[1]}\n"),
    "use-vc, port closed": Row([CLOSED, Behavior(udp=False)], None, resolv_conf=f"nameserver {SERVERS[0]}\nnameserver {SERVERS[1]}\noptions use-vc\n"),
    "ignored lines": Row([GOOD], resolv_conf=f" nameserver {SERVERS[1]}\nnameserver {SERVERS[1]}\r\nnameserver {SERVERS[0]} # office\n"),
    "leading zeros": Row([GOOD], resolv_conf=f"nameserver 10.002.000.51\nnameserver {SERVERS[1]}\n"),
}


def glibc_lookups(resolv_conf, names=tuple(NAMES)):
    script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
    return json.loads(run("unshare", "--mount", "sh", "-c", script, resolv_conf, sys.executable, "-IS", "-c", LOOKUP, *names, check=True).stdout)


def installed_resolv_conf(root, original):
    (root / "etc").mkdir(parents=True)
    shutil.copy(original, root / "etc/resolv.conf")
    run(MUSTER, "resolv", "install", "--root", root, check=True)
    return root / "etc/resolv.conf"


def run_row(row, directory):
    directory.mkdir()
    servers = [(COMPANY, behavior) for behavior in row.company] + ([(PUBLIC, row.public)] if row.public else [])
    with dns_host(directory, SERVERS[:len(servers)]), contextlib.ExitStack() as stack:
        if row.resolv_conf:
            (directory / "resolv.conf").write_text(row.resolv_conf + "options attempts:1\n")
        installed = installed_resolv_conf(directory / "root", directory / "resolv.conf")
        (directory / "nsswitch.conf").write_text("hosts: dns\n")
        run("mount", "--bind", directory / "nsswitch.conf", "/etc/nsswitch.conf", check=True)
        (directory / "plain").write_text("nameserver 127.0.0.1\noptions attempts:1 timeout:10\n")
        (directory / "edns").write_text("nameserver 127.0.0.1\noptions attempts:1 timeout:10 edns0\n")
        for address, (records, behavior) in zip(SERVERS, servers):
            stack.enter_context(Upstream(address, records, behavior))
        stack.enter_context(dns_daemon(directory))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            alone = pool.submit(glibc_lookups, directory / "resolv.conf")
            with_fallbacks = pool.submit(glibc_lookups, installed)
            through_muster = {client: glibc_lookups(directory / client) for client in ("plain", "edns")}
            return alone.result(), through_muster | {"installed": with_fallbacks.result()}


@pytest.fixture(scope="module")
def results(module_directory, request):
    require_namespaces()
    require_programs("ip", "unshare")
    selected = [item.callspec.params["name"] for item in request.session.items if item.module is request.module and "results" in item.fixturenames]
    # Threads would share the interpreter lock. On a busy machine, that delays the servers' responses beyond the daemon's timeouts.
    with concurrent.futures.ProcessPoolExecutor(max_workers=12) as pool:
        return {name: pool.submit(run_row, ROWS[name], module_directory / str(number)) for number, name in enumerate(selected)}


@pytest.mark.parametrize("name", ROWS)
def test_muster_resolves_like_glibc(results, name):
    expected, through_muster = results[name].result()
    for host in ROWS[name].needs_edns:
        assert any(one[host] == sorted(COMPANY[host]) for one in through_muster.values())
        for one in through_muster.values():
            if one[host] == expected[host]:
                one[host] = sorted(COMPANY[host])
    for host in ROWS[name].only_muster_resolves:
        assert expected[host] != sorted(COMPANY[host])
        expected[host] = sorted(COMPANY[host])
    assert through_muster == {"plain": expected, "edns": expected, "installed": expected}


@contextlib.contextmanager
def warm_cache(directory, records, behavior):
    """Yields the first server, and a function that looks names up through muster and with glibc alone."""
    require_namespaces()
    require_programs("ip", "unshare")
    with dns_host(directory, SERVERS[:2]), Upstream(SERVERS[0], records, behavior) as first, Upstream(SERVERS[1], PUBLIC), \
            dns_daemon(directory):
        (directory / "nsswitch.conf").write_text("hosts: dns\n")
        run("mount", "--bind", directory / "nsswitch.conf", "/etc/nsswitch.conf", check=True)
        (directory / "plain").write_text("nameserver 127.0.0.1\noptions attempts:1 timeout:10\n")
        glibc_lookups(directory / "plain", ["www.example.com"])
        glibc_lookups(directory / "plain", ["wiki.corp.example"])
        yield first, lambda *names: (glibc_lookups(directory / "plain", names), glibc_lookups(directory / "resolv.conf", names))


def test_distant_server_keeps_its_names_while_its_internet_link_is_down(directory):
    internal = {f"host{number}.corp.example": [f"10.7.3.{number}"] for number in range(2)}
    with warm_cache(directory, COMPANY | internal, Behavior(delay=0.3)) as (first, look_up):
        first.behavior = Behavior(delay=0.3, silent_suffix="example.com")
        for name, addresses in internal.items():
            assert query(f"{name}.example.com") == NXDOMAIN  # from the public server, after the timeout
            assert look_up(name) == ({name: addresses}, {name: addresses})


def test_changed_address_of_a_slow_name_replaces_the_expired_entry(directory):
    with warm_cache(directory, dict(COMPANY), Behavior(ttl=1)) as (first, look_up):
        first.behavior = Behavior(ttl=60, slow_names={"wiki.corp.example": 2.2})
        first.records["wiki.corp.example"] = ["10.7.0.9"]
        expected = {"wiki.corp.example": ["10.7.0.9"]}
        wait_until(lambda: look_up("wiki.corp.example") == (expected, expected), "muster returns the new address", timeout=25)


def test_configured_upstreams_keep_their_order_and_get_no_query_for_home_arpa(directory):
    require_namespaces()
    require_programs("ip")
    internal = {f"host{number}.corp.example": ["10.7.0.3"] for number in range(8)}
    with dns_host(directory, []), Upstream(SERVERS[0], {**COMPANY, **internal}, Behavior(delay=0.06)) as first, \
            Upstream(SERVERS[1], PUBLIC) as second, dns_daemon(directory, f"dns.upstreams = {json.dumps(SERVERS[:2])}\n"):
        assert [query(name) for name in internal] == [0] * len(internal)
        assert not internal.keys() & second.names
        assert query("nas.home.arpa") == NXDOMAIN and "nas.home.arpa" not in first.names
        first.behavior = SILENT
        assert query("www.example.com") == 0


@pytest.fixture
def company(directory):
    require_namespaces()
    require_programs("ip")
    with dns_host(directory, SERVERS[:2]), Upstream(SERVERS[0], COMPANY) as first, Upstream(SERVERS[1], PUBLIC), dns_daemon(directory):
        yield first


@pytest.mark.timed
def test_failover_is_fast_and_the_recovered_server_replaces_the_fallbacks_nxdomain(company):
    company.behavior = SILENT
    assert query("wiki.corp.example") == NXDOMAIN
    check_duration("a query after the failover", seconds_until(lambda: query("www.example.com") == 0), 0.5)
    company.behavior = Behavior(delay=0.2)
    wait_until(lambda: query("wiki.corp.example") == 0, "the internal name resolves", timeout=30)  # negative entries last 60 s


def test_server_that_responds_late_gets_more_time(company):
    company.behavior = Behavior(delay=2.4)

    def resolves_in_isolation():
        # While responses to earlier queries arrive, the server does not look silent.
        wait_until(lambda: company.pending == 0, "the server has responded to all queries")
        return query("wiki.corp.example") == 0

    wait_until(resolves_in_isolation, "the internal name resolves", timeout=30)


def test_pending_query_fails_at_shutdown_instead_of_timing_out(directory):
    require_namespaces()
    require_programs("ip")
    with dns_host(directory, SERVERS[:1]), Upstream(SERVERS[0], COMPANY, SILENT) as upstream, dns_daemon(directory) as daemon, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        response = pool.submit(query, "wiki.corp.example")
        wait_until(lambda: "wiki.corp.example" in upstream.names, "the query is forwarded")
        daemon.stop()
        assert response.result() == SERVFAIL
