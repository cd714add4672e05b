#!/usr/bin/env python3
"""Tests the build and test scripts, and the skip statuses of tests: tooling_test.py SKIP-SAMPLES"""
import os
import pathlib
import runpy
import shutil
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


class Build(unittest.TestCase):
    """Runs tools/build on a one-file project that uses muster's presets and compiler settings."""

    CMAKE_LISTS = """
cmake_minimum_required(VERSION 4.4)
find_program(CMAKE_CXX_COMPILER NAMES clang++-22 c++)
project(sample CXX)
include(cmake/MusterModule.cmake)
include(cmake/FastBuild.cmake)
_muster_add_precompiled_header(lower library.hpp "")
_muster_add_precompiled_header(sample upper.hpp lower)
muster_library(sample SOURCES sample.cpp)
_muster_relocate_unity_units(muster_sample)
_muster_use_precompiled_header(muster_sample sample)
"""

    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.install_library("version-1")
        (self.directory / "upper.hpp").write_text("#pragma once\n#include <library.hpp>\n")
        os.utime(self.directory / "upper.hpp", (1e9, 1e9))

    def install_library(self, version):
        """Writes a system header with an old modification time, as a package manager does."""
        header = self.directory / "library.hpp"
        header.write_text(f'#pragma once\n#define VERSION "{version}"\n')
        os.utime(header, (1e9, 1e9))

    def create_project(self, name):
        project = self.directory / name
        for subdirectory in ("cmake", "tools"):
            shutil.copytree(ROOT / subdirectory, project / subdirectory)
        shutil.copy(ROOT / "CMakePresets.json", project)
        (project / "sample.cpp").write_text("const char* sample() { return VERSION; }\n")
        (project / "CMakeLists.txt").write_text(self.CMAKE_LISTS)
        return project

    def assert_builds(self, project):
        result = run(project / "tools/build", "quick", CCACHE_DIR=str(self.directory / "ccache"),
                     CCACHE_STATSLOG=str(project / "ccache.log"), CPLUS_INCLUDE_PATH=str(self.directory))
        self.assertEqual(result.returncode, 0, result.stderr)

    def test_path_with_a_space(self):
        self.assert_builds(self.create_project("my project"))

    def test_moved_project(self):
        project = self.create_project("old")
        self.assert_builds(project)
        self.assert_builds(project.rename(self.directory / "new"))

    def test_changed_owner_rebuilds_nothing(self):
        project = self.create_project("project")
        self.assert_builds(project)
        library = project / "build/quick/libmuster_sample.a"
        built = library.stat().st_mtime_ns
        run("chown", "-R", str(os.getuid()), project / "build")
        self.assert_builds(project)
        self.assertEqual(library.stat().st_mtime_ns, built)

    def test_upgraded_system_header(self):
        project = self.create_project("project")
        self.assert_builds(project)
        self.install_library("version-2")
        self.assert_builds(project)
        self.assertIn(b"version-2", (project / "build/quick/libmuster_sample.a").read_bytes())

    @unittest.skipUnless(shutil.which("ccache") and shutil.which("clang++-22"), "needs ccache and Clang 22")
    def test_clones_share_cached_objects(self):
        first, second = self.create_project("first"), self.create_project("second")
        self.assert_builds(first)
        shutil.rmtree(first)
        self.assert_builds(second)
        self.assertIn("direct_cache_hit", (second / "ccache.log").read_text())

    def test_clone_with_another_precompiled_header_gets_its_own_objects(self):
        first, second = self.create_project("first"), self.create_project("second")
        for project in (first, second):
            (project / "library.hpp").write_text(f'#pragma once\n#define VERSION "version-{project.name}"\n')
            os.utime(project / "library.hpp", (1e9, 1e9))  # ccache does not cache a unit whose header is brand new
            self.assert_builds(project)
        self.assertIn(b"version-second", (second / "build/quick/libmuster_sample.a").read_bytes())


