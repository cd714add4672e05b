"""A correct installation passes every check of "Install a cluster", whatever its apps do. prerequisites_test.py has the faults."""

import re

import pytest

from testkit import MUSTER, SOURCE, line_mentions, run, wait_until
from testkit.cluster import app
from testkit.installation import FILES, basic_installation, container_app
from testkit.skips import require_release

UDP_APP = {"id": "/echo", "cmd": "exec muster-dev serve --udp $PORT0", "instances": 3,
           "portDefinitions": [{"port": 0, "protocol": "udp", "labels": {"VIP_0": "/echo:7000"}}]}
# Mesos reports these tasks as running, like any task without a health check that has yet to open its port.
RESTARTING_APP = app("/restarting", cmd="exec sleep 1000")


def connectivity(site, node=1):
    done = site.cluster.muster(node, "connectivity")
    return done.returncode, done.stdout


def start_and_verify(site):
    site.stop()
    site.start()
    site.wait_until_verified()


def test_nodes_without_a_listening_tcp_task_pass_with_a_note():
    with basic_installation([UDP_APP, RESTARTING_APP]) as site:
        start_and_verify(site)
        wait_until(lambda: line_mentions(connectivity(site)[1], "not tested", "restarting.marathon:80"), detail=lambda: connectivity(site))
        status, output = connectivity(site)
        assert status == 0 and line_mentions(output, "not tested", "10.66.0.1", "10.66.0.2", "10.66.0.3"), output
        assert line_mentions(output, "not tested", "UDP ports") and not line_mentions(output, "reaches", "restarting"), output


def test_node_without_tasks_passes_although_its_task_ports_are_closed():
    with basic_installation([app(instances=2)]) as site:
        idle, = set(site.cluster.nodes) - {int(task["node"].removeprefix("node")) for task in site.cluster.tasks("/web")}
        site.stop()
        site.block(idle, "tcp dport 31000-32000", "drop")
        site.start()
        site.wait_until_verified()
        assert line_mentions(connectivity(site)[1], "not tested", f"10.66.0.{idle}")


@pytest.mark.parametrize("labels", [{"MUSTER_GROUP": "db"}, {}], ids=["group", "default_deny"])
def test_ports_that_policy_protects_pass_and_are_tested(labels):
    network = {"mode": "container", "name": "dcos", "labels": labels}
    apps = [container_app("db", network), container_app("mapped", network, hostPort=0)]
    with basic_installation(apps, config=f'[policy]\nmode = "enforce"\ndefault_deny = {str(not labels).lower()}\n') as site:
        site.keeps_state = True  # it has the containers' addresses
        start_and_verify(site)
        remote = site.cluster.get(1, "/v1/tasks?app=db&node=10.66.0.2")[0]
        wait_until(lambda: site.cluster.run(1, "curl", "-s", "-m", "5", f"http://{remote['addresses'][0]}/").returncode != 0, "policy denies node 1")
        wait_until(lambda: site.cluster.muster_json(1, "connectivity")[1].get("untested") == [], detail=lambda: connectivity(site))
        assert connectivity(site)[0] == 0
        site.block(3, 'iifname "eth0" meta l4proto tcp ct original proto-dst 31000-32000', "drop", "forward")
        wait_until(lambda: line_mentions(connectivity(site)[1], "10.66.0.3", "31000-32000"), detail=lambda: connectivity(site))


def test_default_deny_leaves_the_vip_of_a_bridge_app_to_test():
    apps = [container_app("bridge", {"mode": "container/bridge"}, hostPort=0)]
    with basic_installation(apps, config='[policy]\nmode = "enforce"\ndefault_deny = true\n') as site:
        start_and_verify(site)
        assert line_mentions(connectivity(site)[1], "reaches", "bridge.marathon:80")


def test_node_without_a_signing_key_passes_although_it_cannot_reach_marathon():
    with basic_installation([app()], options=["--marathon"]) as site:
        site.keeps_state = True
        key = run(MUSTER, "keys", "new", check=True).stdout
        public_key = run(MUSTER, "keys", "public", input=key, check=True).stdout.strip()
        site.stop()
        for node in site.cluster.nodes:
            site.settings[node]["gossip.publishers"] = [public_key]
        site.settings[1]["gossip.signing_key_file"] = f"{FILES}/signing.key"
        site.files[1]["signing.key"] = key
        site.block(3, "tcp dport 8080", "reject", "output")
        site.start()
        site.wait_until_verified()
        site.block(1, "tcp dport 8080", "reject", "output")
        assert (done := site.muster(1, "check")).returncode != 0 and "Marathon is unreachable" in done.stdout, done


def ansible_checks():
    """Returns the arguments of the commands with which the role decides whether a node works."""
    text = "".join(path.read_text() for path in (SOURCE / "deploy/ansible/roles/muster/tasks").glob("*.yml"))
    commands = re.findall(r"command: muster ((?:status|check|connectivity|resolv check)(?: .*)?)$", text, re.M)
    return [re.sub("{{.*}}", "60", command).split() for command in commands]


def test_mixed_versions_pass_the_page_and_the_ansible_role(directory):
    old = require_release() / "muster"
    selector = directory / "muster"
    selector.write_text(f'#!/bin/sh\n[ "$(hostname)" != node2 ] || exec {old} "$@"\nexec {MUSTER} "$@"\n')
    selector.chmod(0o755)
    with basic_installation([app()], daemon=selector) as site:
        for command_path in (MUSTER, str(selector)):  # during an upgrade, a new command can meet an old daemon
            site.cluster.muster_path = command_path
            start_and_verify(site)
        assert ["status", "--wait", "60"] in ansible_checks()
        for node in site.cluster.nodes:
            for command in ansible_checks():
                wait_until(lambda: site.muster(node, *command).returncode == 0, f"{command} passes on node {node}")
        site.block(3, 'iifname "eth0" tcp dport 31000-32000', "reject")
        wait_until(lambda: line_mentions(connectivity(site)[1], "10.66.0.1", "10.66.0.3", "31000-32000"), detail=lambda: connectivity(site))
        # Another node's firewall must not stop a rollout.
        for command in ansible_checks():
            assert site.muster(1, *command).returncode == 0, command
