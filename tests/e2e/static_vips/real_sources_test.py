"""A real Consul, and a real CoreDNS with a Kubernetes API server, as sources. `tests/stage sources` installs them."""

import contextlib
import json
import pathlib
import time
import urllib.request

import pytest

from testkit import SOURCE, skip, wait_until
from testkit.cluster import Cluster, app
from testkit.kubernetes import KubernetesApi
from testkit.logs import watch_log
from testkit.second_platform import declare, guide_samples, outside_backends, platform, vip_endpoint, wait_for_share
from testkit.sources import Backends, send_requests, steady_client

PROGRAMS = SOURCE / "build/sources/bin"
if not (PROGRAMS / "consul").exists():
    skip("Consul and CoreDNS are not installed; `tests/stage sources` installs them")

CONSUL, COREDNS = "10.88.0.1", "10.88.0.53"
ZONES, ENTRY = guide_samples()[0].split("\n\n", 1)
WEB = app()
WEB["portDefinitions"][0]["labels"]["VIP_0_POLICY"] = "round_robin"


def instances(count, ports=(8080,)):
    return {(f"10.88.1.{number + 1}", ports[number % len(ports)]) for number in range(count)}


class Site:
    def __init__(self, stack):
        self.stack = stack
        self.cluster = stack.enter_context(Cluster([WEB], config=f'{ZONES}\n"consul" = ["{CONSUL}:8600"]\n'))
        self.host = stack.enter_context(platform(self.cluster))
        self.servers = stack.enter_context(Backends(self.host))
        self.cluster.wait_for_backends(3)
        self.vip = vip_endpoint(self.cluster)

    def start(self, program, *arguments):
        log = self.cluster.directory / f"{program}.log"
        self.stack.enter_context(watch_log(program, log))
        output = self.stack.enter_context(log.open("w"))
        self.stack.enter_context(self.host.background(PROGRAMS / program, *arguments, stdout=output, stderr=output))

    def wait_for(self, endpoints, name="web.marathon"):
        wait_until(lambda: all(outside_backends(self.cluster, node, name) == endpoints for node in self.cluster.nodes),
                   f"all nodes have {len(endpoints)} backends", detail=lambda: outside_backends(self.cluster, 1, name))

    def requests(self, count, endpoint=None):
        with self.cluster.entered(2):
            return send_requests(count, endpoint or self.vip)


@pytest.fixture
def site():
    with contextlib.ExitStack() as stack:
        yield Site(stack)


def put_to_consul(site, path, body=None):
    request = urllib.request.Request(f"http://127.0.0.1:8500/v1/{path}", json.dumps(body).encode(), method="PUT")
    with site.host.entered(), contextlib.suppress(OSError):
        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10).status == 200


@pytest.mark.parametrize("count, enable_truncate", [(10, False), (100, True)])
def test_all_consul_instances_receive_traffic_while_they_are_healthy(site, count, enable_truncate):
    endpoints = instances(count, ports=(8080, 8081, 8082))
    by_address = {(address, 8080) for address, _ in endpoints}
    site.servers.listen(endpoints | by_address)
    site.start("consul", "agent", "-dev", "-log-level=warn", f"-hcl=addresses {{dns = \"{CONSUL}\"}}",
               f"-hcl=dns_config {{enable_truncate = {json.dumps(enable_truncate)}}}")
    for address, port in endpoints:
        service = {"ID": address, "Name": "web", "Address": address, "Port": port}
        wait_until(lambda: put_to_consul(site, "agent/service/register", service), "Consul registers the instance")
    entry = ENTRY.replace("_http._tcp.web.shop.svc.cluster.local", "web.service.consul").replace("canary_percent = 0", "canary_percent = 100")
    declare(site.cluster, entry + '[[vip]]\nname = "db:80"\nbackends = ["web.service.consul:8080"]\n')
    site.wait_for(endpoints)
    site.wait_for(by_address, "db")
    wait_for_share(site.cluster, 100)
    assert site.requests(3 * count).endpoints() == endpoints
    for address, _ in endpoints:
        assert put_to_consul(site, f"agent/service/maintenance/{address}?enable=true")
    wait_for_share(site.cluster, 0)
    assert site.requests(30).percent() == 0


def test_kubernetes_service_with_150_pods_and_its_clients(site):
    pods = instances(150)
    site.servers.listen(pods)
    directory = pathlib.Path(site.cluster.directory)
    api = KubernetesApi(site.stack, PROGRAMS, directory, site.host, "10.88.0.1", "10.96.0.0/16")
    slices = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices"

    def send(method, path, body):
        with api.connect() as connection:
            api.send(connection, method, path, body).read()

    def pod_slice(is_ready):
        return {"metadata": {"name": "web", "labels": {"kubernetes.io/service-name": "web"}}, "addressType": "IPv4",
                "ports": [{"name": "http", "port": 8080}],
                "endpoints": [{"addresses": [address], "conditions": {"ready": is_ready}} for address, _ in pods]}

    send("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    send("POST", "/api/v1/namespaces/shop/services", {"metadata": {"name": "web"}, "spec": {"clusterIP": "None", "ports": [{"name": "http", "port": 8080}]}})
    send("POST", slices, pod_slice(True))
    forwarding = guide_samples("text Corefile")[0].replace("{\n", f"{{\n    bind {COREDNS}\n", 1)
    (directory / "Corefile").write_text(
        f"cluster.local {{\n bind {COREDNS}\n kubernetes cluster.local {{\n  kubeconfig {api.write_kubeconfig('coredns')} test\n }}\n}}\n{forwarding}")
    site.start("coredns", "-conf", directory / "Corefile")
    declare(site.cluster, ENTRY.replace("canary_percent = 0", "canary_percent = 50"))
    site.wait_for(pods)
    wait_for_share(site.cluster, 50)

    changes = site.cluster.get(3, "/v1/changes")
    time.sleep(40)
    assert site.cluster.get(3, "/v1/changes") == changes
    with steady_client(lambda: site.cluster.entered(2), site.vip) as responses:
        for is_ready, percent in ((False, 0), (True, 50)):
            send("PUT", f"{slices}/web", pod_slice(is_ready))
            began = time.monotonic()
            wait_for_share(site.cluster, percent)
            assert time.monotonic() - began < 8
    assert not responses.failures()
    assert site.requests(5000).endpoints() == pods
    assert site.host.run("dig", "+short", f"@{COREDNS}", "web.marathon.l4lb.thisdcos.directory").stdout.strip() == site.vip[0]
