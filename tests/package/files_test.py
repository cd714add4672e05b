#!/usr/bin/env python3
"""What the package ships and the manuals say must be what the program does: files_test.py MUSTER SOURCE [units]

With `units`, checks the systemd unit files instead.
"""

import pathlib
import re
import subprocess
import sys
import tempfile

MUSTER, SOURCE = sys.argv[1], pathlib.Path(sys.argv[2])
PACKAGE = SOURCE / "deploy/package"

sys.dont_write_bytecode = True
sys.path[:0] = [str(PACKAGE), str(SOURCE / "tests")]
import cli_reference  # noqa: E402
from testkit import require_programs  # noqa: E402
from testkit.checks import check, finish  # noqa: E402


def run(*command):
    return subprocess.run(command, capture_output=True, text=True)


def keys_of_manual():
    table = (SOURCE / "docs/reference/configuration.md").read_text()
    reference = run(MUSTER, "check-config", "--reference", "--markdown").stdout
    check("configuration.md: its table is what check-config --reference --markdown prints", len(reference) > 1000 and reference in table)
    keys = set(re.findall(r"^\| `([^`]+)` \|", reference, re.M))
    plain = run(MUSTER, "check-config", "--reference").stdout
    check("check-config --reference: lists every key", set(re.findall(r"^\S+", plain, re.M)) == keys)
    markup = re.findall(r"`|\]\(|\.md\b|^\|", plain, re.M)
    check("check-config --reference: is plain text", not markup, markup)
    return keys


def keys_of_sample(text):
    keys, section = set(), ""
    for line in text.splitlines():
        if found := re.match(r"#?\[{1,2}([a-z_.]+)\]", line):
            section = found[1]
            keys.add(section)
        elif found := re.match(r"#?([a-z_0-9]+) = ", line):
            keys.add(f"{section}.{found[1]}")
    return keys


def configuration():
    sample = (PACKAGE / "example.toml").read_text()
    manual = keys_of_manual()
    got = keys_of_sample(sample)
    check("example.toml: shows every key of docs/reference/configuration.md", not manual - got, f"missing: {sorted(manual - got)}")
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder, "muster.toml")
        for shipped in ["muster.toml", "example.toml"]:
            path.write_text((PACKAGE / shipped).read_text())
            done = run(MUSTER, "check-config", str(path))
            check(f"{shipped}: is good as it is shipped", done.returncode == 0, done.stderr)
        # All that is commented out, but for what names files that are not there or excludes another key.
        lines = [re.sub(r"^#(?=\[{0,2}[a-z_\"]+(\]| = |\.))", "", line) for line in sample.splitlines() if not re.match(r"#(\w+_file|(agent_)?username) =", line)]
        text = "\n".join(lines).replace("insecure = false", "insecure = true")
        text = text.replace('source = "master"', 'source = "agent"')  # which `agent` goes with
        state = pathlib.Path(folder, "state")
        state.mkdir()
        path.write_text(re.sub(r'^directory = .*', f'directory = "{state}"', text, flags=re.M))
        done = run(MUSTER, "check-config", str(path))
        check("example.toml: its defaults are values that the program takes", done.returncode == 0, done.stderr)
        # Run by root, it would leave what the daemon's user cannot read.
        check("check-config: writes nothing", not list(state.iterdir()), str(list(state.iterdir())))


def commands():
    main_page = cli_reference.read_page(MUSTER)
    listed = [name for names in cli_reference.command_groups(main_page).values() for name in names]
    check("muster --help lists commands", len(listed) > 10, listed)
    options = {option for command in listed for entry in cli_reference.read_page(MUSTER, command).entries("Options")
               for option in re.findall(r"--([a-z-]+)", entry.term)}
    check("the commands' help lists options", {"timeout", "json"} <= options, options)
    for name in ("muster.1", "completion.bash", "completion.zsh", "completion.fish"):
        content = (PACKAGE / name).read_text().replace("\\-", "-")
        form = r"^\.BR? {}( |$)" if name == "muster.1" else r"(?<![\w-]){}(?![\w-])"
        missing = [command for command in listed if not re.search(form.format(command), content, re.M)]
        check(f"{name}: has every command", not missing, f"missing: {missing}")
        prefix = "-l " if name.endswith(".fish") else "--"
        missing = [option for option in sorted(options) if not re.search(rf"{prefix}{option}(?![\w-])", content)]
        check(f"{name}: has every option", not missing, f"missing: {missing}")


