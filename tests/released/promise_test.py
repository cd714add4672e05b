#!/usr/bin/env python3
"""Checks that a build keeps the last release's interfaces, and opens the state of all: promise_test.py BUILD [--record VERSION STATE]

Each directory next to this file records one release. state/ is the state directory of one of its daemons, and the key `state` of
promise.json lists the DNS records in it. For the last release, promise.json also lists the interfaces. To record a new release, run
--record once with the release's BUILD directory and the STATE directory of a daemon that has run with an overlay network and a container.
That also removes the interfaces of the previous release. Delete entries that depend on timing or on the compiler, such as `.waiting_for[]`
and libstdc++. Other tests read the remaining files: `empty_apps` of an edge node with two suspended apps, `bird.conf`, and the files of
`muster resolv install` for each resolver in `resolver-*`.

The test compares commands and options, configuration keys and their defaults, exit statuses, HTTP routes with their JSON
keys and types, metrics and their labels, the files of the package, and the DNS records served from the saved state alone.
Additions are allowed. If an interface has to change, remove it from promise.json and describe the upgrade step in the changelog.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from testkit import poll, require_namespaces  # noqa: E402
from testkit.cluster import Cluster  # noqa: E402
from testkit.releases import RELEASES  # noqa: E402

HERE = pathlib.Path(__file__).resolve().parent
LIMIT = 60  # seconds until a cluster exposes all recorded values, even on a busy machine
# The keys of these objects are DNS names, which vary between clusters.
DNS_NAME_KEYS = re.compile(r"\.Records\.(As|AAAAs|SRVs|PTRs)\.[^.]+")
PATHS = ("v1/status", "v1/vips", "v1/tasks", "v1/nodes", "v1/records", "v1/changes", "v1/version", "v1/config", "v1/enumerate",
         "v1/axfr", "v1/hosts/web.marathon.mesos", "v1/services/_web._tcp.marathon.mesos", "healthz", "readyz",
         "v1/networks", "v1/edge", "v1/calls", "v1/connectivity", "v1/connections?app=web", "v1/arrived?app=web", "v1/policy",
         "v1/apps", "v1/diagnosis/app?app=web", "v1/diagnosis/vips?vip=web:80", "v1/prometheus", "v1/vips?summary=true")
# Commands that run in a private namespace without a daemon.
COMMANDS_WITHOUT_DAEMON = ("--version", "--help", "", "nosuch", "--nosuch", "status", "vips", "tasks", "members", "changes", "records", "keys", "vip", "vip web:80",
          "trace web:80", "resolve", "agent --config /nonexistent", "check-config /nonexistent", "check-config {good}",
          "check-config {bad}", "import /nonexistent", "cleanup --nosuch")
# Commands that run against a ready daemon.
COMMANDS_WITH_DAEMON = ("status", "vips", "tasks", "members", "changes", "records", "keys", "vip web:80", "vip nosuch:80", "trace web:80",
          "resolve web.marathon.mesos", "resolve nosuch.marathon.mesos", "status --json", "vips --json", "networks", "edge", "calls",
          "connectivity", "wait web", "policy")
APPS = ({"id": "/web", "cmd": "exec muster-dev serve --http $PORT0", "instances": 2,
         "portDefinitions": [{"name": "web", "labels": {"VIP_0": "/web:80"}}],
         "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/health", "delaySeconds": 0, "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 20}]},
        {"id": "/echo", "cmd": "exec muster-dev serve --udp $PORT0", "portDefinitions": [{"protocol": "udp", "labels": {"VIP_0": "/echo:7000"}}]})


def capture(*command, **more):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=120, **more)


def help_terms(text):
    """Returns the options, option values, positional arguments and subcommands of a help page."""
    found, section = set(re.findall(r"(?<![\w-])--?[a-z][a-z-]*", text)), ""
    for line in text.splitlines():
        if line and not line[0].isspace():
            section = line
        elif section.endswith(":") and not section.startswith(("Options", "Usage", "Example")) and re.match(r"  [A-Za-z]", line):
            found.add(line.split()[0])
        found.update(value for list_ in re.findall(r"\{([a-z,-]+)\}", line) for value in list_.split(","))
    return sorted(found)


def help_pages(build):
    pages = {}
    for program in ("muster", "muster-dev"):
        text = capture(build / program, "--help").stdout
        pages[program] = help_terms(text)
        for command in set(re.findall(r"^  ([a-z][a-z-]*) {2,}\S", text, re.M)) & set(pages[program]):
            pages[f"{program} {command}"] = help_terms(capture(build / program, command, "--help").stdout)
    return pages


def defaults(build):
    """Returns the default of each configuration key, or "" if the reference describes the default in prose."""
    reference = capture(build / "muster", "check-config", "--reference", "--markdown").stdout
    return {key: value if re.fullmatch("`[^`]*`", value) else "" for key, value in re.findall(r"^\| `([^`]+)` \| (.*?) \|", reference, re.M)}


def package_files(build):
    with tempfile.TemporaryDirectory() as directory:
        done = capture("cmake", "--install", build, "--prefix", "/usr", "--component", "server", env={**os.environ, "DESTDIR": directory})
        if done.returncode:
            raise RuntimeError(f"cmake --install: {done.stdout}{done.stderr}")
        files = ["/" + str(path.relative_to(directory)) for path in pathlib.Path(directory).rglob("*") if path.is_file()]
        files = [re.sub("^/usr(/etc/|/lib/systemd/)", r"\1", file) for file in files]  # as deploy/package/pack lays them out
        return sorted(file for file in files if not re.match("/usr/share/doc/.*[.]md$", file))  # pages are merged and renamed


def shape(value, at="", found=None):
    """Maps the path of each value in a JSON document to its types. The elements of a list share one path."""
    found = {} if found is None else found
    kind = "number" if isinstance(value, (int, float)) and not isinstance(value, bool) else type(value).__name__
    found.setdefault(at, set()).add(kind)
    for part, child in value.items() if isinstance(value, dict) else (("[]", child) for child in value) if isinstance(value, list) else ():
        path = f"{at}.{part}" if isinstance(value, dict) else at + part
        shape(child, DNS_NAME_KEYS.sub(r".Records.\1.*", path), found)
    return found


def metrics(text):
    """Returns each metric's type, and the label names of its series."""
    found = dict.fromkeys((f"{name} is a {kind}" for name, kind in re.findall(r"^# TYPE (\S+) (\S+)$", text, re.M)))
    for name, labels in re.findall(r"^([a-z_]+)(\{[^}]*\})? ", text, re.M):
        found[f"{name}{{{','.join(sorted(re.findall(r'([a-z_]+)=', labels)))}}}"] = None
    return list(found)


