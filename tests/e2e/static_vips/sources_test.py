"""Host names and SRV names as backends on one node: changing, missing, large and invalid responses."""

import contextlib
import random
import time

import dns.flags
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
import pytest

from testkit import MUSTER, mentions, require_programs, run
from testkit.namespaces import ip
from testkit.netns import Namespace
from testkit.single_node import single_node
from testkit.sources import Backends, ScriptedNameServer, ZoneServer, send_requests, service_records

require_programs("knotd", "dig")

NAME_SERVER, SERVICE = "10.2.0.54", "_http._tcp.web.example"
BLUE, GREEN = ("10.88.1.1", 7000), ("10.88.1.2", 7000)


def pods(count, port=7000):
    return {(f"10.88.{10 + number // 250}.{1 + number % 250}", port) for number in range(count)}


def address_records(name, endpoints):
    return [f"{name}. A {address}" for address, _ in endpoints]


def entry(*backends, name="db", keys=""):
    return f'[[vip]]\nname = "{name}:80"\nbackends = {list(backends)}\npolicy = "round_robin"\n{keys}\n'


def scripted(query, *answers, rcode=dns.rcode.NOERROR):
    """Returns a response with those of the records, given as text, that answer the query."""
    response = dns.message.make_response(query)
    response.set_rcode(rcode)
    response.flags |= dns.flags.RA
    for text in answers:
        owner, kind, data = text.split(maxsplit=2)
        if kind in ("CNAME", dns.rdatatype.to_text(query.question[0].rdtype)) and (kind == "CNAME" or owner == str(query.question[0].name).lower()):
            response.answer.append(dns.rrset.from_text(owner, 1, "IN", kind, data))
    return response


def wire(response):
    return response.to_wire(max_size=65535)


class Site:
    def __init__(self, directory, stack):
        self.directory, self.stack = directory, stack
        self.node = stack.enter_context(single_node(directory))
        ip(f"address add {NAME_SERVER}/24 dev eth0", "route add local 10.88.0.0/16 dev lo")
        (directory / "resolv.conf").write_text(f"nameserver {NAME_SERVER}\n")
        self.servers = stack.enter_context(Backends(Namespace()))
        self.servers.listen({BLUE, GREEN})
        self.node.start_master()

    def knot(self, records):
        server = self.stack.enter_context(ZoneServer(self.directory, NAME_SERVER, "example", ttl=1))
        server.set_records(records)
        return server

    def script(self, respond):
        return self.stack.enter_context(ScriptedNameServer(NAME_SERVER, respond))

    def active(self, name="db"):
        return {(row["ip"], row["port"]) for vip in self.node.get(f"/v1/vips?vip={name}") for row in vip["backend"]
                if row["weight"] > 0 and not row["pending"]}

    def wait_for(self, endpoints, name="db"):
        self.node.wait_until(lambda: self.active(name) == endpoints, f"{name} has {len(endpoints)} backends", detail=lambda: self.active(name))

    def reached(self, count=20, name="db"):
        address, _, port = self.node.get(f"/v1/vips?vip={name}")[0]["address"].rpartition(":")
        responses = send_requests(count, (address, int(port)))
        assert not responses.failures()
        return responses.endpoints()

    def wait_for_problem(self, *words):
        self.node.wait_until(lambda: all(word in self.problem() for word in words), f"the problem mentions {words}", detail=self.problem)

    def problem(self):
        return self.node.api.problems().get("vips_declared", "")

    def tasks(self):
        return {task["id"]: task["reason"] for task in self.node.get("/v1/tasks") if task["framework"] == "external"}


@pytest.fixture
def site(directory):
    with contextlib.ExitStack() as stack:
        yield Site(directory, stack)


def test_large_services_have_all_backends_and_cause_no_events(site):
    records = service_records(SERVICE, pods(150)) + service_records(SERVICE, {BLUE}, priority=20) + address_records("many.example", pods(150))
    server = site.knot(records)
    site.servers.listen(pods(150))
    site.node.start(entry(f"srv:{SERVICE}") + entry("many.example:7000", name="many"))
    for name in ("db", "many"):
        site.wait_for(pods(150), name)
        assert site.reached(300, name) == pods(150)
    changes = site.node.get("/v1/changes")
    time.sleep(8)  # eight TTLs
    assert site.node.get("/v1/changes") == changes and not site.problem()
    server.set_records(service_records(SERVICE, {BLUE}, priority=20) + service_records(SERVICE, {GREEN}, priority=10))
    site.wait_for({GREEN})


def test_records_above_the_limit_are_cut_stably_and_reported(site):
    server = site.knot(address_records("many.example", pods(1000)))
    site.node.start(entry("many.example:7000"))
    site.wait_for(pods(1000))
    assert "1000" not in site.problem()
    server.set_records(address_records("many.example", pods(1001)))
    site.wait_for_problem("many.example", "1000")
    assert site.active() == pods(1000)


