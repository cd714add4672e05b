#include "base/io/resolver.hpp"

#include <algorithm>
#include <bit>
#include <limits>
#include <map>
#include <netinet/in.h>
#include <span>
#include <utility>

#include <ares.h>
#include <boost/asio/as_tuple.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "base/assert.hpp"
#include "base/io/bulk.hpp"
#include "base/text.hpp"

namespace muster {
namespace asio = boost::asio;
namespace {

constexpr int kQueryTimeoutMs = 2000;  // doubles with each of the tries; the caller's limit rules
constexpr int kTries = 3;
constexpr int kEdnsBytes = 1232;  // fits every path MTU
constexpr int kInternetClass = 1;
// Both families come in one answer, which lasts until a server has given up on either.
constexpr Duration kBothFamilies{500};

/// One resolve() that waits. Kept by both sides, as either may go first.
struct Pending {
  bool done = false;
  Result<Resolver::Answer> result{ErrorCode{asio::error::operation_aborted}};
  asio::steady_timer* waiter = nullptr;  // null once the coroutine has left
  // Only for query():
  int status = ARES_SUCCESS;
  std::vector<std::byte> response;
};

/// What c-ares hands back with an answer.
struct Question {
  std::shared_ptr<Pending> pending;
  bool one_family;  // asked beside the question for both, whose word on failure counts
};

void add_address(const sockaddr* from, std::vector<IpAddress>& out) {
  if (out.size() == Resolver::kMaxAddresses) return;
  const auto add = [&out](const IpAddress& address) {
    if (std::find(out.begin(), out.end(), address) == out.end()) out.push_back(address);
  };
  if (from->sa_family == AF_INET) {
    const auto* v4 = reinterpret_cast<const sockaddr_in*>(from);
    add(IpAddress{std::bit_cast<IpAddress::V4>(v4->sin_addr)});
  } else if (from->sa_family == AF_INET6) {
    const auto* v6 = reinterpret_cast<const sockaddr_in6*>(from);
    add(IpAddress{std::bit_cast<IpAddress::V6>(v6->sin6_addr)});
  }
}

ErrorCode error_of(int status) {
  switch (status) {
    case ARES_ENOTFOUND:
    case ARES_ENODATA:
    case ARES_EBADNAME:
      return asio::error::host_not_found;
    case ARES_EDESTRUCTION:
    case ARES_ECANCELLED:
      return asio::error::operation_aborted;
    default:
      return asio::error::host_not_found_try_again;
  }
}

void on_answer(void* context, int status, int /*timeouts*/, ares_addrinfo* answer) {
  const std::unique_ptr<Question> question{static_cast<Question*>(context)};
  Pending& pending = *question->pending;
  std::vector<IpAddress> addresses;
  int ttl_seconds = std::numeric_limits<int>::max();
  if (answer != nullptr) {
    for (const auto* node = answer->nodes; node != nullptr; node = node->ai_next) {
      add_address(node->ai_addr, addresses);
      ttl_seconds = std::min(ttl_seconds, node->ai_ttl);
    }
    for (const auto* cname = answer->cnames; cname != nullptr; cname = cname->next) {
      ttl_seconds = std::min(ttl_seconds, cname->ttl);
    }
    ares_freeaddrinfo(answer);
  }
  if (pending.done || (question->one_family && addresses.empty())) return;
  std::stable_partition(addresses.begin(), addresses.end(),
                        [](const IpAddress& address) { return address.is_v4(); });
  pending.done = true;
  if (!addresses.empty()) {
    pending.result = Resolver::Answer{std::move(addresses), std::chrono::seconds{ttl_seconds}};
  } else {
    pending.result = error_of(status == ARES_SUCCESS ? ARES_ENODATA : status);
  }
  if (pending.waiter != nullptr) pending.waiter->cancel();
}

void on_response(void* context, int status, int /*timeouts*/, unsigned char* bytes, int size) {
  const std::unique_ptr<Question> question{static_cast<Question*>(context)};
  Pending& pending = *question->pending;
  pending.done = true;
  pending.status = status;
  if (status == ARES_SUCCESS) {
    pending.response.assign_range(std::as_bytes(std::span{bytes, static_cast<std::size_t>(size)}));
  }
  if (pending.waiter != nullptr) pending.waiter->cancel();
}

}  // namespace

/// Watches c-ares' sockets and its timer.
class Resolver::Impl {
 public:
  Impl(asio::any_io_executor executor, Options options)
      : executor_{std::move(executor)}, options_{std::move(options)}, timer_{executor_} {
    static const int initialised = ares_library_init(ARES_LIB_INIT_ALL);
    MUSTER_ASSERT(initialised == ARES_SUCCESS);
  }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;
  ~Impl() { close(); }

  ErrorCode start(const std::string& host, const std::shared_ptr<Pending>& pending,
                  int family = AF_UNSPEC) {
    if (const ErrorCode refused = prepare()) return refused;
    ares_addrinfo_hints hints{};
    hints.ai_family = family;
    hints.ai_flags = ARES_AI_NOSORT;
    // NOLINTNEXTLINE(bugprone-multiple-new-in-one-expression)
    ares_getaddrinfo(channel_, host.c_str(), nullptr, &hints, &on_answer,
                     new Question{pending, family != AF_UNSPEC});
    arm_timer();
    return {};
  }

