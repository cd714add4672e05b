"""Three hosts that boot systemd and use the overlay, the ingress, direct return and static VIPs, with inside and outside clients.

The network's own namespace routes the outside client to the hosts. Like Docker hosts, they drop forwarded packets by default.
"""

import collections
import contextlib
import itertools
import json
import pathlib
import secrets
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .certificates import self_signed
from .cni import Json, Plugin
from .hosts import CONFIG_FILE, Host, Site
from .lan import BACKEND, BRIDGE, EXTERNAL_NAME, WEB_NAME, WEB_RESPONSE, WEB_URL, WEB_VHOST, host_address
from .mesos import labels, port
from .namespaces import ip
from .netns import NamedNamespace, Namespace
from .outside import DIRECT_RETURN, HASH_FIELDS, OVERLAY_CONFIG
from .outside_traffic import Clients, Servers
from .overlay import dns_query
from .policy import MASTER, TaskMaster, policy_labels, task_document
from .routing import CLIENT, VIP_RANGE
from .waiting import LIMIT, wait_until
from .web import serve_text

PLUGIN, POLICY_FILE = "/usr/libexec/cni/muster-cni", "/etc/muster/conf.d/policy.toml"
CLIENT_GATEWAY, LITERAL_RANGE = "192.0.2.1", "172.30.0.0/24"
LITERAL_VIPS = [f"172.30.0.{number}" for number in range(1, 41)]  # more than the 32 that have their own firewall rules
CONTAINER_PORT, DIRECT_PORT, STATIC_PORT, WEB_PORT, TCP_SERVICE_PORT = 8080, 31001, 31002, 31003, 10000
REQUEST_INTERVAL, REQUEST_TIMEOUT = 0.2, 30  # seconds; the timeout allows for a busy machine
DNS_INTERVAL = 0.02  # seconds; much shorter than a restart of the daemon
DIRECT_APPS = ("direct", "relayed", "rolling-direct")  # on the host network, on the overlay, and with deployments

CONFIG = f"""[mesos]
masters = ["http://{MASTER}:5050"]
[gossip]
join = {json.dumps([host_address(number) for number in (1, 2, 3)])}
key_file = "/etc/muster/gossip.key"
[lb]
{DIRECT_RETURN}forward_accept = true
[edge]
groups = ["external"]
{OVERLAY_CONFIG}[[vip]]
name = "static:80"
backends = ["{BACKEND}:{STATIC_PORT}"]
"""

# Uses the host's resolver, and prints one line for each request.
_NAME_CLIENT = f"""while sleep 0.5; do
  curl -fsS -o /dev/null -m {REQUEST_TIMEOUT} {WEB_URL} 2>&1 && echo ok
  getent ahostsv4 {EXTERNAL_NAME} >/dev/null && echo ok || echo {EXTERNAL_NAME} does not resolve
done"""
_NAME_CLIENT_LOG = "/run/client.log"


class Container(Namespace):
    """A task on the overlay. The host's installed muster-cni attaches it, with the files of `muster network install`."""

    def __init__(self, host: Host, task_id: str, network_labels: dict[str, str]) -> None:
        super().__init__(f"/proc/{host.machine.pid}/root/run/netns/{task_id}")
        self.host, self.id, self.labels = host, task_id, network_labels
        host.sh(f"ip netns add {task_id}")
        result = json.loads(self._call_plugin("ADD"))
        self.address: str = (result["ip4"]["ip"] if "ip4" in result else result["ips"][0]["address"]).partition("/")[0]

    def remove(self) -> None:
        self._call_plugin("DEL")
        self.host.sh(f"ip netns del {self.id}")

    def _call_plugin(self, command: str) -> str:
        plugin = Plugin(PLUGIN, json.loads(self.host.sh("cat /etc/muster/cni/*dcos*")), self.labels)
        environment = plugin.environment(command, self, sandbox=f"/run/netns/{self.id}")
        return self.host.run("env", *(f"{name}={text}" for name, text in environment.items()), PLUGIN, input=plugin.input(), check=True).stdout


class Poller(threading.Thread):
    """Repeats a request in a namespace, without retries. A request fails by raising an exception."""

    def __init__(self, client: Namespace, request: Callable[[], None], interval: float) -> None:
        super().__init__(daemon=True)
        self._client, self._request, self._interval, self._stopping = client, request, interval, threading.Event()
        self.successes = 0
        self.errors: list[str] = []

    def run(self) -> None:
        with self._client.entered():
            while not self._stopping.wait(self._interval):
                try:
                    self._request()
                    self.successes += 1
                except Exception as error:
                    self.errors.append(f"{time.strftime('%X')} {error!r}")

    def stop(self) -> None:
        self._stopping.set()
        self.join()


