"""Compares the sample output in the manual with the output of a development cluster.

A sample is a code block that starts with "```console SCENARIO". A line such as `node1$ muster status` is a command, and the
lines after it are its output. Each of these lines must be in the real output, apart from the parts that `mask` removes.
A sample may omit lines or the end of a line, and "..." marks the omission.
"""

import os
import re
from dataclasses import dataclass

from .cluster import Cluster
from .programs import BUILD, SOURCE
from .waiting import poll

# The parts of the output that differ between runs, with their replacements.
MASKS = [
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "UUID"),
    (r"\d{4}-\d\d-\d\d[ T][\d:.]+Z?", "TIME"),
    (r"\b\d+(\.\d+)? (ms|s|min)\b", "DURATION"),
    (r"(?<![\d.])\d\.\d+\.\d+(-\S+)?(?![\d.])", "VERSION"),
    (r"-[a-z0-9]{5}-s\d+\.", "-HASH."),  # in the DNS name of one task
    (r"\b(id:|serial|pid) \d+", r"\1 N"),
    (r"\.toml:\d+", ".toml:LINE"),
    (r"(source ports for connections to) \S+", r"\1 ENDPOINT"),  # the busiest of several
    (r"(?<=  )\d+(?=  |$)", "N"),  # a counter in a table
    (r",? ?\b(publisher|standby|follower)\b", ""),  # the election depends on random node IDs
    (r"\s+", " "),
]


@dataclass
class Sample:
    page: str
    scenario: str
    node: int
    command: str
    lines: list[str]


def mask(line: str) -> str:
    for pattern, replacement in MASKS:
        line = re.sub(pattern, replacement, line)
    return line.strip()


def missing_lines(expected: list[str], output: str) -> list[str]:
    printed = [mask(line) for line in output.splitlines()]

    def is_printed(line: str) -> bool:
        return any(one.startswith(line.removesuffix("...")) for one in printed) if line.endswith("...") else line in printed

    return [line for line in expected if line.strip() and not is_printed(mask(line))]


def read_samples() -> list[Sample]:
    """Returns the commands of all samples, in the order of their pages."""
    samples = []
    for page in sorted((SOURCE / "docs").rglob("*.md")):
        for indent, scenario, block in re.findall(r"^( *)```console *(.*)\n((?s:.*?))^ *```", page.read_text(), re.M):
            before, *commands = re.split(rf"^{indent}node(\d)\$ (.*)\n", block, flags=re.M)
            assert commands and not before, f"{page.name}: a console block must start with a prompt such as `node1$ `"
            for node, command, output in zip(commands[::3], commands[1::3], commands[2::3]):
                samples.append(Sample(str(page.relative_to(SOURCE / "docs")), scenario, int(node), command, [line.removeprefix(indent) for line in output.splitlines()]))
    return samples


def sample_error(cluster: Cluster, sample: Sample) -> str:
    """Repeats the command until it prints the sample. Returns the difference after a timeout, and otherwise an empty string."""
    output = ""

    def matches() -> bool:
        nonlocal output
        output = cluster.output(sample.node, "env", f"PATH={BUILD}:{os.environ['PATH']}", "sh", "-c", f"exec 2>&1; {sample.command}")
        return not missing_lines(sample.lines, output)

    if poll(matches, interval=2):
        return ""
    return "\n".join([f"Update the sample of `{sample.command}` in docs/{sample.page}. Node {sample.node} did not print:",
                      *missing_lines(sample.lines, output), "It printed:", output])


def check_samples(cluster: Cluster, scenario: str) -> None:
    """Checks all samples of a scenario, which the caller has set up."""
    __tracebackhide__ = True
    samples = [sample for sample in read_samples() if sample.scenario == scenario]
    assert samples, f"the manual has no sample of the scenario {scenario}"
    for sample in samples:
        if error := sample_error(cluster, sample):
            raise AssertionError(error)
