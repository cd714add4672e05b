#include <cstddef>
#include <cstdint>
#include <string>

#include "base/assert.hpp"
#include "cli/setup/docker_files.hpp"

using namespace muster::cli;

// Fuzzes the edits of daemon.json and muster.toml.
// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer requires this name.
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string text{reinterpret_cast<const char*>(data), size};
  MUSTER_ASSERT(without_docker_section(text).size() <= size);
  const auto settings = parse_docker_settings(text);
  if (!settings) return 0;
  using Servers = std::optional<std::vector<std::string>>;
  for (const Servers& servers : {Servers{std::vector<std::string>{"172.17.0.1"}}, Servers{}}) {
    const auto edited = parse_docker_settings(with_docker_dns(text, servers));
    MUSTER_ASSERT(edited && edited->dns == servers && edited->bridge == settings->bridge);
  }
  return 0;
}
