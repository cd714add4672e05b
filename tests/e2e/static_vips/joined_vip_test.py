"""An entry that joins an app's VIP on one node, with the driver in MUSTER_LB_DRIVER."""

import contextlib
import shutil
import time

import pytest

from testkit import check_duration, mentions, mesos, require_ipv6, require_programs, run
from testkit.drivers import DRIVER, balanced_by_driver, daemon_program
from testkit.namespaces import ip
from testkit.netns import Namespace
from testkit.single_node import NODE, single_node
from testkit.sources import Backends, ZoneServer, send_requests, service_records, steady_client

require_programs("knotd", "dig")

SERVICE = "_http._tcp.web.example"
PODS = {("10.88.1.1", 8080), ("10.88.1.2", 8081)}
PODS6 = {("fd88::1", 8080)}
TASK, CONTAINER6 = (NODE, 31000), "fd88::9"


def host_task(name="web.1"):
    labels = {"labels": mesos.labels({"VIP_0": "/web:80"})}
    return mesos.task(name, [mesos.port(TASK[1], protocol=protocol, labels=labels) for protocol in ("tcp", "udp")])


def dual_stack_task():
    addresses = [{"protocol": "IPv4", "ip_address": "10.88.9.9"}, {"protocol": "IPv6", "ip_address": CONTAINER6}]
    labels = {"labels": mesos.labels({"VIP_0": "/web:80", "network-scope": "container"})}
    return mesos.task("web.2", [mesos.port(8080, labels=labels)], statuses=[
        mesos.status(container_status={"network_infos": [{"name": "overlay", "ip_addresses": addresses}]})])


def entries(percent, protocols=("tcp",)):
    return "".join(f'[[vip]]\nname = "web:80"\nprotocol = "{protocol}"\nframework = "marathon"\nbackends = ["srv:{SERVICE}"]\n'
                   f"canary_percent = {percent}\n" for protocol in protocols)


class Site:
    def __init__(self, directory, stack):
        self.node = stack.enter_context(single_node(directory))
        program, lb_keys = stack.enter_context(daemon_program(directory))
        self.node.command[:1] = ["unshare", "--mount", str(program)]  # it mounts file systems for the bpf driver
        stack.callback(self.node.stop)
        self.base = f'mesos.poll_interval = "1s"\nlb.driver = "{DRIVER}"\n' + (f"lb.{lb_keys}" if lb_keys else "")
        ip("address add 10.2.0.54/24 dev eth0", "route add local 10.88.0.0/16 dev lo")
        (directory / "resolv.conf").write_text("nameserver 10.2.0.54\n")
        self.dns = stack.enter_context(ZoneServer(directory, "10.2.0.54", "example", ttl=1))
        self.dns.set_records(service_records(SERVICE, PODS))
        self.servers = stack.enter_context(Backends(Namespace()))
        self.servers.listen({TASK, *PODS})
        self.tasks = [host_task()]
        self.master = stack.enter_context(contextlib.ExitStack())
        self.start_master()

    def start_master(self, **fields):
        self.master.close()
        self.master.enter_context(mesos.StubMaster(lambda: mesos.state([mesos.agent(NODE)], self.tasks) | fields))

    def add_ipv6(self):
        require_ipv6()
        ip("address add fd88::1/64 dev eth0 nodad", f"address add {CONTAINER6}/64 dev eth0 nodad")
        self.servers.listen({TASK, *PODS, *PODS6, ("10.88.9.9", 8080), (CONTAINER6, 8080)})

    def address(self, record_type="A"):
        return run("dig", "+short", "@127.0.0.1", "-p", "5353", "web.marathon.l4lb.thisdcos.directory", record_type).stdout.strip()

    def backends(self):
        return [backend for vip in self.node.get("/v1/vips") for backend in vip["backend"]]

    def wait_for_share(self, percent, vips=1):
        def has_share():
            rows = self.backends()
            outside = [row for row in rows if "source" in row]
            return (len(outside) >= vips and not any(row["pending"] for row in rows) and
                    round(100 * sum(row["share"] for row in outside) / vips) == percent)

        self.node.wait_until(has_share, f"the entry has {percent} %", detail=self.backends)

    def outside_percent(self, count=200, record_type="A", **options):
        responses = send_requests(count, (self.node.wait_until(lambda: self.address(record_type)), 80), **options)
        return responses.percent("outside 10.88.1.") + responses.percent("outside fd88::1")

    def problem(self):
        return self.node.api.problems().get("vips_declared", "")


