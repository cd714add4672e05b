"""A node of a cluster in namespaces of its own, in which a CNI plugin is run as the Mesos agent runs it."""

import concurrent.futures
import contextlib
import ctypes
import json
import os
import pathlib
import socket
import subprocess
import tempfile
import threading
import time

LIBC = ctypes.CDLL(None, use_errno=True)
NEWNS, NEWNET = 0x00020000, 0x40000000
BIND, REC, PRIVATE = 4096, 16384, 1 << 18
DETACH = 2


def call(name, *arguments):
    if getattr(LIBC, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def enter_node():
    """Makes this process a node: all that it and its children do is in namespaces of its own, and gone with them."""
    call("unshare", NEWNET | NEWNS)
    call("mount", b"none", b"/", None, REC | PRIVATE, None)
    groups = os.open("/sys/fs/cgroup", os.O_RDONLY | os.O_DIRECTORY)
    call("mount", b"sysfs", b"/sys", b"sysfs", 0, None)  # of the new interfaces
    call("mount", f"/proc/self/fd/{groups}".encode(), b"/sys/fs/cgroup", None, BIND | REC, None)
    os.close(groups)
    for command in ("ip link set lo up", "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1"):
        subprocess.run(command.split(), check=True)


def socket_in(path, family=socket.AF_INET, kind=socket.SOCK_STREAM, protocol=0):
    """Returns a socket in the network namespace at `path`, or in the caller's if `path` is None."""
    def create():
        if path is not None:
            with open(path) as namespace:
                call("setns", namespace.fileno(), NEWNET)
        return socket.socket(family, kind, protocol)

    with concurrent.futures.ThreadPoolExecutor(1) as thread:  # only this thread enters the namespace
        return thread.submit(create).result()


class Container:
    """An empty container: a network namespace, bound to a file as Mesos does it."""

    def __init__(self, folder, name):
        self.id = name
        self.path = str(pathlib.Path(folder, name))
        pathlib.Path(self.path).touch()
        failure = []

        def make():  # a thread has namespaces of its own
            try:
                call("unshare", NEWNET)
                call("mount", b"/proc/thread-self/ns/net", self.path.encode(), None, BIND, None)
            except OSError as error:
                failure.append(error)

        thread = threading.Thread(target=make)
        thread.start()
        thread.join()
        if failure:
            raise failure[0]

    def run(self, command, **options):
        return subprocess.run(["nsenter", f"--net={self.path}", "sh", "-c", command], capture_output=True, text=True,
                              **options)

    def start(self, *command, **options):
        return subprocess.Popen(["nsenter", f"--net={self.path}", *command], **options)

    def end(self):
        with contextlib.suppress(OSError):
            call("umount2", self.path.encode(), DETACH)
        with contextlib.suppress(OSError):
            os.unlink(self.path)


class Plugin:
    """`program` for one network, as Mesos runs it: this environment and no more, and the file with `args` added."""

    def __init__(self, program, config):
        self.program = str(program)
        self.config = config

    def environment(self, command, container, interface="eth0", sandbox=None):
        path = container.path if sandbox is None else sandbox
        return {"CNI_COMMAND": command, "CNI_CONTAINERID": container.id, "CNI_IFNAME": interface,
                "CNI_PATH": str(pathlib.Path(self.program).parent), "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
                **({"CNI_NETNS": path} if path else {})}

    def input(self, ports=()):
        info = {"name": self.config["name"], "labels": {"labels": [{"key": "group", "value": "shop"}]}}
        if ports:
            info["port_mappings"] = [{"host_port": host, "container_port": inside, "protocol": protocol}
                                     for host, inside, protocol in ports]
        return json.dumps({**self.config, "args": {"org.apache.mesos": {"network_info": info}}})

    def start(self, command, container, ports=(), **options):
        process = subprocess.Popen([self.program], env=self.environment(command, container, **options), text=True,
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        with contextlib.suppress(BrokenPipeError):
            process.stdin.write(self.input(ports))
            process.stdin.close()
        process.stdin = None
        return process

    def call(self, command, container, ports=(), **options):
        """(exit status, what it said, how long it took in seconds)"""
        begin = time.perf_counter()
        process = self.start(command, container, ports, **options)
        out, error = process.communicate(timeout=60)
        took = time.perf_counter() - begin
        return process.returncode, json.loads(out) if out.strip() else {"stderr": error}, took

    def add(self, container, ports=(), **options):
        """The container's address; AssertionError with the plugin's words if there is none."""
        status, said, _ = self.call("ADD", container, ports, **options)
        assert status == 0, said
        return said["ip4"]["ip"].split("/")[0]


NETWORK = {"name": "dcos", "cluster": "9.0.0.0/8", "subnets": ["9.0.5.0/24"], "mtu": 1450}


class Node:
    """What the daemon has told of its networks, in a folder that is gone with this object."""

    def __init__(self, program, **network):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="muster-cni."))
        self.sandboxes = self.folder / "sandboxes"
        self.sandboxes.mkdir()
        self.plugin = Plugin(program, {"name": "dcos", "type": "muster-cni", "folder": str(self.folder)})
        self.containers = []
        self.tell({**NETWORK, **network})

    def tell(self, *networks):
        text = json.dumps({"version": 1, "networks": networks})
        (self.folder / "node.json.new").write_text(text)
        (self.folder / "node.json.new").rename(self.folder / "node.json")

    def container(self, name=None):
        made = Container(self.sandboxes, name or f"c-{len(self.containers)}")
        self.containers.append(made)
        return made

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for container in self.containers:
            container.end()
        subprocess.run(["rm", "-rf", self.folder], check=False)