def cli_page():
    """docs/reference/cli.md is the golden file for the wording of the help."""
    page = (SOURCE / "docs/reference/cli.md").read_text()
    check("docs/reference/cli.md: matches the help", page == cli_reference.render(MUSTER),
          f"regenerate it: deploy/package/cli_reference.py {MUSTER} > docs/reference/cli.md")


def anchors_of(page):
    """Where a link to the page can lead, as GitHub has it."""
    text = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.M | re.S)
    explicit = set(re.findall(r'<a (?:id|name)="([^"]+)"', text))
    return explicit | {re.sub(r"[^a-z0-9 _-]", "", heading.lower()).replace(" ", "-") for heading in re.findall(r"^#+ (.*)$", text, re.M)}


def is_shipped(path):
    """Returns true for the files that the package installs as the manual."""
    path, docs, examples = path.resolve(), (SOURCE / "docs").resolve(), (SOURCE / "examples").resolve()
    if path == (SOURCE / "CHANGELOG.md").resolve() or path.is_relative_to(examples) and examples not in (path, path.parent):
        return True
    return path.is_relative_to(docs) and path.parent.name != "adr" and path.suffix != ".png"


def links():
    """Each page is there, with the section; and a page that the package ships needs none that it does not."""
    pages = [*SOURCE.glob("*.md"), *SOURCE.glob("*/README.md"), *SOURCE.glob("tests/*/README.md"), *SOURCE.glob("examples/*/*.md"),
             *(SOURCE / "docs").rglob("*.md")]
    broken = []
    for page in pages:
        text = re.sub(r"^```.*?^```", "", page.read_text(), flags=re.M | re.S)
        for link in re.findall(r"\]\((?![a-z]+:)([^)\s]+)\)", text):
            path, _, section = link.partition("#")
            target = (page.parent / path).resolve() if path else page.resolve()
            shipped = not is_shipped(page) or is_shipped(target)
            if not target.exists() or not shipped or section and section not in anchors_of(target):
                broken.append(f"{page.relative_to(SOURCE)}: {link}")
    check(f"docs: the links of {len(pages)} pages lead somewhere", len(pages) > 20 and not broken, broken)


def alerts():
    """Who is woken by an alert finds what to do."""
    anchors = anchors_of(SOURCE / "docs/runbook.md")
    for rule in re.split(r"^ +- alert: ", (SOURCE / "deploy/alerts.yml").read_text(), flags=re.M)[1:]:
        name = rule.split()[0]
        section = re.search(r'^ +runbook: "runbook\.md#(.*)"$', rule, re.M)
        check(f"{name}: says what to do, and its section of the runbook is there", "description: " in rule and section and section[1] in anchors, section and section[1])


def unit():
    done = run("systemd-analyze", "security", "--offline=true", "--threshold=20", str(PACKAGE / "muster.service"))
    check("muster.service: exposure is at most 2.0", done.returncode == 0, done.stdout[-300:])
    done = run("systemd-analyze", "verify", str(PACKAGE / "muster.service"))
    said = [line for line in (done.stdout + done.stderr).splitlines() if "muster" in line and "not executable" not in line and "'man " not in line]
    check("muster.service: systemd-analyze verify has nothing to say", not said, said)


