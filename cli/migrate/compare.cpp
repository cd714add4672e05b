#include "cli/migrate/compare.hpp"

#include <optional>
#include <string_view>
#include <utility>

#include <boost/json.hpp>

#include "cli/ask.hpp"
#include "cli/http_client.hpp"
#include "cli/migrate/json_settings.hpp"
#include "cli/table.hpp"
#include "cli/trace/probe.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;

constexpr Duration kPatience{30'000};  // dcos-net takes seconds for thousands of VIPs
constexpr std::size_t kMostShown = 20;
constexpr std::string_view kVips = "/v1/vips";
constexpr std::string_view kZone = "/v1/axfr";

struct Other {
  Endpoint at;
  std::string path;                     // that both begin with: of a proxy before it
  std::vector<std::string_view> asked;  // one after the other, until there is one
};

/// Error: in words.
Result<Other, std::string> find_other(const std::string& url) {
  constexpr std::string_view kScheme = "http://";
  const std::string expected =
      ": expected a URL like http://127.0.0.1:62080 (dcos-net) or "
      "http://10.0.0.1:8123 (Mesos-DNS)";
  std::string rest = url;
  if (lower_case(rest).starts_with("https://")) {
    return url +
           ": HTTPS is not supported; run this on a dcos-net node with http://127.0.0.1:62080";
  }
  if (lower_case(rest).starts_with(kScheme)) rest.erase(0, kScheme.size());
  const std::size_t slash = std::min(rest.find('/'), rest.size());
  Other other{.at = {IpAddress{IpAddress::V4{}}, *Port::from(1)},
              .path = rest.substr(slash),
              .asked = {kVips, kZone}};
  while (other.path.ends_with('/')) other.path.pop_back();
  for (const std::string_view ending : {kVips, kZone, std::string_view{"/v1"}}) {
    if (!other.path.ends_with(ending)) continue;
    other.path.resize(other.path.size() - ending.size());
    if (ending != "/v1") other.asked = {ending};
    break;
  }
  const std::string place = rest.substr(0, slash);
  if (const auto at = Endpoint::parse(place)) {
    other.at = *at;
    return other;
  }
  const std::size_t colon = std::min(place.rfind(':'), place.size());
  const auto port = colon < place.size() ? Port::parse(place.substr(colon + 1)) : std::nullopt;
  const std::string host = place.substr(0, colon);
  if (!port || host.empty() || host.find(':') != std::string::npos) return url + expected;
  const auto found = system_resolve(host);
  if (found.empty()) return url + ": cannot resolve " + host;
  other.at = {found.front(), *port};
  return other;
}

struct Answer {
  unsigned status = 0;
  json::value body;
};

/// Error: in words.
Result<Answer, std::string> ask_other(const Endpoint& at, const std::string& path) {
  const std::string where = to_string(at) + path;
  const auto reply = http_get(at, path, kPatience);
  if (!reply) return "cannot reach " + where + ": " + reply.error().message();
  if (reply->status != 200) return Answer{reply->status, {}};
  boost::system::error_code error;
  json::value body = json::parse(reply->body, error);
  if (error) return where + " returned invalid JSON";
  return Answer{reply->status, std::move(body)};
}

void show_lines(const char* title, const std::vector<std::string>& lines) {
  if (lines.empty()) return;
  print(std::string{title} + '\n');
  for (std::size_t i = 0; i < lines.size() && i < kMostShown; ++i) {
    print("  " + printable(lines[i]) + '\n');
  }
  if (lines.size() > kMostShown) {
    print("  and " + std::to_string(lines.size() - kMostShown) + " more (use --json to see all)\n");
  }
}

json::array array_of(const std::vector<std::string>& lines) {
  json::array out;
  for (const std::string& line : lines) out.emplace_back(line);
  return out;
}

int show_comparison(const Target& target, const Comparison& found) {
  if (target.json) {
    print_json(json::object{{"alike", array_of(found.alike)},
                            {"better", array_of(found.better)},
                            {"look", array_of(found.look)}});
  } else {
    show_lines("identical", found.alike);
    show_lines("intended differences", found.better);
    show_lines("differences to review before migrating", found.look);
    if (found.look.empty()) print("no differences to review before migrating\n");
  }
  return found.look.empty() ? kGood : kTrouble;
}

int show_vips_beside(const Target& target, const json::value& theirs) {
  const auto vips = ask_daemon(target, std::string{kVips});
  if (!vips) return complain(target, vips.error());
  const auto tasks = ask_daemon(target, "/v1/tasks");
  if (!tasks) return complain(target, tasks.error());
  return show_comparison(target, compare_vips(theirs, {*vips, *tasks}, system_resolve));
}

int show_names_beside(const Target& target, const json::value& theirs) {
  const auto ours = ask_daemon(target, std::string{kZone});
  if (!ours) return complain(target, ours.error());
  return show_comparison(target, compare_names(theirs, *ours));
}

}  // namespace

int compare(const Target& target, const std::string& url) {
  const auto other = find_other(url);
  if (!other) return complain(other.error(), kUsage);
  for (const std::string_view path : other->asked) {
    const auto answer = ask_other(other->at, other->path + std::string{path});
    if (!answer) return complain(answer.error());
    if (answer->status != 200) continue;
    if (path == kVips && answer->body.is_array()) return show_vips_beside(target, answer->body);
    if (path == kZone && at(answer->body, "Records") != nullptr) {
      return show_names_beside(target, answer->body);
    }
  }
  return complain(url +
                  " serves neither /v1/vips (dcos-net) nor /v1/axfr (Mesos-DNS); check the URL, "
                  "and for Mesos-DNS that EnumerationOn is true");
}

}  // namespace muster::cli
