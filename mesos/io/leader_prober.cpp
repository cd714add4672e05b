#include "mesos/io/leader_prober.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include <boost/asio/this_coro.hpp>

#include "base/io/either.hpp"
#include "base/io/http/ask.hpp"
#include "base/io/worker.hpp"

// GCC does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::mesos {

namespace asio = boost::asio;

namespace {

/// Of one host name. A cluster has at most seven masters, each with one address per family.
constexpr std::size_t kMaxProbedAddresses = 14;
/// For waits that end by cancellation, when the round times out.
constexpr Duration kUntilCancelled = std::chrono::hours{1};

asio::awaitable<void> await_last(asio::awaitable<void> job, std::size_t& pending) {
  co_await std::move(job);
  if (--pending > 0) co_await sleep_for(kUntilCancelled);
}

/// Runs the jobs concurrently, and returns when all have finished.
asio::awaitable<void> run_all(std::vector<asio::awaitable<void>> jobs) {
  std::size_t pending = jobs.size();
  std::optional<asio::awaitable<void>> all;
  for (auto& job : jobs) {
    auto next = await_last(std::move(job), pending);
    all.emplace(all ? either(std::move(*all), std::move(next)) : std::move(next));
  }
  if (all) co_await std::move(*all);
}

/// Returns the target of a redirect, which may be the server itself, or an empty string.
std::string reported_leader(MasterUrl server, const HttpHead& head) {
  if (!is_redirect(head.status)) return {};
  server.host.clear();  // redirected() rejects a redirect to the same URL
  const auto leader = redirected(server, head.location);
  return leader ? to_string(*leader) : std::string{};
}

}  // namespace

LeaderProber::LeaderProber(Context context)
    : context_{std::move(context)},
      certificates_{{context_.options.access.ca_file, context_.options.access.cert_file,
                     context_.options.access.key_file}} {}

void LeaderProber::record_request(const MasterUrl& url, std::vector<IpAddress> addresses) {
  if (!session_ || session_->server.url != url) {
    session_ = Session{{url, {}}, {to_string(url), context_.options.probe_interval, Clock::now()}};
  }
  session_->server.addresses = std::move(addresses);
}

void LeaderProber::record_data() {
  if (session_) session_->monitor.record_data(Clock::now());
  context_.on_stall({});
}

void LeaderProber::expect_heartbeats(Duration interval) {
  if (session_) session_->monitor.expect_heartbeats(interval);
}

void LeaderProber::record_poll_duration(Duration duration) {
  if (session_) session_->monitor.record_poll_duration(duration);
}

asio::awaitable<void> LeaderProber::run(std::optional<Termination>& termination) {
  // The session can move the next round while this loop sleeps.
  const Duration max_sleep = context_.options.probe_interval / 8;
  for (;;) {
    const Duration delay =
        session_ ? std::chrono::ceil<Duration>(session_->monitor.next_round() - Clock::now())
                 : max_sleep / 2;
    if (!session_ || delay > Duration{0}) {
      co_await sleep_for(std::min(delay, max_sleep));
      continue;
    }
    const MasterUrl master = session_->server.url;
    auto probing = run_round(*session_);
    const ProbeRound round = co_await std::move(probing);
    co_await leave_if_cancelled();
    if (!session_ || session_->server.url != master) continue;  // the session was redirected
    const TimePoint now = Clock::now();
    const LeaderMonitor::Decision decision = session_->monitor.evaluate(round, now);
    if (decision.action != LeaderMonitor::Decision::Action::keep) {
      termination = Termination{master, sentence(master, decision.reason), std::nullopt};
      if (auto leader = MasterUrl::parse(decision.leader)) termination->successor = *leader;
      co_return;
    }
    const std::string stall = session_->monitor.stall_reason(now);
    context_.on_stall(stall.empty() ? stall : sentence(master, stall));
  }
}

/// CertificateCheck reports invalid files.
asio::awaitable<void> LeaderProber::load_certificates() {
  auto load = [this] { return certificates_.load().empty(); };
  auto loading = on_worker<bool>(context_.workers, std::move(load));
  const bool loaded = co_await std::move(loading);
  has_certificates_ = has_certificates_ || loaded;
}

