"""Runs muster's programs as a user without privileges."""

import os
import pathlib
import shutil

from .programs import BUILD, SOURCE, run
from .skips import require_namespaces, skip

USER = 65534
# Debian gives an ordinary user no sbin directory.
AS_USER = ("setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "env", "PATH=/usr/bin:/bin", "HOME=/nonexistent", "TMPDIR=/tmp")


def require_user_namespaces() -> None:
    require_namespaces()
    probe = run(*AS_USER, "unshare", "--map-root-user", "--net", "--mount", "--pid", "--fork", "--mount-proc", "true", cwd="/")
    if probe.returncode != 0:
        skip(f"an ordinary user cannot create namespaces: {probe.stderr.strip()}")


def create_clone(directory: pathlib.Path) -> pathlib.Path:
    """Fills `directory` with a built clone that USER can read, wherever the real one is. Returns the directory of the programs."""
    programs = directory / "build/quick"
    programs.mkdir(parents=True)
    for name in ("muster", "muster-cni", "muster-dev"):
        shutil.copy(BUILD / name, programs)
    for name in ("deploy", "examples"):
        shutil.copytree(SOURCE / name, directory / name)
    (directory / "tools").mkdir()
    (directory / "tools/build").symlink_to("/bin/true")
    for path in (directory, *directory.rglob("*")):
        os.chown(path, USER, USER, follow_symlinks=False)
    directory.chmod(0o755)
    return programs