def greeting(address: str, number: int) -> tuple[str, str]:
    """Connects to one of outside_traffic's servers. Returns its task, and the client address that it sees."""
    with socket.create_connection((address, number), REQUEST_TIMEOUT) as connection, connection.makefile() as lines:
        task, source = lines.readline().split()
    return task, source


def tcp_request(app: str, addresses: Iterable[str], number: int = 80, source: str = "") -> Callable[[], None]:
    """Returns a request that uses the addresses in turn. The app must respond, and see the client as `source` if that is given."""
    targets = itertools.cycle(addresses)

    def request() -> None:
        address = next(targets)
        try:
            task, seen = greeting(address, number)
        except OSError as error:
            raise ConnectionError(f"{address}: {error!r}") from None
        if not task.startswith(f"{app}.") or source not in ("", seen):
            raise ValueError(f"{address}: {task} responded, and saw the client as {seen}")

    return request


def http_request(address: str, number: int, header: str, context: ssl.SSLContext | None = None) -> Callable[[], None]:
    def request() -> None:
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.create_connection((address, number), REQUEST_TIMEOUT))
            if context:
                connection = stack.enter_context(context.wrap_socket(connection, server_hostname=WEB_VHOST))
            connection.sendall(f"GET / HTTP/1.0\r\n{header}\r\n\r\n".encode())
            response = stack.enter_context(connection.makefile()).read()
        assert response.endswith(WEB_RESPONSE), response[:100]

    return request


def dns_request() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(REQUEST_TIMEOUT)
        client.connect(("127.0.0.1", 53))
        client.send(dns_query(WEB_NAME))
        response = client.recv(512)
    assert int.from_bytes(response[6:8], "big") == 2, f"the response does not have both tasks: {response!r}"


