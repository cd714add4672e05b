"""`publish` on a copy of tests/chaos/README.md, with made-up results for every scenario that `run` has."""
import json
import pathlib
import sys

import pytest

from testkit import SOURCE, run

HERE = pathlib.Path(__file__).parent
PAGE = (SOURCE / "tests/chaos/README.md").read_text()
ORIGIN = {"build": "muster 9.9.9", "machine": "a test machine", "load": 0.5}


def scenario(failed=0, slowest_seconds=0.0, figures=(), failures=()):
    return {"counts": [{"failed": failed, "connections": 1000, "slowest_seconds": slowest_seconds}], "figures": figures, "failures": failures, **ORIGIN}


@pytest.fixture
def results():
    names = [line.split()[0] for line in run(sys.executable, "-B", HERE / "run", "--list", check=True).stdout.splitlines()]
    clients = {name: {"connections": 5000, "failed": 7} for name in ("vip", "overlay", "ingress")} | {"forbidden": {"connections": 40, "passed": 0}}
    return {name: scenario() for name in names} | {"soak": {
        "seed": 17, "minutes": 30, "faults": {"cut": 600, "scale": 634}, "checks": 99, "failures": [], "memory_bytes": [17 << 20, 18 << 20],
        "descriptors": [40, 41], "clients": clients, **ORIGIN}}


def publish(directory, results, page=PAGE):
    """Returns the finished process and the page."""
    (directory / "results.json").write_text(json.dumps(results))
    (directory / "faults.md").write_text(page)
    done = run(sys.executable, "-B", HERE / "publish", directory / "results.json", "--page", directory / "faults.md")
    return done, (directory / "faults.md").read_text()


def cells(page, first_cell):
    return [cell.strip() for cell in next(line for line in page.splitlines() if line.startswith(f"| {first_cell} |")).split("|")[2:-1]]


def test_page_lists_exactly_the_scenarios_and_a_second_update_changes_nothing(tmp_path, results):
    done, page = publish(tmp_path, results)
    assert done.returncode == 0, done.stderr
    assert all(text in " ".join(page.split()) for text in ("muster 9.9.9", "1,234 faults", "7 of 5,000"))
    assert publish(tmp_path, results, page)[1] == page


def test_shared_row_has_the_sum_and_the_worst_figures_and_keeps_its_description(tmp_path, results):
    results["publisher-killed"] = scenario(1, 1.04, ["failover in 9.5 s"])
    results["publisher-frozen"] = scenario(2, 0.2, ["failover in 10.0 s"])
    name = "publisher-killed, publisher-frozen"
    assert cells(publish(tmp_path, results)[1], name) == [cells(PAGE, name)[0], "3/2,000", "1.0 s", "failover in 10.0 s"]


def test_scenarios_that_used_another_build_are_named(tmp_path, results):
    results["loss"]["build"] = results["soak"]["build"] = "muster 9.9.10"
    text = " ".join(publish(tmp_path, results)[1].split())
    assert "Measured with muster 9.9.9, on a test machine" in text and "These used muster 9.9.10: loss, soak." in text


def test_failures_and_skips_are_shown(tmp_path, results):
    results["loss"] = scenario(failures=["no lookup failed"])
    results["memory"] = {"skipped": "no cgroup", **ORIGIN}
    results["soak"]["failures"] = ["possible leak"]
    page = publish(tmp_path, results)[1]
    assert cells(page, "loss")[-1] == "**failed: no lookup failed**"
    assert cells(page, "memory")[1:] == ["", "", "not run: no cgroup"]
    assert "**failed: possible leak**" in " ".join(page.split())


@pytest.mark.parametrize("name", ["loss", "soak", "unlisted"])
def test_missing_or_unlisted_result_leaves_the_page_unchanged(tmp_path, results, name):
    if not results.pop(name, None):
        results[name] = scenario()
    done, page = publish(tmp_path, results)
    assert done.returncode == 1 and name in done.stderr
    assert page == PAGE
