"""An ordinary user runs a development cluster in a user namespace, and a daemon without any namespace."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import urllib.parse
import urllib.request

import pytest

from testkit import LIMIT, SOURCE, mentions, run, wait_until
from testkit.cluster import NODE_CONFIG, WEB_URL
from testkit.namespaces import mount_empty
from testkit.ordinary_user import AS_USER, USER, create_clone, require_user_namespaces
from testkit.programs import background

AS_OTHER_USER = ("setpriv", f"--reuid={USER - 1}", f"--regid={USER - 1}", "--clear-groups")
# A rule that changes a packet header.
HEADER_RULE = "add table ip t; add chain ip t c; add rule ip t c ip saddr set 192.0.2.1"


@pytest.fixture(scope="module")
def programs(module_namespaces, module_directory):
    if os.path.isdir("/etc/muster"):
        mount_empty("/etc/muster")
    return create_clone(module_directory)


@contextlib.contextmanager
def cluster(programs, *arguments):
    """Yields a function that runs a muster-dev command, by default as the cluster's owner."""
    def dev(*command, user=AS_USER, check=True):
        return run(*user, programs / "muster-dev", *command, cwd=programs.parents[1], check=check)

    require_user_namespaces()
    with background(*AS_USER, programs / "muster-dev", *arguments, cwd=programs.parents[1]):
        yield dev


def are_header_changes_forbidden(dev):
    return dev("exec", 1, "--", "nft", "--check", HEADER_RULE, check=False).returncode != 0


def test_cluster_serves_vips_and_the_status_page(programs):
    with cluster(programs, "--nodes", 2, "examples/web.json", "examples/echo-udp.json") as dev:
        dev("wait", "--seconds", LIMIT)
        wait_until(lambda: "task web." in dev("exec", 1, "--", "curl", "-sS", "-m", 5, WEB_URL, check=False).stdout, "the VIP responds")
        wait_until(lambda: dev("exec", 2, "--", "muster-dev", "load", "--udp", "echo.marathon.l4lb.thisdcos.directory:7000", "--seconds", 0.2,
                               check=False).returncode == 0, "the UDP VIP responds")
        assert NODE_CONFIG in dev("exec", 1, "--", "muster", "check-config").stdout

        page = json.loads(dev("ps", "--json").stdout)["status_url"]
        with urllib.request.urlopen(f"{page}v1/status", timeout=LIMIT) as response:
            assert page.startswith("http://127.0.0.1:") and "10.66.0.1" in response.read().decode()

        port = urllib.parse.urlsplit(page).port
        second = dev("--name", "second", "--status-port", port, "examples/web.json", check=False)
        assert second.returncode == 1 and mentions(second.stderr, port, "--status-port")

        is_omitted = "saddr set" not in dev("exec", 1, "--", "nft", "list", "chain", "ip", "muster", "own_answers").stdout
        assert is_omitted == are_header_changes_forbidden(dev) == ("user namespace" in dev("logs", 1).stdout)

        # Root controls the cluster, but with its owner's privileges. Other users cannot.
        marker = programs / "written-on-a-node"
        dev("exec", 1, "--", "touch", marker, user=())
        assert marker.stat().st_uid == USER
        refused = dev("ps", user=AS_OTHER_USER, check=False)
        assert refused.returncode == 1 and "sudo" in refused.stderr


def test_network_policy_is_complete_or_its_containers_do_not_start(programs):
    config = programs / "policy.toml"
    config.write_text('[policy]\nmode = "enforce"\n')
    config.chmod(0o644)
    with cluster(programs, "--extra-config", config, "examples/two-tenants.json") as dev:
        wait_until(lambda: dev("ps", check=False).returncode == 0, "the cluster responds")
        if not are_header_changes_forbidden(dev):
            dev("wait", "--seconds", LIMIT)
            assert "chain" in dev("exec", 1, "--", "nft", "list", "table", "ip", "muster_policy").stdout
            return
        wait_until(lambda: mentions(dev("exec", 1, "--", "muster", "status", check=False).stdout, "muster_policy", "user namespace"),
                   "the daemon reports that it cannot apply the policy")
        wait_until(lambda: "network policy" in dev("ps").stdout, "a container is refused", detail=lambda: dev("ps").stdout)
        assert not [task for task in json.loads(dev("ps", "--json").stdout)["tasks"] if task["pid"] > 0]
        assert "muster_policy" not in dev("exec", 1, "--", "nft", "list", "tables").stdout


def test_direct_return_gets_its_table(programs):
    config = programs / "direct-return.toml"
    config.write_text('[lb]\ndirect_return = true\noutside = ["192.0.2.0/24"]\n')
    config.chmod(0o644)
    with cluster(programs, "--nodes", 2, "--extra-config", config, "examples/echo-udp.json") as dev:
        chain = wait_until(lambda: dev("exec", 1, "--", "nft", "list", "chain", "ip", "muster_return", "from_tunnel", check=False).stdout,
                           "the table exists", detail=lambda: dev("logs", 1).stdout)
        assert ("frag-off" not in chain) == are_header_changes_forbidden(dev)


def test_manual_serves_a_state_file(programs):
    recipe = re.search(r"^```sh state-file\n(.*?)^```", (SOURCE / "docs/basics/start.md").read_text(), re.M | re.S)[1]
    shutil.copy(SOURCE / "deploy/demo.d/state.json", programs)
    (programs / "state.json").chmod(0o644)
    log = programs / "recipe.log"
    with log.open("w") as output, background(*AS_USER, "sh", "-c", f"PATH={programs}:$PATH\n{recipe}", cwd=programs, stdout=output,
                                             stderr=subprocess.STDOUT):
        wait_until(lambda: "web.marathon:80" in run(*AS_USER, programs / "muster", "vips").stdout, "the VIP is listed", detail=log.read_text)
        wait_until(lambda: "10.66.0.2" in run("dig", "+short", "-p", 8053, "@127.0.0.1", "web.marathon.mesos").stdout, "the name resolves")
    wait_until(lambda: "shutting down" in log.read_text(), "the daemon stops")
    assert "load balancing continues" not in log.read_text()


@pytest.mark.parametrize(("settings", "key"), [(["lb.enabled=false"], "dns.listen"), (["dns.listen=127.0.0.1:8054"], "lb.enabled = false")])
def test_missing_privilege_names_the_key_that_avoids_it(programs, settings, key):
    settings = [*settings, "mesos.masters=http://127.0.0.1:1", "metrics.listen=127.0.0.1:8055", "state.directory=", "control.socket="]
    done = run(*AS_USER, programs / "muster", "agent", *(f"--set={setting}" for setting in settings))
    assert done.returncode == 1 and key in done.stderr.splitlines()[-1], done.stderr


@pytest.mark.parametrize(("variables", "options", "status"), [
    ([], ["--set=mesos.masters=http://127.0.0.1:1"], 0),
    (["MUSTER_MESOS_MASTERS=http://127.0.0.1:1"], [], 0),
    ([], ["--set=log.level=debug"], 2),
    ([], ["--set=mesos.masters=http://127.0.0.1:1", "--config=/etc/muster/muster.toml"], 2),  # as the systemd unit does
    (["MUSTER_CONFIG_FILE=/nonexistent"], ["--set=mesos.masters=http://127.0.0.1:1"], 2),
])
def test_only_the_default_file_may_be_missing(programs, variables, options, status):
    done = run("env", *variables, programs / "muster", "agent", "--print-config", *options)
    assert (done.returncode, "does not exist" in done.stderr) == (status, status == 2), done.stderr
