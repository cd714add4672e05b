"""Tests bench/run with a fake benchmark program, and bench/report with its results."""

import json
import xml.etree.ElementTree

import pytest

from testkit.programs import SOURCE, run

FIGURES = {"octets": 1e6, "parse_s": 9, "parse_cpu_s": 4, "take_s": 0, "peak_mb": 7, "event_us": 1, "worst_event_us": 2}
RELEASE_CACHE = "CMAKE_BUILD_TYPE:STRING=RelWithDebInfo\nCMAKE_CXX_FLAGS_RELWITHDEBINFO:STRING=-O2\n"
PAGE = """<!-- begin bench/report -->
stale
<!-- end bench/report -->

| Benchmark | Measurement | muster | Comparison |
|---|---|---|---|
| `dns.a*` | A query | stale | stale |
| `dns.memory` | Memory | stale | stale |
"""


def run_mesos_area(directory, script, *options):
    program = directory / "mesos/mesos_state_bench"
    program.parent.mkdir(exist_ok=True)
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    return run(SOURCE / "bench/run", "mesos", "--build", directory, "--results", directory / "results.json", *options)


def result(name, muster, peer, ratio, baseline="", **fields):
    return {"id": name, "muster": muster, "peer": peer, "ratio": ratio, "bar": 1.0, "baseline": baseline, "relative": None,
            "commit": "abc1234", "machine": "two CPUs", "date": "2026-01-02", "rounds": 5, "release_build": True, **fields}


DNS = [result("dns.a", "4 us", "8 us", 0.5, "Knot"), result("dns.a-echo", "4 us", "2 us", 2.0, "UDP echo")]
MEMORY = result("dns.memory", "16 MB", "40 MB", 0.4)


def report(directory, results, *options):
    """Returns the exit status and the page."""
    (directory / "results.json").write_text(json.dumps(results))
    page = directory / "page.md"
    page.write_text(PAGE)
    return run(SOURCE / "bench/report", "--results", directory / "results.json", "--page", page, *options).returncode, page.read_text()


def test_short_run_ignores_targets_and_saves_nothing(tmp_path):
    assert run_mesos_area(tmp_path, f"echo '{json.dumps(FIGURES)}'", "--short").returncode == 0
    assert not (tmp_path / "results.json").exists()
    assert run_mesos_area(tmp_path, f"echo '{json.dumps(FIGURES)}'", "--check").returncode == 1


@pytest.mark.parametrize("script", ["exit 3", "true"])
def test_short_run_fails_after_a_crash_or_without_output(tmp_path, script):
    assert run_mesos_area(tmp_path, script, "--short").returncode == 1


@pytest.mark.parametrize("cache", [RELEASE_CACHE, "CMAKE_BUILD_TYPE:STRING=Debug\n"])
def test_results_accumulate(tmp_path, cache):
    (tmp_path / "CMakeCache.txt").write_text(cache)
    (tmp_path / "results.json").write_text(json.dumps([MEMORY, result("mesos.state.memory", "stale", "-", 0)]))
    assert run_mesos_area(tmp_path, f"echo '{json.dumps(FIGURES)}'").returncode == 0
    saved = json.loads((tmp_path / "results.json").read_text())
    assert MEMORY in saved
    assert [(one["muster"], one["release_build"]) for one in saved if one["id"] == "mesos.state.memory"] == [("7 MB", cache == RELEASE_CACHE)]


def test_report_shows_measured_comparisons_and_missed_targets(tmp_path):
    status, page = report(tmp_path, [*DNS, MEMORY])
    assert status == 0 and "stale" not in page and "abc1234" in page
    assert "| 4 µs (**missed** dns.a-echo: 2 > 1) | Knot: 8 µs; UDP echo: 2 µs |" in page
    assert "| Memory | 16 MB | |" in page
    chart = xml.etree.ElementTree.parse(tmp_path / "performance.svg")
    muster, knot, echo = (float(bar.get("width")) for bar in chart.iter() if bar.get("class") in ("muster", "peer"))
    assert (knot / muster, echo / muster) == (2, 0.5)


@pytest.mark.parametrize("results", [DNS, [*DNS, MEMORY | {"release_build": False}], [*DNS, MEMORY | {"machine": "another"}]],
                         ids=["missing", "unoptimized", "two machines"])
def test_report_rejects_unsuitable_results(tmp_path, results):
    assert report(tmp_path, results) == (1, PAGE)
    assert not (tmp_path / "performance.svg").exists()


def test_report_never_keeps_a_stale_figure(tmp_path):
    status, page = report(tmp_path, DNS, "--allow-missing")
    assert status == 0 and "| Memory | not measured | |" in page
