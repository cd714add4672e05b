#include "base/io/http/url.hpp"

#include <algorithm>

#include <boost/url/parse.hpp>
#include <boost/url/url_view.hpp>

#include "base/problems.hpp"
#include "base/redact.hpp"

namespace muster::http {
namespace {

Result<Url, std::string> parse_url(std::string_view text, bool allow_path) {
  const std::string given = in_quotes(mask_url_credentials(text));
  const std::string wanted = "; expected http://host:port or https://host:port";
  if (text.starts_with("zk://")) {
    return given + " is a ZooKeeper URL" + wanted;
  }
  if (!allow_path && text.find(",http") != std::string_view::npos) {
    return given + " contains several URLs; write each as a separate item of a list";
  }
  const auto url = boost::urls::parse_uri(boost::core::string_view{text.data(), text.size()});
  if (!url) return given + " is not a URL" + wanted;
  const bool tls = url->scheme() == "https";
  if (!tls && url->scheme() != "http") return given + " has an unsupported scheme" + wanted;
  if (url->has_userinfo())
    return given + " must not contain credentials; use the username and password_file settings";
  std::string path{url->encoded_path().data(), url->encoded_path().size()};
  path.resize(path.find_last_not_of('/') + 1);
  if ((!path.empty() && !allow_path) || url->has_query() || url->has_fragment()) {
    return given + " must not have a " + (allow_path ? "" : "path, ") + "query or fragment" +
           wanted;
  }
  std::string port_text = url->port();
  if (allow_path && !url->has_port()) port_text = tls ? "443" : "80";
  const auto port = port_text.empty() ? std::nullopt : Port::parse(port_text);
  if (!port) return given + " has no port from 1 to 65535" + wanted;
  // Without the brackets of an IPv6 address, which no resolver wants.
  const std::string host = url->host_address();
  const bool printable =
      std::all_of(host.begin(), host.end(), [](char c) { return c > ' ' && c < '\x7F'; });
  if (host.empty() || host.size() > 253 || !printable) return given + " has no valid host" + wanted;
  return Url{tls, host, *port, path};
}

}  // namespace

Result<Url, std::string> Url::parse(std::string_view text) {
  return parse_url(text, false);
}

Result<Url, std::string> Url::parse_with_path(std::string_view text) {
  return parse_url(text, true);
}

std::string to_string(const Url& url) {
  const bool v6 = url.host.find(':') != std::string::npos;
  return std::string{url.tls ? "https://" : "http://"} + (v6 ? "[" + url.host + "]" : url.host) +
         ':' + std::to_string(url.port.number()) + url.path;
}

}  // namespace muster::http
