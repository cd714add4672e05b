// `muster records`: the cluster's DNS records.

#include <algorithm>
#include <fnmatch.h>
#include <utility>

#include "api/cluster.hpp"
#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kTaskHashLength = 5;  // in `web-h4x2k-s0.marathon.mesos`

std::string show_records(const api::Records& list) {
  if (list.records.empty()) return "no records\n";
  Rows rows{{"NAME", "TYPE", "DATA"}};
  for (const api::Record& record : list.records) {
    rows.push_back({record.name, record.type, record.data});
  }
  return table(rows) +
         (list.more ? "output truncated: pass part of a name to filter the records\n" : "");
}

std::string records_path(const std::string& part) {
  return "/v1/records?limit=100000&contains=" + escaped(part);
}

/// Returns true if `record` is `name`, or another name of the same tasks: in another zone, for a
/// single task, or for a service.
bool is_record_of(const std::string& record, const std::string& name) {
  if ((record + name).contains(".l4lb.")) return record.starts_with(name);
  const std::size_t dot = name.find('.');
  std::string app;  // an app in a group is both `web-shop` and `web.shop`
  for (const char c : name.substr(0, dot)) app += c == '-' ? "[-.]" : std::string{c};
  const std::string rest = name.substr(dot, name.find('.', dot + 1) - dot) + ".*";
  const api::Strings patterns{app, app + "-" + std::string(kTaskHashLength, '?') + "-s+([0-9])",
                              '_' + app + "._@(tcp|udp)", "_*._" + app + "._@(tcp|udp)"};
  return std::ranges::any_of(patterns, [&](const std::string& pattern) {
    return fnmatch((pattern + rest).c_str(), record.c_str(), FNM_EXTMATCH) == 0;
  });
}

int records_of_app(const Target& target, const std::string& id) {
  const auto app = fetch_app(target, id);
  if (!app && app.error().status == kHttpNotFound) {
    return show_document(target, records_path(id), show_records);
  }
  if (!app) return complain(target, app.error());
  api::Records all;
  std::string previous;  // a VIP is listed once for each port
  for (const api::AppDnsName& entry : app->names) {
    const std::string& name = entry.name;
    if (std::exchange(previous, name) == name) continue;
    const auto response =
        ask_daemon(target, records_path(name.substr(0, name.find_first_of("-."))));
    if (!response) return complain(target, response.error());
    const auto found = api::from_json<api::Records>(*response);
    all.serial = found.serial;
    all.more = all.more || found.more;
    std::ranges::copy_if(found.records, std::back_inserter(all.records),
                         [&name](const auto& record) { return is_record_of(record.name, name); });
  }
  if (target.json) {
    print_json(api::to_json(all));
  } else {
    print(show_records(all));
  }
  return kGood;
}

}  // namespace

int records(const Target& target, const std::string& part) {
  if (part.contains('/')) return records_of_app(target, part);
  return show_document(target, records_path(part), show_records);
}

}  // namespace muster::cli
