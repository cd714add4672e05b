"""Connections to lost tasks on the host network: without gossip, under hold-down, and with MUSTER_SINGLE."""

import contextlib
import re
import time

import pytest

from testkit import mesos, wait_until
from testkit.connections import Connection, has_ended
from testkit.policy import MASTER, PolicyOverlay, policy_config, task_document

VIP, PORT = ("11.0.0.1", 80), 31000
SINGLE = {"labels": {"labels": mesos.labels({"MUSTER_SINGLE": "true"})}}
ROUND_SECONDS = 12  # longer than a first check takes to reset connections


@pytest.fixture
def overlay():
    with PolicyOverlay(2, policy_config(""), 'driver = "nft"') as overlay:
        yield overlay


def start_task(overlay, task_id, port, *vips, **fields):
    """Reports a task on node 2."""
    discovery = {"visibility": "FRAMEWORK", "name": task_id.partition(".")[0], "ports": {"ports": [mesos.port(port, *vips)]}}
    overlay.master.start_task(task_document(task_id, 2, [overlay.nodes[1].address], {}, discovery=discovery, container={"type": "MESOS"}, **fields))


def task_ids(overlay):
    return {task["id"] for task in overlay.nodes[0].get("/v1/tasks")}


@contextlib.contextmanager
def connected_database(overlay, client, **fields):
    with overlay.nodes[1].listen(PORT) as listener:
        start_task(overlay, "db.old", PORT, "%s:%d" % VIP, **fields)
        wait_until(lambda: client.connects(*VIP), "the VIP works")
        with contextlib.closing(Connection.open(client, VIP, listener)) as connection:
            time.sleep(2)  # the daemon refreshes its list of labeled tasks every second
            yield connection


def restart_without_gossip(overlay):
    node = overlay.nodes[0]
    node.configure(f'[mesos]\nmasters = ["http://{MASTER}:5050"]', overlay.lb)
    node.config_path.write_text(re.sub(r"\[gossip\]\n.*\n.*\n", "", node.config_path.read_text()))
    overlay.restart(node)
    return node


def test_agent_loss_without_gossip_keeps_connections(overlay):
    with connected_database(overlay, restart_without_gossip(overlay)) as connection:
        overlay.master.end_task("db.old", "TASK_UNREACHABLE")
        start_task(overlay, "db.new", PORT + 1)
        wait_until(lambda: task_ids(overlay) == {"db.new"})
        time.sleep(ROUND_SECONDS)
        assert connection.works()


def test_held_task_is_reset_once_it_is_replaced(overlay):
    others = [f"other.{number}" for number in range(20)]
    with connected_database(overlay, restart_without_gossip(overlay)) as connection:
        for number, task_id in enumerate(others):
            start_task(overlay, task_id, 2000 + number, "11.0.0.2:80")
        wait_until(lambda: len(task_ids(overlay)) == len(others) + 1)
        overlay.switch.ip("link set port2 nomaster")
        for task_id in (*others, "db.old"):
            overlay.master.end_task(task_id, "TASK_UNREACHABLE")
        start_task(overlay, "db.new", PORT + 1)
        wait_until(lambda: has_ended(connection.client), "the client is reset")
        assert "db.old" in task_ids(overlay)


def test_ordinary_tasks_do_not_displace_a_lost_muster_single_task(overlay):
    with connected_database(overlay, restart_without_gossip(overlay), **SINGLE) as connection:
        overlay.master.end_task("db.old", "TASK_UNREACHABLE")
        jobs = {f"job{number}.0": 2000 + number for number in range(1100)}
        for task_id, port in jobs.items():
            start_task(overlay, task_id, port)
        wait_until(lambda: task_ids(overlay) == set(jobs), interval=1)
        for task_id in jobs:
            overlay.master.end_task(task_id)
        wait_until(lambda: not task_ids(overlay), interval=1)
        assert connection.works()
        start_task(overlay, "db.new", PORT + 1, **SINGLE)
        wait_until(lambda: has_ended(connection.client), "the client is reset")


# The server's node has 300 ms for its reset, which a busy machine can miss.
@pytest.mark.timed
def test_muster_single_still_resets_with_the_key_off(overlay):
    """The client's first sweeps keep its NAT entry, so the reset from the server's node reaches the waiting container."""
    for node in overlay.nodes:
        node.configure(overlay.config, f"{overlay.lb}\nreset_dead_connections = false")
        node.reload()
    with connected_database(overlay, overlay.launch(overlay.nodes[0], "client"), **SINGLE) as connection:
        start_task(overlay, "db.new", PORT + 1, **SINGLE)
        wait_until(lambda: has_ended(connection.client), "the client is reset")
