#include "base/io/http/ask.hpp"

#include <array>
#include <openssl/evp.h>
#include <vector>

#include "base/io/http/secret.hpp"
#include "base/io/worker.hpp"
#include "base/pace.hpp"
#include "base/problems.hpp"
#include "base/try_reserve.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::http {
namespace asio = boost::asio;
namespace {

constexpr std::size_t kMaxErrorBody = 200;
// An answer of unknown length that has come to this may become a large one.
constexpr std::size_t kMayBeLarge = std::size_t{1} << 20;

}  // namespace

std::string authorization(const Access& from) {
  if (from.bearer_token.starts_with("token=")) return from.bearer_token;  // DC/OS's own scheme
  if (!from.bearer_token.empty()) return "Bearer " + from.bearer_token;
  if (from.basic_user.empty() && from.basic_secret.empty()) return {};
  const std::string plain = from.basic_user + ':' + from.basic_secret;
  std::string encoded(4 * (plain.size() / 3 + 1) + 1, '\0');  // and EVP's closing zero
  const int size = EVP_EncodeBlock(reinterpret_cast<unsigned char*>(encoded.data()),
                                   reinterpret_cast<const unsigned char*>(plain.data()),
                                   static_cast<int>(plain.size()));
  encoded.resize(static_cast<std::size_t>(size));
  return "Basic " + encoded;  // Mesos matches the scheme with its case
}

asio::awaitable<std::string> read_answer(HttpSession& session, const HttpHead& head,
                                         std::string& body, AnswerLimits limits) {
  const std::string too_large =
      "the response is larger than the limit of " + std::to_string(limits.octets) + " bytes";
  const auto length = head.content_length;
  if (length && *length > limits.octets) co_return too_large;
  if (!try_reserve(body, length.value_or(0))) {
    co_return "not enough memory for a response of " + std::to_string(*length) + " bytes";
  }
  std::vector<char> piece(kReadSize);
  Pace pace{limits.grace, Clock::now()};
  for (;;) {
    const auto size = co_await session.read_some(piece, limits.silence);
    if (!size && size.error() == boost::system::errc::bad_message) {
      co_return std::string{"the response is not valid gzip data"};
    }
    if (!size) co_return "the response was interrupted: " + size.error().message();
    if (*size == 0) co_return std::string{};
    if (body.size() + *size > limits.octets) co_return too_large;
    if (!pace.allows(*size, Clock::now()))
      co_return std::string{"the response is arriving too slowly"};
    if (body.size() + *size > body.capacity() && body.size() >= kMayBeLarge) {
      try_reserve(body, limits.octets);  // else it grows bit by bit
    }
    body.append(piece.data(), *size);
  }
}

asio::awaitable<std::string> Asker::authorization() {
  co_await renew(access_.secret_file, access_.basic_secret);
  co_await renew(access_.token_file, access_.bearer_token);
  co_return http::authorization(access_);
}

/// A file that is being replaced, or was forgotten, costs nothing while the former secret is good.
asio::awaitable<void> Asker::renew(const std::string& file, std::string& secret) {
  if (file.empty()) co_return;
  auto reading = read_secret(workers_, file);
  auto now = co_await std::move(reading);
  if (now) {
    secret = *std::move(now);
  } else {
    metrics_.count_problem("credentials", not_renewed(file, now.error()));
  }
}

asio::awaitable<Result<Asker::Answer, std::string>> Asker::ask(Url url,
                                                               std::vector<IpAddress> addresses,
                                                               HttpRequest request) {
  auto asking = try_ask(std::move(url), std::move(addresses), std::move(request));
  auto answer = co_await std::move(asking);
  if (!answer) co_return answer.error().text;
  co_return *std::move(answer);
}

asio::awaitable<Result<Asker::Answer, Failure>> Asker::try_ask(Url url,
                                                               std::vector<IpAddress> addresses,
                                                               HttpRequest request) {
  if (url.tls) {
    std::string error = co_await load_certificates();
    if (!error.empty()) co_return Failure{Failure::Cause::invalid_files, std::move(error)};
  }
  HttpSession session{control_, url, url.tls ? &certificates_.context() : nullptr};
  const auto connected = co_await session.connect(std::move(addresses), limits_.connect);
  if (!connected) co_return explain(session.after(connected.error()), url, access_, advice_);
  metrics_.show_peer(session.peer_validity());
  const auto head = co_await session.ask(std::move(request), limits_.response);
  if (!head) co_return explain(session.after(head.error()), url, access_, advice_);
  co_return Answer{std::move(session), *head};
}

/// Before each connection with TLS, so that renewed files are taken.
asio::awaitable<std::string> Asker::load_certificates() {
  auto load = [this] { return certificates_.load(); };
  auto loading = on_worker<std::string>(workers_, std::move(load));
  std::string error = co_await std::move(loading);
  metrics_.show_client(certificates_.client());
  co_return error;
}

asio::awaitable<std::string> refusal_text(HttpSession& session, unsigned status, Duration limit) {
  std::array<char, kMaxErrorBody> body{};
  const auto size = co_await session.read_some(body, limit);
  std::string what = std::to_string(status);
  if (size && *size > 0) what += ": " + in_quotes(std::string_view{body.data(), *size});
  co_return what;
}

}  // namespace muster::http
