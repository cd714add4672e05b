"""Decides whether the role must restart Docker, and prints the result as JSON. It runs on the node, with Python 3.6 or later.

Run `begin` before the role changes anything, and `decide` after `muster docker install`.

That command can change "userland-proxy" because of another version of muster, and the fallback name servers because of other
nodes. These settings therefore cause a restart only together with a feature that the operator has enabled. The role decides
this itself, because after a rollback the command is that of the previous version.
"""

import argparse
import contextlib
import hashlib
import json
import os
import pathlib
import re
import subprocess
from typing import Any, Dict, List, NamedTuple, Optional

# Lets a later run complete one that failed, and recognize a feature that conf.d has enabled since, also after a reboot.
STATE_FILE = pathlib.Path("/var/cache/ansible-muster-docker.json")


class State(NamedTuple):
    process: str  # identifies a start of Docker
    needs_restart: bool
    features: Optional[List[str]]  # None if the configuration is invalid
    settings: str  # a hash, because daemon.json can contain credentials
    essential_settings: str  # the same, without the proxy and the fallback name servers
    has_proxy: bool


def output_of(*command: str) -> str:
    return subprocess.check_output(command, env={**os.environ, "TZ": "UTC"}, universal_newlines=True).strip()


def docker_property(name: str) -> str:
    return output_of("systemctl", "show", "--property", name, "docker").partition("=")[2]


def settings_file() -> pathlib.Path:
    option = None
    with contextlib.suppress(OSError):
        option = re.search("--config-file[=\0]([^\0]+)", pathlib.Path("/proc", docker_property("MainPID"), "cmdline").read_text())
    return pathlib.Path(option[1] if option else "/etc/docker/daemon.json")


def enabled_features() -> Optional[List[str]]:
    """Returns the features in muster's configuration that affect daemon.json."""
    try:
        config = output_of("muster", "agent", "--print-config")
    except FileNotFoundError:
        return []
    except subprocess.CalledProcessError:
        return None
    config = re.sub(r"(?m)^#.*\n", "", config)
    found = {
        "docker": re.search(r"(?m)^\[docker\]\nenabled = true", config),
        "overlay": re.search(r"(?m)^network = ", config),
        "policy": re.search(r"(?m)^mode = .(audit|enforce)", config) and re.search(r"\bdocker = true", config),
    }
    return [name for name, match in found.items() if match]


def digest(settings: Dict[str, Any]) -> str:
    return hashlib.sha256(json.dumps(settings, sort_keys=True).encode()).hexdigest()


def planned_settings(plan: str) -> Dict[str, Any]:
    """Returns the changes to daemon.json that the output of `muster docker install --dry-run` describes."""
    return {key: json.loads(value) for key, value in re.findall(r'set "(dns|userland-proxy)" to (\[.*?\]|false)', plan)}


def observe(plan: str = "") -> State:
    """Returns the node's state, in which any change of the file since Docker's start needs a restart."""
    path, settings, is_newer = settings_file(), {}, False
    started = int(output_of("date", "--date", docker_property("ExecMainStartTimestamp") or "@0", "+%s"))
    # Docker accepts a missing or empty file, and `muster docker install` reports an invalid one.
    with contextlib.suppress(FileNotFoundError, TypeError, ValueError):
        is_newer = path.stat().st_ctime > started + 1  # systemd truncates the time to whole seconds
        settings = dict(json.loads(path.read_bytes()))
    settings.update(planned_settings(plan))
    essential = {**settings, "userland-proxy": None, "dns": (settings.get("dns") or [])[:1]}
    return State(docker_property("ExecMainStartTimestampMonotonic"), is_newer, enabled_features(), digest(settings), digest(essential),
                 has_proxy=settings.get("userland-proxy") is not False)


def begin(saved: State, current: State) -> State:
    """Keeps the saved features that are still set up. It adds none, because conf.d can have changed before this run."""
    state = saved if saved.process == current.process else current
    if saved.features is None:
        return state._replace(features=current.features)
    features = set(saved.features)
    if current.features is not None:
        features &= set(current.features)
    if state.has_proxy and not saved.has_proxy:  # Docker has restarted with a file that lost the setting
        features.discard("policy")
    return state._replace(features=sorted(features))


def decide(saved: State, current: State, is_package_only: bool) -> State:
    has_new_feature = saved.features is not None and not set(current.features or []) <= set(saved.features)
    return current._replace(needs_restart=(
        (saved.needs_restart and saved.process == current.process)
        or current.essential_settings != saved.essential_settings
        or (current.settings != saved.settings and has_new_feature and not is_package_only)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=["begin", "decide"])
    parser.add_argument("--package-only", action="store_true", help="the run has changed the package, but not muster.toml")
    parser.add_argument("--dry-run", action="store_true", help="do not save the state")
    parser.add_argument("--plan", default="", help="with --dry-run, the output of `muster docker install --dry-run`")
    arguments = parser.parse_args()

    saved = current = observe()
    with contextlib.suppress(FileNotFoundError, TypeError, ValueError):
        saved = State(**json.loads(STATE_FILE.read_text()))
    if arguments.step == "begin" or arguments.dry_run:
        saved = begin(saved, current)
    if arguments.dry_run:
        current = observe(arguments.plan)
    is_first_setup = saved.features is not None and "docker" not in saved.features
    is_package_only = arguments.package_only and not is_first_setup
    state = saved if arguments.step == "begin" else decide(saved, current, is_package_only)
    if not arguments.dry_run:
        STATE_FILE.touch(mode=0o600)
        STATE_FILE.write_text(json.dumps(state._asdict()))
    print(json.dumps({"restart": state.needs_restart and not is_package_only, "first_setup": is_first_setup}))


if __name__ == "__main__":
    main()
