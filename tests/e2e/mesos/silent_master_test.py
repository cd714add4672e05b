"""A daemon replaces a frozen or disconnected Mesos leader, and keeps a slow one."""

import contextlib
import select
import socket
import socketserver
import threading
import time

import pytest

from testkit import require_programs, run, wait_until
from testkit.checks import check_duration
from testkit.daemon import Daemon
from testkit.mesos_masters import PASSWORD, PORT, USER, Master, ZooKeeper
from testkit.namespaces import ip

ADDRESSES = ["10.3.0.1", "10.3.0.2", "10.3.0.3"]
HOSTNAMES = ["m1.test", "m2.test", "m3.test"]
URLS = [f"http://{address}:{PORT}" for address in ADDRESSES]
ZOOKEEPER_URL = "zk://" + ",".join(ADDRESSES) + "/mesos"
PROXY = "10.3.0.9"
OLD_TASK, NEW_TASK = ["app0.1"], ["app0.2"]
# Less than the 60 s after which the daemon abandons any request, and the 75 s for any stream.
BEFORE_TIMEOUTS = 50

both_modes = pytest.mark.parametrize("mode", ["stream", "poll"])


@pytest.fixture
def hosts_file(namespaces, directory):
    ip(*(f"address add {address}/32 dev lo" for address in (*ADDRESSES, PROXY)))
    path = directory / "hosts"
    path.write_text("".join(f"{address} {name}\n{address} masters.test\n" for address, name in zip(ADDRESSES, HOSTNAMES)))
    run("mount", "--bind", path, "/etc/hosts", check=True)
    return path


@pytest.fixture
def masters(hosts_file):
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Master(address, name, HOSTNAMES[0])) for address, name in zip(ADDRESSES, HOSTNAMES)]


@pytest.fixture
def daemon(masters, directory):
    with Daemon(directory) as daemon:
        yield daemon


def launch(daemon, urls=URLS, mode="stream"):
    password_file = daemon.config_path.with_name("password")
    password_file.touch(0o600)
    password_file.write_text(PASSWORD)
    scheme = "https = false, " if urls[0].startswith("zk://") else ""
    daemon.start(f'mesos = {{masters = {urls}, {scheme}mode = "{mode}", username = "{USER}", password_file = "{password_file}"}}\n'
                 f'state.directory = "{daemon.state_directory}"\nnode.address = "{PROXY}"\nlb.enabled = false\ncontrol.socket = ""\n'
                 'dns.listen = "127.0.0.1"\ndns.upstreams = []\n')


def start(daemon, urls=URLS, mode="stream"):
    launch(daemon, urls, mode)
    wait_for_tasks(daemon, OLD_TASK)


def tasks(daemon):
    return [task["id"] for task in daemon.get("/v1/tasks")]


def wait_for_tasks(daemon, expected, timeout=BEFORE_TIMEOUTS):
    """Returns the seconds waited."""
    began = time.monotonic()
    daemon.wait_until(lambda: tasks(daemon) == expected, f"the tasks are {expected}", timeout=timeout, interval=0.2)
    return time.monotonic() - began


def last_error(daemon):
    return daemon.get("/v1/status")["observation"]["last_error"]


def elect_second(masters):
    masters[1].task = 2
    masters[1].leader = masters[2].leader = HOSTNAMES[1]


@contextlib.contextmanager
def disconnected(master):
    require_programs("nft")
    run("nft", "-f", "-", check=True, input=f"""table ip fault {{ chain input {{ type filter hook input priority 0
        ip daddr {master.address} tcp dport {PORT} drop; ip saddr {master.address} tcp sport {PORT} drop; }}; }}""")
    yield
    run("nft", "delete table ip fault", check=True)


@contextlib.contextmanager
def frozen(master):
    master.running.clear()
    yield
    master.running.set()


class ProxyHandler(socketserver.BaseRequestHandler):
    def handle(self):
        with socket.create_connection((self.server.backend, PORT)) as backend, contextlib.suppress(ConnectionError):
            other = {self.request: backend, backend: self.request}
            while data := (ready := select.select(list(other), [], [])[0][0]).recv(65536):
                other[ready].sendall(data)


@pytest.fixture
def proxy(hosts_file):
    with socketserver.ThreadingTCPServer((PROXY, PORT), ProxyHandler) as proxy:
        proxy.daemon_threads, proxy.backend = True, ADDRESSES[0]
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        yield proxy
        proxy.shutdown()


@pytest.mark.timed
@pytest.mark.parametrize("fault, mode, urls", [
    pytest.param(frozen, "stream", URLS, id="frozen"),
    pytest.param(disconnected, "stream", URLS, id="disconnected"),
    pytest.param(frozen, "poll", URLS, id="frozen_polled"),
    pytest.param(disconnected, "poll", URLS, id="disconnected_polled_slow"),
    pytest.param(frozen, "stream", URLS[2:], id="one_standby_url_slow"),
    pytest.param(frozen, "stream", [f"http://masters.test:{PORT}"], id="dns_name_slow"),
])
def test_new_leader_is_followed(daemon, masters, fault, mode, urls):
    start(daemon, urls, mode)
    with fault(masters[0]):
        elect_second(masters)
        check_duration("the new leader's task arrives", wait_for_tasks(daemon, NEW_TASK), 10)


def test_frozen_first_master_does_not_delay_the_start(daemon, masters):
    with frozen(masters[0]):
        elect_second(masters)
        launch(daemon)
        wait_for_tasks(daemon, NEW_TASK)