@contextlib.contextmanager
def daemon(build, state):
    """Runs a daemon from `state`, if given, in a namespace without a master. Yields a function that runs commands there."""
    namespace = f"released{os.getpid()}"
    with tempfile.TemporaryDirectory() as directory:
        if state:
            shutil.copytree(state, f"{directory}/state")
        pathlib.Path(directory, "muster.toml").write_text(
            '[node]\naddress = "10.66.0.1"\n[mesos]\nmasters = ["http://10.66.0.250:5050"]\n[dns]\nupstreams = []\n[lb]\nenabled = false\n'
            f'[control]\nsocket = "{directory}/control.sock"\n[state]\ndirectory = "{directory}/state"\n')
        inside = ("ip", "netns", "exec", namespace)
        capture("ip", "netns", "add", namespace)
        process = None
        try:
            for command in ("link set lo up", "address add 10.66.0.1/32 dev lo"):
                capture(*inside, "ip", *command.split())
            if state:
                process = subprocess.Popen([*inside, build / "muster", "agent", "--config", f"{directory}/muster.toml"], stderr=subprocess.DEVNULL)
            yield lambda *command: capture(*inside, *command)
        finally:
            if process:
                process.terminate()
                process.wait(30)
            capture("ip", "netns", "del", namespace)


def served_records(build, state, wanted=()):
    """Returns the DNS records that a daemon serves from `state`, after waiting for the `wanted` ones."""
    found = []

    def has_wanted_records():
        nonlocal found
        with contextlib.suppress(ValueError, KeyError):
            records = json.loads(run("curl", "-s", "-m", "5", "http://localhost:61421/v1/records?limit=100000").stdout)["records"]
            # The local node's records come from the configuration, not from the saved state.
            found = sorted({f"{r['name']} {r['type']} {r['data']}" for r in records if "10.66.0.1" not in str(r["data"])})
        return found and set(wanted) <= set(found)

    with daemon(build, state) as run:
        poll(has_wanted_records, LIMIT, interval=0.2)
    return found


def statuses(run, muster, commands, **files):
    return {command: run(muster, *command.format(**files).split()).returncode for command in commands}


def statuses_without_daemon(build):
    with tempfile.TemporaryDirectory() as directory, daemon(build, None) as run:
        good, bad = pathlib.Path(directory, "good.toml"), pathlib.Path(directory, "bad.toml")
        good.write_text('[mesos]\nmasters = ["http://10.0.0.1:5050"]\n')
        bad.write_text('[mesos]\nmasters = 3\n')
        return statuses(run, build / "muster", COMMANDS_WITHOUT_DAEMON, good=good, bad=bad)


