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
#include "base/utf8.hpp"
#include "daemon/lb/listings.hpp"

namespace muster::daemon {
namespace {

namespace json = boost::json;

constexpr std::size_t kHeadOctets = 64;  // of a node's text, for what is no call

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

std::string lower(std::string_view text) {
  std::string out{text};
  std::ranges::transform(out, out.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  return out;
}

bool cut_end(std::string& text, std::string_view end) {
  const bool has = text.size() > end.size() && text.ends_with(end);
  if (has) text.resize(text.size() - end.size());
  return has;
}

/// Without what people copy along: scheme, path, protocol, port and the domains of muster's names.
std::string bare(std::string_view typed) {
  std::string text = lower(typed);
  text.erase(0, text.find_first_not_of(" \t"));
  text.erase(text.find_last_not_of(" \t\r\n") + 1);
  const std::size_t scheme = text.find("://");
  if (scheme != std::string::npos) {
    text.erase(0, scheme + 3);
    text = text.substr(0, text.find('/'));
  }
  if (text.starts_with('[')) return text.substr(1, text.find(']') - 1);  // [fd01:c::1]:80
  if (!cut_end(text, "/tcp")) cut_end(text, "/udp");
  while (text.size() > 1 && text.ends_with('/')) text.pop_back();
  if (const std::size_t colon = text.rfind(':');
      colon != std::string::npos && colon > 0 && text.find(':') == colon &&
      text.find_first_not_of("0123456789", colon + 1) == std::string::npos) {
    text.resize(colon);
  }
  if (text.find('/') != std::string::npos) text = marathon_task_name(text);
  cut_end(text, ".");
  for (const char* domain : {".thisdcos.directory", ".l4lb", ".mesos"}) cut_end(text, domain);
  return text;
}

/// `web.marathon` of web.marathon:80/tcp.
std::string host_of(const std::string& label) {
  return label.substr(0, label.rfind(':'));
}

json::array strings(const std::set<std::string>& all) {
  json::array out;
  for (const std::string& one : all) out.emplace_back(one);
  return out;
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

std::string node_text(std::vector<NodeCall> calls, std::uint64_t beyond, std::size_t most) {
  const auto busier = [](const NodeCall& a, const NodeCall& b) {
    return std::tie(b.per_second, b.open, a.from, a.to) <
           std::tie(a.per_second, a.open, b.from, b.to);
  };
  std::ranges::sort(calls, busier);
  std::string text = "{\"calls\":[";
  std::size_t told = 0;
  for (const NodeCall& call : calls) {
    const std::string from = to_utf8(call.from);  // programs and cgroups may have any name
    const std::string one = json::serialize(
        json::array{call.kind, from, call.to, call.open, rounded(call.per_second), call.app});
    if (text.size() + one.size() + kHeadOctets > most) break;
    text += (told++ == 0 ? "" : ",") + one;
  }
  for (std::size_t i = told; i < calls.size(); ++i) beyond += calls[i].open;
  return text + "],\"more\":" + std::to_string(beyond) + '}';
}

CallNames::CallNames(std::shared_ptr<const lb::AddressBook> known) : book{std::move(known)} {
  for (const auto& [vip, called] : book->vips()) vips.emplace(vip_label(called.label), &called);
}

void CallTable::add(const std::string& node, std::string_view text) {
  boost::system::error_code error;
  const json::value told = json::parse(text, error);
  const json::object* const all = error ? nullptr : told.if_object();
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
  }
}

Meant CallTable::find(std::string_view text, const CallNames& known) const {
  const std::string wanted = bare(text);
  std::set<std::string> names = known.book->apps();
  for (const auto& [key, row] : rows_) {
    if (!key.from.empty()) names.insert(key.from);
  }
  Meant meant;
  const auto take = [&](const std::string& name) {
    for (const std::string& one : names) {
      if (lower(one) == name) meant.names.insert(one);
    }
  };
  take(wanted);
  if (!meant.names.empty()) return meant;
  std::map<std::string, std::string> shown;  // what people may have meant, by what they may type
  for (const auto& [label, called] : known.vips) {
    const std::string host = host_of(label);
    if (host == wanted) meant.names.insert(called->apps.begin(), called->apps.end());
    shown.emplace(host, host);
  }
  if (const auto address = IpAddress::parse(wanted)) {
    for (const auto& [vip, called] : known.book->vips()) {
      if (vip.endpoint.address == *address) {
        meant.names.insert(called.apps.begin(), called.apps.end());
      }
    }
  }
  if (!meant.names.empty()) return meant;
  // An app without a VIP, with its framework.
  if (const std::size_t dot = wanted.rfind('.'); dot != std::string::npos) {
    take(wanted.substr(0, dot));
  }
  if (!meant.names.empty()) return meant;
  std::vector<std::string> typed;
  for (const std::string& name : names) shown.emplace(lower(name), name);
  typed.reserve(shown.size());
  for (const auto& [lowered, name] : shown) typed.push_back(lowered);
  if (const auto close = nearest(wanted, typed)) {
    meant.hint = shown[*close];
  } else {
    constexpr std::size_t kMostHints = 5;
    std::size_t found = 0;
    for (const auto& [lowered, name] : shown) {
      if (wanted.empty() || lowered.find(wanted) == std::string::npos) continue;
      if (++found > kMostHints) break;
      meant.hint += (meant.hint.empty() ? "" : ", ") + name;
    }
  }
  return meant;
}

json::object CallTable::json(const CallNames& known, const std::set<std::string>& about) const {
  struct Shown {
    const Key* key;
    const Row* row;
    std::set<std::string> apps;
  };
  std::vector<Shown> shown;
  for (const auto& [key, row] : rows_) {
    const auto vip = known.vips.find(key.to);
    Shown one{&key, &row, vip == known.vips.end() ? row.apps : vip->second->apps};
    if (about.empty() || about.contains(key.from) || has_any(one.apps, about)) {
      shown.push_back(std::move(one));
    }
  }
  std::ranges::stable_sort(shown, [](const Shown& a, const Shown& b) {
    return std::tie(b.row->per_second, b.row->open) < std::tie(a.row->per_second, a.row->open);
  });
  json::array calls;
  for (const Shown& one : shown) {
    calls.push_back(json::object{{"from", one.key->from},
                                 {"kind", one.key->kind},
                                 {"to", one.key->to},
                                 {"apps", strings(one.apps)},
                                 {"open", one.row->open},
                                 {"per_second", rounded(one.row->per_second)},
                                 {"nodes", strings(one.row->nodes)}});
  }
  json::object out{{"calls", std::move(calls)}, {"more", more_}};
  if (about.empty()) return out;
  json::array vips;
  for (const auto& [label, called] : known.vips) {
    if (!has_any(called->apps, about)) continue;
    vips.push_back(json::object{{"vip", label}, {"serves", called->has_healthy_backend}});
  }
  out.emplace("apps", strings(about));
  out.emplace("vips", std::move(vips));
  return out;
}

}  // namespace muster::daemon
