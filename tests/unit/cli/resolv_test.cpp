#include "cli/setup/resolv.hpp"

#include <array>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <string>
#include <sys/stat.h>
#include <unistd.h>
#include <vector>

#include <doctest/doctest.h>

#include "cli/commands.hpp"
#include "cli/setup/resolved.hpp"
#include "host/system_resolver.hpp"
#include "tests/support/source_dir.hpp"

namespace muster::cli {
namespace {

namespace fs = std::filesystem;

TEST_CASE("resolv.conf: muster comes first, what else was there is kept") {
  const IpAddress own{IpAddress::V4{127, 0, 0, 1}};
  const std::string head =
      "# Written by `muster resolv install`; `muster resolv remove` puts the former one back.\n";
  CHECK(resolv_conf_with("", own) == head + "nameserver 127.0.0.1\noptions timeout:1 attempts:3\n");
  CHECK(resolv_conf_with("search a b\nnameserver 1.1.1.1\nnameserver 127.0.0.1\nnameserver "
                         "2.2.2.2\nnameserver 3.3.3.3\n"
                         "options ndots:2 timeout:9 rotate\n",
                         own) == head +
                                     "nameserver 127.0.0.1\nnameserver 1.1.1.1\nnameserver "
                                     "2.2.2.2\nsearch a b\noptions timeout:1 attempts:3 ndots:2\n");
}

constexpr const char* kDropIn = "etc/systemd/resolved.conf.d/muster.conf";
constexpr const char* kAnchors = "etc/dnssec-trust-anchors.d/muster.negative";

struct Root {
  fs::path path =
      fs::path{muster::testing::source_dir()} / ("build/resolv-test." + std::to_string(getpid()));
  Root() { fs::create_directories(path / "etc"); }
  ~Root() { fs::remove_all(path); }
  void write(const std::string& text) const { std::ofstream{path / "etc/resolv.conf"} << text; }
  std::string read(const char* file = "etc/resolv.conf") const {
    std::ifstream in{path / file};
    return {std::istreambuf_iterator<char>{in}, {}};
  }
};

TEST_CASE("whether muster is asked is not told by an answer that anybody could give") {
  const Root root;
  root.write("nameserver 192.0.2.1\nsearch example.com\n");
  const std::string probe = "thisnode.thisdcos.directory";
  const IpAddress node{IpAddress::V4{10, 0, 0, 1}};
  const IpAddress other{IpAddress::V4{192, 0, 2, 80}};
  struct Row {
    std::string what;
    std::function<std::vector<IpAddress>(const std::string&)> resolve;
    int status;
  };
  const auto only = [](const IpAddress& address) { return std::vector<IpAddress>{address}; };
  const std::vector<IpAddress> none;
  const Row rows[] = {
      {"muster", [&](auto& name) { return name.starts_with(probe) ? only(node) : none; }, kGood},
      {"a wildcard below the search domain",
       [&](auto& name) { return name.ends_with('.') ? none : only(other); }, kTrouble},
      {"a server that finds every name", [&](auto&) { return only(other); }, kTrouble},
      {"muster, behind such a wildcard",
       [&](auto& name) {
         return !name.ends_with('.') ? only(other) : name == probe + '.' ? only(node) : none;
       },
       kTrouble},
      {"nobody", [&](auto&) { return none; }, kTrouble},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    CHECK(resolv_check({.root = root.path, .resolve = row.resolve}) == row.status);
  }
}

TEST_CASE("a resolv.conf that somebody writes anew is noticed") {
  const Root root;
  const ResolvOptions options{.root = root.path};
  root.write("nameserver 192.0.2.1\n");
  CHECK(
      host::resolv_undone(options.listen, options.root).empty());  // nobody has asked for anything
  REQUIRE(resolv_install(options) == 0);
  CHECK(host::resolv_undone(options.listen, options.root).empty());
  root.write("nameserver 192.0.2.1\n");
  CHECK(host::resolv_undone(options.listen, options.root).find("127.0.0.1") != std::string::npos);
  REQUIRE(resolv_install(options) == 0);
  CHECK(host::resolv_undone(options.listen, options.root).empty());
}

TEST_CASE("a resolv.conf that leads past systemd-resolved is noticed") {
  const Root root;
  const ResolvOptions options{.root = root.path};
  root.write("nameserver 127.0.0.53\n");
  REQUIRE(resolv_install(options) == 0);
  CHECK(host::resolv_undone(options.listen, options.root).empty());
  root.write("nameserver 192.0.2.1\n");
  CHECK_FALSE(host::resolv_undone(options.listen, options.root).empty());
  root.write("nameserver 127.0.0.1\n");
  CHECK(host::resolv_undone(options.listen, options.root).empty());
}

TEST_CASE("resolv install and remove leave everything as it was, also when done twice") {
  const Root root;
  const ResolvOptions options{.root = root.path};
  const std::string former = "nameserver 192.0.2.1\n";
  root.write(former);
  for (int i = 0; i < 2; ++i) CHECK(resolv_install(options) == 0);
  CHECK(root.read().find("nameserver 127.0.0.1\nnameserver 192.0.2.1\n") != std::string::npos);
  CHECK((fs::status(root.path / "etc/resolv.conf").permissions() & fs::perms::others_read) !=
        fs::perms::none);
  for (int i = 0; i < 2; ++i) CHECK(resolv_remove(options) == 0);
  CHECK(root.read() == former);
  CHECK(std::distance(fs::directory_iterator{root.path / "etc"}, {}) == 1);
}

TEST_CASE("resolv remove leaves alone what somebody wrote since") {
  const Root root;
  const ResolvOptions options{.root = root.path};
  root.write("nameserver 192.0.2.1\n");
  CHECK(resolv_install(options) == 0);
  root.write("nameserver 192.0.2.9\n");
  CHECK(resolv_remove(options) == 0);
  CHECK(root.read() == "nameserver 192.0.2.9\n");
}

TEST_CASE("resolv install: there need not be a resolv.conf") {
  const Root root;
  CHECK(resolv_install({.root = root.path}) == 0);
  CHECK(root.read().find("nameserver 127.0.0.1\noptions") != std::string::npos);
  CHECK(resolv_remove({.root = root.path}) == 0);
  CHECK(root.read().empty());
}

TEST_CASE("resolv install: a link is put back as a link") {
  const Root root;
  const ResolvOptions options{.root = root.path};
  std::ofstream{root.path / "etc/real"} << "nameserver 192.0.2.1\n";
  fs::create_symlink("real", root.path / "etc/resolv.conf");
  CHECK(resolv_install(options) == 0);
  CHECK_FALSE(fs::is_symlink(root.path / "etc/resolv.conf"));
  CHECK(resolv_remove(options) == 0);
  CHECK(fs::read_symlink(root.path / "etc/resolv.conf") == "real");
}

TEST_CASE(
    "resolv install: where systemd-resolved answers it gets a drop-in, and the cluster's "
    "domains go to muster") {
  const Root root;
  const ResolvOptions options{.root = root.path};
  root.write("nameserver 127.0.0.53\n");
  const mode_t mask = umask(077);  // a hardened root's
  for (int i = 0; i < 2; ++i) CHECK(resolv_install(options) == 0);
  umask(mask);
  const auto readable = [&](const fs::path& path) {
    return (fs::status(path).permissions() & fs::perms::others_read) != fs::perms::none;
  };
  CHECK(readable((root.path / kDropIn).parent_path()));
  CHECK(readable(root.path / kDropIn));
  CHECK(root.read(kDropIn).find("DNS=127.0.0.1\nDomains=~mesos ~thisdcos.directory") !=
        std::string::npos);
  CHECK(root.read() == "nameserver 127.0.0.53\n");
  CHECK(readable(root.path / kAnchors));
  CHECK(resolv_remove(options) == 0);
  CHECK_FALSE(fs::exists(root.path / kDropIn));
  CHECK_FALSE(fs::exists(root.path / kAnchors));
}

bool has_line(const std::string& text, const std::string& line) {
  return ('\n' + text).find('\n' + line + '\n') != std::string::npos;
}

TEST_CASE("resolv install: where DNSSEC is validated the cluster's names need no signatures") {
  const Root root;
  const ResolvOptions options{.domain = "corp.mesos", .root = root.path};
  root.write("nameserver 127.0.0.53\n");
  REQUIRE(resolv_install(options) == 0);
  const std::string anchors = root.read(kAnchors);
  for (const char* domain :
       {"corp.mesos", "thisdcos.directory", "dcos.directory", "spartan", "zk", "thisdcos.global"}) {
    CAPTURE(std::string{domain});
    CHECK(has_line(anchors, domain));
    CHECK((root.read(kDropIn) + ' ').find('~' + std::string{domain}) != std::string::npos);
  }
  CHECK(root.read(kDropIn).find("~global") == std::string::npos);  // others' names are there
  // Without these lines systemd-resolved would forget what it has built in.
  for (const char* domain : {"lan", "corp", "local", "10.in-addr.arpa", "31.172.in-addr.arpa"}) {
    CAPTURE(std::string{domain});
    CHECK(has_line(anchors, domain));
  }
}

TEST_CASE("a drop-in of a version that knew no trust anchors is not all there is to write") {
  const Root root;
  const ResolvOptions options{.root = root.path};
  root.write("nameserver 127.0.0.53\n");
  REQUIRE(resolv_install(options) == 0);
  CHECK(is_resolved_up_to_date(options, "127.0.0.1"));
  fs::remove(root.path / kAnchors);
  CHECK_FALSE(is_resolved_up_to_date(options, "127.0.0.1"));
  REQUIRE(resolv_install(options) == 0);
  CHECK(is_resolved_up_to_date(options, "127.0.0.1"));
  CHECK_FALSE(is_resolved_up_to_date(options, "127.0.0.2"));
}

TEST_CASE("resolv install: an administrator's own trust anchors hold") {
  const Root root;
  root.write("nameserver 127.0.0.53\n");
  fs::create_directories((root.path / kAnchors).parent_path());
  const auto folder = (root.path / kAnchors).parent_path();
  std::ofstream{folder / "site.positive"} << "; ours\nCorp. IN DS 1 8 2 AA\n";
  REQUIRE(resolv_install({.root = root.path}) == 0);
  CHECK(has_line(root.read(kAnchors), "lan"));
  CHECK_FALSE(has_line(root.read(kAnchors), "corp"));
  std::ofstream{folder / "site.negative"} << "home\n";
  REQUIRE(resolv_install({.root = root.path}) == 0);
  CHECK(has_line(root.read(kAnchors), "mesos"));
  CHECK_FALSE(has_line(root.read(kAnchors), "lan"));
}

constexpr const char* kHook = "etc/dhcp/dhclient-enter-hooks.d/muster";

std::vector<Endpoint> listen(const std::vector<std::string>& texts) {
  std::vector<Endpoint> out;
  for (const std::string& text : texts) out.push_back(*Endpoint::parse(text));
  return out;
}

TEST_CASE("resolv install names the address that muster listens on with port 53") {
  struct Row {
    std::string what;
    std::vector<std::string> listen;
    std::string server;  // empty: refused
  };
  const std::vector<Row> rows{
      {"nothing", {}, ""},
      {"another port", {"127.0.0.1:8053"}, ""},
      {"the first with port 53", {"127.0.0.1:8053", "10.0.0.11:53", "10.0.0.12:53"}, "10.0.0.11"},
      {"all addresses", {"0.0.0.0:53"}, "127.0.0.1"},
      {"all of IPv6", {"[::]:53"}, "::1"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    for (const std::string former : {"nameserver 192.0.2.1\n", "nameserver 127.0.0.53\n"}) {
      const Root root;
      root.write(former);
      const ResolvOptions options{
          .listen = listen(row.listen), .domain = "a.example", .root = root.path};
      const bool resolved = former.find("127.0.0.53") != std::string::npos;
      CHECK(resolv_install(options) == (row.server.empty() ? 2 : 0));
      if (row.server.empty()) {
        CHECK(root.read() == former);
      } else if (resolved) {
        CHECK(root.read(kDropIn).find("DNS=" + row.server + "\nDomains=~a.example ~") !=
              std::string::npos);
      } else {
        CHECK(root.read().find(".\nnameserver " + row.server + "\nnameserver 192.0.2.1\n") !=
              std::string::npos);
      }
    }
  }
}

TEST_CASE("resolv install mends the address when muster has come to listen elsewhere") {
  const Root root;
  root.write("nameserver 192.0.2.1\n");
  CHECK(resolv_install({.root = root.path}) == 0);
  CHECK(resolv_install({.listen = listen({"10.0.0.11:53"}), .root = root.path}) == 0);
  CHECK(root.read().find(".\nnameserver 10.0.0.11\nnameserver 192.0.2.1\noptions") !=
        std::string::npos);
  CHECK(resolv_remove({.root = root.path}) == 0);
  CHECK(root.read() == "nameserver 192.0.2.1\n");
}

// What the hook makes of the servers of a lease, as dhclient-script has it read: in its own shell.
std::string hooked(const Root& root, const std::string& lease) {
  std::string hook = root.read(kHook);
  const std::string file = "/etc/resolv.conf.before-muster";
  if (const auto at = hook.find(file); at != std::string::npos) {
    hook.replace(at, file.size(), root.path.string() + file);
  }
  std::ofstream{root.path / "script"} << lease << "\nset -e\n"
                                      << hook
                                      << "\necho \"$new_domain_name_servers|"
                                         "$new_dhcp6_name_servers|$old_dhcp6_name_servers\"\n";
  const std::string command = "sh " + (root.path / "script").string();
  FILE* const out = ::popen(command.c_str(), "r");
  REQUIRE(out != nullptr);
  std::array<char, 256> line{};
  CHECK(std::fgets(line.data(), line.size(), out) != nullptr);
  CHECK(::pclose(out) == 0);
  return line.data();
}

TEST_CASE("resolv install: muster stays first with a new DHCP lease, until it is removed") {
  const Root root;
  const ResolvOptions options{.listen = listen({"10.0.0.11:53"}), .root = root.path};
  fs::create_directories((root.path / kHook).parent_path());
  root.write("nameserver 192.0.2.1\n");
  for (int i = 0; i < 2; ++i) CHECK(resolv_install(options) == 0);
  CHECK(hooked(root, "new_domain_name_servers='192.0.2.2 192.0.2.3'") ==
        "10.0.0.11 192.0.2.2 192.0.2.3||\n");
  CHECK(hooked(root, "new_dhcp6_name_servers=fd00::1 old_dhcp6_name_servers=fd00::2") ==
        "|10.0.0.11 fd00::1|10.0.0.11 fd00::2\n");
  CHECK(hooked(root, "") == "||\n");  // dhclient keeps the servers that are there

  const std::string leased = "search x\nnameserver 192.0.2.2\n";
  root.write("search x\nnameserver 10.0.0.11\nnameserver 192.0.2.2\n");
  SUBCASE("removed") {
    CHECK(resolv_remove({.root = root.path}) == 0);  // wherever it listens by now
  }
  SUBCASE("installed again, elsewhere, and removed") {
    CHECK(resolv_install(options) == 0);
    CHECK(resolv_install({.root = root.path}) == 0);
    CHECK(hooked(root, "new_domain_name_servers=192.0.2.2") == "127.0.0.1 192.0.2.2||\n");
    CHECK(root.read().find(".\nnameserver 127.0.0.1\nnameserver 192.0.2.2\nsearch x\n") !=
          std::string::npos);
    CHECK(resolv_remove(options) == 0);
  }
  CHECK(root.read() == leased);
  CHECK_FALSE(fs::exists(root.path / kHook));
  CHECK_FALSE(fs::exists(root.path / "etc/resolv.conf.before-muster"));
}

}  // namespace
}  // namespace muster::cli
