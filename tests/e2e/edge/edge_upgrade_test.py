"""An ingress behind a trusted proxy upgrades from the last release and rolls back while HAProxy serves requests."""

import concurrent.futures
import contextlib
import http.client
import json
import threading

from testkit import LIMIT, MUSTER, wait_until
from testkit.ingress import EdgeNode, app_task, wait_for_app
from testkit.skips import require_release
from testkit.web import Handler

PROXY, CLIENT = "10.77.0.200", "203.0.113.9"
NEW_KEYS = f'trusted_proxies = ["{PROXY}"]\ninternal_networks = ["10.0.0.0/8"]\n'
TASKS = [
    app_task("web", 0, PORT="10001"),
    app_task("api", 1, VHOST="web.test", PATH="/api"),
    app_task("office", 2, BACKEND_NETWORK_ALLOWED_ACL="10.0.0.0/8", PORT="10002", BIND_ADDR="127.0.0.1"),
    app_task("shop", 3, REDIRECT_TO_HTTPS="true", BACKEND_REDIRECT_HTTP_TO_HTTPS="redirect scheme https unless {{ hdr(X-Forwarded-Proto) https }}"),
]
TARGETS = [(80, "web.test", "/"), (80, "web.test", "/api"), (80, "office.test", "/"), (80, "shop.test", "/"), (10001, "any", "/"),
           (10002, "any", "/"), (9091, "any", "/")]


class Instance(Handler):
    def do_GET(self):
        self.respond(200, [self.headers.get_all(name) for name in ("X-Forwarded-For", "X-Forwarded-Proto")])


def send(port, host, path, source=PROXY):
    """Returns the forwarding headers that the app received, or else the status or the error."""
    headers = {"Host": host, "X-Forwarded-For": CLIENT, "X-Forwarded-Proto": "https", "X-Marathon-App-Id": "/api"}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, LIMIT, (source, 0))) as connection:
        try:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else response.status
        except (OSError, http.client.HTTPException) as error:
            return repr(error)


def request_until(stopped):
    """Requests all targets in turn. Returns the number of rounds and the wrong results."""
    rounds, wrong = 0, []
    while not stopped.wait(0.05):
        rounds += 1
        wrong += [(target, result) for target in TARGETS if (result := send(*target)) != [[CLIENT, PROXY], ["https"]]]
    return rounds, wrong


def replace_daemon(node, muster, config):
    pid = node.haproxy_state()["pid"]
    node.daemon.config_path.write_text(config)
    node.daemon.stop()
    node.start_daemon(muster)
    node.daemon.wait_until(lambda: node.is_settled() and node.haproxy_state()["pid"] != pid, "HAProxy loads this version's files")


def test_ingress_behind_a_trusted_proxy_upgrades_and_rolls_back_without_a_failed_request():
    released = require_release() / "muster"
    with EdgeNode() as node, concurrent.futures.ThreadPoolExecutor(1) as pool:
        node.stream(TASKS, Instance)
        node.start(released)
        wait_until(lambda: len(node.state().get("apps", [])) == len(TASKS) and node.is_settled(), "all apps are served")
        config, stopped = node.daemon.config_path.read_text(), threading.Event()
        load = pool.submit(request_until, stopped)
        try:
            replace_daemon(node, MUSTER, config + NEW_KEYS)
            assert send(*TARGETS[0], source="127.0.0.1") == [["127.0.0.1"], None]
            replace_daemon(node, released, config)
            node.add_task(app_task("new", 4))
            wait_for_app("new.test")
        finally:
            stopped.set()
        rounds, wrong = load.result()
        assert rounds > 0 and wrong == []
        node.assert_no_failed_reloads()
