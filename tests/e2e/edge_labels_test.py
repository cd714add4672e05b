#!/usr/bin/env python3
"""Ingress labels in a real daemon and HAProxy: retries, marathon-lb recipes, gRPC, TLS passthrough and canaries.

edge_labels_test.py MUSTER MUSTER-EDGE-CERTS [STEP...]: runs in a private network namespace, with an emulated master.
"""

import concurrent.futures
import http.client
import http.server
import importlib.util
import json
import os
import pathlib
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time

from harness import LIMIT, WaitFailed, find_program, has_step, line_mentions, mentions, require_namespaces, require_programs, skip

MUSTER, CERTS = map(os.path.abspath, sys.argv[1:3])
NODE, CLUSTER = "10.0.0.11", "5c1b4e7e-0000-4000-8000-000000000001"
SERVER = "  server {serverName} {host_ipv4}:{port}"
ACME = "/.well-known/acme-challenge/"
tasks, crashes, failed = {}, [], []


def check(what, good, detail=""):
    print(("ok      " if good else "FAILED  ") + what + ("" if good else f"\n  {detail}"), flush=True)
    if not good:
        failed.append(what)


def until(what, condition):
    deadline = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > deadline:
            check(what, False, muster("edge"))
            raise WaitFailed(what)
        time.sleep(0.2)
    check(what, True)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self, status, document):
        body = json.dumps(document).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Master(Handler):
    def do_GET(self):
        leader = "master@127.0.0.1:5050"
        self.respond(200, {
            "version": "1.11.0", "id": CLUSTER, "pid": leader, "hostname": "127.0.0.1", "leader": leader,
            "leader_info": {"id": CLUSTER, "pid": leader, "port": 5050, "hostname": "127.0.0.1"},
            "slaves": [{"id": f"{CLUSTER}-S0", "hostname": NODE, "port": 5051, "pid": f"slave(1)@{NODE}:5051", "active": True}],
            "frameworks": [{"id": f"{CLUSTER}-0000", "name": "custom", "active": True, "tasks": list(tasks.values())}]})


class Instance(Handler):
    """Responds with its app's name and the request headers. /crash closes the connection instead."""

    def setup(self):
        if self.server.tls:
            self.request = self.server.tls.wrap_socket(self.request, server_side=True)
        super().setup()
        self.proxy_header = self.rfile.readline().decode() if self.server.app == "proxied" else ""

    def do_GET(self):
        if self.path == "/crash":
            crashes.append(self.command)
            self.close_connection = True
            return
        headers = {name.lower(): self.headers.get_all(name) for name in self.headers}
        self.respond(200, {"app": self.server.app, "headers": headers, "proxy_header": self.proxy_header})

    do_POST = do_GET


def serve(address, handler, **attributes):
    server = http.server.ThreadingHTTPServer(address, handler)
    server.handle_error = lambda *_: None
    vars(server).update(attributes)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_address[1]


def launch(app, port=None, number=0, tls=None, app_labels=(), vip=None, **labels):
    """Adds a task. Instances of one app have different names and a common discovery name."""
    port = port or serve((NODE, 0), Instance, app=app, tls=tls)
    labels = {"HAPROXY_GROUP": "external", **dict(app_labels), **{f"HAPROXY_0_{key}": value for key, value in labels.items()}}
    declared = {"number": port, "protocol": "tcp", "labels": {"labels": [{"key": "VIP_0", "value": vip}] if vip else []}}
    tasks[app, number] = {
        "id": f"{app}-{number}-{port}", "name": f"{app}-{number}", "framework_id": f"{CLUSTER}-0000", "slave_id": f"{CLUSTER}-S0",
        "state": "TASK_RUNNING", "resources": {"ports": f"[{port}-{port}]"}, "statuses": [{"state": "TASK_RUNNING", "timestamp": 1.0}],
        "labels": [{"key": key, "value": value} for key, value in labels.items()], "discovery": {"name": app, "ports": {"ports": [declared]}}}


def muster(*arguments):
    done = subprocess.run([MUSTER, *arguments, "--address", "127.0.0.1:61421"], capture_output=True, text=True, timeout=LIMIT, check=False)
    return done.stdout + done.stderr


def edge():
    output = muster("edge", "--json")
    return json.loads(output) if output.startswith("{") else {"haproxy": {}, "apps": []}


