#include "base/io/http/failure.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <boost/asio/error.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/beast/http/error.hpp>

namespace muster::http {
namespace {

bool is_tls_alert(const ErrorCode& error) {
  return error.category() == boost::asio::error::get_ssl_category() &&
         ERR_GET_REASON(static_cast<unsigned>(error.value())) >= SSL_AD_REASON_OFFSET;
}

bool is_closed_by_server(const ErrorCode& error) {
  return error == boost::asio::error::connection_reset ||
         error == boost::asio::error::broken_pipe || error == boost::asio::error::eof ||
         error == boost::asio::ssl::error::stream_truncated ||
         error == boost::beast::http::error::end_of_stream;
}

bool is_name_mismatch(long result) {
  return result == X509_V_ERR_HOSTNAME_MISMATCH || result == X509_V_ERR_IP_ADDRESS_MISMATCH;
}

std::string verification_advice(long result, const Url& url, const Access& access,
                                const Advice& advice) {
  const std::string ca_key = advice.key_prefix + "ca_file";
  if (is_name_mismatch(result)) {
    return "the certificate is not valid for " + url.host + "; " + advice.match_name;
  }
  if (result == X509_V_ERR_CERT_HAS_EXPIRED || result == X509_V_ERR_CERT_NOT_YET_VALID) {
    return "check the dates of the server's certificate and of the CA in " + ca_key +
           ", and this node's clock";
  }
  if (access.ca_file.empty()) return "set " + ca_key + " to the server's root CA";
  return ca_key + " must contain the server's root CA";
}

std::string client_certificate_advice(const Access& access, const Advice& advice) {
  const std::string key = advice.key_prefix + "cert_file";
  if (access.cert_file.empty()) return "if the server requires a client certificate, set " + key;
  return "check that " + key + " is current, is signed by the server's CA, and names this node";
}

std::string describe(const FailedConnection& connection, const Url& url, const Access& access,
                     const Advice& advice) {
  const std::string error = connection.error.message();
  if (!connection.is_connected) return "cannot connect: " + error;
  if (connection.tls == nullptr) {
    // Mesos resets a plain connection to a TLS port. Other servers close it, or send an alert.
    const bool may_require_tls = is_closed_by_server(connection.error) ||
                                 connection.error == boost::beast::http::error::bad_version;
    return "no response: " + error +
           (may_require_tls ? "; if the server requires TLS, " + advice.use_tls : "");
  }
  const std::string handshake = "the TLS handshake failed: ";
  if (const long result = SSL_get_verify_result(connection.tls); result != X509_V_OK) {
    std::string text =
        handshake + "certificate verify failed: " + X509_verify_cert_error_string(result);
    if (advice.key_prefix.empty()) return text;
    return text + "; " + verification_advice(result, url, access, advice);
  }
  // With TLS 1.3, the alert about a client certificate arrives after the client's handshake.
  const bool is_alert = is_tls_alert(connection.error);
  const bool in_handshake = is_alert || SSL_is_init_finished(connection.tls) == 0;
  std::string text = (in_handshake ? handshake : "no response: ") + error;
  const Failure::Cause cause = cause_of(connection);
  if (cause == Failure::Cause::no_tls) {
    return text + "; check that the server uses TLS" +
           (advice.without_tls.empty() ? "" : ", or " + advice.without_tls);
  }
  if (!is_alert && cause != Failure::Cause::tls_closed) return text;
  return text + "; " + client_certificate_advice(access, advice);
}

}  // namespace

Failure::Cause cause_of(const FailedConnection& connection) {
  using enum Failure::Cause;
  if (!connection.is_connected) return unreachable;
  if (connection.tls == nullptr) return other;
  if (SSL_get_verify_result(connection.tls) != X509_V_OK || is_tls_alert(connection.error)) {
    return tls_rejected;
  }
  if (SSL_get_state(connection.tls) == TLS_ST_CW_CLNT_HELLO) return no_tls;
  return is_closed_by_server(connection.error) ? tls_closed : other;
}

Failure explain(const FailedConnection& connection, const Url& url, const Access& access,
                const Advice& advice) {
  return {cause_of(connection), to_string(url) + ": " + describe(connection, url, access, advice),
          connection.tls != nullptr && is_name_mismatch(SSL_get_verify_result(connection.tls))};
}

}  // namespace muster::http
