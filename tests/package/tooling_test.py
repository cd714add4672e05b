#!/usr/bin/env python3
"""Tests deploy/install-deps, tools/run-ctest and the skip statuses of C++ and pytest tests: tooling_test.py SKIP-SAMPLES"""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
SKIP_SAMPLES = sys.argv.pop(1)


def run(*command, **environment):
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("MUSTER_")}
    return subprocess.run(command, env=inherited | environment, capture_output=True, text=True, timeout=50, check=False)


class OptionCompletion(unittest.TestCase):
    def test_file_after_an_equals_sign(self):
        script = """muster() { echo '{"vip":"web:80"}'; }; . deploy/package/completion.bash
            COMP_LINE='muster agent --config=READ' COMP_POINT=26 COMP_WORDS=(muster agent --config = READ) COMP_CWORD=4
            _muster; echo "${COMPREPLY[@]}" """
        self.assertEqual(run("env", "-C", ROOT, "bash", "-c", script).stdout.split(), ["README.md"])


class InstallDeps(unittest.TestCase):
    def install_deps(self, os_release, *arguments, **environment):
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(os_release)
            file.flush()
            return run(ROOT / "deploy/install-deps", *arguments, MUSTER_OS_RELEASE=file.name, **environment)

    def test_package_names_follow_the_debian_version(self):
        for version, boost in (("12", "libboost1.81-dev"), ("13", "libboost1.83-dev")):
            packages = self.install_deps(f'ID=debian\nVERSION_ID="{version}"\n', "--list", "build").stdout.split()
            self.assertEqual([name for name in packages if name.startswith("libboost1.")], [boost])

    def test_cdpath_is_ignored(self):
        self.assertIn("cmake", run("env", "-C", ROOT, "deploy/install-deps", "--list", "build", CDPATH=".").stdout.split())

    def test_other_systems_get_a_list_of_libraries_and_versions(self):
        for os_release in ('ID=ubuntu\nVERSION_ID="24.04"\n', 'ID=debian\nVERSION_ID="11"\n', "ID=debian\n", ""):
            result = self.install_deps(os_release)
            self.assertEqual(result.returncode, 1)
            for expected in ("Boost 1.81", "GCC 12", "nftables 1.0.6", "MUSTER_SKIP_INSTALL=1"):
                self.assertIn(expected, result.stderr)

    def test_unpack_keeps_unrelated_files(self):
        with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryDirectory() as stubs:
            pathlib.Path(stubs, "apt-get").symlink_to("/bin/false")
            notes = pathlib.Path(directory, "notes")
            notes.touch()
            result = self.install_deps("ID=debian\nVERSION_ID=12\n", "--unpack", directory, "firewalls",
                                       PATH=f"{stubs}:{os.environ['PATH']}")
            self.assertEqual((result.returncode, notes.exists()), (2, True))

    def test_other_systems_can_skip_the_installation(self):
        self.assertEqual(self.install_deps("ID=fedora\n", MUSTER_SKIP_INSTALL="1").returncode, 0)

    def test_unknown_section_is_a_usage_error(self):
        self.assertEqual(self.install_deps("ID=debian\nVERSION_ID=12\n", "--list", "build", "nosuch").returncode, 2)


class Help(unittest.TestCase):
    def test_help_goes_to_stdout(self):
        for script in ("deploy/install-deps", "tools/build", "tools/run-ctest", "tests/lint", "tests/run"):
            with self.subTest(script):
                result = run(ROOT / script, "--help")
                self.assertEqual((result.returncode, result.stderr), (0, ""))
                self.assertIn(script, result.stdout)


class SkipStatus(unittest.TestCase):
    def test_exit_status_of_a_test_program(self):
        for cases, status in (("passes", 0), ("skips", 77), ("passes,skips", 0), ("fails,skips", 1), ("skips after a check", 1)):
            with self.subTest(cases):
                self.assertEqual(run(SKIP_SAMPLES, f"--test-case={cases}").returncode, status)


