#!/usr/bin/env python3
"""Invalid files in edge.d, deleted files and a full disk neither interrupt the ingress nor remove an access rule.

edge_files_test.py MUSTER
"""

import contextlib
import shutil
import socket

from edge_node import app_task, check, edge_node, request, run, until

RULE = "http-request deny if { path_beg /admin }\n"
HASHED = [app_task("hashed", number, BALANCE="uri") for number in (10, 11, 12, 13)]


def hashed_instances():
    return [request("hashed.test", f"/{number}")[1] for number in range(24)]


def invalid_files(node):
    bad = {"stats.cfg": "listen stats\n  bind :9090\n", "taken.cfg": "listen taken\n\tbind *:12345\n",
           "absent.cfg": "listen absent\n  bind 192.0.2.77:8000\n", "global.cfg": "ssl-default-bind-ciphers NOSUCH\n", "huge.cfg": "#" * 2_000_000}
    for name, text in (bad | {"http.cfg": RULE, "own.cfg": "listen own\n  bind :8000\n  http-request return status 204\n"}).items():
        (node.additions / name).write_text(text)
    node.start_daemon()
    node.start_haproxy()
    until("HAProxy starts with the valid files", lambda: request("web.test")[0] == 200 and request("any", port=8000)[0] == 204)
    until("each invalid file is reported", lambda: node.reported() == set(bad))
    check("the access rule applies", request("web.test", "/admin")[0] == 403)
    for name in bad:
        (node.additions / name).unlink()
    (node.additions / "http.cfg").write_text(RULE + "nonsense\n")
    until("an invalid edit is reported", lambda: node.reported() == {"http.cfg"})


def deleted_backends(node):
    node.kill(HASHED[0])
    node.add(HASHED[3])
    until("an instance of the hashed app is replaced", lambda: set(hashed_instances()) == {"11", "12", "13"})
    node.add(app_task("hashed", 5, BALANCE="uri"))  # the lowest address, in a later slot
    until("another instance is added", lambda: set(hashed_instances()) == {"5", "11", "12", "13"})
    before = hashed_instances()
    shutil.rmtree(node.files / "backends", ignore_errors=True)
    node.add(app_task("new", 1, BALANCE="source"))
    until("a reload follows the deletion of the backends", lambda: request("new.test")[0] == 200)
    check("the other apps are still served", request("web.test") == (200, "0"))
    check("hashed requests keep their instances", hashed_instances() == before, before)
    check("the last valid version of the rule applies", request("web.test", "/admin")[0] == 403)


def full_disk(node):
    node.stop_daemon()
    filler = node.files.parent / "filler"
    with contextlib.suppress(OSError), open(filler, "wb", buffering=0) as file:
        while True:
            file.write(bytes(1 << 20))
    node.start_daemon()
    until("the restarted daemon reports the full disk", lambda: node.api().get("haproxy", {}).get("answers") and node.api()["haproxy"]["last_error"])
    filler.unlink()
    node.add(app_task("later", 2, BALANCE="first"))
    until("a reload follows once there is space", lambda: request("later.test")[0] == 200)
    check("the access rule is still in force", request("web.test", "/admin")[0] == 403)
    until("no reload has failed", lambda: node.failed_reloads() == 0)


def test():
    with edge_node([app_task("web", 0), *HASHED[:3]]) as node, socket.create_server(("0.0.0.0", 12345)):
        invalid_files(node)
        deleted_backends(node)
        full_disk(node)


run(test)
