#include "edge/core/refused.hpp"

#include "edge/core/reach.hpp"
#include "edge/core/words.hpp"

namespace muster::edge {
namespace {

/// Removes "parsing [/edge/try.cfg:7] : ", because that file is temporary.
std::string without_location(const std::string& alert) {
  constexpr std::string_view kEnd = "] : ";
  const std::size_t at = alert.find(kEnd);
  return at == std::string::npos ? alert : alert.substr(at + kEnd.size());
}

class RefusedSearch {
 public:
  explicit RefusedSearch(const TryParts& attempt) : attempt_{attempt} {}

  Refused run(std::span<const OwnPart> parts) && {
    const std::string alert = validate(parts);
    if (alert.empty()) return {};
    result_.rest = without_location(validate({}));
    if (result_.rest.empty() && available_ && !parts.empty()) bisect(parts, alert);
    return std::move(result_);
  }

 private:
  std::string validate(std::span<const OwnPart> parts) {
    if (!available_) return {};
    ++tries_;
    const Verdict verdict = attempt_(parts);
    available_ = verdict.has_value();
    return verdict.value_or(std::string{});
  }

  /// HAProxy has rejected `parts` with `alert`.
  void bisect(std::span<const OwnPart> parts, const std::string& alert) {
    if (parts.size() == 1) {
      result_.parts.emplace(parts[0].port, LeftOut{parts[0].backend, without_location(alert)});
      return;
    }
    const std::size_t middle = parts.size() / 2;
    for (const auto half : {parts.first(middle), parts.subspan(middle)}) {
      if (tries_ == kMostTries) {
        for (const OwnPart& part : half) result_.undecided.insert(part.port);
      } else if (const std::string half_alert = validate(half); !half_alert.empty()) {
        bisect(half, half_alert);
      }
    }
  }

  const TryParts& attempt_;
  std::size_t tries_ = 0;
  bool available_ = true;  // `haproxy -c` can be run
  Refused result_;
};

std::string without_regex(std::string_view text) {
  std::string out;
  for (const std::string_view line : split(text, "\n")) {
    if (line.find(" replace-") == std::string_view::npos) out.append(line).append("\n");
  }
  return out;
}

/// Substitutes `certificate` in a `bind` line. Drops a line that needs other TLS files, because
/// the daemon may have no permission to read them.
std::string with_trial_certificate(std::string_view line, const std::string& certificate) {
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

Refused find_refused(std::span<const OwnPart> parts, const TryParts& attempt) {
  return RefusedSearch{attempt}.run(parts);
}

std::string trial_text(const MainSettings& settings, std::span<const OwnPart> parts,
                       const std::string& certificate) {
  std::string guards;
  std::string sections;
  for (const OwnPart& part : parts) {
    guards += part.guard;
    sections += without_regex(part.text);
  }
  MainSettings with_tls = settings;
  with_tls.crt_list =
      certificate;  // TLS settings must be valid before the first certificate arrives
  const std::string text = main_text(with_tls, {}, guards) + sections;
  std::string out;
  for (const std::string_view line : split(text, "\n")) {
    const bool bind = trim(line).starts_with("bind");
    out.append(bind ? with_trial_certificate(line, certificate) : std::string{line}).append("\n");
  }
  return out;
}

}  // namespace muster::edge
