"""muster-ipset accepts only numeric input for muster's own sets, because its client may be a compromised daemon."""

import pathlib
import socket

import pytest

from testkit import program, require_programs, run, skip
from testkit.logs import watch_log
from testkit.programs import background

HELPER = program("muster-ipset")
VIPS = [f"11.0.{number // 250}.{1 + number % 250},tcp:80" for number in range(899)] + ["11.0.0.1,udp:53"]


@pytest.fixture(scope="module")
def send(module_namespaces, module_directory):
    """A function that sends a request to the helper, which is started as systemd does it, and returns the response."""
    require_programs("ipset")
    if run("sh", "-c", "ipset create probe hash:ip,port && ipset destroy probe").returncode != 0:
        skip("the kernel does not support ipsets of type hash:ip,port")
    if pathlib.Path("/etc/protocols").exists():  # a minimal system does not have this file
        run("mount", "--bind", "/dev/null", "/etc/protocols", check=True)
    path, log_path = str(module_directory / "socket"), module_directory / "log"
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener, log_path.open("w") as log, watch_log("muster-ipset log", log_path):
        listener.bind(path)
        listener.listen()
        script = f'exec 3<&{listener.fileno()}; LISTEN_PID=$$ LISTEN_FDS=1 exec "$0"'
        with background("bash", "-c", script, HELPER, pass_fds=[listener.fileno()], stderr=log):
            with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as client:
                client.settimeout(20)
                client.connect(path)

                def send_request(request):
                    client.send(request.encode("latin-1"))
                    return client.recv(65536).decode()

                yield send_request


@pytest.fixture(scope="module")
def malformed(send):
    """The response to a malformed request."""
    response = send("nonsense")
    assert response.startswith("no ")
    return response


@pytest.fixture
def sets(send):
    """Creates muster-vips with VIPS in one request, and the empty set muster-refused with room for three elements."""
    run("ipset", "restore", input="create muster-vips hash:ip,port\ncreate muster-refused hash:ip,port maxelem 3\n", check=True)
    assert send(edit(*(f"add muster-vips {vip}" for vip in VIPS))) == "ok"
    yield
    run("ipset", "destroy", check=True)  # all sets of the private namespace


def edit(*lines):
    return "\n".join(["edit", *lines])


def size(name):
    return sum(line.startswith("add ") for line in run("ipset", "list", name, "-output", "save", check=True).stdout.splitlines())


def test_helper_refuses_to_start_without_socket_activation(module_namespaces):
    done = run(HELPER)
    assert done.returncode == 2 and "systemd" in done.stderr, done


@pytest.mark.parametrize("line", ["add muster-vips 11.0.0.1,tcp:80", "del muster6-addresses fd01:c::1",
                                  "add muster-bridges 172.17.0.0/16,docker0", "add muster-hairpin 10.0.0.1,10.0.0.1"])
def test_valid_edit_is_passed_to_the_kernel(send, line):
    assert send(edit(line)).startswith(f"no {line}: ")  # the kernel rejects it, because the set does not exist


@pytest.mark.parametrize("line", [
    "add other 1.2.3.4", "add muster 1.2.3.4", "add muster-vips 1.2.3.4", "add muster-vips host.example,tcp:80",
    "add muster-vips 11.0.0.1,tcp:http", "add muster-vips 11.0.0.1,tcp:65536", "add muster-vips 11.0.0.1,tcp:80 timeout 1",
    "add muster-vips fd01:c::1,tcp:80", "add muster-hairpin 10.0.0.1,host", "add muster-addresses 0.0.0.0/0,x", "flush muster-vips",
    "destroy muster-vips", "add  muster-vips 11.0.0.1,tcp:80", "add muster-bridges 10.0.0.0/8,a;b",
    "add muster-bridges 10.0.0.0/8,0123456789abcdef", "restore", "\xff\x00\x01", "add muster-vips 11.0.0.1,tcp:80\0x"])
def test_invalid_edit_is_rejected(send, malformed, line):
    assert send(edit(line)) == malformed


@pytest.mark.parametrize("text", [
    "rules", "rules\n4", "rules\n5 1.2.3.4", "rules\n4 fd01::1", "rules\n4 1.2.3.4\naccept any", "rules\n4 1.2.3.4\naccept 1.2.3.4 sctp 5",
    "rules\n4 1.2.3.4 -j ACCEPT\naccept 1.2.3.4/8;x", "rules\n4 1.2.3.4\naccept 1.2.3.4 tcp 99999", "try\n4 `id`", "edits", "remove all"])
def test_invalid_request_is_rejected(send, malformed, text):
    assert send(text) == malformed


def test_oversized_request_is_rejected_and_the_helper_continues(send, malformed):
    response = send(edit(*["add muster-vips 11.0.0.1,tcp:80"] * 2100))
    assert response.startswith("no ") and response != malformed and "muster-vips" not in response
    assert send("remove") == "ok"


def test_one_request_adds_many_elements(sets):
    assert size("muster-vips") == len(VIPS)


def test_adding_an_existing_or_deleting_a_missing_element_succeeds(send, sets):
    assert send(edit(*(f"add muster-vips {vip}" for vip in VIPS[:5]), *(f"del muster-vips {vip}" for vip in VIPS[:300] + VIPS[:5]))) == "ok"
    assert size("muster-vips") == len(VIPS) - 300


def test_edit_stops_at_the_first_failed_line_and_reports_it(send, sets):
    additions = [f"add muster-refused 11.0.0.{host},tcp:80" for host in range(1, 6)]
    response = send(edit(f"del muster-vips {VIPS[0]}", *additions, f"del muster-vips {VIPS[1]}"))
    assert response.startswith(f"no {additions[3]}: ") and "full" in response
    assert (size("muster-refused"), size("muster-vips")) == (3, len(VIPS) - 1)

    assert send(edit(additions[4])).startswith(f"no {additions[4]}: ")
    assert send(edit(f"del muster-vips {VIPS[1]}")) == "ok"
    assert size("muster-vips") == len(VIPS) - 2


def test_request_with_a_malformed_line_changes_nothing(send, malformed, sets):
    assert send(edit(f"del muster-vips {VIPS[0]}", "flush muster-vips")) == malformed
    assert size("muster-vips") == len(VIPS)


def test_remove_lists_the_sets_that_existed(send, sets):
    assert send("remove") == "ok\nipset muster-vips\nipset muster-refused"
