"""A node keeps its tasks while Mesos hides them, and still trusts a cluster that is really empty."""

import json

import pytest

from testkit import MUSTER, mesos, mesos_stream, poll, run, wait_until
from testkit.mesos_acls import AclMaster
from testkit.namespaces import ip
from testkit.single_node import NODE, single_node

TASKS = 3  # too few for hold-down
RECOVERY_GRACE, HOLD_LIMIT = 15, 600  # seconds


@pytest.fixture
def node(directory):
    with single_node(directory) as node:
        yield node


@pytest.fixture
def master(node):
    tasks = [mesos_stream.task(number, 1) for number in range(TASKS)]
    event = json.loads(mesos_stream.subscribed(tasks, [f"10.77.0.{number + 1}" for number in range(TASKS + 1)]))
    with AclMaster(event["subscribed"]["get_state"]) as master:
        yield master


def start(node, config=""):
    node.start(config, "--set", 'mesos.mode="stream"')


def backends(node):
    return sum(backend["weight"] > 0 for vip in node.get("/v1/vips") for backend in vip["backend"])


def passes_gate(seconds):
    return run(MUSTER, "status", "--address", "127.0.0.1:61421", "--wait", f"{seconds}s").returncode == 0


def wait_until_current(node, count):
    def is_current():
        status = node.get("/v1/status")
        return status["observation"]["state"] == "subscribed" and not status["observation"]["last_error"] and backends(node) == count

    node.wait_until(is_current, f"the node serves {count} current tasks")
    assert passes_gate(60)


def wait_for_report(node):
    node.wait_until(lambda: "view_tasks" in node.get("/v1/status")["observation"]["last_error"], "the permissions are reported")
    assert not passes_gate(1)


def check(node):
    return run(MUSTER, "check", "--config", node.config_path)


def fail_over(node, master, missing=0):
    master.fail_over()
    wait_until(lambda: node.get("/v1/status")["cluster"]["recovering"], "the node has subscribed to the new leader")
    master.reregister(missing)


@pytest.mark.parametrize("view_roles, missing, seconds", [(False, 0, 0), (True, 0, 35), (False, 1, 35)],
                         ids=["no_roles", "roles_slow", "missing_agent_slow"])
def test_tasks_stay_when_a_new_leader_hides_them(node, master, view_roles, missing, seconds):
    start(node)
    wait_until_current(node, TASKS)
    master.view_tasks, master.view_roles = False, view_roles
    fail_over(node, master, missing)
    wait_for_report(node)
    checked = check(node)
    assert checked.returncode == 1 and "view_tasks" in checked.stdout
    assert not poll(lambda: backends(node) != TASKS, seconds, 1)
    if seconds:
        problems = node.api.problems()
        assert "view_tasks" in problems["state_old"] and "tasks_held" not in problems

    # The first visible event does not prove that the other tasks have ended.
    master.view_tasks = True
    master.launch(mesos_stream.task(mesos_stream.AGENTS, 1))
    wait_until_current(node, TASKS + 1)
    assert node.get("/v1/status")["cluster"]["held_tasks"] == 0
    assert check(node).returncode == 0


@pytest.mark.parametrize("summary_status", [200, 503])
def test_saved_tasks_stay_after_a_restart_without_permissions(node, master, summary_status):
    start(node)
    wait_until_current(node, TASKS)
    node.stop()
    master.view_tasks, master.summary_status = False, summary_status
    start(node)
    wait_for_report(node)
    assert backends(node) == TASKS
    checked = check(node)
    assert checked.returncode == 1 and "view_tasks" in checked.stdout


def resubscribe(node, master):
    def has_resubscribed():
        return len(master.streams) > before and node.get("/v1/status")["observation"]["state"] == "subscribed"

    before = len(master.streams)
    master.publish(None)
    node.wait_until(has_resubscribed, "the node has subscribed again")


def test_hidden_tasks_of_a_visible_framework_stay_even_if_a_later_summary_fails(node, master):
    start(node)
    wait_until_current(node, TASKS)
    master.view_tasks, master.view_frameworks = False, True
    for status in (200, 503):
        master.summary_status = status
        resubscribe(node, master)
        wait_for_report(node)
        assert backends(node) == TASKS


