#!/usr/bin/env python3
"""Programs that people use, over a cluster of muster-dev: clients_test.py MUSTER-DEV MUSTER SOURCE CASE

Each case has a cluster of its own; its client runs on a node and in a container behind another one,
while instances are killed, scaled and added. A case whose program is not installed says SKIPPED.
"""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
import dig  # noqa: E402
import http_clients  # noqa: E402
import iperf  # noqa: E402
import postgres  # noqa: E402
import prometheus  # noqa: E402
import redis  # noqa: E402
from testkit import require_namespaces  # noqa: E402
from testkit.checks import finish  # noqa: E402

CASES = {"curl": http_clients.curl, "nginx": http_clients.nginx, "postgresql": postgres.run, "redis": redis.run,
         "iperf3": iperf.run, "prometheus": prometheus.run, "dig": dig.run}

if __name__ == "__main__":
    dev, muster, source, case = sys.argv[1:]
    require_namespaces()
    CASES[case](dev, muster, pathlib.Path(source))
    finish()
