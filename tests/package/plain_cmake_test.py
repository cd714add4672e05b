"""`cmake` and `ctest` work without a preset. This builds one program; tools/compile-alone checks the other sources as they change."""

import json
import platform

import pytest

from testkit import SOURCE, run
from testkit.hardening import missing_hardening_flags


@pytest.fixture(scope="module")
def build(module_directory):
    run("env", "-u", "CXXFLAGS", "-u", "CMAKE_BUILD_TYPE", "cmake", "-S", SOURCE, "-B", module_directory, check=True)
    return module_directory


def test_default_build_is_optimized_and_hardened(build):
    units = json.loads((build / "compile_commands.json").read_text())
    assert [unit["file"] for unit in units if " -O2 " not in unit["command"]] == []
    assert missing_hardening_flags(units, platform.machine()) == {}


def test_ctest_omits_the_stages(build):
    enabled_labels = set()
    for test in json.loads(run("ctest", "--show-only=json-v1", cwd=build, check=True).stdout)["tests"]:
        properties = {one["name"]: one["value"] for one in test["properties"]}
        if not properties.get("DISABLED"):
            enabled_labels.update(properties.get("LABELS", ()))
    assert {"unit", "e2e"} <= enabled_labels
    assert not {"vm", "hosts", "docker", "long"} & enabled_labels


def test_a_program_builds_and_runs(build):
    """This program has four sources. Every other one needs at least sixty, which take ten minutes on a slow core."""
    run("cmake", "--build", build, "--target", "muster-ipset", check=True, timeout=400)
    assert "muster-ipset" in run(build / "muster-ipset", "--help").stderr


def test_configuration_has_no_warning_without_the_test_dependencies(directory):
    """The demo does not install doctest, and CI fails on its warnings."""
    done = run("cmake", "-S", SOURCE, "-B", directory, "-DCMAKE_IGNORE_PATH=/usr/lib/cmake/doctest;/lib/cmake/doctest", check=True)
    assert "doctest is not installed" in done.stdout
    assert "Warning" not in done.stderr
