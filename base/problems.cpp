#include "base/problems.hpp"

#include <utility>

#include "base/hex.hpp"

namespace muster {
namespace {

constexpr std::size_t kMaxQuoted = 120;

}  // namespace

std::string_view to_string(ParseError error) noexcept {
  switch (error) {
    case ParseError::not_json:
      return "truncated or not a JSON object";
    case ParseError::unexpected_shape:
      return "a JSON document with an unexpected structure";
  }
  return "unknown";
}

void Problems::add(std::string_view kind, std::string where, std::string what, std::string app) {
  std::string said = app.empty() ? std::string{} : app + ": " + what;
  const auto known = of_apps_.find(said);
  if (known != of_apps_.end() && kept_[known->second].where != where) {
    ++repeated_[std::string{kind}];
    return;
  }
  if (kept_.size() >= kMaxKept) {
    ++left_out_;
    return;
  }
  if (!app.empty()) of_apps_.try_emplace(std::move(said), kept_.size());
  kept_.push_back({std::string{kind}, std::move(where), std::move(what)});
  apps_.push_back(std::move(app));
}

std::string Problems::sentence(std::size_t index) const {
  const Problem& problem = kept_[index];
  return (apps_[index].empty() ? problem.where : apps_[index]) + ": " + problem.what;
}

void Problems::append(const Problems& others) {
  for (std::size_t i = 0; i < others.kept_.size(); ++i) {
    const Problem& problem = others.kept_[i];
    add(problem.kind, problem.where, problem.what, others.apps_[i]);
  }
  for (const auto& [kind, times] : others.repeated_) repeated_[kind] += times;
  left_out_ += others.left_out_;
}

std::string in_quotes(std::string_view text) {
  std::string out{'"'};
  for (const char c : text.substr(0, kMaxQuoted)) {
    const auto octet = static_cast<unsigned char>(c);
    if (octet >= 0x20 && octet < 0x7F && c != '"' && c != '\\') {
      out += c;
    } else {
      out += "\\x" + to_hex(octet);
    }
  }
  out += text.size() > kMaxQuoted ? "\"…" : "\"";
  return out;
}

}  // namespace muster
