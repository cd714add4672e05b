#!/usr/bin/env python3
"""The way in from outside: a real HAProxy, driven by muster while apps and instances come and go.

edge_test.py MUSTER-DEV MUSTER: prints what failed.
"""

import contextlib
import http.server
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import time

import web_cluster
from edge_haproxy import FILES, SOCKETS, haproxy
from harness import has_step, line_mentions, mentions, metric_value, require_ipv6, require_programs
from web_cluster import DEV, MUSTER, NAME, check, dev, get, has_problem, metric, muster_json, on, problems, run, scrape, task_states, until

HOST = "www.example.org"
EDGE = "10.66.0.1"
CONFIG = f"""
[edge]
groups = ["external"]
address = ["0.0.0.0", "::"]
directory = "{FILES}"
sockets = "{SOCKETS}"
additions = "/run/muster-dev/edge.d"
"""


def app(name, instances, port, **labels):
    return {"id": name, "cmd": "exec muster-dev serve --http $PORT0", "instances": instances,
            "labels": {"HAPROXY_GROUP": "external", **{f"HAPROXY_0_{key}": value for key, value in labels.items()}},
            "portDefinitions": [{"port": port}],
            # HTTP: Marathon's own, which Mesos knows nothing of.
            "healthChecks": [{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20}]}


# These want a section of their own in HAProxy's configuration. They run once the walk comes to them.
GUARDED = [app("/auth", 0, 10002, VHOST="auth.example.org", AUTH="Shop:joe:$5$saltsalt$0IyaXrmV7.sGNS6tirgqHLqX/G.FBvgkYA.lpPdS5sA"),  # "secret"
           app("/near", 0, 10003, VHOST="near.example.org", BACKEND_NETWORK_ALLOWED_ACL="10.66.0.3/32 192.0.2.0/24"),
           # HAProxy counts such a time as too long, and muster does not.
           app("/long", 0, 10004, VHOST="long.example.org", BACKEND_HEAD="backend {backend}\n  timeout server 999999999d\n")]

# It takes a request, writes down which, and ends the connection without an answer.
MUTE = '''
import socketserver, sys
class Mute(socketserver.StreamRequestHandler):
    def handle(self):
        what = self.rfile.readline().split()[:2]
        if what[-1:] == [b"/health"]:
            self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n")
        elif what:
            open(sys.argv[2], "ab").write(what[0] + b"\\n")
socketserver.ThreadingTCPServer(("", int(sys.argv[1])), Mute).serve_forever()
'''

web_cluster.APP.clear()
web_cluster.APP.update(app("/web", 3, 10001, VHOST=HOST))

# Asks until its standard input ends, on new connections and on one that is kept; then says what failed.
CLIENT = """
import http.client, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
asked, failed = [0, 0], []
def ask(kept):
    server = None
    while not ended.is_set() or sum(asked) <= 100:
        server = server or http.client.HTTPConnection(sys.argv[1], 80, timeout=20)
        asked[kept] += 1
        try:
            server.request("GET", "/", headers={"Host": sys.argv[2]})
            answer = server.getresponse()
            body = answer.read()
            if answer.status != 200:
                failed.append((round(time.time() % 100, 2), kept, answer.status, dict(answer.headers)))
        except Exception as error:
            failed.append(repr(error))
            server = None
        if server and not kept:
            server.close()
            server = None
        time.sleep(0.003)
threads = [threading.Thread(target=ask, args=(kept,)) for kept in (0, 1)]
for thread in threads: thread.start()
for thread in threads: thread.join()
print(sum(asked), len(failed), *failed[:5])
"""


