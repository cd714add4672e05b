"""A four-node cluster with the ingress, an overlay network and network policy.

Node 1 is the edge node and runs a real HAProxy. Each node starts with one container of each app on the overlay network:
/shop is protected by policy, /front may connect to it, and /other may not. /web uses host ports, as in the basic cluster.
"""
import contextlib
import http.client
import os
import signal
import subprocess

import room as rooms
from testkit import find_program, wait_until
from testkit.haproxy import EDGE_CONFIG, FILES, SOCKETS, haproxy_command, master_command
from testkit.ingress import ingress_labels
from testkit.netns import Namespace
from testkit.policy import ALLOWED, DROPPED, connect_tcp, policy_labels

EDGE_NODE, EDGE_ADDRESS = 1, "10.66.0.1"
INGRESS_HOSTS = {"/web": "www.example.org", "/shop": "shop.example.org"}
SHOP_VIP = "shop.marathon.l4lb.thisdcos.directory"
DIRECT_CONFIG = '[network]\ndirect = "segment"\n'
TUNNEL, DIRECT = "muster0", "eth0"  # the interface through which a node sends on each path
RESPONSE_PADDING = 4000  # bytes, so that each response of /shop needs full-sized packets


def container_app(name, allow="", options=""):
    """Returns an app on the overlay network, whose policy group is its name."""
    return {"id": f"/{name}", "instances": rooms.NODES, "cmd": f"exec muster-dev serve --http 80 {options}",
            "networks": [{"mode": "container", "name": "dcos", "labels": policy_labels(name, allow)}],
            "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": f"/{name}:80"}}]}}


def overlay_apps(linger_seconds):
    shop = container_app("shop", "front:80, @edge:80", f"--text {'x' * RESPONSE_PADDING} --linger {linger_seconds}")
    shop.update(healthChecks=rooms.app()["healthChecks"], taskKillGracePeriodSeconds=linger_seconds + 5)
    return [shop, container_app("front"), container_app("other")]


class Container(Namespace):
    """The network namespace of a running task. `task` is a row of `muster-dev ps`."""

    def __init__(self, task):
        super().__init__(f"/proc/{task['pid']}/ns/net")
        self.pid = task["pid"]
        self.node, self.address = int(task["node"].removeprefix("node")), task["address"].partition(":")[0]
        self.gateway = self.address.rpartition(".")[0] + ".1"

    def connect_to(self, server):
        """Returns ALLOWED, REFUSED or DROPPED. An unreachable server counts as DROPPED."""
        try:
            return connect_tcp(self, server.address, 80, timeout=0.9)
        except OSError:
            return DROPPED


class HAProxy:
    """HAProxy on the edge node, controlled as the unit muster-edge controls it."""

    def __init__(self, cluster):
        self._cluster, self._process = cluster, None
        self._log_path = cluster.wrapper.with_name("haproxy.log")

    def start(self):
        command = haproxy_command(FILES, SOCKETS) + ["-p", f"{SOCKETS}/pid"]
        with self._log_path.open("a") as log:
            self._process = subprocess.Popen([self._cluster.dev, "exec", "--name", self._cluster.name, str(EDGE_NODE), "--", *command],
                                             stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)

    def kill(self):
        """Sends SIGKILL to the master process and its workers."""
        if self._process:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
            self._process = None

    def reload(self):
        """Acts like `systemctl reload muster-edge`, and waits until the master process has restarted."""
        before = self.reload_count()
        self._cluster.sh(EDGE_NODE, f"kill -USR2 $(cat {SOCKETS}/pid)")
        wait_until(lambda: self.reload_count() > before, "HAProxy reloads")

    def _query(self, command):
        # The edge node's /run is private, so the socket is opened through the root directory of a task on that node.
        return master_command(f"/proc/{self._cluster.container('/front', EDGE_NODE).pid}/root{SOCKETS}", command)

    def master_line(self):
        """Returns the line "PID master RELOADS [failed: N] ...". Waits while the master process is starting."""
        return wait_until(lambda: next((line for line in self._query("show proc").splitlines() if " master " in line), ""),
                          "HAProxy's master process responds")

    def reload_count(self):
        return int(self.master_line().split()[2])

    def enabled_servers(self):
        """Returns the ADDRESS:PORT of each server that the current worker uses."""
        header, *lines = wait_until(lambda: self._query("@1 show servers state").partition("# ")[2], "HAProxy lists its servers").splitlines()
        servers = [dict(zip(header.split(), line.split())) for line in lines if line]
        return {f"{server['srv_addr']}:{server['srv_port']}" for server in servers if server["srv_admin_state"] == "0"}

    def log(self):
        return self._log_path.read_text(errors="replace")


