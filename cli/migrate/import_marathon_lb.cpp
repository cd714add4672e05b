#include "cli/migrate/import_marathon_lb.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <vector>

#include "cli/ask.hpp"
#include "cli/migrate/import_draft.hpp"

namespace muster::cli {
namespace {

constexpr std::string_view kPasswordFile = "/etc/muster/marathon-password";

enum class Arity : std::uint8_t { nothing, value, values };

/// An option of marathon_lb.py's get_arg_parser(), or of its container's `run` script.
struct Option {
  std::string_view name;
  char letter;  // 0: none
  Arity arity;
  std::string_view obsolete_reason;  // empty if the option is imported
};
constexpr std::string_view kNoReloads = "not needed: muster manages HAProxy updates and reloads";
constexpr std::string_view kNoFile = "not needed: muster manages the HAProxy configuration files";
constexpr std::string_view kLog =
    "not needed: configure muster's logging in [log]; HAProxy logs to the journal";
constexpr Option kOptions[] = {
    {"marathon", 'm', Arity::values, {}},
    {"group", 0, Arity::value, {}},
    {"strict-mode", 0, Arity::nothing, {}},
    {"health-check", 'H', Arity::nothing, {}},
    {"dont-bind-http-https", 0, Arity::nothing, {}},
    {"ssl-certs", 0, Arity::value, {}},
    {"min-serv-port-ip-per-task", 0, Arity::value, {}},
    {"max-serv-port-ip-per-task", 0, Arity::value, {}},
    {"marathon-auth-credential-file", 0, Arity::value, {}},
    {"auth-credentials", 0, Arity::value, {}},
    {"dcos-auth-credentials", 0, Arity::value, {}},
    {"marathon-ca-cert", 0, Arity::value, {}},
    {"sse", 's', Arity::nothing, "not needed: muster always uses the event stream"},
    {"haproxy-config", 0, Arity::value, kNoFile},
    {"command", 'c', Arity::value, kNoReloads},
    {"max-reload-retries", 0, Arity::value, kNoReloads},
    {"reload-interval", 0, Arity::value, kNoReloads},
    {"archive-versions", 0, Arity::value, kNoFile},
    {"lru-cache-capacity", 0, Arity::value, "not needed: Mesos provides the agent addresses"},
    {"haproxy-map", 0, Arity::nothing, "not needed: muster always uses an HAProxy map for routes"},
    {"group-https-by-vhost", 0, Arity::nothing,
     "not needed: certificates are selected by SNI, and requests are routed by the Host header"},
    {"skip-validation", 0, Arity::nothing, kNoReloads},
    {"skip-config-cleanup", 0, Arity::nothing,
     "not needed: an invalid label affects only the app that has it"},
    {"max-backoff", 0, Arity::value, "not needed"},
    {"dry", 'd', Arity::nothing, "no equivalent: `muster edge` shows the active routes"},
    {"longhelp", 0, Arity::nothing, "no equivalent: see docs/guides/edge.md"},
    {"syslog-socket", 0, Arity::value, kLog},
    {"log-format", 0, Arity::value, kLog},
    {"log-level", 0, Arity::value, kLog},
};

using Words = std::vector<std::string>;

/// Splits a line as a shell does, without expansion. Returns nothing if a quote is not closed.
std::optional<Words> split_line(std::string_view line) {
  Words words;
  std::string word;
  bool in_word = false;
  char quote = 0;
  for (std::size_t i = 0; i < line.size(); ++i) {
    const char c = line[i];
    if (c == '\\' && quote != '\'' && i + 1 < line.size()) {
      if (line[++i] == '\n' || line[i] == '\r') continue;  // line continuation
      word += line[i];
      in_word = true;
    } else if (quote != 0) {
      if (c == quote)
        quote = 0;
      else
        word += c;
    } else if (c == '\'' || c == '"') {
      quote = c;
      in_word = true;
    } else if (c == ' ' || c == '\t' || c == '\n' || c == '\r') {
      if (in_word) words.push_back(std::exchange(word, {}));
      in_word = false;
    } else {
      word += c;
      in_word = true;
    }
  }
  if (quote != 0) return std::nullopt;
  if (in_word) words.push_back(word);
  return words;
}

/// Python's argparse accepts any unambiguous prefix.
const Option* find_option(std::string_view name) {
  const Option* found = nullptr;
  for (const Option& option : kOptions) {
    if (option.name == name) return &option;
    if (!option.name.starts_with(name)) continue;
    if (found != nullptr) return nullptr;
    found = &option;
  }
  return found;
}

/// The values of the given options, by name.
using OptionValues = std::map<std::string_view, Words>;

class LineReader {
 public:
  explicit LineReader(Words words) : words_{std::move(words)} {}

