"""An exception in the daemon's own loops is logged and fatal. One in a client's request is only logged."""

import os
import signal

import pytest

from testkit import LIMIT, bugs, require_programs, run
from testkit.single_node import SERVER_A, single_node


@pytest.fixture(scope="module")
def library(module_directory):
    return bugs.build_library(module_directory)


@pytest.fixture
def node(directory, library):
    require_programs("dig")
    with single_node(directory) as node:
        node.name_server.addresses["good.example.org"] = SERVER_A
        node.start("lb.enabled = false\n", cwd=directory, env={
            **os.environ, "LD_PRELOAD": str(library), "BUG_THREAD": str(directory / "thread"), "BUG_QUERY": "poison",
            "ASAN_OPTIONS": "verify_asan_link_order=0:alloc_dealloc_mismatch=0"})
        yield node


def dig(name, *options):
    return run("dig", "@127.0.0.1", "-p", 5353, "+short", "+tries=1", "+time=1", *options, name).stdout.strip()


@pytest.mark.parametrize("thread", ["muster", "dns"])
def test_exception_in_an_event_loop_is_logged_and_aborts(node, directory, thread):
    (directory / "thread").write_text(thread)
    dig("good.example.org")  # wakes a DNS thread
    status = node.process.wait(LIMIT)
    node.kill()
    assert status == -signal.SIGABRT
    assert any("critical" in line and bugs.MESSAGE in line for line in node.log().splitlines())


@pytest.mark.parametrize("transport", ["+notcp", "+tcp"])
def test_exception_in_a_dns_query_affects_only_that_query(node, transport):
    bugs.require_replaceable_allocator()
    # A connection's first read can precede the allocation of the server's idle timer, which belongs to no query.
    # The poisoned query is therefore the second on its connection.
    dig("poison.example.org", transport, "+keepopen", "leader.mesos")
    node.wait_until(lambda: bugs.MESSAGE in node.log(), "the exception is logged")
    node.wait_until(lambda: dig("good.example.org", transport) == SERVER_A, "the next query succeeds")