def helper_unit():
    path = PACKAGE / "muster-netns.service"
    done = run("systemd-analyze", "security", "--offline=true", "--threshold=20", str(path))
    check("muster-netns.service: exposure is at most 2.0", done.returncode == 0, done.stdout[-300:])
    text = path.read_text()
    check("muster-netns.service: holds two capabilities and no more", "\nCapabilityBoundingSet=CAP_SYS_ADMIN CAP_NET_ADMIN\n" in text and "Ambient" not in text)
    folders = re.search(r"^ExecStart=/usr/libexec/muster-netns (.*)$", text, re.M)[1].split()
    default = re.search(r"^\| `lb.namespace_folders` \| `\[(.*?)\]` \|", (SOURCE / "docs/reference/configuration.md").read_text(), re.M)[1]
    check("muster-netns.service: has the folders that lb.namespace_folders has by default", [f'"{f}"' for f in folders] == default.split(", "), default)
    done = run("systemd-analyze", "verify", str(path), str(PACKAGE / "muster-netns.socket"))
    said = [line for line in (done.stdout + done.stderr).splitlines() if "muster" in line and "not executable" not in line and "'man " not in line]
    check("muster-netns: systemd-analyze verify has nothing to say", not said, said)
    socket = (PACKAGE / "muster-netns.socket").read_text()
    check("muster-netns.socket: is where the program looks for it, and the daemon's alone", 'ListenSequentialPacket=/run/muster-netns.sock' in socket and "SocketMode=0660" in socket and "SocketGroup=muster" in socket)


def ipset_unit():
    path = PACKAGE / "muster-ipset.service"
    done = run("systemd-analyze", "security", "--offline=true", "--threshold=20", str(path))
    check("muster-ipset.service: exposure is at most 2.0", done.returncode == 0, done.stdout[-300:])
    check("muster-ipset.service: holds two capabilities and no more", "\nCapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW\n" in path.read_text())
    done = run("systemd-analyze", "verify", str(path), str(PACKAGE / "muster-ipset.socket"))
    said = [line for line in (done.stdout + done.stderr).splitlines() if "muster" in line and "not executable" not in line and "'man " not in line]
    check("muster-ipset: systemd-analyze verify has nothing to say", not said, said)
    socket = (PACKAGE / "muster-ipset.socket").read_text()
    default = re.search(r'^\| `lb.ipset_helper` \| `"(.*?)"` \|', (SOURCE / "docs/reference/configuration.md").read_text(), re.M)[1]
    check("muster-ipset.socket: is where the program looks for it, and the daemon's alone", f"ListenSequentialPacket={default}\n" in socket and "SocketMode=0660" in socket and "SocketGroup=muster" in socket)
    check("muster.service: brings muster-ipset's socket up", "\nWants=muster-ipset.socket\n" in (PACKAGE / "muster.service").read_text())


def edge_units():
    """HAProxy's is open to the world, and the other one reads private keys."""
    services = {"muster-edge.service": "CAP_NET_BIND_SERVICE", "muster-edge-certs.service": "CAP_DAC_READ_SEARCH",
                "muster-edge-certs-watch.service": "CAP_DAC_READ_SEARCH"}
    for name, capability in services.items():
        done = run("systemd-analyze", "security", "--offline=true", "--threshold=20", str(PACKAGE / name))
        check(f"{name}: exposure is at most 2.0", done.returncode == 0, done.stdout[-300:])
        text = (PACKAGE / name).read_text()
        check(f"{name}: has a user of its own and one capability", f"\nCapabilityBoundingSet={capability}\n" in text and "\nUser=muster-edge\nGroup=muster-edge\n" in text)
    names = [*services, "muster-edge.path", "muster-edge-start.service", "muster-edge-certs.path", "muster-edge-certs.timer"]
    done = run("systemd-analyze", "verify", *(str(PACKAGE / name) for name in names))
    said = [line for line in (done.stdout + done.stderr).splitlines() if "muster" in line and "not executable" not in line and "'man " not in line]
    check("muster-edge: systemd-analyze verify has nothing to say", not said, said)
    check("muster.service: brings muster-edge.path up", "\nWants=muster-edge.path\n" in (PACKAGE / "muster.service").read_text())


if sys.argv[3:] == ["units"]:
    require_programs("systemd-analyze")
    unit()
    helper_unit()
    ipset_unit()
    edge_units()
else:
    configuration()
    commands()
    cli_page()
    links()
    alerts()
finish()
