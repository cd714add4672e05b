"""tools/compile-alone finds the missing includes that a unity build hides."""

import shutil

import pytest

from testkit import SOURCE, run

CMAKE = """cmake_minimum_required(VERSION 4.4)
project(sample CXX)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
file(GLOB sources *.cpp)
add_library(sample ${sources})
"""
BROKEN = "std::size_t size;\n"


def commit(project, files):
    for name, text in files.items():
        (project / name).write_text(text)
    run("git", "add", "--all", cwd=project, check=True)
    run("git", "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "-m", "a", cwd=project, check=True)


def failed_sources(project):
    done = run(project / "tools/compile-alone")
    failed = done.stderr.partition("tools/compile-alone ")[2].split()
    assert done.returncode == bool(failed), done.stderr
    return failed


@pytest.fixture
def project(directory):
    (directory / "tools").mkdir()
    for name in ("tools/compile-alone", "tools/jobs", ".gitignore"):
        shutil.copy(SOURCE / name, directory / name)
    run("git", "init", directory, check=True)
    commit(directory, {"CMakeLists.txt": CMAKE, "a.cpp": "#include <cstddef>\n", "z.cpp": BROKEN})
    return directory


def test_committed_and_new_sources_are_compiled(project):
    (project / "new.cpp").write_text(BROKEN)
    assert failed_sources(project) == ["new.cpp", "z.cpp"]


def test_only_the_latest_sources_are_compiled(project):
    commit(project, {f"later{number}.cpp": "" for number in range(20)})
    assert failed_sources(project) == []
    commit(project, {"z.hpp": ""})
    assert failed_sources(project) == ["z.cpp"]
