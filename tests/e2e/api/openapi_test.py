"""Checks docs/openapi.yaml against the daemon's source and against the responses of a running cluster."""

import contextlib
import copy
import dataclasses
import functools
import json
import re
import time
import urllib.parse

import pytest

from testkit import LIMIT, SOURCE, program, require_ipv6, require_programs, run, wait_until
from testkit.certificates import valid_from
from testkit.cluster import NODE_CONFIG, WEB_APP, WEB_URL, Cluster
from testkit.haproxy import FILES, SOCKETS, haproxy

jsonschema = pytest.importorskip("jsonschema", reason="not installed: python3-jsonschema")
yaml = pytest.importorskip("yaml", reason="not installed: python3-yaml")

DOCUMENT = yaml.safe_load((SOURCE / "docs/openapi.yaml").read_text())
API, EDGE = "http://localhost:61421", "http://10.66.0.1"
HEALTH_PORT, MESOS_DNS_PORT = f"{EDGE}:9090", f"{EDGE}:8123"
HOST, EXPIRED_HOST = "www.example.org", "old.example.org"
CERTIFICATES = "/run/muster-dev/certs"
VERDICTS = "/v1/policy/verdicts?to=9.0.1.2:80"
JSON = ("-H", "Accept: application/json")
LOOKUPS = ("/v1/hosts/web.marathon.mesos", "/v1/services/_web._tcp.marathon.mesos")
CONFIG = f"""
[edge]
groups = ["external"]
directory = "{FILES}"
sockets = "{SOCKETS}"
additions = "/run/muster-dev/edge.d"
certificates = "{CERTIFICATES}"
[network]
direct = "segment"
[policy]
mode = "enforce"
[[vip]]
name = "db:5432"
backends = ["10.66.0.250:5432", "leader.mesos:5050"]
"""
# A daemon without gossip, load balancing or saved state.
MINIMAL_CONFIG = """
[node]
address = "10.66.0.3"
[mesos]
masters = ["http://{master}"]
[state]
directory = ""
[lb]
enabled = false
[dns]
enabled = {dns}
listen = "127.0.0.1:53"
upstreams = []
"""
# Keys that exist only for moments or need a larger setup. Every other documented key must appear in a response.
RARE_KEYS = {f"VipSummary.backend.{flag}" for flag in ("ejected", "starting", "standby", "pending", "last_resort")}
RARE_KEYS.add("Backend.host_endpoint")  # see docker/docker_test.py
RARE_KEYS |= {f"{schema}.policy_note" for schema in ("Vip", "VipSummary", "VipReport")}  # see lb/balancing_test.py
RARE_KEYS |= {"Vip.direct_return", "VipReport.direct_return"}  # see routing/relay_diagnosis_test.py
RARE_KEYS |= {f"DirectReturn.{key}" for key in ("mode", "reason", "message", "node")}
RARE_KEYS |= {f"Networks.restart.{key}" for key in ("address", "container", "reachable")}  # see network_changes_test.py


def resolve(node, document):
    """Returns a copy of the node with all references expanded. Keys next to a reference take precedence."""
    if isinstance(node, list):
        return [resolve(item, document) for item in node]
    if not isinstance(node, dict):
        return node
    if "$ref" in node:
        target = functools.reduce(dict.get, node["$ref"].split("/")[1:], document)
        return resolve({**target, **{key: node[key] for key in node if key != "$ref"}}, document)
    return {key: resolve(value, document) for key, value in node.items()}


def close_objects(schema, name):
    """Forbids undocumented keys, which the published file must allow for later versions. Returns each key's schema by name."""
    keys = {}
    if "properties" in schema:
        schema["additionalProperties"] = False
    for key, child in schema.get("properties", {}).items():
        child["x-name"] = f"{name}.{key}"
        keys |= {child["x-name"]: child} | close_objects(child, child["x-name"])
    return keys | (close_objects(schema["items"], name) if "items" in schema else {})


