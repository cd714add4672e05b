#pragma once

#include <cstdint>
#include <openssl/types.h>
#include <string>

#include "base/io/http/url.hpp"
#include "base/result.hpp"

namespace muster::http {

/// Why a request got no response.
struct Failure {
  enum class Cause : std::uint8_t {
    unreachable,    // no TCP connection
    invalid_files,  // the CA bundle, the client certificate or its key cannot be loaded
    no_tls,         // the server did not respond to the ClientHello with TLS
    tls_rejected,   // one side rejected the other, usually because of its certificate
    tls_closed,     // the server speaks TLS, but closed the connection without an alert
    other,
  };
  Cause cause = Cause::other;
  std::string text;               // for the operator
  bool is_name_mismatch = false;  // the server's certificate is for another host
};

/// The settings that error messages recommend for one kind of server.
struct Advice {
  std::string key_prefix = {};  // of `ca_file` and `cert_file`; if empty, the caller names the CA
  std::string use_tls = "use an https:// URL";
  std::string match_name = {};   // follows an error about the name in the server's certificate
  std::string without_tls = {};  // the alternative if the server has no TLS
};

/// The state of a connection after an error.
struct FailedConnection {
  ErrorCode error;
  bool is_connected = false;  // TCP had connected
  const SSL* tls = nullptr;   // null for plain HTTP
};

/// Returns Failure::cause alone.
Failure::Cause cause_of(const FailedConnection& connection);

/// Only the text of Cause::unreachable contains ": cannot connect: ", and that of a failed
/// verification contains "certificate verify failed". Health rules depend on both.
Failure explain(const FailedConnection& connection, const Url& url, const Access& access,
                const Advice& advice);

}  // namespace muster::http
