#include "dev/http_text.hpp"

#include <cstdio>
#include <ctime>
#include <fmt/chrono.h>

#include <boost/beast/http/status.hpp>

#include "metrics/gzip.hpp"

namespace muster::dev {

namespace http = boost::beast::http;

namespace {

constexpr std::size_t kGzipMinBytes = 1024;  // libprocess' GZIP_MINIMUM_BODY_LENGTH

std::string http_date() {
  return fmt::format("{:%a, %d %b %Y %T} GMT", fmt::gmtime(std::time(nullptr)));
}

std::string chunk(std::string_view record) {
  const std::string framed = recordio(record);
  char size[20];
  std::snprintf(size, sizeof size, "%zx\r\n", framed.size());
  return size + framed + "\r\n";
}

}  // namespace

std::string status_line(int status) {
  const auto reason = http::obsolete_reason(static_cast<http::status>(status));
  return "HTTP/1.1 " + std::to_string(status) + " " + std::string{reason} +
         "\r\nDate: " + http_date() + "\r\n";
}

std::string render(ApiResponse response, bool may_gzip) {
  std::string head = status_line(response.status);
  for (const auto& [name, value] : response.headers) head += name + ": " + value + "\r\n";
  if (may_gzip && response.body.size() >= kGzipMinBytes) {
    response.body = metrics::gzip(response.body);
    head += "Content-Encoding: gzip\r\n";
  }
  if (!response.content_type.empty()) head += "Content-Type: " + response.content_type + "\r\n";
  head += "Content-Length: " + std::to_string(response.body.size()) + "\r\n\r\n";
  return head + response.body;
}

StreamFormat mesos_stream() {
  return {.head = "Transfer-Encoding: chunked\r\nContent-Type: application/json\r\n\r\n",
          .frame = chunk,
          .end = "0\r\n\r\n"};
}

StreamFormat marathon_stream() {
  return {.head =
              "Expires: 0\r\nCache-Control: no-cache, no-store, must-revalidate\r\n"
              "Pragma: no-cache\r\nContent-Type: text/event-stream;charset=utf-8\r\n"
              "Connection: close\r\n\r\n",
          .frame = [](std::string_view record) { return std::string{record}; },
          .end = ""};
}

}  // namespace muster::dev
