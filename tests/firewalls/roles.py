#!/usr/bin/env python3
"""What runs in a namespace of its own beside the test: a server, a master, and clients."""

import contextlib
import json
import pathlib
import signal
import socket
import sys
import threading
import time

AGENTS = ["10.2.0.1", "10.2.0.254"]


def serve(name, port):
    """Says who it is, by tcp and udp."""
    datagrams = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    datagrams.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    datagrams.bind(("::", int(port)))

    def answer():
        while True:
            _, sender = datagrams.recvfrom(64)
            with contextlib.suppress(OSError):  # who asks may be unreachable by now
                datagrams.sendto(name.encode(), sender)

    threading.Thread(target=answer, daemon=True).start()
    listener = socket.create_server(("::", int(port)), family=socket.AF_INET6, dualstack_ipv6=True, backlog=512)
    while True:
        peer, _ = listener.accept()
        with contextlib.suppress(OSError), peer:
            peer.sendall(name.encode())


def task_of(mesos, name, task):
    """`agent`: whose; `port`: the agent's, or the container's at `address`; `published`: the port of the agent that leads to it."""
    port = task.get("published", task["port"])
    ports = [mesos.port(port, vip.split("/")[1], name="p", protocol=vip.split("/")[0]) for vip in task["vips"]]
    out = mesos.task(f"{name}.1", ports, task.get("address", task["agent"]), AGENTS.index(task["agent"]), resources={"ports": f"[{port}-{port}]"})
    if "address" in task:
        mappings = [{"host_port": task["published"], "container_port": task["port"], "protocol": "tcp"}] if "published" in task else []
        out["container"] = {"type": "DOCKER", "docker": {"image": "x", "network": "BRIDGE" if mappings else "USER", "port_mappings": mappings}}
    return out


def master(path):
    """A Mesos master that is polled; the file says which tasks there are."""
    # Imported here, because Docker containers run this file without the rest of tests/.
    sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
    from testkit import mesos

    def state():
        tasks = [task_of(mesos, name, task) for name, task in json.loads(pathlib.Path(path).read_text()).items()]
        return mesos.state([mesos.agent(address, number) for number, address in enumerate(AGENTS)], tasks, hostname=AGENTS[0])

    with mesos.StubMaster(state):
        signal.pause()


def dial(endpoint, seconds):
    """Who answers at "tcp/10.2.0.1:8080"."""
    protocol, at = endpoint.split("/")
    host, port = at.replace("[", "").replace("]", "").rsplit(":", 1)
    if protocol == "tcp":
        with socket.create_connection((host, int(port)), timeout=seconds) as connection:
            return connection.recv(64).decode() or "error: nothing said"
    end = time.monotonic() + seconds
    while True:  # asks again after a second, as tcp does, and as resolvers do by a socket of its own
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.connect((host, int(port)))
            client.settimeout(min(1, seconds))
            try:
                client.send(b"?")
                return client.recv(64).decode()
            except (TimeoutError, PermissionError) as error:
                if time.monotonic() + 1 > end:
                    raise
                if isinstance(error, PermissionError):
                    time.sleep(0.1)  # it came at once


def ask(*endpoints):
    answers = {}

    def one(endpoint):
        try:
            answers[endpoint] = dial(endpoint, 0.8)  # shorter than a SYN's repetition: what is dropped stays unanswered
        except OSError as error:
            answers[endpoint] = f"error: {error}"

    threads = [threading.Thread(target=one, args=(endpoint,)) for endpoint in endpoints]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print(json.dumps(answers))


def load(*endpoints):
    """Connects to one after the other, and says at the end what came of it."""
    good, bad, longest, stop = dict.fromkeys(endpoints, 0), [], 0.0, []
    signal.signal(signal.SIGTERM, lambda *_: stop.append(1))
    began_all = time.monotonic()
    print("begun", flush=True)
    while not stop:
        for endpoint in endpoints:
            began = time.monotonic()
            try:
                dial(endpoint, 10)
                good[endpoint] += 1
            except OSError as error:
                bad.append(f"{endpoint} after {began - began_all:.2f} s: {error}")
            longest = max(longest, time.monotonic() - began)
            time.sleep(0.002)
    print(json.dumps({"good": good, "bad": bad[:20], "longest": longest}))


if __name__ == "__main__":
    {"serve": serve, "master": master, "ask": ask, "load": load}[sys.argv[1]](*sys.argv[2:])
