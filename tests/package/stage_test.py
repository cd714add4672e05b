"""`tests/stage` reports its background work, tests the README's package, and resumes. Every other program is a stub."""

import json
import os
import re
import shutil
import signal
import subprocess

import pytest
import yaml

from testkit import SOURCE, run, wait_until
from testkit.programs import background

STUBS = ("bin/cmake", "bin/chromium", "deploy/install-deps", "tests/docker/unpack-docker", "tests/lint", "tests/operations/run",
         "tests/released/build", "tests/sim/run-seeds", "tests/without-installation", "tools/build", "tools/compile-alone", "tools/jobs", "tools/run-ctest")
CMAKE = 'case "$*" in *"--target deb") mkdir -p build/release; touch build/release/muster_1_amd64.deb; {} ;; esac'


def write_stub(path, script):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


@pytest.fixture
def project(directory, monkeypatch):
    for name in STUBS:
        write_stub(directory / name, "echo 1")
    write_stub(directory / "bin/cmake", CMAKE.format("true"))
    (directory / "tests/testkit").mkdir()
    (directory / "tests/testkit/images.py").touch()
    for name in ("tests/stage", "tests/common.sh", "CMakePresets.json", "README.md", ".gitignore"):
        shutil.copy(SOURCE / name, directory / name)
    monkeypatch.setenv("PATH", f"{directory}/bin:{os.environ['PATH']}")
    return directory


def test_last_stage_with_background_work_runs(project):
    done = run(project / "tests/stage", "ci", check=True)
    assert ("new_seeds", "passed") in {tuple(line.split()[:2]) for line in done.stdout.splitlines()}


@pytest.mark.parametrize("stage, program, arguments", [
    ("lint", "tests/lint", ""), ("lint", "tools/compile-alone", ""), ("new_seeds", "tools/build", "release")])
def test_failure_in_the_background_fails_its_stage(project, stage, program, arguments):
    # Like a compiler warning, the failure does not recur.
    write_stub(project / program, f'[ "$1" != "{arguments}" ] || [ -e failed ] || {{ touch failed; echo the cause; exit 1; }}')
    done = run(project / "tests/stage", "ci")
    assert (done.returncode, done.stderr.split("tests/stage")[-1].split()) == (1, [stage])
    assert "the cause" in done.stdout


@pytest.mark.parametrize("program", ["tests/operations/run", "tests/without-installation"], ids=["operations", "soak"])
def test_failure_of_either_concurrent_test_fails_the_stage_operations(project, program):
    write_stub(project / program, "echo the cause; exit 1")
    done = run(project / "tests/stage", "operations")
    assert done.returncode == 1 and "the cause" in done.stdout


def results(output):
    return dict(re.findall(r"^(\w+) +(passed|FAILED|not run) ", output.partition("summary\n")[2], re.MULTILINE))


def test_time_limit_omits_only_optional_stages_and_resume_runs_them(project):
    late = run(project / "tests/stage", "--start-within", "0", "ci", check=True)
    omitted = [stage for stage, result in results(late.stdout).items() if result == "not run"]
    assert omitted == ["page", "alerts", "docker", "bpf", "vm", "new_seeds", "timing"]
    assert re.findall(r"stage: (\w+)", late.stdout) == ["operations", "extended", "hosts", "lint"]
    assert f"sudo tests/stage {' '.join(omitted)}" in late.stderr
    assert re.findall(r"stage: (\w+)", run(project / "tests/stage", "--resume", "ci", check=True).stdout) == omitted


def test_every_stage_runs_within_the_time_limit(project):
    done = run(project / "tests/stage", "--start-within", "3600", "ci", check=True)
    assert set(results(done.stdout).values()) == {"passed"} and "NOT RUN" not in done.stderr


def test_time_limit_does_not_hide_a_failure(project):
    write_stub(project / "tests/lint", "exit 1")
    done = run(project / "tests/stage", "--start-within", "-5", "ci")
    assert (done.returncode, results(done.stdout)["lint"]) == (1, "FAILED")


def test_interrupt_ends_the_background_work(project):
    write_stub(project / "tests/lint", "echo $$ >pid.new; mv pid.new pid; exec sleep 300")
    with background("env", "--default-signal=INT", project / "tests/stage", "ci", stdout=subprocess.PIPE) as stage:
        wait_until((project / "pid").exists, "lint runs")
        os.killpg(stage.pid, signal.SIGINT)
        stage.communicate(timeout=60)  # the background job keeps the pipe open until it ends
    assert not (project / "build/logs/background/new_seeds.log").exists()


