#include "daemon/self_test/ingress_probe.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <map>
#include <memory>
#include <netinet/in.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include "base/io/socket_diag.hpp"
#include "base/io/unique_fd.hpp"
#include "base/text.hpp"
#include "dns/io/sockets.hpp"
#include "edge/core/config_text.hpp"

namespace muster::daemon::self_test {
namespace {

constexpr timeval kIngressTimeout{.tv_sec = 1, .tv_usec = 500'000};
/// The kernel distributes connections among the processes that share a port.
constexpr int kRequestsForSharedPort = 16;

/// Sends the request, and returns the first part of the response. HAProxy sends it in one piece.
std::string exchange_request(const UniqueFd& socket, bool tls) {
  constexpr std::string_view kRequest = "GET /.self-test HTTP/1.0\r\n\r\n";
  static SSL_CTX* const context = SSL_CTX_new(TLS_client_method());
  // OpenSSL writes without MSG_NOSIGNAL.
  sigset_t signals{};
  sigaddset(&signals, SIGPIPE);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  BIO* const plain = BIO_new_socket(socket.get(), BIO_NOCLOSE);
  const std::unique_ptr<BIO, decltype(&BIO_free_all)> stream{
      tls ? BIO_push(BIO_new_ssl(context, 1), plain) : plain, BIO_free_all};
  std::array<char, 1024> response{};
  std::size_t size = 0;
  if (BIO_write(stream.get(), kRequest.data(), kRequest.size()) > 0) {
    BIO_read_ex(stream.get(), response.data(), response.size(), &size);
  }
  ERR_clear_error();
  return {response.data(), size};
}

/// An `http-after-response` rule can delete the header, so the exact form counts too.
bool is_reserved_response(std::string_view response) {
  return response.contains(edge::kSelfTestHeader) ||
         response.starts_with(
             "HTTP/1.1 200 OK\r\ncontent-length: 2\r\ncontent-type: text/plain\r\n");
}

Check request_reserved_route(const Endpoint& target, const IngressPlan& plan) {
  const UniqueFd socket{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO}) {
    (void)::setsockopt(socket.get(), SOL_SOCKET, option, &kIngressTimeout, sizeof kIngressTimeout);
  }
  const auto from = dns::to_socket_address(*IpAddress::parse(edge::kSelfTestSource), std::nullopt);
  const auto to = dns::to_socket_address(target.address, target.port);
  // The port has a listener, so the cause is a shortage or a firewall rule for this host.
  if (!socket.valid() || ::bind(socket.get(), from.get(), from.size) != 0 ||
      ::connect(socket.get(), to.get(), to.size) != 0) {
    const ErrorCode error = netlink::errno_code(errno == EINPROGRESS ? ETIMEDOUT : errno);
    return Check::skipped("cannot connect to " + to_string(target) + ": " + error.message());
  }
  const std::string response = exchange_request(socket, target.port.number() == plan.https_port);
  if (is_reserved_response(response)) return {};
  const std::string failure = "Requests to the ingress at " + to_string(target) + " fail: ";
  if (response.empty() && plan.is_at_connection_limit)
    return Check::failure(failure + "HAProxy has reached `maxconn`");
  return Check::failure(failure +
                        (response.empty()
                             ? "HAProxy does not respond, or another program has the port"
                             : "another program responds") +
                        "; run `ss -ltnp 'sport = :" + std::to_string(target.port.number()) + "'`");
}

}  // namespace

Check check_ingress(const IngressPlan& plan) {
  std::set<Port> missing = plan.open_ports;
  std::map<Port, std::vector<IpAddress>> listeners;
  const auto done =
      diag::each_socket(IPPROTO_TCP, diag::kListening, 0, [&](const diag::InetSocket& one) {
        const IpAddress& address = one.local.address;
        missing.erase(one.local.port);
        const auto overlaps = [&address](const IpAddress& own) {
          return own == address || own.is_unspecified() || address.is_unspecified();
        };
        if (address.is_v4() && plan.routed_ports.contains(one.local.port) &&
            std::ranges::any_of(plan.addresses, overlaps)) {
          listeners[one.local.port].push_back(
              address.is_unspecified() ? *IpAddress::parse(edge::kSelfTestSource) : address);
        }
      });
  if (!done) return Check::skipped("cannot list sockets: " + done.error().message());
  if (!missing.empty()) {
    std::vector<std::string> numbers;
    numbers.reserve(missing.size());
    for (const Port port : missing) numbers.push_back(std::to_string(port.number()));
    return Check::failure(
        std::string{"The ingress does not listen on "} +
        (numbers.size() == 1 ? "port " : "ports ") + some_of(numbers, kMaxListed) +
        ", although HAProxy runs the current configuration; run `systemctl reload muster-edge`");
  }
  for (const auto& [port, addresses] : listeners) {
    const bool is_shared = addresses.size() > plan.addresses.size();
    if (!is_shared && !plan.sampled_ports.contains(port)) continue;
    for (const IpAddress& address : addresses) {
      for (int i = 0; i < (is_shared ? kRequestsForSharedPort : 1); ++i) {
        Check check = request_reserved_route({address, port}, plan);
        if (check.outcome != Outcome::passed) return check;
      }
    }
  }
  return {};
}

}  // namespace muster::daemon::self_test
