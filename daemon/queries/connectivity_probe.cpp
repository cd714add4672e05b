#include "daemon/queries/connectivity_probe.hpp"

#include <algorithm>
#include <utility>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/resolver.hpp"
#include "base/io/to_asio.hpp"

namespace muster::daemon {
namespace {

namespace asio = boost::asio;
using asio::ip::tcp;

constexpr Duration kConnect{2'000};
constexpr Duration kLookUp{3'000};

/// All that is tried at once. It lives until the last of it has ended.
class Attempt : public std::enable_shared_from_this<Attempt> {
 public:
  Attempt(const asio::any_io_executor& control, Reached done)
      : control_{control}, timer_{control}, resolver_{control}, done_{std::move(done)} {}

  void begin(const ToReach& what) {
    sockets_.reserve(what.nodes.size() + 1);  // they stay where they are
    for (const Endpoint& at : what.nodes) connect(at, "tcp " + to_string(at));
    if (what.vip) {
      connect(*what.vip, "vip");
      look_up(what.name, what.vip->address);
    }
    timer_.expires_after(kConnect);
    timer_.async_wait([self = shared_from_this()](const ErrorCode&) {
      ErrorCode ignored;
      for (tcp::socket& socket : self->sockets_) socket.close(ignored);
    });
    end_one();
  }

 private:
  void connect(const Endpoint& at, std::string what) {
    ++open_;
    tcp::socket& socket = sockets_.emplace_back(control_);
    socket.async_connect(
        to_asio<tcp::endpoint>(at),
        [self = shared_from_this(), &socket, what = std::move(what)](const ErrorCode& error) {
          ErrorCode ignored;
          socket.close(ignored);
          if (error == asio::error::operation_aborted) {
            self->failed_ += what + " timed out\n";
          } else if (error) {
            self->failed_ += what + ' ' + error.message() + '\n';
          }
          self->end_one();
        });
  }
  void look_up(const std::string& name, const IpAddress& expected) {
    ++open_;
    asio::co_spawn(control_, resolver_.resolve(name, kLookUp),
                   [self = shared_from_this(), expected](const std::exception_ptr& failure,
                                                         Result<std::vector<IpAddress>> found) {
                     if (failure || !found) {
                       self->failed_ += "name does not resolve\n";
                     } else if (std::ranges::find(*found, expected) == found->end()) {
                       self->failed_ += "name resolves to the wrong address " +
                                        found->front().to_string() + '\n';
                     }
                     self->end_one();
                   });
  }
  void end_one() {
    if (--open_ > 0) return;
    timer_.cancel();
    done_(std::move(failed_));
  }

  asio::any_io_executor control_;
  asio::steady_timer timer_;
  Resolver resolver_;
  Reached done_;
  std::vector<tcp::socket> sockets_;
  std::size_t open_ = 1;  // begin() itself
  std::string failed_;
};

}  // namespace

void try_to_reach(const asio::any_io_executor& control, ToReach what, Reached done) {
  std::make_shared<Attempt>(control, std::move(done))->begin(what);
}

void ReachTester::run(const std::function<void(Reached)>& attempt, Reached done) {
  if (!trying_ && tried_ && Clock::now() - *tried_ < kFresh) return done(found_);
  waiting_.push_back(std::move(done));
  if (std::exchange(trying_, true)) return;
  attempt([self = shared_from_this()](std::string failed) {
    self->trying_ = false;
    self->tried_ = Clock::now();
    self->found_ = std::move(failed);
    for (const Reached& one : std::exchange(self->waiting_, {})) one(self->found_);
  });
}

}  // namespace muster::daemon