class Sudo(unittest.TestCase):
    def test_build_directory_is_returned_to_the_caller(self):
        owner = (12345, 23456) if os.getuid() == 0 else (os.getuid(), os.getgid())
        for script in ("deploy/demo", "tests/run") if os.getuid() == 0 else ("tests/run",):
            with self.subTest(script), tempfile.TemporaryDirectory() as directory:
                root = pathlib.Path(directory)
                for name in ("build", "deploy", "tests"):
                    (root / name).mkdir()
                shutil.copytree(ROOT / "deploy/demo.d", root / "deploy/demo.d")
                for name in (script, "tests/common.sh", "tests/CMakeLists.txt", "CMakePresets.json"):
                    shutil.copy(ROOT / name, root / name)
                (root / "deploy/install-deps").symlink_to("/bin/false")  # ends the script at its first step
                result = run(root / script, SUDO_UID=str(owner[0]), SUDO_GID=str(owner[1]))
                status = (root / "build").stat()
                self.assertEqual(("chown" in result.stderr, status.st_uid, status.st_gid), (False, *owner))


class Revision(unittest.TestCase):
    def test_enclosing_repository_is_ignored(self):
        with tempfile.TemporaryDirectory() as directory:
            archive, output = pathlib.Path(directory, "archive"), pathlib.Path(directory, "revision.cpp")
            archive.mkdir()
            run("git", "init", directory)
            run("git", "-C", directory, "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--allow-empty", "-m", "a")
            for source, revision in ((directory, '"[0-9a-f]{12}"'), (archive, '""')):
                run("cmake", f"-DOUT={output}", f"-DSOURCE={source}", "-P", ROOT / "cmake/Revision.cmake")
                self.assertRegex(output.read_text(), f"kRevision = {revision}")


