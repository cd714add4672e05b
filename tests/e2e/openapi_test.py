#!/usr/bin/env python3
"""Checks docs/openapi.yaml against the daemon's source and against the responses of a running cluster.

Usage: openapi_test.py MUSTER-DEV MUSTER SOURCE. Uses the muster-edge-certs in MUSTER's directory.
"""

import copy
import dataclasses
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import urllib.parse

import web_cluster
from edge_haproxy import FILES, SOCKETS, haproxy
from harness import LIMIT, require_ipv6, require_programs, skip
from web_cluster import MUSTER, URL, check, dev, get, on, problems, run, until

try:
    import jsonschema
    import yaml
except ImportError as error:
    skip(f"python3-jsonschema and python3-yaml are required: {error}")

SOURCE = pathlib.Path(sys.argv[3])
API, EDGE = "http://localhost:61421", "http://10.66.0.1"
HEALTH_PORT, MESOS_DNS_PORT = f"{EDGE}:9090", f"{EDGE}:8123"
HOST = "www.example.org"
CERTIFICATES = "/run/muster-dev/certs"
JSON = ("-H", "Accept: application/json")
LOOKUPS = ("/v1/hosts/web.marathon.mesos", "/v1/services/_web._tcp.marathon.mesos")
CONFIG = f"""
[edge]
groups = ["external"]
directory = "{FILES}"
sockets = "{SOCKETS}"
additions = "/run/muster-dev/edge.d"
certificates = "{CERTIFICATES}"
[[vip]]
name = "db:5432"
backends = ["10.66.0.250:5432"]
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
RARE_KEYS = {f"VipSummary.backend.{flag}" for flag in ("ejected", "starting", "standby", "pending")}
RARE_KEYS |= {f"Networks.restart.{key}" for key in ("address", "container", "reachable")}  # see network_changes_test.py


def resolve(node, document):
    """Returns a copy of the node with all references expanded. Keys next to a reference take precedence."""
    if isinstance(node, list):
        return [resolve(item, document) for item in node]
    if not isinstance(node, dict):
        return node
    if "$ref" in node:
        _, _, section, name = node["$ref"].split("/")
        return resolve({**document["components"][section][name], **{key: node[key] for key in node if key != "$ref"}}, document)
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


DOCUMENT = yaml.safe_load((SOURCE / "docs/openapi.yaml").read_text())
SPEC = Specification(DOCUMENT)


def fetch(target, *options, node=1, server=API):
    """Returns the response to a request from a node. The status is 0 if the server is unreachable."""
    head, _, body = on(node, "curl", "-si", "-m", LIMIT, *options, server + target).partition("\n\n")
    lines = head.splitlines()
    return Response(int(lines[0].split()[1]) if lines else 0, dict(line.split(": ", 1) for line in lines[1:]), body)


def expect(status, target, *options, node=1, server=API):
    """Checks that a request has this status and that the response matches the file."""
    response = fetch(target, *options, node=node, server=server)
    errors = SPEC.errors(target, response) if response.status == status else [f"status {response.status}"]
    check(f"node {node}: {target} returns a documented {status}", not errors, "\n".join([*errors[:10], response.body[:500]]))
    return response


def check_equal(what, actual, expected):
    check(what, bool(expected) and actual == expected, f"missing: {sorted(expected - actual)}\nunexpected: {sorted(actual - expected)}")


def check_source():
    source = "".join(file.read_text() for file in sorted((SOURCE / "daemon").rglob("api*.cpp")))
    routes = set(re.findall(r'"(/v1/[^"]+)"', source))
    check_equal("the file lists exactly the /v1 routes in the source",
                {route.partition("{")[0] for route in SPEC.operations if route.startswith("/v1/")}, routes)
    kinds = set(re.findall(r'Kind\{"(\w+)"', (SOURCE / "daemon/health/health.hpp").read_text()))
    check_equal("the file lists exactly the problem kinds in the source", set(SPEC.keys["Problem.kind"]["enum"]), kinds)
    undescribed = [name for name, schema in SPEC.keys.items() if not schema.get("description")]
    check("every key has a description", not undescribed, undescribed)
    for schema in DOCUMENT["components"]["schemas"].values():
        jsonschema.Draft202012Validator.check_schema(schema)


def install_certificates(directory):
    """Installs one valid and one invalid certificate on node 1."""
    directory.mkdir()
    pem = subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "90",
                          "-subj", f"/CN={HOST}", "-addext", f"subjectAltName=DNS:{HOST}", "-keyout", "-"], check=True, capture_output=True).stdout
    (directory / "valid.pem").write_bytes(pem)
    (directory / "invalid.pem").write_text("not a certificate\n")
    on(1, pathlib.Path(MUSTER).with_name("muster-edge-certs"), directory, CERTIFICATES, f"{SOCKETS}/master.sock")
    until("the daemon lists both certificates", lambda: all(get("/v1/edge", 1)["certificates"].values()))


def check_successes():
    until("the ingress routes a request", lambda: fetch("/", "-H", f"Host: {HOST}", node=2, server=EDGE).status == 200)
    until("the ingress counts the response", lambda: any(app["responses"] for app in get("/v1/edge", 1)["apps"]))
    until("the second app is shadowed", lambda: get("/v1/edge", 1)["shadowed"])
    until("Marathon's health checks are known", lambda: get("/v1/status", 1)["marathon"]["marathons"])
    until("the service map shows a client of the VIP", lambda: on(2, "curl", "-sf", "-m", "10", URL) and get("/v1/calls?app=web", 1).get("calls"))
    until("the invalid certificate is reported as a problem", lambda: "certificates" in problems(1))
    until("the invalid namespace file is reported", lambda: get("/v1/status", 1)["lb"]["namespaces"]["not_served"])
    task = get("/v1/tasks?app=web", 1)[0]
    for target in ("/healthz", "/readyz", "/metrics", "/v1/vips?vip=web.marathon:80", "/v1/vips?since=0&open=1", "/v1/vips?since=0&first=1",
                   f"/v1/tasks?app=web&vip=web.marathon:80/tcp&node={task['agent_id']}&id={task['id']}", "/v1/records?contains=web&limit=1",
                   "/v1/arrived?app=web&instances=3&since=1&framework=marathon", "/v1/arrived?app=unknown", "/v1/connections?app=web&vip=web.marathon:80",
                   f"/v1/connections?task={task['id']}", "/v1/calls", "/v1/calls?app=web", "/v1/connectivity", "/v1/hosts/unknown.mesos"):
        expect(200, target)
    for node in web_cluster.NODES:
        expect(200, "/v1/status", node=node)
    for target in ("/v1/version", "/v1/config", "/v1/enumerate", "/v1/axfr", *LOOKUPS):
        expect(200, target, server=MESOS_DNS_PORT)
    expect(200, "/_haproxy_health_check", server=HEALTH_PORT)
    expect(200, "/haproxy?stats;csv", server=HEALTH_PORT)


def check_blocking_queries():
    for route in SPEC.operations:
        if "index" in SPEC.parameters(route):
            path = next((lookup for lookup in LOOKUPS if SPEC.route_of(lookup) == route), route)
            index = expect(200, path).headers["Muster-Index"]
            expect(200, f"{path}?index={index}&wait=10ms")
            expect(400, f"{path}?index=x")


def check_conditional_requests():
    for path in ("/", "/runbook", "/page/page.css", "/v1/nodes", "/v1/tasks", "/v1/changes"):
        def is_not_modified():  # The state can change between the two requests.
            response = fetch(path, "-H", f"If-None-Match: {expect(200, path).headers['ETag']}")
            return response.status == 304 and not SPEC.errors(path, response)

        until(f"{path} returns a documented 304", is_not_modified)


def check_errors():
    for target in ("/v1/vips?since=x", "/v1/records?limit=x", "/v1/arrived", "/v1/connections"):
        expect(400, target, *JSON)
    for target in ("/v1/connections?task=unknown", "/v1/calls?app=unknown", "/page/unknown"):
        expect(404, target, *JSON)
    expect(404, "/haproxy", server=HEALTH_PORT)
    expect(501, f"{LOOKUPS[0]}/ports")
    expect(400, "/v1/status", "-H", "Host:")
    expect(405, "/v1/status", "-X", "POST")
    expect(413, "/v1/status", "-X", "GET", "-d", "body")
    expect(421, "/v1/status", "-H", "Host: other.example.org")
    expect(431, "/v1/status", "-H", "X-Padding: " + "x" * 9000)


def check_validator():
    """Checks that a real response fails validation against a file with a mistake."""
    response = fetch("/v1/status")
    mistakes = {"a missing key": lambda schema: schema["properties"].pop("held_tasks"),
                "a wrong type": lambda schema: schema["properties"]["tasks"].update(type="string"),
                "a required key that the daemon does not send": lambda schema: schema["required"].append("unknown")}
    for name, apply in mistakes.items():
        document = copy.deepcopy(DOCUMENT)
        apply(document["components"]["schemas"]["ClusterStatus"])
        check(f"validation detects {name}", bool(Specification(document).errors("/v1/status", response)))


def check_unreachable_daemon():
    dev("kill-agent", 3)
    until("the service map lists the unreachable daemon", lambda: get("/v1/calls", 1).get("unheard"))
    until("the connectivity test fails", lambda: get("/v1/connectivity", 1).get("failed"))
    for target in ("/v1/calls", "/v1/connections?app=web", "/v1/connectivity", "/v1/arrived?app=web", "/v1/nodes", "/v1/status"):
        expect(200, target)


def start_minimal_daemon(directory, master, dns):
    """Starts the stopped daemon of node 3 with the minimal configuration."""
    config = directory / "minimal.toml"
    config.write_text(MINIMAL_CONFIG.format(master=master, dns=str(dns).lower()))
    on(3, "cp", config, "/run/muster-dev/muster.toml")
    dev("start-agent", 3)
    until("the daemon responds", lambda: fetch("/healthz", node=3).status == 200, lambda: dev("logs", 3).stdout[-2000:])


def check_disabled_features(directory):
    start_minimal_daemon(directory, "10.66.0.250:5050", dns=False)
    until("the daemon is ready", lambda: fetch("/readyz", node=3).status == 200)
    for target in ("/v1/status", "/v1/vips", "/v1/nodes", "/v1/networks"):
        expect(200, target, node=3)
    for target in ("/v1/edge", "/v1/records", "/v1/config", "/v1/enumerate", "/v1/axfr", f"{LOOKUPS[0]}/ports", *LOOKUPS):
        expect(404, target, node=3)
    dev("kill-agent", 3)
    until("the daemon has exited", lambda: fetch("/healthz", node=3).status == 0)


def check_missing_state(directory):
    start_minimal_daemon(directory, "127.0.0.1:5050", dns=True)  # Nothing listens on this port of node 3.
    expect(200, "/v1/status", node=3)
    for target in ("/readyz", "/v1/vips", "/v1/tasks", "/v1/records", "/v1/edge", "/v1/arrived?app=web", "/v1/connections?app=web",
                   "/v1/calls", "/v1/enumerate", "/v1/axfr", *LOOKUPS):
        expect(503, target, *JSON, node=3)


def check_coverage():
    statuses = {(route, status) for route, operation in SPEC.operations.items() for status in operation["responses"] if status != "default"}
    check("every documented status of every route was returned", statuses <= SPEC.seen_statuses, sorted(statuses - SPEC.seen_statuses))
    check_equal("every documented query parameter was sent", SPEC.seen_parameters,
                {(route, name) for route in SPEC.operations for name in SPEC.parameters(route)})
    check_equal("every documented key appeared in a response", SPEC.seen_keys | RARE_KEYS, set(SPEC.keys))


def walk(directory):
    check_source()
    expect(503, "/_haproxy_health_check", server=HEALTH_PORT)
    expect(503, "/haproxy?stats;csv", server=HEALTH_PORT)
    expect(200, "/v1/edge")
    with haproxy():
        install_certificates(directory / "certificates")
        check_successes()
        check_blocking_queries()
        check_conditional_requests()
        check_errors()
        check_validator()
    check_unreachable_daemon()
    check_disabled_features(directory)
    check_missing_state(directory)
    check_coverage()


def main():
    require_programs("haproxy", "openssl")
    require_ipv6()
    labels = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": HOST}
    web_cluster.APP.update(labels=labels, portDefinitions=[{"port": 10001, "labels": {"VIP_0": "/web:80"}}])
    # This app has a Marathon health check, an unknown label, and the same virtual host as /web.
    shadowed = {"id": "/www", "cmd": "exec muster-dev serve --http $PORT0", "labels": {**labels, "HAPROXY_0_UNKNOWN": "true"},
                "portDefinitions": [{"port": 10002}],
                "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20}]}
    overlay = {"id": "/overlay", "cmd": "exec muster-dev serve --http 80", "networks": [{"mode": "container", "name": "dcos"}],
               "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "/overlay:80"}}]}}
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        (directory / "namespaces").mkdir()
        (directory / "namespaces/invalid").touch()
        (directory / "extra.toml").write_text(f'{CONFIG}[lb]\nnamespace_folders = ["{directory}/namespaces"]\n')
        (directory / "apps.json").write_text(json.dumps({"apps": [shadowed, overlay]}))
        run(lambda: walk(directory), "--marathon", "--source", "agent", "--extra-config", str(directory / "extra.toml"), str(directory / "apps.json"))


main()
