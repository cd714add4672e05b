#include "base/io/http/url.hpp"
#include "config/config_values.hpp"

namespace muster::daemon {

void read_marathon(Section marathon, Config::Marathon& out) {
  marathon.each_text("urls", "URLs like \"http://10.0.0.1:8080\"",
                     {"HTTP(S) URLs of all instances of each Marathon. Enables [Marathon health "
                      "checks](vips.md); one node connects for the cluster",
                      "none"},
                     [&](const std::string& text) -> Verdict {
                       // What is said of a wrong URL has all of it: none with a password.
                       if (text.find('@') != std::string::npos) return false;
                       const auto url = http::Url::parse_with_path(text);
                       if (!url) return url.error();
                       out.urls.push_back(text);
                       return true;
                     });
  marathon.text("username", out.username, {"Basic authentication user for Marathon", "none"});
  marathon.path("password_file", out.password_file, {"Password file for Marathon", "none"});
  marathon.path("token_file", out.token_file, {"Token file for Marathon", "none"});
  marathon.path("ca_file", out.ca_file, {"CA bundle (PEM) for Marathon", "system CAs"});
  marathon.path("cert_file", out.cert_file, {"Client certificate (PEM) for Marathon", "none"});
  marathon.path("key_file", out.key_file, {"Unencrypted client key (PEM)", "none"});
  marathon.finish();
}

}  // namespace muster::daemon
