"""The command line's help, options and output, against a stub daemon on loopback."""

import concurrent.futures
import json
import os
import re
import socket
import ssl
import subprocess
import threading
import urllib.parse

import pytest

from testkit import LIMIT, MUSTER, has_step, require_programs, run, wait_until
from testkit.certificates import P256, self_signed
from testkit.web import Handler, Server

SUCCESS, FAILURE, USAGE, PROBLEM = 0, 1, 2, 3
UNPRIVILEGED_ID = 65534

TASKS = [{"id": f"{name}.instance-1", "name": name, "state": "TASK_RUNNING", "health": "healthy",
          "ports": [{"endpoints": [f"127.0.0.1:{port}"], "vips": [f"{name}.marathon:80/tcp"]}]}
         for name, port in (("web", 31000), ("cart.shop", 31001))]
VIP = {"vip": "web.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp", "address": "11.0.0.1:80", "connections": 3,
       "backend": [{"endpoint": "127.0.0.1:31000", "weight": 1}]}
NODES = [{"endpoints": ["10.0.0.1:61420"], "status": "alive", "edge": False},
         {"endpoints": ["10.0.0.7:61420"], "status": "alive", "edge": True}]


class StubHandler(Handler):
    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        self.server.requests.append(self.path)
        response = self.server.responses.get(url.path)
        apps = urllib.parse.parse_qs(url.query).get("app")
        if url.path == "/v1/tasks" and apps:
            response = [task for task in response if task["name"] == ".".join(reversed(apps[0].strip("/").split("/")))]
        self.respond(404 if response is None else 200, response)


class StubDaemon(Server):
    """Serves `responses` by path, and filters tasks by app as the daemon does."""

    def __init__(self):
        self.requests = []
        self.responses = {
            "/v1/status": {"ready": True, "problems": [], "cluster": {"complete": True}},
            "/v1/tasks": TASKS, "/v1/vips": [VIP], "/v1/nodes": {"nodes": NODES},
            "/v1/arrived": {"app": "web", "arrived": True, "tasks": 1, "nodes": []},
            "/v1/connections": {"complete": True, "open": 0},
        }
        super().__init__(("127.0.0.1", 0), StubHandler)
        self.address = f"127.0.0.1:{self.server_port}"

    def query(self, status, *arguments):
        return expect(status, *arguments, "--address", self.address)

    def write_config(self, path, text):
        path.parent.chmod(0o755)
        path.write_text(f'[mesos]\nmasters = ["http://{self.address}"]\n[state]\ndirectory = "{path.parent}"\n{text}')
        path.chmod(0o644)
        return str(path)


@pytest.fixture
def stub():
    with StubDaemon() as stub:
        yield stub


def expect(status, *arguments, unprivileged=False):
    """Runs muster, and checks its exit status."""
    identity = {}
    if unprivileged and os.geteuid() == 0:
        identity = {"user": UNPRIVILEGED_ID, "group": UNPRIVILEGED_ID, "extra_groups": []}
    # Starting from a descriptor works even if the user cannot enter the build directory.
    with open(MUSTER, "rb") as binary:
        done = run("muster", *arguments, executable=f"/proc/self/fd/{binary.fileno()}", pass_fds=[binary.fileno()],
                   stdin=subprocess.DEVNULL, **identity)
    assert done.returncode == status, done
    return done


def command_groups():
    """Returns the commands below each heading of the main help."""
    sections = re.findall(r"^(\S.*):\n((?:  .*\n)+)", expect(SUCCESS, "--help").stdout, re.M)
    groups = {heading: re.findall(r"^  ([a-z][a-z-]+)  ", body, re.M) for heading, body in sections}
    return {heading: names for heading, names in groups.items() if names}


