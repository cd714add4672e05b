"""The Debian root, the offline packages and muster's .deb for hosts that boot systemd. All three are cached.

Call these functions before entering a private network, because they may download. To fill the cache in advance, run
`python3 -m testkit.images` in tests/.
"""

import fcntl
import functools
import os
import pathlib
import platform
from typing import NamedTuple

from .programs import BUILD, SOURCE, run
from .skips import require_programs

DOWNLOAD_TIMEOUT = 1200


class Image(NamedTuple):
    root: pathlib.Path
    pool: pathlib.Path | None = None  # an apt repository
    deb: pathlib.Path | None = None


def debian_root(suite: str, *packages: str) -> pathlib.Path:
    require_programs("mmdebstrap")
    return pathlib.Path(run(SOURCE / "tests/package/root", suite, *packages, check=True, timeout=DOWNLOAD_TIMEOUT).stdout.strip())


def package_pool(root: pathlib.Path, *dependencies: str) -> pathlib.Path:
    return pathlib.Path(run(SOURCE / "tests/package/pool", root, *dependencies, check=True, timeout=DOWNLOAD_TIMEOUT).stdout.strip())


def muster_deb() -> pathlib.Path:
    """Returns the package in MUSTER_DEB, or else packs the programs of the build directory if they have changed."""
    if os.environ.get("MUSTER_DEB"):
        return pathlib.Path(os.environ["MUSTER_DEB"]).resolve()
    deb = BUILD / "muster-test.deb"
    inputs = [*(SOURCE / "deploy/package").iterdir(), *(path for path in BUILD.glob("muster*") if path.is_file() and not path.suffix)]
    with open(BUILD / "muster-test.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not deb.exists() or deb.stat().st_mtime < max(path.stat().st_mtime for path in inputs):
            run(SOURCE / "deploy/package/pack", "test-deb", BUILD, check=True, timeout=600)
    return deb


@functools.cache
def default_image() -> Image:
    """Returns the Debian release of this machine, whose libraries the build links, with tests/hosts/packages.txt."""
    root, deb = debian_root(platform.freedesktop_os_release()["VERSION_CODENAME"]), muster_deb()
    lines = (SOURCE / "tests/hosts/packages.txt").read_text().splitlines()
    depends = run("dpkg-deb", "--field", deb, "Depends", check=True).stdout.strip()
    return Image(root, package_pool(root, depends, *(line for line in lines if line and not line.startswith("#"))), deb)


if __name__ == "__main__":
    print(*default_image(), sep="\n")