@pytest.fixture
def site(directory):
    with contextlib.ExitStack() as stack:
        yield Site(directory, stack)


def test_driver_shifts_tcp_and_udp_and_outlives_the_app(site):
    both = ("tcp", "udp")

    def check(percent):
        site.wait_for_share(percent, vips=2)
        count, tolerance = (200, 0) if percent in (0, 100) else (1000, 8)  # a split is random; this is 5 standard deviations
        for udp in (False, True):
            assert abs(site.outside_percent(count, udp=udp) - percent) <= tolerance

    site.node.start(site.base + entries(0, both))
    with balanced_by_driver():
        check(0)
        address = site.address()
        with steady_client(contextlib.nullcontext, (address, 80), per_second=10) as responses:
            for percent in (10, 50):
                site.node.reload(site.base + entries(percent, both))
                check(percent)
            for pods, percent in ((set(), 0), (PODS, 50)):
                site.dns.set_records(service_records(SERVICE, pods))
                check(percent)
            for percent in (100, 0, 100):
                site.node.reload(site.base + entries(percent, both))
                check(percent)
            site.tasks = [host_task() | {"state": "TASK_KILLED"}]
            site.node.wait_until(lambda: all("source" in row for row in site.backends()), "the task is gone")
            site.start_master(id="another-leader")
            check(100)
        assert not responses.failures() and site.address() == address


@pytest.mark.timed
def test_ipv4_entry_of_a_dual_stack_app_is_reported_and_ends_the_aaaa_record(site):
    site.add_ipv6()
    site.tasks = [dual_stack_task()]
    site.node.start(site.base + entries(10))
    site.node.wait_until(lambda: mentions(site.problem(), "web.marathon:80", "IPv6"))
    address6 = site.address("AAAA")
    site.tasks = [dual_stack_task() | {"state": "TASK_KILLED"}]
    began = time.monotonic()
    site.node.wait_until(lambda: not site.address("AAAA"), "the AAAA record is gone")
    check_duration("the AAAA record is gone", time.monotonic() - began, 5)
    site.node.wait_until(lambda: not site.problem(), "the problem ends")
    assert site.outside_percent() == 100
    site.tasks = [dual_stack_task() | {"id": "web.3"}]
    site.node.wait_until(lambda: site.address("AAAA") == address6, "a returning IPv6 task gets the same address")


def test_entry_has_only_the_families_of_the_app(site):
    site.add_ipv6()
    site.dns.set_records(service_records(SERVICE, PODS | PODS6))
    site.tasks = [dual_stack_task()]
    site.node.start(site.base + entries(100))
    site.wait_for_share(100, vips=2)
    assert site.outside_percent(20) == site.outside_percent(20, "AAAA") == 100

    # An IPv6 address with only the standby's backends would take all IPv6 clients from the working app.
    site.node.reload(site.base + entries(0))
    site.tasks = [dual_stack_task() | {"state": "TASK_KILLED"}, host_task()]
    site.node.wait_until(lambda: not site.address("AAAA"), "the AAAA record is gone")
    site.wait_for_share(0)
    assert site.outside_percent(20) == 0 and not site.problem()


def test_standby_waits_while_only_the_kernel_knows_the_app(site):
    site.node.start(site.base + entries(0))
    site.wait_for_share(0)
    address = site.address()
    site.node.kill()
    site.master.close()
    shutil.rmtree(site.node.state_directory)
    site.node.start(site.base + entries(0))
    site.node.wait_until(site.address, "the node has applied its entry")
    site.node.wait_until(lambda: "no_state" in site.node.api.problems(), "the node has had time to update the kernel")
    assert send_requests(50, (address, 80)).percent("outside 10.88.") == 0
    site.tasks = [host_task() | {"state": "TASK_KILLED"}]
    site.start_master()
    site.node.wait_until(lambda: send_requests(20, (address, 80)).endpoints() == PODS, "the standby serves once the app is known to be gone")


def test_entry_that_shares_its_percentage_with_a_canary_is_reported(site):
    labels = {"labels": mesos.labels({"VIP_0": "/web:80", "VIP_0_CANARY_PERCENT": "10"})}
    site.tasks = [host_task(), mesos.task("canary.1", [mesos.port(31001, labels=labels)])]
    site.node.start(site.base + entries(100))
    site.node.wait_until(lambda: mentions(site.problem(), "web.marathon:80"))
    site.node.reload(site.base + entries(0))
    site.node.wait_until(lambda: not site.problem(), "a standby has no conflict with a canary")
