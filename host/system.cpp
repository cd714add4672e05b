#include "host/system.hpp"

#include <algorithm>
#include <array>
#include <fstream>
#include <sstream>
#include <sys/utsname.h>
#include <system_error>

#include "base/io/http/authorities.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;
using Level = lb::Finding::Level;

/// A package manager, and what it calls what we may want. `*` stands for the kernel's release.
struct Manager {
  const char* program;
  const char* command;
  const char* kernel_modules;
  const char* certificates;
};
constexpr std::array kManagers{
    Manager{"apt-get", "apt-get install ", "linux-image-amd64", "ca-certificates"},
    Manager{"dnf", "dnf install ", "kernel-modules-*", "ca-certificates"},
    Manager{"yum", "yum install ", "kernel-*", "ca-certificates"},
    Manager{"zypper", "zypper install ", "kernel-default", "ca-certificates-mozilla"},
    Manager{"apk", "apk add ", "linux-lts", "ca-certificates"},
    Manager{"pacman", "pacman -S ", "linux", "ca-certificates"},
};
constexpr const char* kUbuntusModules = "linux-modules-extra-*";

/// A value of os-release(5).
std::string release_value(const fs::path& root, const std::string& key) {
  for (const char* place : {"etc/os-release", "usr/lib/os-release"}) {
    std::ifstream in{root / place};
    for (std::string line; std::getline(in, line);) {
      if (!line.starts_with(key + '=')) continue;
      std::string value = line.substr(key.size() + 1);
      std::erase_if(value, [](char c) { return c == '"' || c == '\'' || c == '\r'; });
      return value;
    }
  }
  return {};
}

bool has_program(const fs::path& root, const std::string& name) {
  std::error_code absent;
  return std::ranges::any_of(std::array{"usr/sbin", "usr/bin", "sbin", "bin"},
                             [&](auto folder) { return fs::exists(root / folder / name, absent); });
}

std::string running_kernel() {
  utsname system{};
  return ::uname(&system) == 0 ? std::string{&system.release[0]} : std::string{};
}

/// `kernel/net/netfilter/nf_tables.ko.xz: …` and `kernel/net/netfilter/nf_tables.ko` are nf_tables.
void take_modules(const fs::path& list, std::vector<std::string>& names) {
  std::ifstream in{list};
  for (std::string line; std::getline(in, line);) {
    const std::string path = line.substr(0, line.find(':'));
    const std::string file = path.substr(path.rfind('/') + 1);
    names.push_back(file.substr(0, file.find('.')));
    std::ranges::replace(names.back(), '-', '_');
  }
}

std::string joined(const std::vector<std::string>& words) {
  std::string out;
  for (const std::string& word : words) out += (out.empty() ? "" : " ") + word;
  return out;
}

}  // namespace

std::string how_to_install(Package package, const std::string& kernel, const fs::path& root) {
  const auto manager = std::ranges::find_if(
      kManagers, [&root](const Manager& one) { return has_program(root, one.program); });
  if (manager == kManagers.end()) {
    return "no supported package manager was found; try a newer image of this operating system";
  }
  std::string name = package == Package::certificates ? manager->certificates : "iptables";
  if (package == Package::kernel_modules) {
    const bool ubuntu = release_value(root, "ID") == "ubuntu";
    name = ubuntu ? kUbuntusModules : manager->kernel_modules;
    if (const std::size_t at = name.find('*'); at != std::string::npos) name.replace(at, 1, kernel);
  }
  return manager->command + name;
}

std::vector<std::string> absent_modules(std::string_view name, const std::string& kernel,
                                        const fs::path& root) {
  std::vector<std::string> wanted;
  if (name == "nft") {
    wanted = {"nf_tables", "nft_nat", "nft_masq", "nft_ct", "nft_reject", "nft_numgen", "nft_hash"};
  }
  if (name == "ipvs") wanted = {"ip_vs", "ip_vs_wlc"};
  const fs::path folder = root / "lib/modules" / kernel;
  std::vector<std::string> there;
  take_modules(folder / "modules.dep", there);
  if (there.empty()) return {};  // in a container, for one
  take_modules(folder / "modules.builtin", there);
  std::erase_if(wanted, [&there](const std::string& module) {
    return std::ranges::find(there, module) != there.end();
  });
  return wanted;
}

std::vector<lb::Finding> check_system(const fs::path& root) {
  const std::string name = release_value(root, "PRETTY_NAME");
  std::vector<lb::Finding> found{{Level::good, (name.empty() ? "unknown distribution" : name) +
                                                   ", Linux " + running_kernel()}};
  const http::Authorities authorities = http::system_authorities(root);
  if (authorities.place.empty()) {
    found.push_back(
        {Level::advice,
         "no system CA bundle found: https:// masters and tls:// upstreams require a ca_file",
         how_to_install(Package::certificates, running_kernel(), root)});
  } else {
    found.push_back(
        {Level::good, authorities.place.string() +
                          " is the default CA bundle for https:// and tls:// connections"});
  }
  return found;
}

std::vector<lb::Finding> check_installed(std::string_view name, const fs::path& root) {
  std::vector<lb::Finding> found;
  const std::string kernel = running_kernel();
  const std::vector<std::string> absent = absent_modules(name, kernel, root);
  if (!absent.empty()) {
    found.push_back({Level::missing, "kernel modules are not installed: " + joined(absent),
                     how_to_install(Package::kernel_modules, kernel, root)});
  }
  const bool has_tables = absent_modules("nft", kernel, root).empty();
  if (name == "ipvs" && !has_tables && !has_program(root, "iptables-restore")) {
    found.push_back(
        {Level::missing,
         "iptables is not installed; the ipvs driver requires it on kernels without nf_tables",
         how_to_install(Package::iptables, kernel, root)});
  }
  return found;
}

}  // namespace muster::host
