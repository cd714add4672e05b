"""Tests bench/run with a fake benchmark program, and bench/report with its results."""

import json
import re
import shutil
import xml.etree.ElementTree

import pytest

from testkit.programs import SOURCE, run

FIGURES = {"octets": 1e6, "parse_s": 9, "parse_cpu_s": 4, "take_s": 0, "peak_mb": 7, "event_us": 1, "worst_event_us": 2}
RELEASE_CACHE = "CMAKE_BUILD_TYPE:STRING=RelWithDebInfo\nCMAKE_CXX_FLAGS_RELWITHDEBINFO:STRING=-O2\n"
PAGE = """<!-- begin bench/report -->
stale
<!-- end bench/report -->

| Work | Peer | muster | Peer's figure | Ratio | Interval | Target | Result | Benchmark |
|---|---|---|---|---|---|---|---|---|
| A query | Knot | stale | stale | stale | stale | stale | stale | `dns.a` |
| A query | Echo | stale | stale | stale | stale | stale | stale | `dns.a-echo` |

| Measurement | muster | Interval | Result | Benchmark |
|---|---|---|---|---|
| Memory | stale | stale | stale | `dns.memory` |

| Benchmark | Reason |
|---|---|
| `dns.a` | stale |
| `dns.a-echo` | The kernel. |
"""
SUMMARY = """| Measurement | muster | Baseline | Baseline's figure |
|---|---|---|---|
| A query <!-- dns.a-echo --> | stale | stale | stale |
"""


def run_mesos_area(directory, script, *options):
    program = directory / "mesos/mesos_state_bench"
    program.parent.mkdir(exist_ok=True)
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    return run(SOURCE / "bench/run", "mesos", "--build", directory, "--results", directory / "results.json", *options)


def run_one_row(directory, fields, *options):
    """Runs a copy of bench/run whose only area returns one row with these fields."""
    for name in ("run", "results.py", "verdict.py"):
        shutil.copy(SOURCE / "bench" / name, directory)
    (directory / "one_area.py").write_text(f"ROWS = ['one.row']\ndef run(bench): return [Row('one.row', 'Memory', '260 MB', '-', 260, **{fields})]\n")
    return run(directory / "run", "one", "--build", directory, "--results", directory / "results.json", *options)


def result(name, muster, peer, ratio, baseline="", **fields):
    return {"id": name, "muster": muster, "peer": peer, "ratio": ratio, "bar": 1.0, "baseline": baseline, "relative": None,
            "commit": "abc1234", "machine": "two CPUs", "date": "2026-01-02", "rounds": 5, "release_build": True, **fields}


DNS = [result("dns.a", "4 us", "8 us", 0.5, "Knot"), result("dns.a-echo", "4 us", "2 us", 2.0, "UDP echo")]
MEMORY = result("dns.memory", "16 MB", "40 MB", 0.4)


def report(directory, results, *options, text=PAGE):
    """Returns the exit status and the page."""
    (directory / "results.json").write_text(json.dumps(results))
    page = directory / "page.md"
    page.write_text(text)
    (directory / "summary.md").write_text(SUMMARY)
    files = ["--results", directory / "results.json", "--page", page, "--summary", directory / "summary.md"]
    return run(SOURCE / "bench/report", *files, *options).returncode, page.read_text()


def test_short_run_ignores_targets_and_saves_nothing(tmp_path):
    assert run_one_row(tmp_path, {"bar": 250}, "--short").returncode == 0
    assert not (tmp_path / "results.json").exists()
    assert run_one_row(tmp_path, {"bar": 250}, "--check").returncode == 1


def test_row_without_a_target_fails_only_if_its_operation_failed(tmp_path):
    assert run_one_row(tmp_path, {}, "--check").returncode == 0
    done = run_one_row(tmp_path, {"failure": "no convergence"}, "--check")
    assert done.returncode == 1 and re.search("FAILED +no convergence", done.stdout)


@pytest.mark.parametrize("peaks, verdict, status", [("240 241 242 243 244", "passed", 0), ("240 260 261 262 263", "inconclusive", 0),
                                                    ("251 260 261 262 263", "FAILED", 1)])
def test_check_fails_only_if_the_interval_is_beyond_the_target(tmp_path, peaks, verdict, status):
    done = run_one_row(tmp_path, {"bar": 250, "samples": [int(peak) for peak in peaks.split()]}, "--check")
    assert re.search(rf"^one.row .* \[{peaks[:3]}, {peaks[-3:]}\] +250 +{verdict}$", done.stdout, re.M), done.stdout
    assert done.returncode == status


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
    assert "| A query | Knot | 4 µs | 8 µs | 0.50 | | 1 | passed | `dns.a` |" in page
    assert "| A query | Echo | 4 µs | 2 µs | 2.0 | | 1 | **missed** | `dns.a-echo` |" in page
    chart = xml.etree.ElementTree.parse(tmp_path / "performance.svg")
    parity = float(chart.find("{*}line").get("x1"))
    assert [float(bar.get("width")) / (parity - float(bar.get("x"))) for bar in chart.iter() if bar.get("class") == "muster"] == [0.5, 2]


