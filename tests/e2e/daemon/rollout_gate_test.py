"""What a script sees during a rolling change: `status --wait`, reloads, conf.d, drafts and repeated setup commands."""

import contextlib
import itertools
import json
import socket

import pytest

from testkit import LIMIT, MUSTER, mentions, mesos, mesos_masters, run, upstreams, wait_until
from testkit.daemon import Daemon
from testkit.namespaces import ip
from testkit.upstreams import Behavior, Upstream
from testkit.web import Handler, Server

KEY, OTHER_KEY, SIGNING_KEY = "1" * 64, "2" * 64, "3" * 64
PENDING = "muster_config_restart_pending"


def muster(*arguments, **options):
    return run(MUSTER, *arguments, **options)


def write_private(path, text):
    path.write_text(text + "\n")
    path.chmod(0o600)


def public_key(secret):
    return muster("keys", "public", input=secret, check=True).stdout.strip()


def check_gate_passes(address="127.0.0.1"):
    done = muster("status", "--wait", int(LIMIT), "--address", address)
    assert done.returncode == 0, done.stderr


def check_gate_fails(*causes, address="127.0.0.1"):
    """The gate must not pass at any time, from the start until it names the cause."""
    def names_cause():
        done = muster("status", "--wait", 1, "--address", address)
        assert done.returncode in (1, 3), done.stdout
        return done.returncode == 3 and mentions(done.stderr, *causes)

    wait_until(names_cause, f"the gate names {causes}", interval=0.1)


class MarathonHandler(Handler):
    """A Marathon without apps that requires the masters' credentials."""

    def do_GET(self):
        if self.headers["Authorization"] != mesos_masters.AUTHORIZATION:
            self.respond(401)
        elif self.path == "/v2/info":
            self.respond(200, {"version": "1.8.222", "frameworkId": "framework", "elected": True, "leader": "127.0.0.8:8080"})
        elif self.path.startswith("/v2/apps"):
            self.respond(200, {"apps": []})
        else:
            self.respond(404)


class Node(Daemon):
    """A daemon on 127.0.0.NUMBER, without a load balancer. Nodes 1 to 3 are observers."""

    def __init__(self, directory, number):
        self.address, self.directory = f"127.0.0.{number}", directory / str(number)
        self.is_observer = number <= 3
        super().__init__(self.directory, api=f"http://{self.address}:61421")

    def restart(self, password=mesos_masters.PASSWORD, key=KEY, signer=SIGNING_KEY, master="127.0.0.9", seed="127.0.0.1", extra=""):
        self.stop()
        for name, text in (("password", password), ("gossip.key", key), ("signing.key", SIGNING_KEY)):
            write_private(self.directory / name, text)
        credentials = f'mesos.username = "{mesos_masters.USER}"\nmesos.password_file = "password"'
        observer = f"""mesos.masters = "http://{master}:5050"
            {credentials if password else ""}
            gossip.signing_key_file = "signing.key"
            """
        self.start(f"""{observer if self.is_observer else ""}
            node.address = "{self.address}"
            metrics.listen = "{self.address}:61421"
            lb.enabled = false
            dns.enabled = false
            self_test.enabled = false
            state.directory = "state"
            control.socket = "control.sock"
            gossip.join = ["{seed}:61420", "127.0.0.2:61420"]
            gossip.key_file = "gossip.key"
            gossip.publishers = ["{public_key(signer)}"]
            {extra}
            """)

    def muster(self, *arguments, **options):
        return muster(*arguments, "--config", self.config_path, **options)

    def check_passes(self):
        check_gate_passes(self.address)

    def check_fails(self, *causes):
        check_gate_fails(*causes, address=self.address)


@pytest.fixture
def nodes(namespaces, directory):
    """Four nodes, of which the first has started a new cluster alone."""
    with contextlib.ExitStack() as stack:
        stack.enter_context(mesos_masters.Master("127.0.0.9", "127.0.0.9", "127.0.0.9"))
        nodes = [stack.enter_context(Node(directory, number)) for number in (1, 2, 3, 4)]
        nodes[0].restart()
        nodes[0].check_passes()
        yield nodes


