#include "edge/core/templates.hpp"

#include <algorithm>
#include <array>
#include <span>

#include "edge/core/own_values.hpp"
#include "edge/core/words.hpp"

namespace muster::edge {
namespace {

using Words = std::span<const std::string>;

template <std::size_t N>
bool is_one_of(const std::array<std::string_view, N>& names, std::string_view name) {
  return std::ranges::find(names, name) != names.end();
}

// Directives that need no translation, because muster tracks health, generates the sections and
// sets the forwarding headers.
constexpr auto kRedundantDirectives = std::to_array<std::string_view>(
    {"backend", "description", "frontend", "http-check", "log", "tcp-check", "userlist"});
constexpr auto kRedundantOptions = std::to_array<std::string_view>(
    {"dontlog-normal", "dontlognull", "forwardfor", "http-keep-alive", "httpchk", "httplog",
     "log-health-checks", "log-separate-errors", "redispatch", "tcp-check", "tcplog"});
constexpr auto kOptions = std::to_array<std::string_view>(
    {"abortonclose", "http-no-delay", "http-pretend-keepalive", "http-server-close", "httpclose",
     "prefer-last-server", "srvtcpka"});
constexpr auto kTimeouts =
    std::to_array<std::string_view>({"connect", "queue", "server", "server-fin", "tunnel"});
constexpr auto kForwardingHeaders =
    std::to_array<std::string_view>({"x-forwarded-for", "x-forwarded-port", "x-forwarded-proto"});
constexpr auto kServerFlags =
    std::to_array<std::string_view>({"send-proxy", "send-proxy-v2", "ssl"});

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
                                                            "maxconn",
                                                            "mode",
                                                            "no",
                                                            "option",
                                                            "reqirep",
                                                            "reqrep",
                                                            "retries",
                                                            "retry-on",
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

// The words of marathon-lb's default conditions, which routes already implement.
constexpr auto kRouteConditionWords = std::to_array<std::string_view>(
    {"if", "{", "{{", "}", "}}", "-i", "-m", "end", "ssl_fc_sni", "{hostname}", ".{hostname}",
     "host_{cleanedUpHostname}", "path_{backend}", "app_{cleanedUpAppId}",
     "!auth_{cleanedUpHostname}"});
// Prefixes of marathon-lb's default ACL names, which routes and labels already implement.
constexpr auto kBuiltinAclPrefixes =
    std::to_array<std::string_view>({"app_", "auth_", "host_", "network_allowed", "path_"});
constexpr auto kPlainHttp = std::to_array<std::string_view>({"!{", "ssl_fc", "!{{"});

bool has_condition(Words words) {
  return std::ranges::any_of(words,
                             [](const auto& word) { return word == "if" || word == "unless"; });
}

bool is_route_condition(Words words) {
  return std::ranges::all_of(
      words, [](const auto& word) { return is_one_of(kRouteConditionWords, word); });
}

/// Returns true if the text is a constant log format (`%%` is a percent sign) that is safe between
/// single quotes.
bool is_constant(std::string_view text) {
  for (std::size_t i = 0; i < text.size(); ++i) {
    if (text[i] < ' ' || text[i] > '~') return false;
    if (std::string_view{"'\\{}$"}.find(text[i]) != std::string_view::npos) return false;
    if (text[i] == '%' && !text.substr(++i).starts_with('%')) return false;
  }
  return !text.empty();
}

std::string quoted_word(std::string_view text) {
  return '\'' + std::string{text} + '\'';
}

class TemplateReader {
 public:
  Template read(std::string_view text) && {
    for (const std::string_view line : split(text, "\r\n")) {
      const auto words = config_words(line);
      if (!words.empty() && !translate(words)) report_unsupported(words);
    }
    return std::move(out_);
  }

 private:
  void set(std::string line) { out_.settings.push_back(std::move(line)); }

  void report_unsupported(Words words) {
    const bool header = words[0] == "http-request" || words[0] == "http-response";
    const bool own_server =
        words[0] == "server" && words.size() > 2 && words[2].starts_with("{host");
    const bool harmless = own_server || is_one_of(kHarmless, words[0]) ||
                          (header && words.size() > 1 && is_one_of(kHarmlessActions, words[1]));
    std::string beginning = words[0];
    if (words.size() > 1 && consists_of(words[1], "-_")) beginning += ' ' + words[1];
    (harmless ? out_.left_out : out_.guards).push_back(std::move(beginning));
  }

