#pragma once

#include <mutex>
#include <string>
#include <vector>

#include "base/io/unique_fd.hpp"
#include "base/result.hpp"
#include "lb/core/ipset_protocol.hpp"

namespace muster::lb::ipset {

/// A connection to muster-ipset, which systemd starts on demand. Requests are idempotent, so a
/// request is sent again once if the helper exits. Only cancel() is thread-safe.
class Client {
 public:
  explicit Client(std::string socket) : path_{std::move(socket)} {}

  /// Returns the lines that follow `ok`. Blocks for up to `seconds`. Fails with
  /// Errc::no_ipset_helper if the helper is unreachable, EINVAL if it rejects the request, or
  /// ETIMEDOUT; detail() then describes the error.
  Result<std::vector<std::string>> request(const std::string& message, int seconds);

  const std::string& detail() const noexcept { return detail_; }

  /// Aborts the current request and all later ones.
  void cancel();

 private:
  Result<void> connect();
  void disconnect();
  Result<std::string> exchange(const std::string& message, int seconds);

  std::string path_;
  std::string detail_;
  std::mutex mutex_;  // guards the members below
  UniqueFd fd_;
  bool cancelled_ = false;
};

}  // namespace muster::lb::ipset
