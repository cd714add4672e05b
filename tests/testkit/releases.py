"""Finds the programs of the last release in tests/released/releases.txt, and the files that releases have stored."""

import os
import pathlib

from .programs import SOURCE, run

COMMITS = dict(line.split() for line in (SOURCE / "tests/released/releases.txt").read_text().splitlines() if line and not line.startswith("#"))
RELEASES = list(COMMITS)  # versions, oldest first
LAST_RELEASE = RELEASES[-1]
LAST_COMMIT = COMMITS[LAST_RELEASE]
CACHE = SOURCE / "build/released"
# Under sudo or in a container, the clone can belong to another user.
GIT = ("git", "-c", f"safe.directory={SOURCE}", f"--git-dir={SOURCE / '.git'}")


def stored_files(version: str) -> pathlib.Path:
    """Returns the directory with the files that a release has written."""
    return SOURCE / "tests/released" / version


def find_release(optimized: bool = False) -> pathlib.Path | None:
    """Returns the directory with the last release's programs, in MUSTER_RELEASED or the cache. Its name is a prefix of the commit.

    Benchmarks must pass `optimized`, because the cache can hold an unoptimized build.
    """
    for parent in filter(None, (os.environ.get("MUSTER_RELEASED"), CACHE / "release", None if optimized else CACHE / "quick")):
        for program in sorted(pathlib.Path(parent).absolute().glob("*/muster")):
            if LAST_COMMIT.startswith(program.parent.name):
                return program.parent
    return None


def missing_history_reason() -> str | None:
    """Returns why the last release cannot be built, or None if it can."""
    if not (SOURCE / ".git").exists():
        return "the last release cannot be built, because this source tree has no Git history; use a clone, or set MUSTER_RELEASED"
    if run(*GIT, "cat-file", "-e", LAST_COMMIT).returncode != 0:
        return "the last release cannot be built, because this clone's Git history is incomplete; run `git fetch --unshallow`"
    return None


def missing_release_reason() -> str:
    """Explains how to get the release if find_release() did not find it. tests/expected-skips.txt matches these texts."""
    return missing_history_reason() or f"the last release, {LAST_RELEASE}, is not built; `tests/released/build` builds it"