def test_chart_cuts_a_bar_that_would_dwarf_the_others(tmp_path):
    assert report(tmp_path, [DNS[0], DNS[1] | {"ratio": 30}, MEMORY])[0] == 0
    chart = xml.etree.ElementTree.parse(tmp_path / "performance.svg")
    short, cut = (float(bar.get("width")) for bar in chart.iter() if bar.get("class") == "muster")
    assert cut / short == 8 and [text.text for text in chart.findall("{*}text")][-2:] == ["30", "→"]


def test_report_lists_every_miss_and_keeps_its_reason(tmp_path):
    page = report(tmp_path, [*DNS, MEMORY, result("lb.unlisted", "3", "1", 3)])[1]
    assert page.endswith("|---|---|\n| `dns.a-echo` | The kernel. |\n| `lb.unlisted` | Not profiled yet. |\n")


@pytest.mark.parametrize("samples, text", [([0.7, 0.8, 0.9, 0.9, 1.0], "0.70–1.0 | passed"), ([0.9, 1.1, 1.2, 1.2, 1.3], "0.90–1.3 | inconclusive"),
                                           ([1.1, 1.1, 1.2, 1.2, 1.3], "1.1–1.3 | **missed**"), ([0.5, 0.5, 0.5], "| inconclusive")])
def test_report_shows_the_verdict_and_the_interval(tmp_path, samples, text):
    assert f"| 16 MB | {text} |" in report(tmp_path, [*DNS, MEMORY | {"ratio": samples[2], "samples": samples}])[1]


@pytest.mark.parametrize("results", [DNS, [*DNS, MEMORY | {"release_build": False}], [*DNS, MEMORY | {"machine": "another"}],
                                     [*DNS, MEMORY | {"commit": "abc1234-dirty"}]],
                         ids=["missing", "unoptimized", "two machines", "modified tree"])
def test_report_rejects_unsuitable_results(tmp_path, results):
    assert report(tmp_path, results) == (1, PAGE)
    assert not (tmp_path / "performance.svg").exists() and not (tmp_path / "published.json").exists()


def test_full_report_keeps_only_the_figures_of_optional_benchmarks(tmp_path):
    text = PAGE.replace("| Memory |", "| Large | | | | `scale.cpu.million` |\n| Memory |")
    assert report(tmp_path, [*DNS, MEMORY, result("scale.cpu.million", "46 s", "-", 1)], text=text)[0] == 0
    status, page = report(tmp_path, [one | {"commit": "def5678", "date": "2030-01-01"} for one in DNS], "--allow-missing", text=text)
    assert status == 0 and "| Memory | not measured | | |" in page
    assert "| Large | 46 s |" in page and "from 2026-01-02 to 2030-01-01 at several commits" in page


def test_partial_report_keeps_the_other_rows_and_names_both_machines(tmp_path):
    assert "| Memory | not measured | | |" in report(tmp_path, DNS, "--partial")[1]
    report(tmp_path, [MEMORY], "--partial")
    page = report(tmp_path, [MEMORY | {"muster": "17 MB", "commit": "def5678", "machine": "four CPUs"}], "--partial")[1]
    assert "| Knot | 4 µs |" in page and "| Memory | 17 MB |" in page
    assert "at several commits" in page and "four CPUs; or two CPUs" in page


@pytest.mark.parametrize("recorded, shown", [("159.6 MB", "160 MB"), ("1,218.89 ns", "1,200 ns"), ("9.96 us", "10 µs"), ("0.0996 s", "0.10 s"),
                                             ("1.08×", "1.1×"), ("-1.46/s", "-1.5/s"), ("0.04 %", "0.04 %"), ("123 of 12,417", "123 of 12,417"),
                                             ("123", "123")])
def test_report_rounds_quantities_but_not_counts(tmp_path, recorded, shown):
    assert f"| Memory | {shown} |" in report(tmp_path, [*DNS, MEMORY | {"muster": recorded}])[1]


def test_plot_draws_all_series_on_one_scale_from_zero(tmp_path):
    series = {"fast": [[-0.5, 0], [0.5, 50]], "slow": [[-0.5, 100], [0.5, 400]]}
    assert report(tmp_path, [*DNS, MEMORY, result("balancing.slow-latency", "1 ms", "2 ms", 0.5, series=series)])[0] == 0
    lines = xml.etree.ElementTree.parse(tmp_path / "slow-task.svg").findall("{*}polyline[{*}title]")
    assert [line.findtext("{*}title") for line in lines] == list(series)
    zero, *heights = (float(point.split(",")[1]) for line in lines for point in line.get("points").split())
    assert [(zero - height) / (zero - heights[0]) for height in heights] == [1, 2, 8]


