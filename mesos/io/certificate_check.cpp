#include "mesos/io/certificate_check.hpp"

#include <utility>
#include <vector>

#include "base/io/either.hpp"
#include "mesos/io/master_client.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::mesos {
namespace asio = boost::asio;
namespace {

/// A master that is down must delay `muster status --wait` by less than two seconds.
constexpr Duration kCertificateCheckTimeout{1'500};

}  // namespace

CertificateCheck::CertificateCheck(asio::any_io_executor control, asio::thread_pool& workers,
                                   const ObserverOptions& options, AskMetrics& metrics,
                                   Observer::CertificateStatus& result)
    : options_{options},
      metrics_{metrics},
      result_{result},
      asker_{std::move(control),
             workers,
             options.access,
             {kCertificateCheckTimeout, kCertificateCheckTimeout},
             metrics,
             master_advice(options)} {}

void CertificateCheck::set_master(const HttpSession& session, const Certificates& accepted) {
  accepted_version_ = accepted.version();
  const std::optional<Endpoint> peer = session.peer();
  master_.reset();
  if (session.url().tls && peer) master_ = Server{session.url(), peer->address};
}

asio::awaitable<void> CertificateCheck::run() {
  Failure failure;
  if (master_) {
    HttpRequest request;
    request.target = "/redirect";
    auto asking = asker_.try_ask(master_->url, {master_->address}, std::move(request));
    const auto answer = co_await std::move(asking);
    co_await leave_if_cancelled();
    if (answer) {
      accepted_version_ = asker_.certificates().version();
      closes_any_check_ = false;
    } else {
      failure = answer.error();
    }
  }
  report(failure);
}

void CertificateCheck::report(const Failure& failure) {
  using enum Failure::Cause;
  // Mesos closes the connection if the client certificate does not name this node. So does a proxy
  // that has no backend or blocks the route, so this counts only after the files have changed.
  const bool is_closed = failure.cause == tls_closed && !options_.access.cert_file.empty();
  if (is_closed && accepted_version_ == asker_.certificates().version()) closes_any_check_ = true;
  const bool rejects_new_certificate = is_closed && !closes_any_check_;
  if (failure.cause != tls_rejected && failure.cause != invalid_files && !rejects_new_certificate) {
    failing_since_.reset();
    result_ = {};
    return;
  }
  const TimePoint now = Clock::now();
  if (!failing_since_) failing_since_ = now;
  const bool is_confirmed =
      failure.cause == tls_rejected || now - *failing_since_ >= options_.rotation_grace;
  result_ = {.error = failure.text, .is_confirmed = is_confirmed};
  if (is_confirmed) metrics_.count_problem("certificates", failure.text);
}

}  // namespace muster::mesos
