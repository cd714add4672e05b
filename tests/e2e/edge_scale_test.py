#!/usr/bin/env python3
"""A real HAProxy serves 10,000 apps, with a host each and with a path each on one host.

edge_scale_test.py MUSTER
"""

from edge_node import app_task, check, edge_node, request, run, serve_instances, until

APPS = 10_000


def serves_all(description, labels_of):
    def is_served(number):
        labels = labels_of(number)
        return request(labels["VHOST"], labels.get("PATH", "/")) == (200, str(number))

    print(description)
    with edge_node([app_task(f"app{number}", number, **labels_of(number)) for number in range(APPS)]) as node:
        node.start_daemon()
        node.start_haproxy()
        until("the last app is served", lambda: is_served(APPS - 1))
        check("the first hundred apps are served", all(map(is_served, range(100))))
        node.add(app_task("new", APPS, BALANCE="source", **labels_of(APPS)))
        until("a new app is served after a reload", lambda: is_served(APPS))
        check("the other apps are still served", is_served(0) and is_served(APPS - 1))
        until("no reload has failed", lambda: node.failed_reloads() == 0)


def test():
    serve_instances(31099)
    serve_instances(31100)
    serves_all("a host for each app", lambda number: {"VHOST": f"app{number}.test"})
    serves_all("a path for each app", lambda number: {"VHOST": "api.test", "PATH": f"/app{number}/"})


run(test)