def request(host, path="/", headers=(), port=80, sni=None, method="GET", source=NODE):
    """Returns the instance's document, extended with the status and the response headers."""
    connection = http.client.HTTPConnection(NODE, port, timeout=LIMIT)
    try:
        connection.sock = socket.create_connection((NODE, 443 if sni else port), LIMIT, (source, 0))
        certificate = None
        if sni:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection.sock = context.wrap_socket(connection.sock, server_hostname=sni)
            certificate = ssl.DER_cert_to_PEM_cert(connection.sock.getpeercert(True))
        connection.request(method, path, headers={"Host": host, **dict(headers)})
        response = connection.getresponse()
        body = response.read()
        document = json.loads(body) if response.status == 200 else {}
        return {"app": None, **document, "status": response.status, "response": response.headers, "certificate": certificate}
    except (OSError, http.client.HTTPException):
        return {"app": None, "status": None}
    finally:
        connection.close()


def await_apps(**hosts):
    for app, host in hosts.items():
        until(f"{host} routes to {app}", lambda: request(host, headers={"X-Forwarded-Proto": "https"})["app"] == app)


def make_certificate(directory, name):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "90",
                    "-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}", "-keyout", f"{name}.key", "-out", f"{name}.crt"],
                   cwd=directory, check=True, capture_output=True)
    return directory / f"{name}.crt"


def app_tls(directory):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "app.test.crt", directory / "app.test.key")
    return context


def retries(_):
    for number in range(4):
        launch("fragile", number=number, VHOST="fragile.test")
    for number in range(4, 7):
        launch("fragile", port=number, number=number, VHOST="fragile.test")  # nothing listens there
    until("instances with different names form one app", lambda: [len(app["instances"]) for app in edge()["apps"] if app["app"] == "/fragile"] == [7])
    await_apps(fragile="fragile.test")
    statuses = [request("fragile.test", method=method)["status"] for method in ("GET", "POST") * 7]
    check("refused connections are retried on other instances", set(statuses) == {200}, statuses)
    statuses = [request("fragile.test", "/crash", method=method)["status"] for method in ("GET", "POST")]
    check("only a GET is repeated, and only once", statuses == [None, 502] and crashes == ["GET", "GET", "POST"], (statuses, crashes))


def recipes(directory):
    launch("secure", tls=app_tls(directory), VHOST="secure.test", BACKEND_SERVER_OPTIONS=SERVER + "{cookieOptions} ssl verify none\n")
    launch("proxied", VHOST="proxied.test", BACKEND_SERVER_OPTIONS=SERVER + "{cookieOptions}{otherOptions} send-proxy\n")
    launch("db", vip="/db:9090", ENABLED="false")
    launch("idle", VHOST="idle.test", BACKEND_SERVER_OPTIONS="server x db.custom.l4lb.thisdcos.directory:9090")
    launch("fixed", VHOST="fixed.test", PORT="10001", FRONTEND_HEAD="", FRONTEND_BACKEND_GLUE="", HTTPS_FRONTEND_ACL="", BACKEND_HTTP_OPTIONS="""
        http-request set-header X-Forwarded-Proto https
        http-request add-header X-Forwarded-Port 443
        http-request set-header X-Forwarded-For %[src]""")
    launch("offloaded", VHOST="offloaded.test", PORT="10002", USE_HSTS="true", REDIRECT_TO_HTTPS="true", BACKEND_REDIRECT_HTTP_TO_HTTPS="""
        acl secure hdr(X-Forwarded-Proto) https
        redirect scheme https unless {{ ssl_fc }} or secure""")
    launch("hsts", VHOST="hsts.test", USE_HSTS="true", BACKEND_HSTS_OPTIONS=r"rspadd Strict-Transport-Security:\ max-age=31536000;\ includeSubDomains")
    launch("socket", VHOST="socket.test", BACKEND_PROTOCOL="h2c")  # the instance supports only HTTP/1.1
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA=="}
    until("WebSocket requests reach an h2c app over HTTP/1.1", lambda: request("socket.test", headers=upgrade)["app"] == "socket")
    await_apps(secure="secure.test", proxied="proxied.test", db="idle.test", fixed="fixed.test", offloaded="offloaded.test", hsts="hsts.test")
    check("the app receives the PROXY header", request("proxied.test")["proxy_header"].startswith(f"PROXY TCP4 {NODE} "))
    trace = json.loads(muster("trace", "http://secure.test/", "--json"))
    check("muster trace accepts an instance that expects TLS", has_step(trace, "instance", True, NODE), trace)
    headers = request("fixed.test", headers={"X-Forwarded-For": "192.0.2.1", "X-Forwarded-Proto": "http"})["headers"]
    check("fixed forwarding headers replace the client's", [headers[f"x-forwarded-{name}"] for name in ("proto", "port", "for")] == [["https"], ["443"], [NODE]], headers)
    check("empty templates close the service port and HTTPS", request("x", port=10001)["status"] is None and request("fixed.test", sni="fixed.test")["status"] == 503)
    check("plain HTTP is redirected, but not on the service port", request("offloaded.test")["status"] == 302 and request("x", port=10002)["status"] == 200)
    check("HSTS is sent behind a load balancer", "Strict-Transport-Security" in request("offloaded.test", headers={"X-Forwarded-Proto": "https"})["response"])
    hsts = request("hsts.test", sni="hsts.test")["response"].get_all("Strict-Transport-Security")
    check("an HSTS template replaces the default", hsts == ["max-age=31536000; includeSubDomains"], hsts)


