#!/usr/bin/env python3
"""Programs against the API, and commands for deploy scripts: programs_test.py MUSTER-DEV MUSTER

One cluster of three with /web, and an app with two ports and no VIP. examples/ has three of the programs; they run here as they stand there.
"""

import json
import os
import pathlib
import re
import select
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, check_duration, mentions
from web_cluster import DEV, MUSTER, NAME, check, dev, get, muster_json, on, run, until

EXAMPLES = pathlib.Path(__file__).parents[2] / "examples"
GOOD, FAILED, TROUBLE = 0, 1, 3
PAIR = {"id": "/shop/pair", "cmd": "exec muster-dev serve --http $PORT0 --http $PORT1", "instances": 2,
        "portDefinitions": [{"port": 0}, {"port": 0}], "labels": {"VIP_0": "/pair:80"}}


def expect(what, arguments, status, *parts, node=1):
    done = dev("exec", node, "--", MUSTER, *arguments)
    said = done.stdout + done.stderr
    missing = [part for part in parts if not re.search(part, said)]
    check(what, done.returncode == status and not missing, f"  exit {done.returncode}, not found: {missing}\n{said}")
    return said


def start(node, *command, **variables):
    words = [f"{name}={value}" for name, value in variables.items()]
    return subprocess.Popen([DEV, "exec", "--name", NAME, str(node), "--", "env", *words, *map(str, command)],
                            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def first_line(process):
    """Returns the first line that a process prints, or "" if it prints nothing in time."""
    return process.stdout.readline() if select.select([process.stdout], [], [], LIMIT)[0] else ""


def numbers(text):
    return [int(number) for number in re.findall(r"\d+", text)]


def end(process):
    process.terminate()
    return process.communicate(timeout=30)[0]


def fetch(path, *options, node=1):
    """Status, headers in small letters, and body."""
    text = on(node, "curl", "-si", "-m", "60", *options, "http://localhost:61421" + path)
    head, _, body = text.replace("\r\n", "\n").partition("\n\n")
    lines = head.split("\n")
    return int((lines[0].split() + ["0", "0"])[1]), dict(line.lower().split(": ", 1) for line in lines[1:] if ": " in line), body


def lists():
    """Each list is waited on as Consul's are."""
    until("the state's age is known", lambda: "muster-age" in fetch("/v1/vips")[1])
    for path in ["/v1/vips", "/v1/tasks", "/v1/nodes", "/v1/changes", "/v1/networks", "/v1/records", "/v1/hosts/web.marathon.mesos", "/v1/enumerate"]:
        status, headers, _ = fetch(path)
        good = status == 200 and all(headers.get(name, "").isdigit() for name in ("muster-index", "muster-start", "muster-age")) and "date" in headers
        check(f"{path} says its index, its age and its start", good, str((status, headers)))
    _, headers, _ = fetch("/v1/tasks?app=web")
    index = headers["muster-index"]
    began = time.monotonic()
    _, again, _ = fetch(f"/v1/tasks?app=web&index={index}&wait=2s")
    took = time.monotonic() - began
    check("without a change, a blocking query times out with the same index", took >= 2 and again["muster-index"] == index, f"{took} {again}")
    check_duration(check, "the request returns soon after its wait time", took, 10)
    waiting = start(1, "curl", "-si", "-m", "60", f"http://localhost:61421/v1/tasks?app=web&index={index}&wait=50s")
    time.sleep(1)
    check("it waits", waiting.poll() is None)
    dev("scale", "/web", 2)
    text = waiting.communicate(timeout=70)[0]
    told = int(re.search(r"(?i)muster-index: (\d+)", text)[1])
    check("a change ends the wait, with a higher index", told > int(index), text[:500])
    for query, why in [("index=soon", "index"), (f"index={told}&wait=soon", "wait")]:
        status, _, body = fetch("/v1/vips?" + query)
        check(f"{query} is refused with the cause", status == 400 and mentions(body, why), body)
    status, headers, body = fetch("/v1/vips?index=soon", "-H", "Accept: application/json")
    check("an error is JSON for a client that wants it", status == 400 and mentions(json.loads(body)["error"], "index"), body)
    until("the VIP has two backends", lambda: len(get("/v1/vips?vip=web.marathon:80", 1)[0]["backend"]) == 2)


def waits():
    """`muster wait` and `muster drained`."""
    expect("wait: succeeds when all nodes have the deployment", ["wait", "web", "--time", "60s"], GOOD, r"\bweb\b.*\b2\b.*\b3\b")
    expect("wait: fails for an unknown app", ["wait", "nope", "--time", "1s"], FAILED, "nope")
    expect("wait: fewer instances than wanted", ["wait", "web", "--instances", "5", "--time", "1s"], TROUBLE, r"\bweb\b", r"\b2\b", r"\b5\b")
    begin = int(time.time()) + 3
    status, result = muster_json(1, "wait", "web", "--since", begin, "--time", "1s")
    check("wait: tasks that started before --since do not count", status == TROUBLE and not result["arrived"] and result["tasks"] == 2 and result["why"], result)
    dev("kill-agent", 3)
    until("a daemon is down", lambda: any(node["status"] == "daemon_down" for node in get("/v1/nodes", 1).get("nodes", [])))
    expect("wait: names the node that has not received the deployment", ["wait", "web", "--time", "2s"], TROUBLE, r"10\.66\.0\.3\b")
    dev("start-agent", 3)
    expect("wait: succeeds once the daemon is back", ["wait", "web", "--time", "60s"], GOOD, r"\bweb\b.*\b2\b.*\b3\b")

    task = get("/v1/tasks?app=web", 1)[0]
    at, port = task["ports"][0]["endpoints"][0].rsplit(":", 1)
    hold = f"import socket, time; s = socket.create_connection(('{at}', {port})); print('open', flush=True); time.sleep(600)"
    client = start(2, sys.executable, "-c", hold)
    check("a client connects to the task", first_line(client) == "open\n")
    until("every node sees the open connection", lambda: all(
        {"open": 1, "complete": True}.items() <= get("/v1/connections?app=web", node).items() for node in (1, 2, 3)))
    expect("drained: names the node that has a connection", ["drained", task["id"], "--time", "2s"], TROUBLE, r"10\.66\.0\.2\b")
    waiting = start(1, MUSTER, "drained", task["id"], "--time", "60s")
    time.sleep(1)  # the observation period for the next check
    check("drained: waits while the connection is open", waiting.poll() is None)
    end(client)
    said = waiting.communicate(timeout=70)[0]
    check("drained: exits when the last connection closes", waiting.returncode == GOOD, said)
    expect("drained: fails for an unknown task", ["drained", "web.no-such-task"], FAILED, "web.no-such-task")


def hints():
    """An app in a group has its path from the end for a name: people know the path."""
    unknown = expect("vip: an unknown name", ["vip", "zzz"], FAILED, "zzz")
    for name in ("/shop/pair", "pair.shop"):
        said = expect(f"vip: {name} is a task whose port has no VIP label", ["vip", name], FAILED, r"pair\.shop", "label")
        check(f"vip: the error for {name} differs from that for an unknown name", said != unknown.replace("zzz", name), said)


def paths():
    """`muster connectivity`, with a port that a firewall drops."""
    until("connectivity: all paths work", lambda: muster_json(1, "connectivity")[0] == GOOD)
    expect("connectivity: the summary names the node count and the VIP", ["connectivity"], GOOD, r"\b3\b", r"web\.marathon:80")
    on(2, "nft", "add table ip fault; add chain ip fault in { type filter hook input priority -300; }; add rule ip fault in ip saddr 10.66.0.1 tcp dport 61420 drop")

    def failed_paths():
        return [(one["from"], one["to"], one["what"]) for one in muster_json(1, "connectivity")[1].get("failed", [])]
    until("connectivity: finds the blocked path", lambda: failed_paths() == [("10.66.0.1", "10.66.0.2:61420", "tcp")], failed_paths)
    expect("connectivity: the table shows the path and the port to open", ["connectivity"], TROUBLE,
           r"10\.66\.0\.1 +10\.66\.0\.2:61420 +tcp +\S.*61420")
    on(2, "nft", "delete", "table", "ip", "fault")


def report(folder):
    """`muster debug` has what is needed, and no secret."""
    secrets = {"password": "hunter2-of-mesos", "token": "tok-3n-of-marathon", "key": "5e" * 32}
    for name, secret in secrets.items():
        pathlib.Path(folder, name).write_text(secret + "\n")
        pathlib.Path(folder, name).chmod(0o600)
    config = pathlib.Path(folder, "muster.toml")
    config.write_text(f"""
mesos.zookeeper = "zk://reader:zk-s3cret@10.66.0.1:2181/mesos"
mesos.username = "muster"
mesos.password_file = "{folder}/password"
marathon.token_file = "{folder}/token"
gossip.key_file = "{folder}/key"
""")
    said = expect("debug: a report", ["debug", "--config", str(config), "--output", "-"], GOOD, "==== status ====", "muster_lb_vips", "web.marathon", "==== log ====")
    found = [secret for secret in [*secrets.values(), "zk-s3cret"] if secret in said]
    check("debug: without secrets", not found and "password_file" in said, str(found))
    output = pathlib.Path(folder, "report.txt")
    expect("debug: into a file", ["debug", "--output", str(output)], GOOD, re.escape(str(output)))
    check("debug: that its owner alone reads", output.stat().st_mode & 0o777 == 0o600)
    expect("debug: never over another file", ["debug", "--output", str(output)], FAILED, re.escape(str(output)), "exists")


def marathon(folder):
    """On node 1: what it is told stands in a file, a line each."""
    script = pathlib.Path(folder, "marathon.py")
    script.write_text(f"""
import http.server
class Marathon(http.server.BaseHTTPRequestHandler):
    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        print(self.path, body, file=open("{folder}/told", "a"), flush=True)
        self.send_response(200)
        self.end_headers()
http.server.HTTPServer(("127.0.0.1", 18080), Marathon).serve_forever()
""")
    return start(1, sys.executable, script)


def examples(folder):
    conf, told, reloads = (pathlib.Path(folder, name) for name in ("web.conf", "told", "reloads"))
    servers = lambda: conf.read_text().count("server 10.66.0.") if conf.exists() else 0
    follower = start(1, EXAMPLES / "nginx-upstream", "web.marathon:80", conf, RELOAD=f"echo reload >>{reloads}")
    until("nginx-upstream: the file has the backends", lambda: servers() == 2)
    dev("scale", "/web", 3)
    until("nginx-upstream: and follows them", lambda: servers() == 3)
    until("nginx-upstream: nginx is reloaded when the backends change", lambda: reloads.exists() and reloads.read_text().count("reload") >= 2)
    check("nginx-upstream: nginx is not reloaded needlessly", reloads.read_text().count("reload") <= 8, reloads.read_text())
    end(follower)

    api = marathon(folder)
    hold = "import socket, time; s = [socket.create_connection(('web.marathon.l4lb.thisdcos.directory', 80)) for _ in range(8)]; print('open', flush=True); time.sleep(600)"
    clients = start(2, sys.executable, "-c", hold)
    check("clients connect to the VIP", first_line(clients) == "open\n")
    until("all nodes count the connections", lambda: get("/v1/connections?app=web", 3).get("open") == 8)
    scaler = start(3, EXAMPLES / "autoscale", "web", "2", "1", "10", PAUSE="1", MARATHON="http://127.0.0.1:1")
    line = first_line(scaler)
    check("autoscale: connections of all nodes count", numbers(line) == [8, 3, 4], line)
    end(scaler)
    scaler = start(1, EXAMPLES / "autoscale", "web", "2", "1", "10", PAUSE="1", MARATHON="http://127.0.0.1:18080")
    until("autoscale: Marathon is told", lambda: told.exists() and '/v2/apps/web {"instances": 4}' in told.read_text())
    end(scaler)
    end(clients)
    scaler = start(1, EXAMPLES / "autoscale", "shop/pair", "2", "3", "10", PAUSE="1", MARATHON="http://127.0.0.1:1")
    line = first_line(scaler)
    check("autoscale: an instance with two ports is one", numbers(line) == [0, 2, 3], line)
    end(scaler)

    definition = pathlib.Path(folder, "app.json")
    definition.write_text('{"cmd": "new"}')
    time.sleep(3)  # so that no task of before looks new
    deploy = start(1, EXAMPLES / "deploy", "web", definition, MARATHON="http://127.0.0.1:18080", TIME="90s",
                   PATH=f"{pathlib.Path(MUSTER).parent}:{os.environ['PATH']}")
    until("deploy: Marathon has the definition", lambda: '{"cmd": "new"}' in told.read_text())
    time.sleep(1)
    check("deploy: it waits while old tasks run", deploy.poll() is None)
    dev("scale", "/web", 0)  # as Marathon replaces them
    until("deploy: the old tasks are gone", lambda: on(1, "curl", "-sf", "http://localhost:61421/v1/tasks?app=web").strip() == "[]")
    dev("scale", "/web", 2)
    said = deploy.communicate(timeout=120)[0]
    check("deploy: exits when all nodes have the new tasks", deploy.returncode == GOOD and mentions(said, "web", 2, 3), said)
    end(api)


def walk():
    with tempfile.TemporaryDirectory() as folder:
        lists()
        waits()
        hints()
        paths()
        report(folder)
        examples(folder)


with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
    json.dump(PAIR, file)
    file.flush()
    run(walk, file.name)
