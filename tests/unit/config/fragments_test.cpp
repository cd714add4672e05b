#include <filesystem>
#include <string>

#include <doctest/doctest.h>

#include "config/config.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::config {
namespace {

struct Installation {
  testing::TestFolder directory;
  std::string main = directory.put(
      "muster.toml", "[mesos]\nmasters = \"http://m:5050\"\n[dns]\nworkers = 2\nrate_limit = 5\n");

  std::string add(const std::string& name, const std::string& text) const {
    std::filesystem::create_directories(fragment_directory(main));
    return directory.put("conf.d/" + name, text);
  }
  std::string error() const {
    try {
      (void)load_config(main, {});
    } catch (const ConfigError& error) {
      return error.what();
    }
    return {};
  }
};

TEST_CASE_FIXTURE(Installation, "a configuration file can have 1 MiB") {
  const std::string comment(std::size_t{1} << 20, '#');
  add("large.toml", comment);
  CHECK(error().empty());
  add("large.toml", comment + '#');
  CHECK(error().contains("1 MiB"));
}

TEST_CASE_FIXTURE(Installation, "conf.d: tables merge, and later values and overrides win") {
  add("20-b.toml", "dns.workers = 4\ndns.upstreams = [\"10.0.0.2\"]\n");
  add("10-a.toml", "[dns]\nworkers = 3\nupstreams = [\"10.0.0.1\", \"10.0.0.3\"]\n");
  for (const char* ignored : {".hidden.toml", "30.toml~", "30.toml.dpkg-old"}) add(ignored, "x");
  const Config config = load_config(main, {});
  CHECK(config.values.at("dns.workers") == "4");
  CHECK(config.values.at("dns.rate_limit") == "5");
  CHECK(config.dns.upstreams.size() == 1);
  CHECK(load_config(main, {{}, {"dns.workers=6"}}).values.at("dns.workers") == "6");
  CHECK(print_config(main, {}).contains("20-b.toml"));
}

TEST_CASE_FIXTURE(Installation, "conf.d: static VIPs accumulate") {
  add("a.toml", "[[vip]]\nname = \"a:80\"\nbackends = [\"10.0.0.1:80\"]\n");
  add("b.toml", "[[vip]]\nname = \"b:80\"\nbackends = [\"10.0.0.2:80\"]\n");
  CHECK(load_config(main, {}).vips.size() == 2);
  const std::string third = add("c.toml", "\n[[vip]]\nname = 1\n");
  CHECK(error().starts_with(third + ":3: "));
}

TEST_CASE_FIXTURE(Installation, "conf.d: an error names the file that has it") {
  add("z.toml", "dns.rate_limit = 6\n");
  for (const char* text : {"\n[dns\n", "[dns]\nworkers = \"x\"\n", "[dns]\nnonsense = 1\n",
                           "[log]\nlevel = 1\n", "\nmesos.masters = [\"nonsense:x\"]\n"}) {
    CAPTURE(text);
    const std::string fragment = add("a.toml", text);
    CHECK(error().starts_with(fragment + ":2: "));
  }
  const std::string fragment = add("a.toml", "mesos.observer = \"no\"\n");
  CHECK(error().starts_with(fragment + ": mesos.observer: "));
  add("a.toml", "mesos.masters = \"zk://user:secret@z:2181/mesos\"\n");
  std::filesystem::permissions(fragment, std::filesystem::perms{0644});
  CHECK(error().starts_with(fragment + ": the file contains the ZooKeeper password"));
}

TEST_CASE_FIXTURE(Installation, "conf.d: a reload keeps the other keys of a deleted fragment") {
  const std::string fragment = add("a.toml", "dns.workers = 3\ndns.rate_limit = 6\n");
  Config running = load_config(main, {});
  std::filesystem::remove(fragment);
  const Config next = load_config(main, {});
  CHECK(apply_reloadable_keys(running, next) == "dns.rate_limit");
  CHECK(running.values.at("dns.workers") == "3");
  CHECK(keys_needing_restart(running, next) == std::vector<std::string>{"dns.workers"});
}

TEST_CASE("an integer may be quoted, as templates write it") {
  const Installation installation;
  installation.add("a.toml", "dns.workers = \"4\"\n");
  CHECK(load_config(installation.main, {}).dns.workers == 4);
  for (const std::string value : {"\"65\"", "\"4x\"", "\"\"", "4.0", "true"}) {
    installation.add("a.toml", "dns.workers = " + value);
    CHECK(installation.error().contains("dns.workers"));
  }
}

}  // namespace
}  // namespace muster::config
