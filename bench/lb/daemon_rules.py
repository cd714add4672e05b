"""Lets a daemon install its rules on a node of lb_area.py, so that the rules of different releases can be compared."""
import json
import pathlib
import tempfile

from one_daemon import READY, Daemon
from testkit import mesos, wait_until
from testkit.netns import Namespace

STARTUP_SECONDS = 120
VIP_RANGE = "11.0.0.0/8"


def master_state(vip: str, backends: list[str], other_vips: int) -> bytes:
    """Returns a cluster in which all VIPs have one task on the host of each backend. Only `vip` has the backends' port."""
    hosts, ports = zip(*(backend.split(":") for backend in backends))
    tasks = []
    for agent, port in enumerate(ports):
        tasks.append(mesos.task(f"measured.{agent}", [mesos.port(int(port), vip)], agent=agent))
        for app in range(other_vips):
            label = f"11.0.{app // 250}.{app % 250 + 1}:80"
            tasks.append(mesos.task(f"app{app}.{agent}", [mesos.port(10_000 + app, label)], agent=agent))
    return json.dumps(mesos.state([mesos.agent(host, number) for number, host in enumerate(hosts)], tasks)).encode()


def install(program: pathlib.Path, node: Namespace, address: str, state: bytes, backends: int) -> None:
    """Runs the daemon on the node until the kernel has that many backends, and then stops it. Its rules stay in the kernel."""
    with node.entered(), mesos.StubMaster(state), tempfile.TemporaryDirectory(prefix="muster-rules.") as directory:
        daemon = Daemon(program, directory, '[lb]\ndriver = "nft"\n[control]\nsocket = ""\n', 'mode = "poll"', address=address)
        try:
            daemon.until(READY, STARTUP_SECONDS)
            wait_until(lambda: json.loads(daemon.get("/v1/status"))["lb"]["backends"] == backends, "the kernel has all backends",
                       timeout=STARTUP_SECONDS)
            wait_until(lambda: node.sh(f"ip route show {VIP_RANGE}"), "the VIP range has a route")
        finally:
            daemon.process.kill()  # the caller measures the rules as the running daemon had them
            daemon.end()