class TestHelp:
    def test_commands_are_grouped(self):
        groups = command_groups()
        assert len(groups) >= 4
        assert sum(map(len, groups.values())) >= 26

    def test_every_command_has_an_example_and_readable_value_names(self):
        for name in (name for names in command_groups().values() for name in names):
            page = expect(SUCCESS, name, "--help").stdout
            assert re.search(rf"(?m)^Examples?:\n  muster {name}\b", page), page
            assert not re.search(r"\b(UINT|INT|TEXT)\b", page), page
            assert max(map(len, page.splitlines())) <= 80, page
            assert expect(SUCCESS, "help", name).stdout == page
        assert re.search(r"--timeout.* DURATION", expect(SUCCESS, "wait", "--help").stdout)

    @pytest.mark.parametrize("one, other", [("resolv", "resolve"), ("resolve", "resolv"), ("network", "networks"), ("networks", "network")])
    def test_similar_commands_refer_to_each_other(self, one, other):
        assert f"`muster {other}`" in " ".join(expect(SUCCESS, one, "--help").stdout.split())

    def test_help_and_version_equal_their_options(self):
        for name in ("help", "version"):
            assert expect(SUCCESS, name).stdout == expect(SUCCESS, f"--{name}").stdout
        assert re.match(r"muster \d+\.\d+\.\d+", expect(SUCCESS, "version").stdout)

    def test_unknown_command_suggests_a_similar_one(self):
        for arguments in (["stats"], ["help", "stats"]):
            assert '"status"' in expect(USAGE, *arguments).stderr


class TestArguments:
    @pytest.mark.parametrize("command", ["wait", "drained"])
    def test_timeout_and_its_older_name_are_accepted(self, stub, command):
        for option in ("--timeout", "--time"):
            for duration in ("90", "90s", "5m", "1h"):
                stub.query(SUCCESS, command, "web", option, duration)
            assert "--timeout" in stub.query(USAGE, command, "web", option, "5parsecs").stderr

    def test_timeout_ends_the_wait(self, stub):
        stub.responses["/v1/arrived"]["arrived"] = False
        stub.responses["/v1/connections"]["open"] = 2
        stub.query(PROBLEM, "wait", "web", "--timeout", "1s")
        stub.query(PROBLEM, "drained", "web.instance-1", "--timeout", "1s")

    def test_wait_passes_its_conditions_to_the_daemon(self, stub):
        stub.query(SUCCESS, "wait", "web", "--instances", "3", "--since", "17")
        assert stub.requests == ["/v1/arrived?app=web&instances=3&since=17"]

    def test_unexpected_arguments_are_named(self, stub):
        assert "--tmeout" in stub.query(USAGE, "wait", "web", "--tmeout", "5m").stderr
        assert "shop" in stub.query(USAGE, "wait", "web", "shop").stderr

    def test_tasks_filters_by_app(self, stub):
        for arguments, names in (([], ["web", "cart.shop"]), (["web"], ["web"]), (["/web"], ["web"]), (["/shop/cart"], ["cart.shop"])):
            assert [task["name"] for task in json.loads(stub.query(SUCCESS, "tasks", *arguments, "--json").stdout)] == names
            assert [row.split()[0] for row in stub.query(SUCCESS, "tasks", *arguments).stdout.splitlines()[1:]] == names

    def test_tasks_distinguishes_an_unknown_app_from_missing_state(self, stub):
        assert "nope" in stub.query(FAILURE, "tasks", "nope").stderr
        stub.responses["/v1/status"]["cluster"]["complete"] = False
        stub.query(PROBLEM, "tasks", "nope")

    def test_address_accepts_a_host_name(self, stub):
        expect(SUCCESS, "status", "--address", f"localhost:{stub.server_port}")
        assert stub.requests == ["/v1/status"]

    @pytest.mark.parametrize("address", ["localhost:", "localhost:http", "localhost:70000", ":80", "127.0.0:80"])
    def test_invalid_address_is_a_usage_error(self, address):
        error = expect(USAGE, "status", "--address", address).stderr
        assert "--address" in error and f'"{address}"' in error

    def test_check_config_takes_the_file_as_argument_or_option(self, stub, directory):
        valid = stub.write_config(directory / "first.toml", "")
        invalid = stub.write_config(directory / "second.toml", "[dns]\nno_such_key = 1\n")
        for option in ([], ["--config"]):
            assert valid in expect(SUCCESS, "check-config", *option, valid).stdout
            assert "no_such_key" in expect(USAGE, "check-config", *option, invalid).stderr
        assert "--config" in expect(USAGE, "check-config", valid, "--config", valid).stderr

    @pytest.fixture
    def unlisted_node(self, stub, directory):
        """Returns a function that writes the file of a node whose key is not in gossip.publishers."""
        keys = [expect(SUCCESS, "keys", "new").stdout for _ in range(2)]
        for name, text in {"gossip.key": "ab" * 32, "signing.key": keys[0]}.items():
            (directory / name).write_text(text)
            (directory / name).chmod(0o600)
        other = run(MUSTER, "keys", "public", input=keys[1], check=True).stdout.strip()
        settings = f'[gossip]\nlisten = "127.0.0.1:61420"\nkey_file = "{directory}/gossip.key"\npublishers = ["{other}"]\n'
        return lambda more="": stub.write_config(directory / "muster.toml", settings + more)

    def test_log_messages_of_a_command_go_to_stderr(self, unlisted_node):
        done = expect(SUCCESS, "check-config", unlisted_node())
        assert "publisher" in done.stderr and "publisher" not in done.stdout, done

    def test_check_config_fails_for_an_observer_whose_signing_key_is_not_listed(self, unlisted_node):
        file = unlisted_node('signing_key_file = "signing.key"\n')
        assert "gossip.signing_key_file" in expect(FAILURE, "check-config", file).stderr
        expect(SUCCESS, "check-config", file, "--set", "mesos.observer=no")


