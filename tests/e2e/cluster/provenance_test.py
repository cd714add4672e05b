"""Every node follows its own master, whatever its history, and old state does not revive ended tasks."""

import contextlib
import json
import shutil
import socket

import pytest

from testkit import mentions, wait_until
from testkit.loopback import CONFIG, Nodes
from testkit.namespaces import private_namespaces
from testkit.programs import MUSTER, run
from testkit.skips import require_release


@pytest.fixture
def nodes(tmp_path):
    with private_namespaces("net"), contextlib.ExitStack() as stack:
        yield Nodes(tmp_path, stack)


@pytest.mark.parametrize("recovering", [False, True], ids=["recovered_master", "recovering_master"])
def test_node_with_old_state_revives_no_task(nodes, recovering):
    everyone, others, away = (11, 12, 13), (11, 12), 13
    master = nodes.master(5050, "production")
    master.tasks = {f"web.{number}": 31000 + number for number in range(13)}
    for node in everyone:
        nodes.start(node, master, everyone)
    nodes.wait_for_tasks(master, *everyone)
    nodes.stop(away)
    master.completed = [f"web.{number}" for number in range(1, 13)]
    master.tasks = {"web.0": 31000}
    nodes.wait_for_tasks(master, *others)
    master.completed = []  # as after a failover
    master.tasks |= {f"api.{number}": 31000 + number for number in range(1, 3)}
    nodes.wait_for_tasks(master, *others)
    master.recovering = recovering

    with nodes.frozen(*others):
        nodes.start(away, master, everyone)
        wait_until(lambda: nodes.publishes(away) and "api.1" in nodes.tasks(away), "the returning node publishes on its own")
        wait_until(lambda: not nodes.tasks(away) & {"web.1", "web.2"}, "it drops the tasks whose ports are reused")

    def has_merged():
        for node in others:
            assert nodes.tasks(node) == set(master.tasks), f"node {node} has revived or lost tasks"
        return nodes.tasks(away) == set(master.tasks) and sum(map(nodes.publishes, everyone)) == 1

    wait_until(has_merged, "the nodes have one publisher and the master's tasks", interval=0.1)


@pytest.mark.parametrize("keeps_state, answers_calls, has_masters", [(False, True, True), (True, False, True), (True, True, False)],
                         ids=["without_state", "calls_denied", "without_masters"])
def test_moved_host_that_keeps_its_agent_id_does_not_merge_clusters(nodes, keeps_state, answers_calls, has_masters):
    # A tie goes to the lowest leader ID. Staging has it, so that a tie fails the test.
    production, staging = nodes.master(5050, "2-production", answers_calls), nodes.master(5051, "1-staging", answers_calls)
    production.tasks, staging.tasks = {"web.production": 31000}, {"web.staging": 32000}
    staging.agent_ids[1] = production.agent_ids[1]
    moved = 13
    for node in (11, 12, moved):
        nodes.start(node, production, (11, 12, moved))
    nodes.start(21, staging, (21,))
    nodes.wait_for_tasks(production, 11, 12, moved)
    nodes.wait_for_tasks(staging, 21)
    if keeps_state:
        nodes.wait_for_files(moved, "state")

    nodes.daemons[moved].kill()
    if not keeps_state:
        shutil.rmtree(nodes.daemons[moved].state_directory)
        nodes.daemons[moved].state_directory.mkdir()
    nodes.start(moved, staging if has_masters else None, (21,))

    def check_separation():
        for node, master in ((11, production), (12, production), (21, staging)):
            assert nodes.tasks(node) <= set(master.tasks), f"node {node} has the tasks of the other cluster"
        return True

    def all_report_conflict():
        return check_separation() and all(mentions(nodes.conflict(node), production.address, staging.address) for node in nodes.daemons)

    wait_until(all_report_conflict, "both clusters report the two leaders", interval=0.1)
    assert nodes.daemons[moved].metric('muster_problem{kind="cluster_conflict"}') == 1

    def knows_staging_publisher(node):
        return any(member["role"] == "publisher" and member["endpoints"][0].startswith(("127.0.0.21", f"127.0.0.{moved}"))
                   for member in nodes.daemons[node].get("/v1/nodes")["nodes"])

    # A starting node can copy a cluster that appears to have no publisher (docs/guides/gossip.md). It decides when its master responds.
    wait_until(lambda: check_separation() and all(map(knows_staging_publisher, nodes.daemons)), "staging has a publisher", interval=0.1)
    publisher = 11 if nodes.publishes(11) else 12
    nodes.stop(publisher)
    production.fail_over()
    production.tasks["web.new"] = 31001
    # Masters that reject GET_MASTER cannot name their leader, so only gossip.join identifies the cluster.
    join = (11, 12, moved) if answers_calls else (11, 12)
    with production.pause:
        nodes.start(publisher, production, join)
        wait_until(lambda: knows_staging_publisher(publisher), "the restarted node knows that publisher", interval=0.05)
    wait_until(lambda: check_separation() and all("web.new" in nodes.tasks(node) for node in (11, 12)), "production gets updates", interval=0.1)
    nodes.wait_for_tasks(staging, 21, moved)


