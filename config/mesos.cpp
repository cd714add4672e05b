#include <utility>

#include "config/readers.hpp"

namespace muster::config {
namespace {

/// Returns true if TLS files are set, and plain HTTP would expose a password or a token. Without
/// such a secret, the files may be unused and need not fit a server that also accepts HTTP.
bool implies_tls(const http::Access& access) {
  return has_secret(access) && has_tls_files(access);
}

Verdict read_zookeeper_url(Section& mesos, const std::string& text, Config::Mesos& out) {
  auto url = mesos::ZkUrl::parse(text);
  if (!url && text.starts_with("zk://")) return url.error();
  if (!url || out.zookeeper) return false;
  for (const auto& server : url->servers) {
    mesos.add_peer("masters", Peer::Kind::zookeeper, server.host, server.port);
  }
  out.zookeeper = *std::move(url);
  return true;
}

Verdict read_master_url(Section& mesos, const std::string& text, Config::Mesos& out) {
  const bool is_http = text.starts_with("http://") || text.starts_with("https://");
  if (!is_http) return read_zookeeper_url(mesos, text, out);
  // A parse error quotes the whole URL, which would reveal a password.
  if (text.contains('@')) return false;
  const auto url = http::Url::parse(text);
  if (!url) return url.error();
  mesos.add_peer("masters", Peer::Kind::mesos_master, url->host, url->port);
  out.masters.push_back(*url);
  out.masters_text.push_back(text);
  return true;
}

void read_mesos_agent(Section& mesos, Config::Mesos& out) {
  std::string text;
  mesos.text(
      "agent", text,
      {"URL of the local Mesos agent, for `source = \"agent\"` and the check of its CNI options",
       "`node.agent`; HTTPS with an `agent_*` TLS file and password or token"});
  if (text.contains('@')) {
    mesos.fail(
        "agent",
        "a URL without credentials (use mesos.agent_username and mesos.agent_password_file)");
  }
  if (!text.empty()) {
    const auto url = http::Url::parse(text);
    if (!url) mesos.refuse("agent", url.error());
    mesos.add_peer("agent", Peer::Kind::mesos_agent, url->host, url->port);
    out.agent = *url;
  }
  read_credentials(
      mesos, "agent_",
      {.server = "the Mesos agent", .username_note = "; master credentials are never reused"},
      out.agent_access);
  out.agent_implied_tls = !out.agent && implies_tls(out.agent_access);
}

/// ZooKeeper does not list the masters' scheme, so the configuration must choose it for a secret.
void choose_zookeeper_scheme(const Section& mesos, Config::Mesos& out) {
  if (!out.zookeeper || mesos.has("https") || !has_secret(out.access)) return;
  if (!has_tls_files(out.access)) {
    mesos.refuse("masters",
                 "a zk:// URL does not say whether the password or token is encrypted; set "
                 "mesos.https = true, or mesos.https = false to send it in clear text");
  }
  out.implied_tls = true;
}

}  // namespace

bool has_secret(const http::Access& access) {
  return !access.secret_file.empty() || !access.token_file.empty();
}

bool has_tls_files(const http::Access& access) {
  return !access.ca_file.empty() || !access.cert_file.empty();
}

void read_credentials(Section& section, const std::string& prefix, const CredentialsHelp& help,
                      http::Access& out) {
  const std::string purpose = " for " + help.server;
  section.text(prefix + "username", out.basic_user,
               {"Basic authentication user" + purpose + help.username_note, "none"});
  out.secret_file = section.file(prefix + "password_file", File::Kind::secret,
                                 {"Password file" + purpose, "none"});
  out.token_file = section.file(prefix + "token_file", File::Kind::secret,
                                {help.token.empty() ? "Token file" + purpose : help.token, "none"});
  out.ca_file = section.file(prefix + "ca_file", File::Kind::ca_bundle,
                             {"CA bundle (PEM)" + purpose + help.ca_note, "system CAs"});
  out.cert_file = section.file(prefix + "cert_file", File::Kind::certificate,
                               {"Client certificate (PEM)" + purpose, "none"});
  out.key_file = section.file(prefix + "key_file", File::Kind::private_key,
                              {"Unencrypted client key (PEM)", "none"});
}

void read_mesos(Section mesos, Config::Mesos& out) {
  mesos.each_text("masters",
                  "URLs like \"http://10.0.0.1:5050\", or one like \"zk://10.0.0.1:2181/mesos\"",
                  {"HTTP(S) URLs of Mesos masters (muster follows redirects to the leader), or one "
                   "`zk://host1:2181,host2:2181/mesos` URL",
                   "none (required without gossip)"},
                  [&](const std::string& text) { return read_master_url(mesos, text, out); });
  mesos.choice(
      "observer", {"auto", "yes", "no"}, out.observer,
      {"Whether this node may observe the master and publish its state: `\"auto\"` (if masters are "
       "set), "
       "`\"yes\"` or `\"no\"` (requires gossip). With gossip, one observer publishes and "
       "one is on standby. In large clusters, set `\"no\"` on all but three nodes. Any node with "
       "`masters` still [requests the agent list](configuration.md#agent-list-requests)"});
  std::string mode = "stream";
  mesos.choice("mode", {"stream", "poll"}, mode,
               {"`\"stream\"` subscribes to the operator API, and polls if that is refused or "
                "Mesos predates 1.7. `\"poll\"` polls `/state`"});
  if (mode == "poll") out.mode = mesos::ObserverOptions::Mode::poll;
  mesos.duration("poll_interval", std::chrono::seconds{1}, std::chrono::hours{1}, out.poll_interval,
                 {"Minimum time between polls, `1s` to `1h`. Slow masters are polled less often"});
  out.zookeeper_auth_file =
      mesos.file("zk_auth_file", File::Kind::secret,
                 {"File with `user:password` for ZooKeeper digest authentication", "none"});
  mesos.boolean(
      "https", out.zookeeper_https,
      {"Connect to masters found through ZooKeeper over HTTPS, by host name. A password or "
       "token requires this key, or a TLS file, which selects HTTPS"});
  read_credentials(mesos, "",
                   {.server = "the masters",
                    .token = "Token file, instead of Basic authentication. Sent as `Bearer`, or "
                             "unchanged if it starts with `token=` (DC/OS)",
                    .ca_note = ". Verification cannot be disabled"},
                   out.access);
  std::string source = "master";
  mesos.choice("source", {"master", "agent"}, source,
               {"Source of this node's tasks: `\"master\"`, or `\"agent\"` to poll the local Mesos "
                "agent and publish them directly"});
  out.source_is_agent = source == "agent";
  read_mesos_agent(mesos, out);
  mesos.finish();
  choose_zookeeper_scheme(mesos, out);
}

}  // namespace muster::config
