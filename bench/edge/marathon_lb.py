"""The baseline for edge.change: applies a change as marathon-lb does, with Debian's HAProxy.

All apps are read, the whole configuration is written and compared, `haproxy -c` checks it, and HAProxy
is reloaded. The configuration has marathon-lb's structure: an ACL for each host, a frontend for each service
port, a backend for each app.
"""
import json
import pathlib
import subprocess
import time

from edge.haproxy import Proxy
from edge.mock_cluster import endpoint_of, host_of

HEAD = """global
  maxconn 5000
defaults
  mode http
  timeout connect 3s
  timeout client 30s
  timeout server 30s
"""


def apps_document(running: dict[int, list[int]]) -> bytes:
    """Returns the fields of GET /v2/apps?embed=apps.tasks that configuration() reads."""
    return json.dumps({"apps": [{"id": f"/app{app}", "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host_of(app)},
                                 "portDefinitions": [{"port": 10000 + app}],
                                 "tasks": [{"host": endpoint_of(n)[0], "ports": [endpoint_of(n)[1]], "state": "TASK_RUNNING"} for n in numbers]}
                                for app, numbers in running.items()]}).encode()


def configuration(document: bytes) -> str:
    hosts, frontends, backends = ["frontend marathon_http_in", "  bind 127.0.0.1:8081"], [], []
    for app in sorted(json.loads(document)["apps"], key=lambda app: app["id"]):
        port = app["portDefinitions"][0]["port"]
        name = f"{app['id'][1:]}_{port}"
        host = app["labels"]["HAPROXY_0_VHOST"]
        hosts += [f"  acl host_{name} hdr(host) -i {host}", f"  use_backend {name} if host_{name}"]
        frontends += [f"frontend {name}", f"  bind 127.0.0.1:{port}", f"  use_backend {name}"]
        backends += [f"backend {name}", "  balance roundrobin", "  option forwardfor", "  http-request set-header X-Forwarded-Port %[dst_port]",
                     *(f"  server {task['host']}_{task['ports'][0]} {task['host']}:{task['ports'][0]}" for task in app["tasks"])]
    return HEAD + "\n".join([*hosts, *frontends, *backends]) + "\n"


class MarathonLb:
    """Listens in the caller's network namespace."""

    def __init__(self, directory: pathlib.Path, running: dict[int, list[int]]) -> None:
        self.file = directory / "haproxy.cfg"
        self.file.write_text(configuration(apps_document(running)))
        self.proxy = Proxy(directory, ["-f", str(self.file)])

    def change(self, document: bytes) -> None:
        text = configuration(document)
        if text == self.file.read_text():
            raise RuntimeError("the generated configuration did not change")
        new = self.file.with_suffix(".new")
        new.write_text(text)
        subprocess.run(["haproxy", "-q", "-c", "-f", str(new)], check=True)
        new.rename(self.file)
        before = self.proxy.worker()
        self.proxy.reload()
        while self.proxy.worker() in (before, None):
            time.sleep(0.02)

    def close(self) -> None:
        self.proxy.close()