def routes(_):
    launch("site", VHOST="site.test:8080")
    launch("anywhere", PATH="/anywhere")
    launch("acme", VHOST="acme.test", PATH=ACME, HTTP_FRONTEND_ACL_WITH_PATH="acl path_{backend} path_beg {path}\nuse_backend {backend} if path_{backend}")
    launch("deep", VHOST="deep.test", HTTP_FRONTEND_ACL="acl host_{cleanedUpHostname} hdr_end(host) -i {hostname}")
    launch("invalid", VHOST="invalid.test", BALANCE="fastest", app_labels={"HAPROXY_DEPLOYMENT_GROUP": "first\nsecond"})
    await_apps(site="site.test", deep="a.b.c.deep.test")
    until("a path without a host matches any host", lambda: request("unknown.test", "/anywhere/x")["app"] == "anywhere")
    until("an ACME client receives the challenges of other apps' hosts", lambda: request("site.test", ACME + "token")["app"] == "acme")
    for host, path, app in (("unknown.test", "/", None), ("site.test", "/anywhere", "site"), ("SITE.test.:80", "/", "site"), ("notdeep.test", "/", None)):
        check(f"{host}{path} routes to {app}", request(host, path)["app"] == app)
    until("muster trace reports the label that disabled a host", lambda: mentions(muster("trace", "http://invalid.test/"), "HAPROXY_0_BALANCE"))
    check("a line break in a label does not start a line", line_mentions(muster("edge"), "first", "second", "HAPROXY_0_BALANCE"), muster("edge"))


def canary(_):
    def apps(count):
        return {request("shop.test")["app"] for _ in range(count)}

    launch("stable", VHOST="shop.test")
    await_apps(stable="shop.test")
    until("no reload is pending", lambda: not edge()["haproxy"]["wants_reload"])
    worker = edge()["haproxy"]["pid"]
    for percent, expected in (("50", {"stable", "next"}), ("100", {"next"}), ("0", {"stable"})):
        launch("next", VHOST="shop.test", CANARY_PERCENT=percent)
        until(f"with a {percent}% canary, the requests go to {sorted(expected)}", lambda: apps(30) == apps(30) == expected)
    check("the canary needed no reload", edge()["haproxy"]["pid"] == worker)


def passthrough(directory):
    launch("opaque", tls=app_tls(directory), VHOST="app.test,*.app.test", SSL_PASSTHROUGH="true", BACKEND_NETWORK_ALLOWED_ACL=NODE)
    launch("terminated", VHOST="edge.test")
    until("the passthrough app is reachable", lambda: request("app.test", sni="app.test")["app"] == "opaque")
    check("clients receive the app's certificate", request("x", sni="A.app.test")["certificate"] == (directory / "app.test.crt").read_text())
    check("its network list applies", request("app.test", sni="app.test", source="127.0.0.1")["status"] is None)
    check("plain HTTP is redirected", request("app.test")["status"] == 301)
    check("a request on another host's connection is misdirected", request("app.test", sni="edge.test")["status"] == 421)
    until("other hosts are still terminated", lambda: request("edge.test", sni="edge.test")["app"] == "terminated")
    headers = request("edge.test", sni="edge.test", source="127.0.0.7")["headers"]
    check("they see the client's address and port 443", (headers["x-forwarded-for"], headers["x-forwarded-port"]) == (["127.0.0.7"], ["443"]), headers)
    launch("below", VHOST="api.app.test", PATH="/v1")
    until("an exact host with only a path precedes the wildcard", lambda: request("api.app.test", "/v1", sni="api.app.test")["app"] == "below")
    (directory / "edge.d").mkdir(exist_ok=True)
    (directory / "edge.d/http.cfg").write_text("""
        acl blocked src 127.0.0.9
        stick-table type ip size 1k expire 1h store http_req_cnt
        tcp-request connection reject if blocked
        tcp-request connection track-sc0 src
        http-request deny deny_status 429 if { src 127.0.0.8 } { sc_http_req_cnt(0) gt 1 }""")
    until("the operator's rate limit applies", lambda: request("edge.test", sni="edge.test", source="127.0.0.8")["status"] == 429)
    until("passthrough works with the operator's rules", lambda: request("app.test", sni="app.test")["app"] == "opaque")
    check("the operator's connection rules apply", request("edge.test", sni="edge.test", source="127.0.0.9")["status"] is None)


