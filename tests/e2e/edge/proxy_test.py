"""The HAProxy and nginx configurations in examples/proxies expose a VIP, and need no reload when its backends change."""

import pathlib
import subprocess
import sys

import pytest

from testkit import SOURCE, find_program, require_programs, run, wait_until
from testkit.cluster import WEB_APP, Cluster
from testkit.logs import watch_log

HOST = "www.example.org"
# As docs/guides/deployments.md advises, a task keeps serving for a moment after SIGTERM.
GRACEFUL_APP = {**WEB_APP, "taskKillGracePeriodSeconds": 15,
                "cmd": "muster-dev serve --http $PORT0 & p=$!; trap 'sleep 2; kill -TERM $p' TERM; "
                       "while kill -0 $p 2>/dev/null; do wait $p; done"}

# Sends HTTPS requests on new connections until its standard input ends. Prints the numbers of requests and failures.
CLIENT = """
import socket, ssl, sys, threading, time
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
context = ssl.create_default_context(cafile=sys.argv[2])
requests, failures = 0, []
while not ended.is_set() or requests <= 30:
    requests += 1
    try:
        with socket.create_connection((sys.argv[1], 443), timeout=20) as plain:
            with context.wrap_socket(plain, server_hostname=sys.argv[3]) as server:
                server.sendall(f"GET / HTTP/1.1\\r\\nHost: {sys.argv[3]}\\r\\nConnection: close\\r\\n\\r\\n".encode())
                response = b"".join(iter(lambda: server.recv(65536), b""))
                if not response.startswith(b"HTTP/1.1 200"):
                    failures.append(response[:60])
    except Exception as error:
        failures.append(repr(error))
    time.sleep(0.005)
print(requests, len(failures), *failures[:3])
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster([GRACEFUL_APP]) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def certificate(module_directory):
    """A self-signed certificate and its key, in one file."""
    require_programs("openssl")
    module_directory.chmod(0o755)  # nginx's worker is not root
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", 2, "-subj", f"/CN={HOST}",
        "-addext", f"subjectAltName=DNS:{HOST}", "-keyout", "key", "-out", "cert", cwd=module_directory, check=True)
    path = module_directory / "certs" / f"{HOST}.pem"
    path.parent.mkdir()
    path.write_text((module_directory / "cert").read_text() + (module_directory / "key").read_text())
    return path


@pytest.fixture(scope="module", params=["haproxy", "nginx"])
def proxy(request, cluster, certificate, module_directory):
    """The proxy's process on node 1."""
    require_programs(request.param)
    log_path = module_directory / f"{request.param}.log"
    with (log_path.open("w") as log, watch_log(f"{request.param} log", log_path),
          cluster.background(1, *configure(request.param, module_directory), stdout=log, stderr=log) as process):
        wait_until(lambda: responding_tasks(cluster, certificate), "the proxy responds")
        yield process


def configure(name, directory):
    """Writes the documented configuration, and returns the command that runs the proxy in the foreground."""
    example, = (SOURCE / "examples/proxies").glob(f"{name}.*")
    documented = example.read_text().replace(f"/etc/{name}/certs", str(directory / "certs"))
    path = directory / f"{name}.conf"
    if name == "haproxy":
        defaults = pathlib.Path("/etc/haproxy/haproxy.cfg").read_text().split("\ndefaults\n", 1)[1]
        path.write_text(f"defaults\n{defaults}\n{documented}")
        return [find_program(name), "-db", "-f", path]
    path.write_text("daemon off; worker_processes 1; pid nginx.pid; events {}\nhttp { access_log off;\n" + documented + "}\n")
    return [find_program(name), "-e", "stderr", "-p", directory, "-c", path]


def curl(cluster, *arguments):
    """Sends requests to the proxy from another node."""
    return cluster.output(3, "curl", "-sS", "-m", "20", "--resolve", f"{HOST}:443:10.66.0.1", "--resolve", f"{HOST}:80:10.66.0.1", *arguments)


def responding_tasks(cluster, certificate):
    """Returns the number of different tasks that respond to 40 HTTPS requests."""
    output = curl(cluster, "--cacert", certificate, "-H", "Connection: close", f"https://{HOST}/?[1-40]")
    return len({line for line in output.splitlines() if line.startswith("task ")})


def test_https_requests_reach_every_task(cluster, certificate, proxy):
    cluster.scale_web(3)
    wait_until(lambda: responding_tasks(cluster, certificate) == 3)


def test_http_is_redirected_to_https(cluster, proxy):
    assert curl(cluster, "-o", "/dev/null", "-w", "%{http_code} %{redirect_url}", f"http://{HOST}/a?b") == f"301 https://{HOST}/a?b"


def test_no_request_fails_while_tasks_change_and_the_daemon_restarts(cluster, certificate, proxy):
    with cluster.background(3, sys.executable, "-c", CLIENT, "10.66.0.1", certificate, HOST,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as client:
        cluster.scale_web(6)
        wait_until(lambda: responding_tasks(cluster, certificate) == 6, "all six tasks respond through the proxy")
        cluster.dev("scale", "/web", 2)
        cluster.wait_for_backends(2)
        with cluster.daemon_killed(1):
            assert responding_tasks(cluster, certificate) == 2
        cluster.wait_for_backends(2, nodes=[1])
        wait_until(lambda: len(cluster.tasks("/web")) == 2, "the four removed tasks have exited")
        output = client.communicate(timeout=60)[0]
    requests, failures = map(int, output.split()[:2])
    assert requests > 30 and failures == 0, output
    assert proxy.poll() is None
