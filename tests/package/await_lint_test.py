"""The lint check for co_await reports exactly the expressions that GCC 12 miscompiles."""

import re

import pytest

from testkit import SOURCE, require_programs, run, skip

UNSAFE = ("co_await by_value(Aggregate{object, 1})", "co_await by_reference(Aggregate{.member = create(), .number = 1})",
          "co_await by_value(Aggregate(object, 1))", "co_await with_default()", "co_await by_value([object] {})",
          "co_await by_value(condition ? object : create())", "ignore(Aggregate{object, 1}, co_await by_value(1))",
          "Aggregate result{object, co_await by_value(1)}")
SAFE = ("co_await by_value([&object] {})", "co_await by_value(create())", "co_await by_value(Counted{})",
        "co_await by_value(std::pair<Counted, int>{object, 1})", "co_await by_value(condition ? 1 : 2)",
        "auto step = by_value(Aggregate{object, 1}); co_await step", "co_await by_value([] { ignore(Aggregate{}); })")
STATEMENTS = UNSAFE + SAFE

PRELUDE = """
#include <coroutine>
#include <cstdio>
#include <utility>
int alive;
bool condition = true;
struct Counted { Counted() { ++alive; } Counted(const Counted&) { ++alive; } ~Counted() { --alive; } };
struct Aggregate { Counted member; int number; };
struct Step { bool await_ready() { return true; } void await_suspend(std::coroutine_handle<>) {} int await_resume() { return 1; } ~Step() {} };
struct Coroutine {
  struct promise_type {
    Coroutine get_return_object() { return {}; }
    std::suspend_never initial_suspend() { return {}; }
    std::suspend_never final_suspend() noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() {}
  };
};
Counted create() { return {}; }
template <class T> Step by_value(T) { return {}; }
template <class T> Step by_reference(const T&) { return {}; }
Step with_default(Aggregate = {}) { return {}; }
template <class... T> void ignore(T...) {}
"""


@pytest.fixture
def sample(directory):
    """Line N + 1 of this program has statement N. The program prints each statement's number if it destroys an object twice."""
    path = directory / "sample.cpp"
    coroutines = "".join(f"Coroutine run{number}() {{ Counted object; {statement}; }}\n" for number, statement in enumerate(STATEMENTS))
    calls = "".join(f'alive = 0; run{number}(); if (alive != 0) std::puts("{number}");' for number in range(len(STATEMENTS)))
    path.write_text(f'{PRELUDE}#line 1\n{coroutines}int main() {{ {calls} }}\n')
    return path


def test_gcc_12_miscompiles_the_unsafe_statements(sample):
    require_programs("g++")
    if not run("g++", "-dumpversion").stdout.startswith("12"):
        skip("g++ is not GCC 12")
    run("g++", "-std=c++20", sample, "-o", sample.with_suffix(""), check=True)
    assert tuple(STATEMENTS[int(number)] for number in run(sample.with_suffix("")).stdout.split()) == UNSAFE


def test_lint_reports_the_unsafe_statements(sample):
    require_programs("clang-tidy-19")
    result = run(SOURCE / "tools/tidy", sample)
    lines = {int(line) for line in re.findall(r"sample\.cpp:(\d+):.*\[muster-await-temporaries\]", result.stdout)}
    assert (result.returncode, tuple(STATEMENTS[line - 1] for line in sorted(lines))) == (1, UNSAFE), result
