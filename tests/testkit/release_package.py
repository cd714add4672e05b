"""Builds the Debian package of the last release from its programs and the Git history."""

import pathlib
import re
import shutil

from .programs import run
from .releases import GIT, LAST_COMMIT, LAST_RELEASE


def _package_source(name: str) -> str:
    return run(*GIT, "show", f"{LAST_COMMIT}:deploy/package/{name}", check=True).stdout


def release_package(current_deb: pathlib.Path, programs: pathlib.Path, directory: pathlib.Path) -> pathlib.Path:
    """Returns a package with the release's version, muster, muster-cni, units and maintainer scripts.

    All other files and the dependencies come from `current_deb`, because tests/released/build does not build the release's helpers.
    """
    root, deb = directory / "release-package", directory / f"muster_{LAST_RELEASE}.deb"
    run("dpkg-deb", "--raw-extract", current_deb, root, check=True)
    control = root / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*", f"Version: {LAST_RELEASE}", control.read_text()))
    shutil.copyfile(programs / "muster", root / "usr/bin/muster")
    shutil.copyfile(programs / "muster-cni", root / "usr/libexec/cni/muster-cni")
    for script in ("postinst", "prerm", "postrm"):
        (root / "DEBIAN" / script).write_text(re.sub(r"(?m)^#include (.+)$", lambda line: _package_source(line[1]), _package_source(script)))
    released_files = run(*GIT, "ls-tree", "--name-only", f"{LAST_COMMIT}:deploy/package", check=True).stdout.split()
    for unit in list((root / "lib/systemd/system").iterdir()):
        if unit.name in released_files:
            unit.write_text(_package_source(unit.name))
        else:
            unit.unlink()
    (root / "DEBIAN/md5sums").unlink()
    run("dpkg-deb", "-Znone", "--build", root, deb, check=True)
    shutil.rmtree(root)
    return deb
