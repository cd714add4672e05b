#include "daemon/http/responses.hpp"

#include "daemon/runtime.hpp"

namespace muster::daemon {

HttpResponse list_response(api::JsonText text) {
  const std::uint64_t content = text.content_hash();
  return {.body = text.take(), .content = content};
}

Cost cost_of(std::size_t items) {
  constexpr std::size_t kMaxLittleItems = 128;  // a third of a millisecond
  if (items > kMaxLookupItems) return Cost::listing;
  return items > kMaxLittleItems ? Cost::some : Cost::little;
}

HttpResponse text_response(std::string body, unsigned status) {
  return {status, "text/plain; charset=utf-8", std::move(body), {}};
}

Reply text_reply(unsigned status, const std::string& line) {
  return {[status, body = line + '\n'] { return text_response(body, status); }, Cost::none};
}

Reply not_ready_reply(const Runtime& runtime) {
  std::string line = "this node is not ready";
  for (const std::string& reason : runtime.readiness_failures()) line += ": " + reason;
  return text_reply(503, line);
}

Reply cacheable(Reply reply) {
  reply.make = [make = std::move(reply.make)] {
    HttpResponse response = make();
    response.headers.emplace_back("Cache-Control", "no-cache");
    return response;
  };
  return reply;
}

}  // namespace muster::daemon
