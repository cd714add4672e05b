#include "cli/setup/resolv.hpp"

#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <string>
#include <sys/stat.h>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "base/io/process.hpp"
#include "base/text.hpp"
#include "cli/commands.hpp"
#include "host/resolved_config.hpp"
#include "host/resolver_text.hpp"
#include "host/system_files.hpp"
#include "host/system_resolver.hpp"
#include "host/upstreams.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::cli {
namespace {

namespace fs = std::filesystem;
using Addresses = std::vector<IpAddress>;
using Tree = std::map<std::string, std::string>;  // a value of "-> target" is a link

constexpr const char* kConf = "etc/resolv.conf";
constexpr const char* kEnterHook = "etc/dhcp/dhclient-enter-hooks.d/muster";
constexpr const char* kExitHook = "etc/dhcp/dhclient-exit-hooks.d/muster";
constexpr const char* kSettings = "search corp.example\nnameserver 192.0.2.1\noptions ndots:2\n";

std::vector<Endpoint> endpoints(const std::vector<std::string>& texts) {
  std::vector<Endpoint> out;
  out.reserve(texts.size());
  for (const std::string& text : texts) out.push_back(Endpoint::parse(text).value());
  return out;
}

Addresses resolve_like_muster(const std::string& name) {
  if (!name.starts_with("thisnode.thisdcos.directory")) return {};
  return {IpAddress{IpAddress::V4{10, 0, 0, 1}}};
}

/// A root directory, with options whose lookups succeed and whose commands are only recorded.
class FakeHost {
 public:
  explicit FakeHost(const Tree& files) {
    put(files);
    options.root = directory_.path();
    options.resolve = resolve_like_muster;
    options.run = [this](const std::vector<std::string>& command) {
      commands += join(command, " ") + ';';
      return true;
    };
    options.verification_timeout = {};
  }

  void put(const Tree& files) const {
    for (const auto& [name, text] : files) {
      const fs::path path = directory_.path() / name;
      fs::create_directories(path.parent_path());
      fs::remove(path);
      if (text.starts_with("-> ")) {
        fs::create_symlink(text.substr(3), path);
      } else {
        std::ofstream{path} << text;
      }
    }
  }

  Tree tree() const {
    Tree out;
    for (const auto& entry : fs::recursive_directory_iterator{options.root}) {
      const std::string name = entry.path().lexically_relative(options.root).string();
      if (entry.is_symlink()) {
        out[name] = "-> " + fs::read_symlink(entry).string();
      } else if (entry.is_regular_file()) {
        out[name] = host::read_or_empty(entry);
      }
    }
    return out;
  }

  std::string read(const char* path) const { return host::HostFiles{options.root}.read(path); }
  std::string values(const char* keyword) const {
    return join(host::resolv_conf_values(read(kConf), keyword), " ");
  }
  std::string upstreams() const {
    return join(host::system_upstreams(options.listen, options.root).servers, " ",
                [](const dns::Upstream& at) { return at.endpoint.address.to_string(); });
  }
  std::string bypass_reason() const {
    return host::resolver_bypass_reason(options.listen, options.domain, options.root);
  }
  int install() const { return resolv_install(options); }
  int remove() const { return resolv_remove({.root = options.root, .run = options.run}); }

  /// Runs an installed script with its absolute paths moved into the root, and returns its output.
  std::string run_script(const char* path, const std::string& before = {},
                         const std::string& after = {}) const {
    std::string script = read(path);
    const std::string root = options.root.string();
    for (const std::string directory : {" /etc/", ">/etc/", " /run/", " /sbin/"}) {
      for (auto at = script.find(directory); at != std::string::npos;
           at = script.find(directory, at + root.size() + 1)) {
        script.insert(at + 1, root);
      }
    }
    const auto output = run_program({"sh", "-c", before + '\n' + script + after});
    REQUIRE(output.has_value());
    CHECK(output->status == 0);
    return output->text;
  }

  ResolvOptions options;
  std::string commands;

