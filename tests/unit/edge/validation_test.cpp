// An app that HAProxy rejects does not affect other apps.

#include "edge/core/validation.hpp"

#include <algorithm>
#include <set>
#include <vector>

#include <doctest/doctest.h>

#include "edge/core/proxy.hpp"
#include "edge/core/sections.hpp"
#include "edge/io/certs/selection.hpp"
#include "tests/support/skip.hpp"
#include "tests/unit/edge/haproxy.hpp"
#include "tests/unit/edge/samples.hpp"

namespace muster::edge {
namespace {

using namespace edge::testing;

std::vector<ConfigFragment> parts_of(std::size_t count) {
  std::vector<ConfigFragment> parts;
  parts.reserve(count);
  for (std::size_t i = 0; i < count; ++i) {
    parts.push_back({{"/app" + std::to_string(i), 0}, "own_" + std::to_string(i), {}, {}});
  }
  return parts;
}

TEST_CASE("edge validation: a few validations find the invalid apps among many") {
  const std::vector<ConfigFragment> parts = parts_of(1'000);
  for (const std::set<std::string>& bad :
       {std::set<std::string>{}, {"/app0"}, {"/app999"}, {"/app17", "/app18", "/app700"}}) {
    std::size_t tries = 0;
    const Rejections found = find_rejected_fragments(
        parts, [&](std::span<const ConfigFragment> some) -> ValidationResult {
          ++tries;
          const bool any = std::ranges::any_of(
              some, [&](const ConfigFragment& part) { return bad.contains(part.port.app); });
          return any ? "config : parsing [/edge/try.cfg:7] : too long" : "";
        });
    std::set<std::string> names;
    for (const auto& [port, why] : found.fragments) {
      names.insert(port.app);
      CHECK(why.reason == "too long");
    }
    CHECK(names == bad);
    CHECK(found.base_error.empty());
    CHECK(tries <= 2 + 20 * bad.size());
  }
}

TEST_CASE("edge validation: no app is blamed for a silent HAProxy or an unrelated error") {
  const std::vector<ConfigFragment> parts = parts_of(10);
  const Rejections silent = find_rejected_fragments(parts, [](auto) { return std::nullopt; });
  CHECK((silent.fragments.empty() && silent.base_error.empty()));
  const Rejections rest = find_rejected_fragments(parts, [](auto) { return "no such file"; });
  CHECK((rest.fragments.empty() && rest.base_error == "no such file"));
  std::size_t tries = 0;
  const Rejections all = find_rejected_fragments(
      parts_of(5'000), [&](auto some) { return ++tries, some.empty() ? "" : "bad"; });
  CHECK(tries == kMaxValidationRuns);
  CHECK(!all.fragments.empty());
  CHECK(all.fragments.size() + all.undecided.size() == 5'000);
}

TEST_CASE(
    "edge validation: HAProxy rejects an excessive timeout and accepts the other app settings") {
  if (!has_haproxy()) return muster::testing::skip("HAProxy is not installed");
  const Haproxy haproxy;
  MainSettings settings;
  settings.directory = haproxy.path();
  settings.stats_socket = haproxy.path() + "/stats";
  settings.addresses = {IpAddress{IpAddress::V4{127, 0, 0, 1}}};
  for (const std::string_view map : all_maps()) haproxy.put(std::string{map}, "");
  settings.certificate_files = {"a.pem"};
  std::vector<ConfigFragment> parts;
  const auto add = [&](const std::string& app, Labels labels) {
    labels.emplace("HAPROXY_0_VHOST", "a.org");
    const AppRules rules = rules_of(app, std::move(labels));
    REQUIRE(rules.ports.size() == 1);
    const std::string backend = backend_spec_of({app, 0}, rules.ports[0]).dedicated_name;
    REQUIRE(is_dedicated_backend(backend));
    parts.push_back({{app, 0},
                     backend,
                     section_text(rules.ports[0], backend).frontend,
                     backend_text(backend, 10, {}, &rules.ports[0], settings)});
  };
  add("/auth", {{"HAPROXY_0_AUTH", "shop:joe:$5$salt$" + std::string(43, 'a')}});
  add("/long", {{"HAPROXY_0_BACKEND_HEAD", "backend {backend}\n  timeout server 999999999d\n"}});
  add("/path", {{"HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH", "/path"}});
  add("/tls", {{"HAPROXY_0_SSL_CERT", "/etc/ssl/a.pem"}});
  add("/cipher", {{"HAPROXY_0_SSL_CERT", "a.pem"},
                  {"HAPROXY_0_PORT", "7001"},
                  {"HAPROXY_0_BIND_OPTIONS", "ciphers NOSUCH"}});
  haproxy.put("trial.pem", certs::make_placeholder_certificate());
  const Rejections found =
      find_rejected_fragments(parts, [&](std::span<const ConfigFragment> some) -> ValidationResult {
        const std::string text =
            validation_config_text(settings, some, haproxy.path() + "/trial.pem");
        CHECK(!text.contains("/a.pem"));
        CHECK(!text.contains(" replace-"));
        return haproxy.rejects(text) ? "[x] : refused" : "";
      });
  CHECK(found.base_error.empty());
  CHECK(found.fragments.size() == 2);
  CHECK(found.fragments.contains({"/long", 0}));
  CHECK(found.fragments.contains({"/cipher", 0}));
}

}  // namespace
}  // namespace muster::edge
