"""Connects pytest to testkit and CTest: common fixtures, logs for failures, and the exit status for skips."""

import os
import pathlib
import subprocess
import sys
import tempfile

import pytest

# Compiling testkit takes longer than many tests run. Its bytecode goes to build/, so that root owns no file among the sources.
BUILD_ROOT = pathlib.Path(__file__).resolve().parents[1] / "build"
if os.access(BUILD_ROOT, os.W_OK):
    sys.pycache_prefix, sys.dont_write_bytecode = str(BUILD_ROOT / "pycache"), False

pytest.register_assert_rewrite("testkit")  # must precede the first import

from testkit import NoResponse, WaitTimeout, checks, require_namespaces, require_programs  # noqa: E402
from testkit.logs import watched_logs  # noqa: E402
from testkit.namespaces import private_namespaces  # noqa: E402
from testkit.skips import SKIP_STATUS  # noqa: E402


@pytest.fixture(scope="module")
def module_namespaces():
    """Runs the rest of the module in private network, mount and UTS namespaces."""
    require_namespaces()
    require_programs("ip")
    with private_namespaces():
        yield


@pytest.fixture
def namespaces():
    """Runs one case in private network, mount and UTS namespaces."""
    require_namespaces()
    require_programs("ip")
    with private_namespaces():
        yield


def temporary_directory():
    # Unlike pytest's tmp_path, the path is short enough for Unix sockets, and parallel runs do not share a parent.
    with tempfile.TemporaryDirectory(prefix="muster-test.") as name:
        yield pathlib.Path(name)


directory = pytest.fixture(temporary_directory, name="directory")
module_directory = pytest.fixture(temporary_directory, name="module_directory", scope="module")


@pytest.fixture(autouse=True)
def time_limits_are_marked(request):
    """Fails a case whose time limit the timing stage would never enforce, because it runs only marked cases."""
    yield
    limits = checks.time_limits.copy()
    checks.time_limits.clear()
    if limits and not request.node.get_closest_marker("timed"):
        pytest.fail(f"the time limit for {limits[0]!r} is never enforced: add @pytest.mark.timed to the case", pytrace=False)


def pytest_addoption(parser):
    parser.addoption("--reverse", action="store_true", help="run the cases in reverse order, to check that they are independent")


def pytest_configure():
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    for name in ("http_proxy", "https_proxy", "all_proxy"):  # tests connect only to their own servers
        os.environ.pop(name, None)
        os.environ.pop(name.upper(), None)


def pytest_collection_modifyitems(config, items):
    if config.getoption("reverse"):
        items.reverse()


def is_timeout(error):
    """Returns true if a slow machine can explain the error, and any earlier error that it replaced during a cleanup."""
    if not isinstance(error, (WaitTimeout, NoResponse, checks.TimeLimitExceeded, subprocess.TimeoutExpired)):
        return False
    return error.__suppress_context__ or error.__context__ is None or is_timeout(error.__context__)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if report.failed:
        report.sections.extend(watched_logs())
        result = "TIMED OUT" if call.excinfo and is_timeout(call.excinfo.value) else "WRONG RESULT"
        # For tools/run-ctest. The line is flushed, because CTest may kill a teardown that hangs.
        item.config.pluginmanager.get_plugin("terminalreporter").write(f"\n{result}: {item.nodeid}\n", flush=True)


def skip_reasons(terminal):
    return sorted({report.longrepr[2].removeprefix("Skipped: ") for report in terminal.stats.get("skipped", [])})


def pytest_terminal_summary(terminalreporter):
    """Prints every skip in the format that tools/run-ctest reads, even if other cases ran."""
    for reason in skip_reasons(terminalreporter):
        terminalreporter.write_line(f"SKIPPED: {reason}")


def pytest_sessionfinish(session, exitstatus):
    """Exits with the skip status only if nothing passed and nothing failed."""
    terminal = session.config.pluginmanager.get_plugin("terminalreporter")
    if exitstatus in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED) and skip_reasons(terminal) and not terminal.stats.get("passed"):
        session.exitstatus = SKIP_STATUS