  Result<OptionValues, std::string> read(ImportDraft& out) {
    while (next_ < words_.size()) {
      const std::string word = words_[next_++];
      if (word.starts_with("--")) {
        read_long(word.substr(2), out);
      } else if (word.starts_with('-') && word.size() > 1) {
        read_short(word.substr(1), out);
      } else if (const std::size_t equals = word.find('='); equals != std::string::npos) {
        out.note(word.substr(0, equals), "ignored: environment variables are not imported");
      }  // other words are the program name, `sse` or `poll`
      if (!error_.empty()) return error_;
    }
    return given_;
  }

 private:
  bool is_value(std::size_t index) const {
    return index < words_.size() && !words_[index].starts_with('-');
  }

  void read_values(const Option& option, std::optional<std::string> value) {
    Words& values = given_[option.name];
    if (option.arity == Arity::nothing) return;
    if (value)
      values.push_back(*value);
    else if (is_value(next_))
      values.push_back(words_[next_++]);
    else
      error_ = "--" + std::string{option.name} + ": missing value";
    while (option.arity == Arity::values && is_value(next_)) values.push_back(words_[next_++]);
  }

  void read_long(const std::string& text, ImportDraft& out) {
    const std::size_t equals = std::min(text.find('='), text.size());
    const std::string name = text.substr(0, equals);
    const Option* const option = find_option(name);
    if (option == nullptr) return out.note("--" + name, "ignored: not a marathon-lb option");
    read_values(*option,
                equals < text.size() ? std::optional{text.substr(equals + 1)} : std::nullopt);
  }

  /// Reads short options, such as `-sH` or `-mhttp://…`.
  void read_short(const std::string& letters, ImportDraft& out) {
    for (std::size_t i = 0; i < letters.size(); ++i) {
      const auto* const option = std::ranges::find(kOptions, letters[i], &Option::letter);
      if (option == std::end(kOptions)) {
        return out.note(std::string{'-'} + letters[i], "ignored: not a marathon-lb option");
      }
      const bool rest = option->arity != Arity::nothing && i + 1 < letters.size();
      read_values(*option, rest ? std::optional{letters.substr(i + 1)} : std::nullopt);
      if (option->arity != Arity::nothing) return;
    }
  }