def test_node_without_masters_follows_a_seed_that_is_listed_by_name(nodes, tmp_path):
    production, staging = nodes.master(5050, "production"), nodes.master(5051, "staging")
    production.tasks, staging.tasks = {"web.production": 31000}, {"web.staging": 32000}
    nodes.start(11, production, (11,))
    nodes.start(21, staging, (11, 21))
    wait_until(lambda: nodes.publishes(11) and nodes.publishes(21), "each cluster has a publisher")
    nodes.wait_for_tasks(staging, 21)
    hosts = tmp_path / "hosts"
    hosts.write_text("127.0.0.11 production.test\n127.0.0.21 staging.test\n")
    with private_namespaces("mnt"):
        run("mount", "--bind", hosts, "/etc/hosts", check=True)
        nodes.start(12, None, ("production.test",))
        nodes.start(22, None, ("staging.test",))
    nodes.wait_for_tasks(production, 12)
    nodes.wait_for_tasks(staging, 22)


@pytest.mark.parametrize("stopped", [False, True], ids=["running", "stopped"])
def test_nodes_without_masters_follow_the_replacement_of_all_agents(nodes, stopped):
    master, everyone, plain = nodes.master(5050, "production"), (11, 12, 13), (12, 13)
    master.tasks = {"web.old": 31000}
    for node in everyone:
        nodes.start(node, None if node in plain else master, everyone)
    nodes.wait_for_tasks(master, *everyone)
    for node in plain if stopped else ():
        nodes.wait_for_files(node, "state")
        nodes.stop(node)
    master.replace_agents({"web.new": 31000})
    nodes.wait_for_tasks(master, 11)
    with nodes.frozen(11) if stopped else contextlib.nullcontext():
        for node in plain if stopped else ():
            nodes.start(node, None, everyone)
        wait_until(lambda: all(len(nodes.daemons[node].get("/v1/nodes")["nodes"]) >= 2 for node in plain), "the plain nodes have met")
    nodes.wait_for_tasks(master, *everyone)
    master.tasks = master.tasks | {"web.later": 31001}
    nodes.wait_for_tasks(master, *everyone)


def test_reinstalled_node_copies_outdated_state_during_an_outage(nodes):
    master, everyone = nodes.master(5050, "production"), (11, 12)
    master.tasks = {"web.1": 31000}
    nodes.start(11, master, everyone)
    nodes.start(12, None, everyone)
    nodes.wait_for_tasks(master, *everyone)
    master.close()
    nodes.daemons[12].kill()
    shutil.rmtree(nodes.daemons[12].state_directory)
    nodes.daemons[12].state_directory.mkdir()
    # This problem takes longer to appear than the state takes to become outdated.
    wait_until(lambda: nodes.daemons[11].metric('muster_problem{kind="nodes_down"}') == 1, "the remaining node reports the failure")
    nodes.start(12, None, everyone)
    nodes.wait_for_tasks(master, 12)


def test_drain_reaches_a_node_that_did_not_restart_during_an_outage(nodes):
    master, everyone = nodes.master(5050, "production"), (11, 12)
    master.tasks = {"web.1": 31000, "web.2": 31001}
    nodes.start(11, master, everyone)
    nodes.start(12, None, everyone)
    nodes.wait_for_tasks(master, *everyone)
    nodes.wait_for_files(11, "state")
    master.close()
    nodes.daemons[11].kill()
    wait_until(lambda: nodes.daemons[12].metric('muster_problem{kind="nodes_down"}') == 1, "the remaining node reports the failure")
    nodes.start(11, master, everyone)
    wait_until(lambda: len(nodes.daemons[11].get("/v1/nodes")["nodes"]) == 2, "the nodes have met")
    wait_until(lambda: nodes.drain(11, "web.1").returncode == 0, "the drain succeeds")
    wait_until(lambda: nodes.drained(12) == {"web.1"}, "the other node applies the drain")