def test_summary_has_the_figures_without_targets(tmp_path):
    assert report(tmp_path, [*DNS, MEMORY])[0] == 0
    summary = (tmp_path / "summary.md").read_text()
    assert "stale" not in summary and "two CPUs" in (tmp_path / "page.md").read_text()
    assert "| A query <!-- dns.a-echo --> | 4 µs | UDP echo | 2 µs |" in summary


def test_readme_shows_peers_ratios_and_the_fault_matrix(tmp_path):
    readme = tmp_path / "readme.md"
    readme.write_text("| Measurement | muster | Compared with |\n|---|---|---|\n| Query <!-- dns.a --> | | |\n"
                      "| Broken <!-- faults.entry-node-dead --> | | |\n\n"
                      "| Measurement | Ratio |\n|---|---|\n| Query <!-- dns.a --> | |\n| Other <!-- dns.other --> | |\n")
    assert report(tmp_path, [DNS[0] | {"baseline": "Knot 3, with a helper"}], "--partial", "--readme", readme)[0] == 0
    text = readme.read_text()
    assert "| 4 µs | Knot 3: 8 µs |" in text and "dns.a --> | 0.50 |" in text and "dns.other --> | not measured |" in text
    broken, total = re.search(r"entry-node-dead --> \| (\d+) of (\d+) \|", text).groups()
    assert re.search(rf"^\| entry-node-dead .* {broken}/{total} open", (SOURCE / "tests/chaos/README.md").read_text(), re.M)


@pytest.mark.parametrize("muster, peer, fields, shown", [
    ("730 ns", "690 ns", {"ratio": 1.01}, "690 ns (paired ratio 1.01)"),
    ("33.4 us", "32.6 us", {"ratio": 1.025}, "33 µs (paired ratio 1.02)"),
    ("33.1 us", "33.0 us", {"ratio": 1.003}, "33 µs"),
    ("8.2 ms", "250 ms", {"ratio": 0.028}, "250 ms"),
    ("10 Gb/s", "20 Gb/s", {"ratio": 2, "relative": 0.5}, "20 Gb/s"),
    ("500 ms", "1 s", {"ratio": 0.5}, "1 s"),
], ids=["unpaired medians", "rounding", "equal", "large lead", "throughput", "two units"])
def test_summary_gives_the_paired_ratio_where_the_figures_mislead(tmp_path, muster, peer, fields, shown):
    paired = DNS[1] | {"muster": muster, "peer": peer, "samples": [fields["ratio"]] * 5} | fields
    status, page = report(tmp_path, [DNS[0], paired, MEMORY])
    assert status == 0 and "paired" not in page  # its table has a column for the ratio
    assert f"| UDP echo | {shown} |" in (tmp_path / "summary.md").read_text()


def test_pages_and_chart_match_the_published_results(tmp_path):
    names = ["bench/README.md", "docs/reference/performance.md", "README.md", "bench/published.json"]
    for name in names:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
    page, summary, readme, published = (shutil.copy(SOURCE / name, tmp_path / name) for name in names)
    run(SOURCE / "bench/report", "--partial", "--results", published, "--page", page, "--summary", summary, "--readme", readme, check=True)
    for name in [*names, "docs/reference/performance.svg", "docs/reference/slow-task.svg"]:
        assert (tmp_path / name).read_text() == (SOURCE / name).read_text(), "run bench/report instead of editing figures"


@pytest.mark.parametrize("second, status, summary", [
    ([result("dns.a", "4 us", "8 us", 0.7)], 0, "1 identical, 0 sometimes inconclusive, 0 contradictory, 0 incomplete"),
    ([result("dns.a", "8 us", "8 us", 1, samples=[0.8, 0.9, 1, 1.1, 1.2])], 0, "sometimes inconclusive: passed 0.5; inconclusive 1 [0.8, 1.2]"),
    ([result("dns.a", "9 us", "8 us", 1.1)], 1, "dns.a (target 1), contradictory: passed 0.5; failed 1.1"),
    ([], 1, "incomplete: passed 0.5; missing"),
])
def test_compare_fails_for_opposite_or_missing_verdicts(tmp_path, second, status, summary):
    (tmp_path / "1.json").write_text(json.dumps([DNS[0], result("dns.untargeted", "1 us", "-", 1, bar=None)]))
    (tmp_path / "2.json").write_text(json.dumps(second))
    done = run(SOURCE / "bench/compare", tmp_path / "1.json", tmp_path / "2.json")
    assert done.returncode == status and summary in done.stdout
