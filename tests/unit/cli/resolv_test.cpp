#include "cli/setup/resolv.hpp"

#include <filesystem>
#include <fstream>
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

/// A root directory, with options whose lookups succeed and whose commands are only recorded.
class FakeHost {
 public:
  explicit FakeHost(const Tree& files) {
    put(files);
    options.root = directory_.path();
    options.dns.listen = endpoints({"127.0.0.1:53"});
    options.probe = [] { return true; };
    options.run = [this](const std::vector<std::string>& command) {
      // Every installation sets up the interface for systemd-resolved with a shell command.
      if (command.front() != "sh") commands += join(command, " ") + ';';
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
        if (text.starts_with("#!")) fs::permissions(path, fs::perms::owner_all);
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
    return join(host::values_of(read(kConf), keyword), " ");
  }
  std::string upstreams() const {
    return join(host::system_upstreams(options.dns.listen, options.root).servers, " ",
                [](const dns::Upstream& at) { return at.endpoint.address.to_string(); });
  }
  std::string cause() const {
    return host::probe_failure_cause(host::HostFiles{options.root}, options.dns);
  }
  std::string conflict() const {
    return host::resolved_conflict(host::HostFiles{options.root}, options.dns);
  }
  int install() const { return resolv_install(options).status; }
  int remove() const { return resolv_remove({.root = options.root, .run = options.run}).status; }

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

/// Returns a resolvectl that lists these values for eth0.
Tree resolvectl(const std::string& domains, const std::string& tls_mode = "no",
                const std::string& servers = "192.0.2.1") {
  return {{"usr/bin/resolvectl",
           "#!/bin/sh\necho Global:\nprintf 'Link 2 (eth0): '\ncase $1 in\ndomain) echo '" +
               domains + "';;\ndnsovertls) echo " + tls_mode + ";;\ndns) echo " + servers +
               ";;\nesac\necho 'Link 3 (muster-dns): ~mesos ~corp.example ~.'\n"}};
}

constexpr const char* kNetworkManagerReload =
    "systemctl daemon-reload;systemctl try-reload-or-restart NetworkManager;";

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
       kNetworkManagerReload},
      {"NetworkManager through a link",
       merged(network_manager_host(), {{kConf, "-> /run/NetworkManager/resolv.conf"}}),
       "etc/NetworkManager/dispatcher.d/50-muster", kNetworkManagerReload},
      {"NetworkManager with dns=none",
       merged(network_manager_host(), {{"usr/sbin/NetworkManager", "#!/bin/sh\necho dns=none\n"}}),
       kConf, ""},
      {"NetworkManager in an image",
       {{kConf, kSettings},
        {"etc/systemd/system/multi-user.target.wants/NetworkManager.service", ""}},
       "etc/NetworkManager/dispatcher.d/50-muster",
       kNetworkManagerReload},
      {"systemd-resolved", resolved_host(), host::kResolvedUnit,
       "systemctl daemon-reload;systemctl reset-failed systemd-resolved;systemctl "
       "try-reload-or-restart systemd-resolved;"},
  };
}

TEST_CASE("resolv: install and remove are idempotent, and together change nothing") {
  for (const Setup& setup : setups()) {
    CAPTURE(setup.name);
    FakeHost host{setup.files};
    for (int i = 0; i < 2; ++i) CHECK(host.install() == kGood);
    CHECK(host.commands == setup.command);
    CHECK(host.read(setup.registration.c_str()).contains("127.0.0.1"));
    CHECK(host.upstreams() == "192.0.2.1");
    CHECK(host.values("search") == "corp.example");
    if (setup.name != "systemd-resolved") {
      CHECK(host.values("nameserver") == "127.0.0.1 192.0.2.1");
      CHECK(host.values("options") == "ndots:2");
    }
    for (int i = 0; i < 2; ++i) CHECK(host.remove() == kGood);
    CHECK(host.commands == setup.command + setup.command);
    CHECK(host.tree() == setup.files);
  }
}

TEST_CASE(
    "resolv install: a resolver that fails every other lookup restores the previous settings") {
  for (const Setup& setup : setups()) {
    CAPTURE(setup.name);
    FakeHost host{setup.files};
    host.options.probe = [count = 0]() mutable { return ++count % 2 == 1; };
    CHECK(host.install() == kFailed);
    CHECK(host.tree() == setup.files);
    CHECK(host.commands == setup.command + setup.command);
    host.options.skip_verification = true;
    CHECK(host.install() == kGood);
    CHECK(host.tree() != setup.files);
  }
}

TEST_CASE("resolv: a dry run changes nothing") {
  for (const Setup& setup : setups()) {
    CAPTURE(setup.name);
    FakeHost host{setup.files};
    host.options.dry_run = true;
    CHECK(host.install() == kGood);
    CHECK(host.tree() == setup.files);
    host.options.dry_run = false;
    REQUIRE(host.install() == kGood);
    const Tree installed = host.tree();
    host.options.dry_run = true;
    CHECK(resolv_remove(host.options).status == kGood);
    CHECK(host.tree() == installed);
    CHECK(host.commands == setup.command);
  }
}