def test_gate_stops_at_the_node_with_a_wrong_setting(nodes):
    first, second, third, follower = nodes
    for node in (second, third, follower):
        node.restart()
    for node in nodes:
        node.check_passes()
    # Only the publisher and the standby subscribe to the master, so this covers an active and an idle observer.
    for node in (third, second):
        node.restart(password="wrong")
        node.check_fails("401")
        follower.check_passes()
        node.restart()
        node.check_passes()
    for node in (third, follower):
        node.restart(key=OTHER_KEY)
        node.check_fails("key")
        node.restart(signer=OTHER_KEY)
        node.check_fails("gossip.publishers")
    first.check_passes()


def test_gate_stops_at_a_node_that_cannot_get_the_clusters_tasks(nodes):
    first, second, third, _ = nodes
    third.restart(seed="127.0.0.8")  # as behind a firewall, no seed responds
    third.check_fails("peers")
    for node in (second, third):
        node.restart()
        node.check_passes()
    third.restart(password="")
    third.check_fails("401")
    third.restart(extra='mesos.source = "agent"')
    third.check_passes()  # before the Mesos agent starts
    with mesos_masters.Master(third.address, "", None, port=5051):  # any server that requires credentials
        third.restart(extra='mesos.source = "agent"')
        third.check_fails("401", "5051")
    with mesos_masters.Master("127.0.0.7", "127.0.0.7", "127.0.0.7"):
        third.restart(master="127.0.0.7")
        third.check_fails("mesos.masters")
        third.wait_until(lambda: third.get("/v1/status")["gossip"]["role"] == "publisher", "the node leaves the cluster")
        third.check_fails("mesos.masters")
        first.check_passes()


def test_gate_tests_the_marathon_password_of_a_node_that_is_not_the_watcher(nodes):
    def restart(node, password):
        write_private(node.directory / "marathon-password", password)
        node.restart(extra=f'marathon.urls = ["http://127.0.0.8:8080", "http://127.0.0.8:8081"]\n'
                           f'marathon.username = "{mesos_masters.USER}"\nmarathon.password_file = "marathon-password"')

    first, second = nodes[:2]
    with Server(("127.0.0.8", 8080), MarathonHandler):
        restart(first, mesos_masters.PASSWORD)
        first.wait_until(lambda: first.get("/v1/status")["marathon"]["asks"], "the first node is the watcher")
        restart(second, "wrong")
        second.check_fails("Marathon", "401", "marathon.password_file")
        first.check_passes()
        restart(second, mesos_masters.PASSWORD)
        second.check_passes()
    with socket.create_server(("127.0.0.8", 8081)):  # one server is down, and the other hangs
        first.check_passes()
        second.check_passes()


def test_gate_needs_one_responding_upstream_for_each_zone(directory):
    working, silent, internal = upstreams.SERVERS
    closed = f"{working}:5353"

    def reload(settings):
        daemon.config_path.write_text(f"{base}\n{settings}\n")
        muster("reload", "--config", daemon.config_path, check=True)

    base = f'mesos.masters = "http://127.0.0.1:5050"\nlb.enabled = false\nstate.directory = ""\ncontrol.socket = "{directory}/control.sock"'
    with upstreams.dns_host(directory, []), mesos.StubMaster(mesos.state([mesos.agent("10.2.0.1")])), Daemon(directory) as daemon, \
            Upstream(working, {}), Upstream(silent, {}, Behavior(silent=True)), Upstream(internal, {}, Behavior(rcode=upstreams.REFUSED)):
        daemon.start(base)
        check_gate_passes()  # the host has no name server
        for settings, causes in [(f'dns.upstreams = ["{closed}"]', (closed, "dns.upstreams")),
                                 (f'dns.upstreams = ["tls://{closed}"]', (f"tls://{closed}",)),
                                 (f'dns.upstreams = ["{silent}", "{closed}", "{working}"]', ()),
                                 (f'dns.upstreams = ["{silent}"]', (silent, "dns.upstreams")),
                                 (f'dns.upstreams = ["{internal}"]', ()),
                                 (f'dns.zones."corp.example" = ["{closed}"]', ("corp.example", "dns.zones")),
                                 (f'dns.zones."corp.example" = ["{closed}", "{working}"]', ())]:
            reload(settings)
            if causes:
                check_gate_fails(*causes)
            else:
                check_gate_passes()


