#include "dev/merge_toml.hpp"

#include <doctest/doctest.h>

using muster::dev::merge_toml;

TEST_CASE("a configuration is merged into another section by section") {
  const char* const base = "[dns]\nlisten = \"a\"\nupstreams = []\n[gossip]\n";
  CHECK(merge_toml(base, "") == base);
  CHECK(merge_toml(base, "[lb]\nenabled = false\n") ==
        std::string{base} + "[lb]\nenabled = false\n");
  CHECK(merge_toml(base, "[dns]  # ours\nupstreams = [\n  \"10.0.0.1\",\n]\nttl_seconds = 1\n") ==
        "[dns]\nlisten = \"a\"\nupstreams = [\n  \"10.0.0.1\",\n]\nttl_seconds = 1\n[gossip]\n");
  CHECK(merge_toml(base, "[dns.soa]\nretry = 1\n[gossip]\ncluster = \"c\"\n") ==
        "[dns]\nlisten = \"a\"\nupstreams = []\n[gossip]\ncluster = \"c\"\n[dns.soa]\nretry = 1\n");
  CHECK(merge_toml(base, "log.level = \"debug\"\n") ==
        "log.level = \"debug\"\n" + std::string{base});
}