class TestOutput:
    @pytest.mark.parametrize("command", ["calls", "changes", "connectivity", "networks", "records", "vips"])
    def test_each_listing_queries_its_route(self, stub, command):
        response = stub.responses.setdefault(f"/v1/{command}", {"route": command})
        assert json.loads(stub.query(SUCCESS, command, "--json").stdout) == response

    def test_vip_shows_the_daemons_report(self, stub):
        assert "404" in stub.query(FAILURE, "vip", "web").stderr
        report = {"address": VIP["address"], "policy": "round_robin, affinity=600s", "status": {"state": "failed", "reason": "added_later"}}
        stub.responses["/v1/diagnosis/vips"] = [report]
        assert re.search(r"(?s)policy.*round_robin.*affinity=600s.*added_later", stub.query(PROBLEM, "vip", "web").stdout)
        assert "round_robin" in json.loads(stub.query(PROBLEM, "vip", "web", "--json").stdout)[0]["policy"]

    def test_vips_are_sorted_by_name(self, stub):
        stub.responses["/v1/vips"] = [VIP, {**VIP, "vip": "api.marathon.l4lb.thisdcos.directory:80", "address": "11.250.0.1:80"}]
        assert re.findall(r"(?m)^(\w+)\.marathon", stub.query(SUCCESS, "vips").stdout) == ["api", "web"]

    def test_version_prints_json(self):
        assert json.loads(expect(SUCCESS, "version", "--json").stdout)["version"] in expect(SUCCESS, "version").stdout

    def test_wait_explains_an_invalid_time(self):
        assert "5m" in expect(USAGE, "wait", "web", "--since", "yesterday").stderr

    def test_edge_commands_on_another_node_name_the_edge_nodes(self, stub):
        for arguments in (["edge"], ["edge", "compare", stub.address], ["trace", f"http://{stub.address}/"]):
            error = stub.query(FAILURE, *arguments).stderr
            assert re.findall(r"10\.0\.0\.\d+", error) == ["10.0.0.7"]
            assert not re.search(r"\b404\b", error)
        assert "404" in stub.query(FAILURE, "changes").stderr

    def test_json_keeps_the_keys_of_a_newer_daemon(self, stub):
        stub.responses["/v1/status"]["added_later"] = {"count": 1}
        assert json.loads(stub.query(SUCCESS, "status", "--json").stdout) == stub.responses["/v1/status"]

    def test_trace_reports_the_certificate_of_a_server_that_never_responds(self, stub, directory):
        require_programs("openssl")
        (directory / "server.pem").write_text(self_signed("www.example.org").pem)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(directory / "server.pem")
        with context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True) as server:
            port, open_connections = server.getsockname()[1], []
            threading.Thread(target=lambda: open_connections.append(server.accept()), daemon=True).start()
            stub.responses["/v1/edge"] = {"haproxy": {"answers": True, "https_port": port, "addresses": ["127.0.0.1"]},
                                          "apps": [{"app": "/web", "mode": "http", "hosts": ["www.example.org"]}], "lookup": {"app": "/web"}}
            trace = json.loads(stub.query(PROBLEM, "trace", f"https://www.example.org:{port}/", "--json").stdout)
        assert has_step(trace, "tls", True) and has_step(trace, "answer", False), trace

    def test_trace_explains_a_redirect_to_the_placeholder_certificate(self, stub, directory):
        require_programs("openssl")
        pem = directory / "placeholder.pem"
        run("openssl", "req", "-x509", "-newkey", *P256, "-nodes", "-subj", "/O=none", "-keyout", pem, "-out", pem, check=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pem)
        with context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True) as server:
            port = server.getsockname()[1]
            threading.Thread(target=lambda: server.accept()[0].close(), daemon=True).start()
            stub.responses["/v1/edge"] = {"haproxy": {"answers": True, "https_port": port, "addresses": ["127.0.0.1"]},
                                          "apps": [{"app": "/web", "mode": "http", "hosts": ["www.example.org"], "redirect_to_https": True}],
                                          "lookup": {"app": "/web", "redirect_to_https": True}}
            assert "REDIRECT_TO_HTTPS" in stub.query(PROBLEM, "trace", f"https://www.example.org:{port}/").stdout

    def test_write_error_is_a_failure(self, stub):
        for arguments in (["keys", "new"], ["version"], ["vips", "--json", "--address", stub.address]):
            with open("/dev/full", "w") as full:
                done = subprocess.run([MUSTER, *arguments], stdout=full, stderr=subprocess.PIPE, text=True, timeout=LIMIT)
            assert done.returncode == FAILURE and "stdout" in done.stderr, done

    def test_top_prints_totals_as_integers(self, stub):
        assert stub.query(SUCCESS, "top", "--count", "1").stdout.splitlines()[-1].split()[1] == "3"