  /// Returns false if the directive is unsupported.
  bool translate(Words words) {
    const std::string& first = words[0];
    const auto is = [&words](auto... expected) {
      return std::ranges::equal(words,
                                std::array<std::string_view, sizeof...(expected)>{expected...});
    };
    if (is_one_of(kRedundantDirectives, first) || is("mode", "{mode}") ||
        is("balance", "{balance}"))
      return true;
    if (first == "balance") return translate_balance(words);
    if (first == "option") return translate_option(words);
    if (first == "no") return words.size() == 3 && words[1] == "option" && has_option(words[2]);
    if (first == "timeout") return translate_timeout(words);
    if (first == "compression") return translate_compression(words);
    if (first == "http-request" || first == "http-response") return translate_header(words);
    if (first == "rspadd" || first == "reqadd") return translate_legacy_header(words);
    if (first == "server") return translate_server(words);
    if (first == "acl") return translate_acl(words);
    if (first == "redirect") return translate_redirect(words);
    if (first == "use_backend") {
      return words.size() > 1 && words[1] == "{backend}" && is_route_condition(words.subspan(2));
    }
    return is("bind", "{bindAddr}:{servicePort}{sslCert}{bindOptions}") ||
           is("user", "{user}", "password", "{passwd}") ||
           is("cookie", "mesosphere_server_id", "insert", "indirect", "nocache");
  }

  bool translate_balance(Words words) {
    for (const std::string& word : words.subspan(1)) out_.balance += word + ' ';
    return true;
  }

  static bool has_option(std::string_view name) {
    return is_one_of(kOptions, name) || is_one_of(kRedundantOptions, name);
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
      return words.size() > 3 && words[3] == "{realm}" && is_route_condition(words.subspan(4));
    }
    const bool writes = action == "set-header" || action == "add-header";
    if (writes && words[0] == "http-request" && is_one_of(kForwardingHeaders, lower(words[2]))) {
      return true;
    }
    if (has_condition(words)) return false;
    std::string line = words[0] + ' ' + action + ' ' + words[2];
    if (action == "del-header" && words.size() == 3) {
      set(std::move(line));
      return true;
    }
    if (!writes || words.size() != 4 || !is_constant(words[3])) return false;
    set(line + ' ' + quoted_word(words[3]));
    return true;
  }

  /// Translates `rspadd Name:\ value`, which HAProxy 2.1 removed.
  bool translate_legacy_header(Words words) {
    if (words.size() != 2) return false;
    const std::size_t colon = words[1].find(':');
    if (colon == std::string::npos) return false;
    const std::string name = words[1].substr(0, colon);
    const std::string_view value = trim(std::string_view{words[1]}.substr(colon + 1));
    if (!consists_of(name, "-_") || !is_constant(value)) return false;
    set((words[0] == "rspadd" ? "http-response add-header " : "http-request add-header ") + name +
        ' ' + quoted_word(value));
    return true;
  }

  /// Translates the options of a server line, such as `ssl verify none`.
  bool translate_server(Words words) {
    if (words.size() < 3 || words[2] != "{host_ipv4}:{port}") return false;
    std::string line = "default-server";
    for (std::size_t i = 3; i < words.size(); ++i) {
      const std::string& word = words[i];
      if (word.starts_with('{') || word == "check" || word == "check-ssl") continue;
      if (word == "id" && i + 1 < words.size() && words[i + 1].starts_with('{')) continue;
      if (is_one_of(kServerFlags, word)) {
        line += ' ' + word;
      } else if (word == "verify" && i + 1 < words.size() && words[i + 1] == "none") {
        line += " verify none";
        ++i;
      } else if (word == "maxconn" && i + 1 < words.size() &&
                 parse_number<unsigned short>(words[i + 1])) {
        line += " maxconn " + words[++i];
      } else {
        return false;
      }
    }
    if (line != "default-server") set(std::move(line));
    return true;
  }

  bool translate_acl(Words words) {
    if (words.size() < 3 || std::ranges::none_of(kBuiltinAclPrefixes, [&](std::string_view name) {
          return words[1].starts_with(name);
        })) {
      return true;
    }
    const std::string_view test = words[2];
    const std::string_view last = words.back();
    if (test == "hdr_end(host)" && (last == "{hostname}" || last == ".{hostname}")) {
      out_.subdomains = true;
      return true;
    }
    return (test == "hdr(host)" && last == "{hostname}") ||
           (test == "path_beg" && last == "{path}") ||
           (test == "hdr(x-marathon-app-id)" && last == "{appId}") ||
           (test == "src" && last == "{network_allowed}") || test == "http_auth(user_{backend})";
  }

  bool translate_redirect(Words words) {
    if (words.size() < 3 || words[1] != "scheme" || words[2] != "https") return false;
    for (const std::string& word : words.subspan(3)) {
      if (word != "code" && word != "301" && word != "302" && !is_one_of(kPlainHttp, word) &&
          !is_one_of(kRouteConditionWords, word)) {
        return false;
      }
    }
    out_.redirect_to_https = true;
    return true;
  }

  Template out_;
};

}  // namespace

Template read_template(std::string_view value) {
  return TemplateReader{}.read(value);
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
      words.back() += line[++i];
    } else {
      words.back() += c;
    }
  }
  return words;
}

}  // namespace muster::edge
