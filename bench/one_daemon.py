"""Runs one daemon in a private network namespace, for benchmarks of its resource usage."""
import ctypes
import json
import pathlib
import signal
import subprocess
import time
import urllib.request
from collections.abc import Sequence

from testkit import wait_until
from testkit.namespaces import ip, private_namespaces
from testkit.releases import LAST_RELEASE, find_release
from testkit.web import fetch

HTTP = "http://127.0.0.1:61421"
READY = "/readyz"
MISSING_RELEASE = f"muster {LAST_RELEASE} is not built; run tests/released/build --optimized"
RELEASE_BASELINE = f"muster {LAST_RELEASE}"  # its name in the report
RELEASE_TOLERANCE = 1.1  # identical programs differ by a few percent, so a target of 1 would be met by chance


def released_program() -> pathlib.Path | None:
    """Returns an optimized daemon of the last release, if there is one."""
    directory = find_release(optimized=True)
    return directory / "muster" if directory else None


def process_cpu_seconds(pid: int) -> float:
    """Uses the process's CPU clock, because the 10 ms ticks in /proc are too coarse for short measurements."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"cannot read the CPU clock of process {pid}")
    return time.clock_gettime(clock.value)


class Namespace:
    """Moves this thread, and the processes that it starts, into a new network namespace."""

    def __enter__(self) -> "Namespace":
        self.namespace = private_namespaces("net")
        self.namespace.__enter__()
        ip("link add v0 type veth peer name v1", "address add 10.77.0.1/8 dev v0", "link set v0 up", "link set v1 up")
        return self

    def __exit__(self, *_: object) -> None:
        self.namespace.__exit__(None, None, None)


class Daemon:
    """A daemon that follows the master at 127.0.0.1:5050 and keeps its files in `directory`. `mesos` holds extra keys for [mesos]."""

    def __init__(self, muster: str | pathlib.Path, directory: str | pathlib.Path, sections: str = "", mesos: str = "",
                 upstreams: Sequence[str] = (), address: str = "10.77.0.1", dns: str = "") -> None:
        self.directory = pathlib.Path(directory)
        config = self.directory / "muster.toml"
        config.write_text(f'[node]\naddress = "{address}"\n[mesos]\nmasters = ["http://127.0.0.1:5050"]\n{mesos}\n'
                          f'[dns]\nupstreams = {json.dumps(upstreams)}\n{dns}\n[state]\ndirectory = "{directory}/state"\n{sections}')
        (self.directory / "state").mkdir(exist_ok=True)
        self.log = open(self.directory / "log", "ab")
        self.begun = time.monotonic()
        self.process = subprocess.Popen([muster, "agent", "--config", str(config)], stdout=self.log, stderr=self.log)

    def get(self, path: str, limit: float = 5) -> bytes:
        with urllib.request.urlopen(HTTP + path, timeout=limit) as reply:
            return bytes(reply.read())

    def until(self, path: str, seconds: float = 60, every: float = 0.05) -> None:
        """Waits until `path` responds, for at most `seconds` after the daemon's start."""
        wait_until(lambda: fetch(HTTP + path, timeout=5) is not None, f"{path} responds", timeout=self.begun + seconds - time.monotonic(),
                   interval=every, detail=lambda: (self.directory / "log").read_text()[-2000:])

    def memory_megabytes(self) -> float:
        for line in pathlib.Path(f"/proc/{self.process.pid}/smaps_rollup").read_text().splitlines():
            if line.startswith("Pss:"):
                return int(line.split()[1]) / 1000
        raise RuntimeError("no Pss")

    def cpu_seconds(self) -> float:
        return process_cpu_seconds(self.process.pid)

    def end(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.process.send_signal(how)
        self.process.wait()
        self.log.close()