def grpc_calls(directory):
    import grpc

    def fail(_, context):
        context.abort(grpc.StatusCode.NOT_FOUND, "no such item")

    def echo(channel):
        try:
            return list(channel.stream_stream("/test.Echo/Stream")(iter([b"a", b"b"]), timeout=LIMIT))
        except grpc.RpcError:
            return None

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("test.Echo", {
        "Stream": grpc.stream_stream_rpc_method_handler(lambda messages, _: (one.upper() for one in messages)),
        "Fail": grpc.unary_unary_rpc_method_handler(fail)})])
    launch("rpc", port=server.add_insecure_port(f"{NODE}:0"), VHOST="edge.test", PATH="/test.Echo/", PORT="10003", BACKEND_PROTOCOL="grpc")
    server.start()
    options = [("grpc.default_authority", "edge.test"), ("grpc.ssl_target_name_override", "edge.test"), ("grpc.enable_http_proxy", 0)]
    trusted = grpc.ssl_channel_credentials((directory / "certs/edge.test.crt").read_bytes())
    for port in (443, 80, 10003):
        def connect():
            return grpc.secure_channel(f"{NODE}:443", trusted, options) if port == 443 else grpc.insecure_channel(f"{NODE}:{port}", options)

        until(f"a bidirectional gRPC stream works on port {port}", lambda: echo(connect()) == [b"A", b"B"])
        status = connect().unary_unary("/test.Echo/Fail").future(b"", timeout=LIMIT).code()
        check(f"the gRPC status arrives on port {port}", status == grpc.StatusCode.NOT_FOUND, status)
    server.stop(0)


def run_steps(directory, steps, processes, log):
    for name in ("certs", "installed"):
        (directory / name).mkdir()
    make_certificate(directory, "app.test")
    make_certificate(directory / "certs", "edge.test")
    subprocess.run([CERTS, directory / "certs", directory / "installed", directory / "master.sock"], check=True)
    (directory / "muster.toml").write_text(f"""
mesos = {{masters = ["http://127.0.0.1:5050"], mode = "poll", poll_interval = "1s"}}
node.address = "{NODE}"
dns.upstreams = []
state.directory = ""
control.socket = ""
[edge]
groups = ["external"]
directory = "{directory}/edge"
sockets = "{directory}"
certificates = "{directory}/installed"
additions = "{directory}/edge.d"
""")
    serve(("127.0.0.1", 5050), Master)
    processes.append(subprocess.Popen([MUSTER, "agent", "--config", directory / "muster.toml"], stdout=log, stderr=log, start_new_session=True))
    until("the daemon writes HAProxy's configuration", (directory / "edge/haproxy.cfg").exists)
    processes.append(subprocess.Popen([find_program("haproxy"), "-W", "-S", directory / "master.sock", "-f", directory / "edge/haproxy.cfg",
                                       "-f", directory / "edge/backends"], stdout=log, stderr=log, start_new_session=True))
    until("HAProxy runs", lambda: edge()["haproxy"].get("answers"))
    for step in steps:
        step(directory)


def main():
    if not os.environ.get("MUSTER_TEST_NAMESPACE"):
        require_namespaces()
        require_programs("ip", "haproxy", "openssl")
        if not importlib.util.find_spec("grpc"):
            skip("not installed: python3-grpcio")
        return subprocess.run(["unshare", "-n", sys.executable, "-B", *sys.argv], env={**os.environ, "MUSTER_TEST_NAMESPACE": "1"}, check=False).returncode
    for command in ("link set lo up", f"address add {NODE}/32 dev lo"):
        subprocess.run(["ip", *command.split()], check=True)
    steps = [step for step in (retries, routes, canary, recipes, grpc_calls, passthrough) if step.__name__ in (sys.argv[3:] or [step.__name__])]
    processes = []
    with tempfile.TemporaryDirectory() as name, tempfile.TemporaryFile("a+") as log:
        try:
            run_steps(pathlib.Path(name), steps, processes, log)
        except WaitFailed:
            pass
        finally:
            for process in processes:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait(LIMIT)
        if failed:
            log.seek(0)
            print("".join(line for line in log if "cumulated conns" not in line)[-4000:])
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
