"""Moves the calling thread into other namespaces. Threads and processes that it starts there inherit them."""

import contextlib
import ctypes
import os
import pathlib
from collections.abc import Iterator

from .programs import BUILD, SOURCE, run

CLONE_FS = 0x00000200
FLAGS = {"mnt": 0x00020000, "uts": 0x04000000, "net": 0x40000000, "pid_for_children": 0x20000000}

_libc = ctypes.CDLL(None, use_errno=True)


def libc_call(name: str, *arguments: object) -> None:
    """Calls a C library function that returns 0 on success, and raises OSError otherwise."""
    if getattr(_libc, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def ip(*commands: str) -> None:
    """Runs `ip` commands, such as "address add 10.0.0.1/24 dev lo", in one batch."""
    run("ip", "-batch", "-", input="\n".join(commands), check=True)


def mount_empty(directory: str, *also_kept: pathlib.Path) -> None:
    """Hides a directory behind a tmpfs, in a private mount namespace. The sources and the build stay visible if they are inside."""
    kept = {path: os.open(path, os.O_PATH) for path in sorted({SOURCE, BUILD, *also_kept}) if path.is_relative_to(directory) and path.exists()}
    run("mount", "-t", "tmpfs", "tmpfs", directory, check=True)
    for path, descriptor in kept.items():
        path.mkdir(parents=True, exist_ok=True)
        run("mount", "--no-canonicalize", "--bind", f"/proc/self/fd/{descriptor}", path, pass_fds=[descriptor], check=True)
        os.close(descriptor)


@contextlib.contextmanager
def restoring_namespaces(*kinds: str) -> Iterator[None]:
    """Returns the calling thread to its current namespaces of these kinds on exit."""
    directory = os.getcwd() if "mnt" in kinds else None
    with contextlib.ExitStack() as stack:
        originals = {kind: stack.enter_context(open(f"/proc/thread-self/ns/{kind}", "rb", buffering=0)).fileno() for kind in kinds}
        try:
            yield
        finally:
            join_namespaces(originals, directory)


def join_namespaces(descriptors: dict[str, int], directory: str | None = None) -> None:
    """Moves the calling thread into existing namespaces. A mount namespace resets the working directory, so pass the new one."""
    if "mnt" in descriptors:
        libc_call("unshare", CLONE_FS)  # setns refuses a thread that shares its root directory with others
    for kind, descriptor in descriptors.items():
        libc_call("setns", descriptor, FLAGS[kind])
    if directory and os.path.isdir(directory):
        os.chdir(directory)


@contextlib.contextmanager
def private_namespaces(*kinds: str) -> Iterator[None]:
    """Enters new namespaces ("net", "mnt", "uts"; by default all three), with loopback up, and leaves them on exit."""
    kinds = kinds or ("mnt", "uts", "net")
    with restoring_namespaces(*kinds):
        libc_call("unshare", sum(FLAGS[kind] for kind in kinds))
        if "mnt" in kinds:
            run("mount", "--make-rprivate", "/", check=True)
        if "net" in kinds:
            ip("link set lo up")
        yield
