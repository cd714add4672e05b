#include <utility>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "dev/cluster/launcher.hpp"
#include "dev/marathon/marathon_server.hpp"

// What happens to the emulated Marathon on command.

namespace muster::dev {

namespace asio = boost::asio;

namespace {

// Until a standby has the leadership, and the process that lost it, which exits, runs again.
constexpr double kElectionSeconds = 0.5;

}  // namespace

void MarathonServer::lose_leader(Mood mood) {
  ++term_;
  mood_ = mood;
  for (const auto& http : http_) http->freeze(false);
  context_.marathon.lose_results(wall_now());
}

void MarathonServer::fail_over() {
  lose_leader(Mood::leaderless);
  http_[leads_]->close();
  listening_[leads_] = false;
  leads_ = 1 - leads_;
  tasks_.spawn(recover_after(kElectionSeconds, term_));
}

void MarathonServer::go_away(double seconds) {
  lose_leader(Mood::gone);
  for (const auto& http : http_) http->close();
  listening_ = {};
  tasks_.spawn(recover_after(seconds, term_));
}

void MarathonServer::refuse(const std::string& how) {
  if (how == "silent") {  // a process that hangs: it forgets nothing
    ++term_;
    mood_ = Mood::silent;
    listen();
    for (const auto& http : http_) http->freeze(true);
    return;
  }
  lose_leader(how == "401" ? Mood::unauthorized : Mood::leaderless);
  listen();
  for (const auto& http : http_) http->hang_up();
}

void MarathonServer::recover() {
  if (mood_ != Mood::silent) lose_leader(Mood::well);
  mood_ = Mood::well;
  for (const auto& http : http_) http->freeze(false);
  identity_.leader = context_.addresses[leads_] + ":" + std::to_string(kMarathonPort);
  listen();
}

asio::awaitable<void> MarathonServer::recover_after(double seconds, std::uint64_t term) {
  asio::steady_timer wait{context_.executor, in_clock(seconds)};
  co_await wait.async_wait(asio::use_awaitable);
  if (term == term_) recover();  // else something else has happened meanwhile
}

MasterFaults::Acts MarathonServer::acts() {
  const auto not_here = [](std::string_view) {
    return std::string{"this fault does not apply to Marathon"};
  };
  return {
      .say =
          [this](std::string record) {
            http_[leads_]->publish({std::move(record)});
            return std::string{};
          },
      .hang_up =
          [this] {
            http_[leads_]->hang_up();
            return std::string{};
          },
      .agent = [not_here](std::string_view act, std::int64_t) { return not_here(act); },
      .framework = not_here,
      .fail_over =
          [this] {
            fail_over();
            return std::string{};
          },
  };
}

std::string MarathonServer::state() const {
  switch (mood_) {
    case Mood::well:
      return "leading";
    case Mood::gone:
      return "gone";
    case Mood::leaderless:
      return "answering 503";
    case Mood::unauthorized:
      return "answering 401";
    case Mood::silent:
      return "silent";
  }
  return "";
}

}  // namespace muster::dev