def test_hosts_and_hardening_get_the_package_of_the_readme(project):
    write_stub(project / "tests/without-installation", 'echo "$2 $MUSTER_DEB" >>build/packages')
    run(project / "tests/stage", "hosts", "docker", check=True)
    deb = project / "build/release/muster_1_amd64.deb"
    assert (project / "build/packages").read_text().splitlines() == [f"hardening {deb}", f"hosts {deb}", "docker "]


@pytest.mark.parametrize("outcome, strict, status", [("exit 1", "0", 1), ("echo 'a.cpp: warning: a'", "1", 1), ("echo 'a.cpp: warning: a'", "0", 0)])
def test_errors_and_warnings_of_the_package_build(project, outcome, strict, status):
    write_stub(project / "bin/cmake", CMAKE.format(outcome))
    assert run("env", f"MUSTER_STRICT={strict}", project / "tests/stage", "hosts").returncode == status


def test_new_seeds_change_with_the_commit(project):
    def first_seed(text):
        (project / "file").write_text(text)
        run("git", "-C", project, "add", "file", check=True)
        run("git", "-C", project, "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--allow-empty", "-m", text, check=True)
        return re.search(r"first (\d+)", run(project / "tests/stage", "new_seeds", check=True).stdout)[1]

    write_stub(project / "tests/sim/run-seeds", 'echo "first $2"')
    run("git", "init", project, check=True)
    assert first_seed("one") == first_seed("one") != first_seed("two")


@pytest.mark.parametrize("script, status, output", [
    ('seq $((MUSTER_SIM_FIRST + 1)) $((MUSTER_SIM_FIRST + MUSTER_SIM_SEEDS)) >>seeds', 0, "5 seeds passed"),
    ('echo MESSAGE MUSTER_SEED=101; echo ERROR; echo "  logged: replay with MUSTER_SEED=104"; exit 1', 1,
     "tools/build release sim && MUSTER_SEED=104 build/release/tests/sim"),
    ("exec sleep 60", 1, "MUSTER_SIM_FIRST=100 MUSTER_SIM_SEEDS=3 build/release/tests/sim")])
def test_seeds_are_split_and_a_failure_names_its_command(project, script, status, output):
    shutil.copy(SOURCE / "tests/sim/run-seeds", project / "tests/sim/run-seeds")
    write_stub(project / "bin/nproc", "echo 2")
    write_stub(project / "build/release/tests/sim", script)
    done = run(project / "tests/sim/run-seeds", "sim", "100", "5", "1" if "sleep" in script else "60")
    assert done.returncode == status
    assert output in done.stdout
    if status == 0:
        assert sorted(map(int, (project / "seeds").read_text().split())) == [101, 102, 103, 104, 105]


def resume(project, *variables):
    """Returns the stages that ran."""
    output = run("env", *variables, project / "tests/stage", "--resume", "bpf", "lint").stdout
    assert [line.split()[0] for line in output.partition("summary\n")[2].splitlines()] == ["bpf", "lint"]
    return re.findall(r"stage: (\w+)", output)


def test_resume_repeats_only_the_stages_whose_last_run_failed(project):
    write_stub(project / "tests/lint", "test -e build/repaired")
    assert resume(project) == ["bpf", "lint"]
    (project / "build/repaired").touch()
    assert resume(project) == ["lint"]
    assert resume(project) == []
    (project / "build/repaired").unlink()
    assert run(project / "tests/stage", "lint").returncode == 1
    assert resume(project) == ["lint"]


@pytest.mark.parametrize("is_clone", [True, False])
def test_resume_repeats_everything_after_a_change(project, is_clone):
    if is_clone:
        run("git", "init", project, check=True)
    resume(project)
    assert resume(project) == []
    (project / "README.md").write_text("edited")
    assert resume(project) == ["bpf", "lint"]
    assert resume(project, "MUSTER_SEED=123") == resume(project, "MUSTER_SEED=123", "CXX=other") == ["bpf", "lint"]


def test_result_is_not_kept_if_the_source_changed_meanwhile(project):
    write_stub(project / "tests/lint", "touch new.cpp")
    resume(project)
    (project / "new.cpp").unlink()
    assert resume(project) == ["lint"]


def test_weekly_workflow_runs_every_stage_outside_ci(project):
    def stages(group):
        return set(run(project / "tests/stage", "--list", group, check=True).stdout.split())

    workflow = yaml.safe_load((SOURCE / ".github/workflows/weekly.yml").read_text())
    commands = json.loads(workflow["jobs"]["weekly"]["with"]["commands"])
    assert {command.split()[1] for command in commands if command.startswith("tests/stage")} == stages("all") - stages("ci") - {"suite"}
