"""Moves the calling thread into private namespaces. Threads and processes that it starts there inherit them."""

import contextlib
import ctypes
import os
from collections.abc import Iterator

from .programs import run

CLONE_FS = 0x00000200
FLAGS = {"mnt": 0x00020000, "uts": 0x04000000, "net": 0x40000000}

_libc = ctypes.CDLL(None, use_errno=True)


def libc_call(name: str, *arguments: object) -> None:
    """Calls a C library function that returns 0 on success, and raises OSError otherwise."""
    if getattr(_libc, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def ip(*commands: str) -> None:
    """Runs `ip` commands, such as "address add 10.0.0.1/24 dev lo", in one batch."""
    run("ip", "-batch", "-", input="\n".join(commands), check=True)


@contextlib.contextmanager
def private_namespaces(*kinds: str) -> Iterator[None]:
    """Enters new namespaces ("net", "mnt", "uts"; by default all three), with loopback up, and leaves them on exit."""
    kinds = kinds or tuple(FLAGS)
    directory = os.getcwd()
    with contextlib.ExitStack() as stack:
        originals = {kind: stack.enter_context(open(f"/proc/thread-self/ns/{kind}")) for kind in kinds}
        libc_call("unshare", sum(FLAGS[kind] for kind in kinds))
        try:
            if "mnt" in kinds:
                run("mount", "--make-rprivate", "/", check=True)
            if "net" in kinds:
                ip("link set lo up")
            yield
        finally:
            if "mnt" in kinds:
                libc_call("unshare", CLONE_FS)  # setns refuses a thread that shares its root directory with others
            for kind, original in originals.items():
                libc_call("setns", original.fileno(), FLAGS[kind])
            os.chdir(directory)