TEST_CASE("resolv install: a new listen address replaces the old one") {
  for (const Setup& setup : setups()) {
    CAPTURE(setup.name);
    FakeHost host{setup.files};
    REQUIRE(host.install() == kGood);
    host.options.dns.listen = endpoints({"10.0.0.11:53"});
    REQUIRE(host.install() == kGood);
    for (const auto& [name, text] : host.tree()) CHECK(!text.contains("127.0.0.1"));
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
    host.options.dns.listen = endpoints(listen);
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
    CHECK(!host.read(kConf).contains("127.0.0.1"));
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

TEST_CASE("resolv: the files explain a failed probe") {
  struct Row {
    Tree host;
    Tree change;
    std::string cause;
  };
  const std::vector<Row> rows{
      {dhclient_host(), {{kConf, "nameserver 192.0.2.7\nnameserver 127.0.0.1\n"}}, "192.0.2.7"},
      {dhclient_host(), {{kConf, "nameserver 127.0.0.1\noptions ndots:1 # rotate\n"}}, "rotate"},
      {dhclient_host(), {{"etc/nsswitch.conf", "hosts: files # dns\n"}}, "does not use DNS"},
      {dhclient_host(), resolved_host(), "systemd-resolved"},
      {dhclient_host(),
       {{"etc/nsswitch.conf", "hosts: resolve dns\n"}, {host::kResolvedServerList, ""}},
       "systemd-resolved"},
      {resolved_host(), {{kConf, kSettings}}, "192.0.2.1"},
      {resolved_host(), {{"run/systemd/resolve/stub-resolv.conf", kSettings}}, "stub-resolv.conf"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.cause);
    const FakeHost host{row.host};
    REQUIRE(host.install() == kGood);
    host.put(row.change);
    CHECK(host.cause().contains(row.cause));
  }
}

TEST_CASE("resolv install: refuses a link to a disabled systemd-resolved") {
  const Tree files{{kConf, "-> /run/systemd/resolve/stub-resolv.conf"}};
  const FakeHost host{files};
  CHECK(host.install() == kFailed);
  CHECK(host.tree() == files);
}

TEST_CASE("resolv install: refuses plaintext for encrypted queries, and warns of other servers") {
  struct Row {
    std::string domains, tls_mode, upstream, link_servers;
    int status;
    bool has_warning;
  };
  const std::vector<Row> rows{
      {"example ~. ~othercorp.example", "yes", "", "192.0.2.1", kGood, false},
      {"Corp.Example", "no", "", "192.0.2.1", kGood, true},
      {"Corp.Example", "no", "", "192.0.2.8", kGood, false},
      {"~a.corp.example", "no", "", "192.0.2.8 192.0.2.1", kGood, true},
      {"example", "no", "192.0.2.9", "192.0.2.1", kGood, false},
      {"~.", "no", "192.0.2.9", "192.0.2.1", kGood, true},
      {"~.", "no", "192.0.2.9", "192.0.2.9", kGood, false},
      {"", "opportunistic", "192.0.2.9", "192.0.2.1", kFailed, false},
      {"", "yes", "tls://192.0.2.9", "192.0.2.1", kGood, false},
      {"~.", "yes", "127.0.0.53", "192.0.2.1", kGood, false}};
  for (const Row& row : rows) {
    CAPTURE(row.domains);
    CAPTURE(row.upstream);
    FakeHost host{merged(resolved_host(), resolvectl(row.domains, row.tls_mode, row.link_servers))};
    host.options.dns.zone_upstreams["corp.example"] = {*dns::Upstream::parse("192.0.2.8")};
    if (!row.upstream.empty()) host.options.dns.upstreams = {*dns::Upstream::parse(row.upstream)};
    CHECK(host.install() == row.status);
    CHECK(host.conflict().empty());
    const host::HostFiles files{host.options.root};
    CHECK(host::competing_resolved_domain(files, host.options.dns).empty() != row.has_warning);
    host.options.dns.zone_upstreams.clear();
    CHECK(host.conflict().empty() == (row.status == kFailed));
  }
}

TEST_CASE(
    "resolv: an upgrade rewrites the unit of release 0.5.0, and no shell parses its domains") {
  const std::string domains = " ~mesos ~thisdcos.directory ~thisdcos.global ~spartan ~zk";
  for (const bool has_upstreams : {false, true}) {
    FakeHost host{resolved_host()};
    if (has_upstreams) host.options.dns.upstreams = {*dns::Upstream::parse("192.0.2.9")};
    REQUIRE(host.install() == kGood);
    const Tree installed = host.tree();
    for (const std::string_view line : split(installed.at(host::kResolvedUnit), "\n")) {
      if (line.starts_with("ExecStart=sh")) CHECK(line.find("mesos") > line.rfind('\''));
    }
    CHECK_FALSE(resolv_upgrade(host.options).changed);

    std::string unit = host::installed_file_header();
    unit +=
        "ExecStart=ip address replace 169.254.61.42/32 dev muster-dns scope site\n"
        "ExecStart=resolvectl nta muster-dns mesos thisdcos.directory thisdcos.global spartan zk\n"
        "ExecStart=sh -c 'if systemctl is-active --quiet muster; then resolvectl domain muster-dns";
    unit.append(domains).append(has_upstreams ? " ~." : "");
    unit.append("; else resolvectl domain muster-dns").append(domains);
    unit += "; fi'\nExecStart=resolvectl dns muster-dns 127.0.0.1\n";
    host.put({{host::kResolvedUnit, unit}});
    CHECK(host.conflict().empty());
    CHECK(resolv_upgrade({.root = host.options.root}).changed);
    CHECK(host.tree() == installed);

    // The unit of 0.6.0 differs only in the commands that set up the interface.
    const std::string& current = installed.at(host::kResolvedUnit);
    unit = host::installed_file_header();
    unit += "ExecStart=ip address replace 192.0.0.8/32 dev muster-dns scope site\n";
    unit += current.substr(current.find("ExecStart=resolvectl"));
    host.put({{host::kResolvedUnit, unit}});
    CHECK(resolv_upgrade({.root = host.options.root}).changed);
    CHECK(host.tree() == installed);
  }
}

TEST_CASE("resolv install: search domains inside the cluster domains are routed to muster") {
  FakeHost host{
      merged(resolved_host(), {{host::kResolvedServerList,
                                "nameserver 192.0.2.1\nsearch Marathon.mesos notmesos a';b.mesos "
                                "l4lb.thisdcos.directory\n"}})};
  REQUIRE(host.install() == kGood);
  CHECK(host.read(host::kResolvedUnit)
            .contains("muster-dns ~marathon.mesos ~l4lb.thisdcos.directory ~mesos "));
  host.put({{host::kResolvedServerList, kSettings}});
  CHECK(host.conflict().empty());
}

TEST_CASE("resolv: the daemon forwards to systemd-resolved only for TLS and routing domains") {
  const auto forwards = [](const Tree& files) {
    const FakeHost host{files};
    return host::must_forward_to_resolved(endpoints({"127.0.0.1:8053"}),
                                          host::HostFiles{host.options.root});
  };
  CHECK_FALSE(forwards({}));
  CHECK_FALSE(forwards(resolvectl("example")));
  CHECK(forwards(resolvectl("~consul")));
  CHECK(forwards(resolvectl("", "yes")));
  CHECK(forwards({{"usr/bin/resolvectl", "#!/bin/sh\nexit 1\n"}}));
  CHECK_FALSE(forwards(resolvectl("~mesos", "no", "127.0.0.1:8053")));

  const FakeHost host{resolved_host()};
  CHECK(host::system_upstreams(host.options.dns.listen, host.options.root).stubs.size() == 1);
  host.put({{host::kResolvedServerList, "nameserver 127.0.0.1\nnameserver 192.0.2.1\n"}});
  CHECK(host::system_upstreams(host.options.dns.listen, host.options.root).stubs.empty());
}

TEST_CASE("resolv: the drop-in of release 0.4.0 keeps its upstreams, and can be converted") {
  const std::string drop_in = host::installed_file_header() + "[Resolve]\nDNS=\nDNS=127.0.0.1\n";
  const Tree files = merged(
      resolved_host(),
      {{"usr/bin/systemd-analyze",
        "#!/bin/sh\ncat <<'END'\n#DNS=\nDNS=1.1.1.1\nDNS=\nDNS = 192.0.2.8#name 192.0.2.7\n" +
            drop_in + "END\n"}});
  FakeHost host{merged(
      files, {{host::kResolvedDropIn, drop_in},
              {"etc/dnssec-trust-anchors.d/muster.negative", host::installed_file_header(';')}})};
  CHECK(host.upstreams() == "192.0.2.8 192.0.2.7 192.0.2.1");
  CHECK(host.conflict().empty());
  host.options.dns.zone_upstreams["corp.example"] = {*dns::Upstream::parse("192.0.2.8")};
  CHECK_FALSE(host.conflict().empty());
  REQUIRE(host.install() == kGood);
  CHECK(host.conflict().empty());
  REQUIRE(host.remove() == kGood);
  CHECK(host.tree() == files);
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
      if (convert) {
        REQUIRE(host.install() == kGood);
        CHECK(host.values("nameserver") == "127.0.0.1 192.0.2.2");
      }
      REQUIRE(host.remove() == kGood);
      CHECK(host.values("nameserver") == "192.0.2.2");
      CHECK(host.values("options") == (row.first == "edited file" ? "ndots:2" : ""));
      CHECK(fs::is_symlink(host.options.root / kConf) == (row.first == "resolvconf"));
      CHECK_FALSE(host::is_resolver_installed(host::HostFiles{host.options.root}));
      for (const auto& file : host.tree()) CHECK(!file.second.contains("127.0.0.1"));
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

TEST_CASE("resolv check: the probe decides") {
  FakeHost host{{{kConf, kSettings}}};
  CHECK(resolv_check(host.options) == kGood);
  REQUIRE(host.install() == kGood);
  host.options.probe = [] { return false; };
  CHECK(resolv_check(host.options) == kTrouble);
}

}  // namespace
}  // namespace muster::cli
