"""Adapts a host from testkit.hosts to portable_test.py, which reports with check() instead of pytest."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from testkit import poll  # noqa: E402
from testkit.checks import check  # noqa: E402
from testkit.hosts import private_site  # noqa: E402
from testkit.images import Image, debian_root  # noqa: E402

HERE = pathlib.Path(__file__).resolve().parent
CLEAN = pathlib.Path(os.environ.get("MUSTER_CLEAN_BUILD", HERE.parents[1] / "build/clean"))


class Stop(Exception):
    """Stops the test after a failure that would also make the remaining checks fail."""


class Skip(Exception):
    """Skips the test because a prerequisite is missing on this machine."""


def clean_root(suite):
    """Returns the root directory of a clean Debian `suite` with NSS modules, and creates it on first use."""
    return debian_root(suite, "libnss-myhostname", "libnss-mymachines", "libnss-sss", "libnss-systemd")


class Container:
    """Boots `root` at 10.0.0.11, with `files` in /root. Also runs a Mesos master and the backend of its only VIP there."""

    def __init__(self, root, files):
        with contextlib.ExitStack() as cleanup:
            self.host = cleanup.enter_context(private_site(Image(root))).add_host()
            self.root, self.cleanup = self.host.root, cleanup
            for file in files:
                shutil.copy(file, self.root / "root")
            self.start_helper(HERE / "fake_master.py")
            self.start_helper(HERE / "load.py", "serve")
            self.cleanup = cleanup.pop_all()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cleanup.close()

    def start_helper(self, *command):
        """Starts a script with the host's Python in the container's network namespace."""
        return self.cleanup.enter_context(self.host.namespace.background(sys.executable, "-B", *command, stdout=subprocess.PIPE, text=True))

    def execute(self, *command, seconds=120):
        return self.host.run(*command, timeout=seconds)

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
            check(what, False)
            raise Stop

    def ready(self):
        return self.execute("muster", "status", "--ready").returncode == 0

    def start(self):
        self.run("systemctl", "enable", "-q", "--now", "muster")
        self.until("the daemon becomes ready", self.ready)