def test_targets_without_additional_records_are_resolved_by_name(site):
    records = service_records(SERVICE, pods(40) | {("10.88.1.1", 7001)}) + [f"{SERVICE}. SRV 0 1 7000 missing.example."]
    failing = set()

    def respond(query, is_tcp):
        name = str(query.question[0].name).lower()
        rcode = dns.rcode.SERVFAIL if name in failing else dns.rcode.NXDOMAIN if name == "missing.example." else dns.rcode.NOERROR
        return wire(scripted(query, *records, rcode=rcode))

    site.script(respond)
    site.node.start(entry(f"srv:{SERVICE}"))
    site.wait_for(pods(40) | {("10.88.1.1", 7001)})
    failing.add("10-88-1-1.web.example.")
    site.wait_for_problem(SERVICE)
    assert len(site.active()) == 41


def test_server_that_truncates_silently_without_edns_gives_all_addresses(site):
    is_starting = True

    def respond_like_consul(query, is_tcp):
        nonlocal is_starting
        is_starting = is_starting and query.edns >= 0  # a failure that ends just then must not turn EDNS off
        if is_starting:
            return wire(scripted(query, rcode=dns.rcode.SERVFAIL))
        records = address_records("ten.example", pods(10))
        return wire(scripted(query, *random.sample(records, 10 if query.edns >= 0 or is_tcp else 3)))

    site.script(respond_like_consul)
    site.node.start(entry("ten.example:7000"))
    site.wait_for(pods(10))


@pytest.mark.parametrize("reaction", ["FORMERR", "FORMERR with OPT", "NOTIMP", "silence"])
def test_server_that_rejects_edns_resolves_concurrent_names(site, reaction):
    def respond(query, is_tcp):
        if query.edns < 0:
            return wire(scripted(query, *address_records(str(query.question[0].name).lower()[:-1], {BLUE})))
        if reaction == "silence":
            return None
        response = scripted(query, rcode=dns.rcode.from_text(reaction.split()[0]))
        if reaction == "FORMERR":
            response.use_edns(False)
        return wire(response)

    site.script(respond)
    site.node.start("".join(entry(f"host{number}.example:7000", name=f"db{number}") for number in range(20)))
    site.node.wait_until(lambda: len(site.tasks()) == 20, "all names resolve")


def test_ipv6_only_name_precedes_search_domains_and_survives_a_failing_a_query(site):
    def respond(query, is_tcp):
        name = str(query.question[0].name).lower()
        if name == "broken.example." and query.question[0].rdtype == dns.rdatatype.A:
            return wire(scripted(query, rcode=dns.rcode.SERVFAIL))
        return wire(scripted(query, f"{name} A {BLUE[0]}" if name.endswith(".wild.example.") else f"{name} AAAA fd88::1"))

    site.script(respond)
    (site.directory / "resolv.conf").write_text(f"nameserver {NAME_SERVER}\nsearch wild.example\n")
    site.node.start(entry("six.example:7000") + entry("broken.example:7000", name="broken"))
    site.node.wait_until(lambda: len(site.tasks()) == 2)
    assert all("fd88::1" in task for task in site.tasks())


def test_dropped_aaaa_queries_do_not_hide_ipv4_changes(site):
    current = {BLUE}
    site.script(lambda query, is_tcp: None if query.question[0].rdtype == dns.rdatatype.AAAA else
                wire(scripted(query, *address_records("db.example", current))))
    site.node.start(entry("db.example:7000"))
    site.wait_for({BLUE})
    current = {GREEN}
    site.wait_for({GREEN})


def test_hosts_file_and_search_domains_apply_to_host_names(site):
    site.knot(address_records("short.corp.example", {GREEN}))
    (site.directory / "resolv.conf").write_text(f"nameserver {NAME_SERVER}\nsearch corp.example\n")
    (site.directory / "hosts").write_text("10.88.1.1 listed\n10.88.1.2 listed\n")
    run("mount", "--bind", site.directory / "hosts", "/etc/hosts", check=True)
    site.node.start(entry("listed:7000") + entry("short:7000", name="short"))
    site.wait_for({BLUE, GREEN})
    site.wait_for({GREEN}, "short")


@pytest.mark.parametrize("kind", ["host", "srv"])
def test_name_without_records_is_a_last_resort_also_after_a_restart(site, kind):
    def records(name, endpoint):
        return address_records(name, {endpoint}) if kind == "host" else service_records(f"_http._tcp.{name}", {endpoint})

    config = entry(*(f"{name}:7000" if kind == "host" else f"srv:_http._tcp.{name}" for name in ("blue.example", "green.example")))
    server = site.knot(records("blue.example", BLUE) + records("green.example", GREEN))
    site.node.start(config)
    site.wait_for({BLUE, GREEN})
    server.set_records(records("green.example", GREEN))
    site.wait_for({GREEN})
    assert site.reached() == {GREEN} and sorted(site.tasks().values()) == ["no_records", "ok"]

    server.stop()
    site.node.stop()
    site.node.start(config)
    site.wait_for_problem("blue.example", "green.example")
    assert site.reached() == {GREEN}

    server.set_records(["_http._tcp.green.example. SRV 0 0 0 ."])
    server.start()
    site.wait_for({BLUE, GREEN})
    assert site.reached() == {BLUE, GREEN} and set(site.tasks().values()) == {"no_records"}
    assert site.node.get("/v1/apps?name=db")[0]["health"]["status"]["state"] == "degraded"
    server.set_records(records("blue.example", BLUE))
    site.wait_for({BLUE})