@pytest.mark.timed
@both_modes
def test_masters_with_unresolvable_names_slow(daemon, masters, hosts_file, mode):
    hosts_file.write_text("")
    start(daemon, mode=mode)
    wait_until(lambda: "/redirect" in masters[0].requests, "the daemon has learned the leader's name", timeout=10)
    time.sleep(0.5)
    with frozen(masters[0]):
        elect_second(masters)
        check_duration("the new leader's task arrives", wait_for_tasks(daemon, NEW_TASK), 10)


@pytest.mark.timed
@both_modes
def test_proxy_that_switches_to_the_new_leader_slow(daemon, masters, proxy, mode):
    start(daemon, [f"http://{PROXY}:{PORT}"], mode)
    time.sleep(2)  # the first probe learns the leader's name
    with frozen(masters[0]):
        elect_second(masters)
        proxy.backend = ADDRESSES[1]
        check_duration("the new leader's task arrives", wait_for_tasks(daemon, NEW_TASK), 10)


@pytest.mark.parametrize("mode", ["stream", pytest.param("poll", id="poll_slow")])
def test_old_leader_that_wakes_up_during_the_recovery_is_ignored(daemon, masters, mode):
    start(daemon, mode=mode)
    masters[1].recovering = True
    with frozen(masters[0]):
        elect_second(masters)
        wait_until(masters[1].state_requests, "the daemon tries the new leader", timeout=BEFORE_TIMEOUTS)
        old_requests = masters[0].state_requests()
    seen = set()
    attempts = masters[1].state_requests() + (6 if mode == "stream" else 1)
    wait_until(lambda: seen.add(tuple(tasks(daemon))) or masters[1].state_requests() >= attempts, "the daemon retries", interval=0.1)
    assert seen == {tuple(OLD_TASK)}
    masters[1].recovering = False
    wait_until(lambda: NEW_TASK[0] in tasks(daemon), "the new leader's task arrives")
    assert masters[0].state_requests() == old_requests


@pytest.mark.timed
def test_dead_stream_is_reported_and_replaced_slow(daemon, masters):
    start(daemon, URLS[:1])
    masters[0].silence_streams()
    masters[0].task, began = 2, time.monotonic()
    wait_until(lambda: last_error(daemon), "the status has an error", timeout=BEFORE_TIMEOUTS, interval=0.5)
    wait_for_tasks(daemon, NEW_TASK)
    check_duration("the stream is replaced", time.monotonic() - began, 35)
    assert not last_error(daemon)


@pytest.mark.timed
def test_partition_is_reported_and_ends_quickly_slow(daemon, masters):
    start(daemon, URLS[:1])
    time.sleep(2)  # the first probe succeeds
    for task, condition in ((2, lambda: last_error(daemon)),
                            (3, lambda: "state_old" in [problem["kind"] for problem in daemon.get("/v1/status")["problems"]])):
        with disconnected(masters[0]):
            masters[0].task = task
            wait_until(condition, "the outage is reported", timeout=BEFORE_TIMEOUTS, interval=0.5)
        check_duration("the state is current after the partition", wait_for_tasks(daemon, [f"app0.{task}"]), 8)
        time.sleep(2)


@both_modes
def test_master_that_takes_40_seconds_is_kept_slow(daemon, masters, mode):
    masters[0].state_seconds = 40
    launch(daemon, mode=mode)
    wait_for_tasks(daemon, OLD_TASK, timeout=90)
    masters[0].serialize_state()  # for another client
    wait_until(lambda: not last_error(daemon), "the error is cleared")
    time.sleep(5)  # longer than the probe interval
    assert [master.state_requests() for master in masters] == [1, 0, 0]


@pytest.fixture
def zookeeper(masters):
    with ZooKeeper(ADDRESSES[2]) as zookeeper:
        zookeeper.register(masters)
        yield zookeeper


def dig(*query):
    require_programs("dig")
    return run("dig", "+short", "@127.0.0.1", *query).stdout.split()


def test_zookeeper_overrules_a_redirect_to_the_old_leader(daemon, masters, zookeeper):
    start(daemon, [ZOOKEEPER_URL])
    with frozen(masters[0]):
        zookeeper.register(masters[1:])
        wait_until(lambda: masters[1].state_requests() > 1, "the daemon retries the new leader", timeout=BEFORE_TIMEOUTS)
        elect_second(masters)
        wait_for_tasks(daemon, NEW_TASK)
    assert masters[0].state_requests() == 1


def test_restart_without_zookeeper_uses_the_saved_masters(daemon, masters, zookeeper):
    start(daemon, [ZOOKEEPER_URL])
    daemon.stop()
    zookeeper.close()
    elect_second(masters)
    masters[0].leader = HOSTNAMES[1]
    launch(daemon, [ZOOKEEPER_URL + "-of-another-cluster"])
    wait_until(lambda: daemon.get("/v1/status") and last_error(daemon), "the ZooKeeper outage is reported")
    daemon.stop()
    assert masters[0].state_requests() == 1
    launch(daemon, [ZOOKEEPER_URL])
    wait_for_tasks(daemon, NEW_TASK)


def test_zookeeper_names_survive_a_stopped_master(daemon, masters, zookeeper):
    start(daemon, [ZOOKEEPER_URL])
    zookeeper.register([masters[0], masters[2]])
    wait_until(lambda: len(dig("master.mesos")) == 2, "the master is removed")
    assert [dig(f"zk-{number}.zk") for number in (1, 2, 3)] == [[address] for address in ADDRESSES]


def test_zookeeper_host_names_become_ptr_records(daemon, zookeeper):
    start(daemon, [ZOOKEEPER_URL])
    wait_until(lambda: dig("leader.mesos"), "the masters have DNS records")
    assert [dig("-x", address) for address in ADDRESSES] == [[f"{name}."] for name in HOSTNAMES]
