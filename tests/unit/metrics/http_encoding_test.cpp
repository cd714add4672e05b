#include "metrics/http_encoding.hpp"

#include <string>
#include <vector>

#include <boost/beast/zlib/inflate_stream.hpp>
#include <doctest/doctest.h>

using namespace muster::metrics;

namespace {

std::string header(const HttpResponse& response, const std::string& name) {
  for (const auto& [key, value] : response.headers) {
    if (key == name) return value;
  }
  return {};
}

std::string unpacked(const std::string& gzipped) {
  namespace zlib = boost::beast::zlib;
  zlib::inflate_stream inflate;
  std::string text(std::size_t{1} << 20U, '\0');
  zlib::z_params params;
  params.next_in = gzipped.data() + 10;  // the gzip header
  params.avail_in = gzipped.size() - 18;
  params.next_out = text.data();
  params.avail_out = text.size();
  boost::beast::error_code error;
  inflate.write(params, zlib::Flush::finish, error);
  text.resize(params.total_out);
  return text;
}

const std::string kLong(5000, 'x');

}  // namespace

TEST_SUITE_BEGIN("metrics/http_encoding");

TEST_CASE("accepts_gzip follows the Accept-Encoding header") {
  struct Row {
    std::string header;
    bool accepts;
  };
  const std::vector<Row> rows{
      {"", false},
      {"identity", false},
      {"gzip;q=0", false},
      {"gzip; Q=0.000", false},
      {"br, deflate", false},
      {"gzipped", false},
      {",;,", false},
      {"gzip", true},
      {"br, GZIP;q=0.5, *;q=0", true},
      {"x-gzip", true},
      {"deflate, gzip; q=0.01", true},
  };
  for (const Row& row : rows) {
    CAPTURE(row.header);
    CHECK(accepts_gzip(row.header) == row.accepts);
  }
}

TEST_CASE("a compressed response decodes to the same body and has a Vary header") {
  const HttpResponse packed = encode({.body = kLong}, {.gzip = true, .if_none_match = {}});
  CHECK(packed.body.size() < 200);
  CHECK(unpacked(packed.body) == kLong);
  CHECK(header(packed, "Content-Encoding") == "gzip");
  CHECK(header(packed, "Vary") == "Accept-Encoding");
  const HttpResponse plain = encode({.body = kLong}, {});
  CHECK(plain.body == kLong);
  CHECK(header(plain, "Content-Encoding").empty());
  CHECK(header(plain, "Vary") == "Accept-Encoding");
  const HttpResponse brief = encode({.body = "ok\n"}, {.gzip = true, .if_none_match = {}});
  CHECK(brief.body == "ok\n");
  CHECK(header(brief, "Content-Encoding").empty());
}

TEST_CASE("a precompressed response serves clients with and without gzip") {
  HttpResponse shared{.body = kLong};
  compress(shared);
  const std::string packed = shared.gzipped;
  CHECK(unpacked(packed) == kLong);
  CHECK(encode(shared, {.gzip = true, .if_none_match = {}}).body == packed);
  CHECK(encode(shared, {}).body == kLong);
}

TEST_CASE("a matching ETag yields 304, but only for a cacheable response") {
  const HttpResponse kept{.body = kLong, .headers = {{"Cache-Control", "no-cache"}}};
  const std::string tag = header(encode(kept, {}), "ETag");
  REQUIRE(!tag.empty());
  CHECK(header(encode(kept, {.gzip = true, .if_none_match = {}}), "ETag") == tag);
  const HttpResponse same = encode(kept, {.gzip = true, .if_none_match = "\"other\", " + tag});
  CHECK(same.status == 304);
  CHECK(same.body.empty());
  HttpResponse changed = kept;
  changed.body += 'y';
  CHECK(encode(changed, {.gzip = false, .if_none_match = tag}).status == 200);
  CHECK(header(encode({.body = kLong}, {}), "ETag").empty());
  HttpResponse failed = kept;
  failed.status = 503;
  CHECK(encode(failed, {.gzip = false, .if_none_match = tag}).status == 503);
}

TEST_SUITE_END();
