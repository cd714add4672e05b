"""The report of `muster debug` is safe to print on a terminal."""

from testkit import MUSTER, mesos, run
from testkit.single_node import NODE, single_node


def test_control_characters_of_a_task_name_are_replaced(directory):
    name = "caf\u00e9\x1b[2J\x07\r\u009b"
    state = mesos.state([mesos.agent(NODE)], [mesos.task("task-1", [mesos.port(31000)], name=name)], name="batch")
    with single_node(directory) as node, mesos.StubMaster(state):
        node.start()
        node.wait_until(lambda: "\x1b" in node.api.text("/metrics"), "the metrics contain the name")
        report = run(MUSTER, "debug", "--config", node.config_path, "--output", "-", check=True).stdout
    assert "caf\u00e9?[2J????" in report and "\n==== metrics ====\n# HELP" in report
    assert {character for character in report if not character.isprintable()} <= {"\n", "\t"}
