#include "daemon/queries/calls.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <tuple>
#include <utility>
#include <variant>

#include <boost/json.hpp>

#include "base/app_name.hpp"
#include "base/nearest.hpp"
#include "base/text.hpp"
#include "base/utf8.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

namespace json = boost::json;

constexpr std::size_t kReportOverheadBytes = 64;  // the part of a report outside its calls

double rounded(double rate) {
  return std::round(rate * 100) / 100;
}

const char* kind_of(lb::Caller::Kind kind) {
  switch (kind) {
    case lb::Caller::Kind::app:
      return "app";
    case lb::Caller::Kind::process:
      return "process";
    case lb::Caller::Kind::address:
      return "address";
  }
  return "";
}

bool strip_suffix(std::string& text, std::string_view end) {
  const bool has = text.size() > end.size() && text.ends_with(end);
  if (has) text.resize(text.size() - end.size());
  return has;
}

/// Strips the scheme, path, protocol, port and muster's domains from a pasted name.
std::string bare_name(std::string_view typed) {
  std::string text = ascii_lower(typed);
  text.erase(0, text.find_first_not_of(" \t"));
  text.erase(text.find_last_not_of(" \t\r\n") + 1);
  const std::size_t scheme = text.find("://");
  if (scheme != std::string::npos) {
    text.erase(0, scheme + 3);
    text = text.substr(0, text.find('/'));
  }
  if (text.starts_with('[')) return text.substr(1, text.find(']') - 1);  // [fd01:c::1]:80
  if (!strip_suffix(text, "/tcp")) strip_suffix(text, "/udp");
  while (text.size() > 1 && text.ends_with('/')) text.pop_back();
  if (const std::size_t colon = text.rfind(':');
      colon != std::string::npos && colon > 0 && text.find(':') == colon &&
      text.find_first_not_of("0123456789", colon + 1) == std::string::npos) {
    text.resize(colon);
  }
  if (text.contains('/')) text = marathon_task_name(text);
  strip_suffix(text, ".");
  for (const char* domain : {".thisdcos.directory", ".l4lb", ".mesos"}) strip_suffix(text, domain);
  return text;
}

/// Returns `web.marathon` for `web.marathon:80/tcp`.
std::string host_of(const std::string& label) {
  return label.substr(0, label.rfind(':'));
}

api::Strings strings(const std::set<std::string>& all) {
  return {all.begin(), all.end()};
}

bool has_any(const std::set<std::string>& all, const std::set<std::string>& some) {
  return std::ranges::any_of(some, [&all](const std::string& one) { return all.contains(one); });
}

std::string text_at(const json::array& call, std::size_t i) {
  const json::string* text = i < call.size() ? call[i].if_string() : nullptr;
  return text == nullptr ? std::string{} : std::string{*text};
}

double number_at(const json::array& call, std::size_t i) {
  if (i >= call.size() || !call[i].is_number()) return 0;
  return std::max(call[i].to_number<double>(), 0.0);
}

}  // namespace

NodeCall node_call(const lb::Call& call, const lb::AddressBook& book) {
  const auto* called = book.find_vip(call.to);
  return {.kind = kind_of(call.from.kind),
          .from = call.from.name,
          .to = called == nullptr ? to_string(call.to) : vip_label(called->label),
          .app = {},
          .open = call.open,
          .per_second = call.per_second};
}

std::string encode_report(std::vector<NodeCall> calls, std::uint64_t omitted,
                          std::size_t max_bytes) {
  const auto busier = [](const NodeCall& a, const NodeCall& b) {
    return std::tie(b.failed_per_second, b.per_second, b.open, a.from, a.to) <
           std::tie(a.failed_per_second, a.per_second, a.open, b.from, b.to);
  };
  std::ranges::sort(calls, busier);
  std::string text = "{\"calls\":[";
  std::size_t included = 0;
  for (const NodeCall& call : calls) {
    const std::string from = to_utf8(call.from);  // programs and cgroups may have any name
    json::array fields{call.kind, from, call.to, call.open, rounded(call.per_second), call.app};
    if (call.failed_per_second > 0) fields.emplace_back(rounded(call.failed_per_second));
    const std::string one = json::serialize(fields);
    if (text.size() + one.size() + kReportOverheadBytes > max_bytes) break;
    text += (included++ == 0 ? "" : ",") + one;
  }
  for (std::size_t i = included; i < calls.size(); ++i) omitted += calls[i].open;
  return text + "],\"more\":" + std::to_string(omitted) + '}';
}

CallNames::CallNames(std::shared_ptr<const lb::AddressBook> known) : book{std::move(known)} {
  for (const auto& [vip, called] : book->vips()) vips.emplace(vip_label(called.label), &called);
  for (const std::string& app : book->apps()) apps.emplace(ascii_lower(app), app);
  for (const auto& [label, called] : vips) {
    for (const std::string& app : called->apps) labels_by_app.emplace(app, label);
  }
}