@pytest.mark.parametrize("other_tenants_cpus, summary_status, warnings", [(1, 200, 0), (0, 403, 1)], ids=["other_tenants", "proxy"])
def test_idle_visible_framework_is_trusted(node, master, other_tenants_cpus, summary_status, warnings):
    master.other_tenants_cpus, master.summary_status = other_tenants_cpus, summary_status
    start(node)
    wait_until_current(node, TASKS)
    master.tasks = []
    for _ in range(2):
        resubscribe(node, master)
        wait_until_current(node, 0)
    assert node.log().count("GET /state-summary has failed") == warnings


def test_summary_that_hides_the_framework_keeps_its_hidden_tasks_but_not_its_ended_ones(node, master):
    master.other_tenants_cpus, master.is_summary_anonymous = 1, True
    start(node)
    wait_until_current(node, TASKS)
    master.view_tasks, master.view_frameworks = False, True
    resubscribe(node, master)
    wait_for_report(node)
    assert backends(node) == TASKS

    master.view_tasks = True
    resubscribe(node, master)
    wait_until_current(node, TASKS)
    master.tasks = []
    resubscribe(node, master)
    wait_until_current(node, 0)


def test_agent_supplies_the_tasks_that_the_master_hides(node, master):
    address = "10.77.0.1"
    ip(f"address add {address}/24 dev eth0")
    master.view_tasks, master.view_frameworks = False, True
    task = mesos.task("web.1", [mesos.port(31000, "198.51.100.9:80")], address)

    def agent_state(**tasks):
        return {"id": mesos.agent_id(0), "pid": f"slave(1)@{address}:5051", "hostname": address, "version": "1.11.0", "start_time": 1.0,
                "frameworks": [{"id": mesos.FRAMEWORK_ID, "name": "marathon", "checkpoint": True, "executors": [{"id": "web", **tasks}]}]}

    with mesos.StubMaster(agent_state(tasks=[task]), (address, 5051)) as agent:
        start(node, f'mesos.source = "agent"\nnode.address = "{address}"\n[gossip]\ninsecure = true\n')
        wait_until_current(node, 1)
        agent.state = agent_state(tasks=[], completed_tasks=[mesos.task("web.1", state="TASK_KILLED")])
        wait_until_current(node, 0)


def test_new_node_without_permissions_is_not_ready(node, master):
    master.view_tasks = False
    start(node)
    wait_for_report(node)
    assert not node.get("/v1/status")["ready"]
    checked = check(node)
    assert checked.returncode == 1 and "view_tasks" in checked.stdout


@pytest.mark.parametrize("summary_status", [200, 404, 503])
def test_empty_cluster_is_ready_also_after_a_failover(node, master, summary_status):
    master.tasks, master.summary_status = [], summary_status
    start(node)
    wait_until_current(node, 0)
    fail_over(node, master)
    wait_until(lambda: not node.get("/v1/status")["cluster"]["recovering"], "the recovery ends")
    wait_until_current(node, 0)


def test_ordinary_failover_needs_one_subscription(node, master):
    start(node)
    wait_until_current(node, TASKS)
    fail_over(node, master)
    wait_until(lambda: not node.get("/v1/status")["cluster"]["recovering"], "the recovery ends")
    wait_until_current(node, TASKS)
    assert len(master.streams) == 1


@pytest.mark.parametrize("summary_status", [200, 404])
def test_tasks_that_have_ended_during_a_failover_are_removed_slow(node, master, summary_status):
    start(node)
    wait_until_current(node, TASKS)
    master.tasks, master.summary_status = [], summary_status
    fail_over(node, master)
    wait_until_current(node, 0)


def test_first_hidden_task_and_new_permissions_are_noticed_without_an_event_slow(node, master):
    master.tasks, master.view_tasks = [], False
    start(node)
    wait_until_current(node, 0)
    master.launch(mesos_stream.task(0, 1))
    wait_for_report(node)
    master.view_tasks = True
    wait_until_current(node, 1)


def test_new_publisher_keeps_the_tasks_beyond_the_hold_limit_slow(node, master):
    config = f'node.address = "{NODE}"\n[gossip]\ninsecure = true\n'
    start(node, config)
    wait_until_current(node, TASKS)
    node.stop()
    master.view_tasks, master.view_roles = False, True
    start(node, config)
    wait_for_report(node)
    assert not poll(lambda: backends(node) != TASKS, HOLD_LIMIT + 2 * RECOVERY_GRACE, 5)
    master.view_tasks = True
    master.tasks.pop()
    wait_until_current(node, TASKS - 1)
