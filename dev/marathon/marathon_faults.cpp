#include <utility>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "dev/cluster/launcher.hpp"
#include "dev/marathon/marathon_server.hpp"

// The faults that `muster-dev marathon` and /dev/faults inject into the emulated Marathon.

namespace muster::dev {

namespace asio = boost::asio;

namespace {

// The time until the standby is elected and the former leader has restarted.
constexpr double kElectionSeconds = 0.5;

}  // namespace

void MarathonServer::reset_leader(Mode mode) {
  ++term_;
  mode_ = mode;
  for (const auto& http : http_) http->freeze(false);
  context_.marathon.discard_results(wall_now());
}

void MarathonServer::fail_over() {
  reset_leader(Mode::leaderless);
  http_[leader_]->close();
  listening_[leader_] = false;
  leader_ = 1 - leader_;
  tasks_.spawn(recover_after(kElectionSeconds, term_));
}

void MarathonServer::stop_for(double seconds) {
  reset_leader(Mode::gone);
  for (const auto& http : http_) http->close();
  listening_ = {};
  tasks_.spawn(recover_after(seconds, term_));
}

void MarathonServer::refuse(const std::string& how) {
  if (how == "silent") {  // a hung process keeps its state
    ++term_;
    mode_ = Mode::silent;
    listen();
    for (const auto& http : http_) http->freeze(true);
    return;
  }
  reset_leader(how == "401" ? Mode::unauthorized : Mode::leaderless);
  listen();
  for (const auto& http : http_) http->hang_up();
}

void MarathonServer::recover() {
  if (mode_ != Mode::silent) reset_leader(Mode::normal);
  mode_ = Mode::normal;
  for (const auto& http : http_) http->freeze(false);
  identity_.leader = context_.addresses[leader_] + ":" + std::to_string(kMarathonPort);
  listen();
}

asio::awaitable<void> MarathonServer::recover_after(double seconds, std::uint64_t term) {
  asio::steady_timer wait{context_.executor, in_clock(seconds)};
  co_await wait.async_wait(asio::use_awaitable);
  if (term == term_) recover();  // unless a later fault took over
}

MasterFaults::Acts MarathonServer::acts() {
  const auto unsupported = [](std::string_view) {
    return std::string{"this fault does not apply to Marathon"};
  };
  return {
      .say =
          [this](std::string record) {
            http_[leader_]->publish({std::move(record)});
            return std::string{};
          },
      .hang_up =
          [this] {
            http_[leader_]->hang_up();
            return std::string{};
          },
      .agent = [unsupported](std::string_view act, std::int64_t) { return unsupported(act); },
      .framework = unsupported,
      .fail_over =
          [this] {
            fail_over();
            return std::string{};
          },
  };
}

std::string MarathonServer::state() const {
  switch (mode_) {
    case Mode::normal:
      return "leading";
    case Mode::gone:
      return "gone";
    case Mode::leaderless:
      return "answering 503";
    case Mode::unauthorized:
      return "answering 401";
    case Mode::silent:
      return "silent";
  }
  return "";
}

}  // namespace muster::dev
