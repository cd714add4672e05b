#include "mesos/io/observer.hpp"

#include <algorithm>
#include <chrono>
#include <spdlog/spdlog.h>

#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>

#include "mesos/core/snapshot_builder.hpp"
#include "mesos/io/observer_impl.hpp"

// Whom to ask and when, and what is learnt.

// GCC 12 does not see that a coroutine frame's new and delete are a pair.
#pragma GCC diagnostic ignored "-Wmismatched-new-delete"

namespace muster::mesos {
namespace {

// A master that subscribes us and hangs up at once must not be asked for its state four times a
// second.
constexpr Duration kStable{10'000};
constexpr Duration kStreamRetry{5 * 60'000};  // after polling because streaming was refused
constexpr Duration kResolveLimit{5'000};
constexpr Duration kResolveRetry{60'000};
// A starting master answers 404 to everything for some milliseconds.
constexpr int kNotFoundBeforePolling = 3;

}  // namespace

asio::awaitable<void> Observer::Impl::run() {
  if (detector_) {
    co_await either(either(watch_masters(), resolve_names()), watch_zookeeper());
  } else {
    co_await either(watch_masters(), resolve_names());
  }
}

/// Only while a master is to be asked: of many nodes one or two are.
asio::awaitable<void> Observer::Impl::watch_zookeeper() {
  for (;;) {
    while (!active_ && !asking_) co_await change_.async_wait(kToken);
    co_await either(detector_->run(), until_inactive());
    metrics_.zookeeper_connected.Set(0);
  }
}

asio::awaitable<void> Observer::Impl::until_inactive() {
  while (active_ || asking_) co_await change_.async_wait(kToken);
}

void Observer::Impl::follow_zookeeper() {
  ZkOptions options;
  options.url = *options_.zookeeper;
  options.auth_file = options_.zookeeper_auth_file;
  options.connect_timeout = options_.connect_timeout;
  options.session_timeout = options_.zookeeper_timeout;
  options.backoff_min = options_.backoff_min;
  options.backoff_max = std::min(options_.backoff_max, options.backoff_max);
  options.seed = options_.seed;
  detector_.emplace(control_, workers_, options,
                    ZkDetector::Events{[this](std::vector<MasterInfo> masters) {
                                         take_masters(std::move(masters));
                                       },
                                       [this](bool connected) {
                                         metrics_.zookeeper_connected.Set(connected ? 1 : 0);
                                         if (connected && std::exchange(zookeeper_fails_, false)) {
                                           spdlog::info("Mesos: reconnected to ZooKeeper");
                                         }
                                       },
                                       [this](const std::string& error) {
                                         zookeeper_fails_ = true;
                                         metrics_.count_problem("zookeeper", error);
                                         if (targets_.list().empty()) status_.last_error = error;
                                       }});
}

/// Another leader is asked at once, and the former one no more. While nobody leads, the former
/// one is: it knows best that it has ended.
void Observer::Impl::take_masters(std::vector<MasterInfo> masters) {
  if (masters.empty()) {
    metrics_.count_problem("zookeeper", "ZooKeeper lists no leading master");
    if (targets_.list().empty()) status_.last_error = "ZooKeeper lists no leading master";
    return;
  }
  std::vector<MasterUrl> list;
  master_addresses_.clear();
  for (const MasterInfo& info : masters) {
    const bool by_name = options_.zookeeper_https && !info.hostname.empty();  // as certificates are
    const MasterUrl url{options_.zookeeper_https,
                        by_name ? info.hostname : info.endpoint.address.to_string(),
                        info.endpoint.port};
    if (std::find(list.begin(), list.end(), url) != list.end()) continue;
    list.push_back(url);
    master_addresses_.insert_or_assign(url.host, std::vector{info.endpoint.address});
  }
  const std::vector<MasterUrl> before = targets_.list();
  if (!before.empty() && before.front() == list.front()) {
    targets_.extend(std::move(list));
  } else {
    targets_.replace(std::move(list));
    backoff_.reset();
    restart();
  }
  names_are_new_ = true;
  resolve_now_.cancel();
}

asio::awaitable<void> Observer::Impl::watch_masters() {
  for (;;) {
    restart_ = false;
    if (!active_ || targets_.list().empty()) {
      show(active_ ? "waiting" : "idle", {});
      if (!active_) forget();
      co_await until_changed();
      continue;
    }
    const TimePoint begun = Clock::now();
    Ending ending;
    co_await either(visit_next(ending), until_changed());
    co_await leave_if_cancelled();
    metrics_.subscribed.Set(0);
    metrics_.reconnects.Increment();
    status_.polls_because.clear();
    if (!active_ || restart_) continue;
    if (!ending.error.empty()) fail(ending.error);
    // The list is gone through without a pause: one of them leads.
    const bool round_is_over = targets_.failed(ending.learnt);
    if (!round_is_over && !ending.learnt) continue;
    show("waiting", {});
    Attempt visit = ending.denied ? Attempt::denied : Attempt::unavailable;
    if (ending.learnt) {
      visit = Clock::now() - begun >= kStable ? Attempt::stable : Attempt::short_lived;
    }
    co_await either(sleep_for(backoff_.after(visit, rng_)), until_changed());
  }
}

asio::awaitable<void> Observer::Impl::visit_next(Ending& ending) {
  const Target target = targets_.next();
  show("connecting", to_string(target.url));
  ending = co_await visit(target);
}

asio::awaitable<void> Observer::Impl::until_changed() {
  const bool active = active_;
  // Something else may have cancelled the wait, or ended it before it began.
  while (active == active_ && !restart_) co_await change_.async_wait(kToken);
}

asio::awaitable<Ending> Observer::Impl::visit(Target target) {
  if (options_.mode == ObserverOptions::Mode::poll) {
    co_return co_await poll(std::move(target), std::nullopt);
  }
  HttpRequest subscribe;
  subscribe.post = true;
  subscribe.target = "/api/v1";
  subscribe.body = R"({"type":"SUBSCRIBE"})";
  auto opened = co_await open(target, std::move(subscribe));
  if (!opened) co_return Ending{.error = opened.error()};
  const unsigned status = opened->head.status;
  const Target found = opened->target;
  std::string why = "SUBSCRIBE was rejected with status " + std::to_string(status);
  if (status == 200) {
    // Not before, as only now it is known who leads. A stream waits, so this may not take long.
    std::optional<std::string> old;
    co_await either(ask_version(found, old), sleep_for(options_.connect_timeout));
    not_found_ = 0;
    if (!old) co_return co_await stream(std::move(*opened));
    why = "Mesos " + *old + " does not stream every change";
  }
  if (status == 404 && ++not_found_ < kNotFoundBeforePolling) {
    co_return Ending{
        .error = sentence(found.url, "404: the server is not ready or is not a Mesos master")};
  }
  // Who was not shown the credentials does not refuse to stream: the list leads there with them.
  const bool withheld = status == 401 && !found.trusted && !authorization(options_.access).empty();
  if (status != 200 && (withheld || !refuses_streaming(status))) {
    std::string error = co_await refusal(std::move(*opened));
    co_return Ending{.error = std::move(error), .denied = is_auth_failure(status)};
  }
  not_found_ = 0;
  metrics_.count_problem("streaming_refused",
                         sentence(found.url, why + "; polling /state instead"));
  status_.polls_because = std::move(why);
  opened = std::string{};  // closes the connection
  co_return co_await poll(found, Clock::now() + kStreamRetry);
}

void Observer::Impl::take_snapshot(Snapshot& snapshot, std::size_t octets) {
  metrics_.count(snapshot.problems);
  label_errors_.add(snapshot.problems);
  metrics_.snapshot_bytes.Set(static_cast<double>(octets));
  const TimePoint now = Clock::now();
  Observation observation = state_.hear(snapshot, now);
  masters_ = all_masters(leader_);
  observation.masters = masters_;
  status_.last_snapshot = now;
  status_.last_error = state_.blind() ? std::string{kBlind} : std::string{};
  hand_on(std::move(observation));
  names_are_new_ = true;
  resolve_now_.cancel();
}

/// The former tables of a large cluster take long to destroy.
void Observer::Impl::retire(Snapshot snapshot) {
  asio::post(workers_, [former = std::move(snapshot)]() mutable { former = {}; });
}

/// Others observe: what was known here goes out of date.
void Observer::Impl::forget() {
  status_.last_error.clear();
  Snapshot former;
  former.tables = state_.clear();
  retire(std::move(former));
  show_counts();
}

void Observer::Impl::hand_on(Observation observation) {
  show_counts();
  on_observation_(std::move(observation));
}

void Observer::Impl::show_counts() {
  status_.blind = state_.blind();
  status_.tasks = state_.tasks();
  status_.agents = state_.agents();
  status_.frameworks = state_.frameworks();
  metrics_.tasks.Set(static_cast<double>(state_.tasks()));
  metrics_.agents.Set(static_cast<double>(state_.agents()));
  metrics_.frameworks.Set(static_cast<double>(state_.frameworks()));
  metrics_.waiting_tasks.Set(static_cast<double>(state_.waiting()));
}

void Observer::Impl::note_arrival() {
  status_.last_event = Clock::now();
  const auto unix_time = std::chrono::system_clock::now().time_since_epoch();
  metrics_.last_event_timestamp_seconds.Set(std::chrono::duration<double>(unix_time).count());
}

void Observer::Impl::note_poll_interval(Duration interval) {
  status_.poll_interval = interval;
  metrics_.poll_interval_seconds.Set(std::chrono::duration<double>(interval).count());
}

/// The leader and all that are configured, by endpoint, each once.
std::vector<Master> Observer::Impl::all_masters(std::optional<Master> leader) const {
  std::map<Endpoint, Master> out;
  for (const MasterUrl& url : targets_.list()) {
    std::vector<IpAddress> addresses;
    if (const auto literal = IpAddress::parse(url.host)) {
      addresses.push_back(*literal);
    } else if (const auto known = master_addresses_.find(url.host);
               known != master_addresses_.end()) {
      addresses = known->second;
    }
    for (const IpAddress& address : addresses) {
      const Master master = for_others({{address, url.port}, url.host, false});
      out.emplace(master.endpoint, master);
    }
  }
  if (leader) {
    const Master master = for_others(*leader);
    out.insert_or_assign(master.endpoint, master);
  }
  std::vector<Master> masters;
  masters.reserve(out.size());
  for (auto& [endpoint, master] : out) masters.push_back(std::move(master));
  return masters;
}

Master Observer::Impl::for_others(Master master) const {
  if (!own_address_ || !master.endpoint.address.is_loopback()) return master;
  // Without its name, which may be "localhost".
  return {{*own_address_, master.endpoint.port}, {}, master.leading};
}

/// Finds the addresses of agents, frameworks and masters that are known by name only, and says them
/// later.
asio::awaitable<void> Observer::Impl::resolve_names() {
  for (;;) {
    resolve_now_.expires_after(kResolveRetry);
    if (!names_are_new_) co_await resolve_now_.async_wait(kToken);
    names_are_new_ = false;
    for (const std::string& host : state_.unresolved_hosts()) {
      auto addresses = co_await resolver_.resolve(host, kResolveLimit);
      co_await leave_if_cancelled();
      if (!addresses) {
        metrics_.count_problem("address", "cannot resolve host " + in_quotes(host) + ": " +
                                              addresses.error().message());
        continue;
      }
      // Many machines' /etc/hosts has their own name there, and all nodes are told what we find.
      if (host != "localhost") {
        std::erase_if(*addresses, [](const IpAddress& at) { return at.is_loopback(); });
      }
      if (addresses->empty()) {
        metrics_.count_problem("address", "host " + in_quotes(host) +
                                              " resolves only to a loopback address, which other "
                                              "nodes cannot use; check /etc/hosts on this node");
        continue;
      }
      Observation observation = state_.resolved(host, *addresses);
      if (!is_empty(observation)) hand_on(std::move(observation));
    }
    const std::vector<MasterUrl> masters_now = targets_.list();  // it may change meanwhile
    for (const MasterUrl& url : masters_now) {
      if (options_.zookeeper || IpAddress::parse(url.host)) continue;
      const auto addresses = co_await resolver_.resolve(url.host, kResolveLimit);
      if (addresses) master_addresses_.insert_or_assign(url.host, *addresses);
    }
    auto masters = all_masters(leader_);
    if (status_.last_snapshot == TimePoint{} || masters == masters_) continue;
    masters_ = masters;
    Observation observation;
    observation.recovering = state_.recovering();
    observation.masters = std::move(masters);
    hand_on(std::move(observation));
  }
}

void Observer::Impl::show(std::string_view state, const std::string& master) {
  status_.state = state;
  if (state != "polling") note_poll_interval(Duration{0});
  status_.master = master.empty() ? master : master.substr(master.find("//") + 2);
}

void Observer::Impl::fail(const std::string& error) {
  status_.last_error = error;
  said_.clear();
  metrics_.count_problem("master", error);
}

/// So that what was wrong is not the log's last word.
void Observer::Impl::say_connected(std::string_view how, const MasterUrl& url) {
  std::string line = std::string{how} + ' ' + to_string(url);
  if (line == said_) return;
  spdlog::info("Mesos: {}", line);
  said_ = std::move(line);
}

Observer::Observer(asio::any_io_executor control, asio::thread_pool& workers,
                   ObserverOptions options, prometheus::Registry& registry,
                   OnObservation on_observation)
    : impl_{std::make_unique<Impl>(std::move(control), workers, std::move(options), registry,
                                   std::move(on_observation))} {}
Observer::~Observer() = default;

asio::awaitable<void> Observer::run() {
  return impl_->run();
}
asio::awaitable<Result<std::vector<IpAddress>, std::string>> Observer::agents() {
  return impl_->agents();
}
void Observer::set_active(bool active) {
  impl_->set_active(active);
}
void Observer::restart() {
  impl_->restart();
}
void Observer::set_own_address(const IpAddress& address) {
  impl_->set_own_address(address);
}
const Observer::Status& Observer::status() const {
  return impl_->status();
}
const std::map<std::string, http::Validity>& Observer::certificates() const {
  return impl_->certificates();
}
const LabelErrors& Observer::label_errors() const {
  return impl_->label_errors();
}

}  // namespace muster::mesos