asio::awaitable<ProbeRound> LeaderProber::run_round(Session session) {
  std::vector<MasterUrl> listed;
  if (session.monitor.is_suspect()) listed = context_.directory.targets().list();
  if (session.server.url.tls || std::ranges::any_of(listed, &MasterUrl::tls)) {
    co_await load_certificates();
  }
  ProbeRound round{.started = Clock::now(), .observed = {}};
  std::vector<std::vector<Probe>> results(listed.size());
  std::vector<asio::awaitable<void>> probes;
  probes.push_back(probe(session.server, round.observed));
  for (std::size_t i = 0; i < listed.size(); ++i) {
    probes.push_back(probe_listed(listed[i], session, results[i]));
  }
  auto probing = run_all(std::move(probes));
  co_await either(std::move(probing), sleep_for(session.monitor.round_timeout()));
  for (const auto& some : results)
    round.others.insert(round.others.end(), some.begin(), some.end());
  co_return round;
}

/// Probes each address separately, because one name can stand for all masters, and a frozen master
/// still accepts connections.
asio::awaitable<void> LeaderProber::probe_listed(MasterUrl url, const Session& session,
                                                 std::vector<Probe>& results) {
  auto addresses = co_await context_.resolver.resolve(url.host, session.monitor.round_timeout());
  if (!addresses) co_return;
  if (url.port == session.server.url.port && session.server.addresses.size() == 1) {
    std::erase(*addresses, session.server.addresses.front());
  }
  if (context_.options.implied_tls) {
    // The other masters probably have the same kind of certificate as the observed one.
    url.tls = true;
    if (!IpAddress::parse(session.server.url.host)) url = context_.directory.tls_url(url);
  }
  results.resize(std::min(addresses->size(), kMaxProbedAddresses));
  std::vector<asio::awaitable<void>> probes;
  probes.reserve(results.size());
  for (std::size_t i = 0; i < results.size(); ++i) {
    probes.push_back(probe_and_confirm({url, {(*addresses)[i]}}, session, results[i]));
  }
  auto probing = run_all(std::move(probes));
  co_await std::move(probing);
}

asio::awaitable<void> LeaderProber::probe_and_confirm(Server server, const Session& session,
                                                      Probe& result) {
  auto probing = probe(std::move(server), result);
  co_await std::move(probing);
  const auto url = MasterUrl::parse(result.leader);
  if (!url || !session.monitor.is_other_master(result.leader)) co_return;
  auto addresses = co_await context_.resolver.resolve(url->host, session.monitor.round_timeout());
  if (!addresses) co_return;
  Server leader{*url, std::move(*addresses)};
  Probe confirmation;
  auto confirming = probe(std::move(leader), confirmation);
  co_await std::move(confirming);
  result.confirmed = confirmation.leader == result.leader;
}

/// Updates `result` after each step, so that it is valid when the round times out.
asio::awaitable<void> LeaderProber::probe(Server server, Probe& result) {
  if (server.url.tls && !has_certificates_) co_return;
  const auto executor = co_await asio::this_coro::executor;
  HttpSession connection{executor, server.url, server.url.tls ? &certificates_.context() : nullptr};
  auto connecting =
      connection.connect(std::move(server.addresses), context_.options.probe_interval);
  const auto connected = co_await std::move(connecting);
  if (!connected) {
    // A failed certificate rotation must not make a working subscription look stalled.
    if (cause_of(connection.after(connected.error())) == Failure::Cause::tls_rejected) {
      result.outcome = Probe::Outcome::responded;
    }
    co_return;
  }
  result.outcome = Probe::Outcome::timeout;
  HttpRequest request;
  request.target = "/redirect";
  auto asking = connection.ask(std::move(request), context_.options.probe_interval);
  const auto head = co_await std::move(asking);
  co_await leave_if_cancelled();
  // A proxy without a backend responds with a server error, or closes the connection.
  const bool failed = !head || head->status >= 500;
  result.outcome = failed ? Probe::Outcome::no_leader : Probe::Outcome::responded;
  if (head) result.leader = reported_leader(server.url, *head);
}

}  // namespace muster::mesos
