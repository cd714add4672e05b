"""Locates and runs programs. MUSTER_BUILD selects the build directory; the default is build/quick."""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Iterator
from typing import Any

from .waiting import LIMIT

SOURCE = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("MUSTER_BUILD") or SOURCE / "build/quick").resolve()


def program(name: str) -> str:
    """Returns the path of one of muster's programs, such as muster-cni, in the build directory."""
    return str(BUILD / name)


MUSTER, DEV = program("muster"), program("muster-dev")


def find_program(name: str) -> str | None:
    """Returns the path of an installed program."""
    return shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin:/sbin")


def run(*command: object, check: bool = False, timeout: float = LIMIT + 30, **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a command and captures its output as text. With `check`, a failure raises an error that includes the output."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=timeout, check=False, **options)
    if check and done.returncode != 0:
        raise RuntimeError(f"{' '.join(done.args)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done


def sh(script: str, check: bool = True, **options: Any) -> str:
    """Runs a shell script and returns its standard output."""
    return run("sh", "-c", script, check=check, **options).stdout


@contextlib.contextmanager
def background(*command: object, **options: Any) -> Iterator[subprocess.Popen[Any]]:
    """Runs a command in a new process group, and terminates the group on exit. `options` are those of Popen."""
    with subprocess.Popen([str(word) for word in command], start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)
                os.killpg(process.pid, signal.SIGCONT)  # a stopped process cannot handle SIGTERM
            try:
                process.wait(30)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                raise
