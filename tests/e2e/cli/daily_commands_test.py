"""`muster drain --node`, `changes --follow`, the progress of `wait` and dry runs against a stub daemon, and `muster-dev check`."""

import contextlib
import json
import socketserver
import subprocess
import threading
import urllib.parse

import pytest

from testkit import MUSTER, SOURCE, mentions, run, wait_until
from testkit.programs import DEV, background
from testkit.web import Handler, Server

SUCCESS, FAILURE, USAGE, PROBLEM = 0, 1, 2, 3


def task(name, node, reason="ok", framework="marathon", number=1):
    return {"id": f"{name}.{node}.{number}", "app": f"/{name}", "framework": framework, "framework_id": f"{framework}-id", "reason": reason,
            "exclusion": "drained" if reason == "drained" else "none",
            "agent_id": f"S{node}", "agent_addresses": [f"10.0.0.{node}", f"fd00::{node}"], "ports": [{"vips": [f"{name}-vip.marathon:80/tcp"]}]}


class ApiHandler(Handler):
    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        self.server.paths.append(url.path)
        response = self.server.responses.get(url.path)
        if callable(response):
            response = response(dict(urllib.parse.parse_qsl(url.query)))
        self.respond(404 if response is None else 200, response)


class ControlHandler(socketserver.StreamRequestHandler):
    def handle(self):
        request, stub = json.loads(self.rfile.readline()), self.server.stub
        stub.tasks = [one for one in stub.tasks if one["id"] not in stub.ending]
        found = [one for one in stub.tasks if one["id"] == request["task"] and request["framework"] in ("", one["framework_id"])]
        response = {"ok": False, "error": "no single task matches"}
        if len(found) == 1:
            found[0]["reason"] = "drained" if request["do"] == "drain" else "ok"
            found[0]["exclusion"] = "drained" if request["do"] == "drain" else "none"
            response = {"ok": True, "task": request["task"], "gossip": True}
        self.wfile.write(json.dumps(response).encode() + b"\n")


class StubDaemon(Server):
    """The tasks in `ending` disappear with the next request to the control socket."""

    def __init__(self, control_path):
        self.control_path, self.paths, self.tasks, self.ending = control_path, [], [], set()
        self.responses = {"/v1/status": {"cluster": {"complete": True}}, "/v1/tasks": self.select_tasks,
                          "/v1/nodes": {"nodes": [{"endpoints": ["10.0.0.9:61420"]}]}}
        super().__init__(("127.0.0.1", 0), ApiHandler)
        self.address = ("--address", f"127.0.0.1:{self.server_port}")

    def select_tasks(self, query):
        """Ignores the parameter `node`, which the client must also apply."""
        return [one for one in self.tasks if query.get("id", one["id"]) == one["id"] and query.get("app", one["app"]).strip("/") == one["app"][1:]]

    def control(self, status, *arguments):
        done = run(MUSTER, *arguments, "--socket", self.control_path, *self.address)
        assert done.returncode == status, done
        return done

    def drained(self):
        return [one["id"] for one in self.tasks if one["reason"] == "drained"]

    def wait_for_requests(self, path, count):
        goal = self.paths.count(path) + count
        wait_until(lambda: self.paths.count(path) >= goal, f"the client has requested {path}")


@pytest.fixture
def stub(directory):
    with StubDaemon(directory / "control.sock") as stub, socketserver.UnixStreamServer(str(stub.control_path), ControlHandler) as control:
        control.stub = stub
        threading.Thread(target=control.serve_forever, args=(0.01,), daemon=True).start()
        yield stub
        control.shutdown()


