#include <string>
#include <vector>

#include <boost/json.hpp>
#include <doctest/doctest.h>

#include "cli/ask.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/url.hpp"

namespace muster::cli {
namespace {

TEST_CASE("a URL is parsed as a browser parses it") {
  struct Row {
    std::string url, host, header, path, target;
  };
  const std::vector<Row> rows{
      {"https://www.example.org/api", "www.example.org", "www.example.org", "/api", "/api"},
      {"HTTP://WWW.example.org", "www.example.org", "www.example.org", "/", "/"},
      {"http://a:8080/B?c=/d#e", "a", "a:8080", "/B", "/B?c=/d"},
      {"a:81/b", "a", "a:81", "/b", "/b"},
      {"https://a?b", "a", "a", "/", "/?b"},
      {"https://a:443/ü b", "a", "a", "/%C3%BC%20b", "/%C3%BC%20b"},
      {"http://[fd00::1]/", "[fd00::1]", "[fd00::1]", "/", "/"},
      {"http://[fd00::1]:81/", "[fd00::1]", "[fd00::1]:81", "/", "/"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.url);
    const auto url = parse_url(row.url);
    REQUIRE(url);
    CHECK(url->host == row.host);
    CHECK(url->host_header() == row.header);
    CHECK(url->path == row.path);
    CHECK(url->target == row.target);
  }
  for (const char* invalid : {"", "ftp://a/", "http://", "http:///x", "http://a:x/", "http://a:0/",
                              "http://me@a/", "http://a b/", "https://ü.example/"}) {
    CAPTURE(invalid);
    CHECK_FALSE(parse_url(invalid));
  }
}

TEST_CASE("a URL records whether it has a port") {
  CHECK(parse_url("a:80").value().has_port);
  CHECK_FALSE(parse_url("http://[fd00::1]/b:80").value().has_port);
}

TEST_CASE("a served certificate is matched to its file") {
  const auto edge = api::from_json<api::Edge>(boost::json::parse(R"({"certificates": {"served": [
      {"file": "all", "hosts": ["*.example.org", "example.org"], "ends": "2027-01-01"},
      {"file": "old", "hosts": ["www.example.org"], "ends": "2027-01-01"},
      {"file": "new", "hosts": ["www.example.org"], "ends": "2027-04-01"}]}})"));
  CHECK(certificate_file(edge, {"*.example.org", "example.org"}, "2027-01-01") == "all");
  CHECK(certificate_file(edge, {"www.example.org"}, "2027-04-01") == "new");
  CHECK(certificate_file(edge, {"www.example.org"}, "2026-04-01").empty());
}

}  // namespace
}  // namespace muster::cli
