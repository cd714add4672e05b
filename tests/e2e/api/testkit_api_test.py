"""The test kit's API client never mistakes a daemon that does not respond for one without problems."""

import subprocess

import pytest

from testkit import NoResponse, WaitTimeout, poll, wait_until
from testkit.api import Api
from testkit.web import Handler, Server


class StatusHandler(Handler):
    def do_GET(self):
        self.respond(self.server.statuses.pop(0), {"problems": [{"kind": "dns", "text": "one"}, {"kind": "dns", "text": "two"}]})


@pytest.fixture
def server():
    with Server(("127.0.0.1", 0), StatusHandler) as server:
        yield server


@pytest.fixture(params=["direct", "curl"])
def api(request, server):
    url = f"http://127.0.0.1:{server.server_port}"
    if request.param == "direct":
        return Api.direct(url)
    return Api.with_curl("the daemon", lambda *command: subprocess.run(
        [*command[:-1], "--noproxy", "*", command[-1].replace("http://localhost:61421", url)], capture_output=True, text=True))


def test_every_call_fails_without_a_response(server, api):
    server.close()
    assert not api.responds()
    for call in (api.problems, lambda: api.get("/v1/vips"), lambda: api.metric("muster_problem"), lambda: poll(api.problems, 0.2)):
        with pytest.raises(NoResponse):
            call()
    with pytest.raises(WaitTimeout, match="did not serve /v1/status"):
        wait_until(lambda: not api.problems(), timeout=0.2)


def test_a_wait_continues_while_the_daemon_loads(server, api):
    server.statuses = [503, 503, 200]
    assert wait_until(api.problems) == {"dns": "one\ntwo"}


def test_any_other_error_ends_a_wait(server, api):
    server.statuses = [404, 200]
    with pytest.raises(AssertionError, match="status 404"):
        wait_until(api.problems)
