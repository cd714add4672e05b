#!/usr/bin/env python3
"""Runs a command as if on an older kernel: older_kernel.py 3.10|4.18 COMMAND...

A seccomp filter (x86-64), which child processes inherit, makes newer features fail as they would on that kernel:
system calls, socket options, IP_PMTUDISC_OMIT and the NS_GET_NSTYPE ioctl.
"""

import ctypes
import fcntl
import os
import socket
import struct
import sys

# "call" is the highest system call number. "options" maps a socket level to the range (last, beyond] of unsupported
# options. "omit" and "kinds" tell whether IP_PMTUDISC_OMIT and NS_GET_NSTYPE exist.
KERNELS = {
    "3.10": {"call": 313, "options": {0: (22, 31), 1: (45, 1 << 30), 6: (24, 1 << 30), 41: (76, 1 << 30)}, "omit": False, "kinds": False},
    "4.18": {"call": 334, "options": {0: (25, 31), 1: (60, 1 << 30), 6: (36, 1 << 30), 41: (78, 1 << 30)}, "omit": True, "kinds": True},
}
ALLOW, NOTIFY, FAIL = 0x7FFF0000, 0x7FC00000, 0x00050000  # SECCOMP_RET_ALLOW, _USER_NOTIF and _ERRNO
ENOSYS, ENOTTY, EINVAL, ENOPROTOOPT = 38, 25, 22, 92
NUMBER, FIRST, SECOND, THIRD = 0, 16, 24, 32  # offsets in struct seccomp_data
IOCTL, SETSOCKOPT, SECCOMP = 16, 54, 317
NS_GET_NSTYPE = 0xB703
MTU_DISCOVER = {0: 10, 41: 23}  # IP_MTU_DISCOVER, IPV6_MTU_DISCOVER


def load(offset):
    return [(0x20, 0, 0, offset)]


def unless_equal(value, skipped):
    return [(0x15, 0, skipped, value)]


def when(tests, action):
    """Returns instructions that return `action` if every (offset, value) matches, and fall through otherwise."""
    out = []
    for i, (offset, value) in enumerate(tests):
        out += load(offset) + unless_equal(value, 2 * (len(tests) - i - 1) + 1)
    return out + [(0x06, 0, 0, action)]


def program(kernel):
    lines = load(NUMBER) + [(0x25, 0, 1, kernel["call"]), (0x06, 0, 0, FAIL | ENOSYS)]
    if not kernel["kinds"]:
        lines += when([(NUMBER, IOCTL), (SECOND, NS_GET_NSTYPE)], FAIL | ENOTTY)
    if not kernel["omit"]:
        for level, option in MTU_DISCOVER.items():
            lines += when([(NUMBER, SETSOCKOPT), (SECOND, level), (THIRD, option)], NOTIFY)
    for level, (last, beyond) in kernel["options"].items():
        # Reject the options above `last`, up to and including `beyond`.
        lines += load(NUMBER) + unless_equal(SETSOCKOPT, 6) + load(SECOND) + unless_equal(level, 4)
        lines += load(THIRD) + [(0x25, 0, 2, last), (0x25, 1, 0, beyond), (0x06, 0, 0, FAIL | ENOPROTOOPT)]
    return lines + [(0x06, 0, 0, ALLOW)]


def supervise(listener):
    """Rejects the IP_MTU_DISCOVER values 4 and 5 (added in Linux 3.14 and 3.15) until the command exits."""
    while True:
        notification = bytearray(80)  # struct seccomp_notif
        try:
            fcntl.ioctl(listener, 0xC0502100, notification)  # SECCOMP_IOCTL_NOTIF_RECV
        except OSError:
            return
        number, pid = struct.unpack_from("=QI", notification)
        value = struct.unpack_from("=Q", notification, 16 + 16 + 8 * 3)[0]
        try:
            with open(f"/proc/{pid}/mem", "rb", buffering=0) as memory:
                memory.seek(value)
                refused = struct.unpack("=i", memory.read(4))[0] > 3
            fcntl.ioctl(listener, 0xC0182101, struct.pack("=QqiI", number, 0, -EINVAL if refused else 0, 0 if refused else 1))
        except OSError:
            continue


def main():
    kernel, command = KERNELS[sys.argv[1]], sys.argv[2:]
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.syscall(SECCOMP, 2, 0, struct.pack("=I", NOTIFY)) != 0:  # SECCOMP_GET_ACTION_AVAIL
        print(f"SKIPPED: the kernel does not support seccomp notifications: {os.strerror(ctypes.get_errno())}")
        sys.exit(77)
    code = b"".join(struct.pack("=HBBI", *line) for line in program(kernel))
    buffer = ctypes.create_string_buffer(code)
    filter_ = struct.pack("=HxxxxxxQ", len(code) // 8, ctypes.addressof(buffer))
    ours, theirs = socket.socketpair()
    if os.fork() == 0:
        theirs.close()
        listeners = socket.recv_fds(ours, 1, 1)[1]
        ours.close()
        for fd in (0, 1, 2):  # do not keep the command's output pipes open
            os.close(fd)
        if listeners:
            supervise(listeners[0])
        os._exit(0)
    ours.close()
    libc.prctl(38, 1, 0, 0, 0)  # PR_SET_NO_NEW_PRIVS
    listener = libc.syscall(SECCOMP, 1, 8 if not kernel["omit"] else 0, filter_)  # SET_MODE_FILTER, FLAG_NEW_LISTENER
    if listener < 0:
        sys.exit(f"cannot install the seccomp filter: {os.strerror(ctypes.get_errno())}")
    if not kernel["omit"]:
        socket.send_fds(theirs, [b"x"], [listener])
    theirs.close()
    os.execvp(command[0], command)


main()
