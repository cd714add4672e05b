#include "base/io/http/url.hpp"
#include "config/readers.hpp"

namespace muster::config {

void read_marathon(Section marathon, Config::Marathon& out) {
  marathon.each_text(
      "urls", "URLs like \"http://10.0.0.1:8080\"",
      {"HTTP(S) URLs of all instances of each [Marathon](../guides/mesos.md#marathon); "
       "one node connects for the cluster. `[]` disables the discovery",
       "discovered through Mesos"},
      [&](const std::string& text) -> Verdict {
        // A parse error quotes the whole URL, which would reveal a password.
        if (text.contains('@')) return false;
        const auto url = http::Url::parse_with_path(text);
        if (!url) return url.error();
        marathon.add_peer("urls", Peer::Kind::marathon, url->host, url->port);
        out.urls.push_back(*url);
        return true;
      });
  out.discovers = !marathon.has("urls");
  read_credentials(marathon, "", {.server = "Marathon"}, out.access);
  marathon.finish();
}

}  // namespace muster::config
