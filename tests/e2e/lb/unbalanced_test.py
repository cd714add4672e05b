"""A daemon on a node where no load-balancing driver can run serves all DNS names except those of VIPs."""

import json
import socket
import struct

import pytest

from testkit import MUSTER, mentions, mesos, run
from testkit.daemon import Daemon
from testkit.namespaces import ip

CONFIG = """
mesos.masters = ["http://127.0.0.1:5050"]
node.address = "127.0.0.1"
dns.listen = "127.0.0.1:53"
dns.upstreams = []
state.directory = ""
control.socket = ""
"""
TASK_ADDRESS = "10.0.0.11"
ADDRESS_IN_VIP_RANGE = "11.3.4.5"  # no driver starts while the node has this address
VIP_NAME = "web.marathon.l4lb.thisdcos.directory"
NOERROR, SERVFAIL = 0, 2


@pytest.fixture
def daemon(namespaces, directory):
    """A daemon without a driver that resolves the name of a task."""
    ip(f"address add {ADDRESS_IN_VIP_RANGE}/32 dev lo")
    state = mesos.state([mesos.agent(TASK_ADDRESS)], [mesos.task("web.1", [mesos.port(31000, "/web:80")], TASK_ADDRESS)], hostname=TASK_ADDRESS)
    with mesos.StubMaster(state), Daemon(directory) as daemon:
        daemon.start(CONFIG)
        daemon.wait_until(lambda: resolve("web.marathon.mesos") == (NOERROR, TASK_ADDRESS), "the task's name resolves")
        yield daemon


def resolve(name):
    """Returns the response code (-1 without a response) and the first IPv4 address, if any."""
    wire_name = b"".join(bytes([len(label)]) + label.encode() for label in name.split(".")) + b"\0"
    query = struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + wire_name + b"\0\1\0\1"
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(20)
        client.connect(("127.0.0.1", 53))
        try:
            client.send(query)
            response = client.recv(512)
        except OSError:
            return -1, ""
    answers, = struct.unpack(">H", response[6:8])
    return response[3] & 15, socket.inet_ntoa(response[len(query) + 12:][:4]) if answers else ""


def test_vip_names_get_servfail(daemon):
    assert resolve(VIP_NAME) == (SERVFAIL, "")
    assert resolve("web.marathon.dclb.thisdcos.global")[0] == SERVFAIL


def test_status_names_the_overlapping_address_and_its_removal_enables_vips(daemon):
    def reports_overlap_first():
        problems = json.loads(run(MUSTER, "status", "--json").stdout or "{}").get("problems")
        return (problems and problems[0]["kind"] == "kernel" and mentions(problems[0]["text"], ADDRESS_IN_VIP_RANGE, "lo")
                and run(MUSTER, "status").stdout.startswith("✗ " + problems[0]["text"]))

    daemon.wait_until(reports_overlap_first, detail=lambda: run(MUSTER, "status").stdout)
    ip(f"address del {ADDRESS_IN_VIP_RANGE}/32 dev lo")
    daemon.wait_until(lambda: resolve(VIP_NAME)[1].startswith("11."), "the VIP's name resolves")
    assert daemon.process.poll() is None