class TestDrain:
    @pytest.mark.parametrize("node", ["10.0.0.1", "S1", "FD00:0::1"])
    def test_node_selects_its_tasks_in_every_framework(self, stub, node):
        stub.tasks = [task("web", number, framework=framework) for number in (1, 2) for framework in ("marathon", "other")]
        done = stub.control(SUCCESS, "drain", "--node", node, "--json")
        assert [one["task"] for one in json.loads(done.stdout)] == stub.drained() == ["web.1.1"] * 2
        assert done.stderr == ""
        stub.control(SUCCESS, "undrain", "--node", node, "--framework", "other")
        assert stub.drained() == ["web.1.1"]
        stub.control(FAILURE, "undrain", "--node", node, "--framework", "unknown")

    def test_warning_names_each_app_without_a_usable_task(self, stub):
        stub.tasks = [task("web", 1), task("web", 2), task("db", 1), task("db", 2, framework="other"), task("api", 1), task("api", 2, "unhealthy")]
        warnings = stub.control(SUCCESS, "drain", "--node", "10.0.0.1").stderr
        assert [mentions(warnings, app) for app in ("/web", "/db", "/api")] == [False, True, True]

    def test_task_that_ends_meanwhile_is_no_failure(self, stub):
        stub.tasks, stub.ending = [task("job", 1), task("web", 1)], {"job.1.1"}
        stub.control(SUCCESS, "drain", "--node", "10.0.0.1")
        assert stub.drained() == ["web.1.1"]

    def test_drain_by_id_needs_only_the_control_socket(self, stub):
        stub.tasks, stub.responses = [task("web", 1)], {}
        stub.control(SUCCESS, "drain", "web.1.1")
        assert stub.drained() == ["web.1.1"]

    def test_only_a_member_may_have_no_tasks(self, stub):
        stub.tasks = [task("web", 1)]
        assert json.loads(stub.control(SUCCESS, "drain", "--node", "10.0.0.9", "--json").stdout) == []
        assert run(MUSTER, "drained", "--node", "10.0.0.9", *stub.address).returncode == SUCCESS
        assert mentions(stub.control(FAILURE, "drain", "--node", "10.0.0.99").stderr, "10.0.0.99")
        assert run(MUSTER, "drained", "--node", "10.0.0.99", *stub.address).returncode == FAILURE
        assert stub.drained() == []

    @pytest.mark.parametrize("arguments", [[], ["--node", ""], ["web.1.1", "--node", "10.0.0.1"]])
    def test_either_tasks_or_a_node_is_required(self, stub, arguments):
        stub.control(USAGE, "drain", *arguments)
        assert run(MUSTER, "drained", *arguments, *stub.address).returncode == USAGE

    def test_drained_sums_up_more_tasks_than_fit_into_one_request(self, stub):
        def connections(query):
            count = len(query["task"].split(","))
            return {"complete": True, "open": count, "nodes": [{"address": "10.0.0.2", "open": count}]} if count <= 100 else None

        stub.tasks, stub.responses["/v1/connections"] = [task("web", 1, number=number) for number in range(130)], connections
        done = run(MUSTER, "drained", "--node", "10.0.0.1", "--timeout", 0, "--json", *stub.address)
        result = json.loads(done.stdout)
        assert (done.returncode, result["open"], [node["open"] for node in result["nodes"]]) == (PROBLEM, 130, [130])


