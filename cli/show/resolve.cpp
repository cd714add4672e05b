#include <cstdio>
#include <random>

#include "api/reports.hpp"
#include "api/status.hpp"
#include "cli/ask.hpp"
#include "cli/block_on.hpp"
#include "dns/core/query.hpp"
#include "dns/core/text.hpp"
#include "dns/io/client.hpp"

namespace muster::cli {
namespace {

constexpr Duration kNameLimit{5000};  // the daemon's own forwarder gives up well before that
constexpr std::size_t kFlagsAt = 2;
constexpr unsigned kAuthoritative = 0x04;  // RFC 1035, section 4.1.1
constexpr std::size_t kRcodeAt = 3;
constexpr std::size_t kAnswerCountAt = 6;

Operation query_dns(Endpoint server, std::vector<std::byte> query, std::vector<std::byte>& reply) {
  auto asking = dns::ask(server, std::move(query), kNameLimit);
  auto result = co_await std::move(asking);
  if (result) reply = *std::move(result);
  co_return result.error();
}

// What a reply without an answer means here, and where to look.
std::string explained(unsigned rcode, bool is_forwarded, const ResolveOptions& options) {
  constexpr unsigned kServfail = 2;
  constexpr unsigned kNxdomain = 3;
  constexpr unsigned kRefused = 5;
  switch (rcode) {
    case 0:
      return "the name exists but has no " + options.type + " record";
    case kServfail:
      return "SERVFAIL: no upstream has answered an external name, or the cluster state is not "
             "available yet; check the dns and ready lines of `muster status`";
    case kNxdomain:
      if (is_forwarded) {
        return "NXDOMAIN: the name is outside the cluster, and the upstream that responded first "
               "does not know it; query each upstream with --server, and if only one knows the "
               "domain, add that one to dns.zones";
      }
      return "NXDOMAIN: the name does not exist; run `muster records FILTER` to search for similar "
             "names";
    case kRefused:
      return "REFUSED: the name is outside the cluster, and dns.upstreams is empty or "
             "dns.recursion_from excludes this client";
    default:
      return "the response contains no answer";
  }
}

}  // namespace

std::optional<Endpoint> dns_server_of(const Endpoint& daemon) {
  const auto dns = fetch_or_empty<api::Status>({daemon}, "/v1/status").dns;
  const auto* const addresses = std::get_if<api::Strings>(&dns.listen);
  if (addresses == nullptr || addresses->empty()) return std::nullopt;
  auto endpoint = Endpoint::parse(addresses->front());
  if (endpoint && endpoint->address.is_unspecified()) endpoint->address = daemon.address;
  return endpoint;
}

Result<std::vector<std::byte>> ask_dns(const Endpoint& server, std::vector<std::byte> query) {
  std::vector<std::byte> reply;
  const ErrorCode error = block_on(query_dns(server, std::move(query), reply), kNameLimit).error;
  if (error) return error;
  return reply;
}

int resolve(const Target& target, const ResolveOptions& options) {
  const auto name = dns::Name::parse(options.name);
  if (!name) return complain("\"" + options.name + "\" is not a domain name", kUsage);
  const bool number =
      !options.type.empty() && options.type.find_first_not_of("0123456789") == std::string::npos;
  const auto type = dns::parse_type((number ? "TYPE" : "") + options.type);
  if (!type) {
    return complain("\"" + options.type + "\" is not a record type like A, AAAA, SRV or PTR",
                    kUsage);
  }
  const auto server = options.server ? options.server : dns_server_of(target.daemon);
  if (!server) {
    return complain("cannot get the DNS address from the daemon at " + to_string(target.daemon) +
                    "; check that it is running with DNS enabled, or use --server");
  }
  dns::QueryOptions query;
  query.id = static_cast<std::uint16_t>(std::random_device{}());
  const auto reply = ask_dns(*server, dns::make_query(*name, *type, query));
  if (!reply) {
    return complain("no response from " + to_string(*server) + ": " + reply.error().message());
  }
  if (!target.json) print(dns::reply_text(*reply) + ";; from " + to_string(*server) + '\n');
  const auto octet = [&](std::size_t at) { return std::to_integer<unsigned>((*reply)[at]); };
  if (reply->size() < dns::kHeaderSize) return kFailed;
  const unsigned rcode = octet(kRcodeAt) & 0x0FU;
  const bool answered = (octet(kAnswerCountAt) << 8U | octet(kAnswerCountAt + 1)) != 0;
  if (target.json) {
    api::Resolution result{
        to_string(*server), dns::rcode_text(static_cast<std::uint16_t>(rcode)), {}};
    for (auto& record : dns::answer_texts(*reply)) {
      result.answers.push_back({record.name, record.type, record.data});
    }
    print_json(api::to_json(result));
  }
  if (rcode == 0 && answered) return kGood;
  const bool is_forwarded = !options.server && (octet(kFlagsAt) & kAuthoritative) == 0;
  return complain(explained(rcode, is_forwarded, options));
}

}  // namespace muster::cli