 private:
  testing::TestFolder directory_;
};

Tree merged(Tree base, const Tree& overrides) {
  for (const auto& [name, text] : overrides) base[name] = text;
  return base;
}

Tree dhclient_host() {
  return {{kConf, kSettings}, {"etc/dhcp/dhclient-enter-hooks.d/debug", ""}};
}

Tree resolvconf_host() {
  return merged(dhclient_host(), {{kConf, "-> ../run/resolvconf/resolv.conf"},
                                  {"lib/resolvconf/list-records", ""},
                                  {host::kResolvconfHead, "# Do not edit.\n"},
                                  {"etc/resolvconf/interface-order", "# order\ntun*\n@(br|eth)*\n"},
                                  {"run/resolvconf/interface/eth0.dhclient", kSettings},
                                  {"run/resolvconf/resolv.conf", kSettings}});
}

Tree openresolv_host() {
  return merged(dhclient_host(), {{kConf, std::string{"# Generated by resolvconf\n"} + kSettings},
                                  {"lib/resolvconf/libc", ""},
                                  {"run/resolvconf/interfaces/eth0.dhclient", kSettings}});
}

Tree network_manager_host() {
  const std::string text = std::string{"# Generated by NetworkManager\n"} + kSettings;
  return {{kConf, text}, {host::kNetworkManagerResolvConf, text}};
}

Tree resolved_host() {
  return {{kConf, "-> /run/systemd/resolve/stub-resolv.conf"},
          {"run/systemd/resolve/stub-resolv.conf", "search corp.example\nnameserver 127.0.0.53\n"},
          {host::kResolvedServerList, kSettings}};
}

struct Setup {
  std::string name;
  Tree files;
  std::string registration;  // the file that makes the change persistent
  std::string command;
};

std::vector<Setup> setups() {
  return {
      {"plain file", {{kConf, kSettings}}, kConf, ""},
      {"link to a file", {{kConf, "-> real"}, {"etc/real", kSettings}}, "etc/real", ""},
      {"unknown manager", {{kConf, "-> /run/other/dns"}, {"run/other/dns", kSettings}}, kConf, ""},
      {"dhclient", dhclient_host(), kExitHook, ""},
      {"dhcpcd", {{kConf, kSettings}, {"etc/dhcpcd.conf", ""}}, host::kOpenresolvHead, ""},
      {"resolvconf", resolvconf_host(), host::kResolvconfHead, "/sbin/resolvconf -u;"},
      {"openresolv", openresolv_host(), host::kOpenresolvHead, "/sbin/resolvconf -u;"},
      {"openresolv before its first lease",
       {{kConf, kSettings}, {"lib/resolvconf/libc", ""}},
       host::kOpenresolvHead,
       ""},
      {"NetworkManager", network_manager_host(), "etc/NetworkManager/dispatcher.d/50-muster",
       "systemctl try-reload-or-restart NetworkManager;"},
      {"NetworkManager through a link",
       merged(network_manager_host(), {{kConf, "-> /run/NetworkManager/resolv.conf"}}),
       "etc/NetworkManager/dispatcher.d/50-muster",
       "systemctl try-reload-or-restart NetworkManager;"},
      {"NetworkManager with dns=none",
       merged(network_manager_host(), {{"etc/NetworkManager/conf.d/a.conf", "[main]\ndns=none\n"}}),
       kConf, ""},
      {"systemd-resolved", resolved_host(), host::kResolvedDropIn,
       "systemctl reset-failed systemd-resolved;systemctl try-reload-or-restart systemd-resolved;"},
  };
}

TEST_CASE("resolv: install and remove are idempotent, and together change nothing") {
  for (const Setup& setup : setups()) {
    CAPTURE(setup.name);
    FakeHost host{setup.files};
    CHECK(host.bypass_reason().empty());
    for (int i = 0; i < 2; ++i) CHECK(host.install() == kGood);
    CHECK(host.commands == setup.command);
    CHECK(host.read(setup.registration.c_str()).find("127.0.0.1") != std::string::npos);
    CHECK(host.upstreams() == "192.0.2.1");
    CHECK(host.values("search") == "corp.example");
    CHECK(host.bypass_reason().empty());
    if (setup.name != "systemd-resolved") {
      CHECK(host.values("nameserver") == "127.0.0.1 192.0.2.1");
      CHECK(host.values("options") == "ndots:2");
    }
    for (int i = 0; i < 2; ++i) CHECK(host.remove() == kGood);
    CHECK(host.commands == setup.command + setup.command);
    CHECK(host.tree() == setup.files);
  }
}

TEST_CASE("resolv install: a failed lookup restores the previous settings") {
  for (const Setup& setup : setups()) {
    CAPTURE(setup.name);
    FakeHost host{setup.files};
    host.options.resolve = [](const std::string&) { return Addresses{}; };
    CHECK(host.install() == kFailed);
    CHECK(host.tree() == setup.files);
    CHECK(host.commands == setup.command + setup.command);
    host.options.skip_verification = true;
    CHECK(host.install() == kGood);
    CHECK(host.tree() != setup.files);
  }
}

TEST_CASE("resolv install: a new listen address replaces the old one") {
  for (const Setup& setup : setups()) {
    CAPTURE(setup.name);
    FakeHost host{setup.files};
    REQUIRE(host.install() == kGood);
    host.options.listen = endpoints({"10.0.0.11:53"});
    CHECK_FALSE(host.bypass_reason().empty());
    REQUIRE(host.install() == kGood);
    for (const auto& [name, text] : host.tree()) CHECK(text.find("127.0.0.1") == std::string::npos);
    REQUIRE(host.remove() == kGood);
    CHECK(host.tree() == setup.files);
  }
}

TEST_CASE("resolv install: a manager that drops the host's servers causes a rollback") {
  FakeHost host{resolvconf_host()};
  bool is_first_run = true;
  host.options.run = [&](const std::vector<std::string>&) {
    if (std::exchange(is_first_run, false)) {
      host.put({{"run/resolvconf/resolv.conf", host::resolver_block("127.0.0.1")}});
    }
    return true;
  };
  CHECK(host.install() == kFailed);
  CHECK(host.tree() == resolvconf_host());
}

TEST_CASE("resolv install: a failed write undoes the earlier ones") {
  const Tree files = merged(dhclient_host(), {{"etc/resolv.conf.before-muster.new/blocker", ""}});
  const FakeHost host{files};
  CHECK(host.install() == kFailed);
  CHECK(host.tree() == files);
}

TEST_CASE("resolv install: uses the first listen address with port 53") {
  const std::map<std::vector<std::string>, std::string> rows{
      {{}, ""},
      {{"127.0.0.1:8053"}, ""},
      {{"127.0.0.1:8053", "10.0.0.11:53", "10.0.0.12:53"}, "10.0.0.11"},
      {{"0.0.0.0:53"}, "127.0.0.1"},
      {{"[::]:53"}, "::1"}};
  for (const auto& [listen, server] : rows) {
    FakeHost host{{{kConf, kSettings}}};
    host.options.listen = endpoints(listen);
    CHECK(host.install() == (server.empty() ? kUsage : kGood));
    CHECK(host.values("nameserver") == (server.empty() ? "" : server + ' ') + "192.0.2.1");
  }
}

TEST_CASE("resolv install: all of three servers remain upstreams, and rotation is suspended") {
  const Tree files{{kConf,
                    "nameserver 192.0.2.3\nnameserver 192.0.2.1\nnameserver 192.0.2.2\n"
                    "options rotate timeout:4\n"}};
  const FakeHost host{files};
  REQUIRE(host.install() == kGood);
  CHECK(host.upstreams() == "192.0.2.3 192.0.2.1 192.0.2.2");
  CHECK(host.values("options") == "timeout:4");
  REQUIRE(host.remove() == kGood);
  CHECK(host.tree() == files);
}

TEST_CASE("resolv install: works without a resolv.conf, and ignores a strict umask") {
  for (const Tree& files : {Tree{{"etc/hostname", ""}}, resolved_host()}) {
    const FakeHost host{files};
    const mode_t previous_mask = ::umask(077);
    CHECK(host.install() == kGood);
    ::umask(previous_mask);
    for (const auto& [name, text] : host.tree()) {
      if (files.contains(name)) continue;
      const fs::path path = host.options.root / name;
      CHECK((fs::status(path).permissions() & fs::perms::others_read) != fs::perms::none);
      CHECK((fs::status(path.parent_path()).permissions() & fs::perms::others_exec) !=
            fs::perms::none);
    }
    CHECK(host.remove() == kGood);
    CHECK(host.read(kConf).find("127.0.0.1") == std::string::npos);
  }
}

TEST_CASE("resolv remove: keeps the changes made since the installation") {
  const FakeHost host{{{kConf, kSettings}}};
  REQUIRE(host.install() == kGood);
  const std::string edited = "nameserver 192.0.2.9\n";
  SUBCASE("an edit") {
    host.put({{kConf, host::resolver_block("127.0.0.1") + edited}});
  }
  SUBCASE("a new file") {
    host.put({{kConf, edited}});
  }
  REQUIRE(host.remove() == kGood);
  CHECK(host.tree() == Tree{{kConf, edited}});
}

TEST_CASE("resolv: the dhclient hooks keep muster's block after a lease") {
  const FakeHost host{dhclient_host()};
  REQUIRE(host.install() == kGood);
  const auto lease_servers = [&](const std::string& lease) {
    return host.run_script(
        kEnterHook, lease,
        "echo \"$new_domain_name_servers|$new_dhcp6_name_servers|$old_dhcp6_name_servers\"");
  };
  CHECK(lease_servers("new_domain_name_servers=192.0.2.2") == "127.0.0.1 192.0.2.2||\n");
  CHECK(lease_servers("new_dhcp6_name_servers=fd00::1 old_dhcp6_name_servers=fd00::2") ==
        "|127.0.0.1 fd00::1|127.0.0.1 fd00::2\n");
  CHECK(lease_servers("") == "||\n");

  host.put({{kConf, "search x\nnameserver 127.0.0.1\nnameserver 192.0.2.2\n"}});
  for (int i = 0; i < 2; ++i) host.run_script(kExitHook);
  const std::string leased = "search x\nnameserver 192.0.2.2\n";
  CHECK(host.read(kConf) == host::resolver_block("127.0.0.1") + leased);

  host.put({{"sbin/resolvconf", ""}, {"etc/dhcp/dhclient-enter-hooks.d/resolvconf", ""}});
  fs::permissions(host.options.root / "sbin/resolvconf", fs::perms::owner_all);
  CHECK(lease_servers("new_domain_name_servers=192.0.2.2") == "192.0.2.2||\n");
  REQUIRE(host.remove() == kGood);
  CHECK(host.read(kConf) == leased);
}

TEST_CASE("resolv: the daemon and the dispatcher script follow NetworkManager") {
  const FakeHost host{network_manager_host()};
  REQUIRE(host.install() == kGood);
  const std::string leased = "# Generated by NetworkManager\nsearch x\nnameserver 192.0.2.2\n";
  host.put({{host::kNetworkManagerResolvConf, leased}});
  CHECK(host.upstreams() == "192.0.2.2");
  host.run_script("etc/NetworkManager/dispatcher.d/50-muster");
  CHECK(host.read(kConf) == host::resolver_block("127.0.0.1") + leased);

  host.put({{kConf, "-> /run/resolvconf/resolv.conf"}, {"run/resolvconf/resolv.conf", ""}});
  CHECK(host.upstreams() == "192.0.2.2");
  CHECK_FALSE(host.bypass_reason().empty());
}

TEST_CASE("resolv: a dispatcher script that is still running does not undo the removal") {
  const FakeHost host{network_manager_host()};
  REQUIRE(host.install() == kGood);
  const std::string script = host.read("etc/NetworkManager/dispatcher.d/50-muster");
  REQUIRE(host.remove() == kGood);
  const std::string restored = host.read(kConf);
  host.put({{"run/script", script}});
  host.run_script("run/script");
  CHECK(host.read(kConf) == restored);
}

TEST_CASE("resolv: the SELinux label of resolv.conf is restored after each change") {
  FakeHost host{{{kConf, kSettings}, {"sys/fs/selinux/enforce", "1"}}};
  REQUIRE(host.install() == kGood);
  REQUIRE(host.remove() == kGood);
  const std::string command = "restorecon " + (host.options.root / kConf).string() + ';';
  CHECK(host.commands == command + command);
}

TEST_CASE("resolv: the daemon follows a replaced link, and openresolv's saved file") {
  const FakeHost linked{{{kConf, "-> /run/other/dns"}, {"run/other/dns", kSettings}}};
  REQUIRE(linked.install() == kGood);
  linked.put({{"run/other/dns", "nameserver 192.0.2.2\n"}});
  CHECK(linked.upstreams() == "192.0.2.2");

  const FakeHost manual{{{kConf, kSettings}, {"lib/resolvconf/libc", ""}}};
  REQUIRE(manual.install() == kGood);
  manual.put({{host::kOpenresolvBackup, manual.read(kConf)},
              {kConf, "# Generated by resolvconf\n" + host::resolver_block("127.0.0.1")}});
  CHECK(manual.upstreams() == "192.0.2.1");
  REQUIRE(manual.remove() == kGood);
  CHECK(manual.read(host::kOpenresolvBackup) == kSettings);
}

TEST_CASE("resolv: a bypass is reported with its cause, and only after an installation") {
  struct Row {
    Tree host;
    Tree change;
    std::string cause;
  };
  const std::string drop_in = "etc/systemd/resolved.conf.d/other.conf";
  const std::vector<Row> rows{
      {dhclient_host(), {{kConf, "# Generated by cloud\nnameserver 192.0.2.1\n"}}, "by cloud"},
      {dhclient_host(), {{kConf, "nameserver 192.0.2.7\nnameserver 127.0.0.1\n"}}, "192.0.2.7"},
      {dhclient_host(),
       {{kConf, "nameserver 127.0.0.1\nnameserver 192.0.2.1\noptions rotate\n"}},
       "rotate"},
      {dhclient_host(), {{"etc/nsswitch.conf", "hosts: files # dns\n"}}, "nsswitch.conf"},
      {dhclient_host(), resolved_host(), "systemd-resolved"},
      {resolvconf_host(), {{kConf, kSettings}}, "192.0.2.1"},
      {resolved_host(), {{kConf, kSettings}}, "192.0.2.1"},
      {resolved_host(), {{"run/systemd/resolve/stub-resolv.conf", kSettings}}, "stub-resolv.conf"},
      {resolved_host(), {{drop_in, "[Resolve]\nDNS=192.0.2.1\n"}}, "other.conf"},
      {resolved_host(), {{drop_in, "[Resolve]\r\nDNSOverTLS=Yes\r\n"}}, "DNSOverTLS"},
      {resolved_host(), {{drop_in, "[Resolve]\nDomains=\n"}}, "Domains="},
  };
  for (const Row& row : rows) {
    CAPTURE(row.cause);
    const FakeHost host{row.host};
    REQUIRE(host.install() == kGood);
    host.put(row.change);
    CHECK(host.bypass_reason().find(row.cause) != std::string::npos);
    CHECK(FakeHost{merged(row.host, row.change)}.bypass_reason().empty());
  }
}

TEST_CASE("resolv install: muster takes over the global servers of systemd-resolved") {
  const Tree files = merged(resolved_host(),
                            {{"etc/systemd/resolved.conf", "[Resolve]\nDNS=192.0.2.8#name\n"},
                             {"usr/lib/systemd/resolved.conf.d/a.conf", "[Resolve]\nDNS=1.1.1.1\n"},
                             {"etc/systemd/resolved.conf.d/a.conf", "[Resolve]\nDNS=192.0.2.7\n"}});
  FakeHost host{files};
  SUBCASE("with a server on the link") {
    REQUIRE(host.install() == kGood);
    CHECK(host.upstreams() == "192.0.2.8 192.0.2.7 192.0.2.1");
  }
  SUBCASE("but not if no server would remain while the daemon is stopped") {
    host.put({{host::kResolvedServerList, "nameserver 192.0.2.8\nnameserver 192.0.2.7\n"}});
    host.options.run = [&](const std::vector<std::string>&) {
      host.put({{host::kResolvedServerList, "nameserver 127.0.0.1\n"}});
      return true;
    };
    CHECK(host.install() == kFailed);
    CHECK(host.read(host::kResolvedDropIn).empty());
  }
}

TEST_CASE("resolv install: the cluster domains are exempt from DNSSEC, and other anchors remain") {
  FakeHost host{resolved_host()};
  host.options.domain = "corp.mesos";
  const auto is_exempt = [&](const std::string& domain) {
    return host.read(host::kResolvedAnchors).find('\n' + domain + '\n') != std::string::npos;
  };
  REQUIRE(host.install() == kGood);
  for (const std::string domain :
       {"corp.mesos", "thisdcos.directory", "dcos.directory", "spartan", "zk", "thisdcos.global"}) {
    CHECK(is_exempt(domain));
    CHECK(host.read(host::kResolvedDropIn).find('~' + domain) != std::string::npos);
  }
  CHECK(host.read(host::kResolvedDropIn).find("~global") == std::string::npos);
  for (const char* built_in : {"lan", "corp", "local", "10.in-addr.arpa", "31.172.in-addr.arpa"}) {
    CHECK(is_exempt(built_in));
  }
  host.put({{"etc/dnssec-trust-anchors.d/site.positive", "; site\nCorp. IN DS 1 8 2 AA\n"}});
  REQUIRE(host.install() == kGood);
  CHECK(is_exempt("lan"));
  CHECK_FALSE(is_exempt("corp"));
  host.put({{"etc/dnssec-trust-anchors.d/site.negative", "home\n"}});
  REQUIRE(host.install() == kGood);
  CHECK(is_exempt("corp.mesos"));
  CHECK_FALSE(is_exempt("lan"));
}

TEST_CASE("resolv: setups of release 0.3.0 follow DHCP, and can be converted or removed") {
  const std::string marker = "# Written by `muster resolv install`; ...\n";
  const std::string replaced = marker + "nameserver 127.0.0.1\nnameserver 192.0.2.1\n";
  const std::string leased = "nameserver 127.0.0.1\nnameserver 192.0.2.2\n";
  const std::string edited = marker + leased + "options timeout:1 attempts:3 ndots:2\n";
  const Tree hooked{{kEnterHook, marker + "muster_server=127.0.0.1\n"},
                    {host::kResolvConfBackup, kSettings}};
  const std::map<std::string, Tree> rows{
      {"edited file", {{kConf, edited}, {host::kResolvConfBackup, kSettings}}},
      {"dhclient", merged(hooked, {{kConf, leased}})},
      {"resolvconf", merged(merged(resolvconf_host(), hooked),
                            {{kConf, replaced},
                             {host::kResolvConfBackup, "-> ../run/resolvconf/resolv.conf"},
                             {"run/resolvconf/resolv.conf", "nameserver 127.0.0.1\n"},
                             {"run/resolvconf/interface/eth0.dhclient", leased}})},
      {"openresolv", merged(merged(openresolv_host(), hooked),
                            {{kConf, "# Generated by resolvconf\nnameserver 127.0.0.1\n"},
                             {host::kOpenresolvBackup, replaced},
                             {"run/resolvconf/interfaces/eth0.dhclient", leased}})},
  };
  for (const auto& row : rows) {
    for (const bool convert : {false, true}) {
      CAPTURE(row.first);
      CAPTURE(convert);
      FakeHost host{row.second};
      host.options.run = [&](const std::vector<std::string>&) {  // as `resolvconf -u` does
        const host::HostFiles files{host.options.root};
        host.put({{files.follow_links(kConf).string(),
                   "# Generated by resolvconf\n" + files.read(host::kResolvconfHead) +
                       files.read(host::kOpenresolvHead) +
                       files.read(host::resolvconf_records(files).at(0))}});
        return true;
      };
      CHECK(host.upstreams() == "192.0.2.2");
      CHECK(host.bypass_reason().empty());
      if (convert) {
        REQUIRE(host.install() == kGood);
        CHECK(host.values("nameserver") == "127.0.0.1 192.0.2.2");
      }
      REQUIRE(host.remove() == kGood);
      CHECK(host.values("nameserver") == "192.0.2.2");
      CHECK(host.values("options") == (row.first == "edited file" ? "ndots:2" : ""));
      CHECK(fs::is_symlink(host.options.root / kConf) == (row.first == "resolvconf"));
      CHECK_FALSE(host::is_resolver_installed(host::HostFiles{host.options.root}));
      for (const auto& file : host.tree())
        CHECK(file.second.find("127.0.0.1") == std::string::npos);
    }
  }
}

TEST_CASE("resolv: the records of resolvconf are read in its interface order") {
  const FakeHost host{
      merged(resolvconf_host(), {{"run/resolvconf/resolv.conf", "nameserver 127.0.0.1\n"},
                                 {"run/resolvconf/interface/a0", "nameserver 192.0.2.3\n"},
                                 {"run/resolvconf/interface/tun0", "nameserver 192.0.2.2\n"}})};
  CHECK(host.upstreams() == "192.0.2.2 192.0.2.1 192.0.2.3");
}

TEST_CASE("resolv check: a response that another server could give does not count") {
  FakeHost host{{{kConf, kSettings}}};
  const Addresses other{IpAddress{IpAddress::V4{192, 0, 2, 80}}};
  CHECK(resolv_check(host.options) == kGood);
  const std::map<std::string, std::function<Addresses(const std::string&)>> rows{
      {"a wildcard below the search domain",
       [&](const std::string& name) { return name.ends_with('.') ? Addresses{} : other; }},
      {"a server that resolves every name", [&](const std::string&) { return Addresses{other}; }},
      {"muster behind a wildcard",
       [&](const std::string& name) {
         return name.ends_with('.') ? resolve_like_muster(name) : other;
       }},
      {"no server", [](const std::string&) { return Addresses{}; }},
  };
  for (const auto& row : rows) {
    CAPTURE(row.first);
    host.options.resolve = row.second;
    CHECK(resolv_check(host.options) == kTrouble);
  }
}

}  // namespace
}  // namespace muster::cli
