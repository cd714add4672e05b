#include "mesos/core/label_hints.hpp"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/rng.hpp"

namespace muster::mesos {
namespace {

TEST_CASE("a label that resembles one of muster's gets a hint") {
  struct Row {
    std::string key;
    std::string value;
    std::string meant;  // empty if the label is another program's
  };
  const std::vector<Row> rows{
      {"VPI_0", "/web:80", "VIP_0"},
      {"Vip_1", "/web:80", "VIP_1"},
      {" VIP_0", "web:80", "VIP_0"},
      {"VI-2", "10.1.2.3:80", "VIP_2"},
      {"IP_0", "/web:80", "VIP_0"},
      {"HAPROXI_GROUP", "external", "HAPROXY_GROUP"},
      {"HA_PROXY_0_VHOST", "a.org", "HAPROXY_0_VHOST"},
      {"HAPROXY-0-VHOST", "a.org", "HAPROXY_0_VHOST"},
      {"MUSTER_GRUOP", "db", "MUSTER_GROUP"},
      {"MUSTER-ALLOW", "web", "MUSTER_ALLOW"},
      {"IP", "10.1.2.3:80", ""},
      {"ZIP_0", "12345", ""},
      {"HAPROXY_GROUP", "external", ""},
      {"HTTP_PROXY", "proxy:3128", ""},
      {"MASTER_GROUP", "a", ""},
      {"MUSTER_GROUP", "db", ""},
      {"", "", ""},
  };
  for (const Row& row : rows) {
    CAPTURE(row.key);
    const std::string hint = misspelled_label_hint(row.key, row.value);
    CHECK(hint.empty() == row.meant.empty());
    if (!row.meant.empty()) CHECK(hint.ends_with('"' + row.meant + "\"?"));
  }
}

TEST_CASE("a hint never contains the label's value") {
  Rng rng{1};
  const std::vector<std::string> labels{"VIP_0", "HAPROXY_0_AUTH", "MUSTER_ALLOW"};
  int hints = 0;
  for (int i = 0; i < 2000; ++i) {
    std::string key = labels[rng.below(labels.size())];
    key.replace(rng.below(key.size()), rng.below(3), rng.below(3),
                static_cast<char>(rng.below(256)));
    const std::string hint = misspelled_label_hint(key, "/secret:80");
    CHECK(!hint.contains("secret"));
    if (!hint.empty()) ++hints;
  }
  CHECK(hints > 100);
}

}  // namespace
}  // namespace muster::mesos