void CallTable::add(const std::string& node, std::string_view text) {
  boost::system::error_code error;
  const json::value report = json::parse(text, error);
  const json::object* const all = error ? nullptr : report.if_object();
  if (all == nullptr) return;
  if (const json::value* more = all->if_contains("more"); more != nullptr && more->is_int64()) {
    more_ += static_cast<std::uint64_t>(std::max<std::int64_t>(more->get_int64(), 0));
  }
  const json::value* const calls = all->if_contains("calls");
  if (calls == nullptr || !calls->is_array()) return;
  for (const json::value& one : calls->get_array()) {
    const json::array* const call = one.if_array();
    if (call == nullptr || call->size() < 5) continue;
    const auto open = static_cast<std::uint64_t>(std::min(number_at(*call, 3), 1e15));
    Key key{text_at(*call, 0), text_at(*call, 1), text_at(*call, 2)};
    if (rows_.size() >= kMaxCalls && !rows_.contains(key)) {
      more_ += open;
      continue;
    }
    Row& row = rows_[std::move(key)];
    if (std::string app = text_at(*call, 5); !app.empty()) row.apps.insert(std::move(app));
    row.nodes.insert(node);
    row.open += open;
    row.per_second += number_at(*call, 4);
    row.failed_per_second += number_at(*call, 6);
  }
}

NameMatches CallTable::find(std::string_view text, const CallNames& known) const {
  const std::string wanted = bare_name(text);
  std::set<std::string> names;
  for (const auto& [key, row] : rows_) {
    if (!key.from.empty()) names.insert(key.from);
    names.insert(row.apps.begin(), row.apps.end());  // an app may have no tasks left
  }
  NameMatches matches;
  const auto take = [&](const std::string& name) {
    for (auto [app, end] = known.apps.equal_range(name); app != end; ++app) {
      matches.names.emplace(app->second);
    }
    for (const std::string& one : names) {
      if (ascii_lower(one) == name) matches.names.insert(one);
    }
  };
  take(wanted);
  if (!matches.names.empty()) return matches;
  const std::string prefix = wanted + ':';
  for (auto vip = known.vips.lower_bound(prefix);
       vip != known.vips.end() && vip->first.starts_with(prefix); ++vip) {
    const std::set<std::string>& apps = vip->second->apps;
    if (host_of(vip->first) == wanted) matches.names.insert(apps.begin(), apps.end());
  }
  if (const auto address = IpAddress::parse(wanted)) {
    for (const auto& [vip, called] : known.book->vips()) {
      if (vip.endpoint.address == *address) {
        matches.names.insert(called.apps.begin(), called.apps.end());
      }
    }
  }
  if (!matches.names.empty()) return matches;
  // The name may be an app without a VIP, followed by its framework.
  if (const std::size_t dot = wanted.rfind('.'); dot != std::string::npos) {
    take(wanted.substr(0, dot));
  }
  if (!matches.names.empty()) return matches;
  std::map<std::string, std::string> shown;  // display names, by their lower-case form
  for (const auto& vip : known.vips) shown.emplace(host_of(vip.first), host_of(vip.first));
  names.insert(known.book->apps().begin(), known.book->apps().end());
  std::vector<std::string> typed;
  for (const std::string& name : names) shown.emplace(ascii_lower(name), name);
  typed.reserve(shown.size());
  for (const auto& [lowered, name] : shown) typed.push_back(lowered);
  if (const auto close = nearest(wanted, typed)) {
    matches.hint = shown[*close];
  } else {
    constexpr std::size_t kMaxHints = 5;
    std::size_t found = 0;
    for (const auto& [lowered, name] : shown) {
      if (wanted.empty() || !lowered.contains(wanted)) continue;
      if (++found > kMaxHints) break;
      matches.hint += (matches.hint.empty() ? "" : ", ") + name;
    }
  }
  return matches;
}

api::Calls CallTable::describe(const CallNames& known, const std::set<std::string>& about) const {
  struct Entry {
    const Key* key;
    const Row* row;
    std::set<std::string> apps;
  };
  std::vector<Entry> shown;
  for (const auto& [key, row] : rows_) {
    const auto vip = known.vips.find(key.to);
    Entry one{&key, &row, vip == known.vips.end() ? row.apps : vip->second->apps};
    if (about.empty() || about.contains(key.from) || has_any(one.apps, about)) {
      shown.push_back(std::move(one));
    }
  }
  std::ranges::stable_sort(shown, [](const Entry& a, const Entry& b) {
    return std::tie(b.row->per_second, b.row->open) < std::tie(a.row->per_second, a.row->open);
  });
  api::Calls out;
  for (const Entry& entry : shown) {
    out.calls.push_back({.from = entry.key->from,
                         .kind = entry.key->kind,
                         .to = entry.key->to,
                         .apps = strings(entry.apps),
                         .open = entry.row->open,
                         .per_second = rounded(entry.row->per_second),
                         .nodes = strings(entry.row->nodes),
                         .failed_per_second = rounded(entry.row->failed_per_second)});
  }
  out.more = more_;
  if (about.empty()) return out;
  std::set<std::string> labels;
  for (const std::string& app : about) {
    for (auto [label, end] = known.labels_by_app.equal_range(app); label != end; ++label) {
      labels.insert(label->second);
    }
  }
  std::vector<api::CalledVip> vips;
  vips.reserve(labels.size());
  for (const std::string& label : labels) {
    vips.push_back({label, known.vips.at(label)->has_healthy_backend});
  }
  out.apps = strings(about);
  out.vips = std::move(vips);
  return out;
}

}  // namespace muster::daemon
