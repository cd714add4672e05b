"""A Debian under its own systemd, for tests of packages: a copy of what tests/package/root has made."""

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
    """What follows would fail, too."""


class Skip(Exception):
    """This machine cannot do it."""


def clean_root(suite):
    """The folder of a clean `suite`, which is made once."""
    CLEAN.mkdir(parents=True, exist_ok=True)
    folder = CLEAN.resolve() / suite
    done = subprocess.run([HERE / "root", suite, folder], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Skip(done.stdout.strip() or done.stderr.strip()[-300:])
    return folder


class Container:
    """Boots a copy of `root`, with `files` in /root, an address 10.0.0.11, a Mesos master and the backend of its one VIP."""

    def __init__(self, root, files):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="run.", dir=CLEAN.resolve()))
        self.leader, self.beside = 0, []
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
            self.start_beside(HERE / "fake_master.py")
            self.start_beside(HERE / "load.py", "serve")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for process in self.beside:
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
        return self.leader and self.ask("systemctl", "is-system-running").strip() in ("running", "degraded")

    def start_beside(self, *command):
        """With this machine's Python, in the container's network."""
        process = subprocess.Popen(["nsenter", "-t", str(self.leader), "-n", sys.executable, "-B", *command], stdout=subprocess.PIPE, text=True)
        self.beside.append(process)
        return process

    def do(self, *command, seconds=120):
        inside = ["nsenter", "-t", str(self.leader), "-m", "-u", "-i", "-n", "-p", "-r", "--", "env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"]
        return subprocess.run([*inside, *command], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds, check=False)

    def ask(self, *command):
        return self.do(*command).stdout

    def run(self, *command, seconds=120):
        """Must succeed. Returns what it prints."""
        done = self.do(*command, seconds=seconds)
        if done.returncode:
            check(" ".join(map(str, command)), False, f"status {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")
            raise Stop
        return done.stdout + done.stderr

    def until(self, what, condition, seconds=30):
        if not poll(condition, seconds):
            check(what, False, self.ask("journalctl", "-u", "muster", "-n", "20", "--no-pager") if self.leader else "")
            raise Stop

    def ready(self):
        return self.do("muster", "status", "--ready").returncode == 0

    def start(self):
        self.run("systemctl", "enable", "-q", "--now", "muster")
        self.until("it becomes ready", self.ready)
