"""The role's decision to restart Docker, with a stub systemctl. hosts/side_effects_test.py runs the role with a real engine."""

import json
import runpy
import sys
import time

import pytest

from testkit.programs import MUSTER, SOURCE

DNS = {"dns": ["172.17.0.1"]}
NO_PROXY = {**DNS, "userland-proxy": False}


class Node:
    def __init__(self, directory, monkeypatch, capsys):
        self.settings, self.config = directory / "daemon.json", directory / "muster.toml"
        self.monkeypatch, self.capsys = monkeypatch, capsys
        self.unit = {"ExecMainStartTimestamp": f"@{int(time.time()) + 3600}", "ExecMainStartTimestampMonotonic": "1"}
        self.main = runpy.run_path(str(SOURCE / "deploy/ansible/roles/muster/files/docker_restart.py"))["main"]
        self.main.__globals__.update(STATE_FILE=directory / "state", settings_file=lambda: self.settings, docker_property=self.unit.get)
        (directory / "muster").write_text(f'#!/bin/sh\nexec "{MUSTER}" "$@" --config "{self.config}"\n')
        (directory / "muster").chmod(0o755)
        monkeypatch.setenv("PATH", str(directory), prepend=":")

    def configure(self, mode, settings):
        self.config.write_text(f'mesos.masters = "http://127.0.0.1:5050"\npolicy.mode = "{mode}"\ndocker.enabled = {json.dumps(bool(settings))}\n'
                               '[network.dcos]\nsubnet = "9.0.0.0/8"\ndocker = true\n')
        self.settings.write_text(json.dumps(settings))

    def step(self, *arguments):
        self.monkeypatch.setattr(sys, "argv", ["-", *arguments])
        self.main()
        return json.loads(self.capsys.readouterr().out)["restart"]

    def restarts(self, mode, settings, *options):
        self.step("begin")
        self.configure(mode, settings)
        return self.step("decide", *options)


@pytest.fixture
def node(directory, monkeypatch, capsys):
    return Node(directory, monkeypatch, capsys)


@pytest.mark.parametrize("is_interrupted", [False, True])
@pytest.mark.parametrize("before, after, options, expected", [
    pytest.param(("off", {}), ("off", DNS), ["--package-only"], True, id="first setup"),
    pytest.param(("off", DNS), ("audit", NO_PROXY), [], True, id="new policy"),
    pytest.param(("off", DNS), ("off", {"dns": ["172.18.0.1"]}), [], True, id="new bridge address"),
    pytest.param(("off", NO_PROXY), ("audit", NO_PROXY), [], False, id="new policy without a proxy"),
    pytest.param(("audit", DNS), ("audit", NO_PROXY), ["--package-only"], False, id="upgrade"),
    pytest.param(("audit", NO_PROXY), ("audit", DNS), ["--package-only"], False, id="rollback"),
    pytest.param(("audit", DNS), ("enforce", NO_PROXY), [], False, id="upgrade and enforcement"),
    pytest.param(("off", DNS), ("off", {"dns": ["172.17.0.1", "9.0.2.1"]}), [], False, id="new fallback"),
])
def test_decision_lasts_until_docker_restarts(node, before, after, options, expected, is_interrupted):
    node.configure(*before)
    if is_interrupted:
        node.step("begin")
        node.configure(*after)
        options = []
    assert node.restarts(*after, *options) == expected
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(node.unit, "ExecMainStartTimestamp", "@1")  # the file is now newer than the process
        assert node.restarts(*after) == expected
    node.unit["ExecMainStartTimestampMonotonic"] = "2"
    assert not node.restarts(*after)


def test_operators_edit_waits_for_a_run_without_a_new_package(node):
    node.configure("off", DNS)
    node.unit["ExecMainStartTimestamp"] = "@1"
    assert not node.restarts("off", DNS, "--package-only")
    assert node.restarts("off", DNS)


def test_docker_restarts_if_another_tool_has_turned_the_proxy_on_again(node):
    node.configure("enforce", NO_PROXY)
    assert not node.restarts("enforce", NO_PROXY)
    node.configure("enforce", DNS)
    node.unit["ExecMainStartTimestampMonotonic"] = "2"
    assert node.restarts("enforce", NO_PROXY)


def test_setup_after_a_removal_is_a_first_setup(node):
    node.configure("off", DNS)
    assert not node.restarts("off", DNS)
    node.configure("off", {})
    node.unit["ExecMainStartTimestampMonotonic"] = "2"
    assert node.restarts("off", DNS, "--package-only")


@pytest.mark.parametrize("before, current, after, expected", [
    pytest.param(("off", {}), ("off", {}), DNS, True, id="first setup"),
    pytest.param(("off", DNS), ("audit", DNS), NO_PROXY, True, id="new policy in conf.d"),
    pytest.param(("off", DNS), ("off", {"debug": True}), DNS, True, id="replaced file"),
    pytest.param(("audit", DNS), ("enforce", DNS), NO_PROXY, False, id="enforcement after an upgrade"),
    pytest.param(("off", DNS), ("off", DNS), {"dns": ["172.17.0.1", "9.0.2.1"]}, False, id="new fallback"),
])
def test_check_mode_predicts_the_restart(node, before, current, after, expected):
    node.configure(*before)
    assert not node.restarts(*before)
    node.configure(*current)
    node.unit["ExecMainStartTimestampMonotonic"] = "2"
    plan = f'set "dns" to {json.dumps(after["dns"])}' if after["dns"] != current[1].get("dns") else 'set "userland-proxy" to false'
    assert node.step("decide", "--dry-run", f"--plan={plan}") == expected
    assert node.restarts(current[0], after) == expected
