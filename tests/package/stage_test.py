"""`tests/stage ci` reports the results of the work that it runs in the background. Every other program is a stub."""

import os
import shutil
import signal
import subprocess

import pytest

from testkit import SOURCE, run, wait_until
from testkit.programs import background

STUBS = ("bin/cmake", "bin/chromium", "deploy/install-deps", "tests/docker/unpack-docker", "tests/lint", "tests/operations/run",
         "tests/released/build", "tests/without-installation", "tools/build", "tools/jobs", "tools/run-ctest")


def write_stub(path, script):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


@pytest.fixture
def project(directory, monkeypatch):
    for name in STUBS:
        write_stub(directory / name, "echo 1")
    (directory / "tests/testkit").mkdir()
    (directory / "tests/testkit/images.py").touch()
    for name in ("tests/stage", "tests/common.sh", "CMakePresets.json"):
        shutil.copy(SOURCE / name, directory / name)
    monkeypatch.setenv("PATH", f"{directory}/bin:{os.environ['PATH']}")
    return directory


def test_sanitizer_stages_run(project):
    done = run(project / "tests/stage", "ci", check=True)
    assert {("asan", "passed"), ("tsan", "passed")} <= {tuple(line.split()[:2]) for line in done.stdout.splitlines()}


@pytest.mark.parametrize("stage, program, arguments", [("lint", "tests/lint", ""), ("asan", "tools/build", "asan"), ("tsan", "tools/build", "tsan")])
def test_failure_in_the_background_fails_its_stage(project, stage, program, arguments):
    # Like a compiler warning, the failure does not recur.
    write_stub(project / program, f'[ "$1" != "{arguments}" ] || [ -e failed ] || {{ touch failed; echo the cause; exit 1; }}')
    done = run(project / "tests/stage", "ci")
    assert (done.returncode, done.stderr.split("tests/stage")[-1].split()) == (1, [stage])
    assert "the cause" in done.stdout


def test_interrupt_ends_the_background_work(project):
    write_stub(project / "tests/lint", "echo $$ >pid.new; mv pid.new pid; exec sleep 300")
    with background("env", "--default-signal=INT", project / "tests/stage", "ci", stdout=subprocess.PIPE) as stage:
        wait_until((project / "pid").exists, "lint runs")
        os.killpg(stage.pid, signal.SIGINT)
        stage.communicate(timeout=60)  # the background job keeps the pipe open until it ends
    assert not (project / "build/logs/background/build_asan.log").exists()
