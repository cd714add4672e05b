"""A daemon handles what happened to its VIPs before its restart, or while a VIP was missing."""

import contextlib
import errno
import os
import select
import shutil
import socket
import time

import pytest

from testkit import mesos, poll, require_programs, run, wait_until
from testkit.checks import check_duration
from testkit.namespaces import ip
from testkit.single_node import NODE, SERVER_A, SERVER_B, single_node

BACKEND_PORTS = {"old": 31000, "kept": 31001}
LITERAL_VIP = ("198.51.100.9", 80)
NFT = 'lb.driver = "nft"\n'
OTHER_BOOT_ID = "00000000-0000-4000-8000-000000000000"
# In seconds, these outlast the daemon's waits for its peers and for missing Mesos agents.
PEER_WAIT, AGENT_WAIT = 6, 35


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


def tcp_state(**ports):
    """Each keyword is the task ID of a backend of the VIP, with its port."""
    return mesos.state([mesos.agent(SERVER_A)], [mesos.task(f"shop.{name}", [mesos.port(port, "%s:%d" % LITERAL_VIP)], SERVER_A)
                                                 for name, port in ports.items()])


def kernel_ports(node):
    return {int(backend["endpoint"].rpartition(":")[2]) for vip in node.get("/v1/vips") for backend in vip["backend"] if backend["weight"]}


def connect_to_vip():
    with socket.socket() as client:
        client.settimeout(1)
        return client.connect_ex(LITERAL_VIP)


def wait_for_ports(node, ports):
    wait_until(lambda: kernel_ports(node) == ports, f"the kernel has the ports {ports}", detail=lambda: kernel_ports(node))


def assert_kernel_keeps(node, ports, seconds):
    wait_for_ports(node, ports)
    assert not poll(lambda: kernel_ports(node) != ports, seconds, 0.5), kernel_ports(node)


def deploy_without_saving(node, stop):
    """Leaves port 31000 in the saved state and port 31001 in the kernel. `stop` ends the daemon, soon after a clean restart."""
    obstacle = node.state_directory / "state.new"
    with mesos.StubMaster(tcp_state(old=31000)) as master:
        node.start(NFT)
        wait_for_ports(node, {31000})
        node.stop()
        obstacle.mkdir()
        master.state = tcp_state(new=31001)
        node.start(NFT)
        wait_for_ports(node, {31001})
        wait_until(lambda: node.get("/v1/status")["cluster"]["age_seconds"] is not None, "the state counts as current")
        stop()
    obstacle.rmdir()


def date_before_boot(path):
    before_boot = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) - 60
    os.utime(path, (before_boot, before_boot))


@pytest.mark.parametrize("shutdown", ["clean", "power_loss", "earlier_release"])
def test_saved_state_replaces_an_old_ruleset_after_a_boot(node, shutdown):
    require_programs("nft")
    with mesos.StubMaster(tcp_state(old=31000)) as master:
        node.start(NFT)
        wait_for_ports(node, {31000})
        ruleset = run("nft", "list", "ruleset", check=True).stdout
        node.stop()
        master.state = tcp_state(new=31001)
        node.start(NFT)
        wait_for_ports(node, {31001})
        node.stop()
    if shutdown != "clean":
        (node.state_directory / "state.clean").unlink()
    if shutdown == "earlier_release":
        date_before_boot(node.state_directory / "state")
    if shutdown == "power_loss":
        (node.state_directory / "state.unsaved").write_text(OTHER_BOOT_ID)
    run("nft", "-f", "-", input="flush ruleset\n" + ruleset, check=True)
    with socket.create_server((SERVER_A, 31000)), socket.create_server((SERVER_A, 31001)) as server:
        node.start(NFT)
        wait_for_ports(node, {31001})
        assert connect_to_vip() == 0 and select.select([server], [], [], 5)[0]


def test_recovered_backend_returns_after_a_clean_restart_without_a_master(node):
    with socket.create_server((SERVER_A, 31000), backlog=1024):
        with mesos.StubMaster(tcp_state(a=31000, b=31001)):
            node.start(NFT)
            wait_for_ports(node, {31000, 31001})
            wait_until(lambda: connect_to_vip() == 0 and kernel_ports(node) == {31000}, "the refusing backend is ejected", interval=0.1)
            node.stop()
        with socket.create_server((SERVER_A, 31001)):
            node.start(NFT)
            wait_for_ports(node, {31000, 31001})


@pytest.mark.parametrize("ending", ["kill", "stop"], ids=["crash", "failed_final_save"])
def test_kernel_stays_ahead_through_a_later_clean_restart(node, ending):
    deploy_without_saving(node, getattr(node, ending))
    node.start(NFT)
    node.stop()
    node.start(NFT)
    assert_kernel_keeps(node, {31001}, PEER_WAIT)


@pytest.mark.parametrize("was_rolled_back", [False, True], ids=["no_marks", "stale_marks"])
def test_kernel_stays_ahead_with_the_state_of_an_earlier_release(node, was_rolled_back):
    """A state that a release before 0.7.0 has saved has no marks, or stale ones."""
    deploy_without_saving(node, node.kill)
    (node.state_directory / "state").touch()
    unsaved = node.state_directory / "state.unsaved"
    if was_rolled_back:
        unsaved.write_text(OTHER_BOOT_ID)
        date_before_boot(unsaved)
    else:
        unsaved.unlink()
        (node.state_directory / "state.clean").unlink(missing_ok=True)
    node.start(NFT)
    assert_kernel_keeps(node, {31001}, PEER_WAIT)


