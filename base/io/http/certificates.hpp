#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/ssl/context.hpp>

#include "base/io/http/validity.hpp"

namespace muster::http {

/// Nothing if it cannot be told.
std::optional<Validity> validity_of(const X509* certificate);

/// What TLS to a server is made with, from files that may be renewed while we run.
class Certificates {
 public:
  struct Files {
    std::string ca;    // PEM; empty: the system's
    std::string cert;  // PEM of the client's chain; empty: none is shown
    std::string key;   // PEM of its key
  };

  using Times = std::vector<std::filesystem::file_time_type>;

  explicit Certificates(Files files) : files_{std::move(files)} {}

  /// Reads the files if any is new since the last time; else does nothing. Reading the system's
  /// takes tens of milliseconds: call it on a worker. No session may be using context() meanwhile.
  /// Returns what is wrong, or nothing; what was read before is kept then.
  std::string load();

  /// Once load() has succeeded.
  boost::asio::ssl::context& context() { return *context_; }
  /// Of the client's certificate.
  const std::optional<Validity>& client() const noexcept { return client_; }
  /// The modification times of the files that are loaded.
  const Times& version() const noexcept { return read_; }

 private:
  Times times() const;

  const Files files_;
  Times read_;
  std::unique_ptr<boost::asio::ssl::context> context_;
  std::optional<Validity> client_;
};

}  // namespace muster::http
