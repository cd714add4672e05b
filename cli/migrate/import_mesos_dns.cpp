#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <utility>

#include "base/endpoint.hpp"
#include "cli/migrate/import_draft.hpp"
#include "config/values.hpp"
#include "dns/core/upstream.hpp"

namespace muster::cli {
namespace {

constexpr std::int64_t kMaxSeconds = std::numeric_limits<std::int32_t>::max();
constexpr std::int64_t kMaxUnsigned = std::numeric_limits<std::uint32_t>::max();
constexpr std::int64_t kMaxTtl = 86400;  // of dns.ttl_seconds

class MesosDnsImporter {
 public:
  MesosDnsImporter(JsonSettings& in, const ImportHints& hints) : in_{in}, hints_{hints} {}

  ImportedConfig run() {
    domain_ = lower_case(name("Domain", in_.text("Domain", "mesos")));
    mesos();
    dns();
    http();
    names();
    for (const char* const own : {"File", "SOASerial"}) in_.find(own);  // of GET /v1/config
    for (const std::string& key : in_.not_asked_for()) {
      out_.note(key, "ignored: not a Mesos-DNS setting");
    }
    return out_.finish();
  }

 private:
  std::string name(const char* key, const std::string& text) const {
    std::string found = without_blanks(text);
    if (!config::is_zone_name(found)) {
      in_.fail(key, "a domain name like \"mesos\", got " + in_toml(text));
    }
    return found;
  }
  // A key that asks for nothing muster has to be told, whatever is in it.
  void needless(const char* key, const char* why) {
    if (in_.find(key) != nullptr) out_.note(key, why);
  }
  // Mesos-DNS takes more than there is here.
  std::int64_t at_most(const char* key, std::int64_t low, std::int64_t most,
                       std::int64_t fallback) {
    const std::int64_t value = in_.integer(key, low, kMaxUnsigned, fallback);
    if (value > most) out_.note(key, "reduced to the maximum, " + std::to_string(most));
    return std::min(value, most);
  }

  void mesos() {
    out_.line("# Generated from a Mesos-DNS configuration.");
    out_.line("[mesos]");
    const bool https = in_.boolean("MesosHTTPSOn", false);
    import_masters(in_, hints_, {domain_, https}, out_);
    const std::string ca = in_.text("CACertFile");
    if (!ca.empty()) out_.set("ca_file", in_toml(ca));
    if (https && ca.empty()) {
      out_.note("mesosHTTPSOn",
                "muster verifies the masters' certificates against the system CA bundle; Mesos-DNS "
                "skipped verification without CACertFile");
    }
    const std::string cert = in_.text("CertFile");
    const std::string key = in_.text("KeyFile");
    if (!cert.empty() && !key.empty()) {
      out_.set("cert_file", in_toml(cert));
      out_.set("key_file", in_toml(key));
      out_.note("KeyFile", "the file must not be accessible to other users (chmod 640)");
    } else if (!cert.empty() || !key.empty()) {
      out_.note(cert.empty() ? "KeyFile" : "CertFile",
                "ignored: CertFile and KeyFile must both be set");
    }
    credentials();
    needless("RefreshSeconds", "not needed: changes are streamed as they happen");
    needless("StateTimeoutSeconds", "not needed");
    needless("ZkDetectionTimeout", "not needed: muster keeps running when no master is reachable");
  }

  void credentials() {
    const std::string kind = lower_case(in_.text("MesosAuthentication"));
    const std::string principal = in_.member("MesosCredentials", "principal");
    (void)in_.member("MesosCredentials", "secret");
    const std::string iam = in_.text("IAMConfigFile");
    if (kind == "iam" || !iam.empty()) {
      out_.note("mesosAuthentication",
                "\"iam\" is not supported; provide a bearer token in mesos.token_file");
    }
    if (kind == "basic" || (kind.empty() && !principal.empty())) {
      constexpr const char* kFile = "/etc/muster/mesos-password";
      out_.set("username", in_toml(principal));
      out_.set("password_file", in_toml(kFile));
      out_.note("mesosCredentials", std::string{"the secret is not copied; write it to "} + kFile);
    } else if (!kind.empty() && kind != "iam") {
      in_.fail("mesosAuthentication", "\"\", \"basic\" or \"iam\", got " + in_toml(kind));
    }
  }

  // Go listens on all addresses where it is told none.
  IpAddress listener(const char* key) {
    std::string text = without_blanks(in_.text(key, "0.0.0.0"));
    if (text.starts_with('[') && text.ends_with(']')) text = text.substr(1, text.size() - 2);
    if (text.empty()) text = "0.0.0.0";
    if (lower_case(text) == "localhost") text = "127.0.0.1";
    const auto address = IpAddress::parse(text);
    if (!address) in_.fail(key, "an address, got " + in_toml(text));
    return *address;
  }