  ErrorCode prepare() {
    if (waiting_ >= kMaxPending) return asio::error::no_buffer_space;
    // /etc/resolv.conf may have changed since; reading it again costs microseconds.
    if (waiting_ == 0 && options_.servers.empty() && !options_.hosts_file_only) close();
    if (channel_ == nullptr && !open()) return asio::error::host_not_found_try_again;
    return {};
  }

  /// Call it after prepare().
  void send_query(const std::string& name, int type, const std::shared_ptr<Pending>& pending) {
    ares_query(channel_, name.c_str(), kInternetClass, type, &on_response,
               new Question{pending, false});
    arm_timer();
  }

  std::vector<std::string> search_names(const std::string& host) {
    if (host.ends_with('.')) return {host};
    ares_options options{};
    int mask = 0;
    if (prepare() || ares_save_options(channel_, &options, &mask) != ARES_SUCCESS)
      return {host + '.'};
    std::vector<std::string> names;
    for (const char* const domain :
         std::span{options.domains, static_cast<std::size_t>(options.ndomains)}) {
      const std::string_view suffix = trim(domain, ".");
      if (!suffix.empty()) names.push_back(host + '.' + std::string{suffix} + '.');
    }
    const bool is_tried_first = std::ranges::count(host, '.') >= options.ndots;
    names.insert(is_tried_first ? names.begin() : names.end(), host + '.');
    ares_destroy_options(&options);
    return names;
  }

  /// While it exists, the answer to `pending` cancels `timer`, and the channel stays open.
  class Wait {
   public:
    Wait(Impl& impl, Pending& pending, asio::steady_timer& timer) : impl_{impl}, pending_{pending} {
      pending.waiter = &timer;
      ++impl.waiting_;
    }
    Wait(const Wait&) = delete;
    Wait& operator=(const Wait&) = delete;
    /// Abandons the queries that no caller awaits. Their retries would delay a shutdown by 14 s.
    ~Wait() {
      pending_.waiter = nullptr;
      if (--impl_.waiting_ == 0) impl_.close();
    }

   private:
    Impl& impl_;
    Pending& pending_;
  };

  const asio::any_io_executor& executor() const { return executor_; }

 private:
  /// A socket of c-ares'. Handlers keep it alive and look at `impl` before they touch anything.
  struct Watch {
    Watch(const asio::any_io_executor& executor, int fd, Impl* owner)
        : descriptor{executor, fd}, impl{owner} {}
    asio::posix::stream_descriptor descriptor;
    Impl* impl;  // null once c-ares has closed the socket, or the Resolver is gone
    bool readable = false, writable = false;
    bool reading = false, writing = false;  // a wait is under way
  };

  bool open() {
    ares_options options{};
    options.timeout = kQueryTimeoutMs;
    options.tries = kTries;
    options.sock_state_cb = [](void* self, int fd, int readable, int writable) {
      static_cast<Impl*>(self)->watch(fd, readable != 0, writable != 0);
    };
    options.sock_state_cb_data = this;
    options.flags = ARES_FLAG_EDNS;
    options.ednspsz = kEdnsBytes;
    std::string files_only = "f";
    options.lookups = files_only.data();
    const int mask = ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES | ARES_OPT_SOCK_STATE_CB |
                     (options_.edns ? ARES_OPT_FLAGS | ARES_OPT_EDNSPSZ : 0) |
                     (options_.hosts_file_only ? ARES_OPT_LOOKUPS : 0);
    if (ares_init_options(&channel_, &options, mask) != ARES_SUCCESS) {
      channel_ = nullptr;
      return false;
    }
    const std::string servers =
        join(options_.servers, ",", [](const Endpoint& at) { return to_string(at); });
    if (!servers.empty()) ares_set_servers_ports_csv(channel_, servers.c_str());
    return true;
  }

  void close() {
    timer_.cancel();
    if (channel_ != nullptr) ares_destroy(std::exchange(channel_, nullptr));
    // c-ares has closed its sockets by now; what it did not announce must not be closed twice.
    while (!watches_.empty()) watch(watches_.begin()->first, false, false);
  }

  void watch(int fd, bool readable, bool writable) {
    auto found = watches_.find(fd);
    if (!readable && !writable) {
      if (found == watches_.end()) return;
      found->second->impl = nullptr;
      found->second->descriptor.release();  // c-ares closes it
      watches_.erase(found);
      return;
    }
    if (found == watches_.end()) {
      found = watches_.emplace(fd, std::make_shared<Watch>(executor_, fd, this)).first;
    }
    found->second->readable = readable;
    found->second->writable = writable;
    arm(found->second, fd);
  }