def test_drain_names_the_nodes_that_it_cannot_reach(nodes):
    production, staging = nodes.master(5050, "production"), nodes.master(5051, "staging")
    production.tasks = {"web.1": 31000}
    nodes.start(11, production, (11,))
    nodes.start(21, staging, (11, 21))
    nodes.wait_for_tasks(production, 11)
    wait_until(lambda: nodes.publishes(21) and len(nodes.daemons[11].get("/v1/nodes")["nodes"]) == 2, "the nodes have met")
    done = nodes.drain(11, "web.1")
    assert done.returncode == 3 and mentions(done.stderr, "127.0.0.21")
    assert json.loads(done.stdout)[0]["ignored_by"] == [{"address": "127.0.0.21", "reason": "other_state"}]


def test_foreign_master_in_the_list_does_not_split_the_cluster(nodes):
    production, staging = nodes.master(5050, "production"), nodes.master(5051, "staging")
    production.tasks, staging.tasks = {"web.production": 31000}, {"web.staging": 32000}
    nodes.start(11, production, (11,))
    nodes.wait_for_tasks(production, 11)
    with socket.create_server(("127.0.0.1", 5052)):  # a frozen master
        nodes.start(12, production, (11,), listed_first=(staging.address, "127.0.0.1:5052"))
        nodes.wait_for_tasks(production, 12)
        wait_until(lambda: nodes.status(12)["observation"].get("master") == production.address, "the standby observes the same master",
                   detail=lambda: nodes.status(12))


def test_missing_agent_delays_no_other_task(nodes):
    master, everyone, followers = nodes.master(5050, "production"), (11, 12, 13), (12, 13)
    master.tasks = {"web.old": 31000, "db.b": 31000}
    for node in everyone:
        nodes.start(node, master, everyone, observer="no" if node in followers else "auto")
    nodes.wait_for_tasks(master, *everyone)
    nodes.wait_for_files(11, "state")
    nodes.daemons[11].kill()
    master.fail_over()
    master.recovering, master.tasks = True, {"web.new": 31001, "db.b": 31000}
    with nodes.frozen(*followers):
        nodes.start(11, master, everyone)
        wait_until(lambda: "web.new" in nodes.tasks(11), "the observer publishes on its own")

    def is_current():
        assert all("db.b" in nodes.tasks(node) for node in everyone), "a node has dropped the task of the missing agent"
        return all(nodes.tasks(node) == set(master.tasks) for node in everyone)

    wait_until(is_current, "all nodes have replaced the task on the registered agent", interval=0.1)
    master.recovering, master.tasks = False, master.tasks | {"api.b": 31002}
    wait_until(is_current, "all nodes have the tasks of the returned agent", interval=0.1)


@pytest.mark.parametrize("order", [(11, 12, 13, 14), (14, 13, 12, 11)], ids=["observers_first", "observers_last"])
def test_updates_reach_all_nodes_during_an_upgrade_and_a_rollback(nodes, order):
    old = require_release() / "muster"
    master, plain = nodes.master(5050, "production"), 14
    master.tasks = {"web.0": 31000}

    def start(node, program):
        nodes.start(node, None if node == plain else master, (11, 12), observer="no" if node == 13 else "auto", program=program)

    def is_current():
        assert not any(map(nodes.conflict, order))
        return all(nodes.tasks(node) == set(master.tasks) for node in order) and sum(map(nodes.publishes, order)) == 1

    for node in order:
        start(node, old)
    nodes.wait_for_tasks(master, *order)
    for step, (node, program) in enumerate([(node, program) for program in (MUSTER, old) for node in order], 1):
        nodes.stop(node)
        start(node, program)
        if step % 2:
            master.fail_over()
        master.tasks = {"web.0": 31000, f"web.{step}": 31000 + step}
        wait_until(is_current, f"all nodes have the task of step {step}", detail=lambda: {one: nodes.tasks(one) for one in order}, interval=0.1)


@pytest.mark.parametrize("name, warns", [("muster", True), ("production", False)])
def test_check_advises_a_cluster_name(nodes, tmp_path, name, warns):
    config = CONFIG.format(node=11, mesos="", join=[], key=nodes.key, state=tmp_path, socket="")
    path = tmp_path / "muster.toml"
    path.write_text(config.replace("[gossip]", f'[gossip]\ncluster = "{name}"'))
    assert ("gossip.cluster" in run(MUSTER, "check", "--config", path).stdout) == warns