class TestCheck:
    """Runs without privileges, so every driver fails and the kernel is not touched."""

    @pytest.fixture
    def run_check(self, stub, directory):
        def run_check(status, lb_settings):
            text = f'[dns]\nenabled = false\n[metrics]\nlisten = "{stub.address}"\n[lb]\n{lb_settings}\n'
            return expect(status, "check", "--config", stub.write_config(directory / "muster.toml", text), unprivileged=True).stdout
        return run_check

    @staticmethod
    def sections_with_missing(output):
        sections = re.findall(r"^(\S.*)\n((?:  .*\n)+)", output, re.M)
        return [heading for heading, body in sections if heading.startswith(("driver", "ports")) and re.search(r"^  missing", body, re.M)]

    def test_only_needed_drivers_are_reported_as_missing(self, run_check):
        assert self.sections_with_missing(run_check(FAILURE, 'driver = "nft"')) == ["driver nft"]
        assert self.sections_with_missing(run_check(FAILURE, 'driver = "auto"')) == ["driver nft", "driver ipvs"]

    def test_port_of_the_running_daemon_is_no_conflict(self, stub, run_check):
        output = run_check(SUCCESS, "enabled = false")
        assert stub.address in output
        assert self.sections_with_missing(output) == []

    def test_daemon_without_cluster_state_fails_the_check(self, stub, run_check):
        stub.responses["/v1/status"] = {"ready": False, "not_ready": ["no state"], "cluster": {"complete": False},
                                        "problems": [{"kind": "no_state", "level": "bad", "text": "the master is unreachable"}]}
        assert "the master is unreachable" in run_check(FAILURE, "enabled = false")

    def test_check_waits_for_the_state_of_a_daemon_that_has_just_started(self, stub, run_check):
        ready = stub.responses["/v1/status"]
        stub.responses["/v1/status"] = {"ready": False, "not_ready": ["no state"], "cluster": {"complete": False}, "problems": []}
        with concurrent.futures.ThreadPoolExecutor() as pool:
            output = pool.submit(run_check, SUCCESS, "enabled = false")
            wait_until(lambda: stub.requests.count("/v1/status") >= 2, "the check asks again")
            stub.responses["/v1/status"] = ready
            assert "not ready" not in output.result()

    def test_port_of_another_server_is_a_conflict(self, stub, run_check):
        stub.responses["/v1/status"] = {"service": "other"}
        assert self.sections_with_missing(run_check(FAILURE, "enabled = false")) == ["ports"]
