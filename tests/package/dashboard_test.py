#!/usr/bin/env python3
"""Checks the alerts' links and the layout of the Grafana dashboard: dashboard_test.py SOURCE"""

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


def check_alerts(panels):
    sections = anchors((SOURCE / "docs/runbook.md").read_text())
    released = re.findall(r"^[a-z].*", (SOURCE / "tests/page/runbook_anchors.txt").read_text(), re.M)
    check_none(f"the runbook keeps its {len(released)} released anchors", sorted(set(released) - sections))
    preamble, *rules = re.split(r"^ +- alert: ", (SOURCE / "deploy/alerts.yml").read_text(), flags=re.M)
    recorded = dict(re.findall(r"- record: (\S+)\n(.*?)\n\n", preamble, re.S))
    broken_links, wrong_panels, job_dependent = [], [], []
    for rule in rules:
        name = rule.split("\n", 1)[0]
        expression = re.sub(r"muster:\w+", lambda found: recorded[found[0]], rule[:rule.index("labels:")])
        runbook_link, url, panel = (re.search(pattern, rule) for pattern in
                            [r'runbook: "runbook\.md#([a-z-]+)"', r"runbook_url: '.*/runbook#([a-z-]+)'", r'__panelId__: "(\d+)"'])
        if not (runbook_link and url and runbook_link[1] == url[1] and runbook_link[1] in sections):
            broken_links.append(name)
        queries = " ".join(t["expr"] for t in panels.get(int(panel[1]) if panel else 0, {}).get("targets", []))
        # muster_problem is derived from other metrics, so its panel may show those metrics instead.
        if not queries or not ("muster_problem" in expression or metrics_of(expression) & metrics_of(queries)):
            wrong_panels.append(name)
        if re.search(r"job(=|=~|!=)\"", expression):
            job_dependent.append(name)
    check_none(f"{len(rules)} alerts: each links to a runbook section", broken_links)
    check_none("each alert links to a panel that shows its metrics", wrong_panels)
    check_none("no alert depends on the job name", job_dependent)


def cells(panel):
    at = panel["gridPos"]
    return {(x, y) for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])}


def check_layout(panels):
    occupied, violations = {}, []
    for panel in panels:
        at = panel["gridPos"]
        if at["x"] + at["w"] > 24:
            violations.append(f"{panel['title']} is wider than the page")
        violations += sorted({f"{panel['title']} overlaps {occupied[cell]}" for cell in cells(panel) if cell in occupied})
        occupied.update(dict.fromkeys(cells(panel), panel["title"]))
    check_none(f"dashboard: {len(panels)} panels do not overlap", violations)


def check_panel_defaults(panels):
    """Checks the fields whose Grafana defaults mislead: red above 80, and "No data" on a healthy cluster."""
    violations = []
    for panel in panels:
        defaults = panel.get("fieldConfig", {}).get("defaults", {})
        steps = defaults.get("thresholds", {}).get("steps", [])
        if not steps or steps[0]["value"] is not None or not defaults.get("unit") or not defaults.get("noValue"):
            violations.append(f"{panel['title']}: thresholds, unit or noValue is missing")
        for target in panel["targets"]:
            if 'job="$job"' not in target["expr"] and 'job=~"$job|"' not in target["expr"]:
                violations.append(f"{panel['title']}: no job filter: {target['expr']}")
            if re.search(r"\[\d+[smh]\]", target["expr"]):
                violations.append(f"{panel['title']}: a fixed range may be shorter than two scrapes: {target['expr']}")
    check_none("dashboard: each panel has thresholds, a unit, noValue and a job filter", violations)


dashboard = json.loads((SOURCE / "deploy/grafana-dashboard.json").read_text())
by_id = {panel["id"]: panel for panel in dashboard["panels"]}
check_none("dashboard: panel ids are unique", [] if len(by_id) == len(dashboard["panels"]) else ["duplicate id"])
check_alerts(by_id)
check_layout(dashboard["panels"])
check_panel_defaults([panel for panel in dashboard["panels"] if panel["type"] != "row"])
finish()