@contextlib.contextmanager
def forwarding_daemon(directory, behavior):
    """Yields a daemon whose host has one name server, and a function that reloads it with further settings."""
    def reload(settings):
        daemon.config_path.write_text(f"{base}\n{settings}\n")
        muster("reload", "--config", daemon.config_path, check=True)

    base = f'mesos.masters = "http://127.0.0.1:5050"\nlb.enabled = false\nstate.directory = ""\ncontrol.socket = "{directory}/control.sock"'
    with upstreams.dns_host(directory, upstreams.SERVERS[:1]), mesos.StubMaster(mesos.state([mesos.agent("10.2.0.1")])), \
            Upstream(upstreams.SERVERS[0], {}, behavior), Daemon(directory) as daemon:
        daemon.start(base)
        check_gate_passes()
        yield daemon, reload


def test_gate_ignores_the_hosts_failing_name_server_but_not_a_wrong_zone(directory):
    def reports_failure():
        upstreams.query(f"time{next(numbers)}.example.org")
        return any((problem["kind"], problem["level"]) == ("upstreams", "bad") for problem in daemon.get("/v1/status")["problems"])

    numbers = itertools.count()
    with forwarding_daemon(directory, Behavior(rcode=upstreams.SERVFAIL)) as (daemon, reload):
        wait_until(reports_failure, "the status reports the server", interval=0.1)
        check_gate_passes()
        reload(f'dns.zones."corp.example" = ["{upstreams.SERVERS[0]}:5353"]')
        wait_until(reports_failure, "the status reports the server again", interval=0.1)
        check_gate_fails("corp.example", "dns.zones")


def test_gate_fails_after_the_removal_of_working_upstreams_until_the_hosts_server_responds(directory):
    def reload(settings):
        daemon.config_path.write_text(f"{base}\n{settings}\n")
        muster("reload", "--config", daemon.config_path, check=True)

    retired, working, wrong = upstreams.SERVERS
    base = (f'mesos.masters = "http://127.0.0.1:5050"\nlb.enabled = false\nstate.directory = "{directory}/state"\n'
            f'control.socket = "{directory}/control.sock"')
    with upstreams.dns_host(directory, [retired]), mesos.StubMaster(mesos.state([mesos.agent("10.2.0.1")])), \
            Upstream(working, {}), Daemon(directory) as daemon:
        daemon.start(f'{base}\ndns.upstreams = ["{wrong}"]')
        check_gate_fails(wrong)
        reload("")
        check_gate_passes()  # the rollback of a value that never worked

        reload(f'dns.upstreams = ["{working}"]')
        check_gate_passes()
        reload("")
        check_gate_fails(retired, "dns.upstreams")
        daemon.stop()
        daemon.start()
        check_gate_fails(retired, "dns.upstreams")

        with Upstream(retired, {}):
            check_gate_passes()
            reload(f'dns.upstreams = ["{working}"]')
            check_gate_passes()
            daemon.wait_until((directory / "state/configured-upstreams").exists, "the daemon records the upstreams")
            reload("")
            daemon.wait_until(lambda: not (directory / "state/configured-upstreams").exists(), "the daemon notices the server without a gate")
        check_gate_passes()  # a later failure of the host's server is not due to a rollout


def test_gate_accepts_no_check_from_before_a_reload(directory):
    def causes():
        return " ".join(daemon.get("/v1/status?max_check_age_ms=600000")["waiting_for"])

    with forwarding_daemon(directory, Behavior()) as (daemon, reload):
        wait_until(lambda: not causes(), "the earlier checks count without a reload")
        reload("")
        assert mentions(causes(), "upstreams")
        wait_until(lambda: muster("status", "--wait", 0).returncode == 0, "the gate passes without a waiting time")
        reload(f'dns.upstreams = ["{upstreams.SERVERS[0]}:5353"]')
        assert muster("status", "--wait", 0).returncode == 3


