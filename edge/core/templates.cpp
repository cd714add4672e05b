#include "edge/core/templates.hpp"

#include <algorithm>
#include <array>
#include <initializer_list>
#include <iterator>
#include <span>
#include <utility>

#include "base/text.hpp"
#include "edge/core/dedicated_values.hpp"
#include "edge/core/host_patterns.hpp"
#include "edge/core/label_syntax.hpp"
#include "edge/core/server_options.hpp"

namespace muster::edge {
namespace {

using Words = std::span<const std::string>;

// Directives that need no translation, because muster tracks health, generates the sections and
// sets the forwarding headers.
constexpr auto kRedundantDirectives = std::to_array<std::string_view>(
    {"backend", "description", "frontend", "http-check", "tcp-check", "userlist"});
constexpr auto kRedundantOptions = std::to_array<std::string_view>(
    {"dontlog-normal", "dontlognull", "forwardfor", "http-keep-alive", "httpchk", "httplog",
     "log-health-checks", "log-separate-errors", "redispatch", "tcp-check", "tcplog"});
constexpr auto kOptions = std::to_array<std::string_view>(
    {"abortonclose", "http-no-delay", "http-pretend-keepalive", "http-server-close", "httpclose",
     "prefer-last-server", "srvtcpka"});
constexpr auto kTimeouts = std::to_array<std::string_view>(
    {"connect", "http-keep-alive", "http-request", "queue", "server", "server-fin", "tunnel"});
constexpr auto kFrontendTimeouts = std::to_array<std::string_view>({"client", "client-fin"});
// Log format variables that reveal nothing but the client's own connection and request.
constexpr auto kFormatVariables = std::to_array<std::string_view>(
    {"%%", "%ci", "%cp", "%Ts", "%[dst]", "%[dst_port]", "%[src]", "%[src_port]", "%[ssl_fc]"});
constexpr auto kRedirectCodes =
    std::to_array<std::string_view>({"301", "302", "303", "307", "308"});

// Directives that do not restrict access, so ignoring them admits no additional client.
constexpr auto kHarmless = std::to_array<std::string_view>({"capture",
                                                            "compression",
                                                            "cookie",
                                                            "default-server",
                                                            "errorfile",
                                                            "errorloc",
                                                            "errorloc302",
                                                            "errorloc303",
                                                            "fullconn",
                                                            "hash-balance-factor",
                                                            "hash-type",
                                                            "http-reuse",
                                                            "http-send-name-header",
                                                            "log",
                                                            "log-format",
                                                            "maxconn",
                                                            "mode",
                                                            "no",
                                                            "option",
                                                            "reqadd",
                                                            "reqirep",
                                                            "reqrep",
                                                            "retries",
                                                            "retry-on",
                                                            "rspadd",
                                                            "rspdel",
                                                            "rspidel",
                                                            "rspirep",
                                                            "rsprep",
                                                            "stick",
                                                            "stick-table",
                                                            "timeout"});
constexpr auto kHarmlessActions = std::to_array<std::string_view>(
    {"add-header", "del-header", "disable-l7-retry", "replace-header", "replace-path",
     "replace-pathq", "replace-uri", "replace-value", "set-header", "set-log-level", "set-method",
     "set-path", "set-pathq", "set-query", "set-status", "set-timeout", "set-uri", "set-var"});

// The words of the condition in marathon-lb's default `http-request auth` directives.
constexpr auto kAuthConditionWords = std::to_array<std::string_view>(
    {"if", "{", "{{", "}", "}}", "-i", "-m", "end", "ssl_fc_sni", "{hostname}", ".{hostname}",
     "host_{cleanedUpHostname}", "path_{backend}", "!auth_{cleanedUpHostname}"});

/// Returns the length of the supported log format variable at the start of the text, or 0.
std::size_t variable_length(std::string_view text, bool in_request) {
  for (const std::string_view variable : kFormatVariables) {
    if (!text.starts_with(variable)) continue;
    // A further letter or digit would continue a name such as `%ci`.
    const bool continues = consists_of(text.substr(1, variable.size()), "") && text != variable;
    return continues ? 0 : variable.size();
  }
  const std::size_t end = text.find(")]");
  if (!in_request || end == std::string_view::npos) return 0;
  for (const std::string_view start : {"%[hdr(", "%[req.hdr(", "%[req.fhdr("}) {
    if (text.starts_with(start) &&
        consists_of(text.substr(start.size(), end - start.size()), "-_")) {
      return end + 2;
    }
  }
  return 0;
}

bool is_printable_ascii(char c) {
  return c >= ' ' && c <= '~';
}

/// Returns true if the text is a supported log format. Braces are marathon-lb's placeholders.
bool is_header_value(std::string_view text, bool in_request) {
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (!is_printable_ascii(text[i])) return false;
    if (std::string_view{"\\{}"}.contains(text[i])) return false;
    if (text[i] != '%') continue;
    const std::size_t length = variable_length(text.substr(i), in_request);
    if (length == 0) return false;
    i += length - 1;
  }
  return !text.empty();
}

bool has_words(Words words, std::initializer_list<std::string_view> expected) {
  return std::ranges::equal(words, expected);
}

/// Returns true for marathon-acme's directive that redirects the path of every other host to the
/// app. Routing those requests to the app has the same result.
bool redirects_other_hosts(Words words) {
  return has_words(words, {"redirect", "prefix", "http://{hostname}", "code", "302", "if",
                           "!host_{cleanedUpHostname}", "path_{backend}"});
}

/// HAProxy interprets nothing between single quotes, so a quote is escaped outside of them.
std::string quoted_word(std::string_view text) {
  std::string out = "'";
  for (const char c : text) {
    if (c == '\'') out += R"('\')";
    out += c;
  }
  return out + '\'';
}

/// Appends the character of the escape that follows a backslash. Returns the escape's length.
std::size_t append_escaped(std::string_view escape, std::string& word) {
  if (escape.starts_with('x') && escape.size() >= 3) {
    const auto code =
        static_cast<char>(parse_number<unsigned>(escape.substr(1, 2), 16).value_or(0));
    if (is_printable_ascii(code)) {
      word += code;
      return 3;
    }
  }
  if (std::string_view{"nrtx"}.contains(escape.front())) word += '\\';
  word += escape.front();
  return 1;
}

class TemplateReader {
 public:
  TemplateReader(TemplateScope scope, const Acls& acls) : scope_{scope}, acls_{acls} {}