class TestDrainedNode:
    @staticmethod
    def drained(stub, counts, node="10.0.0.1", timeout=0):
        """Each request for connections calls the next function with its task IDs. The last function repeats."""
        def connections(query):
            ids = query["task"].split(",")
            receiving = [{"task": one["id"], "why": "not drained"} for one in stub.tasks if one["id"] in ids and one["reason"] == "ok"]
            count = (counts.pop(0) if len(counts) > 1 else counts[0])(ids)
            return None if count is None else {"complete": True, "open": count, "receiving": receiving}

        stub.responses["/v1/connections"] = connections
        return run(MUSTER, "drained", "--node", node, "--timeout", timeout, *stub.address)

    @staticmethod
    def changing(stub, tasks, count):
        def change(ids):
            stub.tasks = tasks
            return count
        return change

    @pytest.mark.parametrize("reason, status", [("ok", PROBLEM), ("starting", PROBLEM), ("health_pending", PROBLEM), ("drained", SUCCESS)])
    def test_task_that_is_not_drained_is_named(self, stub, reason, status):
        stub.tasks = [task("web", 1, "drained"), task("new", 1, reason), task("web", 2)]
        done = self.drained(stub, [lambda ids: 0])
        assert (done.returncode, mentions(done.stderr, "new.1.1"), "web" in done.stderr) == (status, status == PROBLEM, False), done

    def test_task_is_named_once(self, stub):
        stub.tasks = [task("new", 1, "ok")]
        done = self.drained(stub, [lambda ids: 0], timeout=2)
        assert (done.returncode, done.stderr.count("new.1.1")) == (PROBLEM, 1), done

    @pytest.mark.parametrize("count", [1, 0], ids=["during_the_wait", "during_the_last_count"])
    def test_task_that_starts_later_is_named_and_awaited(self, stub, count):
        stub.tasks = [task("web", 1, "drained")]
        started, drained = ([*stub.tasks, task("new", 1, reason)] for reason in ("ok", "drained"))
        done = self.drained(stub, [self.changing(stub, started, count), self.changing(stub, drained, 0)], timeout=60)
        assert done.returncode == SUCCESS and mentions(done.stderr, "new.1.1") and stub.tasks == drained, done

    @pytest.mark.parametrize("node", ["10.0.0.1", "S1"])
    def test_ended_task_counts_until_its_connections_close(self, stub, node):
        requests = []
        stub.tasks = [task("web", 1, "drained")]
        done = self.drained(stub, [self.changing(stub, [], 1), lambda ids: requests.append(ids) or 0], node, timeout=60)
        assert (done.returncode, requests) == (SUCCESS, [["web.1.1"]]), done

    def test_task_that_ends_before_its_first_count_is_no_failure(self, stub):
        stub.tasks = [task("web", 1, "drained"), task("job", 1)]
        done = self.drained(stub, [self.changing(stub, stub.tasks[:1], None), lambda ids: None if "job.1.1" in ids else 0])
        assert done.returncode == SUCCESS, done

    @pytest.mark.parametrize("states, status", [(["host_down"], PROBLEM), (["daemon_down"], SUCCESS), (["host_down", "alive"], SUCCESS)])
    def test_node_without_tasks_fails_only_if_its_host_is_down(self, stub, states, status):
        stub.responses["/v1/nodes"] = {"nodes": [{"endpoints": ["10.0.0.1:61420"], "status": state} for state in states]}
        stub.control(status, "drain", "--node", "10.0.0.1")
        stub.control(SUCCESS, "undrain", "--node", "10.0.0.1")
        done = self.drained(stub, [lambda ids: 0], timeout=600)
        assert (done.returncode, "unreachable" in done.stderr) == (status, status == PROBLEM), done

    def test_node_that_loses_its_tasks_with_its_host_fails(self, stub):
        stub.tasks = [task("web", 1, "drained")]
        stub.responses["/v1/nodes"] = {"nodes": [{"endpoints": ["10.0.0.1:61420"], "status": "host_down"}]}
        assert self.drained(stub, [lambda ids: 0], "S1").returncode == SUCCESS
        assert self.drained(stub, [self.changing(stub, [], 1), lambda ids: 0], "S1", timeout=600).returncode == PROBLEM


class TestWaitProgress:
    @staticmethod
    def wait(stub, reasons, *options):
        responses = iter([*({"app": "web", "arrived": False, "why": why} for why in reasons), {"app": "web", "arrived": True, "tasks": 1}])
        stub.responses["/v1/arrived"] = lambda query: next(responses)
        return run(MUSTER, "wait", "web", *options, *stub.address, check=True)

    def test_each_new_reason_is_printed_to_stderr(self, stub):
        reasons = ["2 tasks ended 5 s ago", "2 tasks ended 6 s ago", "3 tasks ended 0 s ago"]
        done = self.wait(stub, reasons)
        assert [line.split(": ")[1] for line in done.stderr.splitlines()] == [reasons[0], reasons[2]]
        assert len(done.stdout.splitlines()) == 1

    def test_json_has_no_progress(self, stub):
        done = self.wait(stub, ["no task"], "--json")
        assert json.loads(done.stdout)["arrived"] and done.stderr == ""


