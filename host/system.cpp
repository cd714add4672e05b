#include "host/system.hpp"

#include <sys/utsname.h>

#include "base/io/http/authorities.hpp"
#include "base/text.hpp"
#include "host/system_files.hpp"

namespace muster::host {
namespace {

/// See os-release(5).
std::string distribution_name(const std::filesystem::path& root) {
  for (const char* file : {"etc/os-release", "usr/lib/os-release"}) {
    const std::string name = join(values_of(read_or_empty(root / file), "PRETTY_NAME="), " ");
    if (!name.empty()) return std::string{trim(name, "\"'")};
  }
  return "unknown distribution";
}

std::string running_kernel() {
  utsname system{};
  return ::uname(&system) == 0 ? std::string{&system.release[0]} : std::string{};
}

}  // namespace

std::vector<PreflightResult> check_system(const std::filesystem::path& root) {
  using Level = PreflightResult::Level;
  std::vector<PreflightResult> found{
      {Level::good, distribution_name(root) + ", Linux " + running_kernel()}};
  const http::Authorities authorities = http::system_authorities(root);
  if (authorities.place.empty()) {
    found.push_back(
        {Level::advice,
         "no system CA bundle found: https:// masters and tls:// upstreams require a ca_file",
         "install the package ca-certificates"});
  } else {
    found.push_back(
        {Level::good, authorities.place.string() +
                          " is the default CA bundle for https:// and tls:// connections"});
  }
  return found;
}

}  // namespace muster::host