def test_gate_without_a_waiting_time_reuses_the_checks_since_the_reload(directory):
    with forwarding_daemon(directory, Behavior()) as (_, reload), Upstream(upstreams.SERVERS[1], {}) as server:
        reload(f'dns.zones."corp.example" = ["{server.address}"]')
        check_gate_passes()
        server.behavior = Behavior(silent=True)  # another probe would take 5 s, and fail
        muster("status", "--wait", 0, check=True)
        check_gate_fails("upstream")


def test_gate_waits_for_haproxy_unless_marathon_is_down(namespaces, directory):
    config = (f'mesos.masters = "http://127.0.0.1:5050"\nnode.address = "127.0.0.1"\nlb.enabled = false\ndns.enabled = false\n'
              f'state.directory = ""\ncontrol.socket = ""\nedge.groups = ["external"]\nedge.directory = "{directory}/edge"\n'
              f'edge.sockets = "{directory}"\nedge.additions = "{directory}/edge.d"\nedge.certificates = "{directory}/certs"\n')
    with mesos.StubMaster(mesos.state([mesos.agent("10.77.0.1")])), Daemon(directory) as daemon:
        daemon.start(config)
        check_gate_fails("Ingress is down")
        daemon.stop()
        daemon.start(config + 'marathon.urls = ["http://127.0.0.8:8080"]\n')
        check_gate_passes()


def test_firewall_that_accepts_loopback_by_address_is_named_with_its_fix(namespaces, directory):
    ip("link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up", "address add 10.77.0.1/24 dev eth0")
    run("nft", "table inet site { chain input { type filter hook input priority 0; policy drop; "
               "ct state established accept; ip saddr 127.0.0.0/8 accept; }; }", check=True)
    with mesos.StubMaster(mesos.state([mesos.agent("10.77.0.1")])), Daemon(directory) as daemon:
        daemon.start('mesos.masters = "http://127.0.0.1:5050"\nnode.address = "10.77.0.1"\nlb.driver = "nft"\nlb.namespace_folders = []\n'
                     'dns.upstreams = []\nstate.directory = ""\ncontrol.socket = ""\n')
        check_gate_fails("own address 10.77.0.1", "inet site input", "iif lo accept")
        run("nft", "insert rule inet site input iif lo accept", check=True)
        check_gate_passes()


def test_key_rotation_can_be_repeated_and_a_stale_key_file_is_refused(nodes):
    def keys(node, action, key):
        done = node.muster("keys", action, *([] if action == "add" else ["-"]), "--json", input=key)
        assert done.returncode in (0, 3), done.stderr  # 3 until gossip has spread the previous step
        return done.stdout and json.loads(done.stdout)

    first, second = pair = nodes[:2]
    second.restart()
    second.check_passes()
    for action, key in (("add", OTHER_KEY), ("use", OTHER_KEY), ("drop", KEY)):
        for node in pair:
            result = wait_until(lambda: keys(node, action, key), f"`keys {action}` succeeds")
            again = keys(node, action, key)
            assert (result["changed"], again["changed"], again["id"]) == (True, False, result["id"])
    assert first.muster("keys", "drop", OTHER_KEY).returncode == 2  # not an ID, so not "already gone"

    write_private(second.directory / "gossip.key", KEY)
    refused = second.muster("reload")
    assert refused.returncode == 2 and "gossip.key_file" in refused.stderr
    assert [key["id"] for key in json.loads(second.muster("keys", "--json").stdout)["keys"]] != [result["id"]]
    second.check_fails("gossip.key_file")  # the next restart would cut the node off
    write_private(second.directory / "gossip.key", OTHER_KEY)
    second.muster("reload", check=True)
    second.check_passes()