class TestFollow:
    @staticmethod
    def publish(stub, *events):
        stub.responses["/v1/changes"] = {"changes": [{"id": number, "at": 0, "what": "other", "text": text} for number, text in reversed(events)]}

    @staticmethod
    @contextlib.contextmanager
    def following(stub, directory, *arguments):
        path = directory / "events"
        with path.open("w") as output, (directory / "errors").open("w") as errors, \
                background(MUSTER, "changes", "--follow", *arguments, *stub.address, stdout=output, stderr=errors):
            yield lambda: path.read_text().splitlines()

    def test_events_are_printed_once_and_in_order_across_a_restart(self, stub, directory):
        self.publish(stub, (7, "first"), (8, "second"))
        with self.following(stub, directory, "--json") as lines:
            wait_until(lambda: len(lines()) == 2)
            self.publish(stub, (7, "first"), (8, "second"), (9, "third"))
            wait_until(lambda: len(lines()) >= 3)
            stub.responses["/v1/changes"] = None
            stub.wait_for_requests("/v1/changes", 2)
            self.publish(stub, (2, "restarted"))
            wait_until(lambda: len(lines()) >= 4)
            assert [json.loads(line)["text"] for line in lines()] == ["first", "second", "third", "restarted"]
        assert len((directory / "errors").read_text().splitlines()) == 2  # the outage and its end

    def test_filter_finds_the_vip_of_an_app_that_starts_later(self, stub, directory):
        self.publish(stub)
        with self.following(stub, directory, "/shop") as lines:
            wait_until(lambda: "/v1/diagnosis/app" in stub.paths)
            stub.tasks = [task("shop", 1)]
            self.publish(stub, (1, "db.marathon:80/tcp: left"), (2, "shop-vip.marathon:80/tcp: joined\x1b"))
            assert wait_until(lines) == ["1970-01-01 00:00:00  shop-vip.marathon:80/tcp: joined?"]

    def test_closed_pipe_ends_the_command_without_another_event(self, stub):
        self.publish(stub, (1, "first"))
        with background(MUSTER, "changes", "--follow", *stub.address, stdout=subprocess.PIPE) as process:
            assert b"first" in process.stdout.readline()
            process.stdout.close()
            wait_until(lambda: process.poll() is not None, "the command has ended", timeout=20)

    def test_first_request_must_succeed(self, stub):
        assert run(MUSTER, "changes", "--follow", *stub.address).returncode == FAILURE


def test_dry_run_of_resolv_install_prints_the_changed_lines(directory):
    resolv_conf = directory / "etc/resolv.conf"
    resolv_conf.parent.mkdir()
    resolv_conf.write_text("search example.org\nnameserver 192.0.2.1\n")
    before = resolv_conf.read_text().splitlines()
    command = [MUSTER, "resolv", "install", "--root", directory, "--config", directory / "missing.toml"]
    plan = run(*command, "--dry-run", check=True).stdout.split(f"{resolv_conf}\n")[1].split("would ")[0].splitlines()
    run(*command, check=True)
    assert "  + nameserver 127.0.0.1" in plan
    assert {line[4:] for line in plan if line.startswith("  + ")} >= set(resolv_conf.read_text().splitlines()) - {*before, ""}
    assert "  + search example.org" not in plan