class Jobs(unittest.TestCase):
    def jobs(self, cgroup, limits):
        """Runs tools/jobs with 8 processors, 64 GB of available memory and the given files under /sys/fs/cgroup."""
        files = {"proc/meminfo": "MemAvailable: 64000000 kB", "proc/self/cgroup": cgroup}
        files |= {f"sys/fs/cgroup/{name}": limit for name, limit in limits.items()}
        with tempfile.TemporaryDirectory() as root:
            for name, content in files.items():
                path = pathlib.Path(root, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(f"{content}\n")
            return int(run(ROOT / "tools/jobs", MUSTER_SYSTEM_ROOT=root, OMP_NUM_THREADS="8").stdout)

    def test_no_limit(self):
        self.assertEqual(self.jobs("0::/a", {"a/memory.max": "max"}), 8)

    def test_limit_of_a_parent_cgroup(self):
        self.assertEqual(self.jobs("0::/a/b", {"a/memory.max": 5 << 30, "a/b/memory.max": "max"}), 3)

    def test_cgroup_v1_limit_in_a_container(self):
        self.assertEqual(self.jobs("4:memory:/docker/a", {"memory/memory.limit_in_bytes": 1 << 30}), 1)


class Help(unittest.TestCase):
    def test_help_goes_to_stdout(self):
        for script in ("deploy/demo", "deploy/install-deps", "tools/build", "tools/run-ctest", "tests/lint", "tests/repeat", "tests/run"):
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

    def pytest(self, source, *arguments, **environment):
        with tempfile.TemporaryDirectory() as directory:
            path = pathlib.Path(directory, "sample_test.py")
            path.write_text(source)
            return run(sys.executable, "-B", "-m", "pytest", "-c", ROOT / "tests/pytest.ini", "-p", "conftest", path, *arguments,
                       PYTHONPATH=str(ROOT / "tests"), PYTEST_DISABLE_PLUGIN_AUTOLOAD="1", **environment)

    def test_skip_is_reported_and_never_hides_a_failure(self):
        for cases, status in (("skips", 77), ("passes or skips", 0), ("fails or skips", 1)):
            with self.subTest(cases):
                result = self.pytest(self.SAMPLES, "-k", cases)
                self.assertEqual(result.returncode, status, result.stdout)
                self.assertIn("SKIPPED: sample reason", result.stdout.splitlines())
                self.assertEqual("line from the daemon" in result.stdout, status == 1)

    def test_only_timeouts_are_not_reported_as_wrong_results(self):
        cases = {"timeout": "wait_until(bool, timeout=0)", "slow": "check_duration('sample', 2, 1)", "assertion": "assert 1 == 2",
                 "invariant": "wait_until(test_assertion)", "reset": "raise ConnectionResetError",
                 "masked": "try: test_assertion()\n  finally: test_timeout()"}
        source = "import pytest\nfrom testkit import check_duration, wait_until\npytestmark = pytest.mark.timed\n"
        output = self.pytest(source + "".join(f"def test_{name}():\n  {body}\n" for name, body in cases.items()), MUSTER_TIMING="1").stdout
        wrong = [line.partition("::test_")[2] for line in output.splitlines() if line.startswith("WRONG RESULT: ")]
        self.assertEqual(wrong, ["assertion", "invariant", "reset", "masked"], output)
        timed_out = [line.partition("::test_")[2] for line in output.splitlines() if line.startswith("TIMED OUT: ")]
        self.assertEqual(timed_out, ["timeout", "slow"], output)

    def test_skipped_module(self):
        result = self.pytest(self.SAMPLES + "skip('sample reason')")
        self.assertEqual(result.returncode, 77, result.stdout)
        self.assertIn("SKIPPED: sample reason", result.stdout.splitlines())

    TIMED_SAMPLES = """
import pytest
from testkit import check_duration

@pytest.mark.timed
def test_marked():
    check_duration("sample", 2, 1)

def test_unmarked():
    check_duration("sample", 0, 1)
"""

    def test_time_limit_is_enforced_only_in_the_timing_stage(self):
        self.assertEqual(self.pytest(self.TIMED_SAMPLES, "-m", "timed").returncode, 0)
        self.assertEqual(self.pytest(self.TIMED_SAMPLES, "-m", "timed", MUSTER_TIMING="1").returncode, 1)

    def test_time_limit_in_an_unmarked_case_fails(self):
        result = self.pytest(self.TIMED_SAMPLES, "-m", "not timed")
        self.assertEqual(result.returncode, 1, result.stdout)
        self.assertIn("@pytest.mark.timed", result.stdout)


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


def write_tests_that_fail_once(directory, label, count=1, output="TIMED OUT: sample", then=0):
    """Registers tests that print `output` and fail, and whose second attempt exits with `then`."""
    pathlib.Path(directory, "CTestTestfile.cmake").write_text("".join(
        f'add_test("sample (#{n})" sh -c "[ ! -e {n} ] || exit {then}; touch {n}; echo \'{output}\'; exit 1")\n'
        f'set_tests_properties("sample (#{n})" PROPERTIES LABELS {label} SKIP_RETURN_CODE 77)\n' for n in range(count)))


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

    def test_strict_mode_requires_the_last_release(self):
        self.assertEqual(self.skipping("the last release, 1.0.0, is not built", 77, MUSTER_STRICT="1")[0], 1)
        self.assertEqual(self.skipping("this source tree has no Git history", 77, MUSTER_STRICT="1")[0], 0)

    def test_strict_mode_finds_a_skip_inside_a_passing_program(self):
        self.assertEqual(self.skipping("sample", 0, MUSTER_STRICT="1")[0], 1)

    def failing_once(self, label, stage="tests", **options):
        with tempfile.TemporaryDirectory() as directory:
            write_tests_that_fail_once(directory, label, **options)
            result = run(ROOT / "tools/run-ctest", stage, directory, MUSTER_LOG_DIR=directory)
        return result.returncode, result.stdout.splitlines()[-1]

    def test_end_to_end_test_that_passes_its_second_attempt_is_reported_as_flaky(self):
        self.assertEqual(self.failing_once("e2e", count=2), (0, "tests: 2 passed, 0 failed, 0 skipped, 2 flaky"))

    def test_second_attempt_must_pass(self):
        for status in (1, 77):
            self.assertEqual(self.failing_once("e2e", then=status), (1, "tests: 0 passed, 1 failed, 0 skipped"))

    def test_no_second_attempt_for_unit_tests_sanitizer_reports_or_three_failures(self):
        self.assertEqual(self.failing_once("unit"), (1, "tests: 0 passed, 1 failed, 0 skipped"))
        self.assertEqual(self.failing_once("e2e", output="TIMED OUT: sample\nERROR: AddressSanitizer"), (1, "tests: 0 passed, 1 failed, 0 skipped"))
        self.assertEqual(self.failing_once("e2e", count=3), (1, "tests: 0 passed, 3 failed, 0 skipped"))

    def test_no_second_attempt_after_a_failed_assertion(self):
        wait = "a.cpp:1: FATAL ERROR: REQUIRE( eventually(has_route) ) is NOT correct!"
        self.assertEqual(self.failing_once("scenario", output=wait)[0], 0)
        for output in ("WRONG RESULT: sample", "  FAILED  no connection failed", "AssertionError: lost",
                       f"a.cpp:1: ERROR: CHECK( failed == 0 ) is NOT correct!\n{wait}", "a.cpp:1: FATAL ERROR: test case CRASHED"):
            for label, stage in (("e2e", "tests"), ("timing", "timing")):
                with self.subTest(output, stage=stage):
                    self.assertEqual(self.failing_once(label, stage, output=output), (1, f"{stage}: 0 passed, 1 failed, 0 skipped"))

    def test_missed_limit_gets_a_second_attempt_only_in_the_timing_stage(self):
        output = "a.cpp:1: ERROR: CHECK( took < 3s ) is NOT correct!"
        self.assertEqual(self.failing_once("timing", "timing", output=output, count=3)[0], 0)
        self.assertEqual(self.failing_once("scenario", output=output)[0], 1)

    def test_ctests_limit_is_a_timeout_but_a_signal_or_a_silent_exit_is_not(self):
        for failure, status in (("exec sleep 30", 0), ("echo TIMED OUT: sample; kill -KILL $$", 1), ("exit 1", 1)):
            with self.subTest(failure), tempfile.TemporaryDirectory() as directory:
                pathlib.Path(directory, "CTestTestfile.cmake").write_text(
                    f'add_test(sample sh -c "[ ! -e ran ] || exit 0; : >ran; {failure}")\n'
                    "set_tests_properties(sample PROPERTIES LABELS e2e TIMEOUT 3)\n")
                self.assertEqual(run(ROOT / "tools/run-ctest", "tests", directory, MUSTER_LOG_DIR=directory).returncode, status)

    def test_flaky_results_are_kept_across_runs(self):
        with tempfile.TemporaryDirectory() as directory:
            write_tests_that_fail_once(directory, "e2e", output="TIMED OUT: sample cause")
            for fails_first in (True, True, False):
                if fails_first:
                    pathlib.Path(directory, "0").unlink(missing_ok=True)
                result = run(ROOT / "tools/run-ctest", "tests", directory, MUSTER_LOG_DIR=directory)
            self.assertEqual(["sample cause" in path.read_text() for path in pathlib.Path(directory, "flaky").iterdir()], [True, True])
        self.assertEqual(result.returncode, 0)
        self.assertIn("2 sample (#0)", result.stdout)
        self.assertNotIn("FLAKY", result.stdout)


class TimeoutDetection(unittest.TestCase):
    TRACEBACK = 'Traceback (most recent call last):\n  File "a.py", line 1\n'
    NODE_ERROR = "  failureType: 'testCodeFailure'\n  error: |-\n    "
    CHECK = "a.cpp:1: ERROR: CHECK( {} ) is NOT correct!\n"

    def assert_retried_in(self, stages, *outputs):
        is_timeout = runpy.run_path(str(ROOT / "tools/run-ctest"))["is_timeout"]
        for output in outputs:
            with self.subTest(output):
                self.assertEqual([stage for stage in ("tests", "timing") if is_timeout(stage, output)], stages)

    def test_timeouts(self):
        waits = ("eventually_reaches(a)", "node->wait_for_metric_at_least(a)", "fixture.until(a)")
        self.assert_retried_in(["tests", "timing"], *map(self.CHECK.format, waits), "TIMED OUT: a\nFAILED      [100%]", "vm: timed out after 9 s",
                               self.TRACEBACK + "testkit.checks.TimeLimitExceeded: a", self.NODE_ERROR + "click: Timeout 300ms exceeded.")

    def test_unknown_failures(self):
        self.assert_retried_in([], "", "2 incompatible changes", self.TRACEBACK + "KeyError: 1")

    def test_timeout_with_another_failure(self):
        others = ("  FAILED  /web responds", "    AssertionError [ERR_ASSERTION]: a", self.TRACEBACK + "KeyError: 1", self.NODE_ERROR + "a is null",
                  "node1: muster died: Aborted", "critical: aborting after an unexpected exception")
        self.assert_retried_in([], *(self.CHECK.format("eventually(a)") + other for other in others))

    def test_checks_that_a_pause_fails(self):
        checks = ("stats.alerts_raised == 0", "stats.verdicts == 0", "clients.succeeded > 200", "took <= 3s", "stats.worst_lateness < limit",
                  "few < Duration{1000}", "Clock::now() - start < std::chrono::seconds{3}", "median < 1.5")
        self.assert_retried_in(["timing"], *map(self.CHECK.format, checks))
        self.assert_retried_in([], *map(self.CHECK.format, ("clients.failed == 0", "n->longest_batch <= kRecordsAtOnce", "bytes < count * 1500")))


class Repeat(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def repeat(self, *arguments):
        """Returns the exit status, the last line of the output, and the contents of the logs that were kept."""
        result = run("env", "-C", self.directory, ROOT / "tests/repeat", *arguments, MUSTER_LOG_DIR=str(self.directory))
        return result.returncode, result.stdout.splitlines()[-1:], [path.read_text() for path in self.directory.glob("repeat/*")]

    def test_only_the_output_of_a_failed_run_is_kept(self):
        script = "echo >>runs; wc -l <runs; [ $(wc -l <runs) != 2 ]"
        self.assertEqual(self.repeat("--runs", "3", "--load", "0", "sh", "-c", script), (1, ["2 of 3 runs passed with 0 busy loops"], ["2\n"]))

    def test_one_busy_loop_per_core_runs_only_as_long_as_the_command(self):
        script = 'grep -l "^PPid:.$PPID$" /proc/[0-9]*/status | grep -v /$$/ >siblings'
        self.assertEqual(self.repeat("--runs", "1", "sh", "-c", script)[0], 0)
        loops = (self.directory / "siblings").read_text().split()
        self.assertEqual([os.path.exists(path) for path in loops], [False] * len(os.sched_getaffinity(0)))

    def test_jobs_run_concurrently(self):
        script = "echo >>runs; until [ $(wc -l <runs) = 2 ]; do sleep 0.05; done"
        self.assertEqual(self.repeat("--runs", "2", "--jobs", "2", "--load", "0", "timeout", "40", "sh", "-c", script)[0], 0)

    def test_flaky_test_fails_its_run(self):
        write_tests_that_fail_once(self.directory, "e2e")
        status, _, (log,) = self.repeat("--runs", "1", "--load", "0", ROOT / "tools/run-ctest", "tests", self.directory)
        self.assertEqual((status, log.splitlines()[-1]), (1, "tests: 0 passed, 1 failed, 0 skipped"))

    def test_skipped_test_does_not_pass(self):
        self.assertEqual(self.repeat("--runs", "1", "--load", "0", "sh", "-c", "exit 77")[0], 1)

    def test_usage_errors(self):
        for arguments in ([], ["--runs", "0", "true"], ["--jobs", "0", "true"], ["/nonexistent"]):
            with self.subTest(arguments):
                self.assertEqual(self.repeat(*arguments), (2, [], []))


class VipCompletion(unittest.TestCase):
    def test_port_after_a_colon(self):
        script = """muster() { echo '{"vip":"web:80"}'; }; . deploy/package/completion.bash
            COMP_LINE='muster vip web:8' COMP_POINT=16 COMP_WORDS=(muster vip web : 8) COMP_CWORD=4
            _muster; echo "${COMPREPLY[@]}" """
        self.assertEqual(run("env", "-C", ROOT, "bash", "-c", script).stdout.split(), ["80"])


if __name__ == "__main__":
    unittest.main()
