// Test cases with known outcomes, which tests/package/tooling_test.py runs to check the exit
// statuses of doctest_main.cpp.

#include <doctest/doctest.h>

#include "tests/support/skip.hpp"

TEST_CASE("passes") {
  CHECK(true);
}

TEST_CASE("fails") {
  CHECK(false);
}

TEST_CASE("skips") {
  muster::testing::skip("sample reason");
}

TEST_CASE("skips after a check") {
  CHECK(true);
  muster::testing::skip("sample reason");
}
