"""Boots a root file system in systemd-nspawn, on machines with or without systemd, and with unified or hybrid cgroups."""

import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile
from typing import Any

from .programs import run
from .skips import skip
from .waiting import LIMIT, wait_until

# Gives systemd-nspawn a cgroup tree whose root is the cgroup in $0.
_ENTER_CGROUP = """echo $$ >"$0/cgroup.procs"
exec unshare --cgroup --mount --pid --fork --kill-child --mount-proc sh -ec '
  ! mountpoint -q /sys/fs/cgroup || umount -l /sys/fs/cgroup
  mount -t cgroup2 none /sys/fs/cgroup
  exec "$@"' sh "$@"
"""
_POWER_OFF = signal.SIGRTMIN + 4


def _new_cgroup() -> pathlib.Path:
    mounts = run("findmnt", "--noheadings", "--list", "--types", "cgroup2", "--options", "rw", "--output", "TARGET").stdout.split()
    if not mounts:
        skip("no writable cgroup2 file system is mounted")
    own = next(line[3:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines() if line.startswith("0::"))
    return pathlib.Path(tempfile.mkdtemp(prefix="muster-test.", dir=mounts[0] + own))


def _first_child(pid: int) -> int:
    children = run("pgrep", "-P", pid).stdout.split() if pid else []
    return int(children[0]) if children else 0


class Machine:
    """One boot of `root` in the network namespace `network`. `options` are further options of systemd-nspawn."""

    def __init__(self, root: pathlib.Path, network: str, console: pathlib.Path, *options: str) -> None:
        self._cgroup, self._console = _new_cgroup(), console
        with console.open("a") as log:
            self._process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "sh", "-ec", _ENTER_CGROUP, self._cgroup, "systemd-nspawn", "--quiet", "--boot",
                 f"--directory={root}", "--register=no", "--keep-unit", "--resolv-conf=off", "--timezone=off", "--link-journal=no",
                 "--capability=CAP_NET_ADMIN", f"--network-namespace-path={network}", *options],
                env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network", "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"},
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            self.pid = wait_until(self._find_systemd, "systemd starts", detail=console.read_text)
        except BaseException:
            self.kill()
            raise

    def _find_systemd(self) -> int:
        if self._process.poll() is not None:
            raise RuntimeError(f"systemd-nspawn exited with {self._process.returncode}:\n{self._console.read_text()[-2000:]}")
        pid = _first_child(_first_child(self._process.pid))
        return pid if pid and os.path.exists(f"/proc/{pid}/root/run/systemd/private") else 0

    def command(self, *command: object) -> list[str]:
        """Returns the command line that runs a command as root in the machine."""
        return ["nsenter", "--target", str(self.pid), "--mount", "--uts", "--ipc", "--net", "--pid", "--root", "--wd", "--", "env", "-i",
                "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive", *map(str, command)]

    def run(self, *command: object, **options: Any) -> subprocess.CompletedProcess[str]:
        if "input" not in options:
            options["stdin"] = subprocess.DEVNULL
        return run(*self.command(*command), **options)

    def power_off(self) -> None:
        """Shuts down cleanly."""
        os.kill(self.pid, _POWER_OFF)
        self._process.wait(LIMIT + 30)
        self.kill()

    def kill(self) -> None:
        """Ends all processes immediately, and removes the cgroup."""
        self._process.kill()
        self._process.wait()
        wait_until(self._remove_cgroup, f"the processes in {self._cgroup} exit")

    def _remove_cgroup(self) -> bool:
        for directory, _, _ in os.walk(self._cgroup, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        return not self._cgroup.exists()
