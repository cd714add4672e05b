#include <string>
#include <vector>

#include <boost/json.hpp>
#include <doctest/doctest.h>

#include "cli/ask.hpp"
#include "cli/show/edge_response.hpp"
#include "cli/trace/web_request.hpp"

namespace muster::cli {
namespace {

TEST_CASE("a URL is read as browsers read it") {
  struct Row {
    std::string url, host, header, path, target;
  };
  const std::vector<Row> rows{
      {"https://www.example.org/api", "www.example.org", "www.example.org", "/api", "/api"},
      {"HTTP://WWW.example.org", "www.example.org", "www.example.org", "/", "/"},
      {"http://a:8080/B?c=/d#e", "a", "a:8080", "/B", "/B?c=/d"},
      {"https://a?b", "a", "a", "/", "/?b"},
      {"https://a:443/ü b", "a", "a", "/%C3%BC%20b", "/%C3%BC%20b"},
      {"http://[fd00::1]/", "[fd00::1]", "[fd00::1]", "/", "/"},
      {"http://[fd00::1]:81/", "[fd00::1]", "[fd00::1]:81", "/", "/"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.url);
    const auto request = read_url(row.url);
    REQUIRE(request);
    CHECK(request->host == row.host);
    CHECK(request->host_header() == row.header);
    CHECK(request->path == row.path);
    CHECK(request->target == row.target);
  }
  for (const char* wrong :
       {"", "www.example.org", "ftp://a/", "http://", "http:///x", "http://a:x/", "http://a:0/",
        "http://me@a/", "http://a b/", "https://ü.example/"}) {
    CAPTURE(wrong);
    CHECK_FALSE(read_url(wrong));
  }
}

TEST_CASE("a certificate that a client gets is found among the files") {
  const auto edge = boost::json::parse(R"({"certificates": {"served": [
      {"file": "all", "hosts": ["*.example.org", "example.org"], "ends": "2027-01-01"},
      {"file": "old", "hosts": ["www.example.org"], "ends": "2027-01-01"},
      {"file": "new", "hosts": ["www.example.org"], "ends": "2027-04-01"}]}})");
  CHECK(certificate_file(edge, {"*.example.org", "example.org"}, "2027-01-01") == "all");
  CHECK(certificate_file(edge, {"www.example.org"}, "2027-04-01") == "new");
  CHECK(certificate_file(edge, {"www.example.org"}, "2026-04-01").empty());
}

TEST_CASE("an app that is left out is not called good") {
  const auto app = boost::json::parse(
      R"({"left_out": "too long", "instances": [{"endpoint": "10.0.0.1:80", "state": "in"}]})");
  CHECK(describe_app_state(app) == "left out");
}

}  // namespace
}  // namespace muster::cli
