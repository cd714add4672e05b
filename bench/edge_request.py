"""What a request costs through muster's HAProxy, beside ones written by hand for one app.

Short turns: 16 clients ask one HAProxy some times, then the next one, and the order changes with each
turn. So whatever else this machine does falls on all of them.
"""
import contextlib
import pathlib
import socket
import statistics
import time
from collections.abc import Iterator

from edge_cluster import endpoint_of, host_of
from edge_load import request_text
from edge_proxy import Proxy, cpu_seconds

CLIENTS, QUESTIONS, TURNS, PAIRS = 16, 8, 6, 21
WAITS = 100  # of a turn, where time counts

# For one app by its host name, with the headers that apps are used to.
PLAIN = """defaults
  mode http
  timeout connect 3s
  timeout client 30s
  timeout server 30s
frontend f
  bind 127.0.0.1:{port}
  use_backend b if {{ req.hdr(host) -i {host} }}
backend b
  option forwardfor
  http-request set-header X-Forwarded-Port %[dst_port]
  http-request set-header X-Forwarded-Proto https if {{ ssl_fc }}
"""
# What an instance that ends has not answered goes to another one, as at an edge.
SECOND_TRIES = """  option redispatch 1
  retries 10
  retry-on conn-failure empty-response
  http-request disable-l7-retry unless METH_GET
"""
ANSWERS = """defaults
  mode http
  timeout client 30s
frontend f
{binds}  http-request return status 200 content-type text/plain string x
"""


class Crowd:
    """Clients that ask at once, each on a connection that it keeps."""

    def __init__(self, proxy: Proxy, port: int, host: str) -> None:
        worker = proxy.worker()
        if worker is None:
            raise RuntimeError("HAProxy is not running")
        self.worker, self.text = worker, request_text(host)
        self.clients = [socket.create_connection(("127.0.0.1", port), timeout=30) for _ in range(CLIENTS)]
        for client in self.clients:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def ask(self, times: int) -> float:
        """CPU seconds that HAProxy took."""
        before = cpu_seconds(self.worker)
        for _ in range(times):
            for client in self.clients:
                client.sendall(self.text)
            for client in self.clients:
                if not client.recv(4096).startswith(b"HTTP/1.1 200"):
                    raise RuntimeError("HAProxy did not respond with status 200")
        return cpu_seconds(self.worker) - before


    def times(self, count: int) -> list[float]:
        """Seconds that one client waits for each answer, while the others are quiet."""
        client, out = self.clients[0], []
        for _ in range(count):
            begun = time.perf_counter()
            client.sendall(self.text)
            if not client.recv(4096).startswith(b"HTTP/1.1 200"):
                raise RuntimeError("HAProxy did not respond with status 200")
            out.append(time.perf_counter() - begun)
        return out


@contextlib.contextmanager
def by_hand(folder: pathlib.Path, app: int, numbers: list[int]) -> Iterator[list[tuple[Proxy, int]]]:
    """Instances that answer, and before them a HAProxy that does the same as an edge, and a plain one."""
    places = [endpoint_of(number) for number in numbers]
    servers = "".join(f"  server s{n} {address}:{port}\n" for n, (address, port) in enumerate(places))
    texts = {0: ANSWERS.format(binds="".join(f"  bind {address}:{port}\n" for address, port in places))}
    for port, more in {8082: SECOND_TRIES, 8083: ""}.items():
        texts[port] = PLAIN.format(port=port, host=host_of(app)) + more + servers
    started = []
    try:
        for port, text in texts.items():
            place = folder / f"by-hand-{port}"
            place.mkdir(exist_ok=True)
            (place / "cfg").write_text(text)
            started.append((Proxy(place, ["-f", str(place / "cfg")]), port))
        yield started[1:]
    finally:
        for proxy, _ in started:
            proxy.close()


def compare(edge: tuple[Proxy, int], folder: pathlib.Path, app: int, numbers: list[int]) -> tuple[list[float], list[float]]:
    """The cost at the edge by that of the HAProxy that does the same, and by that of the plain one: of each pair, sorted."""
    with by_hand(folder, app, numbers) as others:
        crowds = [Crowd(proxy, port, host_of(app)) for proxy, port in (edge, *others)]
        for crowd in crowds:
            crowd.ask(50)
        ratios: list[list[float]] = [[], []]
        for _ in range(PAIRS):
            costs = dict.fromkeys(crowds, 0.0)
            for turn in range(TURNS):
                for crowd in crowds if turn % 2 else reversed(crowds):
                    costs[crowd] += crowd.ask(QUESTIONS)
            ours, *theirs = costs.values()
            for known, cost in zip(ratios, theirs):
                known.append(ours / cost)
    return sorted(ratios[0]), sorted(ratios[1])


def compare_latency(edge: tuple[Proxy, int], folder: pathlib.Path, app: int, numbers: list[int]) -> tuple[float, float]:
    """How p50 and p99 at the edge are to those of the HAProxy that does the same: medians of all pairs."""
    with by_hand(folder, app, numbers) as others:
        crowds = [Crowd(proxy, port, host_of(app)) for proxy, port in (edge, others[0])]
        ratios: list[tuple[float, float]] = []
        for _ in range(PAIRS + 1):
            waits: dict[Crowd, list[float]] = {crowd: [] for crowd in crowds}
            for turn in range(TURNS):
                for crowd in crowds if turn % 2 else reversed(crowds):
                    waits[crowd] += crowd.times(WAITS)
            ours, theirs = (sorted(waits[crowd]) for crowd in crowds)
            ratios.append((statistics.median(ours) / statistics.median(theirs), ours[len(ours) * 99 // 100] / theirs[len(theirs) * 99 // 100]))
    return statistics.median(ratio[0] for ratio in ratios[1:]), statistics.median(ratio[1] for ratio in ratios[1:])  # the first is to warm up
