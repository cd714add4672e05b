#include "metrics/http_encoding.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <utility>

#include <boost/json/serialize.hpp>

#include "base/fields.hpp"
#include "base/text.hpp"
#include "metrics/gzip.hpp"

namespace muster::metrics {
namespace {

constexpr std::size_t kMinCompressedBytes = 1024;  // a smaller body fits in one packet

/// Returns true for a quality value of zero, such as `q=0` or `q=0.000`.
bool has_zero_quality(std::string_view parameter) {
  const std::string text = ascii_lower(parameter);
  return text.starts_with("q=0") && text.find_first_not_of("0.", 2) == std::string::npos;
}

/// The ETag is weak, because the compressed body shares it.
std::string etag_of(std::string_view body) {
  const std::uint64_t hash = std::hash<std::string_view>{}(body);
  std::array<char, 16> digits{};
  const auto end = std::to_chars(digits.data(), digits.data() + digits.size(), hash, 16).ptr;
  return "W/\"" + std::string{digits.data(), end} + '"';
}

bool is_cacheable(const HttpResponse& response) {
  return response.status == 200 &&
         std::ranges::find(response.headers,
                           std::pair<std::string, std::string>{"Cache-Control", "no-cache"}) !=
             response.headers.end();
}

}  // namespace

bool accepts_gzip(std::string_view accept_encoding) {
  while (!accept_encoding.empty()) {
    std::string_view entry = trim(take_field(accept_encoding, ','));
    const std::string coding = ascii_lower(trim(take_field(entry, ';')));
    if (coding == "gzip" || coding == "x-gzip") return !has_zero_quality(trim(entry));
  }
  return false;
}

bool accepts_json(std::string_view accept) {
  while (!accept.empty()) {
    std::string_view entry = trim(take_field(accept, ','));
    if (ascii_lower(trim(take_field(entry, ';'))) == "application/json")
      return !has_zero_quality(trim(entry));
  }
  return false;
}

HttpResponse error_as_json(HttpResponse response) {
  constexpr unsigned kFirstError = 400;
  if (response.status < kFirstError || !response.content_type.starts_with("text/plain")) {
    return response;
  }
  while (!response.body.empty() && response.body.back() == '\n') response.body.pop_back();
  response.body =
      "{\"error\":" + boost::json::serialize(boost::json::string_view{response.body}) + "}\n";
  response.content_type = "application/json";
  return response;
}

void compress(HttpResponse& response) {
  if (response.body.size() >= kMinCompressedBytes) response.gzipped = gzip(response.body);
}

HttpResponse encode(HttpResponse response, const Encoding& encoding) {
  if (is_cacheable(response)) {
    const std::string tag = etag_of(response.body);
    response.headers.emplace_back("ETag", tag);
    if (encoding.if_none_match.contains(tag)) {
      response.status = 304;
      response.body.clear();
    }
  }
  std::string gzipped = std::exchange(response.gzipped, {});
  if (response.body.size() < kMinCompressedBytes) return response;
  response.headers.emplace_back("Vary", "Accept-Encoding");
  if (encoding.gzip) {
    response.body = gzipped.empty() ? gzip(response.body) : std::move(gzipped);
    response.headers.emplace_back("Content-Encoding", "gzip");
  }
  return response;
}

}  // namespace muster::metrics
