"""Results files, which hold the latest result of each benchmark as JSON.

bench/run writes its results to build/. bench/report copies them to published.json, with each interval in place of its samples.
"""
import datetime
import json
import os
import pathlib
import platform
import re
import subprocess
from typing import Any

import verdict

ROOT = pathlib.Path(__file__).resolve().parents[1]
DEFAULT_PATH = ROOT / "build" / "bench-results.json"
PUBLISHED_PATH = ROOT / "bench" / "published.json"

Result = dict[str, Any]  # the fields of bench/run's Row, and those of describe_run()


def load(path: pathlib.Path) -> dict[str, Result]:
    """Returns the results by benchmark name."""
    return {result["id"]: result for result in json.loads(path.read_text())}


def save(path: pathlib.Path, new: list[Result]) -> None:
    """Replaces earlier results of the same benchmarks, and keeps all others."""
    write(path, (load(path) if path.exists() else {}) | {result["id"]: result for result in new})


def write(path: pathlib.Path, results: dict[str, Result]) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    temporary = path.with_suffix(".tmp")
    temporary.write_text("[\n" + ",\n".join(json.dumps(result, ensure_ascii=False) for result in results.values()) + "\n]\n")
    temporary.replace(path)


def interval_of(result: Result) -> verdict.Interval | None:
    if "interval" in result:
        return verdict.Interval(*result["interval"])
    return verdict.interval(result.get("samples"), result.get("quantile", verdict.MEDIAN))


def without_samples(result: Result) -> Result:
    """Replaces the samples with their interval. Too few samples stay, because they make the verdict inconclusive."""
    bounds = interval_of(result)
    if bounds is None:
        return result
    return {key: value for key, value in result.items() if key != "samples"} | {"interval": [bounds.low, bounds.high]}


def verdict_of(result: Result) -> verdict.Verdict | None:
    if result.get("failure"):
        return verdict.Verdict.FAILED
    if "interval" in result and result["bar"] is not None:
        return verdict.judge_interval(interval_of(result), result["bar"])
    return verdict.judge(result["ratio"], result["bar"], result.get("samples"), result.get("quantile", verdict.MEDIAN))


def two_digits(value: float) -> str:
    """Formats two significant digits without an exponent. The machine's speed varies too much for a third."""
    scientific = f"{value:.1e}"
    decimals = max(0, 1 - int(scientific.partition("e")[2]))
    return f"{float(scientific):,.{decimals}f}"


def format_ratio(ratio: float) -> str:
    """Adds a third digit just above 1, where two digits would hide a difference of 5%. Paired runs resolve about 1%."""
    return f"{ratio:.2f}" if 1 <= round(ratio, 2) < 1.2 else two_digits(ratio)


def describe_run(build: pathlib.Path, rounds: int) -> Result:
    return {"commit": commit(), "machine": machine(), "date": datetime.date.today().isoformat(), "rounds": rounds,
            "release_build": is_release_build(build)}


def commit() -> str:
    """Returns the checked-out commit, followed by "-dirty" if anything but documentation and the published results is modified."""
    def git(*arguments: str) -> str:
        return subprocess.run(["git", "-c", f"safe.directory={ROOT}", "--no-optional-locks", *arguments], cwd=ROOT, check=True,
                              capture_output=True, text=True).stdout.strip()

    try:
        modified = git("status", "--porcelain", "--untracked-files=no", "--", ".", ":!docs", ":!*.md", f":!{PUBLISHED_PATH.relative_to(ROOT)}")
        return git("rev-parse", "--short", "HEAD") + ("-dirty" if modified else "")
    except (OSError, subprocess.CalledProcessError):
        return "unknown"


def machine() -> str:
    model = re.search(r"^model name\s*: (.+)$", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    gigabytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / (1 << 30)
    system = platform.freedesktop_os_release()
    return (f"{os.cpu_count()} CPUs ({model[1].strip() if model else platform.machine()}), {gigabytes:.0f} GB of memory, "
            f"Linux {platform.release().partition('-')[0]} and {system['NAME'].split()[0]} {system.get('VERSION_ID', '')}").rstrip()


def is_release_build(build: pathlib.Path) -> bool:
    """Returns true if the directory is configured with the release preset's optimization, and without sanitizers."""
    cache = build / "CMakeCache.txt"
    settings = dict(re.findall(r"^(\w+):\w+=(.*)$", cache.read_text(), re.M)) if cache.exists() else {}
    return (settings.get("CMAKE_BUILD_TYPE") == "RelWithDebInfo" and "-O2" in settings.get("CMAKE_CXX_FLAGS_RELWITHDEBINFO", "")
            and not settings.get("MUSTER_SANITIZE"))
