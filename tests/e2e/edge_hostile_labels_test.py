#!/usr/bin/env python3
"""Property test: whatever labels other apps have, a real HAProxy keeps serving the valid apps.

edge_hostile_labels_test.py MUSTER. Set MUSTER_SEED for other label sets.
"""

import os
import pathlib
import random
import socket
import subprocess

from edge_node import API_PORT, MUSTER, app_task, check, edge_node, is_listening, request, run, until
from harness import line_mentions

SEED = int(os.environ.get("MUSTER_SEED", "1"))
ROUNDS, APPS_PER_ROUND = 2, 20
NODE_PORTS = [22, 5051, 31500]
FOREIGN_PORT = 12345
VALUES = {
    "PORT": [*map(str, NODE_PORTS), "80", "443", "9090", "9091", str(API_PORT), str(FOREIGN_PORT), "10005", "10006", "12000", "12001"],
    "BIND_ADDR": ["192.0.2.77", "0.0.0.0", "::", "::ffff:0.0.0.0", "127.0.0.1", "10.77.0.1", "fe80::1", "ff02::1", "2001:db8::1", "224.0.0.1", "x"],
    "BIND_OPTIONS": ["ciphers NOSUCH", "ciphersuites NOSUCH", "alpn " + "a" * 300, "alpn ,", "strict-sni", "v6only", "tfo", "maxconn 65535",
                     "ssl-min-ver TLSv1.3 ssl-max-ver TLSv1.0", "no-tlsv10 no-tlsv11 no-tlsv12 no-tlsv13", "tfo " * 70],
    "SSL_CERT": ["/etc/ssl/none", "/etc/ssl/none", "missing.pem"],
    "BACKEND_HEAD": ["backend {backend}\n  timeout server 999999999d\n", "backend {backend}\n  timeout connect 5s\n", "global\n  maxconn 1\n"],
    "BALANCE": ["uri", "source", "random(255)", "hdr(" + "x" * 3000 + ")", "rdp-cookie", "url_param a check_post"],
    "MODE": ["tcp", "http"],
    "STICKY": ["true"],
    "AUTH": ["r" * 3000 + ":joe:$5$salt$" + "a" * 43, "r:joe:aaaaaaaaaaaaa", "\n"],
    "HTTP_BACKEND_PROXYPASS_PATH": ["/a(b", "/" + "a" * 3900, "/$1"],
    "BACKEND_NETWORK_ALLOWED_ACL": ["0.0.0.0/0 ::/0", " ".join(f"10.0.{i}.0/24" for i in range(200))],
}
# Each of these must be reported.
KNOWN_BAD = {
    "x-address": {"PORT": "12100", "BIND_ADDR": "192.0.2.77"},
    "x-cipher": {"PORT": "12101", "SSL_CERT": "none", "BIND_OPTIONS": "ciphers NOSUCH"},
    "x-shared": {"PORT": "10005", "BIND_ADDR": "0.0.0.0"},
    "x-foreign": {"PORT": str(FOREIGN_PORT)},
    "a-absent": {"PORT": "10005", "BIND_ADDR": "192.0.2.77"},  # sorts before the port's owner
} | {f"x-{port}": {"PORT": str(port)} for port in [*NODE_PORTS, 9090]}


def random_labels(rng):
    return {name: rng.choice(values) for name, values in VALUES.items() if rng.random() < (0.8 if name == "PORT" else 0.3)}


def check_valid_apps(when):
    responses = [request("good.test"), *(request("any", port=10005) for _ in range(10))]
    check(f"the valid app has its host and service port {when}", set(responses) == {(200, "0")}, responses)
    check(f"the node's ports are closed {when}", not any(map(is_listening, NODE_PORTS)))


def test():
    print(f"MUSTER_SEED={SEED}")
    rng = random.Random(SEED)
    with edge_node([app_task("good", 0, PORT="10005")]) as node, socket.create_server(("0.0.0.0", FOREIGN_PORT)):
        (node.directory / "sources").mkdir()  # without sources, the only certificate is the placeholder `none`
        subprocess.run([pathlib.Path(MUSTER).with_name("muster-edge-certs"), node.directory / "sources", node.directory / "certs"], check=True)
        node.start_daemon()
        node.start_haproxy()
        until("the valid app is served", lambda: request("good.test")[0] == 200)
        for number, (name, labels) in enumerate(KNOWN_BAD.items(), 100):
            node.add(app_task(name, number, **labels))
        for round_number in range(ROUNDS):
            for number in range(200 + 100 * round_number, 200 + 100 * round_number + APPS_PER_ROUND):
                node.add(app_task(f"z{number}", number, **random_labels(rng)))
            name = f"new{round_number}"
            node.add(app_task(name, 1 + round_number, BALANCE="source"))
            until("a new app that needs a reload is served", lambda: request(f"{name}.test")[0] == 200)
            until("every app is either served or excluded", node.is_settled)
            check_valid_apps("after the reload")
        until("the invalid apps are reported", lambda: {f"/{name}" for name in KNOWN_BAD} <= node.reported())
        check("no valid app is reported", not {"/good", "/new0", "/new1"} & node.reported(), node.reported())
        until("no reload has failed", lambda: node.failed_reloads() == 0)
        table = subprocess.run([MUSTER, "edge", "--address", f"127.0.0.1:{API_PORT}"], capture_output=True, text=True, check=False).stdout
        check("`muster edge` calls only the valid app good", line_mentions(table, "/good", ":10005") and not any(
            line.split()[-1] == "good" and any(f"/{name} " in line for name in KNOWN_BAD) for line in table.splitlines() if line), table)
        check("the health check accepts any Host header", request("edge.example.org", "/_haproxy_health_check", 9090)[0] == 200)
        check("the statistics do not", request("edge.example.org", "/haproxy?stats;csv", 9090)[0] == 421)
        node.stop_daemon()
        node.stop_haproxy()
        node.start_haproxy()
        until("HAProxy starts from the files without the daemon", lambda: request("new0.test")[0] == 200)
        check_valid_apps("after the restart")


run(test)
