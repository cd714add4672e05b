"""Unreachable instances, the counters of a reused backend, label mistakes, nested paths, and traces of rejected requests."""

import time

import pytest

from testkit import MUSTER, line_mentions, mesos, run, wait_until
from testkit.ingress import EdgeNode, app_task, request, wait_for_app
from testkit.skips import require_programs

require_programs("nft")

HAPROXY_SOURCE = "10.77.0.101"
AUTH = "realm:user:saHW9GdxihkGQ"
PORTAL_MISTAKES = {
    "invalid": {"AUTH": AUTH, "BALANCE": "fastest"},
    "rejected": {"AUTH": AUTH, "BACKEND_SERVER_OPTIONS": "server {serverName} {host_ipv4}:{port} ssl verify required ca-file /etc/haproxy/missing.pem"},
    "misspelled": {"AUHT": AUTH},
}


def label_tasks():
    """Returns the apps with label mistakes, and those that share their hosts."""
    late = app_task("late", 10, AUTH=AUTH)
    late["labels"]["labels"][-1:-1] = mesos.labels({f"note{number}": "" for number in range(1024)})
    tasks = [late, app_task("broken", 11, VHOST="site.test", PATH="/broken", BALANCE="fastest"),
             app_task("v2", 12, VHOST="site.test", PATH="/api/v2")]
    for number, (name, labels) in enumerate(PORTAL_MISTAKES.items()):
        tasks += [app_task(name, 20 + number, **labels), app_task(f"{name}-reports", 30 + number, VHOST=f"{name}.test", PATH="/reports")]
    return tasks


@pytest.fixture(scope="module")
def node():
    with EdgeNode(edge_config='domains = {"reserved.example" = "/shop"}\nempty_app_timeout = "0s"') as node:
        node.stream([app_task("web", 0), app_task("web", 1), app_task("site", 2), app_task("api", 3, VHOST="site.test", PATH="/api"),
                     app_task("any", 4, VHOST="*", PATH="/any"), *label_tasks(),
                     app_task("legacy", 5) | {"labels": {"labels": [{"key": "traefik.frontend.rule", "value": "Host:legacy.test"}]}}])
        (node.additions / "defaults.cfg").write_text(f"source {HAPROXY_SOURCE}\n")
        node.start()
        wait_for_app("web.test")
        wait_until(node.is_settled, "HAProxy has the configuration")
        yield node


def app_state(node, app):
    return next(one for one in node.state()["apps"] if one["app"] == app)


def test_an_unreachable_instance_is_dropped_until_it_is_reachable(node):
    def states():
        request("web.test")
        return [(one["state"], one["reason"]) for one in app_state(node, "/web")["instances"]]

    pid = node.haproxy_state()["pid"]
    run("nft", "table ip fault { chain input { type filter hook input priority 0; ip daddr 10.77.0.2 tcp dport 31000 drop; }; }", check=True)
    wait_until(lambda: states() == [("in", "ok"), ("unfit", "connection_timeout")], "the instance is dropped", detail=states)
    began = time.monotonic()
    assert [request("web.test") for _ in range(8)] == [(200, "0")] * 8
    assert time.monotonic() - began < 9  # every other request would wait for 3 s
    assert line_mentions(node.muster("edge"), "/web", "1 of 2", "timeout")
    run("nft", "delete table ip fault", check=True)
    wait_until(lambda: request("web.test") == (200, "1"), "the instance serves again")
    assert node.haproxy_state()["pid"] == pid


def test_an_instance_returns_although_only_haproxy_can_reach_it(node):
    def block(table, sources):
        run("nft", f"table ip {table} {{ chain input {{ type filter hook input priority 0; "
                   f"ip saddr {sources} ip daddr 10.77.0.2 tcp dport 31000 reject with tcp reset; }}; }}", check=True)

    block("probes", f"!= {HAPROXY_SOURCE}")
    block("fault", HAPROXY_SOURCE)
    wait_until(lambda: request("web.test") and app_state(node, "/web")["usable"] == 1, "the instance is ejected")
    run("nft", "delete table ip fault", check=True)
    try:
        wait_until(lambda: request("web.test") == (200, "1"), "the instance serves again", interval=0.5)
    finally:
        run("nft", "delete table ip probes", check=True)


def test_an_instance_without_a_route_is_ejected(node):
    task = app_task("web", 9)
    for change in ("rule add pref 2 lookup local", "rule del pref 0", "rule add pref 1 to 10.77.0.10 unreachable"):
        run("ip", *change.split(), check=True)
    node.add_task(task)
    wait_until(lambda: request("web.test") and any(one["reason"] == "connection_timeout" for one in app_state(node, "/web")["instances"]))
    node.kill_task(task)


def test_a_new_app_does_not_inherit_the_counters_of_its_backend(node):
    old = app_task("old", 7)
    node.add_task(old)
    wait_for_app("old.test")
    backend = app_state(node, "/old")["backend"]
    for _ in range(20):
        assert request("old.test")[0] == 200
    node.kill_task(old)
    wait_until(lambda: request("old.test")[0] == 503, "the app is gone")
    node.daemon.stop()  # a new daemon frees drained backends immediately
    node.start_daemon()
    node.add_task(app_task("new", 8))
    wait_for_app("new.test")
    assert app_state(node, "/new")["backend"] == backend
    assert app_state(node, "/new")["sessions"] < 20


@pytest.mark.parametrize("portal", PORTAL_MISTAKES)
def test_a_mistake_closes_the_routes_that_need_the_password(node, portal):
    assert [request(f"{portal}.test", path)[0] for path in ("/", "/reports")] == [503, 503]
    wait_until(lambda: app_state(node, f"/{portal}-reports")["status"]["state"] == "failed", "the affected app is reported")
    assert line_mentions(node.muster("edge"), f"/{portal}-reports", f"/{portal}", "503")


def test_a_broken_app_keeps_its_path(node):
    assert request("site.test", "/broken/x")[0] == 503
    assert request("site.test") == (200, "2")


def test_auth_applies_after_many_other_labels(node):
    assert request("late.test")[0] == 401


def test_the_longer_path_wins(node):
    assert [request("site.test", path) for path in ("/api/v1", "/api/v2/x")] == [(200, "3"), (200, "12")]


@pytest.mark.parametrize("url, words", [("site.test//api/x", ["400"]), ("site.test/50%-off", ["400"]), ("site.test/x/../a", ["400"]),
                                        ("www.reserved.example/any", ["reserved.example", "/shop"]),
                                        ("site.test/broken", ["/broken", "HAPROXY_0_BALANCE"]), ("invalid.test/reports", ["/invalid", "503"])])
def test_a_trace_fails_for_a_rejected_request(node, url, words):
    done = run(MUSTER, "trace", f"http://{url}", "--address", "127.0.0.1:61421")
    assert done.returncode != 0
    assert line_mentions(done.stdout + done.stderr, *words)


def test_a_trace_passes_for_an_unambiguous_path(node):
    assert run(MUSTER, "trace", "http://site.test/api/a%2Fb", "--address", "127.0.0.1:61421").returncode == 0


def test_a_trace_names_the_equivalents_of_traefik_labels(node):
    assert line_mentions(node.muster("trace", "/legacy"), "traefik.frontend.rule", "HAPROXY_0_VHOST")
    assert "legacy" not in node.muster("status")
