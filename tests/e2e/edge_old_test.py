#!/usr/bin/env python3
"""An edge whose HAProxy is too old for it says so, and what it needs.

edge_old_test.py MUSTER SOURCE: in a network namespace of its own, beside a master of a few lines.
"""

import os
import pathlib
import subprocess
import sys
import tempfile
import time

from harness import LIMIT, line_mentions, require_namespaces, require_programs

MUSTER, SOURCE = os.path.abspath(sys.argv[1]), pathlib.Path(sys.argv[2])


def reports_versions(found, required):
    end = time.monotonic() + LIMIT
    good, shown = False, ""
    while not good and time.monotonic() < end:
        time.sleep(0.2)
        done = subprocess.run([MUSTER, "edge"], capture_output=True, text=True, timeout=60, check=False)
        shown = done.stdout + done.stderr
        good = done.returncode == 3 and line_mentions(shown, found, required)
    print(("ok      " if good else "FAILED  ") + "muster edge names the installed and the required HAProxy version" + ("" if good else f"\n  {shown}"), flush=True)
    return good


def main():
    if len(sys.argv) == 3:
        require_namespaces()
        require_programs("ip")
        return subprocess.run(["unshare", "-n", sys.executable, "-B", __file__, *sys.argv[1:], "inside"], check=False).returncode
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    master = subprocess.Popen([sys.executable, "-B", SOURCE / "tests/package/fake_master.py"])
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        program = folder / "haproxy"
        program.write_text("#!/bin/sh\necho 'HAProxy version 2.4.22-f8e3218 2023/02/14 - https://haproxy.org/'\n")
        program.chmod(0o755)
        config = folder / "muster.toml"
        config.write_text(f"""[mesos]
masters = ["http://127.0.0.1:5050"]
[node]
address = "127.0.0.1"
[dns]
upstreams = []
[state]
directory = ""
[control]
socket = ""
[edge]
groups = ["*"]
directory = "{folder}/edge"
sockets = "{folder}"
additions = "{folder}/edge.d"
""")
        with open(folder / "log", "w+") as log:
            daemon = subprocess.Popen([MUSTER, "agent", "--config", config], stdout=log, stderr=log,
                                      env={**os.environ, "PATH": f"{folder}:{os.environ['PATH']}"})
            try:
                good = reports_versions("2.4.22-f8e3218", "2.6")
            finally:
                daemon.terminate()
                daemon.wait(30)
                master.terminate()
                master.wait(30)
            if not good:
                log.seek(0)
                print(log.read()[-3000:])
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
