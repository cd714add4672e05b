"""Runs the daemon of an Overlay node with the driver in MUSTER_LB_DRIVER. The default is nft."""

import contextlib
import os
import pathlib
from collections.abc import Iterator

from .programs import MUSTER, run
from .skips import skip

DRIVER = os.environ.get("MUSTER_LB_DRIVER", "nft")


def bpf_cgroup() -> pathlib.Path:
    mounts = run("findmnt", "--noheadings", "--types", "cgroup2", "--output", "TARGET").stdout.split()
    if not mounts:
        skip("the cgroup2 hierarchy is not mounted")
    return pathlib.Path(mounts[0], f"muster-test.{os.getpid()}")


@contextlib.contextmanager
def daemon_program(directory: pathlib.Path) -> Iterator[tuple[pathlib.Path, str]]:
    """Yields the daemon's program and its [lb] keys.

    The bpf driver gets an empty cgroup and a private BPF file system. The other drivers get only the capabilities of the packaged unit.
    """
    wrapper = directory / "muster"
    wrapper.touch(0o755)
    if DRIVER != "bpf":
        wrapper.write_text(f'#!/bin/sh\nexec setpriv --bounding-set=-all,+net_admin,+net_bind_service "{MUSTER}" "$@"\n')
        yield wrapper, ""
        return
    cgroup = bpf_cgroup()
    wrapper.write_text(f'#!/bin/sh -e\nmount -t bpf bpf /sys/fs/bpf\nmount -t cgroup2 none /sys/fs/cgroup\nexec "{MUSTER}" "$@"\n')
    cgroup.mkdir()
    try:
        yield wrapper, f'bpf_cgroup = "/sys/fs/cgroup/{cgroup.name}"\n'
    finally:
        cgroup.rmdir()


@contextlib.contextmanager
def balanced_by_driver() -> Iterator[None]:
    """With the bpf driver, moves this process into the cgroup of daemon_program(). Sockets keep the cgroup of their creation."""
    if DRIVER != "bpf":
        yield
        return
    cgroup = bpf_cgroup()
    original = cgroup.parent / pathlib.Path("/proc/self/cgroup").read_text().partition("0::/")[2].strip()
    (cgroup / "cgroup.procs").write_text("0")
    try:
        yield
    finally:
        (original / "cgroup.procs").write_text("0")
