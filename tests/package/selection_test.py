"""Every name or pattern that selects C++ test cases matches one. Neither doctest nor CTest reports a filter without a match."""

import fnmatch
import json
import re

from testkit import BUILD, SOURCE, run

STRING = r'"((?:[^"\\]|\\.)*)"'


def case_names(pattern):
    """Reads the sources, so that the test programs need not be built."""
    text = "".join(path.read_text() for path in (SOURCE / "tests").glob(pattern))
    return {"".join(re.findall(STRING, match[0])) for match in re.finditer(rf"TEST_CASE(?:_FIXTURE\(\s*\w+,|\()(?:\s*{STRING})+", text)}


def test_every_pattern_of_the_kernel_tests_matches_a_scenario(directory):
    (directory / "CTestTestfile.cmake").write_text(f'subdirs("{BUILD}/tests")\n')  # CTest would overwrite the logs of the running tests
    tests = json.loads(run("ctest", "--show-only=json-v1", "-L", "^vm$", cwd=directory, check=True).stdout)["tests"]
    patterns = {pattern for test in tests for value in re.findall(r"'-tce?=(.*?)'", test["command"][-1]) for pattern in value.split(",")}
    scenarios = [name.lower() for name in case_names("scenarios/lb_*.cpp")]
    assert patterns
    assert [pattern for pattern in patterns if not fnmatch.filter(scenarios, pattern.lower())] == []


def test_every_name_in_timing_cmake_is_a_test_case():
    names = {name for name in re.findall(STRING, (SOURCE / "tests/timing.cmake").read_text()) if " " in name}
    assert names
    assert names - case_names("**/*.cpp") == set()