def observe_cluster(build, recorded):
    """Returns the HTTP statuses, JSON shapes, metrics and exit statuses of a cluster's first node.

    Waits until the node has shown the `recorded` interfaces. Without a recording, observes it for 15 s.
    """
    found = {}

    def has_recorded_interfaces():
        nonlocal found
        found = sample_node(build, cluster.name, found)
        return recorded and not missing_interfaces(recorded, found)

    with Cluster(APPS, nodes=2, build=build) as cluster:
        poll(has_recorded_interfaces, LIMIT if recorded else 15, interval=0.5)
        return {**found, "statuses": statuses(lambda *command: cluster.run(1, *command), build / "muster", COMMANDS_WITH_DAEMON)}


def sample_node(build, name, before):
    """Queries every route once and merges the result with `before`, because some keys appear only at times."""
    def on(*command):
        return capture(build / "muster-dev", "exec", "--name", name, "1", "--", *command).stdout
    on("curl", "-s", "-m", "5", "http://web.marathon.l4lb.thisdcos.directory/")
    on("dig", "+short", "+tries=1", "web.marathon.mesos")
    routes, shapes = {}, {path: {at: set(kinds) for at, kinds in found.items()} for path, found in before.get("json", {}).items()}
    for path in PATHS:
        *body, code = on("curl", "-s", "-m", "10", "-w", "\n%{http_code}", f"http://localhost:61421/{path}").rsplit("\n", 1)
        routes[path] = code
        with contextlib.suppress(ValueError):
            shape(json.loads(body[0]), "", shapes.setdefault(path, {}))
    series = set(before.get("metrics", ())) | set(metrics(on("curl", "-s", "-m", "10", "http://localhost:61421/metrics")))
    return {"routes": routes, "json": {path: {at: sorted(kinds) for at, kinds in found.items()} for path, found in shapes.items()},
            "metrics": sorted(series)}


def missing_interfaces(recorded, current):
    gone = [f"/{path} returns {current['routes'].get(path)}, and {code} before" for path, code in recorded["routes"].items() if current["routes"].get(path) != code]
    for path, keys in recorded["json"].items():
        for at, kinds in keys.items():
            kinds_now = set(current["json"].get(path, {}).get(at, ()))
            if not kinds_now:
                gone.append(f"/{path}: the key {at} is gone")
            elif (new_kinds := kinds_now - {"NoneType"} - set(kinds)) and set(kinds) != {"NoneType"}:
                gone.append(f"/{path}: {at} is a {' or '.join(sorted(new_kinds))}, and was a {' or '.join(kinds)}")
    return gone + [f"metrics: {series} is gone" for series in recorded["metrics"] if series not in current["metrics"]]


def differing(what, recorded, current):
    return [f"{what} {key}: {current.get(key, 'gone')}, and {value} before" for key, value in recorded.items() if current.get(key) != value]


def observe_build(build, recorded=None):
    """Returns the build's interfaces in the format of promise.json, except for those that depend on saved state."""
    return {"help": help_pages(build), "defaults": defaults(build), "lonely": statuses_without_daemon(build), "package": package_files(build),
            **observe_cluster(build, recorded)}


def compare(recorded, current):
    gone = [f"{page}: {word} is gone" for page, known in recorded["help"].items() for word in known if word not in current["help"].get(page, ())]
    known = current["defaults"]
    gone += [f"muster.toml: {key} is gone" for key in recorded["defaults"] if key not in known]
    gone += differing("muster.toml: the default of", {key: value for key, value in recorded["defaults"].items() if value and key in known}, known)
    gone += differing("exit status without a daemon: muster", recorded["lonely"], current["lonely"])
    gone += [f"the package: {file} is gone" for file in sorted(set(recorded["package"]) - set(current["package"]))]
    return gone + missing_interfaces(recorded, current) + differing("exit status with a daemon: muster", recorded["statuses"], current["statuses"])


def read_recording(version):
    return json.loads((HERE / version / "promise.json").read_text())


def write_recording(version, recording):
    (HERE / version / "promise.json").write_text(json.dumps(recording, indent=1, sort_keys=True) + "\n")


def record(build, version, state):
    (HERE / version).mkdir()
    shutil.copytree(state, HERE / version / "state")
    write_recording(version, {**observe_build(build), "state": served_records(build, HERE / version / "state")})
    for earlier in set(RELEASES) - {version}:
        write_recording(earlier, {"state": read_recording(earlier)["state"]})


def main():
    require_namespaces()
    build = pathlib.Path(sys.argv[1]).resolve()
    if len(sys.argv) == 5 and sys.argv[2] == "--record":
        record(build, sys.argv[3], pathlib.Path(sys.argv[4]))
        return 0
    broken = 0
    for path in sorted(HERE.glob("*/promise.json")):
        version = path.parent.name
        recorded = read_recording(version)
        served = served_records(build, path.parent / "state", recorded["state"])
        gone = [f"saved state: {record} is gone" for record in sorted(set(recorded["state"]) - set(served))]
        if "routes" in recorded:
            gone += compare(recorded, observe_build(build, recorded))
        broken += len(gone)
        print(f"{version}: {len(gone)} incompatible changes", *gone, sep="\n  ")
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
