// The shared HTTP client: its request headers, and gzip responses.

#include <chrono>
#include <string>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <doctest/doctest.h>

#include "base/io/http/ask.hpp"
#include "base/io/http/gzip_decoder.hpp"
#include "metrics/gzip.hpp"
#include "tests/unit/mesos/scripted_master.hpp"

using namespace muster;
using namespace muster::http;
using namespace muster::mesos::testing;

namespace {

constexpr Duration kTimeout{20'000};

struct Exchange {
  std::string request;
  std::string body;
  std::string error;
};

boost::asio::awaitable<void> get(ScriptedMaster& server, std::size_t max_bytes, Exchange& result) {
  HttpSession session{co_await boost::asio::this_coro::executor,
                      *Url::parse_with_path(server.url() + "/service/marathon"), nullptr};
  std::vector addresses{*IpAddress::parse("127.0.0.1")};
  const auto connected = co_await session.connect(std::move(addresses), kTimeout);
  CHECK(connected);
  HttpRequest request;
  request.target = "/service/marathon/v2/apps";
  request.accept_gzip = true;
  const auto head = co_await session.ask(std::move(request), kTimeout);
  result.error = co_await read_answer(session, *head, result.body, {max_bytes, kTimeout});
  result.request = server.requests.at(0);
  server.stop();
  co_await server.join();
}

Exchange fetch(const std::string& headers, const std::string& body, std::size_t max_bytes) {
  boost::asio::io_context context;
  ScriptedMaster server{context};
  server.script = {{.pieces = {answer("200 OK", headers, body)}}};
  Exchange result;
  boost::asio::co_spawn(context, get(server, max_bytes, result),
                        [](const std::exception_ptr& failure) { CHECK_FALSE(failure); });
  context.run();
  return result;
}

Exchange fetch_gzip(const std::string& body, std::size_t max_bytes = 1'000'000) {
  return fetch("Content-Encoding: gzip\r\n", body, max_bytes);
}

std::string numbers(int count) {
  std::string text;
  for (int i = 0; i < count; ++i) text += std::to_string(i) + ',';
  return text;
}

}  // namespace

TEST_CASE("a request has a Host header without a path, and can accept gzip") {
  const Exchange exchange = fetch("", "plain", 5);
  const std::size_t host = exchange.request.find("Host: 127.0.0.1:");
  REQUIRE(host != std::string::npos);
  CHECK(exchange.request.find('/', host) > exchange.request.find('\r', host));
  CHECK(exchange.request.contains("Accept-Encoding: gzip\r\n"));
  CHECK(exchange.body == "plain");
}

TEST_CASE("a gzip response is decoded") {
  for (const std::string& text : {std::string{}, numbers(50'000), std::string(500'000, 'a')}) {
    const Exchange exchange = fetch_gzip(metrics::gzip(text), text.size());
    CHECK(exchange.error == "");
    CHECK((exchange.body == text));
  }
}

TEST_CASE("the size limit applies to the decoded bytes") {
  const Exchange exchange = fetch_gzip(metrics::gzip(std::string(500'000, 'a')), 100'000);
  CHECK(exchange.error.contains("100000"));
  CHECK(exchange.body.size() <= 100'000);
}

TEST_CASE("a truncated or corrupt gzip response is an error") {
  const std::string valid = metrics::gzip(numbers(100));
  for (const std::size_t at :
       {std::size_t{0}, std::size_t{12}, valid.size() / 2, valid.size() - 5, valid.size() - 1}) {
    CAPTURE(at);
    CHECK(fetch_gzip(valid.substr(0, at)).error != "");
    std::string corrupt = valid;
    corrupt[at] ^= 1;
    CHECK(fetch_gzip(corrupt).error != "");
  }
  CHECK(fetch_gzip(valid + 'x').error != "");
  CHECK(fetch_gzip(valid + valid).error != "");
}

TEST_CASE("gzip input with optional header fields can arrive byte by byte") {
  const std::string text = numbers(1000);
  std::string input = metrics::gzip(text);
  input[3] = 0x1e;  // an extra field, a name, a comment and a header checksum
  input.insert(10, std::string{"\2\0xxname\0comment\0", 17});
  const auto checksum = crc32(0, reinterpret_cast<const Bytef*>(input.data()), 27);
  input.insert(27, std::string{static_cast<char>(checksum), static_cast<char>(checksum >> 8U)});
  GzipDecoder decoder;
  std::string decoded;
  std::string buffer(7, '\0');
  for (const char byte : input) {
    CHECK_FALSE(decoder.complete());
    decoder.feed({&byte, 1});
    for (auto size = decoder.read(buffer); size != 0; size = decoder.read(buffer)) {
      REQUIRE(size);
      decoded.append(buffer, 0, *size);
    }
  }
  CHECK(decoder.complete());
  CHECK(decoded == text);
}
