#!/usr/bin/env python3
"""Other programs that write firewalls, beside muster: firewalls_test.py MUSTER UNPACKED CASE

The programs themselves, as Debian has them, in namespaces: UNPACKED is where `deploy/install-deps --unpack UNPACKED firewalls` put them. A case
whose program is not there says SKIPPED.
"""

import pathlib
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import docker_case  # noqa: E402
import docker_ipv6_case  # noqa: E402
import docker_network_case  # noqa: E402
import firewalld_case  # noqa: E402
from room import Stop  # noqa: E402
from testkit import require_namespaces  # noqa: E402
from testkit.checks import failures, finish  # noqa: E402

CASES = {"docker": docker_case.run, "docker-ipv6": docker_ipv6_case.run, "docker-legacy": docker_case.run_legacy,
         "docker-network": docker_network_case.run,
         "firewalld": firewalld_case.run, "firewalld-docker": firewalld_case.run_with_docker}

if __name__ == "__main__":
    muster, unpacked, case = sys.argv[1:]
    require_namespaces()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # and so all is taken down
    try:
        CASES[case](str(pathlib.Path(muster).resolve()), pathlib.Path(unpacked).resolve())
    except Stop:
        failures.append("the remaining checks did not run")
    finish()
