#include "edge/core/validation.hpp"

#include "base/text.hpp"
#include "edge/core/permissions.hpp"

namespace muster::edge {
namespace {

/// Removes "parsing [/edge/try.cfg:7] : ", because that file is temporary.
std::string without_location(const std::string& alert) {
  constexpr std::string_view kEnd = "] : ";
  const std::size_t at = alert.find(kEnd);
  return at == std::string::npos ? alert : alert.substr(at + kEnd.size());
}

class RejectionSearch {
 public:
  explicit RejectionSearch(const FragmentValidator& validator) : validator_{validator} {}

  Rejections run(std::span<const ConfigFragment> fragments) && {
    const std::string alert = validate(fragments);
    if (alert.empty()) return {};
    result_.base_error = without_location(validate({}));
    if (result_.base_error.empty() && available_ && !fragments.empty()) bisect(fragments, alert);
    return std::move(result_);
  }

 private:
  std::string validate(std::span<const ConfigFragment> fragments) {
    if (!available_) return {};
    ++runs_;
    const ValidationResult outcome = validator_(fragments);
    available_ = outcome.has_value();
    return outcome.value_or(std::string{});
  }

  /// HAProxy has rejected `fragments` with `alert`.
  void bisect(std::span<const ConfigFragment> fragments, const std::string& alert) {
    if (fragments.size() == 1) {
      result_.fragments.emplace(fragments[0].port,
                                ExcludedPort{fragments[0].backend, without_location(alert)});
      return;
    }
    const std::size_t middle = fragments.size() / 2;
    for (const auto half : {fragments.first(middle), fragments.subspan(middle)}) {
      if (runs_ == kMaxValidationRuns) {
        for (const ConfigFragment& fragment : half) result_.undecided.insert(fragment.port);
      } else if (const std::string half_alert = validate(half); !half_alert.empty()) {
        bisect(half, half_alert);
      }
    }
  }

  const FragmentValidator& validator_;
  std::size_t runs_ = 0;
  bool available_ = true;  // `haproxy -c` can be run
  Rejections result_;
};

/// Omits the lines with regular expressions, and those with a map that may not be written yet.
std::string without_external_needs(std::string_view text) {
  std::string out;
  for (const std::string_view line : split(text, "\n")) {
    if (!line.contains(" replace-") && !line.contains(kOwnersMap) && !line.contains(kInternalMap)) {
      out.append(line).append("\n");
    }
  }
  return out;
}

/// Substitutes `certificate` in a `bind` line. Drops a line that needs other TLS files, because
/// the daemon may have no permission to read them.
std::string with_placeholder_certificate(std::string_view line, const std::string& certificate) {
  const std::vector<std::string> words = line_words(line);
  if (words.empty() || words[0] != "bind") return std::string{line};
  std::string out = " ";
  bool tls = false;
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (words[i].ends_with("-file") || words[i] == "tls-ticket-keys") return {};
    if (words[i] == "crt" || words[i] == "crt-list") {
      out += " crt " + certificate;
      tls = true;
      ++i;
    } else {
      out += " \"" + words[i] + '"';
    }
  }
  return tls ? out : std::string{line};
}

}  // namespace

Rejections find_rejected_fragments(std::span<const ConfigFragment> fragments,
                                   const FragmentValidator& validator) {
  return RejectionSearch{validator}.run(fragments);
}

std::map<std::string, std::string> ignored_lines(std::string_view config, std::string_view output) {
  std::map<std::string, std::string> lines;
  for (const std::string_view warning : split(output, "\n")) {
    const std::size_t end = warning.find("] : ");  // of "parsing [/edge/try.cfg:7] : "
    if (end == std::string_view::npos || warning.find(" ignored", end) == std::string_view::npos)
      continue;
    const std::size_t start = warning.rfind(':', end) + 1;
    std::size_t number = parse_number<std::size_t>(warning.substr(start, end - start)).value_or(0);
    std::string_view rest = config;
    for (; number > 1; --number) rest.remove_prefix(rest.find('\n') + 1);
    lines.emplace(trim(rest.substr(0, rest.find('\n'))), without_location(std::string{warning}));
  }
  return lines;
}

std::string validation_config_text(const MainSettings& settings,
                                   std::span<const ConfigFragment> fragments,
                                   const std::string& certificate) {
  std::string frontend_rules;
  std::string sections;
  for (const ConfigFragment& fragment : fragments) {
    frontend_rules += fragment.frontend_rules;
    sections += without_external_needs(fragment.text);
  }
  MainSettings with_tls = settings;
  with_tls.crt_list =
      certificate;  // TLS settings must be valid before the first certificate arrives
  const std::string text = main_config_text(with_tls, {}, frontend_rules) + sections;
  std::string out;
  for (const std::string_view line : split(text, "\n")) {
    const bool bind = trim(line).starts_with("bind");
    out.append(bind ? with_placeholder_certificate(line, certificate) : std::string{line})
        .append("\n");
  }
  return out;
}

}  // namespace muster::edge
