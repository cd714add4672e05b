"""A real Prometheus discovers tasks through /v1/prometheus, with the configuration of the manual."""

import json
import re
import subprocess
import time

from testkit import SOURCE, find_program, require_programs, wait_until
from testkit.cluster import Cluster
from testkit.prometheus import ADDRESS, query_rows
from testkit.web import request

require_programs("prometheus")

REFRESH_SECONDS = 2
# Responds to every request with one metric. Prometheus 3 requires the content type.
EXPORTER = ("exec python3 -S -c \"import socket, sys\nserver = socket.create_server(('', int(sys.argv[1])))\nwhile True:\n"
            "  with server.accept()[0] as client: client.recv(4096) and client.send(b'HTTP/1.0 200 OK\\r\\nContent-Type: text/plain\\r\\n\\r\\nanswer 42\\n')\" ")
PORTS = [{"containerPort": 9100, "hostPort": 0, "name": "metrics"}, {"containerPort": 80, "hostPort": 0, "name": "http"}]
APPS = [
    {"id": "/host", "cmd": EXPORTER + "$PORT0", "portDefinitions": [{"port": 0, "name": "metrics"}, {"port": 0, "name": "dns", "protocol": "udp"}]},
    {"id": "/shop/bridge", "cmd": EXPORTER + "9100", "networks": [{"mode": "container/bridge"}], "container": {"type": "MESOS", "portMappings": PORTS}},
    {"id": "/overlay", "cmd": EXPORTER + "9100", "networks": [{"mode": "container", "name": "dcos"}],
     "container": {"type": "MESOS", "portMappings": [{"containerPort": 9100, "name": "metrics"}]}},
    {"id": "/pod", "networks": [{"mode": "container/bridge"}],
     "containers": [{"name": "main", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": EXPORTER + "9100"}},
                     "endpoints": [{**PORTS[0], "protocol": ["tcp"]}]}]},
]
SCRAPED = ["/host", "/overlay", "/pod/main", "/shop/bridge"]


def scraped_apps(cluster):
    return sorted(row["metric"]["app"] for row in query_rows(cluster, "answer and on(instance) up == 1"))


def target_apps(cluster):
    with cluster.entered(1):
        targets = json.loads(request(f"http://{ADDRESS}/api/v1/targets")[1])["data"]["activeTargets"]
    return sorted(target["labels"]["app"] for target in targets)


def test_prometheus_scrapes_every_kind_of_task_and_keeps_its_targets():
    config = re.search("```yaml\n(.*?)```", (SOURCE / "docs/reference/metrics.md").read_text(), re.S)[1].replace("30s", f"{REFRESH_SECONDS}s")
    with Cluster(APPS, nodes=2) as cluster:
        (cluster.directory / "prometheus.yml").write_text("global: {scrape_interval: 1s}\n" + config)
        with cluster.background(1, find_program("prometheus"), f"--config.file={cluster.directory}/prometheus.yml", "--log.level=error",
                                f"--storage.tsdb.path={cluster.directory}/data", f"--web.listen-address={ADDRESS}", stdin=subprocess.DEVNULL):
            with cluster.entered(1):
                wait_until(lambda: request(f"http://{ADDRESS}/-/ready")[0] == 200, "Prometheus is ready")
            wait_until(lambda: scraped_apps(cluster) == SCRAPED, "all tasks are scraped", detail=lambda: cluster.get(1, "/v1/prometheus"))
            assert target_apps(cluster) == SCRAPED
            assert [group["labels"]["__meta_muster_port_name"] for group in cluster.get(1, "/v1/prometheus?app=/host")] == ["metrics"]
            assert cluster.get(1, "/v1/prometheus?port=unknown") == []

            cluster.dev("scale", "/host", 2)
            scaled = ["/host", *SCRAPED]
            wait_until(lambda: len(cluster.get(1, "/v1/prometheus?port=metrics")) == len(scaled), "muster lists the new task")
            wait_until(lambda: scraped_apps(cluster) == scaled, "Prometheus follows")

            # Without saved state, a master or a peer, the daemon has no complete state.
            with cluster.master_stopped(), cluster.daemon_killed(2):
                cluster.dev("kill-agent", 1)
                cluster.run(1, "rm", "/run/muster-dev/state/state")
                cluster.start_daemons(1)
                time.sleep(REFRESH_SECONDS + 6)  # Prometheus applies changes every 5 s
                with cluster.entered(1):
                    assert request("http://localhost:61421/v1/prometheus")[0] == 503
                assert target_apps(cluster) == scaled
