"""A Kubernetes API server with etcd, and the objects that kube-proxy watches. No controller runs."""
import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import secrets
import ssl
import subprocess
from collections.abc import Iterable
from typing import Any

from kube.topology import API_ADDRESS, BACKEND_HOSTS, VIP_RANGE, Node, Topology, backend_port, vip_of
from testkit import run, wait_until

PORT = 6443
ETCD_URL = "http://127.0.0.1:2379"
SERVICES = "/api/v1/namespaces/default/services"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
WRITERS = 4  # concurrent requests while the services are created

Json = dict[str, Any]


def service_object(service: int) -> Json:
    address, port = vip_of(service)
    return {"metadata": {"name": f"app{service}"}, "spec": {"clusterIP": address, "ports": [{"name": "http", "port": port}]}}


def slice_object(service: int, hosts: Iterable[str]) -> Json:
    return {"metadata": {"name": f"app{service}", "labels": {"kubernetes.io/service-name": f"app{service}"}}, "addressType": "IPv4",
            "ports": [{"name": "http", "port": backend_port(service)}],
            "endpoints": [{"addresses": [host], "conditions": {"ready": True}} for host in hosts]}


class ApiServer:
    """Runs in the backends' namespace."""

    def __init__(self, cleanup: contextlib.ExitStack, programs: pathlib.Path, directory: pathlib.Path, topology: Topology) -> None:
        self.cleanup, self.directory, self.namespace = cleanup, directory, topology.backends
        self.token = secrets.token_hex()
        self.certificate = directory / "certificates/apiserver.crt"
        self.log = directory / "api-server.log"
        key, tokens = directory / "service-accounts.key", directory / "tokens.csv"
        run("openssl", "genrsa", "-out", key, 2048, check=True)
        tokens.write_text(f"{self.token},bench,1,system:masters\n")
        self.start(programs / "etcd", f"--data-dir={directory}/etcd", f"--listen-client-urls={ETCD_URL}", f"--advertise-client-urls={ETCD_URL}")
        self.start(programs / "kube-apiserver", f"--etcd-servers={ETCD_URL}", f"--bind-address={API_ADDRESS}", f"--advertise-address={API_ADDRESS}",
                   f"--cert-dir={self.certificate.parent}", f"--token-auth-file={tokens}", "--authorization-mode=AlwaysAllow",
                   f"--service-cluster-ip-range={VIP_RANGE}", f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
                   f"--service-account-issuer=https://{API_ADDRESS}", "--endpoint-reconciler-type=none", "--enable-priority-and-fairness=false")
        wait_until(self.is_ready, "the API server is ready", detail=lambda: self.log.read_text()[-2000:])
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(self.create_services, (range(first, topology.services, WRITERS) for first in range(WRITERS))))

    def start(self, *command: object) -> None:
        with self.log.open("ab") as log, self.namespace.entered():
            process = subprocess.Popen([str(word) for word in command], stdout=log, stderr=log)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)

    def connect(self) -> contextlib.closing[http.client.HTTPSConnection]:
        connection = http.client.HTTPSConnection(API_ADDRESS, PORT, timeout=60, context=ssl.create_default_context(cafile=self.certificate))
        with self.namespace.entered():
            connection.connect()
        return contextlib.closing(connection)

    def send(self, connection: http.client.HTTPSConnection, method: str, path: str, body: Json | None = None) -> http.client.HTTPResponse:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        connection.request(method, path, json.dumps(body).encode() if body else None, headers)
        response = connection.getresponse()
        if response.status >= 300:
            raise ConnectionError(f"{method} {path} returned status {response.status}: {response.read()[:500]!r}")
        return response

    def is_ready(self) -> bool:
        with contextlib.suppress(OSError), self.connect() as connection:
            for path in ("/readyz", f"{SERVICES}/kubernetes"):  # the server creates this service last
                self.send(connection, "GET", path).read()
            return True
        return False

    def create_services(self, services: Iterable[int]) -> None:
        with self.connect() as connection:
            for service in services:
                self.send(connection, "POST", SERVICES, service_object(service)).read()
                self.send(connection, "POST", SLICES, slice_object(service, BACKEND_HOSTS)).read()

    def register(self, node: Node) -> pathlib.Path:
        """Creates the Node object, and returns the path of a kubeconfig file."""
        with self.connect() as connection:
            self.send(connection, "POST", "/api/v1/nodes",
                      {"metadata": {"name": node.name}, "status": {"addresses": [{"type": "InternalIP", "address": node.address}]}}).read()
        path = self.directory / f"{node.name}.kubeconfig"
        path.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "bench",
            "clusters": [{"name": "bench", "cluster": {"server": f"https://{API_ADDRESS}:{PORT}", "certificate-authority": str(self.certificate)}}],
            "users": [{"name": "bench", "user": {"token": self.token}}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}]}))
        return path

    def set_backends(self, service: int, hosts: Iterable[str]) -> None:
        """Returns after a watcher has received the change, so that the caller's clock excludes the API server and etcd."""
        with self.connect() as watcher, self.connect() as writer:
            events = self.send(watcher, "GET", f"{SLICES}?watch=1&resourceVersion=0&fieldSelector=metadata.name%3Dapp{service}")
            events.readline()  # the current state
            self.send(writer, "PUT", f"{SLICES}/app{service}", slice_object(service, hosts)).read()
            events.readline()
