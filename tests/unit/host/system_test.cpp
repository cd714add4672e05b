#include "host/system.hpp"

#include <cstdlib>

#include <doctest/doctest.h>

#include "tests/support/test_folder.hpp"

namespace muster::host {
namespace {

namespace fs = std::filesystem;

/// A root directory with an os-release file and, optionally, a package manager.
struct Root {
  Root(const std::string& release, const std::string& manager) {
    for (const char* name : {"etc", "usr/bin", "usr/sbin", "lib/modules/5.14"}) {
      fs::create_directories(directory.path() / name);
    }
    directory.put("etc/os-release", release);
    if (!manager.empty()) directory.put("usr/bin/" + manager, "");
  }
  muster::testing::TestFolder directory;
  const fs::path& path() const { return directory.path(); }
};

TEST_CASE("install_command uses the distribution's package manager and package names") {
  struct Row {
    const char* release;
    const char* manager;
    const char* modules;
    const char* certificates;
  };
  for (const Row& row : {
           Row{"ID=debian\n", "apt-get", "apt-get install linux-image-amd64",
               "apt-get install ca-certificates"},
           Row{"NAME=\"Ubuntu\"\nID=ubuntu\nID_LIKE=debian\n", "apt-get",
               "apt-get install linux-modules-extra-5.14", "apt-get install ca-certificates"},
           Row{"ID=\"rocky\"\n", "dnf", "dnf install kernel-modules-5.14",
               "dnf install ca-certificates"},
           Row{"ID=\"centos\"\nVERSION_ID=\"7\"\n", "yum", "yum install kernel-5.14",
               "yum install ca-certificates"},
           Row{"ID=\"sles\"\n", "zypper", "zypper install kernel-default",
               "zypper install ca-certificates-mozilla"},
       }) {
    const Root root{row.release, row.manager};
    CHECK(install_command(Package::kernel_modules, "5.14", root.path()) == row.modules);
    CHECK(install_command(Package::certificates, "5.14", root.path()) == row.certificates);
  }
  const Root flatcar{"ID=flatcar\n", ""};
  // Without a package manager, the advice is not an install command for the package.
  const Root debian{"ID=debian\n", "apt-get"};
  CHECK(install_command(Package::iptables, "5.14", debian.path()) == "apt-get install iptables");
  const std::string advice = install_command(Package::iptables, "5.14", flatcar.path());
  CHECK_FALSE(advice.empty());
  CHECK(advice.find("iptables") == std::string::npos);
}

TEST_CASE("built-in, installed and compressed kernel modules are not reported as missing") {
  const Root root{"ID=debian\n", "apt-get"};
  CHECK(missing_modules("nft", "5.14", root.path()).empty());  // the module list is missing
  root.directory.put("lib/modules/5.14/modules.dep",
                     "kernel/net/netfilter/nft_nat.ko.xz: kernel/net/netfilter/nf_tables.ko.xz\n"
                     "kernel/net/netfilter/nft_masq.ko: \nkernel/net/netfilter/nft_reject.ko.zst:\n"
                     "kernel/net/netfilter/ipvs/ip_vs.ko.gz:\n");
  root.directory.put("lib/modules/5.14/modules.builtin",
                     "kernel/net/netfilter/nf_tables.ko\nkernel/net/netfilter/nft-ct.ko\n");
  CHECK(missing_modules("nft", "5.14", root.path()) ==
        std::vector<std::string>{"nft_numgen", "nft_hash"});
  CHECK(missing_modules("ipvs", "5.14", root.path()) == std::vector<std::string>{"ip_vs_wlc"});
}

TEST_CASE("check_system reports the CA bundle, or the command that installs it") {
  for (const char* name : {"SSL_CERT_FILE", "SSL_CERT_DIR"})
    ::unsetenv(name);  // they take precedence
  const Root root{"PRETTY_NAME=\"Rocky Linux 9\"\n", "dnf"};
  auto found = check_system(root.path());
  REQUIRE(found.size() == 2);
  CHECK(found[0].what.starts_with("Rocky Linux 9, Linux "));
  CHECK(found[1].remedy == "dnf install ca-certificates");
  const fs::path bundle = root.path() / "etc/pki/tls/certs/ca-bundle.crt";
  fs::create_directories(bundle.parent_path());
  root.directory.put("etc/pki/tls/certs/ca-bundle.crt", "x");
  found = check_system(root.path());
  CHECK(found[1].remedy.empty());
  CHECK(found[1].what.starts_with(bundle.string()));
}

}  // namespace
}  // namespace muster::host