class PytestReport(unittest.TestCase):
    SAMPLES = """
import pytest
from testkit import skip
from testkit.logs import watch_log

@pytest.fixture
def daemon():
    with watch_log("sample log", lambda: "line from " + "the daemon"):
        yield

def test_passes(daemon):
    pass

def test_fails(daemon):
    assert False

def test_skips():
    skip("sample reason")
"""

    def pytest(self, source, *arguments):
        with tempfile.TemporaryDirectory() as directory:
            path = pathlib.Path(directory, "sample_test.py")
            path.write_text(source)
            return run(sys.executable, "-B", "-m", "pytest", "-c", ROOT / "tests/pytest.ini", "-p", "conftest", path, *arguments,
                       PYTHONPATH=str(ROOT / "tests"), PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")

    def test_skip_is_reported_and_never_hides_a_failure(self):
        for cases, status in (("skips", 77), ("passes or skips", 0), ("fails or skips", 1)):
            with self.subTest(cases):
                result = self.pytest(self.SAMPLES, "-k", cases)
                self.assertEqual(result.returncode, status, result.stdout)
                self.assertIn("SKIPPED: sample reason", result.stdout.splitlines())
                self.assertEqual("line from the daemon" in result.stdout, status == 1)

    def test_skipped_module(self):
        result = self.pytest(self.SAMPLES + "skip('sample reason')")
        self.assertEqual(result.returncode, 77, result.stdout)
        self.assertIn("SKIPPED: sample reason", result.stdout.splitlines())


class Lint(unittest.TestCase):
    def test_file_with_a_non_ascii_name_is_checked(self):
        with tempfile.TemporaryDirectory() as directory:
            root = pathlib.Path(directory)
            for name in ("tests", "tools", "stubs"):
                (root / name).mkdir()
            (root / "tests/lint").symlink_to(ROOT / "tests/lint")
            (root / "stubs/pyflakes3").symlink_to("/bin/echo")
            (root / "tools/older-files.txt").write_text("tests/lint\n")
            (root / "tests/café.py").touch()
            run("git", "init", root)
            self.assertIn("tests/café.py", run(root / "tests/lint", PATH=f"{root}/stubs:{os.environ['PATH']}").stdout)


class RunCtest(unittest.TestCase):
    def run_ctest(self, command, **environment):
        with tempfile.TemporaryDirectory() as directory:
            pathlib.Path(directory, "CTestTestfile.cmake").write_text(
                f"add_test(sample {command})\nset_tests_properties(sample PROPERTIES SKIP_RETURN_CODE 77)\n")
            result = run(ROOT / "tools/run-ctest", "tests", directory, MUSTER_LOG_DIR=directory, **environment)
        return result.returncode, result.stdout.splitlines()[-1]

    def skipping(self, reason, status, **environment):
        return self.run_ctest(f'sh -c "echo SKIPPED: {reason}; exit {status}"', **environment)

    def test_failure_after_a_skip_message_is_a_failure(self):
        self.assertEqual(self.skipping("sample", 1), (1, "tests: 0 passed, 1 failed, 0 skipped"))

    def test_missing_test_program_is_a_failure(self):
        self.assertEqual(self.run_ctest("/nonexistent"), (1, "tests: 0 passed, 1 failed, 0 skipped"))

    def test_skip_is_counted(self):
        self.assertEqual(self.skipping("sample", 77), (0, "tests: 0 passed, 0 failed, 1 skipped"))

    def test_strict_mode_accepts_only_listed_skips(self):
        self.assertEqual(self.skipping("this kernel has no IPVS", 77, MUSTER_STRICT="1")[0], 0)
        self.assertEqual(self.skipping("sample", 77, MUSTER_STRICT="1")[0], 1)

    def test_strict_mode_finds_a_skip_inside_a_passing_program(self):
        self.assertEqual(self.skipping("sample", 0, MUSTER_STRICT="1")[0], 1)


class VipCompletion(unittest.TestCase):
    def test_port_after_a_colon(self):
        script = """muster() { echo '{"vip":"web:80"}'; }; . deploy/package/completion.bash
            COMP_LINE='muster vip web:8' COMP_POINT=16 COMP_WORDS=(muster vip web : 8) COMP_CWORD=4
            _muster; echo "${COMPREPLY[@]}" """
        self.assertEqual(run("env", "-C", ROOT, "bash", "-c", script).stdout.split(), ["80"])


if __name__ == "__main__":
    unittest.main()