  static void arm(const std::shared_ptr<Watch>& watch, int fd) {
    if (watch->readable && !watch->reading) {
      watch->reading = true;
      watch->descriptor.async_wait(asio::posix::stream_descriptor::wait_read,
                                   [watch, fd](ErrorCode error) {
                                     watch->reading = false;
                                     if (!error) ready(watch, fd, fd, ARES_SOCKET_BAD);
                                   });
    }
    if (watch->writable && !watch->writing) {
      watch->writing = true;
      watch->descriptor.async_wait(asio::posix::stream_descriptor::wait_write,
                                   [watch, fd](ErrorCode error) {
                                     watch->writing = false;
                                     if (!error) ready(watch, fd, ARES_SOCKET_BAD, fd);
                                   });
    }
  }

  static void ready(const std::shared_ptr<Watch>& watch, int fd, int read, int write) {
    Impl* impl = watch->impl;
    if (impl == nullptr || impl->channel_ == nullptr) return;
    ares_process_fd(impl->channel_, read, write);
    if (watch->impl == nullptr) return;  // closed by that
    arm(watch, fd);
    impl->arm_timer();
  }

  void arm_timer() {
    timeval limit{};
    if (channel_ == nullptr || ares_timeout(channel_, nullptr, &limit) == nullptr) return;
    const auto wait = std::chrono::seconds{limit.tv_sec} +
                      std::chrono::microseconds{limit.tv_usec} + std::chrono::milliseconds{1};
    timer_.expires_after(wait);
    // The token outlives this object's timer handler only if it is queued already.
    timer_.async_wait([this, token = std::weak_ptr<int>{alive_}](ErrorCode error) {
      if (error || token.expired() || channel_ == nullptr) return;
      ares_process_fd(channel_, ARES_SOCKET_BAD, ARES_SOCKET_BAD);
      arm_timer();
    });
  }

  asio::any_io_executor executor_;
  Options options_;
  asio::steady_timer timer_;
  ares_channel channel_ = nullptr;
  std::size_t waiting_ = 0;  // coroutines between start and answer
  std::map<int, std::shared_ptr<Watch>> watches_;
  std::shared_ptr<int> alive_ = std::make_shared<int>(0);
};

Resolver::Resolver(asio::any_io_executor executor) : Resolver{std::move(executor), Options{}} {}
Resolver::Resolver(asio::any_io_executor executor, Options options)
    : impl_{std::make_shared<Impl>(std::move(executor), std::move(options))} {}
Resolver::~Resolver() = default;

asio::awaitable<Result<std::vector<IpAddress>>> Resolver::resolve(std::string host,
                                                                  Duration limit) {
  auto answer = co_await resolve_with_ttl(std::move(host), limit);
  if (!answer) co_return answer.error();
  co_return std::move(answer->addresses);
}

asio::awaitable<Result<Resolver::Answer>> Resolver::resolve_with_ttl(std::string host,
                                                                     Duration limit) {
  if (const auto literal = IpAddress::parse(host)) {
    Answer answer;
    answer.addresses.push_back(*literal);
    co_return answer;
  }
  const std::shared_ptr<Impl> impl = impl_;  // this object may go while we wait
  const auto pending = std::make_shared<Pending>();
  if (const ErrorCode refused = impl->start(host, pending)) co_return refused;
  if (!pending->done) {
    const Duration at_first = std::min(limit, kBothFamilies);
    asio::steady_timer waiter{impl->executor(), at_first};
    const Impl::Wait wait{*impl, *pending, waiter};
    co_await waiter.async_wait(asio::as_tuple(asio::use_awaitable));
    if (!pending->done && limit > at_first) {
      // On some ways questions for AAAA are dropped: then the other family's addresses do.
      impl->start(host, pending, AF_INET);
      impl->start(host, pending, AF_INET6);
      waiter.expires_after(limit - at_first);
      co_await waiter.async_wait(asio::as_tuple(asio::use_awaitable));
    }
    if (!pending->done) co_return ErrorCode{asio::error::timed_out};
  } else {
    // The hosts file was read through for it, which takes some ms if it is large, and the caller
    // may have a thousand names.
    co_await yield_to_others(impl->executor());
  }
  co_return std::move(pending->result);
}

std::vector<std::string> Resolver::search_names(const std::string& host) {
  return impl_->search_names(host);
}

asio::awaitable<Result<std::vector<std::byte>>> Resolver::query(std::string name,
                                                                std::uint16_t type,
                                                                Duration limit) {
  const std::shared_ptr<Impl> impl = impl_;
  if (const ErrorCode refused = impl->prepare()) co_return refused;
  const auto pending = std::make_shared<Pending>();
  asio::steady_timer waiter{impl->executor(), limit};
  const Impl::Wait wait{*impl, *pending, waiter};
  impl->send_query(name, type, pending);
  if (!pending->done) co_await waiter.async_wait(asio::as_tuple(asio::use_awaitable));
  if (!pending->done) co_return ErrorCode{asio::error::timed_out};
  if (pending->status != ARES_SUCCESS) co_return error_of(pending->status);
  co_return std::move(pending->response);
}

}  // namespace muster
