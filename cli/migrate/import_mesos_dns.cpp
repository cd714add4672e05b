#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>

#include "base/endpoint.hpp"
#include "base/text.hpp"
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
    domain_ = ascii_lower(domain_name("Domain", in_.text("Domain", "mesos")));
    write_mesos();
    write_dns();
    write_http();
    write_records();
    // These keys appear in the output of GET /v1/config, but are not settings.
    for (const char* const key : {"File", "SOASerial"}) in_.find(key);
    for (const std::string& key : in_.unread_keys()) {
      out_.note(key, "ignored: not a Mesos-DNS setting");
    }
    return out_.finish();
  }

 private:
  std::string domain_name(const char* key, const std::string& text) const {
    std::string found{trim(text)};
    if (!config::is_zone_name(found)) {
      in_.fail(key, "a domain name like \"mesos\", got " + toml_string(text));
    }
    return found;
  }
  // Adds a note if the key is present, whatever its value.
  void note_if_present(const char* key, const char* reason) {
    if (in_.find(key) != nullptr) out_.note(key, reason);
  }
  // Reads an integer for which Mesos-DNS has a higher maximum than muster.
  std::int64_t clamped_integer(const char* key, std::int64_t low, std::int64_t maximum,
                               std::int64_t fallback) {
    const std::int64_t value = in_.integer(key, low, kMaxUnsigned, fallback);
    if (value > maximum) out_.note(key, "reduced to the maximum, " + std::to_string(maximum));
    return std::min(value, maximum);
  }

  void write_mesos() {
    out_.line("# Generated from a Mesos-DNS configuration.");
    out_.line("[mesos]");
    const bool https = in_.boolean("MesosHTTPSOn", false);
    const bool is_plain_http = import_masters(in_, hints_, {domain_, https}, out_);
    const bool has_secret = write_credentials();
    if (is_plain_http && has_secret) {
      // muster rejects TLS files that would leave a secret unprotected.
      for (const char* const key : {"CACertFile", "CertFile", "KeyFile"}) {
        if (in_.text(key).empty()) continue;
        out_.note(key, "ignored: without mesosHTTPSOn, the credentials are sent in clear text");
      }
    } else {
      write_tls_files(https);
    }
    note_if_present("RefreshSeconds", "not needed: changes are streamed as they happen");
    note_if_present("StateTimeoutSeconds", "not needed");
    note_if_present("ZkDetectionTimeout",
                    "not needed: muster keeps running when no master is reachable");
  }

  void write_tls_files(bool https) {
    const std::string ca = in_.text("CACertFile");
    if (!ca.empty()) out_.set("ca_file", toml_string(ca));
    if (https && ca.empty()) {
      out_.note("mesosHTTPSOn",
                "muster verifies the masters' certificates against the system CA bundle; Mesos-DNS "
                "skipped verification without CACertFile");
    }
    const std::string cert = in_.text("CertFile");
    const std::string key = in_.text("KeyFile");
    if (!cert.empty() && !key.empty()) {
      out_.set("cert_file", toml_string(cert));
      out_.set("key_file", toml_string(key));
      out_.note("KeyFile", "the file must not be accessible to other users (chmod 640)");
    } else if (!cert.empty() || !key.empty()) {
      out_.note(cert.empty() ? "KeyFile" : "CertFile",
                "ignored: CertFile and KeyFile must both be set");
    }
  }

  // Returns true if the masters need a password or a token.
  bool write_credentials() {
    const std::string kind = ascii_lower(in_.text("MesosAuthentication"));
    const std::string principal = in_.member("MesosCredentials", "principal");
    (void)in_.member("MesosCredentials", "secret");
    const std::string iam = in_.text("IAMConfigFile");
    if (kind == "iam" || !iam.empty()) {
      out_.note("mesosAuthentication",
                "\"iam\" is not supported; write token=TOKEN to the file in mesos.token_file, and "
                "renew the token before it expires");
    }
    if (kind == "basic" || (kind.empty() && !principal.empty())) {
      constexpr const char* kFile = "/etc/muster/mesos-password";
      out_.set("username", toml_string(principal));
      out_.set("password_file", toml_string(kFile));
      out_.note("mesosCredentials", std::string{"the secret is not copied; write it to "} + kFile);
    } else if (!kind.empty() && kind != "iam") {
      in_.fail("mesosAuthentication", "\"\", \"basic\" or \"iam\", got " + toml_string(kind));
    }
    return !kind.empty() || !principal.empty() || !iam.empty();
  }

  // In Go, an empty address means all addresses.
  IpAddress listener(const char* key) {
    std::string text{trim(in_.text(key, "0.0.0.0"))};
    if (text.starts_with('[') && text.ends_with(']')) text = text.substr(1, text.size() - 2);
    if (text.empty()) text = "0.0.0.0";
    if (ascii_lower(text) == "localhost") text = "127.0.0.1";
    const auto address = IpAddress::parse(text);
    if (!address) in_.fail(key, "an address, got " + toml_string(text));
    return *address;
  }

  void write_dns() {
    out_.line("\n[dns]");
    if (!in_.boolean("DnsOn", true)) out_.set("enabled", "false");
    const auto port = Port::from(static_cast<std::uint64_t>(in_.integer("Port", 1, 65535, 53)));
    listen_ = Endpoint{listener("Listener"), *port};
    out_.set("listen", toml_string(to_string(*listen_)));
    out_.set("domain", toml_string(domain_));
    out_.set("ttl_seconds", std::to_string(clamped_integer("TTL", 0, kMaxTtl, 60)));
    forwards_ = in_.boolean("ExternalOn", true);
    if (forwards_) {
      // The default of Mesos-DNS is 8.8.8.8, and an empty list selects the servers in resolv.conf.
      const auto upstreams = resolvers("Resolvers", in_.texts("Resolvers", {"8.8.8.8"}));
      if (!upstreams.empty()) out_.set("upstreams", toml_array(upstreams));
      out_.line(
          "# muster forwards external queries only for private networks. To allow all clients, as "
          "Mesos-DNS does:");
      out_.line("# recursion_from = [\"0.0.0.0/0\", \"::/0\"]");
    } else {
      in_.find("Resolvers");
      out_.set("upstreams", "[]");
    }
    note_if_present("Timeout", "not needed: the timeout is 4.8 s for all upstreams together");
    if (!in_.boolean("RecurseOn", true)) {
      out_.note("recurseon",
                "no equivalent: the RA flag always shows whether external queries are forwarded");
    }
    if (!in_.boolean("SetTruncateBit", true)) {
      out_.note("SetTruncateBit", "no equivalent: truncated responses always have the TC flag");
    }
    // These two settings exist only in a fork of Mesos-DNS.
    if (in_.boolean("ResolvSubnetFirst", false)) {
      out_.note("ResolvSubnetFirst", "no equivalent: muster does not sort addresses by subnet");
    }
    note_if_present("ReverseDnsOn",
                    "not needed: muster always serves PTR records for cluster addresses");
  }

  std::vector<std::string> resolvers(const char* key, const std::vector<std::string>& texts) {
    std::vector<std::string> out;
    for (const std::string& given : texts) {
      const std::string text{trim(given)};
      const auto upstream = dns::Upstream::parse(text);
      if (!upstream || upstream->tls) {
        in_.fail(key, "addresses like \"8.8.8.8\" or \"8.8.8.8:53\", got " + toml_string(given));
      }
      if (dns::reaches(upstream->endpoint, *listen_)) {
        out_.note(key, text + " ignored: muster itself listens on this address");
      } else {
        out.push_back(text);
      }
    }
    return out;
  }

  void write_records() {
    if (in_.boolean("EnforceRFC952", false)) out_.set("rfc952", "true");
    const std::int64_t weight = in_.integer("SRVRecordDefaultWeight", 0, 65535, 1);
    if (weight != 1) out_.set("srv_weight", std::to_string(weight));
    if (!in_.boolean("EnumerationOn", true)) out_.set("enumerate", "false");
    write_ip_sources();
    write_soa();
    const auto zones = in_.table("ZoneResolvers");
    if (zones.empty()) return;
    if (!forwards_) {
      return out_.note("ZoneResolvers", "ignored, as in Mesos-DNS, because externalon is false");
    }
    if (std::ranges::any_of(zones, [](const auto& zone) { return zone.second.size() > 1; })) {
      out_.line("# Query a zone's servers in their listed order, as Mesos-DNS does.");
      out_.set("forward", toml_string("ordered"));
    }
    out_.line("\n[dns.zones]");
    for (const auto& [zone, servers] : zones) {
      out_.set(toml_string(domain_name("ZoneResolvers", zone)),
               toml_array(resolvers("ZoneResolvers", servers)));
    }
  }

  void write_ip_sources() {
    if (!in_.has("IPSources")) {
      out_.line(
          "# IPSources \"mesos\" (task status labels) is not supported: Mesos stopped setting them "
          "in 0.26.");
    }
    std::vector<std::string> sources;
    for (const std::string& given : in_.texts("IPSources")) {
      const std::string source = ascii_lower(trim(given));
      if (source == "netinfo" || source == "host") {
        sources.push_back(source);
      } else {
        out_.note("IPSources", toml_string(source) +
                                   " ignored: Mesos stopped reporting these addresses in 0.26");
      }
    }
    if (!sources.empty()) out_.set("ip_sources", toml_array(sources));
  }

  void write_soa() {
    std::string out;
    const auto put = [&](const char* key, const std::string& value) {
      out += (out.empty() ? "" : ", ") + std::string{key} + " = " + value;
    };
    const std::string mname = in_.text("SOAMname");
    std::string rname = in_.text("SOARname");
    std::ranges::replace(rname, '@', '.');
    if (!mname.empty()) put("mname", toml_string(domain_name("SOAMname", mname)));
    if (!rname.empty()) put("rname", toml_string(domain_name("SOARname", rname)));
    struct Time {
      const char* key;
      const char* name;
      std::int64_t fallback;
    };
    for (const Time& time : {Time{"SOARefresh", "refresh", 60}, Time{"SOARetry", "retry", 600},
                             Time{"SOAExpire", "expire", 86400}}) {
      put(time.name, std::to_string(clamped_integer(time.key, 1, kMaxSeconds, time.fallback)));
    }
    out_.line("# Negative responses are cached for 1 s (soa.minimum); Mesos-DNS uses the TTL.");
    out_.line("soa = { " + out + " }");
    note_if_present(
        "SOAMinttl",
        "ignored, as in Mesos-DNS, which uses the TTL instead; muster uses 1 s so that new "
        "names resolve quickly (dns.soa.minimum)");
  }

  void write_http() {
    const std::int64_t port = in_.integer("HttpPort", 1, 65535, 8123);
    const IpAddress address = listener("HTTPListener");
    if (!in_.boolean("HttpOn", true)) return;
    const Endpoint endpoint{address, *Port::from(static_cast<std::uint64_t>(port))};
    out_.set("http_listen", toml_string(to_string(endpoint)));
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
