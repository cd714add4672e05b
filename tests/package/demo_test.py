"""Tests how deploy/demo ends: as an ordinary user, after a failed step, and without namespaces."""

import contextlib
import json
import re
import shutil
import socket
import subprocess
import urllib.request

import pytest

from testkit import DEV, LIMIT, require_programs, run, sh, wait_until
from testkit.ordinary_user import AS_USER, create_clone, require_user_namespaces
from testkit.programs import background

# Root without capabilities, which cannot create a user namespace either, as in a Docker container.
IN_CONTAINER = (*AS_USER, "unshare", "--map-root-user", "sh", "-ec",
                'echo 0 >/proc/sys/user/max_user_namespaces; exec setpriv --bounding-set=-all --inh-caps=-all "$@"', "sh")
# The last line of the demo's output, for the cluster and for the recorded state.
LAST_HINT = re.compile(r"keeps running.*(muster-dev master kill|Without privileges)[^\n]*\n", re.S)


@pytest.fixture
def clone(namespaces, directory, monkeypatch):
    require_programs("curl", "dig", "nft")
    require_user_namespaces()
    monkeypatch.setenv("MUSTER_SKIP_INSTALL", "1")
    create_clone(directory)
    return directory


def write_script(path, text):
    path.unlink(missing_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def run_once(clone, *prefix):
    return run(*prefix, clone / "deploy/demo", "--once", cwd=clone, timeout=280)


@contextlib.contextmanager
def running_demo(clone, *prefix):
    """Yields the output once the demo is waiting for Ctrl-C. Checks that it stops everything when it is terminated."""
    log = clone / "demo.log"
    with log.open("w") as output, background(*prefix, clone / "deploy/demo", cwd=clone, stdout=output, stderr=subprocess.STDOUT) as demo:
        wait_until(lambda: demo.poll() is not None or LAST_HINT.search(log.read_text()), "the demo has printed its hints", detail=log.read_text)
        assert demo.poll() is None, log.read_text()
        yield log.read_text()
        demo.terminate()
        assert demo.wait(LIMIT) == 143 and "Terminated" in log.read_text()
        wait_until(lambda: run("pgrep", "-f", f"^{clone}/build").returncode == 1, "no program of the clone runs")


def fetch(output, path):
    with urllib.request.urlopen(re.findall(r"Status page: (\S+)", output)[-1] + path, timeout=LIMIT) as response:
        return response.read().decode()


@pytest.fixture
def broken_overlay(clone):
    """Fails the requests of the step "Overlay network", and a command that only illustrates an earlier step."""
    programs = clone / "build/quick"  # the first directory of the nodes' PATH
    (programs / "muster").rename(programs / "real-muster")
    write_script(programs / "muster", f'[ "$1" != members ] && exec {programs}/real-muster "$@"')
    write_script(programs / "curl", f'case "$*" in *//9.0.*) exit 7 ;; esac; exec {shutil.which("curl")} "$@"')
    return clone


def test_failed_step_is_named_and_the_cluster_keeps_running(broken_overlay):
    with running_demo(broken_overlay) as output:
        assert re.search('FAILED: .*unreachable.*\n.*"Overlay network', output), output
        assert "web.marathon" in fetch(output, "v1/vips")

        # The printed commands must also work after the whole tour, whose rollback gives the instances of /web new numbers.
        setup = re.search("export PATH=.*", output)[0]
        sh(f"{setup}; muster-dev exec 1 -- curl -sSf -X POST 'http://10.66.0.250:8080/v2/apps/web/restart?force=true'")
        wait_until(lambda: not re.search(r"^/web +1 ", sh(f"{setup}; muster-dev ps"), re.M), "the first instance of /web is replaced")
        for command in re.findall("^    (muster-dev (?:ps|scale|kill|master) .*)", output, re.M):
            sh(f"{setup}; {command}")


@pytest.mark.parametrize("stderr", [subprocess.PIPE, subprocess.STDOUT], ids=["stdout", "both"])
def test_closed_output_is_not_reported_as_a_failed_step(clone, stderr):
    with background(clone / "deploy/demo", cwd=clone, stdout=subprocess.PIPE, stderr=stderr, text=True) as demo:
        assert any("Starting three nodes" in line for line in demo.stdout)
        demo.stdout.close()
        assert demo.wait(LIMIT) == 141
        if demo.stderr:
            errors = demo.stderr.read()
            assert "output was closed" in errors and "FAILED" not in errors, errors
    wait_until(lambda: run("pgrep", "-f", f"^{clone}/build").returncode == 1, "no program of the clone runs")


def test_failed_step_fails_a_single_run(broken_overlay):
    done = run_once(broken_overlay)
    assert done.returncode == 1 and re.search('FAILED: .*\n.*"Overlay network', done.stderr), done
    assert re.search('"Overlay network.*unreachable', done.stderr.splitlines()[-1]), done


def test_failed_build_is_named(clone):
    write_script(clone / "tools/build", "exit 1")
    done = run_once(clone)
    assert done.returncode == 1 and re.search('FAILED: .*\n.*"Building', done.stderr), done


def test_cluster_that_cannot_start_is_replaced_by_the_recorded_state(clone):
    write_script(clone / "build/quick/muster-dev", "echo cannot mount; exit 1")
    with running_demo(clone) as output:
        assert "FAILED" in output and "cannot mount" in output and "--privileged" not in output
        assert "web.marathon" in fetch(output, "v1/vips")


def test_without_namespaces_a_recorded_state_is_served(clone):
    with running_demo(clone, *IN_CONTAINER) as output:
        assert "FAILED" not in output and output.index("No connection is balanced") < output.index("Building")
        assert "web.marathon" in fetch(output, "v1/vips") and "muster_mesos_tasks" in fetch(output, "metrics")
        port = re.search(r"dig -p (\d+)", output)[1]
        assert len(run("dig", "+short", "-p", port, "@127.0.0.1", "web.marathon.mesos").stdout.split()) == 3


def test_without_namespaces_a_single_run_fails(clone):
    done = run_once(clone, *IN_CONTAINER)
    assert done.returncode == 1 and "FAILED: no connection was balanced" in done.stderr and "--privileged" in done.stderr, done


def test_load_continues_until_its_file_is_removed(namespaces, directory):
    marker = directory / "continue"
    marker.touch()
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", 7000))
        server.settimeout(LIMIT)
        with background(DEV, "load", "--udp", "127.0.0.1:7000", "--rate", 100, "--seconds", 0.1, "--timeout", 0.1, "--while-file", marker, "--json",
                        stdout=subprocess.PIPE) as load:
            for _ in range(30):  # three times the load's own duration
                server.recv(100)
            marker.unlink()
            assert json.loads(load.communicate(timeout=LIMIT)[0])["sent"] >= 30


def test_ordinary_user_passes_every_step(clone):
    done = run_once(clone, *AS_USER)
    assert done.returncode == 0 and "Network policy: skipped" in done.stdout, done.stdout + done.stderr
