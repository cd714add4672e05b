"""The Kubernetes objects that kube-proxy watches."""
import concurrent.futures
import contextlib
import pathlib
from collections.abc import Iterable
from typing import Any

from kube.topology import API_ADDRESS, BACKEND_HOSTS, VIP_RANGE, Node, Topology, backend_port, vip_of
from testkit.kubernetes import KubernetesApi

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


class ApiServer(KubernetesApi):
    """Runs in the backends' namespace."""

    def __init__(self, cleanup: contextlib.ExitStack, programs: pathlib.Path, directory: pathlib.Path, topology: Topology) -> None:
        super().__init__(cleanup, programs, directory, topology.backends, API_ADDRESS, VIP_RANGE)
        with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(self.create_services, (range(first, topology.services, WRITERS) for first in range(WRITERS))))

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
        return self.write_kubeconfig(node.name)

    def set_backends(self, service: int, hosts: Iterable[str]) -> None:
        """Returns after a watcher has received the change, so that the caller's clock excludes the API server and etcd."""
        with self.connect() as watcher, self.connect() as writer:
            events = self.send(watcher, "GET", f"{SLICES}?watch=1&resourceVersion=0&fieldSelector=metadata.name%3Dapp{service}")
            events.readline()  # the current state
            self.send(writer, "PUT", f"{SLICES}/app{service}", slice_object(service, hosts)).read()
            events.readline()