  void dns() {
    out_.line("\n[dns]");
    if (!in_.boolean("DnsOn", true)) out_.set("enabled", "false");
    const auto port = Port::from(static_cast<std::uint64_t>(in_.integer("Port", 1, 65535, 53)));
    listen_ = Endpoint{listener("Listener"), *port};
    out_.set("listen", in_toml(to_string(*listen_)));
    out_.set("domain", in_toml(domain_));
    out_.set("ttl_seconds", std::to_string(at_most("TTL", 0, kMaxTtl, 60)));
    forwards_ = in_.boolean("ExternalOn", true);
    if (forwards_) {
      // Where the file says nothing Mesos-DNS asks 8.8.8.8; an empty list is resolv.conf's servers.
      const auto upstreams = resolvers("Resolvers", in_.texts("Resolvers", {"8.8.8.8"}));
      if (!upstreams.empty()) out_.set("upstreams", list_of(upstreams));
      out_.line(
          "# muster forwards external queries only for private networks. To allow all clients, as "
          "Mesos-DNS does:");
      out_.line("# recursion_from = [\"0.0.0.0/0\", \"::/0\"]");
    } else {
      in_.find("Resolvers");
      out_.set("upstreams", "[]");
    }
    needless("Timeout", "not needed: the timeout is 2.5 s for all upstreams together");
    if (!in_.boolean("RecurseOn", true)) {
      out_.note("recurseon",
                "no equivalent: the RA flag always shows whether external queries are forwarded");
    }
    if (!in_.boolean("SetTruncateBit", true)) {
      out_.note("SetTruncateBit", "no equivalent: truncated responses always have the TC flag");
    }
    // Of Mesos-DNS's fork.
    if (in_.boolean("ResolvSubnetFirst", false)) {
      out_.note("ResolvSubnetFirst", "no equivalent: muster does not sort addresses by subnet");
    }
    needless("ReverseDnsOn", "not needed: muster always serves PTR records for cluster addresses");
  }

  std::vector<std::string> resolvers(const char* key, const std::vector<std::string>& texts) {
    std::vector<std::string> out;
    for (const std::string& given : texts) {
      const std::string text = without_blanks(given);
      const auto upstream = dns::Upstream::parse(text);
      if (!upstream || upstream->tls) {
        in_.fail(key, "addresses like \"8.8.8.8\" or \"8.8.8.8:53\", got " + in_toml(given));
      }
      if (dns::reaches(upstream->endpoint, *listen_)) {
        out_.note(key, text + " ignored: muster itself listens on this address");
      } else {
        out.push_back(text);
      }
    }
    return out;
  }

  void names() {
    if (in_.boolean("EnforceRFC952", false)) out_.set("rfc952", "true");
    const std::int64_t weight = in_.integer("SRVRecordDefaultWeight", 0, 65535, 1);
    if (weight != 1) out_.set("srv_weight", std::to_string(weight));
    if (!in_.boolean("EnumerationOn", true)) out_.set("enumerate", "false");
    ip_sources();
    soa();
    const auto zones = in_.table("ZoneResolvers");
    if (zones.empty()) return;
    if (!forwards_) {
      return out_.note("ZoneResolvers", "ignored, as in Mesos-DNS, because externalon is false");
    }
    out_.line("\n[dns.zones]");
    for (const auto& [zone, servers] : zones) {
      out_.set(in_toml(name("ZoneResolvers", zone)), list_of(resolvers("ZoneResolvers", servers)));
    }
  }

  void ip_sources() {
    if (!in_.has("IPSources")) {
      out_.line(
          "# IPSources \"mesos\" (task status labels) is not supported: Mesos stopped setting them "
          "in 0.26.");
    }
    std::vector<std::string> sources;
    for (const std::string& given : in_.texts("IPSources")) {
      const std::string source = lower_case(without_blanks(given));
      if (source == "netinfo" || source == "host") {
        sources.push_back(source);
      } else {
        out_.note("IPSources",
                  in_toml(source) + " ignored: Mesos stopped reporting these addresses in 0.26");
      }
    }
    if (!sources.empty()) out_.set("ip_sources", list_of(sources));
  }

  void soa() {
    std::string out;
    const auto put = [&](const char* key, const std::string& value) {
      out += (out.empty() ? "" : ", ") + std::string{key} + " = " + value;
    };
    const std::string mname = in_.text("SOAMname");
    std::string rname = in_.text("SOARname");
    std::ranges::replace(rname, '@', '.');
    if (!mname.empty()) put("mname", in_toml(name("SOAMname", mname)));
    if (!rname.empty()) put("rname", in_toml(name("SOARname", rname)));
    struct Time {
      const char* key;
      const char* name;
      std::int64_t fallback;
    };
    for (const Time& time : {Time{"SOARefresh", "refresh", 60}, Time{"SOARetry", "retry", 600},
                             Time{"SOAExpire", "expire", 86400}}) {
      put(time.name, std::to_string(at_most(time.key, 1, kMaxSeconds, time.fallback)));
    }
    out_.line("# Negative responses are cached for 1 s (soa.minimum); Mesos-DNS uses the TTL.");
    out_.line("soa = { " + out + " }");
    needless("SOAMinttl",
             "ignored, as in Mesos-DNS, which uses the TTL instead; muster uses 1 s so that new "
             "names resolve quickly (dns.soa.minimum)");
  }

  void http() {
    const std::int64_t port = in_.integer("HttpPort", 1, 65535, 8123);
    const IpAddress address = listener("HTTPListener");
    if (!in_.boolean("HttpOn", true)) return;
    const Endpoint at{address, *Port::from(static_cast<std::uint64_t>(port))};
    out_.set("http_listen", in_toml(to_string(at)));
  }

  JsonSettings& in_;
  const ImportHints& hints_;
  ImportDraft out_;
  std::string domain_;
  std::optional<Endpoint> listen_;
  bool forwards_ = true;
};

}  // namespace

ImportedConfig import_mesos_dns(JsonSettings& in, const ImportHints& hints) {
  return MesosDnsImporter{in, hints}.run();
}

}  // namespace muster::cli
