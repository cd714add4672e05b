"""A Debian container that runs systemd, for package tests. It boots a copy of a root file system from tests/package/root."""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from testkit import poll  # noqa: E402
from testkit.checks import check  # noqa: E402

HERE = pathlib.Path(__file__).resolve().parent
CLEAN = pathlib.Path(os.environ.get("MUSTER_CLEAN_BUILD", HERE.parents[1] / "build/clean"))


class Stop(Exception):
    """Stops the test after a failure that would also make the remaining checks fail."""


class Skip(Exception):
    """Skips the test because a prerequisite is missing on this machine."""


def clean_root(suite):
    """Returns the root directory of a clean Debian `suite`, and creates it on first use."""
    CLEAN.mkdir(parents=True, exist_ok=True)
    directory = CLEAN.resolve() / suite
    result = subprocess.run([HERE / "root", suite, directory], capture_output=True, text=True, check=False)
    if result.returncode:
        raise Skip(result.stdout.strip() or result.stderr.strip()[-300:])
    return directory


class Container:
    """Boots a copy of `root` at 10.0.0.11, with `files` in /root. Also runs a Mesos master and the backend of its only VIP."""

    def __init__(self, root, files):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="run.", dir=CLEAN.resolve()))
        self.leader, self.helpers = 0, []
        subprocess.run(["cp", "-a", f"{root}/.", self.root], check=True)
        for file in files:
            shutil.copy(file, self.root / "root")
        (self.root / "etc/resolv.conf").unlink(missing_ok=True)
        (self.root / "etc/resolv.conf").write_text("nameserver 192.0.2.53\n")
        self.log = open(self.root.with_suffix(".log"), "w")
        self.nspawn = subprocess.Popen(["systemd-nspawn", "-q", "-D", self.root, "--boot", "--register=no", "--keep-unit", "--private-network", "--resolv-conf=off"],
                                       stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)

    def __enter__(self):
        try:
            self.until("systemd starts", self.is_up, 60)
            for line in ("link set lo up", "link add eth0 type veth peer name eth1", "addr add 10.0.0.11/24 dev eth0", "link set eth1 up", "link set eth0 up"):
                self.run("ip", *line.split())
            self.start_helper(HERE / "fake_master.py")
            self.start_helper(HERE / "load.py", "serve")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self.helpers:
            process.kill()
            process.wait()
        if self.leader:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.leader, signal.SIGRTMIN + 4)
        try:
            self.nspawn.wait(20 if self.leader else 0.1)
        except subprocess.TimeoutExpired:
            self.nspawn.kill()
            self.nspawn.wait()
        self.log.close()
        self.root.with_suffix(".log").unlink()
        subprocess.run(["rm", "-rf", self.root], check=False)

    def is_up(self):
        if self.nspawn.poll() is not None:
            raise Skip(f"systemd-nspawn does not work here: {self.root.with_suffix('.log').read_text()[-300:]}")
        children = subprocess.run(["pgrep", "-P", str(self.nspawn.pid)], capture_output=True, text=True, check=False).stdout.split()
        self.leader = int(children[0]) if children else 0
        return self.leader and self.output("systemctl", "is-system-running").strip() in ("running", "degraded")

    def start_helper(self, *command):
        """Starts a script with the host's Python in the container's network namespace."""
        process = subprocess.Popen(["nsenter", "-t", str(self.leader), "-n", sys.executable, "-B", *command], stdout=subprocess.PIPE, text=True)
        self.helpers.append(process)
        return process

    def execute(self, *command, seconds=120):
        inside = ["nsenter", "-t", str(self.leader), "-m", "-u", "-i", "-n", "-p", "-r", "--", "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"]
        return subprocess.run([*inside, *command], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds, check=False)

    def output(self, *command):
        return self.execute(*command).stdout

    def run(self, *command, seconds=120):
        """Runs a command in the container and returns its output. Stops the test if the command fails."""
        result = self.execute(*command, seconds=seconds)
        if result.returncode:
            check(" ".join(map(str, command)), False, f"status {result.returncode}: {(result.stdout + result.stderr)[-2000:]}")
            raise Stop
        return result.stdout + result.stderr

    def until(self, what, condition, seconds=30):
        if not poll(condition, seconds):
            check(what, False, self.output("journalctl", "-u", "muster", "-n", "20", "--no-pager") if self.leader else "")
            raise Stop

    def ready(self):
        return self.execute("muster", "status", "--ready").returncode == 0

    def start(self):
        self.run("systemctl", "enable", "-q", "--now", "muster")
        self.until("the daemon becomes ready", self.ready)
