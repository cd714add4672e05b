"""Compares measured counts with the budgets in tests/cost/budgets.json."""

import json
import os

from .programs import SOURCE

PATH = SOURCE / "tests/cost/budgets.json"


def is_recording() -> bool:
    return os.environ.get("MUSTER_UPDATE_GOLDEN") == "1"


def has_budgets(section: str) -> bool:
    return section in json.loads(PATH.read_text())


def check_budget(section: str, name: str, count: int, tolerance: float = 0) -> None:
    """Fails if `count` differs from its budget by more than the fraction `tolerance`. MUSTER_UPDATE_GOLDEN=1 records the count.

    A lower count fails too, because a stale budget would hide the next regression.
    """
    __tracebackhide__ = True
    budgets = json.loads(PATH.read_text())
    if is_recording():
        budgets.setdefault(section, {})[name] = count
        PATH.write_text(json.dumps(budgets, indent=2, sort_keys=True) + "\n")
    budget = budgets[section][name]
    assert abs(count - budget) <= budget * tolerance, (
        f"{section}: {name} is {count}, but its budget is {budget}. If the change is intended, rerun with MUSTER_UPDATE_GOLDEN=1.")
