#pragma once

#include <string>
#include <string_view>

#include "metrics/http_server.hpp"

namespace muster::metrics {

/// The request headers that affect the encoding of the response.
struct Encoding {
  bool gzip = false;
  std::string if_none_match;  // the ETags that the client has cached
};

/// Returns true if an Accept-Encoding header allows gzip (RFC 9110 §12.5.3).
bool accepts_gzip(std::string_view accept_encoding);

/// Returns true if an Accept header lists JSON. Such a client also receives errors as JSON.
bool accepts_json(std::string_view accept);
/// Converts a plain-text error to `{"error": "…"}`. Returns other responses unchanged.
HttpResponse error_as_json(HttpResponse response);

/// Compresses the body in advance, for a response that many clients share. encode() reuses the
/// result.
void compress(HttpResponse& response);

/// Adds an ETag to a cacheable response (`Cache-Control: no-cache`), and turns the response into a
/// 304 if the client has that ETag. Otherwise compresses a large body. Call it on the worker pool,
/// because it takes time proportional to the body.
HttpResponse encode(HttpResponse response, const Encoding& encoding);

}  // namespace muster::metrics
