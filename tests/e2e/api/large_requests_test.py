"""Large requests, alone and in bursts. The cases named "parallel" also run under ThreadSanitizer."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import pathlib
import re

from testkit import mesos, require_programs
from testkit.daemon import Daemon
from testkit.ingress import app_task, edge_node, wait_for_app
from testkit.mesos_stream import StreamingMaster, task
from testkit.programs import MUSTER, run
from testkit.single_node import single_node

require_programs("nft")

LISTS = ["/v1/vips", "/v1/tasks", "/v1/prometheus", "/v1/enumerate", "/v1/axfr", "/v1/records", "/v1/vips?since=0", "/v1/vips?summary=true"]
LOOKUPS = ["/metrics", "/v1/status", "/v1/apps", "/v1/nodes", "/v1/changes", "/v1/networks", "/v1/tasks?app=app1", "/v1/vips?vip=app1",
           "/v1/hosts/app1.marathon.mesos", "/v1/diagnosis/app?app=app1", "/v1/diagnosis/vips?vip=app1", "/v1/arrived?app=app1&instances=0"]


@contextlib.contextmanager
def node_with(directory, tasks, backends):
    with single_node(directory) as node, StreamingMaster(("127.0.0.1", 5050), tasks) as node.master:
        Daemon.start(node, node.full_config("").replace('mesos.mode = "poll"', ""))
        node.wait_until(lambda: node.get("/v1/status")["lb"]["backends"] == backends and node.get("/v1/status")["ready"])
        yield node


def fetch(path, **headers):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", 61421, timeout=200)) as connection:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response, response.read()


def fetch_together(paths):
    with concurrent.futures.ThreadPoolExecutor(len(paths)) as clients:
        results = list(clients.map(fetch, paths))
    assert [path for path, (response, _) in zip(paths, results) if response.status != 200] == []
    return results


def peak_megabytes(node):
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{node.process.pid}/status").read_text())[1]) / 1024


def test_parallel_lists_and_lookups_all_succeed(directory):
    with node_with(directory, [task(number, 2) for number in range(1100)], 1100) as node:
        node.wait_until(lambda: fetch("/healthz")[0].headers["Muster-Age"], "the state is confirmed")
        fetch_together(LISTS * 3 + LOOKUPS * 2)
        results = fetch_together(["/v1/vips"] * 32)
        assert {sum(len(vip["backend"]) for vip in json.loads(body)) for _, body in results} == {1100}
        assert len({response.headers["Muster-Index"] for response, _ in results}) == 1
        assert all(response.headers["Muster-Age"].isdigit() for response, _ in results)

        response, body = fetch("/v1/tasks")
        assert len(json.loads(body)) == 1100
        assert fetch("/v1/tasks", **{"If-None-Match": response.headers["ETag"]})[0].status == 304
        assert fetch(f"/v1/tasks?index={response.headers['Muster-Index']}&wait=1ms")[1] == body
        assert [(vip["backends"], vip["active_backends"]) for vip in node.get("/v1/vips?summary=true")] == [(550, 550)] * 2


def test_parallel_changes_leave_no_vip_of_a_sliced_list_degraded(directory):
    vips = 2500  # two slices
    tasks = [task(number, vips) for number in range(vips)]
    with node_with(directory, tasks, vips) as node:
        added = iter(range(vips, 2 * vips))

        def fetch_during_changes(path):
            """Tasks arrive during the request, and the random addresses spread their VIPs over the slices."""
            with concurrent.futures.ThreadPoolExecutor(1) as client:
                pending = client.submit(fetch, path)
                for number in itertools.islice(added, 100):
                    node.master.publish({"type": "TASK_ADDED", "task_added": {"task": task(number, vips)}})
                    if concurrent.futures.wait([pending], 0.005).done:
                        break
                return json.loads(pending.result()[1])

        feed = fetch_during_changes("/v1/vips?since=0")["vips"]
        assert len(feed) == vips
        assert [vip for vip in feed if vip.get("reason") == "backend_rejected"] == []
        assert len({vip["vip"] for vip in fetch_during_changes("/v1/vips")}) == vips


def test_parallel_scrapes_and_lists_on_an_edge_node():
    with edge_node(app_task("shop", 0, VHOST="shop.test")) as node:
        node.start()
        wait_for_app("shop.test")
        for _ in range(3):
            fetch_together(["/metrics", "/v1/edge", "/v1/status", "/v1/tasks", "/v1/apps", "/v1/diagnosis/app?host=shop.test"] * 5)


def test_an_app_with_many_vips_takes_little_memory(directory):
    tasks, ports = [task(number, 1) for number in range(30)], 100
    for one in tasks:
        one["discovery"]["ports"]["ports"] = [mesos.port(31000 + number, f"/ftp:{2000 + number}") for number in range(ports)]
    with node_with(directory, tasks, len(tasks) * ports) as node:
        before = peak_megabytes(node)
        assert [vip["total"] for vip in node.get("/v1/diagnosis/app?app=app0")["vips"]] == [len(tasks)] * ports
        # One decoded copy of each task for each VIP would take 90 MB.
        assert peak_megabytes(node) - before < 40


def test_a_shared_vip_lists_the_tasks_of_both_apps(directory):
    tasks = [task(number, 3) for number in range(3)]
    for one in tasks[::2]:
        one["discovery"]["ports"]["ports"] = [mesos.port(31000, "/shared:80", "10.1.2.3:80")]
    with node_with(directory, tasks, 5) as node:
        address = node.get("/v1/vips?vip=shared")[0]["address"]
        for vip in ("shared", address, "10.1.2.3:80"):
            assert [one["id"] for one in node.get(f"/v1/tasks?vip={vip}")] == ["app0.0", "app2.2"]
        assert [sorted(row["task"] for row in vip["backends"]) for vip in node.get("/v1/diagnosis/app?app=app0")["vips"]] == [["app0.0", "app2.2"]] * 2
        rows = json.loads(run(MUSTER, "top", "--count", "1", "--json").stdout)["vips"]
        assert sorted((row["backends"], row["taking"]) for row in rows) == [(1, 1), (2, 2), (2, 2)]
