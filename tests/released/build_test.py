"""tests/released/build, in a small project whose programs are copies of a text file."""

import json
import pathlib
import shutil

import pytest

from testkit import SOURCE, run
from testkit.releases import RELEASES

CMAKE_LISTS = """cmake_minimum_required(VERSION 4.4)
project(sample NONE)
add_custom_target(muster COMMAND cp ${PROJECT_SOURCE_DIR}/text muster VERBATIM)
add_custom_target(muster-cni COMMAND touch muster-cni)
"""
PRESETS = {"version": 6, "configurePresets": [{"name": name, "generator": "Ninja", "binaryDir": f"build/{name}"} for name in ("quick", "release")]}


def make_release(project):
    git = ("git", "-C", project, "-c", "user.name=Test", "-c", "user.email=test@example.org")
    for command in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "--no-verify", "--message=Release"]):
        run(*git, *command, check=True)
    commit = run(*git, "rev-parse", "HEAD", check=True).stdout
    (project / "tests/released/releases.txt").write_text(f"1.0.0 {commit}")


@pytest.fixture
def project(directory, monkeypatch):
    monkeypatch.delenv("MUSTER_RELEASED", raising=False)
    project = directory / "my project"
    shutil.copytree(SOURCE / "tests/testkit", project / "tests/testkit")
    for name in ("tests/released/build", "tools/jobs"):
        (project / name).parent.mkdir()
        shutil.copy(SOURCE / name, project / name)
    (project / "CMakeLists.txt").write_text(CMAKE_LISTS)
    (project / "CMakePresets.json").write_text(json.dumps(PRESETS))
    (project / "text").write_text("released")
    make_release(project)
    return project


def build(project, *arguments):
    return pathlib.Path(run(project / "tests/released/build", *arguments, check=True).stdout.strip())


def test_release_is_built_once_from_its_commit(project):
    (project / "text").write_text("changed")
    programs = build(project)
    assert (programs / "muster").read_text() == "released"
    shutil.rmtree(project / ".git")
    assert build(project) == programs


def test_benchmarks_do_not_get_the_unoptimized_build(project):
    assert (build(project).parent.name, build(project, "--optimized").parent.name) == ("quick", "release")


def test_provided_release_is_not_built(project, directory, monkeypatch):
    provided = directory / (project / "tests/released/releases.txt").read_text().split()[1][:8]
    provided.mkdir()
    (provided / "muster").touch()
    monkeypatch.setenv("MUSTER_RELEASED", str(directory))
    assert build(project) == provided


def test_failed_build_is_not_cached(project):
    (project / "text").unlink()
    make_release(project)
    assert run(project / "tests/released/build").returncode == 1
    assert [path.name for path in (project / "build/released").iterdir()] == ["lock"]


def test_missing_history_is_a_skip_with_its_reason(project):
    shutil.rmtree(project / ".git")
    assert "no Git history" in run(project / "tests/released/build", check=True).stderr
    run("git", "init", project, check=True)
    assert "--unshallow" in run(project / "tests/released/build", check=True).stderr


def test_every_release_has_a_recording():
    assert [version for version in RELEASES if not (SOURCE / "tests/released" / version / "promise.json").exists()] == []