  Words words_;
  std::size_t next_ = 0;
  OptionValues given_;
  std::string error_;
};

std::string value_of(const OptionValues& given, std::string_view name) {
  const auto found = given.find(name);
  return found == given.end() || found->second.empty() ? std::string{} : found->second.back();
}

void write_credentials(const OptionValues& given, ImportDraft& out) {
  const std::string credentials = value_of(given, "auth-credentials");
  const std::string file = value_of(given, "marathon-auth-credential-file");
  if (!credentials.empty()) {
    out.set("username", toml_string(credentials.substr(0, credentials.find(':'))));
    out.set("password_file", toml_string(kPasswordFile));
    out.note("--auth-credentials",
             "the password is not copied; write it to " + std::string{kPasswordFile});
  } else if (!file.empty()) {
    out.note("--marathon-auth-credential-file",
             "set marathon.username to the part before the colon in " + file +
                 ", and write the rest to the file in marathon.password_file");
  }
  if (given.contains("dcos-auth-credentials")) {
    out.note("--dcos-auth-credentials", "no equivalent: provide a token in marathon.token_file");
  }
}

void write_marathon(const OptionValues& given, ImportDraft& out) {
  out.line("[marathon]");
  const auto found = given.find("marathon");
  const Words urls = found == given.end() ? Words{"http://master.mesos:8080"} : found->second;
  out.set("urls", toml_array(urls));
  write_credentials(given, out);
  const std::string authority = value_of(given, "marathon-ca-cert");
  const bool uses_tls =
      std::ranges::any_of(urls, [](const auto& url) { return url.starts_with("https:"); });
  const bool has_secret = given.contains("auth-credentials") ||
                          given.contains("marathon-auth-credential-file") ||
                          given.contains("dcos-auth-credentials");
  if (!authority.empty() && has_secret && !uses_tls) {
    // muster rejects TLS files that would leave a secret unprotected.
    out.note("--marathon-ca-cert",
             "ignored: without an https:// URL, the credentials are sent in clear text");
  } else if (!authority.empty()) {
    out.set("ca_file", toml_string(authority));
  } else if (uses_tls) {
    out.note("--marathon",
             "muster verifies Marathon's certificate against the system CA bundle; marathon-lb "
             "skipped verification without --marathon-ca-cert");
  }
}

void write_edge(const OptionValues& given, ImportDraft& out) {
  out.line("\n[edge]");
  out.set("groups", toml_array(given.at("group")));
  if (std::ranges::count(given.at("group"), "*") > 0) {
    out.set("unlabeled_apps", "true");
    out.note("--group",
             "`*` also exposes apps without labels; remove edge.unlabeled_apps to expose only "
             "labeled apps");
  }
  if (given.contains("strict-mode")) out.set("strict", "true");
  if (given.contains("dont-bind-http-https")) {
    out.set("http_port", "0");
    out.set("https_port", "0");
  }
  const std::string first = value_of(given, "min-serv-port-ip-per-task");
  const std::string last = value_of(given, "max-serv-port-ip-per-task");
  if (!first.empty() || !last.empty()) {
    out.set("ports",
            toml_string((first.empty() ? "10050" : first) + '-' + (last.empty() ? "10100" : last)));
  }
  const std::string certificates = value_of(given, "ssl-certs");
  if (!certificates.empty()) {
    out.note("--ssl-certs", "copy these files to /etc/muster/certs: " + certificates);
  }
  if (!given.contains("health-check")) {
    out.note(
        "--health-check",
        "was not set, but muster never sends requests to instances that fail their health checks");
  }
}

}  // namespace

Result<ImportedConfig, std::string> import_marathon_lb(std::string_view line) {
  const auto words = split_line(line);
  if (!words) return {boost::system::in_place_error, "the command line has an unclosed quote"};
  ImportDraft out;
  const auto given = LineReader{*words}.read(out);
  if (!given) return {boost::system::in_place_error, given.error()};
  if (!given->contains("group")) {
    return {boost::system::in_place_error,
            "expected a marathon-lb command line that includes --group NAME"};
  }
  out.line("# Generated from the marathon-lb command line. Add to /etc/muster/muster.toml.");
  write_marathon(*given, out);
  write_edge(*given, out);
  for (const auto& [name, values] : *given) {
    const Option& option = *find_option(name);
    if (!option.obsolete_reason.empty())
      out.note("--" + std::string{name}, std::string{option.obsolete_reason});
  }
  ImportedConfig imported = out.finish();
  validate_import(imported, "\n[mesos]\nmasters = [\"http://127.0.0.1:5050\"]\n");
  return imported;
}

int import_line(const std::string& line) {
  const auto imported = import_marathon_lb(line);
  if (!imported) return complain(imported.error(), kUsage);
  return show_imported(*imported);
}

}  // namespace muster::cli
