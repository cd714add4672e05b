"""Invalid files in edge.d, deleted files and a full disk neither interrupt the ingress nor remove an access rule."""

import contextlib
import shutil
import socket

import pytest

from testkit import wait_until
from testkit.ingress import app_task, edge_node, request, wait_for_app

RULE = "http-request deny if { path_beg /admin }\n"
OCCUPIED_PORT = 12345
INVALID_FILES = {
    "stats.cfg": "listen stats\n  bind :9090\n",
    "taken.cfg": f"listen taken\n\tbind *:{OCCUPIED_PORT}\n",
    "absent.cfg": "listen absent\n  bind 192.0.2.77:8000\n",
    "global.cfg": "ssl-default-bind-ciphers NOSUCH\n",
    "huge.cfg": "#" * 2_000_000,
}


def hashed_task(number):
    return app_task("hashed", number, BALANCE="uri")


def hashed_responses():
    return [request("hashed.test", f"/{number}")[1] for number in range(24)]


def rule_applies():
    return request("web.test", "/admin")[0] == 403


@pytest.fixture
def node():
    """A node with an access rule in edge.d. Its processes are not started yet."""
    with edge_node(app_task("web", 0), *map(hashed_task, (10, 11, 12))) as node:
        (node.additions / "http.cfg").write_text(RULE)
        yield node


@pytest.fixture
def node_with_invalid_edit(node):
    """A running node whose access rule exists only as the last valid version of its file."""
    node.start()
    wait_for_app("web.test")
    (node.additions / "http.cfg").write_text(RULE + "nonsense\n")
    wait_until(lambda: node.reported() == {"http.cfg"}, "the invalid edit is reported")
    return node


def test_invalid_files_are_reported_and_valid_files_apply(node):
    for name, text in (INVALID_FILES | {"own.cfg": "listen own\n  bind :8000\n  http-request return status 204\n"}).items():
        (node.additions / name).write_text(text)
    with socket.create_server(("0.0.0.0", OCCUPIED_PORT)):
        node.start()
        wait_until(lambda: request("web.test")[0] == 200 and request("any", port=8000)[0] == 204, "HAProxy starts with the valid files")
        wait_until(lambda: node.reported() == set(INVALID_FILES), "each invalid file is reported")
        assert rule_applies()
        for name in INVALID_FILES:
            (node.additions / name).unlink()
        wait_until(lambda: node.is_settled() and not node.reported(), "the problems are cleared")
    node.assert_no_failed_reloads()


def test_deleted_backend_files_are_rewritten_with_the_same_slots(node_with_invalid_edit):
    node = node_with_invalid_edit
    node.kill_task(hashed_task(10))
    node.add_task(hashed_task(13))
    wait_until(lambda: set(hashed_responses()) == {"11", "12", "13"}, "an instance is replaced")
    node.add_task(hashed_task(5))  # the lowest address, in a later slot
    wait_until(lambda: set(hashed_responses()) == {"5", "11", "12", "13"}, "another instance is added")
    before = hashed_responses()

    shutil.rmtree(node.files / "backends", ignore_errors=True)
    node.add_task(app_task("new", 1, BALANCE="source"))  # needs a reload
    wait_for_app("new.test")
    assert request("web.test") == (200, "0")
    assert hashed_responses() == before
    assert rule_applies()
    node.assert_no_failed_reloads()


def test_restart_keeps_a_valid_rule_that_haproxy_has_not_loaded_yet(node):
    node.start_daemon()
    wait_until((node.files / "haproxy.cfg").exists, "the daemon writes HAProxy's configuration")
    node.daemon.stop()
    (node.additions / "http.cfg").write_text(RULE + "nonsense\n")
    (node.files / "haproxy.cfg").unlink()
    node.start()
    wait_for_app("web.test")
    assert rule_applies()


def test_restart_on_a_full_disk_keeps_the_last_valid_rule(node_with_invalid_edit):
    node = node_with_invalid_edit
    node.daemon.stop()
    filler = node.disk / "filler"
    with contextlib.suppress(OSError), filler.open("wb", buffering=0) as file:
        while True:
            file.write(bytes(1 << 20))
    node.start_daemon()
    node.add_task(app_task("later", 2, BALANCE="first"))  # needs new files and a reload
    wait_until(lambda: (state := node.haproxy_state()).get("answers") and state["last_error"], "the daemon reports the full disk")

    filler.unlink()
    wait_for_app("later.test")
    assert rule_applies()
    node.assert_no_failed_reloads()