def with_record_count(response, count):
    return response[:6] + count.to_bytes(2, "big") + response[8:]


def with_raw_answer(query, owner, data):
    response = scripted(query)
    response.use_edns(False)
    return with_record_count(wire(response) + owner + query.question[0].rdtype.to_bytes(2, "big") + b"\0\1\0\0\0\1" + len(data).to_bytes(2, "big") + data, 1)


def truncated(query):
    response = scripted(query, *address_records("oversized.example", {GREEN}), *service_records("_http._tcp.oversized.example", {GREEN}))
    response.flags |= dns.flags.TC
    return wire(response)


def self_pointer(query):
    return (0xC000 | 12 + len(query.question[0].name.to_wire()) + 4).to_bytes(2, "big")


BAD_RESPONSES = {
    "missing": lambda query: with_record_count(with_raw_answer(query, b"\xc0\x0c", b"\x0a\x58\x01\x02"), 9),
    "short": lambda query: with_raw_answer(query, b"\xc0\x0c", b"\x0a\x58\x01"),
    "pointer": lambda query: with_raw_answer(query, self_pointer(query), b"\x0a\x58\x01\x02"),
    "alias": lambda query: wire(scripted(query, f"{query.question[0].name} CNAME other.example.", f"other.example. CNAME {query.question[0].name}")),
    "oversized": truncated,
    "refused": lambda query: wire(scripted(query, rcode=dns.rcode.REFUSED)),
}


@pytest.mark.parametrize("kind", ["host", "srv"])
def test_invalid_response_changes_no_backend_and_is_reported(site, kind):
    names = {fault: f"{fault}.example" if kind == "host" else f"_http._tcp.{fault}.example" for fault in BAD_RESPONSES}
    records = [record for name in names.values() for record in (address_records if kind == "host" else service_records)(name, {BLUE})]
    broken = set()

    def respond(query, is_tcp):
        fault = query.question[0].name.labels[-3].decode().lower()
        # A valid, empty AAAA response must not turn the failed A query into "no records".
        is_valid = fault not in broken or query.question[0].rdtype == dns.rdatatype.AAAA
        return wire(scripted(query, *records)) if is_valid else BAD_RESPONSES[fault](query)

    site.script(respond)
    site.node.start("".join(entry(f"{name}:7000" if kind == "host" else f"srv:{name}", name=fault) for fault, name in names.items()))
    site.node.wait_until(lambda: len(site.tasks()) == len(names))
    before = site.tasks()
    for fault, name in names.items():  # in turn, because the status lists only a few
        broken.add(fault)  # the problem must not end in between, or its delay would start again
        site.wait_for_problem(name)
        broken = {fault}
        assert site.tasks() == before and site.reached(name=fault) == {BLUE}


def test_overlay_and_link_local_addresses_are_ignored_and_named(site):
    site.knot(address_records("db.example", {BLUE, ("9.0.1.2", 0), ("169.254.7.7", 0)}))
    joined = entry("db.example:7000", name="web", keys='framework = "marathon"\ncanary_percent = 10')
    site.node.start('network.dcos.subnet = "9.0.0.0/8"\n' + joined + entry("db.example:7000"))
    site.wait_for_problem("9.0.1.2", "169.254.7.7")
    assert site.active("web.marathon") == {BLUE} and mentions(run(MUSTER, "status").stdout, "9.0.1.2", "169.254.7.7")
    assert len([task for task in site.tasks() if task.startswith("db.external")]) == 3  # a plain static VIP keeps them


def test_reload_with_a_wrong_entry_keeps_the_old_entries(site):
    site.knot(service_records(SERVICE, {BLUE}))
    keys = 'framework = "marathon"\ncanary_percent = 100\n'
    site.node.start(entry(f"srv:{SERVICE}", keys=keys))
    site.wait_for({BLUE})
    site.node.reload(entry("10.88.1.2:7000", keys=keys + 'labels = {HAPROXY_GROUP = "external", HAPROXY_0_MODE = "htpp"}'))
    site.node.wait_until(lambda: "HAPROXY_0_MODE" in site.node.api.problems().get("config", ""))
    assert site.reached() == {BLUE}


def test_debug_report_hides_the_password_of_a_route(site):
    site.node.start(entry("10.88.1.1:7000", keys='labels = {HAPROXY_GROUP = "external", HAPROXY_0_VHOST = "db.example.org", '
                                                 f'HAPROXY_0_AUTH = "realm:user:$6$salt${"sesame" * 14}ab"}}'))
    site.wait_for({BLUE})
    report = run(MUSTER, "debug", "--output", "-", "--config", site.node.config_path)
    assert "HAPROXY_0_VHOST" in report.stdout and "sesamesesame" not in report.stdout, report