  Template read(std::string_view text) && {
    for (const std::string_view line : split(text, "\r\n")) {
      const auto words = config_words(without_option_placeholders(line));
      if (words.empty()) continue;
      if (std::exchange(out_.empty, false) && scope_ == TemplateScope::server_options) {
        add_server_options(words);
      } else if (!translate(words)) {
        report_unsupported(words);
      }
    }
    return std::move(out_);
  }

 private:
  void set(std::string line) { out_.settings.push_back(std::move(line)); }

  void define_acls(const RuleCondition& condition) {
    for (const std::string& line : condition.acl_lines) {
      if (!is_one_of(out_.settings, line)) set(line);
    }
  }

  void report_unsupported(Words words) {
    const bool header = words[0] == "http-request" || words[0] == "http-response";
    const bool harmless = is_one_of(kHarmless, words[0]) ||
                          (header && words.size() > 1 && is_one_of(kHarmlessActions, words[1]));
    std::string beginning = words[0];
    if (words.size() > 1 && consists_of(words[1], "-_")) beginning += ' ' + words[1];
    (harmless ? out_.ignored : out_.restricting).push_back(std::move(beginning));
  }

  /// Returns false if the directive is unsupported.
  bool translate(Words words) {
    const std::string& first = words[0];
    out_.has_frontend = out_.has_frontend || first == "frontend";
    if (is_one_of(kRedundantDirectives, first) || has_words(words, {"balance", "{balance}"})) {
      return true;
    }
    if (first == "balance") return translate_balance(words);
    if (first == "option") return translate_option(words);
    if (first == "no") return translate_negated_option(words);
    if (first == "timeout") return translate_timeout(words);
    if (first == "compression") return translate_compression(words);
    if (first == "redirect") return translate_redirect(words);
    if (first == "http-request" && words.size() > 1 && words[1] == "redirect") {
      return translate_redirect(words.subspan(1));
    }
    if (first == "http-request" || first == "http-response") return translate_header(words);
    if (first == "rspadd" || first == "reqadd") return translate_legacy_header(words);
    if (first == "server") return translate_server(words);
    if (first == "default-server") {
      add_server_options(words.subspan(1));
      return true;
    }
    if (first == "acl") return translate_acl(words);
    if (first == "bind") return translate_bind(words);
    if (first == "use_backend" || first == "default_backend") return translate_use_backend(words);
    return has_words(words, {"mode", "{mode}"}) || has_words(words, {"log", "global"}) ||
           has_words(words, {"user", "{user}", "password", "{passwd}"}) ||
           has_words(words, {"cookie", "mesosphere_server_id", "insert", "indirect", "nocache"});
  }

  bool translate_balance(Words words) {
    for (const std::string& word : words.subspan(1)) out_.balance += word + ' ';
    return true;
  }

  bool translate_negated_option(Words words) {
    if (words.size() != 3 || words[1] != "option") return false;
    if (words[2] == "http-keep-alive") {
      set("option http-server-close");
      return true;
    }
    // The other options are already off.
    return words[2] != "forwardfor" && words[2] != "redispatch" &&
           (is_one_of(kOptions, words[2]) || is_one_of(kRedundantOptions, words[2]));
  }