class FeatureCluster(rooms.Room):
    """`apps` must include /web. The tasks of /shop accept connections for `linger_seconds` after SIGTERM."""

    def __init__(self, build, apps, config="", linger_seconds=0):
        apps = [app | {"labels": ingress_labels(VHOST=INGRESS_HOSTS[app["id"]])} if app["id"] in INGRESS_HOSTS else app
                for app in apps + overlay_apps(linger_seconds)]
        super().__init__(build, apps, config=f'[policy]\nmode = "enforce"\n{config}')
        self.expected_paths = [DIRECT if DIRECT_CONFIG in config else TUNNEL]
        self.haproxy = HAProxy(self)
        try:
            self._start_edge()
        except BaseException:
            self.close()
            raise

    @staticmethod
    def missing_prerequisite():
        if not find_program("haproxy"):
            return "HAProxy is not installed"
        return "" if find_program("nsenter") else "nsenter is not installed"

    def _start_edge(self):
        self.sh(EDGE_NODE, f"mkdir -p {SOCKETS}; cat >>/run/muster-dev/muster.toml <<'END'\n\n{EDGE_CONFIG}END")
        self.restart(EDGE_NODE)
        wait_until(lambda: self.try_on(EDGE_NODE, "test", "-f", f"{FILES}/haproxy.cfg")[0] == 0, "the daemon writes HAProxy's configuration")
        self.haproxy.start()

    def close(self):
        self.haproxy.kill()
        super().close()

    # Observations

    def ready_tasks(self, app):
        return [task for task in self.ps()["tasks"] if task["app"] == app and task["state"] == "RUNNING" and task["health"] in ("healthy", "-")]

    def containers(self, app):
        return [Container(task) for task in self.ready_tasks(app)]

    def container(self, app, node):
        """Returns the app's first container on a node. Scaling an app down to four instances does not remove it."""
        return next(container for container in self.containers(app) if container.node == node)

    def interface_to(self, node, address):
        return self.try_on(node, "ip", "route", "get", address)[1].partition(" dev ")[2].partition(" ")[0]

    def ingress_response(self, app):
        """Returns the ID of the task that responds to an external request, or the error."""
        with self.switch.entered(), contextlib.closing(http.client.HTTPConnection(EDGE_ADDRESS, timeout=2)) as connection:
            try:
                connection.request("GET", "/", headers={"Host": INGRESS_HOSTS[app]})
                response = connection.getresponse()
                return response.getheader("X-Task-Id") or f"status {response.status}"
            except (OSError, http.client.HTTPException) as error:
                return repr(error)

    def ingress_mismatch(self):
        """Returns an empty string if exactly the ready tasks respond through HAProxy, which uses them in turn."""
        for app in INGRESS_HOSTS:
            expected, responding = {task["task"] for task in self.ready_tasks(app)}, set()
            for _ in range(4 * len(expected)):
                responding.add(self.ingress_response(app))
                if not responding <= expected:
                    break
            if responding != expected:
                return f"the ingress returns {responding} for {app}, but the ready tasks are {expected}"
        return ""

    def overlay_mismatch(self):
        """Returns an empty string if every allowed caller reaches every container of /shop on an expected path."""
        servers = self.containers("/shop")
        for caller in self.containers("/front"):
            for server in servers:
                if (result := caller.connect_to(server)) != ALLOWED:
                    return f"the connection from {caller.address} to {server.address} was {result}"
        for node in self.all_nodes():
            remote = [server.address for server in servers if server.node != node]
            routes = self.sh(node, "".join(f"ip route get {address}\n" for address in remote), check=False)
            if sum(routes.count(f" dev {path} ") for path in self.expected_paths) != len(remote):
                return f"node {node} does not reach all containers through {' or '.join(self.expected_paths)}: {routes}"
            backends = {endpoint for endpoint in self.backends(node, "shop") or () if not endpoint.startswith("[")}
            if backends != {f"{server.address}:80" for server in servers}:
                return f"node {node} has the backends {backends} for /shop, which differ from the ready tasks"
        return ""

    def policy_violations(self):
        """Connects from every container of /other to every container of /shop. Returns the pairs that succeeded."""
        servers = self.containers("/shop")
        return [(caller.address, server.address) for caller in self.containers("/other") for server in servers
                if caller.connect_to(server) == ALLOWED]

    def wrong(self, nodes=None):
        return super().wrong(nodes) or self.overlay_mismatch() or self.ingress_mismatch()
