"""Finds the programs of the releases in tests/released/releases.txt. tests/released/build builds them."""

import os
import pathlib

from .programs import SOURCE, run

COMMITS = dict(line.split() for line in (SOURCE / "tests/released/releases.txt").read_text().splitlines() if line and not line.startswith("#"))
RELEASES = list(COMMITS)  # versions, oldest first
LAST_RELEASE = RELEASES[-1]
CACHE = SOURCE / "build/released"
# Under sudo or in a container, the clone can belong to another user.
GIT = ("git", "-c", f"safe.directory={SOURCE}", f"--git-dir={SOURCE / '.git'}")


def releases_since(version: str) -> list[str]:
    """Returns `version` and all later releases."""
    return RELEASES[RELEASES.index(version):]


def find_release(version: str = LAST_RELEASE, optimized: bool = False) -> pathlib.Path | None:
    """Returns the directory with a release's programs, in MUSTER_RELEASED or the cache. Its name is the commit, or a prefix of it.

    Benchmarks must pass `optimized`, because the cache can hold an unoptimized build.
    """
    commit = COMMITS[version]
    for parent in filter(None, (os.environ.get("MUSTER_RELEASED"), CACHE / "release", None if optimized else CACHE / "quick")):
        for program in sorted(pathlib.Path(parent).absolute().glob("*/muster")):
            if commit.startswith(program.parent.name):
                return program.parent
    return None


def missing_history_reason(version: str) -> str | None:
    """Returns why the release cannot be built, or None if it can."""
    if not (SOURCE / ".git").exists():
        return "earlier releases cannot be built, because this source tree has no Git history; use a clone, or set MUSTER_RELEASED"
    if run(*GIT, "cat-file", "-e", COMMITS[version]).returncode != 0:
        return "earlier releases cannot be built, because this clone's Git history is incomplete; run `git fetch --unshallow`"
    return None


def missing_release_reason(version: str = LAST_RELEASE) -> str:
    """Explains how to get a release that find_release() did not find. tests/expected-skips.txt matches these texts."""
    if reason := missing_history_reason(version):
        return reason
    if version != LAST_RELEASE:
        return "an older release is not built; `tests/released/build all` builds every release"
    return f"the last release, {version}, is not built; `tests/released/build` builds it"