  bool translate_option(Words words) {
    if (words.size() < 2) return true;
    const std::string& name = words[1];
    if (name == "httpchk" || (words.size() == 2 && is_one_of(kRedundantOptions, name))) return true;
    if (words.size() != 2 || !is_one_of(kOptions, name)) return false;
    set("option " + name);
    return true;
  }

  bool translate_timeout(Words words) {
    if (words.size() != 3 || !is_duration(words[2])) return false;
    if (scope_ == TemplateScope::service_port && is_one_of(kFrontendTimeouts, words[1])) {
      out_.frontend_settings.push_back("timeout " + words[1] + ' ' + words[2]);
      return true;
    }
    // HAProxy also ignores a client timeout in a backend, where many recipes put it.
    if (words[1] == "check" || words[1] == "client") return true;
    if (!is_one_of(kTimeouts, words[1])) return false;
    set("timeout " + words[1] + ' ' + words[2]);
    return true;
  }

  bool translate_compression(Words words) {
    if (words.size() < 3 || (words[1] != "algo" && words[1] != "type")) return false;
    std::string line = "compression " + words[1];
    for (const std::string& word : words.subspan(2)) {
      const bool algorithm = word == "gzip" || word == "deflate" || word == "raw-deflate";
      if (words[1] == "algo" ? !algorithm : !consists_of(word, "/-+.*")) return false;
      line += ' ' + word;
    }
    set(std::move(line));
    return true;
  }

  bool translate_header(Words words) {
    if (words.size() < 3 || !consists_of(words[2], "-_")) return false;
    const std::string& action = words[1];
    if (action == "auth") {  // the default directive, which the AUTH label implements
      return words.size() > 3 && words[3] == "{realm}" &&
             std::ranges::all_of(words.subspan(4), [](const auto& word) {
               return is_one_of(kAuthConditionWords, word);
             });
    }
    const bool request = words[0] == "http-request";
    const bool writes = action == "set-header" || action == "add-header";
    if (writes ? words.size() < 4 : action != "del-header") return false;
    if (writes && !is_header_value(words[3], request)) {
      out_.invalid_headers.push_back(words[2]);
      return true;
    }
    const auto condition = translate_condition(words.subspan(writes ? 4 : 3), acls_);
    if (!condition || (condition->reads_request && !request)) return false;
    define_acls(*condition);
    if (request && writes && translate_forwarding_header(words, condition->text)) return true;
    set(words[0] + ' ' + action + ' ' + words[2] + (writes ? ' ' + quoted_word(words[3]) : "") +
        condition->text);
    // muster appends this header after all rules.
    return writes || !request || ascii_lower(words[2]) != "x-forwarded-for";
  }

  /// Handles the headers that muster also sets, so that the app receives only one value. Returns
  /// false if the directive is to be translated like any other.
  bool translate_forwarding_header(Words words, const std::string& condition) {
    const std::string header = ascii_lower(words[2]);
    const std::string& value = words[3];
    if (header == "x-forwarded-for") {
      if (value != "%[src]" && value != "%ci") {
        set("option forwardfor if-none");
        return false;
      }
      // `option forwardfor` then adds the client address.
      if (words[1] == "set-header") set("http-request del-header " + words[2] + condition);
      return true;
    }
    if (header != "x-forwarded-port" && header != "x-forwarded-proto") return false;
    const bool is_default = header == "x-forwarded-port"
                                ? value == "%[dst_port]"
                                : value == "https" && condition == " if { ssl_fc }";
    if (!is_default)
      set("http-request set-header " + words[2] + ' ' + quoted_word(value) + condition);
    return true;
  }

  /// Translates `rspadd Name:\ value`, which HAProxy 2.1 removed.
  bool translate_legacy_header(Words words) {
    const std::size_t colon = words.size() < 2 ? std::string::npos : words[1].find(':');
    if (colon == std::string::npos) return false;
    std::vector<std::string> modern{
        words[0] == "rspadd" ? "http-response" : "http-request", "add-header",
        words[1].substr(0, colon), std::string{trim(std::string_view{words[1]}.substr(colon + 1))}};
    modern.insert(modern.end(), words.begin() + 2, words.end());
    return translate_header(modern);
  }

  bool translate_server(Words words) {
    if (words.size() < 3) return false;
    const std::string& address = words[2];
    if (const auto vip = read_vip_target(address)) {
      out_.vips.push_back(*vip);
    } else if (address.starts_with("{host_ipv4}:") || address.starts_with("{host}:")) {
      const std::string port = address.substr(address.find(':') + 1);
      out_.server_port = Port::parse(port);
      if (!out_.server_port && port != "{port}") return false;
    } else {
      return false;
    }
    add_server_options(words.subspan(3));
    return true;
  }