def keys_in(value, schema):
    """Returns the names of the documented keys that occur in a valid JSON value."""
    found = set().union(*(keys_in(value, option) for option in schema.get("oneOf", [])))
    if isinstance(value, list) and "items" in schema:
        found = found.union(*(keys_in(item, schema["items"]) for item in value))
    if isinstance(value, dict):
        for key, child in schema.get("properties", {}).items():
            if key in value:
                found |= {child["x-name"]} | keys_in(value[key], child)
    return found


def schema_errors(value, schema):
    """Returns the validation errors. For `oneOf`, these are the errors of the alternatives."""
    errors = jsonschema.Draft202012Validator(schema).iter_errors(value)
    return [f"{'/'.join(map(str, cause.absolute_path))}: {cause.message[:200]}" for error in errors for cause in error.context or [error]]


@dataclasses.dataclass
class Response:
    status: int
    headers: dict[str, str]
    body: str


class Specification:
    """Validates responses, and records which routes, statuses, parameters and keys they covered."""

    def __init__(self, document):
        document = copy.deepcopy(document)
        self.keys = {}
        for name, schema in document["components"]["schemas"].items():
            self.keys |= close_objects(schema, name)
        self.operations = {path: item["get"] for path, item in resolve(document["paths"], document).items()}
        self.seen_keys, self.seen_statuses, self.seen_parameters = set(), set(), set()

    def route_of(self, path):
        return next((route for route in self.operations if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", route), path)), None)

    def parameters(self, route):
        return {one["name"] for one in self.operations[route].get("parameters", []) if one["in"] == "query"}

    def errors(self, target, response):
        """Returns the differences between the file and a response to a path with its query string."""
        path, _, query = target.partition("?")
        route = self.route_of(path)
        if route is None:
            return ["undocumented route"]
        parameters = {name for name, _ in urllib.parse.parse_qsl(query, keep_blank_values=True)}
        if parameters - self.parameters(route):
            return [f"undocumented parameters: {parameters - self.parameters(route)}"]
        responses = self.operations[route]["responses"]
        documented = responses.get(str(response.status))
        if documented is None and f"- {response.status}:" in responses["default"]["description"]:
            documented = responses["default"]
        if documented is None:
            return [f"undocumented status {response.status}"]
        self.seen_statuses.add((route, str(response.status)))
        self.seen_parameters |= {(route, name) for name in parameters}
        return self.header_errors(documented, response) + self.body_errors(documented, response)

    @staticmethod
    def header_errors(documented, response):
        headers = documented.get("headers", {})
        errors = [f"missing header {name}" for name, header in headers.items() if header.get("required") and name not in response.headers]
        for name, value in response.headers.items():
            if name in headers and headers[name]["schema"]["type"] == "integer" and not value.isdigit():
                errors.append(f"header {name} is not an integer: {value}")
            if response.status == 200 and name not in headers and name.startswith(("Muster-", "ETag")):
                errors.append(f"undocumented header {name}")
        return errors

    def body_errors(self, documented, response):
        if "content" not in documented:
            return ["undocumented body"] if response.body else []
        media_type = response.headers["Content-Type"].partition(";")[0]
        if media_type not in documented["content"]:
            return [f"undocumented media type {media_type}"]
        value = json.loads(response.body) if media_type == "application/json" else response.body
        schema = documented["content"][media_type]["schema"]
        self.seen_keys |= keys_in(value, schema)
        return schema_errors(value, schema)


class Api:
    """Sends requests to a cluster and validates the responses. Also sets up the parts that differ between scenarios."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.specification = Specification(DOCUMENT)
        self.completed_scenarios = set()
        self.full_config = self.node_3_config = cluster.output(3, "cat", NODE_CONFIG)
        self.haproxy = None

    def fetch(self, target, *options, node=1, server=API):
        """Returns the response to a request from a node. The status is 0 if the server is unreachable."""
        head, _, body = self.cluster.output(node, "curl", "-si", "-m", LIMIT, *options, server + target).partition("\n\n")
        lines = head.splitlines()
        return Response(int(lines[0].split()[1]) if lines else 0, dict(line.split(": ", 1) for line in lines[1:]), body)

    def expect(self, status, target, *options, **source):
        """Checks that a request has this status and that the response matches the specification."""
        response = self.fetch(target, *options, **source)
        assert response.status == status, f"{target}: {response.body[:500]}"
        assert self.specification.errors(target, response) == [], f"{target}: {response.body[:500]}"
        return response

    def start_haproxy(self):
        """Starts HAProxy on node 1 with a valid, an invalid, an expired and an unused certificate file, unless it is running."""
        if self.haproxy:
            return
        self.haproxy = contextlib.ExitStack()
        self.haproxy.enter_context(haproxy(self.cluster))
        directory = self.cluster.directory / "certificates"
        directory.mkdir(exist_ok=True)
        (directory / "invalid.pem").write_text("not a certificate\n")
        (directory / "expired.pem").write_text(valid_from(EXPIRED_HOST, time.time() - 100 * 86400).pem)
        (directory / "valid.pem.bak").touch()
        (directory / "valid.pem").write_text(run(
            "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", 90,
            "-subj", f"/CN={HOST}", "-addext", f"subjectAltName=DNS:{HOST}", "-keyout", "-", check=True).stdout)
        self.cluster.run(1, program("muster-edge-certs"), directory, CERTIFICATES, f"{SOCKETS}/master.sock")
        wait_until(lambda: all(self.cluster.get(1, "/v1/edge")["certificates"].values()), "the daemon lists all files")
        wait_until(lambda: self.fetch("/", "-H", f"Host: {HOST}", node=2, server=EDGE).status == 200, "the ingress routes a request")

    def stop_haproxy(self):
        if self.haproxy:
            self.haproxy.close()
            self.haproxy = None

    def configure_node_3(self, config):
        """Runs the daemon of node 3 with this configuration, or stops it if `config` is None."""
        if config == self.node_3_config:
            return
        if self.node_3_config is not None:
            self.cluster.dev("kill-agent", 3)
            wait_until(lambda: self.fetch("/healthz", node=3).status == 0, "the daemon has exited")
        if config is not None:
            self.cluster.run(3, "tee", NODE_CONFIG, input=config, check=True)
            self.cluster.start_daemons(3)
        self.node_3_config = config

    def start_all(self):
        self.configure_node_3(self.full_config)
        self.cluster.wait_for_members()
        self.start_haproxy()

    def run_scenario(self, scenario):
        scenario(self)
        self.completed_scenarios.add(scenario)


@pytest.fixture(scope="module")
def api(module_directory):
    require_programs("haproxy", "openssl")
    require_ipv6()
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST}
    vip = {"VIP_0": "/web:80", "VIP_0_POLICY": "least_connections", "VIP_0_CANARY_PERCENT": "10"}
    web = {**WEB_APP, "labels": labels, "portDefinitions": [{"port": 10001, "labels": vip}]}
    # This app has a Marathon health check, an unknown label, and the same virtual host as /web.
    redirect = {"HAPROXY_0_VHOST": f"{HOST},{EXPIRED_HOST}",
                "HAPROXY_0_PATH": "/old", "HAPROXY_0_BACKEND_WEIGHT": "-1", "HAPROXY_0_REDIRECT_TO_HTTPS": "true"}
    shadowed = {"id": "/www", "cmd": "exec muster-dev serve --http $PORT0", "labels": {**labels, **redirect, "HAPROXY_0_UNKNOWN": "true"},
                "portDefinitions": [{"port": 10002}],
                "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20}]}
    overlay = {"id": "/overlay", "cmd": "exec muster-dev serve --http 80",
               "networks": [{"mode": "container", "name": "dcos", "labels": {"MUSTER_GROUP": "overlay"}}],
               "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "/overlay:80"}}]}}
    (module_directory / "invalid").touch()  # not a network namespace
    with Cluster([shadowed, overlay, web], options=["--marathon", "--source", "agent"],
                 config=f'{CONFIG}[lb]\nnamespace_folders = ["{module_directory}"]\n') as cluster:
        api = Api(cluster)
        yield api
        api.stop_haproxy()


def ingress_without_haproxy(api):
    api.stop_haproxy()
    wait_until(lambda: api.fetch("/_haproxy_health_check", server=HEALTH_PORT).status == 503, "the health check fails")
    api.expect(503, "/_haproxy_health_check", server=HEALTH_PORT)
    api.expect(503, "/haproxy?stats;csv", server=HEALTH_PORT)
    api.expect(503, "/_haproxy_getpids", server=HEALTH_PORT)
    api.expect(200, "/v1/edge")


def outside_client(api):
    address = "203.0.113.9"
    api.cluster.run(2, "ip", "address", "replace", address, "dev", "lo", check=True)
    api.cluster.run(1, "ip", "route", "replace", address, "via", "10.66.0.2", check=True)
    for target in ("/haproxy?stats;csv", "/_haproxy_getpids"):
        api.expect(403, target, "--interface", address, node=2, server=HEALTH_PORT)
    api.cluster.run(2, "ip", "address", "delete", f"{address}/32", "dev", "lo", check=True)


def wait_for_optional_keys(api):
    """Waits until the responses contain the keys that only traffic or problems produce."""
    cluster = api.cluster
    api.start_all()
    wait_until(lambda: any(app["responses"] for app in cluster.get(1, "/v1/edge")["apps"]), "the ingress counts a response")
    wait_until(lambda: cluster.get(1, "/v1/edge")["shadowed"], "the second app is shadowed")
    api.expect(200, "/v1/edge?port=80&host=www.example.org&path=/")
    wait_until(lambda: cluster.get(1, "/v1/status")["marathon"]["marathons"], "Marathon's health checks are known")
    wait_until(lambda: cluster.output(2, "curl", "-sf", "-m", "10", WEB_URL) and cluster.get(1, "/v1/calls?app=web").get("calls"),
               "the service map shows a client of the VIP")
    wait_until(lambda: [cluster.run(node, "curl", "-s", "-m", "1", "http://overlay.marathon.l4lb.thisdcos.directory/") for node in (1, 2)]
               and cluster.get(1, "/v1/policy").get("denied"), "network policy lists a denial")
    wait_until(lambda: "certificates" in cluster.problems(1), "the invalid certificate is reported")
    wait_until(lambda: cluster.get(1, "/v1/status")["lb"]["namespaces"]["not_served"], "the invalid namespace file is reported")


def successful_requests(api):
    wait_for_optional_keys(api)
    task = api.cluster.get(1, "/v1/tasks?app=web")[0]
    for target in ("/healthz", "/readyz", "/metrics", "/v1/vips?vip=web.marathon:80", "/v1/vips?since=0&open=1", "/v1/vips?since=0&first=1",
                   f"/v1/tasks?app=web&vip=web.marathon:80/tcp&node={task['agent_id']}&id={task['id']}&contains=web&limit=1", "/v1/records?contains=web&limit=1",
                   "/v1/arrived?app=web&instances=3&since=1&framework=marathon", "/v1/arrived?app=unknown", "/v1/connections?app=web&vip=web.marathon:80",
                   f"/v1/connections?task={task['id']}", "/v1/calls", "/v1/calls?app=web", "/v1/connectivity", "/v1/hosts/unknown.mesos",
                   "/v1/apps", "/v1/apps?nodes=all", "/v1/diagnosis/app?app=web&probe=true", "/v1/diagnosis/app?app=overlay", "/v1/diagnosis/vips?vip=web&probe=true",
                   f"/v1/diagnosis/app?host={HOST}", "/v1/connectivity?unprotected=true", "/v1/apps?name=web,overlay", "/v1/diagnosis/vips?vip=db",
                   f"/v1/prometheus?app=web&vip=web&node={task['agent_id']}&id={task['id']}&port=", "/v1/vips?vip=db", "/v1/vips?summary=true",
                   "/v1/policy", "/v1/policy?app=overlay", f"{VERDICTS}&from=web&protocol=udp&vip=11.0.0.1:80"):
        api.expect(200, target)
    for node in api.cluster.nodes:
        api.expect(200, "/v1/status", node=node)
        api.expect(200, "/v1/status?max_check_age_ms=60000", node=node)
    for target in ("/v1/version", "/v1/config", "/v1/enumerate", "/v1/axfr", *LOOKUPS):
        api.expect(200, target, server=MESOS_DNS_PORT)
    api.expect(200, "/_haproxy_health_check", server=HEALTH_PORT)
    api.expect(200, "/haproxy?stats;csv", server=HEALTH_PORT)
    api.expect(200, "/_haproxy_getpids", server=HEALTH_PORT)


def blocking_queries(api):
    wait_for_optional_keys(api)
    for route in api.specification.operations:
        if "index" in api.specification.parameters(route):
            path = next((lookup for lookup in LOOKUPS if api.specification.route_of(lookup) == route), route)
            index = api.expect(200, path).headers["Muster-Index"]
            api.expect(200, f"{path}?index={index}&wait=10ms")
            api.expect(400, f"{path}?index=x")


def conditional_requests(api):
    def is_not_modified(path):  # the state can change between the two requests
        response = api.fetch(path, "-H", f"If-None-Match: {api.expect(200, path).headers['ETag']}")
        return response.status == 304 and not api.specification.errors(path, response)

    for path in ("/", "/runbook", "/page/page.css", "/v1/nodes", "/v1/tasks", "/v1/apps", "/v1/changes"):
        wait_until(lambda: is_not_modified(path), f"{path} returns a documented 304")


def invalid_requests(api):
    api.start_all()
    for target in ("/v1/vips?since=x", "/v1/records?limit=x", "/v1/arrived", "/v1/connections", "/v1/diagnosis/app", "/v1/diagnosis/vips", VERDICTS,
                   f"/v1/policy?app={'x' * 501}"):
        api.expect(400, target, *JSON)
    for target in ("/v1/connections?task=unknown", "/v1/calls?app=unknown", "/v1/diagnosis/app?app=unknown",
                   "/page/unknown", "/v1/policy?app=unknown", f"{VERDICTS}&from=unknown"):
        api.expect(404, target, *JSON)
    api.expect(404, "/haproxy", server=HEALTH_PORT)
    api.expect(501, f"{LOOKUPS[0]}/ports")
    api.expect(400, "/v1/status", "-H", "Host:")
    api.expect(400, "/v1/status?max_check_age_ms=x")
    api.expect(405, "/v1/status", "-X", "POST")
    api.expect(413, "/v1/status", "-X", "GET", "-d", "body")
    api.expect(421, "/v1/status", "-H", "Host: other.example.org")
    api.expect(431, "/v1/status", "-H", "X-Padding: " + "x" * 9000)


def drained_task(api):
    api.start_all()
    task = api.cluster.tasks("/web")[0]["task"]
    api.cluster.muster(1, "drain", task)
    try:
        wait_until(lambda: any(vip.get("reason") == "drained" for vip in api.cluster.get(1, "/v1/vips?since=0")["vips"]))
        api.expect(200, "/v1/vips?since=0")
    finally:
        api.cluster.muster(1, "undrain", task)


def shadowed_app(api):
    api.start_all()
    # The ingress reports the fact only after the route has been shadowed for some seconds.
    wait_until(lambda: json.loads(api.expect(200, "/v1/diagnosis/app?app=www").body)["health"]["facts"], "the health record lists a fact")


def unreachable_daemon(api):
    api.stop_haproxy()
    api.configure_node_3(None)
    wait_until(lambda: api.cluster.get(1, "/v1/calls").get("unheard"), "the service map lists the unreachable daemon")
    wait_until(lambda: api.cluster.get(1, "/v1/connectivity").get("failed"), "the connectivity test fails")
    for target in ("/v1/calls", "/v1/connections?app=web", "/v1/connectivity", "/v1/arrived?app=web", "/v1/nodes", "/v1/status",
                   "/v1/policy", f"{VERDICTS}&from=web", "/v1/diagnosis/app?app=web"):
        api.expect(200, target)


def disabled_features(api):
    api.configure_node_3(MINIMAL_CONFIG.format(master="10.66.0.250:5050", dns="false"))
    wait_until(lambda: api.fetch("/readyz", node=3).status == 200, "the daemon is ready")
    for target in ("/v1/status", "/v1/vips", "/v1/nodes", "/v1/networks"):
        api.expect(200, target, node=3)
    for target in ("/v1/edge", "/v1/records", "/v1/config", "/v1/enumerate", "/v1/axfr", f"{LOOKUPS[0]}/ports", *LOOKUPS):
        api.expect(404, target, node=3)


def missing_state(api):
    api.configure_node_3(MINIMAL_CONFIG.format(master="127.0.0.1:5050", dns="true"))  # nothing listens on this port of node 3
    for target in ("/healthz", "/v1/status"):
        api.expect(200, target, node=3)
    for target in ("/readyz", "/v1/vips", "/v1/tasks", "/v1/prometheus", "/v1/records", "/v1/edge", "/v1/arrived?app=web", "/v1/connections?app=web",
                   "/v1/calls", "/v1/policy", f"{VERDICTS}&from=web", "/v1/enumerate", "/v1/axfr", "/v1/apps", "/v1/diagnosis/app?app=web",
                   "/v1/diagnosis/vips?vip=web", *LOOKUPS):
        api.expect(503, target, *JSON, node=3)


# These are functions instead of cases, so that the coverage case can run those that were not selected.
SCENARIOS = [ingress_without_haproxy, outside_client, successful_requests, blocking_queries, conditional_requests, invalid_requests,
             drained_task, shadowed_app, unreachable_daemon, disabled_features, missing_state]


def test_specification_lists_exactly_the_routes_in_the_source():
    source = "".join(file.read_text() for file in sorted((SOURCE / "daemon").rglob("*.cpp")))
    routes = set(re.findall(r'"(/v1/[^"]+)"', source))
    assert routes
    assert {route.partition("{")[0] for route in DOCUMENT["paths"] if route.startswith("/v1/")} == routes


def test_specification_lists_exactly_the_problem_kinds_in_the_source():
    kinds = set(re.findall(r'Kind\{"(\w+)"', (SOURCE / "daemon/health/health.hpp").read_text()))
    assert kinds
    assert set(Specification(DOCUMENT).keys["Problem.kind"]["enum"]) == kinds


def test_references_name_whole_components():
    """Client generators drop a schema that refers to a part of another one."""
    assert not re.findall(r"#/components/\w+/\w+/.*", (SOURCE / "docs/openapi.yaml").read_text())


def test_schemas_are_valid_and_describe_every_key():
    for schema in DOCUMENT["components"]["schemas"].values():
        jsonschema.Draft202012Validator.check_schema(schema)
    assert [name for name, schema in Specification(DOCUMENT).keys.items() if not schema.get("description")] == []


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_responses_match_the_specification(api, scenario):
    api.run_scenario(scenario)


MISTAKES = {"missing_key": lambda schema: schema["properties"].pop("held_tasks"),
            "wrong_type": lambda schema: schema["properties"]["tasks"].update(type="string"),
            "required_key_that_is_never_sent": lambda schema: schema["required"].append("unknown")}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_validation_detects_a_mistake_in_the_specification(api, mistake):
    document = copy.deepcopy(DOCUMENT)
    MISTAKES[mistake](document["components"]["schemas"]["ClusterStatus"])
    assert Specification(document).errors("/v1/status", api.expect(200, "/v1/status"))


def test_scenarios_cover_every_documented_status_parameter_and_key(api):
    for scenario in SCENARIOS:
        if scenario not in api.completed_scenarios:
            api.run_scenario(scenario)
    specification = api.specification
    operations = specification.operations
    statuses = {(route, status) for route, operation in operations.items() for status in operation["responses"] if status != "default"}
    assert statuses - specification.seen_statuses == set()
    assert specification.seen_parameters == {(route, name) for route in operations for name in specification.parameters(route)}
    assert specification.seen_keys | RARE_KEYS == set(specification.keys)
