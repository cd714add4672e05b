"""The manual's index, list of alerts and production configuration match the repository and the program."""

import re

import pytest
import yaml

from testkit import SOURCE, run
from testkit.certificates import self_signed
from testkit.programs import program

DOCS = SOURCE / "docs"


def test_index_lists_every_page():
    listed = set(re.findall(r"^\| \[.*?\]\((.*?)\)", (DOCS / "README.md").read_text(), re.M))
    pages = {str(page.relative_to(DOCS)) for page in DOCS.rglob("*.md") if page.parent.name != "adr"}
    assert listed == pages - {"README.md"}, "add a row for the new page to docs/README.md"


def test_alerts_page_lists_every_rule():
    rules = [rule for group in yaml.safe_load((SOURCE / "deploy/alerts.yml").read_text())["groups"] for rule in group["rules"] if "alert" in rule]
    expected = {f"| [`{rule['alert']}`](../{rule['annotations']['runbook']}) | {rule['labels']['severity']} | {rule.get('for', '0m')} |"
                for rule in rules}
    listed = set(re.findall(r"^(\| \[`Muster.*?\| \w+ \| \w+ \|) \w.* \|$", (DOCS / "reference/alerts.md").read_text(), re.M))
    changes = [f"add:    {row} CONDITION IN ONE SENTENCE |" for row in sorted(expected - listed)]
    changes += [f"remove: {row}" for row in sorted(listed - expected)]
    assert not changes, "\n".join(["docs/reference/alerts.md does not match deploy/alerts.yml. Change these rows:", *changes])


@pytest.mark.parametrize("role", ["observer", "node"])
def test_production_configuration_is_valid(directory, role):
    text = (SOURCE / f"examples/production/{role}.toml").read_text()
    muster = program("muster")
    for name in ("gossip.key", "signing.key", "password", "marathon-password"):
        (directory / name).write_text(run(muster, "keys", "new", check=True).stdout)
        (directory / name).chmod(0o640)
    (directory / "ca.pem").write_text(self_signed("ca.example.com").certificate)
    public_key = run(muster, "keys", "public", input=(directory / "signing.key").read_text(), check=True).stdout.strip()
    text = re.sub("[0-9a-f]{64}", public_key, text, count=1).replace("/etc/muster", str(directory))
    (directory / "muster.toml").write_text(text)
    done = run(muster, "check-config", directory / "muster.toml")
    assert done.returncode == 0, done.stderr
