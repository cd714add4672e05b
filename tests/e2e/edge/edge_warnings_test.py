"""The ingress reports routes that move to another app, certificates that clients reject, and its connection limit."""

import contextlib
import json
import socket
import time

import pytest

from testkit import line_mentions, wait_until
from testkit.certificates import issued, valid_from
from testkit.ingress import EdgeNode, Instance, app_task, edge_node, is_listening, request, wait_for_app


def problem(node, kind):
    return next((one for one in node.daemon.get("/v1/status")["problems"] if one["kind"] == kind), {"text": ""})


def verdict(node, app_id):
    return next(row["health"]["status"]["reason"] for row in node.daemon.get("/v1/apps") if row["id"] == app_id)


def app_states(node):
    return {one["app"]: one["status"]["state"] for one in node.state()["apps"]}


def trace(node, url):
    return json.loads(node.muster("trace", url, "--json"))


def test_a_takeover_is_reported_before_during_and_after():
    shop, api = {"VHOST": "shop.test", "PORT": "10005"}, {"VHOST": "api.test", "PORT": "10006"}
    owners = [app_task("prod", 0, **shop), app_task("api", 2, **api)]
    with edge_node(*owners, app_task("staging", 1, **shop), app_task("spare", 3, BACKEND_WEIGHT="-1", **api)) as node:
        def moves():
            return [one["text"] for one in node.daemon.get("/v1/changes")["changes"] if "ingress" in one["text"]]

        node.start()
        wait_for_app("shop.test")
        before = wait_until(lambda: problem(node, "route_shadowed")["text"], "the copy is reported")
        assert "/staging" in before and "/spare" not in before + problem(node, "edge")["text"]
        assert app_states(node)["/spare"] == "ok" and trace(node, "http://api.test/")["good"]
        assert not moves()

        for task in owners:
            node.kill_task(task)
        wait_until(lambda: (request("shop.test"), request("api.test")) == ((200, "1"), (200, "3")), "the other apps take over")
        wait_until(lambda: problem(node, "route_shadowed")["text"] != before, "the warning changes")
        during = problem(node, "route_shadowed")["text"]
        assert "/staging instead of /prod" in during and "/spare" not in during
        assert not node.reported(), "the owner is not told to change its port"
        for record in ("\n".join(moves()), node.daemon.log()):
            assert line_mentions(record, "/prod to /staging", "shop.test", ":10005") and line_mentions(record, "/api to /spare")

        node.add_task(app_task("prod", 4, **shop))
        wait_until(lambda: request("shop.test") == (200, "4"), "the route returns")
        assert len(moves()) == 3 and "/staging to /prod" in moves()[0]

        node.add_task(app_task("cart", 5, VHOST="shop.test", PATH="/cart"))
        wait_until(lambda: line_mentions(moves()[0], "/prod to /cart", "shop.test/cart"), "a more specific route counts too")


class LargeHeader(Instance):
    def end_headers(self):
        self.send_header("Content-Security-Policy", "x" * 9000)
        super().end_headers()


@pytest.fixture
def root(directory, monkeypatch):
    """The only authority that the system trusts."""
    pair = issued("root", None)
    (directory / "root.pem").write_text(pair.certificate)
    monkeypatch.setenv("SSL_CERT_FILE", str(directory / "root.pem"))
    return pair


def test_certificates_that_clients_reject_are_reported(root):
    with EdgeNode() as node:
        def install(**files):
            """Replaces all certificates."""
            for file in node.certificate_sources.iterdir():
                file.unlink()
            for name, text in files.items():
                (node.certificate_sources / f"{name}.pem").write_text(text)
            node.install_certificates()

        def wait_for_warning(file):
            wait_until(lambda: file in problem(node, "certificates")["text"] if file else not problem(node, "certificates")["text"])

        def tls_steps():
            return [step["good"] for step in trace(node, "https://web.test/")["steps"] if step["step"] == "tls"]

        intermediate = issued("intermediate", root)
        working, private = issued("web.test", intermediate).pem + intermediate.certificate, issued("web.test", issued("private", None), 100).pem
        node.stream([app_task("web", 0)], LargeHeader)
        install(web=working, other=issued("other.test", None).pem)
        node.start()
        wait_until(lambda: is_listening(443) and node.is_settled() and trace(node, "https://web.test/")["good"], interval=1)
        assert tls_steps() == [True] and not problem(node, "certificates")["text"]

        install(web=working, staging=private)
        wait_for_warning("staging.pem")
        assert [one["file"] for one in node.state()["certificates"]["served"]] == ["staging.pem"]
        wait_until(lambda: tls_steps() == [True, None], "the trace warns", interval=1)
        install(staging=private)  # completes a move to a private authority
        wait_for_warning(None)

        install(web=working)
        install(web=issued("web.test", intermediate).pem)  # a renewal without the intermediate
        node.install_certificates()
        wait_for_warning("web.pem")
        install(web=working)
        wait_for_warning(None)

        long_ago = time.time() - 100 * 86400
        install(web=working, previous=valid_from("web.test", long_ago).pem, retired=valid_from("retired.test", long_ago).pem)
        wait_for_warning("retired.pem")
        assert problem(node, "certificates")["level"] == "warn"
        install(previous=valid_from("web.test", long_ago).pem)
        wait_until(lambda: problem(node, "certificates")["level"] == "bad" and app_states(node)["/web"] == "degraded")
        wait_until(lambda: verdict(node, "/web") == "edge", interval=1)


def test_the_connection_limit_is_named():
    with edge_node(app_task("web", 0), app_task("db", 1, VHOST="", PORT="10006")) as node:
        (node.additions / "global.cfg").write_text("maxconn 5\n")
        node.start()
        wait_for_app("web.test")
        with contextlib.ExitStack() as clients:
            for _ in range(5):
                clients.enter_context(socket.create_connection(("127.0.0.1", 10006)))
            wait_until(lambda: "maxconn" in problem(node, "edge")["text"], "the limit is reported")
            assert app_states(node)["/web"] == "degraded"
            wait_until(lambda: verdict(node, "/web") == "edge", interval=1)
        wait_until(lambda: not problem(node, "edge")["text"] and app_states(node)["/web"] == "ok", "the report ends")
