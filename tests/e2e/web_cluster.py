"""A cluster of three with one app, /web, behind a VIP: what tests of the Mesos side ask of it and do to it.

For scripts that are called with MUSTER-DEV MUSTER; run() is their main.
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, WaitFailed, mentions, metric_value, require_namespaces, require_programs

DEV, MUSTER = sys.argv[1], sys.argv[2]
NAME = f"{pathlib.Path(sys.argv[0]).stem.removesuffix('_test')}{os.getpid()}"
NODES = (1, 2, 3)
URL = "http://web.marathon.l4lb.thisdcos.directory/"
APP = {"id": "/web", "cmd": "exec muster-dev serve --http $PORT0", "instances": 3,
       "portDefinitions": [{"port": 0, "labels": {"VIP_0": "/web:80"}}],
       "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/health", "delaySeconds": 0,
                         "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20}]}
failures = []


def check(what, holds, detail=""):
    print(("ok      " if holds else "FAILED  ") + what, flush=True)
    if not holds:
        failures.append(what)
        print(detail, flush=True)


def dev(command, *arguments):
    """Runs a muster-dev command. A failure raises, except for commands whose exit status the tests inspect."""
    done = subprocess.run([DEV, command, "--name", NAME, *map(str, arguments)], capture_output=True, text=True, timeout=LIMIT + 30)
    if done.returncode != 0 and command not in ("exec", "logs", "start-agent"):
        raise RuntimeError(f"muster-dev {command} {arguments} exited with {done.returncode}: {done.stdout}{done.stderr}")
    return done


def on(node, *command):
    return dev("exec", node, "--", *command).stdout


def get(path, node):
    text = on(node, "curl", "-sf", "-m", "10", f"http://localhost:61421{path}")  # 503: it does not know yet
    return json.loads(text) if text else {}


def muster_json(node, *arguments):
    """Returns the exit status and the output of `muster ARGUMENTS --json`. The output is {} if the command printed none."""
    done = dev("exec", node, "--", MUSTER, *arguments, "--json")
    return done.returncode, json.loads(done.stdout or "{}")


def scrape(node):
    return on(node, "curl", "-sf", "-m", "10", "http://localhost:61421/metrics")


def metric(node, series):
    """Returns None if the series is absent or the daemon is unreachable."""
    return metric_value(scrape(node), series)


def problems(node):
    """Returns the node's problem texts by kind, or None if the daemon is unreachable."""
    status = get("/v1/status", node)
    return {one["kind"]: one["text"] for one in status["problems"]} if status else None


def has_problem(node, kind, *identifiers, command=("status",)):
    """Returns true if the node has this problem, its text contains the identifiers, and `muster COMMAND` prints that text."""
    text = (problems(node) or {}).get(kind)
    return bool(text) and mentions(text, *identifiers) and text in on(node, MUSTER, *command)


def lacks_problem(node, kind):
    """Returns true only if the daemon responds and does not report this problem."""
    found = problems(node)
    return found is not None and kind not in found


def task_states(app):
    """Returns the states of an app's tasks according to muster-dev, independently of any daemon."""
    return [task["state"] for task in json.loads(dev("ps", "--json").stdout)["tasks"] if task["app"] == app]


def backends(node):
    """Returns the number of active backends of /web on a node, or -1 if the daemon is unreachable or not ready."""
    vips = get("/v1/vips", node)
    if vips == {}:
        return -1
    return sum(backend["weight"] > 0 for vip in vips if vip["vip"].startswith("web.") for backend in vip["backend"])


def publisher():
    return next((node for node in NODES if get("/v1/status", node).get("gossip", {}).get("role") == "publisher"), None)


def fault(address, *steps):
    """Makes the emulated master or agent there fail."""
    text = on(1, "curl", "-s", "-m", "10", "-d", json.dumps(list(steps)), f"http://{address}/dev/faults")
    check(f"{address} takes {json.dumps(steps)[:70]}", text == "done", text)


def until(what, condition, detail=lambda: ""):
    """Waits for the condition. A timeout ends the test."""
    end = time.monotonic() + LIMIT
    while time.monotonic() < end:
        if condition():
            return check(what, True)
        time.sleep(0.1)
    check(what, False, detail())
    raise WaitFailed(what)


def show_logs(cluster_log):
    print("--- muster-dev\n" + cluster_log.read_text(errors="replace")[-3000:])
    for node in NODES:
        print(f"--- node {node}\n" + dev("logs", node).stdout[-3000:], flush=True)
    for node in NODES:
        print(f"--- status of node {node}\n{get('/v1/status', node)}", flush=True)


def run(walk, *options):
    """Starts the cluster with `options` for muster-dev, runs `walk` and exits. After a failure it prints the daemons' logs."""
    require_namespaces()
    require_programs("curl", "ip", "nft")
    with tempfile.TemporaryDirectory() as folder:
        definition, log = pathlib.Path(folder, "web.json"), pathlib.Path(folder, "log")
        definition.write_text(json.dumps(APP))
        with open(log, "w") as output:
            cluster = subprocess.Popen([DEV, "--name", NAME, "--nodes", str(len(NODES)), *options, "--muster", MUSTER, str(definition)],
                                       stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        finished = False
        try:
            dev("wait", "--seconds", LIMIT)
            walk()
            finished = True
        except WaitFailed:
            pass  # already counted as a failure
        finally:
            try:
                if failures or not finished:
                    show_logs(log)
            finally:
                cluster.terminate()
                cluster.wait(LIMIT)
    print(f"{len(failures)} failed" + "".join(f"\n  {what}" for what in failures))
    sys.exit(1 if failures else 0)
