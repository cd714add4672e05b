#!/usr/bin/env python3
"""Marathon's own health checks: one node asks for them, and they count on all.

marathon_test.py MUSTER-DEV MUSTER [alone]: one cluster of three; prints what failed. `alone`: without gossip, so that each
node asks for itself, and only what they say of a Marathon that does not answer.
"""

import pathlib
import subprocess
import sys
import tempfile

import web_cluster
from harness import line_mentions, mentions
from web_cluster import DEV, MUSTER, NAME, NODES, URL, backends, check, dev, get, has_problem, lacks_problem, on, publisher, run, until

FILES = tempfile.TemporaryDirectory(prefix="muster-health")  # a task is well while its file is there
web_cluster.APP.update(
    cmd=f"touch {FILES.name}/$MESOS_TASK_ID; exec muster-dev serve --http $PORT0 --health-file {FILES.name}/$MESOS_TASK_ID",
    healthChecks=[{"protocol": "HTTP", "path": "/health", "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20,
                   "maxConsecutiveFailures": 0}])


def everywhere(count):
    return lambda: all(backends(node) == count for node in NODES)


def asked_by():
    """The nodes that ask Marathon."""
    return [node for node in NODES if get("/v1/status", node).get("marathon", {}).get("asks")]


# Sends requests until its standard input ends, and at least 101 of them. Prints the numbers of requests and failures.
CLIENT = """
import http.client, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
asked, failed = 0, []
while not ended.is_set() or asked <= 100:
    server = http.client.HTTPConnection(sys.argv[1], timeout=20)
    asked += 1
    try:
        server.request("GET", "/")
        server.getresponse().read()
    except Exception as error:
        failed.append(repr(error))
    server.close()
    time.sleep(0.005)
print(asked, len(failed), *failed[:3])
"""


class Load:
    """Connections to the VIP from node 1, one after another, while the block runs."""

    def __enter__(self):
        self.client = subprocess.Popen([DEV, "exec", "--name", NAME, "1", "--", sys.executable, "-c", CLIENT, URL.split("/")[2]],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def __exit__(self, *_):
        text = self.client.communicate(timeout=60)[0]
        asked, failed = (int(word) for word in text.split()[:2])
        check("no connection failed meanwhile", asked > 100 and failed == 0, text)


def silence():
    """Marathon refuses already: a node that asks it names the cause, and the others know, too."""
    def all_say():
        return all(has_problem(node, "marathon") for node in NODES) and any(has_problem(node, "marathon", 503) for node in NODES)

    until("every node says that no Marathon answers, and one that asks says why", all_say)
    dev("marathon", "start")
    until("the problem clears on every node", lambda: all(lacks_problem(node, "marathon") for node in NODES))


def alone():
    until("each node asks Marathon itself", lambda: asked_by() == list(NODES))
    until("and has an answer", everywhere(3))
    dev("marathon", "refuse", "503")
    silence()


def walk():
    until("instances that Marathon finds well are backends everywhere", everywhere(3))
    until("one node asks Marathon, the publisher", lambda: asked_by() == [publisher()])
    tasks = sorted(pathlib.Path(FILES.name).iterdir())
    with Load():
        tasks[0].unlink()
        until("an instance that fails Marathon's check is left out everywhere", everywhere(2))
        shown = on(2, MUSTER, "vip", "web:80")
        reasons = [task["health_reason"] for task in get("/v1/tasks?app=web", 2) if task["health"] == "unhealthy"]
        # The reason includes the age of the result, which differs between the two queries.
        check("muster vip shows that Marathon's check failed",
              len(reasons) == 1 and mentions(reasons[0], "Marathon", 503) and line_mentions(shown, "Marathon", 503), f"{reasons}\n{shown}")
        dev("marathon", "failover")
        until("the new leader is followed", lambda: asked_by() != [])
        check("which has forgotten its results: what was ill stays out, the others serve on", everywhere(2)())

        first = publisher()
        dev("marathon", "restart")
        dev("kill-agent", first)
        rest = [node for node in NODES if node != first]
        until("another node asks", lambda: any(node in asked_by() for node in rest))
        until("and all that are left agree", lambda: all(backends(node) == 2 for node in rest))
        until("the first one is back", lambda: dev("start-agent", first).returncode == 0)
        tasks[0].touch()
        until("an instance that is well again takes connections", everywhere(3))

    dev("marathon", "refuse", "503")
    dev("scale", "/web", 4)
    until("while no Marathon answers, a new instance serves once it runs", everywhere(4))
    silence()
    until("Marathon is followed again", lambda: len(asked_by()) == 1)
    check("and nothing has changed", everywhere(4)())


if sys.argv[3:] == ["alone"]:
    apart = pathlib.Path(FILES.name + ".toml")
    apart.write_text("[gossip]\nenabled = false\n")
    try:
        run(alone, "--marathon", "--extra-config", apart)
    finally:
        apart.unlink()
run(walk, "--marathon")
