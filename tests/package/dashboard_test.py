#!/usr/bin/env python3
"""The alerts lead to what they name, and the dashboard is one that Grafana shows as meant: dashboard_test.py SOURCE"""

import json
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from testkit.checks import check, finish  # noqa: E402

SOURCE = pathlib.Path(sys.argv[1])


def check_none(what, violations):
    check(what, not violations, "\n  ".join(violations))


def metrics_of(text):
    return {re.sub(r"_bucket$", "", name) for name in re.findall(r"\b(?:muster|process)_[a-z_]+|\bup\b", text)}


def anchors(text):
    """Returns the heading ids that GitHub and the daemon generate, and the explicit anchors."""
    text = re.sub(r"^```.*?^```", "", text, flags=re.M | re.S)
    headings = {re.sub(r"[^a-z0-9 _-]", "", title.lower()).replace(" ", "-") for title in re.findall(r"^#+ (.*)$", text, re.M)}
    return headings | set(re.findall(r'^<a id="([^"]+)"></a>$', text, re.M))


def alerts(panels):
    sections = anchors((SOURCE / "docs/runbook.md").read_text())
    released = re.findall(r"^[a-z].*", (SOURCE / "tests/page/runbook_anchors.txt").read_text(), re.M)
    check_none(f"the runbook keeps its {len(released)} released anchors", sorted(set(released) - sections))
    rules = re.split(r"^ +- alert: ", (SOURCE / "deploy/alerts.yml").read_text(), flags=re.M)[1:]
    lost, strangers, jobs = [], [], []
    for rule in rules:
        name = rule.split("\n", 1)[0]
        expression = rule[:rule.index("labels:")]
        book, url, panel = (re.search(pattern, rule) for pattern in
                            [r'runbook: "runbook\.md#([a-z-]+)"', r"runbook_url: '.*/runbook#([a-z-]+)'", r'__panelId__: "(\d+)"'])
        if not (book and url and book[1] == url[1] and book[1] in sections):
            lost.append(name)
        queries = " ".join(t["expr"] for t in panels.get(int(panel[1]) if panel else 0, {}).get("targets", []))
        # A verdict of the daemon's stands for the figures that its panel has.
        if not queries or not ("muster_problem" in expression or metrics_of(expression) & metrics_of(queries)):
            strangers.append(name)
        if re.search(r"job(=|=~|!=)\"", expression):
            jobs.append(name)
    check_none(f"{len(rules)} alerts: each links to a runbook section", lost)
    check_none("each alert links to a panel that shows its metrics", strangers)
    check_none("no alert depends on the job name", jobs)


def cells(panel):
    at = panel["gridPos"]
    return {(x, y) for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])}


def layout(panels):
    taken, wrong = {}, []
    for panel in panels:
        at = panel["gridPos"]
        if at["x"] + at["w"] > 24:
            wrong.append(f"{panel['title']} is wider than the page")
        wrong += sorted({f"{panel['title']} overlaps {taken[cell]}" for cell in cells(panel) if cell in taken})
        taken.update(dict.fromkeys(cells(panel), panel["title"]))
    check_none(f"dashboard: {len(panels)} panels do not overlap", wrong)


def shape(panels):
    """What Grafana would fill in: red from 80 on, and "No data" where all is well."""
    wrong = []
    for panel in panels:
        defaults = panel.get("fieldConfig", {}).get("defaults", {})
        steps = defaults.get("thresholds", {}).get("steps", [])
        if not steps or steps[0]["value"] is not None or not defaults.get("unit") or not defaults.get("noValue"):
            wrong.append(f"{panel['title']}: thresholds, unit or noValue is missing")
        for target in panel["targets"]:
            if 'job="$job"' not in target["expr"] and 'job=~"$job|"' not in target["expr"]:
                wrong.append(f"{panel['title']}: no job filter: {target['expr']}")
            if re.search(r"\[\d+[smh]\]", target["expr"]):
                wrong.append(f"{panel['title']}: a fixed range may be shorter than two scrapes: {target['expr']}")
    check_none("dashboard: each panel has thresholds, a unit, noValue and a job filter", wrong)


board = json.loads((SOURCE / "deploy/grafana-dashboard.json").read_text())
by_id = {panel["id"]: panel for panel in board["panels"]}
check_none("dashboard: panel ids are unique", [] if len(by_id) == len(board["panels"]) else ["duplicate id"])
alerts(by_id)
layout(board["panels"])
shape([panel for panel in board["panels"] if panel["type"] != "row"])
finish()