class BusySite:
    """Installs `deb` on three new hosts, and starts the apps. `policy` has the keys of [policy]. `cleanup` stops everything."""

    def __init__(self, site: Site, cleanup: contextlib.ExitStack, deb: pathlib.Path, policy: str) -> None:
        self.hosts = [site.add_host() for _ in range(3)]
        self.pollers: dict[str, Poller] = {}
        self.open_connections: dict[str, Clients] = {}
        self._cleanup, self._task_numbers = cleanup, itertools.count()
        self._key, self._certificate = secrets.token_hex(32), self_signed(WEB_VHOST)
        self._add_router()
        self.master = cleanup.enter_context(TaskMaster([host.address for host in self.hosts]))
        self._servers = cleanup.enter_context(Servers())
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: self._install(host, deb.read_bytes(), policy), self.hosts))
        for host in self.hosts:
            host.sh("muster status --wait 60; muster network install; muster resolv install", timeout=2 * LIMIT)
        self._start_apps()

    def _add_router(self) -> None:
        self.outside_client, router = NamedNamespace(), Namespace()
        self._cleanup.callback(self.outside_client.remove)
        ip(f"address add {MASTER}/32 dev {BRIDGE}", f"link add wan up type veth peer name eth0 netns {self.outside_client.name}",
           f"address add {CLIENT_GATEWAY}/24 dev wan", f"route add {LITERAL_RANGE} via {self.hosts[2].address}",
           f"route add {VIP_RANGE} " + " ".join(f"nexthop via {host.address}" for host in self.hosts))
        self.outside_client.ip("link set eth0 up", f"address add {CLIENT}/24 dev eth0", f"route add default via {CLIENT_GATEWAY}")
        for name, value in {"ip_forward": 1, "fib_multipath_hash_fields": HASH_FIELDS, "fib_multipath_hash_policy": 3}.items():
            router.sysctl(f"net.ipv4.{name}", value)

    def _install(self, host: Host, deb: bytes, policy: str) -> None:
        (host.root / "root/first.deb").write_bytes(deb)
        host.install("haproxy", "iptables", "/root/first.deb")
        host.write("/etc/muster/gossip.key", self._key, mode="640", group="muster")
        host.write("/etc/muster/certs/www.pem", self._certificate.pem, mode="600")
        host.write(CONFIG_FILE, CONFIG)
        host.write(POLICY_FILE, f"[policy]\n{policy}\n")
        host.sh("iptables -P FORWARD DROP; echo 1 >/proc/sys/net/ipv4/ip_forward; systemctl enable --now muster")

    # Apps

    def _start_apps(self) -> None:
        first, second, third = self.hosts
        self._servers.serve(Namespace(), STATIC_PORT, "static.0")
        for host in (first, second):
            with host.namespace.entered():
                self._cleanup.enter_context(serve_text("", WEB_PORT, WEB_RESPONSE))
            self._report_host_task(host, "web", port(WEB_PORT, "/web:80"), {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": WEB_VHOST})
            self._servers.serve(host.namespace, DIRECT_PORT, f"direct.{host.name}")
            self._report_host_task(host, "direct", self._direct_port(DIRECT_PORT, "direct"),
                                   {"HAPROXY_GROUP": "external", "HAPROXY_0_PORT": str(TCP_SERVICE_PORT)})
        for host in (second, third):
            self.launch(host, "overlay", port(CONTAINER_PORT, "/overlay:80"))
            self.launch(host, "relayed", self._direct_port(CONTAINER_PORT, "relayed"))
        self.launch(third, "literal", port(CONTAINER_PORT, *(f"{address}:80" for address in LITERAL_VIPS)))
        self.database = self.launch(second, "db", port(CONTAINER_PORT, "/db:80"), policy_labels("db", f"shop:{CONTAINER_PORT}"))
        self.allowed_callers = [self.launch(host, "shop", None, policy_labels("shop")) for host in (first, third)]
        self.denied_caller = self.launch(first, "stranger", None)
        self._rolling_ports = {"rolling": port(CONTAINER_PORT, "/rolling:80"), "rolling-direct": self._direct_port(CONTAINER_PORT, "rolling-direct")}
        self._rolling_tasks = {app: self.launch(first, app, declared) for app, declared in self._rolling_ports.items()}
        self.vips = {app: self._wait_for_backends(app, count) for app, count in
                     {"web": 2, "direct": 2, "overlay": 2, "relayed": 2, "db": 1, "rolling": 1, "rolling-direct": 1, "static": 1}.items()}

    @staticmethod
    def _direct_port(number: int, app: str) -> Json:
        return port(number, labels={"labels": labels({"VIP_0": f"/{app}:80", "VIP_0_POLICY": "direct_return"})})

    def _report_host_task(self, host: Host, app: str, declared: Json, task_labels: dict[str, str]) -> None:
        task = task_document(f"{app}.{host.name}", host.number, [host.address], {}, labels={"labels": labels(task_labels)},
                             discovery={"visibility": "FRAMEWORK", "name": app, "ports": {"ports": [declared]}})
        del task["container"], task["statuses"][0]["container_status"]["network_infos"][0]["name"]
        self.master.start_task(task)

    def launch(self, host: Host, app: str, declared: Json | None, network_labels: dict[str, str] | None = None) -> Container:
        """Starts a task on the overlay. `declared` is its port."""
        container = Container(host, f"{app}.{next(self._task_numbers)}", network_labels or {})
        self._servers.serve(container, CONTAINER_PORT, container.id)
        discovery = {"visibility": "FRAMEWORK", "name": app, "ports": {"ports": [declared] if declared else []}}
        self.master.start_task(task_document(container.id, host.number, [container.address], container.labels, discovery=discovery))
        return container

    def vip(self, host: Host, app: str) -> Json:
        """Returns a host's view of an app's VIP, or {}."""
        return next((one for one in host.api.get("/v1/vips") if one["vip"].startswith(f"{app}.")), {})

    def _wait_for_backends(self, app: str, count: int) -> str:
        """Returns the VIP's address once every host has this number of backends in its kernel."""
        for host in self.hosts:
            host.wait_until(lambda: [one["pending"] for one in self.vip(host, app).get("backend", [])] == [False] * count, f"{app} has {count} backends")
        return str(self.vip(self.hosts[0], app)["address"]).partition(":")[0]

    def deploy(self, host: Host) -> None:
        """Replaces the only task of each rolling app by one on this host."""
        previous = self._rolling_tasks
        self._rolling_tasks = {app: self.launch(host, app, declared) for app, declared in self._rolling_ports.items()}
        for app, task in previous.items():
            self._wait_for_backends(app, 2)
            self.master.end_task(task.id)
            self._wait_for_backends(app, 1)
        self._wait_for_requests(2)  # requests in progress can still use the previous tasks
        for task in previous.values():
            task.remove()

    def move_direct_connections(self, entry: Host) -> None:
        """Routes the VIPs with direct return through this host, including their open connections."""
        ip(*(f"route replace {self.vips[app]} via {entry.address}" for app in DIRECT_APPS))

    # Clients

    def start_clients(self) -> None:
        """Starts each client once its request has succeeded."""
        outside, shop = self.outside_client, self.allowed_callers
        clients = {"outside": outside, **{host.name: host.namespace for host in self.hosts}, **{one.id: one for one in shop}}
        for name, client in clients.items():
            for app in (*DIRECT_APPS, "overlay", "static", "rolling", *(["db"] if client in shop else [])):
                # When a node's last task ends, that node masquerades new connections until it has updated its relay table.
                source = CLIENT if client is outside and app in DIRECT_APPS and app not in self._rolling_tasks else ""
                self._poll(f"{name} to {app}", client, tcp_request(app, [self.vips[app]], source=source))
                if app not in self._rolling_tasks:
                    self._keep_open(f"{name} to {app}", client, self.vips[app])
            self._poll(f"{name} to literal VIPs", client, tcp_request("literal", LITERAL_VIPS))
            self._keep_open(f"{name} to the last literal VIP", client, LITERAL_VIPS[-1])
        for caller in shop:
            self._poll(f"{caller.id} to the address of db", caller, tcp_request("db", [self.database.address], CONTAINER_PORT))
        context = ssl.create_default_context(cadata=self._certificate.certificate)
        for host in self.hosts:
            self._poll(f"HTTP to {host.name}", outside, http_request(host.address, 80, f"Host: {WEB_VHOST}"))
            self._poll(f"HTTPS to {host.name}", outside, http_request(host.address, 443, f"Host: {WEB_VHOST}", context))
            self._poll(f"port 9091 of {host.name}", outside, http_request(host.address, 9091, "X-Marathon-App-Id: /web"))
            self._keep_open(f"service port of {host.name}", outside, host.address, TCP_SERVICE_PORT)
            self._poll(f"DNS on {host.name}", host.namespace, dns_request, DNS_INTERVAL)
            host.write("/run/client.sh", _NAME_CLIENT)
            host.sh(f"systemd-run --unit=client --setenv=RES_OPTIONS=timeout:{REQUEST_TIMEOUT} "
                    f"--property=StandardOutput=append:{_NAME_CLIENT_LOG} sh /run/client.sh")

    def _poll(self, name: str, client: Namespace, request: Callable[[], None], interval: float = REQUEST_INTERVAL) -> None:
        errors: list[Exception] = []

        def succeeds() -> bool:
            try:
                with client.entered():
                    request()
            except Exception as error:
                errors.append(error)
                return False
            return True

        wait_until(succeeds, f"the first request succeeds: {name}", detail=lambda: errors[-1])
        self.pollers[name] = Poller(client, request, interval)
        self.pollers[name].start()
        self._cleanup.callback(self.pollers[name].stop)

    def _keep_open(self, name: str, client: Namespace, address: str, number: int = 80) -> None:
        self.open_connections[name] = self._cleanup.enter_context(Clients(client, address, number))
        self.open_connections[name].open(senders=2, receivers=1, idle=1)

    def _wait_for_requests(self, count: int) -> None:
        before = {poller: poller.successes + len(poller.errors) for poller in self.pollers.values()}
        wait_until(lambda: all(poller.successes + len(poller.errors) >= done + count for poller, done in before.items()), "all clients make progress")

    def is_policy_enforced(self) -> bool:
        """Returns true if the database refuses a caller without a group, at its address and at its VIP."""
        with self.denied_caller.entered():
            for target in ((self.database.address, CONTAINER_PORT), (self.vips["db"], 80)):
                with contextlib.suppress(ConnectionRefusedError):
                    greeting(*target)
                    return False
        return True

    def check_clients(self) -> int:
        """Asserts that no request has failed and no connection has broken so far. Returns the number of requests."""
        self._wait_for_requests(5)
        failures: dict[str, Any] = {name: poller.errors for name, poller in self.pollers.items()}
        with ThreadPoolExecutor(len(self.open_connections)) as pool:
            failures |= zip((f"open connections, {name}" for name in self.open_connections), pool.map(Clients.broken, self.open_connections.values()))
        requests = sum(poller.successes for poller in self.pollers.values())
        for host in self.hosts:
            results = collections.Counter(host.read(_NAME_CLIENT_LOG).splitlines())
            assert host.is_active("client") and results["ok"], results
            requests += results.pop("ok")
            failures[f"names on {host.name}"] = dict(results)
        failures = {name: errors for name, errors in failures.items() if errors}
        assert not failures, json.dumps(failures, indent=1)
        return requests
