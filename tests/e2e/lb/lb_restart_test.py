"""A restarted daemon handles what happened to its VIPs before the restart."""

import contextlib
import shutil
import socket
import time

import pytest

from testkit import mesos, require_programs, run, wait_until
from testkit.checks import check_duration
from testkit.single_node import NODE, SERVER_A, single_node

BACKEND_PORTS = {"old": 31000, "kept": 31001}


@pytest.fixture
def node(directory):
    with single_node(directory) as node:
        yield node


def state(*apps, protocol="udp", **status):
    return mesos.state([mesos.agent(SERVER_A)], [
        mesos.task(f"{app}.1", [mesos.port(BACKEND_PORTS[app], f"11.0.0.1:{BACKEND_PORTS[app]}", protocol=protocol)],
                   statuses=[mesos.status(SERVER_A, **status)]) for app in apps])


def translated_flows():
    """Returns the IDs of the UDP flows to the VIP address, by port."""
    lines = run("conntrack", "-L", "-p", "udp", "--dst", "11.0.0.1", "--reply-src", SERVER_A, "-o", "id", check=True).stdout.splitlines()
    return {int(line.split("dport=")[1].split()[0]): line.split("id=")[1] for line in lines}


def test_udp_flow_to_a_vip_that_is_gone_from_the_kernel_is_flushed(node):
    require_programs("conntrack", "nft")
    config = 'lb.driver = "nft"\n'
    with contextlib.ExitStack() as stack:
        master = stack.enter_context(mesos.StubMaster(state("old", "kept")))
        client = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        client.bind((NODE, 0))

        def send_to_both_vips():
            for port in BACKEND_PORTS.values():
                with contextlib.suppress(OSError):  # the VIP is not routed yet
                    client.sendto(b"x", ("11.0.0.1", port))
            return translated_flows()

        node.start(config)
        flows = wait_until(lambda: len(found := send_to_both_vips()) == 2 and found, "both flows are translated")
        node.kill()
        # Conntrack keeps translating while any NAT table exists. The new daemon finds no trace of the old VIP.
        run("nft", "-f", "-", check=True, input="table ip other { chain output { type nat hook output priority 0; udp dport 9 dnat to 127.0.0.1; }; }")
        run("nft", "delete table ip muster", check=True)
        shutil.rmtree(node.state_directory)
        node.state_directory.mkdir()
        master.state = state("kept")
        assert send_to_both_vips() == flows
        node.start(config)
        kept = BACKEND_PORTS["kept"]
        wait_until(lambda: send_to_both_vips() == {kept: flows[kept]}, "only the flow to the old VIP is flushed", detail=translated_flows)


@pytest.mark.timed
def test_empty_vip_is_reported_again_slow(node):
    with mesos.StubMaster(state("old", protocol="tcp", healthy=False)):
        node.start()
        wait_until(lambda: node.get("/v1/tasks"), "the task arrives")
        node.stop()
        began = time.monotonic()
        node.start()
        wait_until(lambda: "vips_empty" in [problem["kind"] for problem in node.get("/v1/status")["problems"]], "the VIP is reported", interval=1)
        check_duration("the problem returns", time.monotonic() - began, 60)
