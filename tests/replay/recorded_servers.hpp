#pragma once

#include <map>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/json/value.hpp>

#include "dev/http_server.hpp"
#include "tests/replay/history.hpp"

/// Loopback servers that repeat what a real server sent. They take only the transport from the
/// emulator. A request that the recording cannot answer fails the test.
namespace muster::testing::replay {

/// Stands for all Marathon servers behind one load balancer: it responds as the leader did, and
/// with 503 while there was none.
class RecordedMarathon {
 public:
  explicit RecordedMarathon(const boost::asio::any_io_executor& executor);

  /// Ignores the lines that are not Marathon's.
  void apply(const Line& line);
  const std::string& url() const noexcept { return url_; }
  dev::HttpServer& http() noexcept { return http_; }

 private:
  dev::ApiResponse respond(const dev::ApiRequest& request) const;

  dev::HttpServer http_;
  std::string url_;
  std::map<std::string, dev::ApiResponse> responses_;  // by request target
  bool has_leader_ = false;
};

/// The leading Mesos master. A subscriber receives the latest snapshot and all later events.
class RecordedMaster {
 public:
  explicit RecordedMaster(const boost::asio::any_io_executor& executor);

  /// Ignores the lines that are not the master's.
  void apply(const Line& line);
  const std::string& url() const noexcept { return url_; }
  dev::HttpServer& http() noexcept { return http_; }

 private:
  dev::ApiResponse respond(const dev::ApiRequest& request) const;

  dev::HttpServer http_;
  std::string url_;
  std::vector<std::string> stream_;  // starts with SUBSCRIBED
  std::string version_;              // the response to /version
};

}  // namespace muster::testing::replay
