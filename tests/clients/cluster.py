"""What the tests with real clients share: a cluster of muster-dev, commands on its nodes, checks."""

import contextlib
import pathlib
import re
import subprocess
import time

from testkit import LIMIT, checks, find_program, poll, require_programs
from testkit.cluster import Cluster as DevCluster

ZONE = "marathon.l4lb.thisdcos.directory"
# A task told to end goes on answering for a moment, as docs/guides/deployments.md advises: the nodes learn of its
# end at the same time as it does. Longer than advised: a server may need a second for a connection
# that it has accepted, where it shares two processors with a cluster.
LINGER = "trap 'sleep 4; kill -TERM $p' TERM; while kill -0 $p 2>/dev/null; do wait $p; done"


class Cluster(DevCluster):
    """`apps` is a list, or a function of the cluster's directory. `failures` lists the checks that failed."""

    def __init__(self, dev, muster, apps, nodes=2):
        super().__init__([], nodes=nodes, build=pathlib.Path(dev).parent, daemon=muster)
        self.check, self.failures = checks.check, checks.failures
        self._create_apps = apps if callable(apps) else lambda _: apps

    def _write_files(self):
        self.directory.chmod(0o755)  # PostgreSQL does not run as root
        self._apps = self._create_apps(self.directory)
        return super()._write_files()

    def _exec(self, where, command):
        node, container = where
        return [self.dev_path, "exec", "--name", self.name, str(node), *(["--container"] if container else []), "--", *map(str, command)]

    def on(self, where, *command, timeout=LIMIT):
        """Runs `command` at `where` (HOST or CONTAINER); what it did, with stdout and stderr."""
        return subprocess.run(self._exec(where, command), capture_output=True, text=True, timeout=timeout)

    @contextlib.contextmanager
    def beside(self, where, *command):
        """`command` runs while the block does, and is awaited after it: .out, .err, .returncode."""
        process = subprocess.Popen(self._exec(where, command), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        try:
            yield process
            process.out, process.err = process.communicate(timeout=LIMIT)
        finally:
            if process.poll() is None:
                process.kill()
                process.communicate()

    @contextlib.contextmanager
    def until_done(self, where, command):
        """The shell's `command` again and again while the block runs; .runs, and .failed with what each said."""
        stop = self.directory / "stop"
        stop.unlink(missing_ok=True)
        script = (f'while [ ! -e {stop} ]; do if out=$({command} 2>&1); then echo good; else '
                  'echo "bad $? $(printf %s "$out" | tr "\\n" " ")"; fi; sleep 0.02; done')
        with self.beside(where, "sh", "-c", script) as process:
            time.sleep(0.5)  # some before the change
            yield process
            time.sleep(1)  # and some after
            stop.touch()
        lines = process.out.splitlines()
        process.runs, process.failed = len(lines), [line for line in lines if line != "good"]

    def until(self, what, condition):
        return poll(condition) or self.check(what, False, f"not within {LIMIT} s")

    def scale(self, app, count):
        """Until every node balances over `count` instances."""
        self.dev("scale", app, count)
        for node in self.nodes:
            self.until(f"{app} has {count} backends on node {node}", lambda: self.backends(node, app.lstrip("/")) == count)

    def kill(self, app):
        """kill -9 of an instance that serves; until another one is there and every node knows."""
        count = self.backends(1, app.lstrip("/"))
        before = self.running(app)
        self.dev("kill", "--app", app, "--instance", 1, "--signal", "KILL")
        self.until(f"another instance of {app} runs", lambda: self.running(app) != before)
        self.scale(app, count)

    def running(self, app):
        return {t["task"] for t in self.tasks(app) if t["pid"]}

    def restart_daemon(self, node=1):
        """kill -9 of a node's muster, and another one; until it is ready."""
        self.dev("kill-agent", node)
        self.until("the daemon is gone", lambda: self.on((node, False), "curl", "-s", "-m", "2", "http://localhost:61421/healthz").returncode != 0)
        self.dev("start-agent", node)
        self.until("the daemon is back", lambda: self.on((node, False), "curl", "-sf", "-m", "2", "http://localhost:61421/readyz").returncode == 0)


HOST, CONTAINER = (1, False), (2, True)
PLACES = [(HOST, "node"), (CONTAINER, "container")]


def app(name, command, instances=2, labels=None, protocol="tcp", port=None, health="MESOS_TCP", **more):
    """A Marathon app of host networking with one port, behind the VIP name:port."""
    out = {"id": f"/{name}", "cmd": command, "instances": instances, "cpus": 0.1, "mem": 32, "taskKillGracePeriodSeconds": 15,
           "portDefinitions": [{"port": 0, "name": name, "protocol": protocol, "labels": labels or {"VIP_0": f"/{name}:{port}"}}], **more}
    if health:
        out["healthChecks"] = [{"protocol": health, "portIndex": 0, "delaySeconds": 0, "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20}]
        if health == "MESOS_HTTP":
            out["healthChecks"][0]["path"] = "/health"
    return out


def web(instances=3):
    return app("web", "exec muster-dev serve --http $PORT0", instances, port=80, health="MESOS_HTTP")


def needs(*programs):
    """What the shell would run for each; ends the test, with the reason, where one is not installed."""
    require_programs(*programs)
    return [find_program(name) for name in programs]


def numbers(pattern, text):
    return [float(n) for n in re.findall(pattern, text)]
