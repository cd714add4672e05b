"""Assertions on output that do not depend on its wording."""

import re


def mentions(text: str, *identifiers: object) -> bool:
    """Returns true if the text contains each identifier as a whole token: 10.0.0.2 does not match 10.0.0.25."""
    return all(re.search(rf"(?<!\w)(?<!\d\.){re.escape(str(one))}(?!\w|\.\d)", text) for one in identifiers)


def line_mentions(text: str, *identifiers: object) -> bool:
    """Returns true if a single line contains all identifiers."""
    return any(mentions(line, *identifiers) for line in text.splitlines())


def metric_value(metrics: str, series: str) -> float | None:
    """Returns the value of a series, given with its labels, or None if the series is absent."""
    found = re.search(rf"^{re.escape(series)} (\S+)$", metrics, re.M)
    return float(found[1]) if found else None


def has_step(trace: dict, step: str, good: bool | None, *identifiers: object) -> bool:
    """Returns true if `muster trace --json` reported the step with this result and these identifiers."""
    return any(one["step"] == step and one["good"] is good and mentions(one["what"], *identifiers) for one in trace.get("steps", []))
