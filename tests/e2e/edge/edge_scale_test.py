"""A real HAProxy serves 10,000 apps."""

import pytest

from testkit import wait_until
from testkit.ingress import INSTANCE_PORT, Instance, app_task, edge_node, request
from testkit.web import Server

APPS = 10_000
LAYOUTS = {
    "host_per_app": lambda number: {"VHOST": f"app{number}.test"},
    "path_per_app": lambda number: {"VHOST": "api.test", "PATH": f"/app{number}/"},
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_apps_are_served_before_and_after_a_reload(layout):
    labels_of = LAYOUTS[layout]

    def is_served(number):
        labels = labels_of(number)
        return request(labels["VHOST"], labels.get("PATH", "/")) == (200, str(number))

    with edge_node(*(app_task(f"app{number}", number, **labels_of(number)) for number in range(APPS))) as node:
        for number in (APPS - 1, APPS):
            node.own(Server(("0.0.0.0", INSTANCE_PORT + number // 100), Instance))
        node.start()
        wait_until(lambda: is_served(APPS - 1), "the last app is served", interval=0.2)
        assert all(map(is_served, range(100)))

        node.add_task(app_task("new", APPS, BALANCE="source", **labels_of(APPS)))
        wait_until(lambda: is_served(APPS), "a new app is served after a reload", interval=0.2)
        assert is_served(0) and is_served(APPS - 1)
        node.assert_no_failed_reloads()