  void add_server_options(Words words) {
    ServerOptions found = read_server_options(words);
    std::ranges::move(found.options, std::back_inserter(out_.server_options));
    if (found.unsupported.empty()) return;
    (found.breaks_tls ? out_.restricting : out_.ignored).push_back("server … " + found.unsupported);
  }

  bool translate_bind(Words words) {
    if (scope_ != TemplateScope::service_port || words.size() < 2) return false;
    if (std::exchange(out_.has_bind, true)) return false;
    std::string arguments;
    for (const std::string& word : words.subspan(1)) arguments += word + ' ';
    // The labels SSL_CERT and BIND_OPTIONS apply in any case.
    for (const std::string_view label : {"{sslCert}", "{bindOptions}"}) {
      const std::size_t at = arguments.find(label);
      if (at != std::string::npos) arguments.replace(at, label.size(), " ");
    }
    for (const std::string_view word : split(arguments)) out_.bind.emplace_back(word);
    return true;
  }

  /// Checks a redefinition of marathon-lb's default ACLs, which its other templates refer to. Other
  /// ACLs are translated where they are used.
  bool translate_acl(Words words) {
    if (words.size() < 3) return false;
    const std::string& name = words[1];
    const std::string_view test = words[2];
    const std::string_view last = words.back();
    if (name.starts_with("host_")) {
      auto hosts = hosts_of_test(words.subspan(2));
      if (hosts) std::ranges::move(*hosts, std::back_inserter(out_.hosts));
      return hosts.has_value();
    }
    if (name == "network_allowed") return test == "src" && last == "{network_allowed}";
    // Under another name, the list may be meant as a denylist.
    if (last == "{network_allowed}") out_.ignored.push_back("acl " + name);
    return !name.contains('{') || (test == "path_beg" && last == "{path}") ||
           (test == "hdr(x-marathon-app-id)" && last == "{appId}") ||
           test == "http_auth(user_{backend})";
  }

  bool translate_use_backend(Words words) {
    out_.has_route = true;
    if (words.size() < 2 || words[1] != "{backend}") return false;
    auto route = translate_route(words.subspan(2), acls_);
    if (!route) return false;
    std::ranges::move(route->hosts, std::back_inserter(out_.hosts));
    const bool by_host =
        scope_ == TemplateScope::http_routes || scope_ == TemplateScope::https_routes;
    out_.any_host = out_.any_host || (by_host && !route->tests_host);
    return true;
  }

  bool translate_redirect(Words words) {
    if (redirects_other_hosts(words)) {
      out_.any_host = true;
      return true;
    }
    std::string code;
    bool to_https = false;
    for (words = words.subspan(1); words.size() > 1; words = words.subspan(2)) {
      if (words[0] == "code" && is_one_of(kRedirectCodes, words[1])) {
        code = " code " + words[1];
      } else if (words[0] == "scheme" && words[1] == "https") {
        to_https = true;
      } else {
        break;
      }
    }
    const auto condition = translate_condition(words, acls_);
    if (!to_https || !condition) return false;
    const std::string& when = condition->text;
    const bool all_plain_http =
        when.empty() || when == " if !{ ssl_fc }" || when == " unless { ssl_fc }";
    if (all_plain_http && (code.empty() || code == " code 301")) {
      out_.redirect_to_https = true;
      return true;
    }
    define_acls(*condition);
    const std::string rule = "http-request redirect scheme https" + code;
    if (scope_ == TemplateScope::http_routes) {
      set(rule + condition->within_frontend(kHttpFrontend));
    } else {
      set(rule + (all_plain_http ? " if !{ ssl_fc }" : when));
    }
    return true;
  }

  TemplateScope scope_;
  const Acls& acls_;
  Template out_;
};

}  // namespace

Template read_template(std::string_view value, TemplateScope scope, const Acls& acls) {
  return TemplateReader{scope, acls}.read(value);
}

std::vector<std::string> config_words(std::string_view line) {
  std::vector<std::string> words;
  char quote = 0;
  bool inside = false;
  for (std::size_t i = 0; i < line.size(); ++i) {
    const char c = line[i];
    const bool blank = c == ' ' || c == '\t';
    if (quote == 0 && (blank || c == '#')) {
      if (c == '#') break;
      inside = false;
      continue;
    }
    if (!inside) words.emplace_back();
    inside = true;
    if (c == quote) {
      quote = 0;
    } else if (quote == 0 && (c == '"' || c == '\'')) {
      quote = c;
    } else if (c == '\\' && quote != '\'' && i + 1 < line.size()) {
      i += append_escaped(line.substr(i + 1), words.back());
    } else {
      words.back() += c;
    }
  }
  return words;
}

}  // namespace muster::edge