def test_single_node_passes_its_self_test_and_follows_its_fragments(namespaces, directory):
    def reload():
        done = muster("reload", "--json", "--config", daemon.config_path)
        result = json.loads(done.stdout)
        return done.returncode, result["changed"], result["restart_pending"]

    run("mount", "-t", "tmpfs", "tmpfs", "/run", check=True)  # for the default control socket, which an invalid file selects
    ip("link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up", "address add 10.77.0.1/24 dev eth0")
    fragment = directory / "conf.d/50-role.toml"
    fragment.parent.mkdir()
    assert muster("status", "--wait", 0).returncode == 1
    with mesos.StubMaster(mesos.state([mesos.agent("10.77.0.1")])), Daemon(directory) as daemon:
        daemon.start('mesos.masters = "http://127.0.0.1:5050"\nnode.address = "10.77.0.1"\nlb.driver = "nft"\nlb.namespace_folders = []\n'
                     'dns.upstreams = []\nstate.directory = ""\n')
        done = muster("status", "--wait", int(LIMIT), "--json")
        assert done.returncode == 0, done.stderr
        assert {"host_vip", "dns"} <= {test["path"] for test in json.loads(done.stdout)["self_test"] if test["result"] == "passed"}

        fragment.write_text("dns.workers = 7\n")
        daemon.wait_until(lambda: daemon.metric(PENDING) == 1, "the watcher sees the fragment")
        assert mentions(muster("status").stdout, "dns.workers")
        fragment.write_text('dns.workers = 7\nlog.level = "debug"\n')
        assert reload() == (0, True, ["dns.workers"])
        assert reload() == (0, False, ["dns.workers"])
        check_gate_fails("dns.workers", "restart")
        fragment.write_text("nonsense = 1\n")
        assert reload()[0] == 2
        check_gate_fails("50-role.toml")
        fragment.unlink()
        assert reload() == (0, True, [])
        check_gate_passes()

        fragment.symlink_to("missing")  # not even root can read it
        check_gate_fails("50-role.toml")
        fragment.unlink()
        check_gate_passes()

    for changed in (True, False):
        assert json.loads(muster("cleanup", "--json", "--config", daemon.config_path, check=True).stdout) == {"changed": changed}


def test_drafts_are_validated_together_with_the_installed_files(directory):
    def check(text, *options):
        draft.write_text(text)
        done = muster("check-config", draft, *options)
        return done.returncode, done.stderr

    main, fragment, draft = directory / "muster.toml", directory / "conf.d/10-mesos.toml", directory / "private/source"
    fragment.parent.mkdir()
    draft.parent.mkdir(mode=0o700)
    fragment.write_text('mesos.masters = "http://127.0.0.1:5050"\n')
    assert check(fragment.read_text())[0] == 0
    assert check("")[0] == 2
    assert check("", "--as", main)[0] == 0
    main.write_text("")
    assert muster("check-config", fragment).returncode == 0
    assert check("dns.workers = 2\n", "--as", fragment.with_name("20-dns.toml"))[0] == 0
    assert check("dns.workers = 2\n", "--as", fragment)[0] == 2  # it would replace the masters
    assert check("dns.workers = 2\n", "--as", fragment.with_name("dns.conf"))[0] == 2
    status, error = check("\ndns.workers = -1\n", "--as", fragment.with_name("20-dns.toml"))
    assert status == 2 and "20-dns.toml:2" in error


@pytest.mark.parametrize("command", ["resolv", "network"])
def test_setup_commands_report_whether_they_change_anything(directory, command):
    def changed(*arguments):
        done = muster(command, *arguments, "--json", "--root", directory, "--config", directory / "muster.toml", check=True)
        return json.loads(done.stdout)["changed"]

    for path, text in (("etc/resolv.conf", "nameserver 10.0.0.53\n"), ("proc/sys/net/ipv4/ip_forward", "0\n"),
                       ("muster.toml", 'mesos.masters = "http://127.0.0.1:5050"\nnetwork.dcos.subnet = "9.0.0.0/8"\n')):
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
    for action in ("install", "remove"):
        assert [changed(action, "--dry-run"), changed(action), changed(action), changed(action, "--dry-run")] == [True, True, False, False]
