"""A Kubernetes API server with etcd. No controller runs."""

import contextlib
import http.client
import json
import pathlib
import secrets
import ssl
import subprocess
from typing import Any

from .netns import Namespace
from .programs import run
from .waiting import wait_until

PORT = 6443
ETCD_URL = "http://127.0.0.1:2379"

Json = dict[str, Any]


class KubernetesApi:
    """Runs `etcd` and `kube-apiserver` from the directory `programs`, at `address` in the namespace, until `cleanup` closes."""

    def __init__(self, cleanup: contextlib.ExitStack, programs: pathlib.Path, directory: pathlib.Path, namespace: Namespace, address: str,
                 service_range: str) -> None:
        self.cleanup, self.directory, self.namespace, self.address = cleanup, directory, namespace, address
        self.token = secrets.token_hex()
        self.certificate = directory / "certificates/apiserver.crt"
        self.log = directory / "api-server.log"
        key, tokens = directory / "service-accounts.key", directory / "tokens.csv"
        run("openssl", "genrsa", "-out", key, 2048, check=True)
        tokens.write_text(f"{self.token},test,1,system:masters\n")
        self.start(programs / "etcd", f"--data-dir={directory}/etcd", f"--listen-client-urls={ETCD_URL}", f"--advertise-client-urls={ETCD_URL}")
        self.start(programs / "kube-apiserver", f"--etcd-servers={ETCD_URL}", f"--bind-address={address}", f"--advertise-address={address}",
                   f"--cert-dir={self.certificate.parent}", f"--token-auth-file={tokens}", "--authorization-mode=AlwaysAllow",
                   f"--service-cluster-ip-range={service_range}", f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
                   f"--service-account-issuer=https://{address}", "--endpoint-reconciler-type=none", "--enable-priority-and-fairness=false")
        wait_until(self.is_ready, "the API server is ready", detail=lambda: self.log.read_text()[-2000:])

    def start(self, *command: object) -> None:
        with self.log.open("ab") as log, self.namespace.entered():
            process = subprocess.Popen([str(word) for word in command], stdout=log, stderr=log)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)

    def connect(self) -> contextlib.closing[http.client.HTTPSConnection]:
        connection = http.client.HTTPSConnection(self.address, PORT, timeout=60, context=ssl.create_default_context(cafile=self.certificate))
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
            for path in ("/readyz", "/api/v1/namespaces/default/services/kubernetes"):  # the server creates this service last
                self.send(connection, "GET", path).read()
            return True
        return False

    def write_kubeconfig(self, name: str) -> pathlib.Path:
        path = self.directory / f"{name}.kubeconfig"
        path.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://{self.address}:{PORT}", "certificate-authority": str(self.certificate)}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        return path
