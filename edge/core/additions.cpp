#include "edge/core/additions.hpp"

#include <array>
#include <optional>
#include <string_view>
#include <utility>

#include "base/file_text.hpp"
#include "base/text.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/permissions.hpp"
#include "edge/core/rule_files.hpp"

namespace muster::edge {
namespace {

constexpr std::string_view kAlert = "[ALERT]";

constexpr auto kSectionKeywords = std::to_array<std::string_view>(
    {"acme", "backend", "cache", "crt-store", "defaults", "fcgi-app", "frontend", "global",
     "http-errors", "listen", "log-forward", "log-profile", "mailers", "peers", "program",
     "resolvers", "ring", "traces", "userlist"});

class FileMerger {
 public:
  Additions merge(const AdditionFiles& files) {
    for (const auto& [name, text] : files) add_file(name, without_byte_order_mark(text));
    if (unused_defaults_) problems_.push_back(*unused_defaults_);
    out_.http = with_scoped_allow(out_.http);
    out_.tcp = with_scoped_allow(out_.tcp);
    return std::move(out_);
  }
  const std::vector<LineProblem>& problems() const noexcept { return problems_; }

 private:
  using Words = std::vector<std::string>;

  /// Returns the part of muster's configuration for a file's stem, or null.
  std::string* part_named(std::string_view name) {
    if (name == "global") return &out_.global;
    if (name == "defaults") return &out_.defaults;
    if (name == "http") return &out_.http;
    return name == "tcp" ? &out_.tcp : nullptr;
  }

  void add_file(const std::string& name, std::string_view text) {
    file_ = name;
    const std::string stem = name.substr(0, name.rfind('.'));
    std::string* const own_part = part_named(stem);
    target_ = own_part;
    has_http_rules_ = std::ranges::any_of(split(text, "\r\n"), [](std::string_view line) {
      return trim(line).starts_with("http-request");
    });
    (own_part == nullptr ? out_.sections += '\n' : * own_part += "  ") += "# " + name + '\n';
    bool is_first = true;
    for (const std::string_view line : split(text, "\r\n")) {
      const Words words = line_words(line);
      if (words.empty()) continue;
      line_ = trim(line);
      const bool is_heading = is_one_of(kSectionKeywords, words[0]);
      // A copy of one of marathon-lb's frontend templates starts with a heading.
      const bool names_own_frontend =
          std::exchange(is_first, false) && words[0] == "frontend" && is_one_of(kRuleFiles, name);
      if (own_part != nullptr && part_named(words[0]) != nullptr) {
        end_section();
        target_ = part_named(words[0]);
      } else if (!names_own_frontend) {
        if (is_heading) start_section(words);
        add_line(words, is_heading);
      }
    }
    end_section();
  }

  void start_section(const Words& words) {
    end_section();
    target_ = &out_.sections;
    if (words[0] == "frontend") {
      unbound_frontend_ = problem(
          "which has no effect without a `bind` line; move the rules for apps to http.cfg or "
          "tcp.cfg");
    }
    if (words[0] == "frontend" || words[0] == "backend" || words[0] == "listen") {
      unused_defaults_.reset();
    } else if (words[0] == "defaults") {
      unused_defaults_ =
          problem("which applies to no section; move the settings for apps to defaults.cfg");
    }
  }

  void end_section() {
    if (unbound_frontend_) problems_.push_back(*std::exchange(unbound_frontend_, std::nullopt));
  }

  void add_line(const Words& words, bool is_heading) {
    if (words[0] == "bind") unbound_frontend_.reset();
    if (const std::string_view reason = omission_reason(words); !reason.empty()) {
      problems_.push_back(problem("which is ignored: " + std::string{reason}));
      return;
    }
    if (target_ == &out_.tcp && words[0] == "http-request") {
      problems_.push_back(
          problem("which cannot apply to apps in TCP mode; use a `tcp-request` rule"));
    }
    // A conditional such as `.if` may precede the first heading.
    (target_ == nullptr ? out_.sections : *target_) += (is_heading ? "" : "  ") + line_ + '\n';
  }

  std::string_view omission_reason(const Words& words) const {
    const std::string& keyword = words[0];
    const bool is_rule =
        keyword == "http-request" || keyword == "http-response" || keyword == "tcp-request";
    if (target_ == nullptr && !keyword.starts_with('.')) {
      return "it is outside a section; move it to http.cfg, tcp.cfg, defaults.cfg or global.cfg";
    }
    if (target_ == &out_.defaults && is_rule) return "move rules to http.cfg or tcp.cfg";
    if (target_ == &out_.global && keyword == "description") {
      return "muster identifies its configuration by that setting; remove the line";
    }
    // HTTP rules in tcp.cfg need `mode http`, and must stay in force.
    const bool changes_mode = (target_ == &out_.http && words.back() != "http") ||
                              (target_ == &out_.tcp && words.back() != "tcp" && !has_http_rules_);
    if (keyword == "mode" && changes_mode) return "each app sets its mode with a MODE label";
    return {};
  }

  LineProblem problem(const std::string& what) const {
    return {file_, "has the line `" + line_ + "`, " + what};
  }

  Additions out_;
  std::vector<LineProblem> problems_;
  std::string file_;
  std::string line_;
  bool has_http_rules_ = false;    // in the current file
  std::string* target_ = nullptr;  // null outside a section
  std::optional<LineProblem> unbound_frontend_;
  std::optional<LineProblem> unused_defaults_;
};

}  // namespace

Additions additions_of(const AdditionFiles& files, std::vector<LineProblem>* problems) {
  FileMerger merger;
  Additions additions = merger.merge(files);
  if (problems != nullptr) *problems = merger.problems();
  return additions;
}

std::string first_alert(const std::string& output) {
  for (const std::string_view line : split(output, "\n")) {
    const std::size_t at = line.find(" : ");
    if (line.starts_with(kAlert) && at != std::string_view::npos) {
      return std::string{line.substr(at + 3)};
    }
  }
  return std::string{trim(std::string_view{output}.substr(0, output.find('\n')))};
}

}  // namespace muster::edge
