"""Runs HAProxy for the ingress benchmarks, and measures the CPU time and memory of processes."""
import contextlib
import pathlib
import socket
import subprocess
import time


def cpu_seconds(pid: int) -> float:
    """Returns the CPU time of the process's running threads."""
    total = 0
    for path in pathlib.Path(f"/proc/{pid}/task").glob("*/schedstat"):
        with contextlib.suppress(OSError):
            total += int(path.read_text().split()[0])
    return total / 1e9


def memory_megabytes(pid: int) -> float:
    for line in pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        if line.startswith("Pss:"):
            return int(line.split()[1]) / 1000
    raise RuntimeError("no Pss")


class Proxy:
    """An HAProxy master process and its workers."""

    def __init__(self, directory: pathlib.Path, files: list[str]) -> None:
        self.socket = directory / "master.sock"
        self.log = open(directory / "haproxy.log", "ab")
        self.process = subprocess.Popen(["haproxy", "-W", "-S", f"{self.socket},mode,600", *files], stdout=self.log, stderr=self.log)
        while self.worker() is None:
            if self.process.poll() is not None:
                raise RuntimeError((directory / "haproxy.log").read_text()[-2000:])
            time.sleep(0.05)

    def query(self, command: str) -> str:
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(30)
            client.connect(str(self.socket))
            client.sendall(command.encode() + b"\n")
            client.shutdown(socket.SHUT_WR)
            return b"".join(iter(lambda: client.recv(65536), b"")).decode()

    def reload(self) -> None:
        with contextlib.suppress(OSError):
            self.query("reload")

    def worker(self) -> int | None:
        """Returns the PID of the worker that accepts connections."""
        with contextlib.suppress(OSError):
            rows = self.query("show proc").partition("# workers")[2].partition("#")[0].split("\n")
            found = [int(row.split()[0]) for row in rows if " worker " in row]
            return found[0] if found else None
        return None

    def total_cpu_seconds(self) -> float:
        """Returns the CPU time of the master and of all current and former workers."""
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        exited = (int(fields[13]) + int(fields[14])) / 100
        children = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
        return exited + cpu_seconds(self.process.pid) + sum(cpu_seconds(int(child)) for child in children)

    def close(self) -> None:
        self.process.terminate()
        self.process.wait(30)
        self.log.close()