def test_missing_agent_does_not_keep_an_ended_task_after_a_crash_slow(node):
    deploy_without_saving(node, node.kill)
    with mesos.StubMaster({**tcp_state(newest=31002), "recovered_slaves": [mesos.agent(SERVER_B, 1)]}):
        node.start(NFT)
        wait_for_ports(node, {31002})


@pytest.mark.parametrize("master_state", [
    {**mesos.state([mesos.agent(SERVER_B, 1)], [mesos.task("other.1", agent=1)]), "recovered_slaves": [mesos.agent(SERVER_A)]},
    mesos.state([mesos.agent(SERVER_A, used_resources={"cpus": 0.1})])], ids=["recovering", "hidden_tasks"])
def test_no_timer_adds_a_saved_backend_after_a_crash_slow(node, master_state):
    deploy_without_saving(node, node.kill)
    with mesos.StubMaster(master_state):
        node.start(NFT)
        assert_kernel_keeps(node, {31001}, AGENT_WAIT)


def test_kernel_keeps_its_backends_after_a_crash_and_still_ejects_them(node):
    saved = node.state_directory / "state"
    with contextlib.ExitStack() as stack:
        servers = {port: stack.enter_context(socket.create_server((SERVER_A, port), backlog=1024)) for port in (31000, 31001, 31002)}
        with mesos.StubMaster(tcp_state(old=31000)) as master:
            node.start('lb.driver = "nft"\n')
            wait_until(lambda: kernel_ports(node) == {31000} and saved.exists(), "the first task is served and saved")
            node.stop()
            old_state = saved.read_bytes()
            master.state = tcp_state(a=31001, b=31002)
            node.start('lb.driver = "nft"\n')
            wait_until(lambda: kernel_ports(node) == {31001, 31002}, "the new tasks are served")
            node.kill()
        saved.write_bytes(old_state)
        node.start('lb.driver = "nft"\n')

        def has_ports(expected):
            connect_to_vip()
            ports = kernel_ports(node)
            assert 31000 not in ports, "the saved backend has returned"
            return ports == expected

        assert_kernel_keeps(node, {31001, 31002}, PEER_WAIT)
        servers[31002].close()
        wait_until(lambda: has_ports({31001}), "the refusing backend is ejected", interval=0.1)
        stack.enter_context(socket.create_server((SERVER_A, 31002), backlog=1024))
        wait_until(lambda: has_ports({31001, 31002}), "the backend returns", interval=0.1)
        with mesos.StubMaster(tcp_state(old=31000)):
            wait_until(lambda: kernel_ports(node) == {31000}, "the saved state applies once the master confirms it")


def test_saved_state_fills_a_vip_that_the_kernel_lacks(node):
    config, saved = 'lb.driver = "nft"\n', node.state_directory / "state"
    both = tcp_state(a=31000)
    both["frameworks"][0]["tasks"] += state("kept", protocol="tcp")["frameworks"][0]["tasks"]
    with mesos.StubMaster(both) as master:
        node.start(config)
        wait_until(lambda: len(node.get("/v1/vips")) == 2 and saved.exists(), "both VIPs are served and saved")
        node.stop()
        old_state = saved.read_bytes()
        master.state = state("kept", protocol="tcp")
        node.start(config)
        wait_until(lambda: len(node.get("/v1/vips")) == 1, "one VIP has left the kernel")
        node.kill()
    saved.write_bytes(old_state)
    with socket.create_server((SERVER_A, 31000)):
        node.start(config)
        wait_until(lambda: connect_to_vip() == 0, "the saved VIP is served without a master")


def test_changed_static_vip_replaces_the_kernels_backends_without_a_master(node):
    def start_with_static_backend(port):
        node.start(f'lb.driver = "nft"\n[[vip]]\nname = "db:80"\nbackends = ["{SERVER_A}:{port}"]\n')
        wait_until(lambda: kernel_ports(node) == {31000, port}, f"the static VIP has only port {port}", detail=lambda: kernel_ports(node))

    saved = node.state_directory / "state"
    with mesos.StubMaster(tcp_state(a=31000)):
        start_with_static_backend(5001)
        node.stop()
    old_state = saved.read_bytes()
    start_with_static_backend(5002)
    node.kill()
    saved.write_bytes(old_state)
    start_with_static_backend(5003)


def test_connection_that_starts_between_two_tasks_of_a_literal_vip_succeeds(node):
    ip("route add default via 10.2.0.254", "neighbor add 10.2.0.254 lladdr 02:00:00:00:00:01 dev eth0")  # drops all packets
    with socket.create_server((SERVER_A, 31001)), mesos.StubMaster(tcp_state(old=31000)) as master, socket.socket() as client:
        node.start('lb.driver = "nft"\n')
        wait_until(lambda: kernel_ports(node) == {31000}, "the first task is served")
        master.state = tcp_state()
        master.state["frameworks"][0]["completed_tasks"] = [mesos.task("shop.old", state="TASK_KILLED")]
        wait_until(lambda: not node.get("/v1/vips"), "the VIP is gone")
        client.setblocking(False)
        assert client.connect_ex(LITERAL_VIP) == errno.EINPROGRESS
        master.state = tcp_state(new=31001)
        wait_until(lambda: select.select([], [client], [], 0)[1], "the connection attempt ends")
        assert client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0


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