class TestDevCheck:
    @staticmethod
    def check(directory, port_labels, **fields):
        path = directory / "app.json"
        path.write_text(json.dumps({"id": "/web", "cmd": "true", "portDefinitions": [{"port": 0, "labels": port_labels}], **fields}))
        return run(DEV, "check", path)

    @pytest.mark.parametrize("port_labels, app_labels, named", [
        ({"VIP_0": "/web"}, {}, '"/web"'),
        ({"VPI_0": "/web:80"}, {}, '"VIP_0"'),
        ({"VIP_0": "http://web:80"}, {}, "httpweb.marathon:80"),
        ({"VIP_0": "/web:80", "VIP_0_POLICY": "least_conn"}, {}, "least_connections"),
        ({}, {"VIP_0": "/web:80"}, "portDefinitions"),
        ({"VIP_0": "/web:80", "VIP_0_CANARY_WEIGHT": "2"}, {}, "VIP_0_CANARY_PERCENT"),
        ({"HAPROXY_0_VHOST": "www.example.org"}, {}, '"HAPROXY_0_VHOST"'),
    ])
    def test_label_mistake_is_reported(self, directory, port_labels, app_labels, named):
        done = self.check(directory, port_labels, labels=app_labels)
        assert done.returncode == PROBLEM and named in done.stdout.split("error: ")[1], done

    def test_valid_label_shows_the_dns_name(self, directory):
        done = self.check(directory, {"VIP_0": "/web:80"}, instances=0, labels={"traefik.enable": "true", "vip_canary_enabled": "0"})
        assert done.returncode == SUCCESS and "web.marathon.l4lb.thisdcos.directory:80/tcp" in done.stdout, done

    @pytest.mark.parametrize("value, status", [("/shop:80", SUCCESS), ("/shop", PROBLEM)])
    def test_endpoint_of_a_pod_is_checked(self, directory, value, status):
        endpoint = {"name": "http", "containerPort": 80, "protocol": ["tcp"], "labels": {"VIP_0": value}}
        container = {"name": "api", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "true"}}, "endpoints": [endpoint]}
        (directory / "pod.json").write_text(json.dumps({"id": "/shop", "containers": [container], "networks": [{"mode": "container", "name": "dcos"}]}))
        done = run(DEV, "check", directory / "pod.json")
        assert (done.returncode, "shop.marathon.l4lb" in done.stdout) == (status, status == SUCCESS), done

    def check_ingress(self, directory, labels, **fields):
        return self.check(directory, {}, labels={"HAPROXY_GROUP": "external", **labels}, **fields)

    @pytest.mark.parametrize("label, value", [
        ("HAPROXY_0_MODE", "htpp"),
        ("HAPROXY_0_VHOST", "http://www.example.org/"),
        ("HAPROXY_1_VHOST", "www.example.org"),
        ("HAPROXY_0_AUHT", "realm:user:$6$salt$hash"),
        ("HAPROXY_0_BACKEND_HTTP_OPTIONS", "  http-request deny if { src -f /etc/blocked }\n"),
    ])
    def test_ingress_label_mistake_is_reported(self, directory, label, value):
        done = self.check_ingress(directory, {"HAPROXY_0_VHOST": "www.example.org", label: value})
        assert done.returncode == PROBLEM and f"error: {label} " in done.stdout, done

    def test_ignored_directive_and_missing_group_are_notes(self, directory):
        done = self.check(directory, {}, labels={"HAPROXY_0_VHOST": "www.example.org", "HAPROXY_0_BACKEND_HTTP_OPTIONS": "  option nolinger\n"})
        assert done.returncode == SUCCESS and "note: HAPROXY_0_BACKEND_HTTP_OPTIONS " in done.stdout and "note: HAPROXY_GROUP " in done.stdout, done

    def test_server_template_may_name_another_vip(self, directory):
        done = self.check_ingress(directory, {"HAPROXY_0_BACKEND_SERVER_OPTIONS": "  server api api.marathon.l4lb.thisdcos.directory:80\n"})
        assert done.returncode == SUCCESS and "HAPROXY" not in done.stdout, done

    @pytest.mark.parametrize("protocol, status", [("HTTP", SUCCESS), ("TCP", PROBLEM)])
    def test_health_check_implies_the_mode(self, directory, protocol, status):
        labels = {"HAPROXY_0_BACKEND_HTTP_OPTIONS": "  http-request set-header X-Site shop\n"}
        done = self.check_ingress(directory, labels, healthChecks=[{"protocol": protocol}])
        assert done.returncode == status, done

    @pytest.mark.parametrize("mode, status", [("http", SUCCESS), ("htpp", PROBLEM)])
    def test_ingress_labels_and_many_endpoints_of_a_pod(self, directory, mode, status):
        endpoints = [{"name": f"port{number}", "hostPort": 0, "protocol": ["tcp"]} for number in range(105)]
        container = {"name": "api", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "true"}}, "endpoints": endpoints}
        pod = {"id": "/shop", "containers": [container], "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_MODE": mode}}
        (directory / "pod.json").write_text(json.dumps(pod))
        done = run(DEV, "check", directory / "pod.json")
        assert done.returncode == status, done

    def test_ports_of_marathon_lb_are_accepted(self, directory):
        ports = [{"port": port} for port in (80, 443, 9090, 9091, *range(10000, 10101))]
        done = self.check(directory, {}, portDefinitions=ports, requirePorts=True)
        assert done.returncode == SUCCESS, done

    def test_more_host_ports_than_an_agent_offers_are_an_error(self, directory):
        done = self.check(directory, {}, portDefinitions=[{"port": 0}] * 1002)
        assert done.returncode == PROBLEM and "more host ports" in done.stdout, done

    def test_apps_of_a_large_cluster_are_accepted(self, directory):
        (directory / "apps.json").write_text(json.dumps({"apps": [{"id": f"/app{number}", "cmd": "true"} for number in range(1001)]}))
        assert "1001 apps" in run(DEV, "check", directory / "apps.json", check=True).stdout

    def test_invalid_file_takes_precedence(self, directory):
        self.check(directory, {"VIP_0": "/web"})
        assert run(DEV, "check", directory / "missing.json", directory / "app.json").returncode == USAGE

    def test_examples_pass(self):
        for example in (SOURCE / "examples").glob("*.json"):
            run(DEV, "check", example, check=True)
