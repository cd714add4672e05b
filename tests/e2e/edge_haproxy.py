"""Debian's HAProxy beside the muster of a node, started as the unit muster-edge starts it."""

import contextlib
import os
import signal
import subprocess
import tempfile

from harness import find_program
from web_cluster import DEV, NAME, on, until

FILES, SOCKETS = "/run/muster-dev/edge", "/run/muster-dev/haproxy"
PROGRAM = find_program("haproxy")


@contextlib.contextmanager
def haproxy(node=1):
    """Runs once muster has written what it starts with. At the end it is shown what it said."""
    until("muster writes what HAProxy starts with", lambda: on(node, "ls", f"{FILES}/haproxy.cfg"))
    on(node, "mkdir", "-p", SOCKETS)
    with tempfile.TemporaryFile("w+") as log:
        process = subprocess.Popen([DEV, "exec", "--name", NAME, str(node), "--", PROGRAM, "-W", "-S", f"{SOCKETS}/master.sock",
                                    "-f", f"{FILES}/haproxy.cfg", "-f", f"{FILES}/backends"], stdout=log, stderr=log, start_new_session=True)
        try:
            yield process
        finally:
            os.killpg(process.pid, signal.SIGTERM)
            process.wait(30)
            log.seek(0)
            print(log.read()[-3000:])