@contextlib.contextmanager
def load():
    client = subprocess.Popen([DEV, "exec", "--name", NAME, "3", "--", sys.executable, "-c", CLIENT, EDGE, HOST],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        yield
    finally:
        text = client.communicate(timeout=60)[0]
    asked, failed = (int(word) for word in text.split()[:2])
    check(f"{asked} requests meanwhile, none failed", asked > 100 and failed == 0, text)


def ask(url, *arguments):
    """What somebody outside gets from the edge."""
    return on(3, "curl", "-s", "-m", "20", *arguments, f"http://{EDGE}{url}")


def code(url, host=HOST, *arguments, node=3):
    return on(node, "curl", "-s", "-m", "20", "-H", f"Host: {host}", "-o", "/dev/null", "-w", "%{http_code}", *arguments, f"http://{EDGE}{url}")


def answering(url="/", host=HOST):
    """The instances that answer there."""
    text = ask(url + "?[1-40]", "-H", f"Host: {host}", "-H", "Connection: close")
    return len({line for line in text.splitlines() if line.startswith("task ")})


def reloads():
    """Returns the number of reloads, or None without ingress metrics. The counter has no series before the first reload."""
    text = scrape(1)
    if metric_value(text, "muster_edge_up") is None:
        return None
    return sum(float(line.split()[-1]) for line in text.splitlines() if line.startswith("muster_edge_reloads_total{"))


def haproxy_state():
    return get("/v1/edge", 1).get("haproxy", {})


def edge_app(name):
    return next((one for one in get("/v1/edge", 1).get("apps", []) if one["app"] == name), {})


def health(node):
    """Returns the HTTP status and the body that the edge node's health port sends to a node."""
    text = on(node, "curl", "-s", "-m", "10", "-w", "%{http_code}", f"http://{EDGE}:9090/_haproxy_health_check")
    return text[-3:], text[:-3]


def starts_and_routes():
    until("the first instances answer by their host name", lambda: answering() == 3)
    check("another host name does not lead there", code("/", "other.example.org") == "503")
    check("the service port does, as with marathon-lb", "task" in ask(":10001/"), ask(":10001/"))
    check("so does the app's id, at the port that marathon-lb has for it", "task" in ask(":9091/", "-H", "X-Marathon-App-Id: /web"))
    check("an unknown app ID is rejected", code(":9091/", "other.example.org", "-H", "X-Marathon-App-Id: /we") == "503")
    for port in ("", ":10001", ":9091"):
        answer = on(1, "curl", "-sg", "-m", "20", "-H", f"Host: {HOST}", "-H", "X-Marathon-App-Id: /web", f"http://[::1]{port}/")
        check(f"by IPv6, too, at [::1]{port}", "task" in answer, answer)
    until("the health port reports success to an external load balancer", lambda: health(2)[0] == "200")
    rows = on(2, "curl", "-s", "-m", "5", f"http://{EDGE}:9090/haproxy?stats;csv")
    check("scripts find marathon-lb's names", "\nweb_10001,BACKEND," in rows and "\nweb_10001,10_66_0_" in rows, rows[:2000])
    table = on(1, MUSTER, "edge")
    check("muster edge shows the app", line_mentions(table, HOST, "/web", 3) and [one["state"] for one in edge_app("/web")["instances"]] == ["in"] * 3, table)
    check("the status page has a part for it", get("/v1/status", 1)["edge"] and "showEdge" in on(1, "curl", "-s", "localhost:61421/page/edge.js"))


def traces():
    status, trace = muster_json(1, "trace", f"http://{HOST.upper()}/x?y")
    instances = [one["endpoint"] for one in edge_app("/web")["instances"]]
    check("muster trace follows a URL to each instance", status == 0 and has_step(trace, "rule", True, HOST, "HAPROXY_0_VHOST", "/web")
          and len(instances) == 3 and all(has_step(trace, "instance", True, one, 200) for one in instances), trace)
    check("the trace sends a request through HAProxy", has_step(trace, "answer", True, 200), trace)
    status, trace = muster_json(1, "trace", f"http://{HOST}:10001/")
    check("the trace follows a service port", status == 0 and has_step(trace, "rule", True, 10001, "/web"), trace)
    status, trace = muster_json(1, "trace", f"https://{HOST}/")
    check("the trace reports a missing certificate", status == 3 and has_step(trace, "tls", False, HOST), trace)
    done = dev("exec", 1, "--", MUSTER, "trace", "http://ww.example.org/")
    check("the trace suggests a similar host name", done.returncode == 1 and mentions(done.stderr, HOST), done)
    status, trace = muster_json(2, "trace", f"http://{HOST}/")
    check("the trace reports that HAProxy is not running", status == 3 and has_step(trace, "haproxy", False), trace)
    done = trace_elsewhere([{"endpoints": ["10.0.0.7:61420"], "edge": True}, {"endpoints": ["10.0.0.8:61420"], "edge": False}])
    check("on other nodes, the trace lists the edge nodes", done.returncode == 1 and "10.0.0.7" in done.stderr and "10.0.0.8" not in done.stderr, done)
    done = trace_elsewhere([])
    check("without edge nodes, the trace points to the configuration", done.returncode == 1 and "[edge]" in done.stderr, done)


def trace_elsewhere(nodes):
    """What is said where the daemon is no edge, and knows these nodes."""
    class Daemon(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if self.path == "/v1/nodes" else 404)
            self.end_headers()
            self.wfile.write(json.dumps({"nodes": nodes}).encode())

        def log_message(self, *_):
            pass
    with http.server.HTTPServer(("127.0.0.1", 0), Daemon) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        done = subprocess.run([MUSTER, "trace", f"http://{HOST}/", "--address", f"127.0.0.1:{server.server_port}"], capture_output=True, text=True, timeout=60)
        server.shutdown()
    return done


def deploys():
    worker = haproxy_state()["pid"]
    check("HAProxy has not been reloaded yet", worker > 0 and reloads() == 0)
    with load():
        dev("scale", "/web", 6)
        until("new instances answer", lambda: answering() == 6)
        dev("scale", "/web", 4)
        until("others have gone", lambda: answering() == 4)
        dev("kill-agent", 1)
        check("HAProxy keeps serving while the daemon is down", answering() == 4)
        dev("start-agent", 1)
        until("the daemon is back", lambda: haproxy_state().get("answers") and len(edge_app("/web").get("instances", [])) == 4)
        time.sleep(3)  # the observation period for the next check
        check("the restarted daemon sends HAProxy no command, because nothing changed", metric(1, "muster_edge_commands_total") == 0)
        dev("kill-agent", 1)
        for count in (2, 5):
            dev("scale", "/web", count)
            until(f"{count} instances run while the daemon is down", lambda: task_states("/web") == ["RUNNING"] * count)
        dev("start-agent", 1)
        until("the restarted daemon applies the changes that it missed", lambda: answering() == 5)
    check("the changes needed commands, but no reload", metric(1, "muster_edge_commands_total") > 0 and reloads() == 0 and haproxy_state()["pid"] == worker)


def asks_once(folder):
    """Of an app that is new, too: a spare backend of the HAProxy that runs is its own."""
    dev("scale", "/mute", 2)
    until("a new app gets requests without a reload", lambda: code("/", "mute.example.org", "-d", "x=1") == "502" and reloads() == 0)
    heard = folder / "heard"
    heard.unlink()
    check("a GET is repeated once", code("/", "mute.example.org") == "000" and heard.read_text().count("GET") == 2, heard.read_text())
    check("a POST is sent once", code("/", "mute.example.org", "-d", "x=1") == "502" and heard.read_text().count("POST") == 1, heard.read_text())
    dev("scale", "/mute", 0)


def names_and_additions():
    until("edge.mesos leads to the edge", lambda: EDGE in on(2, MUSTER, "resolve", "edge.mesos"))
    check("so does marathon-lb's old name", EDGE in on(2, MUSTER, "resolve", "marathon-lb.marathon.mesos"))
    on(1, "sh", "-c", "mkdir -p /run/muster-dev/edge.d; cd /run/muster-dev/edge.d; echo nonsense >bad.cfg; "
       "printf 'use_backend old if { path /mine }\\r\\n' >http.cfg; "
       "printf 'backend old\\n  http-request return status 200 content-type text/plain string mine\\n' >old.cfg")
    until("a line of the operator's counts, after one reload", lambda: ask("/mine", "-H", f"Host: {HOST}") == "mine")
    until("the reload is counted", lambda: reloads() == 1)
    shown = on(1, MUSTER, "edge")
    check("muster edge names the file that HAProxy rejects", "bad.cfg" in shown and "bad.cfg" in json.dumps(get("/v1/edge", 1)["problems"]), shown)
    _, trace = muster_json(1, "trace", f"http://{HOST}/")
    check("muster trace points out the custom configuration", has_step(trace, "edge.d", None, "http.cfg"), trace)


def guarded():
    for one in GUARDED:
        dev("scale", one["id"], 1)
    until("an app whose labels HAProxy rejects is excluded", lambda: edge_app("/long").get("left_out"))
    shown = on(1, MUSTER, "edge")
    check("muster edge shows HAProxy's reason", line_mentions(shown, "/long", edge_app("/long")["left_out"]), shown)
    until("muster status names the app", lambda: has_problem(1, "edge", "/long"))
    until("all others are served: nobody gets in without the password", lambda: code("/", "auth.example.org") == "401")
    check("or with a wrong one", code("/", "auth.example.org", "-u", "joe:Secret") == "401")
    until("but with it", lambda: code("/", "auth.example.org", "-u", "joe:secret") == "200")
    until("a network that is allowed gets in", lambda: code("/", "near.example.org") == "200")
    check("and no other", code("/", "near.example.org", node=2) == "403")
    check("those without such labels go on", code("/") == "200")


def hangs(process):
    worker = get("/v1/edge", 1)["haproxy"]["pid"]
    on(1, "kill", "-STOP", str(worker))
    try:
        until("muster status reports an unresponsive HAProxy, with its socket", lambda: has_problem(1, "edge", SOCKETS))
    finally:
        on(1, "kill", "-CONT", str(worker))
    until("the problem clears when HAProxy responds again", lambda: haproxy_state().get("answers") and SOCKETS not in problems(1).get("edge", ""))
    check("it is the same", process.poll() is None)


def taken():
    """HAProxy has ended, and another program takes a port of its own."""
    def binds_port_80():
        return "bind 0.0.0.0:80\n" in on(1, "cat", f"{FILES}/haproxy.cfg")
    check("HAProxy's configuration binds port 80", binds_port_80())
    other = subprocess.Popen([DEV, "exec", "--name", NAME, "1", "--", sys.executable, "-m", "http.server", "80"],
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
    try:
        until("HAProxy would start without that port", lambda: not binds_port_80())
        with haproxy():
            until("and serves the others", lambda: "task " in ask(":10001/"))
            until("muster status names the port", lambda: has_problem(1, "edge", 80))
            status, body = health(1)
            check("the health port reports the failure", status == "503" and mentions(body, 80), f"{status} {body}")
            os.killpg(other.pid, signal.SIGTERM)
            until("once it is free it is opened", lambda: code("/") == "200" and health(1)[0] == "200")
    finally:
        if other.poll() is None:
            os.killpg(other.pid, signal.SIGTERM)
        other.wait(30)


def walk(folder):
    with haproxy() as process:
        starts_and_routes()
        traces()
        deploys()
        asks_once(folder)
        names_and_additions()
        guarded()
        hangs(process)
    taken()


require_programs("haproxy")
require_ipv6()
with tempfile.TemporaryDirectory() as folder:
    config = pathlib.Path(folder, "edge.toml")
    config.write_text(CONFIG)
    pathlib.Path(folder, "mute.py").write_text(MUTE)
    mute = app("/mute", 0, 10005, VHOST="mute.example.org")
    mute["cmd"] = f"exec {sys.executable} {folder}/mute.py $PORT0 {folder}/heard"
    files = [pathlib.Path(folder, f"{number}.json") for number in range(len(GUARDED) + 1)]
    for file, one in zip(files, [*GUARDED, mute]):
        file.write_text(json.dumps(one))
    run(lambda: walk(pathlib.Path(folder)), "--marathon", "--extra-config", str(config), *map(str, files))
