#!/usr/bin/env python3
"""The output of `nft list ruleset` loads again, and the loaded rules carry traffic: saved_ruleset_test.py MUSTER-DEV MUSTER"""

import json
import tempfile

from harness import require_ipv6
from web_cluster import check, dev, on, run, until

APP = {"id": "/own", "cmd": "exec muster-dev serve --http 80", "instances": 3, "networks": [{"mode": "container", "name": "dcos"}],
       "container": {"type": "MESOS", "portMappings": [{"containerPort": 80, "labels": {"VIP_0": "10.99.0.1:80", "VIP_1": "/own:80"}},
                                                       {"containerPort": 80, "hostPort": 31555, "protocol": "udp,tcp", "labels": {"VIP_2": "/own:81"}}]}}
SETTINGS = '[lb]\ndriver = "nft"\n[network.dcos]\nallow_from = ["192.0.2.0/25", "2001:db8::1"]\nno_masquerade = ["198.51.100.7", "::/0"]\n'
SAVED = "/run/muster-dev/saved.nft"


def responds(node, url, *options):
    return "task own." in dev("exec", node, *options, "--", "curl", "-s", "-m", "5", url).stdout


def check_traffic(when):
    for what, node, url, options in (("a VIP", 1, "http://10.99.0.1/", ()), ("a VIP from a container", 1, "http://10.99.0.1/", ("--container",)),
                                     ("the tunnel outward", 1, "http://9.0.2.2/", ()), ("the tunnel inward", 2, "http://9.0.1.2/", ()),
                                     ("a host port", 2, "http://10.66.0.1:31555/", ()), ("an IPv6 host port", 2, "http://[fd66::1]:31555/", ())):
        until(f"{what} works {when}", lambda: responds(node, url, *options))


def walk():
    check_traffic("before the reload")
    dev("kill-agent", 1)  # so that the daemon cannot repair the rules
    saved = on(1, "sh", "-c", f"nft list ruleset | tee {SAVED}")
    check("the ruleset has all of muster's tables", all(f"table {name} {{" in saved for name in (
        "ip muster", "ip6 muster", "ip muster_net", "ip6 muster_net", "ip muster_tunnel")), saved)
    loaded = dev("exec", 1, "--", "sh", "-c", f"nft flush ruleset && nft -f {SAVED}")
    check("nft loads the saved ruleset", loaded.returncode == 0, loaded.stdout + loaded.stderr)
    if loaded.returncode == 0:
        check_traffic("after the reload")


require_ipv6()
with tempfile.NamedTemporaryFile("w", suffix=".json") as app, tempfile.NamedTemporaryFile("w", suffix=".toml") as extra:
    json.dump(APP, app)
    app.flush()
    extra.write(SETTINGS)
    extra.flush()
    run(walk, "--extra-config", extra.name, app.name)
